//! Finds messages, the newest first. A search ends soon, and tells where the next one resumes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use cairnlog::{MessageView, Store};

use super::site::{MAX_ROWS, Site, first_in, piece};
use crate::failure::Outcome;
use crate::open;
use crate::queues::Queues;

pub(super) const PATIENCE: Duration = Duration::from_millis(500);
/// The log can only be read forwards. So it is read in pieces of this size, the last one first.
const PIECE_BYTES: u64 = 256 << 10;

pub(super) struct Search<'a> {
    /// Only messages before this physical offset. Decreases as the search continues.
    pub(super) before: u64,
    /// The first and the last store time.
    pub(super) times: (i64, i64),
    pub(super) deadline: Instant,
    /// The most messages to find.
    pub(super) limit: usize,
    /// The number of messages that it has looked at.
    pub(super) searched: u64,
    pub(super) found: Vec<MessageView>,
    pub(super) damage: Vec<String>,
    /// Whether the search has ended before the oldest message.
    pub(super) is_cut: bool,
    is_wanted: &'a dyn Fn(&MessageView) -> bool,
}

impl<'a> Search<'a> {
    pub(super) fn new(is_wanted: &'a dyn Fn(&MessageView) -> bool) -> Self {
        let before = u64::MAX;
        let times = (0, i64::MAX);
        let deadline = Instant::now() + PATIENCE;
        let found = Vec::new();
        let damage = Vec::new();
        Self {
            before,
            times,
            deadline,
            limit: MAX_ROWS,
            searched: 0,
            found,
            damage,
            is_cut: false,
            is_wanted,
        }
    }

    /// Searches a topic, or the whole log.
    pub(super) fn run(&mut self, site: &Site, topic: Option<&str>) -> Outcome {
        if Store::is_log_alone(&site.dir)? {
            return self.in_log(site, topic);
        }
        match (topic, site.queues()) {
            (Some(topic), Ok(queues)) if queues.undispatched_ids(topic).next().is_none() => {
                self.in_queues(&queues, topic)
            }
            _ => self.in_log(site, topic),
        }
    }

    /// Takes the next older message, if it counts. Returns whether to continue.
    pub(super) fn look_at(&mut self, message: MessageView, counts: bool) -> bool {
        let offset = message.physical_offset().get();
        let time = message.store_timestamp_ms();
        if offset >= self.before {
            return true;
        }
        // Store times never go back.
        if time < self.times.0 {
            return false;
        }
        self.before = offset;
        self.searched += 1;
        if counts && time <= self.times.1 && (self.is_wanted)(&message) {
            self.found.push(message);
        }
        // On a busy machine, finding the first message can take all the time.
        let is_late = self.searched >= MAX_ROWS as u64 && Instant::now() >= self.deadline;
        self.is_cut = self.found.len() >= self.limit || is_late;
        !self.is_cut
    }

    fn is_early_enough(&self, message: &MessageView) -> bool {
        message.physical_offset().get() < self.before
            && message.store_timestamp_ms() <= self.times.1
    }

    /// Goes back in all queues of a topic at once.
    fn in_queues(&mut self, queues: &Queues, topic: &str) -> Outcome {
        // The queue offsets that are left in each queue whose next message must be read.
        let mut unread = Vec::new();
        for queue_id in queues.ids_of(topic)? {
            let range = queues.range(topic, queue_id)?;
            let end = first_not(range.clone(), |offset| {
                let message = queues.message(topic, queue_id, offset).ok().flatten();
                message.is_none_or(|message| self.is_early_enough(&message))
            });
            unread.push((queue_id, range.start..end));
        }
        let mut next = BTreeMap::new();
        loop {
            while let Some((queue_id, mut left)) = unread.pop() {
                let Some(offset) = left.next_back() else { continue };
                match queues.message(topic, queue_id, offset) {
                    Ok(None) => {}
                    Ok(Some(found)) => {
                        next.insert((found.physical_offset(), queue_id), (found, left));
                    }
                    Err(error)
                        if open::is_damage(error.status()) && self.damage.len() < MAX_ROWS =>
                    {
                        self.damage.push(error.to_string());
                        unread.push((queue_id, left));
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            let Some(((_, queue_id), (message, left))) = next.pop_last() else { return Ok(()) };
            if !self.look_at(message, true) {
                return Ok(());
            }
            unread.push((queue_id, left));
        }
    }

    fn in_log(&mut self, site: &Site, topic: Option<&str>) -> Outcome {
        for (log, range) in site.log()?.iter().rev() {
            let mut end = first_not(range.clone(), |offset| {
                first_in(log, offset..range.end).is_some_and(|next| self.is_early_enough(&next))
            });
            while end > range.start {
                let start = end.saturating_sub(PIECE_BYTES).max(range.start);
                let mut messages = Vec::new();
                for found in piece(log, start..end) {
                    match found {
                        Ok(message) => messages.push(message),
                        Err(error) => self.damage.push(error.to_string()),
                    }
                }
                self.damage.truncate(MAX_ROWS);
                for message in messages.into_iter().rev() {
                    let counts = topic.is_none_or(|topic| message.topic() == topic);
                    if !self.look_at(message, counts) {
                        return Ok(());
                    }
                }
                end = start;
            }
        }
        Ok(())
    }
}

/// The first number for which `holds` is false. It must be false for all later ones.
fn first_not(mut range: Range<u64>, holds: impl Fn(u64) -> bool) -> u64 {
    // Most searches begin with the newest message.
    if range.is_empty() || holds(range.end - 1) {
        return range.end;
    }
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        if holds(middle) { range.start = middle + 1 } else { range.end = middle }
    }
    range.start
}
