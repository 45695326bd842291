//! Decides which messages a scan returns.

use super::Filter;
use crate::commit_log::Scan;
use crate::files::codec::RecordView;
use crate::read::ScanOptions;

/// The options of a scan that test each message.
#[derive(Debug, Clone)]
pub struct Selection {
    pub topic: Option<String>,
    pub queue_id: Option<i32>,
    pub filter: Option<Filter>,
    pub key: Option<String>,
    /// In milliseconds since the Unix epoch. Both ends are included.
    pub store_times: std::ops::RangeInclusive<i64>,
    /// Whether the filter tests the messages in a pack, and not the pack.
    pub unpacks: bool,
}

impl Selection {
    pub fn of(options: &ScanOptions<'_>) -> Self {
        Self {
            topic: options.topic.map(str::to_owned),
            queue_id: options.queue_id,
            filter: options.filter.clone(),
            key: options.key.map(str::to_owned),
            store_times: options.from_time.unwrap_or(i64::MIN)
                ..=options.until_time.unwrap_or(i64::MAX),
            unpacks: options.unpack,
        }
    }

    pub(crate) fn is_everything(&self) -> bool {
        !self.is_for_consumers() && self.key.is_none() && self.store_times == (i64::MIN..=i64::MAX)
    }

    /// Whether the messages that consumers do not see are left out.
    fn is_for_consumers(&self) -> bool {
        self.topic.is_some() || self.filter.is_some()
    }

    /// Whether a stored record is wanted, or can be a pack with a wanted message.
    fn may_have(&self, record: &RecordView<'_>) -> bool {
        self.topic.as_ref().is_none_or(|topic| record.topic_bytes() == topic.as_bytes())
            && (!self.is_for_consumers() || record.is_queued())
            && self.queue_id.is_none_or(|queue_id| record.queue_id() == queue_id)
            && self.store_times.contains(&record.store_timestamp_ms())
    }

    fn has(&self, record: &RecordView<'_>) -> bool {
        self.may_have(record)
            && self.key.as_ref().is_none_or(|key| record.has_key(key) || record.has_unique_key(key))
            && self.filter.as_ref().is_none_or(|filter| filter.matches_record(record))
    }
}

impl Scan {
    /// Leaves out messages that consumers do not see, those of other topics, and those that the
    /// filter does not want. The messages come from all queues, in the order of the log. `None`
    /// means all topics.
    #[must_use]
    pub fn select(self, topic: Option<&str>, filter: Filter) -> Self {
        self.selecting(Selection::of(&ScanOptions { topic, ..ScanOptions::new().filter(filter) }))
    }

    pub(crate) fn selecting(self, selection: Selection) -> Self {
        let of_packs = selection.clone();
        self.unpacking_only(move |record| of_packs.may_have(record))
            .where_record(move |record| selection.has(record))
    }
}
