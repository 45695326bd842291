//! For each broker, where this client's last message ends, until the broker has reached that.

use std::collections::HashMap;

use crate::sys::sync::Mutex;
use crate::types::offset::AppendResult;

/// By the name of their broker.
#[derive(Debug, Default)]
pub(in crate::cluster) struct Ends(Mutex<HashMap<String, End>>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::cluster) struct End {
    /// A physical offset in the last record. `None` if the broker has not told it.
    pub(in crate::cluster) in_log: Option<u64>,
    /// The topic, the queue id and the queue offset after the message, if they are known.
    pub(in crate::cluster) in_queue: Option<(String, i32, u64)>,
    /// Tells an unknown end from a later one.
    version: u64,
}

impl End {
    pub(in crate::cluster) const UNKNOWN: Self = Self { in_log: None, in_queue: None, version: 0 };

    /// `queue` is `None` for a message that waits in a topic of the broker.
    pub(super) fn of(appended: &AppendResult, queue: Option<(String, i32)>) -> Self {
        let after = appended.queue_offset.get().saturating_add(appended.message_count.into());
        Self {
            // The result of a batch has only its first position.
            in_log: (appended.message_count == 1).then(|| appended.physical_offset.get()),
            in_queue: queue.map(|(topic, id)| (topic, id, after)),
            version: 0,
        }
    }
}

impl Ends {
    pub(super) fn raise(&self, broker: &str, end: End) {
        let mut ends = self.0.lock();
        let Some(known) = ends.get_mut(broker) else {
            ends.insert(broker.to_owned(), end);
            return;
        };
        let version = known.version + 1;
        *known = match (known.in_log, end.in_log) {
            (Some(old), Some(new)) if new < old => return,
            (Some(_), Some(_)) => End { version, ..end },
            _ => End { version, ..End::UNKNOWN },
        };
    }

    pub(in crate::cluster) fn get(&self, broker: &str) -> Option<End> {
        self.0.lock().get(broker).cloned()
    }

    pub(in crate::cluster) fn all(&self) -> HashMap<String, End> {
        self.0.lock().clone()
    }

    /// The broker has reached this end. A later one stays.
    pub(in crate::cluster) fn forget(&self, broker: &str, end: &End) {
        self.0.lock().retain(|name, known| name != broker || known != end);
    }
}
