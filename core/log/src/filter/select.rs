//! Decides which messages a scan returns.

use std::ops::RangeInclusive;
use std::sync::Arc;

use super::Filter;
use crate::commit_log::{
    BlockLocator, Direction, Either, Locator, Query, Scan, SelectPacked, TimeLimit,
};
use crate::files::blocks::Key;
use crate::files::codec::RecordView;
use crate::files::codec::unpack::Pack;
use crate::files::mapped::MappedFileQueue;

/// The options of a scan that test each message.
#[derive(Debug, Clone)]
pub struct Selection {
    pub topic: Option<String>,
    pub queue_id: Option<i32>,
    pub filter: Option<Filter>,
    pub key: Option<String>,
    /// In milliseconds since the Unix epoch. Both ends are included.
    pub store_times: RangeInclusive<i64>,
    /// Knows the records that are earlier than their store times. It comes from the scan.
    pub time_limit: Option<Arc<TimeLimit>>,
    /// Whether the filter tests the messages in a pack, and not the pack.
    pub unpacks: bool,
    /// The physical offsets of the records that count as if they had the topic and the key. They
    /// ascend. Locators do not know them, so the scan must [include](Scan::including) them.
    pub stand_ins: Vec<u64>,
    /// Whether the records that are no messages for a program count, too.
    pub all_records: bool,
}

impl Default for Selection {
    /// All messages.
    fn default() -> Self {
        Self {
            topic: None,
            queue_id: None,
            filter: None,
            key: None,
            store_times: i64::MIN..=i64::MAX,
            time_limit: None,
            unpacks: true,
            stand_ins: Vec::new(),
            all_records: false,
        }
    }
}

impl Selection {
    pub(crate) fn is_everything(&self) -> bool {
        !self.is_for_consumers()
            && self.filter.is_none()
            && self.store_times == (i64::MIN..=i64::MAX)
    }

    /// Finds its messages in the block index of a log. `None` if that knows nothing about them.
    pub(crate) fn block_locator(&self, log: &Arc<MappedFileQueue>) -> Option<Box<dyn Locator>> {
        let key = |name: &str| Key::of(name.as_bytes());
        let keys_of = |tags: &[Box<str>]| {
            tags.iter().map(|tag| key(tag)).chain(self.unpacks.then_some(Key::ANY_TAG)).collect()
        };
        let query = Query {
            topic: self.topic.as_deref().map(key),
            tags: self.filter.as_ref().and_then(Filter::needed_tags).map(keys_of),
            store_times: self.store_times.clone(),
            now_ms: self.time_limit.as_ref().map_or(i64::MAX, |limit| limit.now_ms),
        };
        (!query.is_everything()).then(|| Box::new(BlockLocator::new(log, query)) as _)
    }

    /// Makes a locator that knows only the tags of stored records also leave in each pack of the
    /// topic that has other tags, as far as the block index shows them.
    #[must_use]
    pub fn with_packs(
        &self,
        by_tag: Box<dyn Locator>,
        log: &Arc<MappedFileQueue>,
        direction: Direction,
    ) -> Box<dyn Locator> {
        if !self.unpacks || !self.needs_tag() {
            return by_tag;
        }
        let packs = Query {
            topic: self.topic.as_deref().map(|topic| Key::of(topic.as_bytes())),
            tags: Some(vec![Key::ANY_TAG]),
            ..Query::stored(*self.store_times.start()..=i64::MAX)
        };
        Box::new(Either::new(direction, [by_tag, Box::new(BlockLocator::new(log, packs))]))
    }

    /// Whether each wanted message has one of a few tags.
    #[must_use]
    pub fn needs_tag(&self) -> bool {
        self.filter.as_ref().and_then(Filter::needed_tags).is_some()
    }

    /// Whether the messages that consumers do not see are left out.
    #[inline]
    fn is_for_consumers(&self) -> bool {
        self.topic.is_some()
            || self.queue_id.is_some()
            || self.filter.is_some() && !self.all_records
            || self.key.is_some()
    }

    /// Whether a stored record is wanted, apart from the key and the filter.
    #[inline(always)]
    fn may_have(&self, record: &RecordView<'_>) -> bool {
        let has_topic = |topic: &String| record.topic_bytes() == topic.as_bytes();
        (self.topic.as_ref().is_none_or(has_topic) || self.is_stand_in(record))
            && (record.is_queued() || !self.is_for_consumers())
            && self.queue_id.is_none_or(|queue_id| record.queue_id() == queue_id)
            && self.has_time_of(record)
    }

    #[inline(always)]
    fn has_time_of(&self, record: &RecordView<'_>) -> bool {
        let stored_ms = record.store_timestamp_ms();
        stored_ms >= *self.store_times.start()
            && (stored_ms <= *self.store_times.end()
                || self.time_limit.as_ref().is_some_and(|limit| !limit.is_too_late(record)))
    }

    #[inline]
    fn has(&self, record: &RecordView<'_>) -> bool {
        self.may_have(record)
            && self
                .key
                .as_ref()
                .is_none_or(|key| record.is_found_by(key) || self.is_stand_in(record))
            && self.filter.as_ref().is_none_or(|filter| filter.matches_record(record))
    }

    fn is_key_of(&self, record: &RecordView<'_>, key: &str) -> bool {
        record.has_own_key(key) || self.is_stand_in(record)
    }

    #[inline]
    fn is_stand_in(&self, record: &RecordView<'_>) -> bool {
        !self.stand_ins.is_empty()
            && self.stand_ins.binary_search(&record.physical_offset().get()).is_ok()
    }
}

impl SelectPacked for Selection {
    fn is_worth_unpacking(&self, stored: &RecordView<'_>) -> bool {
        let may_have_key = |key| stored.may_have_packed_keys() || self.is_key_of(stored, key);
        let may_match = |filter: &Filter| {
            stored.tagging().may_have_other_tags() || filter.matches_record(stored)
        };
        self.may_have(stored)
            && self.key.as_deref().is_none_or(may_have_key)
            && self.filter.as_ref().filter(|_| self.needs_tag()).is_none_or(may_match)
    }

    fn select_in(&self, stored: &RecordView<'_>, pack: &mut Pack) {
        if let Some(key) = &self.key {
            pack.select_key(key, self.is_key_of(stored, key));
        }
        if let Some(filter) = self.filter.as_ref().filter(|filter| !filter.is_all()) {
            pack.select_matching(&|properties| filter.matches_properties(properties));
        }
    }
}

impl Scan {
    /// Leaves out the messages of other topics, and those that the filter does not want. The
    /// messages come from all queues, in the order of the log. `None` means all topics.
    #[must_use]
    pub fn select(self, topic: Option<&str>, filter: Filter) -> Self {
        let topic = topic.map(str::to_owned);
        let unpacks = self.unpacks();
        self.selecting(Selection { topic, filter: Some(filter), unpacks, ..Selection::default() })
    }

    pub(crate) fn selecting(mut self, mut selection: Selection) -> Self {
        selection.time_limit = self.time_limit().cloned();
        if selection.topic.is_some() {
            self.show_internal_topics();
        }
        if let Some(locator) = selection.block_locator(self.log()) {
            self = self.locating(locator);
        }
        let selection = Arc::new(selection);
        self.where_record(Arc::clone(&selection) as _, move |record| selection.has(record))
    }
}
