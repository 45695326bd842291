//! Messages that retention deletes before a group or a follower has got them, and deleted dead
//! letters.

use std::collections::BTreeMap;
use std::path::Path;

use cairnlog::{
    ConsumerOffsets, FollowerInfo, ReadRequest, ReadableStore, Status, Store, StoreOptions,
    StoreReader,
};
use serde::Serialize;

use crate::failure::{Failure, Outcome};
use crate::formats::partition_point;
use crate::plural::counted;
use crate::queues::range_in_files;
use crate::rocketmq::DEAD_LETTER_TOPIC_PREFIX;

/// The prefix of RocketMQ's own groups.
const SYSTEM_GROUP_PREFIX: &str = "CID_RMQ_SYS_";

/// The messages that groups and followers lose.
#[derive(Debug, Default, Serialize)]
pub(super) struct Losses {
    missed: Vec<Missed>,
    dead_letters: Vec<DeadLetters>,
    /// The names of followers, only in a dry run. Otherwise the store warns of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    overtaken: Vec<String>,
}

/// The number of messages in one queue that a group misses.
#[derive(Debug, Serialize)]
struct Missed {
    group: String,
    topic: String,
    queue_id: i32,
    messages: u64,
}

/// The number of deleted dead letters that a group has not retried.
#[derive(Debug, Serialize)]
struct DeadLetters {
    group: String,
    messages: u64,
}

impl Losses {
    pub(super) fn lines(&self, dry_run: bool) -> impl Iterator<Item = String> {
        let (misses, loses) =
            if dry_run { ("would miss", "would lose") } else { ("has missed", "has lost") };
        let missed = self.missed.iter().map(move |Missed { group, topic, queue_id, messages }| {
            let messages = counted(*messages, "message");
            format!("group {group} {misses} {messages} of topic {topic}, queue {queue_id}")
        });
        let dead = self.dead_letters.iter().map(move |DeadLetters { group, messages }| {
            format!("group {group} {loses} {messages} dead letters")
        });
        let overtaken =
            self.overtaken.iter().map(move |name| format!("follower {name} {misses} messages"));
        missed.chain(dead).chain(overtaken)
    }

    /// Adds the followers that would be overtaken if the log began at the physical offset `after`.
    pub(super) fn add_followers(&mut self, reader: &StoreReader, after: u64) -> Outcome {
        for FollowerInfo { name, offset, .. } in reader.followers()? {
            // The rest of a file can be padding.
            let has_passed = reader.read_log(offset, 1, usize::MAX).is_ok_and(|next| {
                next.messages().iter().all(|message| message.physical_offset().get() >= after)
            });
            self.overtaken.extend((offset.get() < after && !has_passed).then_some(name));
        }
        Ok(())
    }
}

/// The queue offset of the next message before files are deleted, by group, topic and queue id.
#[derive(Default)]
pub(super) struct Positions(BTreeMap<(String, String, i32), u64>);

impl Positions {
    pub(super) fn of_store(store: &Store, options: &StoreOptions) -> Result<Self, Failure> {
        let mut positions = Self::default();
        // A store without queues has no groups.
        if !options.consume_queue_enable {
            return Ok(positions);
        }
        for group in store.groups()? {
            for queue in store.group_progress(&group)? {
                let next = queue.committed.max(queue.min_offset).get();
                positions.0.insert((group.clone(), queue.topic, queue.queue_id), next);
            }
        }
        positions.with_dead_letters(store)
    }

    /// Adds the dead letters of groups that have never retried any, and so have no offset.
    fn with_dead_letters(mut self, store: &ReadableStore) -> Result<Self, Failure> {
        for topic in store.topics()? {
            let Some(group) = topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX) else { continue };
            for queue_id in store.queues_of(&topic)? {
                let first = store.queue_range(&topic, queue_id)?.unwrap_or_default().start;
                self.0.entry((group.to_owned(), topic.clone(), queue_id)).or_insert(first.get());
            }
        }
        Ok(self)
    }

    /// `first` returns the first queue offset that a queue has after files are deleted.
    pub(super) fn losses(
        self,
        mut first: impl FnMut(&str, i32) -> Result<u64, Failure>,
    ) -> Result<Losses, Failure> {
        let mut missed = Vec::new();
        let mut dead = BTreeMap::<_, u64>::new();
        for ((group, topic, queue_id), next) in self.0 {
            let messages = first(&topic, queue_id)?.saturating_sub(next);
            if messages == 0 || group.starts_with(SYSTEM_GROUP_PREFIX) {
                continue;
            }
            if topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX) == Some(&group) {
                *dead.entry(group).or_default() += messages;
            } else {
                missed.push(Missed { group, topic, queue_id, messages });
            }
        }
        let dead = dead.into_iter().map(|(group, messages)| DeadLetters { group, messages });
        Ok(Losses { missed, dead_letters: dead.collect(), overtaken: Vec::new() })
    }
}

/// The messages that groups would lose if the log began at the physical offset `after`.
pub(super) fn plan(store: &Path, reader: &StoreReader, after: u64) -> Result<Losses, Failure> {
    // RocketMQ can keep its queues in RocksDB, which cairnlog does not read.
    if reader.topics().is_err_and(|error| error.status() == Status::ForeignFile) {
        return Ok(Losses::default());
    }
    let ranges = |topic: &str| -> cairnlog::Result<Vec<_>> {
        let with_range = |id| Ok((id, reader.queue_range(topic, id)?.unwrap_or_default()));
        reader.queues_of(topic)?.into_iter().map(with_range).collect()
    };
    let offsets = ConsumerOffsets::read(store)?;
    let mut positions = Positions::default();
    for group in offsets.groups() {
        for queue in offsets.progress(&group, 0, ranges)? {
            let next = queue.committed.max(queue.min_offset).get();
            positions.0.insert((group.clone(), queue.topic, queue.queue_id), next);
        }
    }
    positions.with_dead_letters(reader)?.losses(|topic, queue_id| {
        partition_point(range_in_files(reader, topic, queue_id)?.unwrap_or_default(), |offset| {
            let offset = i64::try_from(offset).unwrap_or(i64::MAX);
            let read = reader.read(&ReadRequest::new(topic, queue_id, offset).max_messages(1))?;
            Ok(read.messages().iter().any(|message| message.physical_offset().get() < after))
        })
    })
}
