//! Finds messages that were appended before with the same unique key.
//!
//! The job table has the keys that were given as `unique_key`. A record can also have a `UNIQ_KEY`
//! from a broker, from an older version or from its own properties. The key index finds those.

use std::ops::ControlFlow;
use std::sync::Arc;

use cairnlog_log::internals::find_at;

use crate::files::codec::RecordView;
use crate::indexes::index::{Index, KeyQuery};
use crate::jobs::{JobProperties, Jobs, Table};
use crate::runtime::error::Result;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;

#[derive(Debug)]
pub(crate) struct Deduplicator {
    /// `None` in a store without a key index.
    pub(crate) index: Option<Arc<Index>>,
    /// For how long a key counts.
    pub(crate) window_ms: i64,
}

impl Deduplicator {
    /// The result of the append that has used a key in a topic, if the key still counts.
    pub(super) fn find(
        &self,
        jobs: &Jobs,
        table: &mut Table,
        topic: &str,
        key: &str,
        now_ms: i64,
    ) -> Result<Option<AppendResult>> {
        let begin_ms = now_ms.saturating_sub(self.window_ms);
        let used = match table.used_key(topic, key)? {
            None => jobs.key_of_cancelled(table, topic, key)?,
            used => used,
        };
        if let Some(used) = used.filter(|used| used.since_ms >= begin_ms) {
            return Ok(Some(used.first));
        }
        let Some(index) = &self.index else { return Ok(None) };
        let log = &*jobs.parts.log;
        let mut found = Vec::new();
        for searched_topic in [topic, TIMER_TOPIC, SCHEDULE_TOPIC] {
            let query = KeyQuery { topic: searched_topic, key, begin_ms, end_ms: now_ms, now_ms };
            index.query(&query, |offset| {
                let message = find_at(log, offset).filter(|it| it.store_timestamp_ms() >= begin_ms);
                let message = message.filter(|it| has_foreign_key(&it.record(), topic, key));
                found.extend(message.map(|message| repeated(&message.record())));
                Ok(ControlFlow::Continue(()))
            })?;
        }
        // After its cancellation, a message can be appended again.
        let marker = if found.is_empty() { None } else { table.last_marker(topic, key)? };
        found.retain(|first| Some(first.physical_offset.get()) > marker);
        Ok(found.into_iter().min_by_key(|first| first.physical_offset))
    }
}

/// The result of an append that found its message in the log.
pub(crate) fn repeated(record: &RecordView<'_>) -> AppendResult {
    AppendResult { message_count: 1, is_repeated: true, ..record.append_result() }
}

/// Whether a record is a message for this topic, with this key, of which the table knows nothing.
fn has_foreign_key(record: &RecordView<'_>, topic: &str, key: &str) -> bool {
    let properties = JobProperties::of(record);
    let is_waiting = [SCHEDULE_TOPIC, TIMER_TOPIC]
        .iter()
        .any(|searched_topic| record.topic() == *searched_topic);
    let goes_to = if is_waiting { properties.topic() } else { record.topic() };
    goes_to == topic
        && properties.broker_key == Some(key.as_bytes())
        && properties.unique.is_none()
        && properties.rule.is_none()
        && !properties.is_moved
        && properties.cancels.is_none()
}
