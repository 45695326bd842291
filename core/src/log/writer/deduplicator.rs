//! Finds messages that were appended before with the same unique key.
//!
//! The key index has them, also after a restart. It gets them a moment after the append, so the
//! newest ones are kept in memory until then.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::files::codec::RecordView;
use crate::files::codec::properties::{PROPERTY_CANCELS, PROPERTY_REAL_TOPIC, PROPERTY_UNIQUE_KEY};
use crate::indexes::index::{Index, KeyQuery};
use crate::log::commit_log::{CommitLog, find_at};
use crate::runtime::error::{Error, Result};
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// When to look which keys the index has by now.
const MANY_KEYS: usize = 1024;

/// Topic and unique key.
type Name = (String, String);
/// The physical offset of the newest record with a name, and the message. `None` if the record
/// cancelled it.
type Newest = (u64, Option<AppendResult>);

/// The messages with a unique key.
#[derive(Debug)]
pub(crate) struct Deduplicator {
    /// `None` in a store without a key index.
    pub(crate) index: Option<Arc<Index>>,
    /// For how long a key counts.
    pub(crate) window_ms: i64,
    /// What may not be in the index yet. Locked while a message is looked up and written, so that
    /// two threads do not both write it.
    pub(crate) recent: Mutex<BTreeMap<Name, Newest>>,
}

impl Deduplicator {
    /// Calls `write`, unless the topic got a message with this key in the time before. Then returns
    /// the position of that one.
    pub(super) fn write(
        &self,
        log: &CommitLog,
        topic: &str,
        key: &str,
        now_ms: i64,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        let Some(index) = &self.index else {
            let what = "a unique key needs the key index: open the store with message_index_enable";
            return Err(Error::new(Status::InvalidArgument, what));
        };
        let begin_ms = now_ms.saturating_sub(self.window_ms);
        let name = (topic.to_owned(), key.to_owned());
        let mut recent = self.recent.lock();
        let known = match recent.get(&name) {
            Some((_, known)) => *known,
            None => self.find(index, log, topic, key, (begin_ms, now_ms))?,
        };
        if let Some(first) = known.filter(|known| known.store_timestamp_ms >= begin_ms) {
            return Ok(AppendResult { is_repeated: true, ..first });
        }
        let placed = write()?;
        if recent.len() >= MANY_KEYS {
            let end = index.end_offset().unwrap_or(0);
            recent.retain(|_, (offset, _)| *offset > end);
        }
        recent.insert(name, (placed.physical_offset.get(), Some(placed)));
        Ok(placed)
    }

    /// Lets a key be used again, because the record at this physical offset has cancelled its
    /// message.
    pub(crate) fn forget(&self, topic: &str, key: &str, offset: u64) {
        self.recent.lock().insert((topic.to_owned(), key.to_owned()), (offset, None));
    }

    /// The newest message with this key. It may still wait.
    fn find(
        &self,
        index: &Index,
        log: &CommitLog,
        topic: &str,
        key: &str,
        (begin_ms, now_ms): (i64, i64),
    ) -> Result<Option<AppendResult>> {
        let mut newest: Option<Newest> = None;
        for place in [topic, TIMER_TOPIC, SCHEDULE_TOPIC] {
            let query = KeyQuery { topic: place, key, begin_ms, end_ms: now_ms, now_ms };
            index.query(&query, |offset| {
                let Some(message) = find_at(log.queue(), offset) else {
                    return Ok(ControlFlow::Continue(()));
                };
                let record = message.record();
                if !is_named(&record, topic, key) || record.store_timestamp_ms() < begin_ms {
                    return Ok(ControlFlow::Continue(()));
                }
                // After its cancellation, a message can be appended again.
                let first = record.property(PROPERTY_CANCELS).is_none().then(|| repeated(&record));
                if newest.is_none_or(|(other, _)| other < offset) {
                    newest = Some((offset, first));
                }
                Ok(ControlFlow::Break(()))
            })?;
        }
        Ok(newest.and_then(|(_, first)| first))
    }
}

/// The result of an append that found its message in the log.
pub(crate) fn repeated(record: &RecordView<'_>) -> AppendResult {
    AppendResult { message_count: 1, is_repeated: true, ..record.append_result() }
}

/// Whether a record is a message with this key that is in the topic, or will go there.
fn is_named(record: &RecordView<'_>, topic: &str, key: &str) -> bool {
    let real = record.property(PROPERTY_REAL_TOPIC);
    let is_waiting = [SCHEDULE_TOPIC, TIMER_TOPIC].iter().any(|place| record.topic() == *place);
    let goes_to = if is_waiting { real.unwrap_or_default() } else { record.topic() };
    goes_to == topic && record.property(PROPERTY_UNIQUE_KEY).is_some_and(|found| found == key)
}
