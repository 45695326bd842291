//! `config/retention.json`: where the copies of the last move begin.

use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::delivery::read::{MOVES_FILE as FILE, has_moved};
use crate::files::config;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::runtime::error::Result;
use crate::sys::disk::Disk;

const MOVED_BEFORE: &str = "movedBefore";
const COPIES_FROM: &str = "copiesFrom";

/// The move of the messages of one log file. Both fields are physical offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bookmark {
    /// Where that file ends.
    pub(crate) moved_before: u64,
    /// A record begins here, and no copy is before it.
    pub(crate) copies_from: u64,
}

impl Bookmark {
    /// The last move in the store that has these queues.
    pub(crate) fn read(queues: &ConsumeQueues) -> Option<Self> {
        let (disk, path) = queues.disk_and_path();
        Self::read_in(disk, path)
    }

    /// The last move in the store at a path.
    pub(crate) fn read_in(disk: &Arc<dyn Disk>, path: &Path) -> Option<Self> {
        let fields = config::read_file(disk, path, FILE).inspect_err(|error| {
            tracing::warn!(%error, "messages that retention was moving may be delivered twice");
        });
        let fields = fields.ok()?;
        let offset = |name| fields.get(name).and_then(Value::as_u64);
        Some(Self { moved_before: offset(MOVED_BEFORE)?, copies_from: offset(COPIES_FROM)? })
    }

    /// Whether a store has ever moved a message.
    pub(crate) fn exists(store_path: &Path) -> bool {
        has_moved(store_path)
    }

    /// The bookmark that covers this move and another one.
    pub(crate) fn and(self, other: Option<Self>) -> Self {
        other.map_or(self, |other| Self {
            moved_before: self.moved_before.max(other.moved_before),
            copies_from: self.copies_from.min(other.copies_from),
        })
    }

    /// Saves it durably, together with an earlier move of this file or of later ones.
    pub(crate) fn save(self, queues: &ConsumeQueues) -> Result<()> {
        let earlier = Self::read(queues).filter(|it| it.moved_before >= self.moved_before);
        let both = self.and(earlier);
        if earlier == Some(both) {
            return Ok(());
        }
        let (disk, path) = queues.disk_and_path();
        let fields = json!({ MOVED_BEFORE: both.moved_before, COPIES_FROM: both.copies_from });
        config::replace_file(disk, path, FILE, fields.to_string().as_bytes())
    }
}
