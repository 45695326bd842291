//! Series of recurring messages.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::Writer;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// The newest message of each series that was continued since the store was opened, by topic and
/// key.
#[derive(Debug, Default)]
pub(crate) struct Series(Mutex<BTreeMap<(String, String), AppendResult>>);

impl Series {
    pub(crate) fn note(&self, topic: &str, key: &str, placed: AppendResult) {
        self.0.lock().insert((topic.to_owned(), key.to_owned()), placed);
    }

    pub(crate) fn newest(&self, topic: &str, key: &str) -> Option<AppendResult> {
        self.0.lock().get(&(topic.to_owned(), key.to_owned())).copied()
    }
}

impl Writer {
    /// Appends the first message of a series, which has a time. `schedule` is its property.
    pub(crate) fn append_first(
        &self,
        message: &Message<'_>,
        schedule: &str,
    ) -> Result<AppendResult> {
        self.timed(|| {
            let (topic, queue_id) = self.queue_of(message)?;
            let every = Some(schedule);
            let placed = self.write_special(&self.builder, message, topic, queue_id, every)?;
            self.series.note(topic, message.keys.first().copied().unwrap_or_default(), placed);
            self.acknowledge_now(placed, message)
        })
    }
}
