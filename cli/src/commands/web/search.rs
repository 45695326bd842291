//! Finds messages, the newest first. A search ends soon, and tells where the next one resumes.

use std::time::{Duration, Instant};

use cairnlog::MessageView;

use super::site::MAX_ROWS;
use crate::failure::Failure;
use crate::snapshot::{Found, Search, Snapshot, Wanted};

/// How long one request may search.
pub(super) const PATIENCE: Duration = Duration::from_millis(500);
/// A search makes so many steps in any case. On a busy machine, the first can take all the time.
const LEAST_STEPS: usize = MAX_ROWS;

/// When a search ends early.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) messages: usize,
    pub(super) deadline: Instant,
}

/// What one request has found.
#[derive(Default)]
pub(super) struct Page {
    pub(super) messages: Vec<MessageView>,
    pub(super) damage: Vec<String>,
    /// How many messages it has tested.
    pub(super) searched: usize,
    /// The physical offset at which the search resumes, if it has ended before the oldest message.
    pub(super) before: Option<u64>,
}

/// The newest of the wanted messages that also pass a test.
pub(super) fn newest(
    log: &Snapshot,
    wanted: Wanted<'_>,
    test: &dyn Fn(&MessageView) -> bool,
    limits: Limits,
) -> Result<Page, Failure> {
    let wanted = Wanted { reverse: true, ..wanted };
    let mut search = Search::new(log, &wanted)?;
    let mut page = Page::default();
    let mut steps = 0;
    while let Some(found) = search.next() {
        match found? {
            Found::Message(message) => {
                page.searched += 1;
                page.messages.extend(Some(message).filter(test));
            }
            Found::Nothing => {}
            Found::Damage(damage) | Found::DamageAtEnd(damage) => {
                page.damage.push(damage);
                page.damage.truncate(MAX_ROWS);
                // It cannot end here, because its offset can be past the next message already.
                continue;
            }
        }
        steps += 1;
        let is_late = steps >= LEAST_STEPS && Instant::now() >= limits.deadline;
        if is_late || page.messages.len() >= limits.messages {
            page.before = search.offset();
            break;
        }
    }
    Ok(page)
}
