//! The deleted topics of a store, as cairnlog's own field of `config/topics.json` lists them.
//!
//! Their records stay in the log until retention removes them. No read may return them, also not
//! after an append has created a topic with the same name.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::file::MAX_STATE_FILE_BYTES;
use super::{NOTES, json};
use crate::collections::{OrderedMap, json_object};
use crate::files::codec::RecordView;
use crate::files::codec::properties::{PROPERTY_CONTROL_KIND, PROPERTY_DELETES};
use crate::sys::disk::Disk;

/// For each topic, the queue offset at which each of its queues ended.
const ENDS: &str = "deleted";
/// For each topic, the physical offset at which the log ended.
const LOG_ENDS: &str = "deletedBefore";

/// The topics that were deleted, each with its last deletion.
#[derive(Debug, Clone, Default)]
pub struct DeletedTopics {
    topics: OrderedMap<String, Deletion>,
    /// The [bits](length_bit) of the lengths of their names.
    length_bits: u64,
}

#[derive(Debug, Clone)]
struct Deletion {
    ends: OrderedMap<i32, u64>,
    /// Versions before 0.7.0 do not record it.
    log_end: Option<u64>,
}

/// One bit for the length of a topic. A set of such bits rules out most topics at once.
#[inline(always)]
pub(crate) const fn length_bit(length: usize) -> u64 {
    1 << (length % u64::BITS as usize)
}

impl DeletedTopics {
    /// Reads `topics.json` at this path. `None` if the file cannot be read, or is damaged.
    pub(crate) fn read(disk: &dyn Disk, path: &Path) -> Option<Self> {
        let text = disk.read_whole(path, MAX_STATE_FILE_BYTES).ok()?;
        // The file can be large, and most stores have no deleted topic.
        let is_whole = text.trim_ascii_end().ends_with(b"}");
        if is_whole && memchr::memmem::find(&text, ENDS.as_bytes()).is_none() {
            return Some(Self::default());
        }
        let fields = json::parse(&text).ok()??;
        Some(fields.get(NOTES).map(Self::decode).unwrap_or_default())
    }

    /// Takes them from cairnlog's own field. Leaves out what is malformed.
    #[must_use]
    pub fn decode(notes: &Value) -> Self {
        let mut deleted = Self::default();
        for (topic, ends) in notes[ENDS].as_object().into_iter().flatten() {
            let ends = ends.as_object().into_iter().flatten();
            let ends = ends.filter_map(|(queue_id, end)| queue_id.parse().ok().zip(end.as_u64()));
            deleted.insert(topic, ends.collect(), notes[LOG_ENDS][topic].as_u64());
        }
        deleted
    }

    /// Adds them to cairnlog's own field.
    pub fn encode(&self, notes: &mut Map<String, Value>) {
        if self.topics.is_empty() {
            return;
        }
        let ends = self.topics.iter().map(|(topic, it)| (topic, json!(it.ends)));
        notes.insert(ENDS.to_owned(), json_object(ends));
        let log_ends = self.topics.iter().filter_map(|(topic, it)| Some((topic, it.log_end?)));
        notes.insert(LOG_ENDS.to_owned(), json_object(log_ends));
    }

    /// Records where the queues of a topic and the log ended when the topic was deleted.
    pub fn insert(&mut self, topic: &str, ends: OrderedMap<i32, u64>, log_end: Option<u64>) {
        self.length_bits |= length_bit(topic.len());
        self.topics.insert(topic.to_owned(), Deletion { ends, log_end });
    }

    /// Adds the deletion that a control record tells of, if it does. The records come in the order
    /// of the log. `docs/internals/formats.md` has the list in their body.
    pub(crate) fn add_record(&mut self, control: &RecordView<'_>) {
        let has = |name| control.property(name).is_some();
        if !has(PROPERTY_DELETES) || !has(PROPERTY_CONTROL_KIND) {
            return;
        }
        let list: Value = serde_json::from_slice(control.body()).unwrap_or_default();
        let end_of =
            |queue: &Value| Some((queue[0].as_i64()?.try_into().ok()?, queue[2].as_u64()?));
        if let Some((topic, queues)) = list[0].as_str().zip(list[4].as_array()) {
            self.insert(topic, queues.iter().filter_map(end_of).collect(), list[1].as_u64());
        }
    }

    /// Lowers the ends of queues and of a log that now end earlier, as after a rebuild. Otherwise
    /// new messages would be taken for deleted. Returns whether it has lowered one.
    pub fn fit(&mut self, end_of: &dyn Fn(&str, i32) -> u64, log_end: u64) -> bool {
        let mut has_changed = false;
        let mut lower = |end: &mut u64, present: u64| {
            has_changed |= present < *end;
            *end = present.min(*end);
        };
        for (topic, deletion) in &mut self.topics {
            for (queue_id, end) in &mut deletion.ends {
                lower(end, end_of(topic, *queue_id));
            }
            if let Some(end) = &mut deletion.log_end {
                lower(end, log_end);
            }
        }
        has_changed
    }

    pub(crate) fn length_bits(&self) -> u64 {
        self.length_bits
    }

    #[inline]
    fn find(&self, topic: &[u8]) -> Option<&Deletion> {
        if self.length_bits & length_bit(topic.len()) == 0 {
            return None;
        }
        self.topics.get(str::from_utf8(topic).ok()?)
    }

    /// Whether a topic was ever deleted. It may have had messages since.
    #[must_use]
    pub fn has_topic(&self, topic: &str) -> bool {
        self.find(topic.as_bytes()).is_some()
    }

    /// The queue offset at which a queue ended when its topic was deleted.
    #[must_use]
    #[inline]
    pub fn end_of(&self, topic: &str, queue_id: i32) -> Option<u64> {
        self.find(topic.as_bytes())?.ends.get(&queue_id).copied()
    }

    /// Whether a record is a message of a topic that was deleted after its append.
    #[must_use]
    pub fn has_record(&self, record: &RecordView<'_>) -> bool {
        self.find(record.topic_bytes()).is_some_and(|Deletion { ends, log_end }| {
            log_end.is_none_or(|end| record.physical_offset().get() < end)
                && ends
                    .get(&record.queue_id())
                    .is_some_and(|end| record.queue_offset().get() < *end)
        })
    }

    /// The physical offset at which the log ended when a topic was last deleted.
    #[must_use]
    pub fn log_end_of(&self, topic: &str) -> Option<u64> {
        self.find(topic.as_bytes())?.log_end
    }

    /// Whether a topic was deleted after the job with this physical offset was appended.
    #[must_use]
    pub fn has_job(&self, topic: &str, physical_offset: u64) -> bool {
        self.log_end_of(topic) > Some(physical_offset)
    }
}
