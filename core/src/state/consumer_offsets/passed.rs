//! The messages that no later filter of a group gets, although none of its present ones matches.
//!
//! A message that is done and matches a filter of its group was handled. Any other one was skipped
//! by the filters, unless it is named here. So the table does not grow with the skipped messages.
//!
//! A group has an entry for a topic from the moment at which it can skip messages. All that is done
//! at that moment has passed: by its start, for its predecessor, or in a version up to 0.6.0.

use std::ops::Range;

use serde_json::{Map, Value};

use super::{ConsumerOffsets, OffsetTable, key_of, split_key};
use crate::collections::{OrderedMap, json_object};
use crate::filter::Filter;
use crate::runtime::error::Result;
use crate::state::OffsetSet;

const PASSED: &str = "passed";

/// A queue of a topic, or one with the jobs that have moved out of it.
#[derive(Debug, Clone)]
pub(crate) struct JobQueue {
    pub(crate) topic: String,
    pub(crate) queue_id: i32,
    pub(crate) offsets: Range<u64>,
}

/// The queues in which a group finds the jobs of a topic before their first attempt.
#[derive(Debug, Clone)]
pub(crate) struct JobQueues<'a> {
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
    pub(crate) queues: Vec<JobQueue>,
}

/// By the identity of a filter, the queue offsets at which its messages have passed. A start, a new
/// offset and a deletion use the filter of all messages.
type ByFilter = OrderedMap<String, OffsetSet>;

/// The passed messages of one topic, by queue id.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Passed(OrderedMap<i32, ByFilter>);

impl Passed {
    /// The filters of a queue, each with its offsets.
    pub(crate) fn of(&self, queue_id: i32) -> Vec<(Filter, OffsetSet)> {
        let parse = |(identity, offsets): (&String, &OffsetSet)| {
            (Filter::with_identity(identity).unwrap_or_else(|_| Filter::all()), offsets.clone())
        };
        self.0.get(&queue_id).into_iter().flatten().map(parse).collect()
    }

    /// Also forgets the messages that the queue has lost.
    fn insert(&mut self, queue: &JobQueue, filter: &str, offsets: &OffsetSet) {
        let sets = self.0.entry(queue.queue_id).or_default();
        let set = sets.entry(filter.to_owned()).or_default();
        *set = set.union(offsets);
        sets.retain(|_, set| {
            set.remove(0..queue.offsets.start);
            !set.is_empty()
        });
        if sets.is_empty() {
            self.0.remove(&queue.queue_id);
        }
    }

    pub(super) fn decode(fields: &Value) -> Option<Self> {
        let set = |(filter, text): (&String, &Value)| {
            Some((filter.clone(), OffsetSet::from_text(text.as_str()?)?))
        };
        let queue = |(queue_id, sets): (&String, &Value)| {
            let sets = sets.as_object()?.iter().map(set).collect::<Option<_>>()?;
            Some((queue_id.parse().ok()?, sets))
        };
        fields.as_object()?.iter().map(queue).collect::<Option<_>>().map(Self)
    }

    pub(super) fn encode(&self) -> Value {
        let set = |(filter, set): (&String, &OffsetSet)| (filter.clone(), set.to_text());
        let queue = |(queue_id, sets): (&i32, &ByFilter)| {
            (queue_id.to_string(), json_object(sets.iter().map(set)))
        };
        json_object(self.0.iter().map(queue))
    }
}

/// The keys are `topic@group`.
#[derive(Debug, Clone, Default)]
pub(super) struct PassedTable(OrderedMap<String, Passed>);

impl PassedTable {
    pub(super) fn decode(notes: &Value) -> Self {
        let entries = notes.get(PASSED).and_then(Value::as_object).into_iter().flatten();
        Self(entries.filter_map(|(key, it)| Some((key.clone(), Passed::decode(it)?))).collect())
    }

    pub(super) fn encode(&self, notes: &mut Map<String, Value>) {
        if !self.0.is_empty() {
            let entries = self.0.iter().map(|(key, passed)| (key.clone(), passed.encode()));
            notes.insert(PASSED.to_owned(), json_object(entries));
        }
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|key, _| is_kept(key));
    }

    /// The entries with some keys.
    pub(super) fn part(&self, keys: impl Iterator<Item = String>) -> Self {
        Self(keys.filter_map(|key| self.0.get(&key).map(|it| (key, it.clone()))).collect())
    }

    /// Takes in the entries that are missing.
    pub(super) fn add(&mut self, addition: Self) {
        for (key, passed) in addition.0 {
            self.0.entry(key).or_insert(passed);
        }
    }

    /// Forgets the messages after the end of their queue. Returns whether there were any.
    pub(super) fn fit(&mut self, end: &dyn Fn(&str, i32) -> u64) -> bool {
        let mut has_changed = false;
        for (key, passed) in &mut self.0 {
            let Some((topic, _)) = split_key(key) else { continue };
            for (queue_id, sets) in &mut passed.0 {
                let end = end(topic, *queue_id);
                for set in sets.values_mut().filter(|set| set.end() > end) {
                    set.keep_within(0..end);
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    fn of_mut(&mut self, group: &str, topic: &str) -> &mut Passed {
        self.0.entry(key_of(group, topic)).or_default()
    }
}

impl OffsetTable {
    /// Returns whether the entry is new.
    fn begin_passed(&mut self, queues: &JobQueues<'_>) -> bool {
        if self.passed.0.contains_key(&key_of(queues.group, queues.topic)) {
            return false;
        }
        self.passed.of_mut(queues.group, queues.topic);
        self.pass_done(queues, &Filter::all().identity());
        true
    }

    fn pass_done(&mut self, queues: &JobQueues<'_>, filter: &str) {
        for queue in &queues.queues {
            let done = self.done(&key_of(queues.group, &queue.topic), queue.queue_id);
            self.passed.of_mut(queues.group, &queue.topic).insert(queue, filter, &done);
        }
    }

    /// Lets the messages of a filter pass that the group forgets. If it has no other filter, the
    /// ready ones stay for the next.
    fn forget_filter(&mut self, queues: &JobQueues<'_>, filter: &str) -> bool {
        self.begin_passed(queues);
        if self.subscriptions.remove_filter(&key_of(queues.group, queues.topic), filter) == 0 {
            self.pass_done(queues, filter);
            return true;
        }
        for queue in &queues.queues {
            let all = queue.offsets.clone().into();
            self.passed.of_mut(queues.group, &queue.topic).insert(queue, filter, &all);
        }
        true
    }
}

impl ConsumerOffsets {
    /// `None` if no later filter gets any message that is done.
    pub(crate) fn passed(&self, group: &str, topic: &str) -> Option<Passed> {
        self.0.read(|table| table.passed.0.get(&key_of(group, topic)).cloned())
    }

    /// Call this before a group skips a message of a topic. Returns whether this is a change.
    pub(crate) fn begin_passed(&self, queues: &JobQueues<'_>) -> bool {
        self.0.change(|table| table.begin_passed(queues))
    }

    /// Call this when a group has a filter for all messages, and has got the skipped ones.
    pub(crate) fn end_passed(&self, group: &str, topic: &str) {
        self.0.change(|table| table.passed.0.remove(&key_of(group, topic)).is_some());
    }

    /// For a new group that has the position and the filters of another one.
    pub(crate) fn inherit_passed(&self, group: &str, topic: &str, passed: Passed) {
        self.0.change(|table| {
            *table.passed.of_mut(group, topic) = passed;
            true
        });
    }

    /// Lets messages of a topic pass in one of its queues, whichever filter matches them. With
    /// `replays`, no others have passed there. Returns whether this is a change.
    pub(crate) fn pass(
        &self,
        (group, topic): (&str, &str),
        queue: &JobQueue,
        offsets: &OffsetSet,
        replays: bool,
    ) -> bool {
        self.0.change(|table| {
            if !table.passed.0.contains_key(&key_of(group, topic)) {
                return false;
            }
            let passed = table.passed.of_mut(group, &queue.topic);
            let before = passed.0.get(&queue.queue_id).cloned();
            if replays {
                passed.0.remove(&queue.queue_id);
            }
            passed.insert(queue, &Filter::all().identity(), offsets);
            passed.0.get(&queue.queue_id) != before.as_ref()
        })
    }

    pub(crate) fn forget_filter(&self, queues: &JobQueues<'_>, filter: &str) {
        self.0.change(|table| table.forget_filter(queues, filter));
    }

    /// Forgets a filter only if the file can be written. Calls `before` just before that.
    pub(crate) fn forget_filter_durably(
        &self,
        queues: &JobQueues<'_>,
        filter: &str,
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.0.change_durably(&|table| table.forget_filter(queues, filter), before)
    }

    /// Makes messages ready again, if the file can be written. Calls `before` just before that.
    pub(crate) fn reopen_durably(
        &self,
        group: &str,
        messages: &[((String, i32), OffsetSet)],
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let reopen = |table: &mut OffsetTable| {
            for ((topic, queue_id), offsets) in messages {
                let key = key_of(group, topic);
                table.set_done(&key, *queue_id, table.done(&key, *queue_id).difference(offsets));
            }
            true
        };
        self.0.change_durably(&reopen, before)
    }

    /// All messages of a queue that are done for a group.
    pub(crate) fn done(&self, group: &str, topic: &str, queue_id: i32) -> OffsetSet {
        self.0.read(|table| table.done(&key_of(group, topic), queue_id))
    }
}
