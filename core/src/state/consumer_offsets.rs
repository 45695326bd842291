//! `config/consumerOffset.json`: how far each group has consumed each queue.

mod begun;
mod delivery_state;
mod leftovers;
mod passed;
mod paused;
mod skips;
mod starts;
mod subscriptions;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};

use self::begun::Begun;
pub(crate) use self::delivery_state::DeliveryState;
use self::delivery_state::DeliveryStateTable;
use self::leftovers::LeftoverTable;
pub(crate) use self::leftovers::{Departure, LeftTopic, Leftovers, Return};
use self::passed::PassedTable;
pub(crate) use self::passed::{JobQueue, JobQueues, Passed};
pub(crate) use self::paused::Paused;
pub(crate) use self::skips::Skip;
use self::skips::Skips;
pub(crate) use self::starts::Start;
use self::starts::Starts;
use self::subscriptions::Subscriptions;
use super::live::{
    LeaseTimes, LivePosition, LivePositions, LogEnd, PendingRetry, RecoveredPosition,
};
use super::{Content, LOG_END, NOTES, State, file_functions, json};
use crate::collections::{OrderedMap, OrderedSet, Sort, json_object};
use crate::files::codec::is_name;
use crate::runtime::error::{Error, Result};
use crate::state::OffsetSet;
use crate::sys::disk::Disk;
use crate::types::names::LIGHT_QUEUE_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

const OFFSET_TABLE: &str = "offsetTable";
const GROUP_TOPIC_MAP: &str = "groupTopicMap";
/// In cairnlog's own field: see [`ConsumerOffsets::has_continued`].
const CONTINUED: &str = "continued";
/// In cairnlog's own field: see [`ConsumerOffsets::untracked_before`].
const UNTRACKED: &str = "untrackedBefore";
/// In cairnlog's own field: see [`ConsumerOffsets::replay_from`].
const REPLAY_FROM: &str = "replayFrom";
/// In cairnlog's own field: see [`ConsumerOffsets::retries_from`].
const RETRIES_FROM: &str = "retriesFrom";
/// In cairnlog's own field: the paused topics of each group.
const PAUSED: &str = "paused";
/// The file in which a broker with `enableLmq` keeps the offsets.
const LIGHT_FILE: &str = "lmqConsumerOffset.json";
/// The offsets of groups of light queues. Each such topic has one queue.
const LIGHT_TABLE: &str = "lmqOffsetTable";
const LIGHT_QUEUE_ID: i32 = 0;
/// Separates topic and group in a key. A group name cannot have this character.
const SEPARATOR: char = '@';
/// Up to this number of topics of groups, the file is written whole for each new group. So RocketMQ
/// finds the group there at once.
const MAX_WRITTEN_AT_ONCE: usize = 200;
const MAX_GROUP_BYTES: usize = 255;

/// The queue offsets that groups have committed, from `config/consumerOffset.json`. Any thread can
/// use it.
///
/// ```
/// # let directory = tempfile::tempdir()?;
/// # std::fs::create_dir(directory.path().join("config"))?;
/// # let path = directory.path().join("config/consumerOffset.json");
/// # std::fs::write(path, r#"{"offsetTable":{"orders@billing":{0:7,1:9}}}"#)?;
/// let offsets = cairnlog::ConsumerOffsets::read(directory.path())?;
/// for group in offsets.groups() {
///     for (topic, queue_id, next) in offsets.queues_of(&group) {
///         println!("{group} consumed {topic}/{queue_id} up to {next}");
///     }
/// }
/// # assert_eq!(offsets.queues_of("billing").len(), 2);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct ConsumerOffsets(State<OffsetTable>);

/// The offsets by `topic@group`, then by queue.
#[derive(Debug, Clone, Default)]
pub(super) struct OffsetTable {
    offsets: OrderedMap<String, OrderedMap<i32, i64>>,
    /// Whether the file has a separate table for groups of light queues.
    has_light_table: bool,
    log_end: Option<u64>,
    /// See [`ConsumerOffsets::replay_from`].
    replay_from: Option<u64>,
    /// See [`ConsumerOffsets::retries_from`].
    retries_from: Option<u64>,
    begun: Begun,
    subscriptions: Subscriptions,
    passed: PassedTable,
    starts: Starts,
    skips: Skips,
    /// See [`ConsumerOffsets::has_continued`]. The keys are `topic@group`.
    continued: OrderedMap<String, OrderedSet<String>>,
    leftovers: LeftoverTable,
    paused: OrderedMap<String, OrderedSet<String>>,
    /// See [`ConsumerOffsets::untracked_before`].
    untracked: OrderedMap<String, u64>,
    delivery_state: DeliveryStateTable,
    /// The processes that consumed each queue when this was read. They are not saved.
    processes: OrderedMap<(String, i32), Vec<u32>>,
    /// The messages of each queue that were running when this was read. They are not saved.
    running: OrderedMap<(String, i32), OffsetSet>,
    /// Their times, by queue offset.
    leases: OrderedMap<(String, i32), OrderedMap<u64, LeaseTimes>>,
    /// What a killed process was appending, by key and queue. This is not saved either.
    pending_retries: Vec<(String, i32, PendingRetry)>,
}

impl OffsetTable {
    /// Sets where a group resumes, and what it knows about later messages. Returns whether this is
    /// a change.
    fn set(
        &mut self,
        key: String,
        queue_id: i32,
        offset: i64,
        delivery_state: DeliveryState,
    ) -> bool {
        let has_changed =
            self.delivery_state.set(&key, queue_id, offset.max(0).cast_unsigned(), delivery_state);
        self.offsets.entry(key).or_default().insert(queue_id, offset) != Some(offset) || has_changed
    }

    /// All messages of a queue that are done.
    fn done(&self, key: &str, queue_id: i32) -> OffsetSet {
        let next = self.offsets.get(key).and_then(|queues| queues.get(&queue_id));
        let mut done = self.delivery_state.get(key, queue_id).done;
        done.insert(0..next.map_or(0, |next| (*next).max(0).cast_unsigned()));
        done
    }

    /// Replaces them, and keeps what the group knows about the others.
    fn set_done(&mut self, key: &str, queue_id: i32, done: OffsetSet) {
        let next = done.runs().next().filter(|run| run.start == 0).map_or(0, |run| run.end);
        let mut delivery_state = DeliveryState { done, ..self.delivery_state.get(key, queue_id) };
        delivery_state.keep_within(next..u64::MAX);
        self.set(key.to_owned(), queue_id, QueueOffset::new(next).to_i64(), delivery_state);
    }

    /// Forgets that a group has consumed a topic. Returns whether it had.
    fn remove_topic(&mut self, group: &str, topic: &str) -> bool {
        self.begun.remove(group, topic)
            | self.remove(|known, owner| (known, owner) == (topic, group))
    }

    /// Forgets offsets by their topic and group. Returns whether there were any.
    fn remove(&mut self, is_gone: impl Fn(&str, &str) -> bool) -> bool {
        let is_kept =
            |key: &str| split_key(key).is_none_or(|(topic, group)| !is_gone(topic, group));
        let before = self.offsets.len();
        self.offsets.retain(|key, _| is_kept(key));
        self.delivery_state.retain(is_kept);
        self.subscriptions.retain(is_kept);
        self.passed.retain(is_kept);
        self.starts.retain(|key, _| is_kept(key));
        self.skips.retain(|key, _| is_kept(key));
        self.continued.retain(|key, _| is_kept(key));
        self.offsets.len() < before
    }
}

impl Content for OffsetTable {
    const FILE: &'static str = "consumerOffset.json";

    /// A broker with `enableLmq` keeps the offsets of all groups in another file. If both files
    /// exist, the newer one is used.
    fn file(disk: &dyn Disk, config: &Path) -> &'static str {
        // RocketMQ removes a file before it renames the new one. In between there is only the
        // `.bak`.
        let modified = |name: String| disk.modified(&config.join(name)).ok();
        let written =
            |name: &str| modified(name.into()).or_else(|| modified(format!("{name}.bak")));
        match (written(LIGHT_FILE), written(Self::FILE)) {
            (Some(light), other) if other.is_none_or(|other| other < light) => LIGHT_FILE,
            _ => Self::FILE,
        }
    }

    fn decode(fields: &mut Map<String, Value>) -> std::result::Result<Self, String> {
        fields.remove(GROUP_TOPIC_MAP);
        let mut offsets = OrderedMap::new();
        for (key, queues) in json::take_object(fields, OFFSET_TABLE)? {
            let name = format!("{OFFSET_TABLE}.{key}");
            let queues = json::offsets(&name, json::object(&name, queues)?)?;
            offsets.insert(key, queues);
        }
        let has_light_table = fields.contains_key(LIGHT_TABLE);
        for (key, offset) in json::take_object(fields, LIGHT_TABLE)? {
            let offset = json::offset(&format!("{LIGHT_TABLE}.{key}"), &offset)?;
            offsets.insert(key, OrderedMap::from([(LIGHT_QUEUE_ID, offset)]));
        }
        let notes = fields.remove(NOTES).unwrap_or_default();
        let log_end = notes.get(LOG_END).and_then(Value::as_u64);
        let note = |name| notes.get(name).cloned().unwrap_or_default();
        let begun = Begun::decode(&notes);
        Ok(Self {
            offsets,
            has_light_table,
            log_end,
            replay_from: notes.get(REPLAY_FROM).and_then(Value::as_u64),
            retries_from: notes.get(RETRIES_FROM).and_then(Value::as_u64),
            subscriptions: Subscriptions::decode(&notes, &begun),
            passed: PassedTable::decode(&notes),
            starts: starts::decode(&notes),
            skips: skips::decode(&notes),
            continued: serde_json::from_value(note(CONTINUED)).unwrap_or_default(),
            leftovers: LeftoverTable::decode(&notes),
            begun,
            paused: serde_json::from_value(note(PAUSED)).unwrap_or_default(),
            untracked: serde_json::from_value(note(UNTRACKED)).unwrap_or_default(),
            delivery_state: DeliveryStateTable::decode(&notes),
            processes: OrderedMap::new(),
            running: OrderedMap::new(),
            leases: OrderedMap::new(),
            pending_retries: Vec::new(),
        })
    }

    /// Derives the topics of each group from the offsets, as RocketMQ does at every write.
    fn encode(&self, fields: &mut Map<String, Value>) {
        let mut topics: OrderedMap<&str, Vec<&str>> = OrderedMap::new();
        let mut all = Map::new();
        let mut light = Map::new();
        for (key, queues) in &self.offsets {
            let group = split_key(key).map(|(_, group)| group);
            if self.has_light_table
                && group.is_some_and(|group| group.starts_with(LIGHT_QUEUE_PREFIX))
            {
                light.extend(queues.get(&LIGHT_QUEUE_ID).map(|next| (key.clone(), (*next).into())));
                continue;
            }
            all.insert(key.clone(), json::offsets_object(queues));
            if let Some((topic, group)) = split_key(key) {
                topics.entry(group).or_default().push(topic);
            }
        }
        fields.insert(GROUP_TOPIC_MAP.to_owned(), json_object(topics.into_iter()));
        fields.insert(OFFSET_TABLE.to_owned(), all.into());
        if self.has_light_table {
            fields.insert(LIGHT_TABLE.to_owned(), light.into());
        }
        let mut notes = Map::new();
        notes.extend(self.log_end.map(|log_end| (LOG_END.to_owned(), log_end.into())));
        notes.extend(self.replay_from.map(|from| (REPLAY_FROM.to_owned(), from.into())));
        notes.extend(self.retries_from.map(|from| (RETRIES_FROM.to_owned(), from.into())));
        self.begun.encode(&mut notes);
        self.subscriptions.encode(&mut notes);
        self.passed.encode(&mut notes);
        starts::encode(&self.starts, &mut notes);
        skips::encode(&self.skips, &mut notes);
        if !self.continued.is_empty() {
            notes.insert(CONTINUED.to_owned(), serde_json::json!(self.continued));
        }
        self.leftovers.encode(&mut notes);
        if !self.paused.is_empty() {
            notes.insert(PAUSED.to_owned(), serde_json::json!(self.paused));
        }
        if !self.untracked.is_empty() {
            notes.insert(UNTRACKED.to_owned(), serde_json::json!(self.untracked));
        }
        self.delivery_state.encode(&mut notes);
        if !notes.is_empty() {
            fields.insert(NOTES.to_owned(), notes.into());
        }
    }

    fn merge_recovered(&mut self, recovered: RecoveredPosition) {
        // Live positions know each retry, or name it as pending.
        self.retries_from = None;
        // The file also has skipped messages, and what earlier processes have left.
        let key = recovered.key.clone();
        let queue_id = recovered.queue_id;
        let known = (!recovered.was_set).then(|| self.delivery_state.get(&key, queue_id));
        let mut delivery_state = known.unwrap_or_default();
        let offset = QueueOffset::new(recovered.offset);
        if !recovered.processes.is_empty() {
            self.processes.insert((key.clone(), queue_id), recovered.processes.clone());
        }
        self.pending_retries
            .extend(recovered.pending_retries().map(|one| (key.clone(), queue_id, one)));
        delivery_state.merge_recovered(&recovered);
        self.raise_unrecorded(&key, recovered.unrecorded_before);
        let running = recovered.running(&delivery_state.done);
        if !running.is_empty() {
            self.running.insert((key.clone(), queue_id), running);
            let leases = recovered.deliveries.into_iter().flat_map(|it| it.leases);
            self.leases.insert((key.clone(), queue_id), leases.collect());
        }
        self.set(key, queue_id, offset.to_i64(), delivery_state);
    }

    fn merge_acknowledged(&mut self, recovered: RecoveredPosition) {
        let RecoveredPosition { key, queue_id, offset, mut done, counts, .. } = recovered;
        if split_key(&key).is_some_and(|(topic, group)| self.begun.has(group, topic)) {
            let [_, crashes, ..] = counts;
            let mut delivery_state = self.delivery_state.get(&key, queue_id);
            delivery_state.raise_crashes(crashes.unwrap_or_default());
            self.delivery_state.set(&key, queue_id, offset, delivery_state);
            done.insert(0..offset);
            self.set_done(&key, queue_id, self.done(&key, queue_id).union(&done));
        }
    }

    /// Takes in where groups began.
    fn add(&mut self, mut addition: Self) {
        self.subscriptions.add(addition.subscriptions);
        self.passed.add(addition.passed);
        for (group, topic) in addition.begun.all() {
            let key = key_of(group, topic);
            if self.begun.insert(group, topic) {
                self.starts.extend(addition.starts.remove(&key).map(|it| (key.clone(), it)));
                self.skips.extend(addition.skips.remove(&key).map(|it| (key.clone(), it)));
                let queues = addition.offsets.remove(&key).unwrap_or_default();
                self.offsets.entry(key).or_default().extend(queues);
            } else if addition.skips.get(&key) != self.skips.get(&key) {
                // A consumer has joined with another filter.
                self.drop_skips(&key, addition.skips.remove(&key).unwrap_or_default());
            }
        }
    }
}

fn key_of(group: &str, topic: &str) -> String {
    format!("{topic}{SEPARATOR}{group}")
}

/// Splits a key into topic and group.
fn split_key(key: &str) -> Option<(&str, &str)> {
    key.rsplit_once(SEPARATOR).filter(|(topic, group)| !topic.is_empty() && !group.is_empty())
}

/// Checks the length and the characters of a group name.
pub(crate) fn check_group(group: &str) -> Result<()> {
    if group.is_empty() || group.len() > MAX_GROUP_BYTES {
        return Err(Error::new(Status::GroupIllegal, "the group name has an illegal length")
            .expected(format!("1 to {MAX_GROUP_BYTES} bytes"), group.len()));
    }
    if !is_name(group) {
        return Err(Error::new(Status::GroupIllegal, "the group name has an illegal character")
            .expected("letters, digits, %, -, _ and |", format!("{group:?}")));
    }
    Ok(())
}

file_functions!(ConsumerOffsets);

impl ConsumerOffsets {
    /// Like [`Self::read`], on a machine with this boot id.
    pub(crate) fn read_in_boot(store: &Path, boot_id: Option<u64>) -> Result<Self> {
        State::load_present(store, boot_id).map(Self)
    }

    /// Whether a store keeps the offsets in the file of a broker with `enableLmq`.
    pub(crate) fn are_in_light_file(disk: &dyn Disk, store: &Path) -> bool {
        OffsetTable::file(disk, &store.join(super::CONFIG_DIRECTORY)) == LIGHT_FILE
    }

    /// The name of a store's file, and its content with what groups have done since the last write.
    /// `None` if they have done nothing. The log had this end before the call.
    pub(crate) fn with_live_positions(
        disk: Arc<dyn Disk>,
        store: &Path,
        boot_id: Option<u64>,
        log_end: u64,
    ) -> Result<Option<(&'static str, Vec<u8>)>> {
        let name = OffsetTable::file(&*disk, &store.join(super::CONFIG_DIRECTORY));
        let offsets = Self::load(disk, store)?;
        offsets.take_left(boot_id)?;
        offsets.0.change(|table| {
            let pending = table.pending_retries.iter().map(|(_, _, it)| it.log_end);
            table.retries_from.get_or_insert(pending.fold(log_end, u64::min));
            false
        });
        offsets.0.is_dirty().then(|| Ok((name, offsets.to_json()?))).transpose()
    }

    /// Takes over the content that another store has.
    pub(crate) fn replace(&self, text: &[u8]) -> Result<()> {
        self.0.replace(text)
    }

    /// Lets each group of such a content begin with those of its topics in which it has no offset
    /// here. It then gets their messages from the first one on.
    pub(crate) fn begin_like(&self, text: &[u8]) {
        let fields = json::parse(text).ok().flatten();
        let other = fields.and_then(|mut fields| OffsetTable::decode(&mut fields).ok());
        let OffsetTable { offsets, begun, .. } = other.unwrap_or_default();
        let committed = offsets.keys().filter_map(|key| split_key(key));
        let begun = begun.all().map(|(group, topic)| (topic, group));
        let unknown = committed.chain(begun).filter(|(topic, group)| !self.has(group, topic));
        unknown.for_each(|(topic, group)| self.begin(group, topic));
    }

    /// The queue offset at which a group continues. `None` if it has committed none for this queue.
    #[must_use]
    pub fn get(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        self.0.read(|table| {
            let offset = table.offsets.get(&key_of(group, topic))?.get(&queue_id)?;
            QueueOffset::from_i64(*offset)
        })
    }

    /// The groups that have committed a queue offset or have begun to consume a topic, sorted.
    #[must_use]
    pub fn groups(&self) -> Vec<String> {
        self.0.read(|table| {
            let committed = table.offsets.keys().filter_map(|key| Some(split_key(key)?.1));
            let begun = table.begun.groups();
            let groups: OrderedSet<_> = committed.chain(begun).collect();
            groups.into_iter().map(str::to_owned).collect()
        })
    }

    /// The queues of a group: topic, queue id, and the queue offset at which the group continues.
    /// Sorted.
    #[must_use]
    pub fn queues_of(&self, group: &str) -> Vec<(String, i32, QueueOffset)> {
        self.0.read(|table| {
            let of_group = table.offsets.iter().filter_map(|(key, queues)| {
                let (topic, owner) = split_key(key)?;
                (owner == group).then_some((topic, queues))
            });
            let mut queues = Vec::new();
            for (topic, offsets) in of_group {
                for (queue_id, offset) in offsets {
                    if let Some(offset) = QueueOffset::from_i64(*offset) {
                        queues.push((topic.to_owned(), *queue_id, offset));
                    }
                }
            }
            queues.order();
            queues
        })
    }

    /// The ids of up to 8 processes that consume a queue for a group. They count only while the
    /// store is open.
    #[doc(hidden)]
    #[must_use]
    pub fn processes(&self, group: &str, topic: &str, queue_id: i32) -> Vec<u32> {
        let queue = (key_of(group, topic), queue_id);
        self.0.read(|table| table.processes.get(&queue).cloned().unwrap_or_default())
    }

    /// The messages of a queue that a group is running, sorted. They count only while the store is
    /// open.
    pub(crate) fn running(&self, group: &str, topic: &str, queue_id: i32) -> Vec<Range<u64>> {
        let queue = (key_of(group, topic), queue_id);
        self.0.read(|table| table.running.get(&queue).map_or(Vec::new(), |it| it.runs().collect()))
    }

    /// The times of a running message, if the process that writes the store has recorded them.
    pub(crate) fn lease(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Option<LeaseTimes> {
        let queue = (key_of(group, topic), queue_id);
        self.0.read(|table| table.leases.get(&queue)?.get(&offset).copied())
    }

    /// The longest time by which a running message of a queue has outlasted its visibility timeout.
    /// This counts only while the store is open.
    #[doc(hidden)]
    #[must_use]
    pub fn overdue(&self, group: &str, topic: &str, queue_id: i32) -> Option<Duration> {
        let queue = (key_of(group, topic), queue_id);
        let longest_ms = self.0.read(|table| {
            table.leases.get(&queue)?.values().filter_map(|lease| lease.overdue_ms()).max()
        });
        longest_ms.map(Duration::from_millis)
    }

    /// For how long the oldest message of a queue has run that has no time limit. This counts only
    /// while the store is open.
    #[doc(hidden)]
    #[must_use]
    pub fn longest_run(&self, group: &str, topic: &str, queue_id: i32) -> Option<Duration> {
        let queue = (key_of(group, topic), queue_id);
        let longest_ms = self.0.read(|table| {
            let unlimited = table.leases.get(&queue)?.values().filter(|it| !it.has_timeout());
            unlimited.map(|lease| lease.age_ms()).max()
        });
        longest_ms.map(Duration::from_millis)
    }

    /// The number of messages from the offset of a group on that are running or done.
    #[doc(hidden)]
    #[must_use]
    pub fn taken_ahead(&self, group: &str, topic: &str, queue_id: i32) -> u64 {
        let running = OffsetSet::from_iter(self.running(group, topic, queue_id));
        running.union(&self.delivery_state(group, topic, queue_id).done).len()
    }

    /// Whether a group has acknowledged, sent back or skipped a message.
    #[doc(hidden)]
    #[must_use]
    pub fn is_done(&self, group: &str, topic: &str, queue_id: i32, offset: QueueOffset) -> bool {
        let key = key_of(group, topic);
        self.get(group, topic, queue_id).is_some_and(|next| offset < next)
            || self.0.read(|table| table.delivery_state.is_done(&key, queue_id, offset.get()))
    }

    /// What a group knows about the messages from its offset on.
    pub(crate) fn delivery_state(&self, group: &str, topic: &str, queue_id: i32) -> DeliveryState {
        self.0.read(|table| table.delivery_state.get(&key_of(group, topic), queue_id))
    }

    /// Lowers offsets that are after the end of their queue, which `end` returns. Forgets what is
    /// known about messages after that end. Returns how many offsets were lowered, and one of them.
    pub(crate) fn fit(&self, end: impl Fn(&str, i32) -> u64) -> (usize, Option<String>) {
        let mut lowered = 0;
        let mut example = None;
        self.0.change(|table| {
            let mut has_changed = table.leftovers.fit(&end) | table.passed.fit(&end);
            for (key, queues) in &mut table.offsets {
                let Some((topic, _)) = split_key(key) else { continue };
                for (queue_id, offset) in queues {
                    let end = end(topic, *queue_id);
                    let mut delivery_state = table.delivery_state.get(key, *queue_id);
                    delivery_state.keep_within(0..end);
                    has_changed |= table.delivery_state.set(
                        key,
                        *queue_id,
                        (*offset).max(0).cast_unsigned(),
                        delivery_state,
                    );
                    if u64::try_from(*offset).is_ok_and(|offset| offset > end) {
                        example.get_or_insert_with(|| format!("{key}, queue {queue_id}"));
                        *offset = QueueOffset::new(end).to_i64();
                        lowered += 1;
                    }
                }
            }
            has_changed || lowered > 0
        });
        (lowered, example)
    }

    /// Takes in what groups acknowledged after the last write, if the last process was killed.
    pub(crate) fn take_left(&self, boot_id: Option<u64>) -> Result<()> {
        self.0.take_left(boot_id).map(drop)
    }

    /// Like [`Self::take_left`], if the pages of that process are no longer in memory. It ran with
    /// this boot id, and the log has this end.
    pub(crate) fn take_sealed(&self, boot_id: u64, log_end: u64) -> Result<()> {
        self.0.take_sealed(boot_id, log_end)
    }

    /// The retries and dead letters that this process was appending: group, topic and queue id.
    pub(crate) fn interrupted_retries(&self) -> Vec<(String, String, i32, PendingRetry)> {
        let named = |(key, queue_id, one): &(String, i32, PendingRetry)| {
            split_key(key).map(|(topic, group)| (group.into(), topic.into(), *queue_id, *one))
        };
        self.0.read(|table| table.pending_retries.iter().filter_map(named).collect())
    }

    /// From now on, what groups acknowledge between two writes survives the end of the process.
    pub(crate) fn start_live(&self, boot_id: Option<u64>, log_end: LogEnd) -> Option<LiveOffsets> {
        self.0.stored.lock().start_live(boot_id?, log_end).map(LiveOffsets)
    }

    /// The topics that a group has begun to consume. If one of them gets a new queue, the group
    /// consumes that queue from its start.
    pub(crate) fn begun(&self, group: &str) -> Vec<String> {
        self.0.read(|table| table.begun.topics(group).cloned().collect())
    }

    /// Whether a group has begun to consume a topic.
    pub(crate) fn has_begun(&self, group: &str, topic: &str) -> bool {
        self.0.read(|table| table.begun.has(group, topic))
    }

    /// A group may have delivered each message before this physical offset, although
    /// [`DeliveryState::delivered`] does not say so.
    pub(crate) fn untracked_before(&self, group: &str) -> u64 {
        self.0.read(|table| table.untracked.get(group).copied().unwrap_or(0))
    }

    /// Records that the last deliveries of all groups are unknown, in a log with this end.
    pub(crate) fn mark_untracked(&self, log_end: u64) {
        self.0.change(|table| {
            let all = table.begun.groups().map(|group| (group.to_owned(), log_end)).collect();
            std::mem::replace(&mut table.untracked, all) != table.untracked
        });
    }

    /// Records that a group has begun to consume a topic.
    pub(crate) fn begin(&self, group: &str, topic: &str) {
        self.0.change(|table| table.begun.insert(group, topic));
    }

    /// Whether the file is so large that it is not written for a single group.
    pub(crate) fn is_large(&self) -> bool {
        self.0
            .read(|table| table.offsets.len().max(table.begun.group_count()) > MAX_WRITTEN_AT_ONCE)
    }

    /// Saves durably where a group has begun with these topics. The cost does not depend on the
    /// number of groups.
    pub(crate) fn save_begun<'t>(
        &self,
        group: &str,
        topics: impl Iterator<Item = &'t String>,
    ) -> Result<()> {
        self.0.save_addition(|table| {
            let topics: Vec<_> = topics.collect();
            let keys = topics.iter().map(|topic| key_of(group, topic));
            let mut begun = Begun::default();
            for topic in &topics {
                begun.insert(group, topic);
            }
            let offsets = keys
                .clone()
                .filter_map(|key| Some((key.clone(), table.offsets.get(&key)?.clone())));
            let starts =
                keys.clone().filter_map(|key| Some((key.clone(), *table.starts.get(&key)?)));
            let skips =
                keys.clone().filter_map(|key| Some((key.clone(), table.skips.get(&key)?.clone())));
            OffsetTable {
                offsets: offsets.collect(),
                skips: skips.collect(),
                starts: starts.collect(),
                passed: table.passed.part(keys.clone()),
                subscriptions: table.subscriptions.part(keys),
                begun,
                ..OffsetTable::default()
            }
        })
    }

    /// The end of the log for which the offsets were stored, if it is known.
    pub(crate) fn log_end(&self) -> Option<u64> {
        self.0.read(|table| table.log_end)
    }

    /// Sets the end of the log for which the offsets are stored.
    pub(crate) fn set_log_end(&self, log_end: u64) {
        self.0.change(|table| table.log_end.replace(log_end) != Some(log_end));
    }

    /// In a backup or a slave, the offsets are older than the log. They know nothing of the jobs
    /// that have moved from this physical offset on.
    pub(crate) fn replay_from(&self) -> Option<u64> {
        self.0.read(|table| table.replay_from)
    }

    pub(crate) fn set_replay_from(&self, from: Option<u64>) {
        self.0.change(|table| std::mem::replace(&mut table.replay_from, from) != from);
    }

    /// The offsets may not know the retries and dead letters from this physical offset on. No seek
    /// in them is later than such a record. `None` if that is unknown.
    pub(crate) fn retries_from(&self) -> Option<u64> {
        self.0.read(|table| table.retries_from)
    }

    /// This alone is no reason to write the file. A slave keeps what its master has recorded.
    pub(crate) fn set_retries_from(&self, from: u64) {
        if self.0.is_dirty() {
            self.0.change(|table| {
                if table.replay_from.is_none() {
                    table.retries_from = Some(from);
                }
                false
            });
        }
    }

    /// The groups that have begun with a topic, or have an offset in it. Sorted.
    pub(crate) fn consumers_of(&self, topic: &str) -> Vec<String> {
        self.some_consumers_of(topic, usize::MAX)
    }

    /// The first `max` of them. The cost does not depend on the number of others.
    pub(crate) fn some_consumers_of(&self, topic: &str, max: usize) -> Vec<String> {
        let first = key_of("", topic);
        self.0.read(|table| {
            let keys = table.offsets.iter_from(&first).map(|(key, _)| key);
            let committed = keys.map_while(|key| key.strip_prefix(&first)).take(max);
            let groups: OrderedSet<_> = committed.chain(table.begun.of(topic).take(max)).collect();
            groups.into_iter().take(max).map(str::to_owned).collect()
        })
    }

    pub(crate) fn has_consumers(&self, topic: &str) -> bool {
        !self.some_consumers_of(topic, 1).is_empty()
    }

    /// Whether a group has begun with a topic, or has an offset in it.
    #[doc(hidden)]
    #[must_use]
    pub fn consumes(&self, group: &str, topic: &str) -> bool {
        self.has_begun(group, topic) || self.has(group, topic)
    }

    /// Whether a group has committed an offset for a topic.
    pub(crate) fn has(&self, group: &str, topic: &str) -> bool {
        self.0.read(|table| table.offsets.contains_key(&key_of(group, topic)))
    }

    /// Sets the queue offset at which a group continues. The caller has checked the group with
    /// [`check_group`].
    pub(crate) fn reset(&self, group: &str, topic: &str, queue_id: i32, offset: QueueOffset) {
        self.keep(group, topic, queue_id, offset, DeliveryState::default());
    }

    /// Sets the queue offset at which a group continues, and what it knows about later messages.
    pub(crate) fn keep(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
        delivery_state: DeliveryState,
    ) {
        self.0.change(|table| {
            table.set(key_of(group, topic), queue_id, offset.to_i64(), delivery_state)
        });
    }

    /// Like [`Self::keep`], for several queues in one change.
    pub(crate) fn keep_all(
        &self,
        group: &str,
        topic: &str,
        queues: Vec<(i32, QueueOffset, DeliveryState)>,
    ) {
        self.0.change(|table| {
            let mut has_changed = false;
            for (queue_id, offset, delivery_state) in queues {
                has_changed |=
                    table.set(key_of(group, topic), queue_id, offset.to_i64(), delivery_state);
            }
            has_changed
        });
    }

    /// Forgets a group. Returns whether it was known.
    pub(crate) fn remove_group(&self, group: &str) -> bool {
        self.resume(group, None);
        self.0.change(|table| {
            table.untracked.remove(group);
            table.begun.remove_group(group) | table.remove(|_, owner| owner == group)
        })
    }

    /// Forgets that a group has consumed a topic.
    pub(crate) fn remove_topic(&self, group: &str, topic: &str) {
        self.0.change(|table| table.remove_topic(group, topic));
    }

    /// Like [`Self::persist_after`], also if nothing has changed.
    pub(crate) fn rewrite(&self, before: impl FnOnce() -> Result<()>) -> Result<()> {
        self.0.change_durably(&|_| false, before)
    }

    /// Like [`Self::persist`], but calls `before` after copying the offsets and before writing
    /// them. If `before` fails, nothing is written.
    pub(crate) fn persist_after(&self, before: impl FnOnce() -> Result<()>) -> Result<bool> {
        self.0.persist_after(before)
    }
}

/// What groups acknowledge while a store is open, in memory that outlives the process.
#[derive(Debug)]
pub(crate) struct LiveOffsets(Arc<LivePositions>);

impl LiveOffsets {
    /// The position of a group in a queue. `None` if there is no room for it.
    pub(crate) fn position(&self, group: &str, topic: &str, id: i32) -> Option<LivePosition> {
        self.0.position(&key_of(group, topic), id)
    }

    /// Forgets a group.
    pub(crate) fn forget(&self, group: &str) {
        self.0.forget(|key| split_key(key).is_some_and(|(_, owner)| owner == group));
    }

    /// Forgets that a group has consumed a topic.
    pub(crate) fn forget_topic(&self, group: &str, topic: &str) {
        self.0.forget(|key| split_key(key) == Some((topic, group)));
    }

    /// Removes the file. Call this when `consumerOffset.json` has everything.
    pub(crate) fn remove(&self) {
        self.0.remove();
    }
}
