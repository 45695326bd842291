//! Holds back records of `cat --json` in which delayed messages and transactions wait.
//!
//! When a delay or a transaction ends, the store writes the message again, as another record. If
//! both records were appended, consumers would get the message twice. So the first record is held
//! back until the input ends. It is appended only if the second one did not follow, and no record
//! cancels it. Then the message also waits in the copy.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::LazyLock;

use cairnlog::bindings::is_changed_by_delivery;
use cairnlog::{PROPERTY_DELAY, PROPERTY_REAL_TOPIC, PROPERTY_UNIQUE_KEY};
use memchr::memmem::Finder;
use serde::Deserialize;
use serde::de::IgnoredAny;
use sha2::{Digest, Sha256};

use super::fields;
use crate::rocketmq::{SCHEDULE_TOPIC, TIMER_TOPIC};

/// The topic of half messages.
const HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// The topic of op messages. An op message with the tag `d` lists the queue offsets of half
/// messages whose transactions have ended.
const OP_TOPIC: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
const ENDED_TAG: &str = "d";
/// A property of half messages that RocketMQ appended again: the queue offset of the first one.
const PROPERTY_FIRST_HALF: &str = "TRAN_PREPARED_QUEUE_OFFSET";
/// A field of records that name the one which they replace. The number is -1 minus its physical
/// offset.
const REPLACES: &str = "\"prepared_transaction_offset\":-";
/// The field of the records of a deleted topic.
const DELETED: &str = "\"topic_deleted\"";
/// The property with the time of a message that waits for it, or did so.
const PROPERTY_DUE: &str = "TIMER_OUT_MS";
/// A property of records that cancel a waiting message: its unique key, or topic and key.
const PROPERTY_CANCELS: &str = "TIMER_DEL_UNIQKEY";
/// A property of waiting messages that were appended again.
const PROPERTY_ROLLED: &str = "TIMER_ROLL_TIMES";

/// The most memory for the records that are held back, in bytes.
pub(super) const MAX_HELD_BYTES: usize = if cfg!(test) { 1 << 20 } else { 2 << 30 };
/// About the memory that an entry of a table takes besides its record, in bytes.
const ENTRY_BYTES: usize = 128;

/// The property with the id of a job, in the records of it that cairnlog appends after the first.
const PROPERTY_JOB: &str = "CAIRN_JOB";
/// The property with the physical offset of the waiting job that a record cancels or replaces.
const PROPERTY_ENDS: &str = "CAIRN_ENDS";
/// The property that has the kind of a control record.
const PROPERTY_CONTROL_KIND: &str = "CAIRN_NOTE";

/// The line number of a record that is held back, and its bytes.
type Held = (u64, Vec<u8>);
/// A hash of the fields that are the same in a delayed message and its delivered copy.
type Fingerprint = [u8; 32];
/// The topic to which a message of the timer goes, and its unique key.
type Name = (String, String);

/// The records of one input that are held back.
#[derive(Debug, Default)]
pub(super) struct HeldRecords {
    delayed: HashMap<Fingerprint, Vec<Delayed>>,
    /// The records that cancelled a message of the timer: the number and the born time of the last
    /// one.
    cancelled: HashMap<Name, (u64, i64)>,
    /// The jobs that a marker names by their physical offset, too.
    named: HashSet<(Name, i64)>,
    /// Records that were appended again while they waited, or whose delivery names them: the
    /// physical offset and the born time.
    replaced: HashSet<(i64, i64)>,
    /// The scheduled jobs that control records have cancelled: the number of their store, and their
    /// physical offset.
    revoked: HashSet<(u64, i64)>,
    /// For the number of a store and a topic, the physical offset before which it was purged.
    purged: HashMap<(u64, String), i64>,
    /// The number of the present store in the input, and its last physical offset.
    store: (u64, i64),
    /// Half messages by their queue offset.
    halves: HashMap<u64, Held>,
    /// If a half message was appended again: the queue offset of the newest one, by that of the
    /// first one.
    newest: HashMap<u64, u64>,
    /// Half messages whose queue offset occurred again, because the input has messages of several
    /// stores.
    others: Vec<Held>,
    ended: u64,
    /// The bytes of the lines that were looked at since the memory was last counted.
    uncounted_bytes: usize,
}

/// A delayed message that is held back.
#[derive(Debug)]
struct Delayed {
    held: Held,
    /// The number of its store in the input, and the topic to which it goes.
    goes_to: (u64, String),
    physical_offset: i64,
    born_timestamp: i64,
    /// Whether the record was appended again while it waited.
    is_copy: bool,
    /// `None` for a message with a delay level, for which there are no markers.
    name: Option<Name>,
}

/// The fields of a line that show what kind of record it is.
#[derive(Debug, Deserialize)]
struct Record<'a> {
    #[serde(borrow)]
    topic: Cow<'a, str>,
    #[serde(default)]
    topic_deleted: bool,
    #[serde(default)]
    physical_offset: i64,
    #[serde(default)]
    queue_offset: u64,
    #[serde(borrow, default)]
    body: Cow<'a, str>,
    #[serde(borrow, default)]
    body_base64: Cow<'a, str>,
    #[serde(default)]
    tags: Option<String>,
    #[serde(default)]
    keys: Vec<String>,
    #[serde(default)]
    born_timestamp: i64,
    #[serde(default)]
    prepared_transaction_offset: i64,
    #[serde(default)]
    properties: BTreeMap<String, String>,
}

impl HeldRecords {
    /// Returns whether to append a line at once. Otherwise the line is held back or skipped.
    pub(super) fn passes(&mut self, number: u64, line: &[u8]) -> bool {
        static NAMES: LazyLock<[Finder<'_>; 5]> = LazyLock::new(|| {
            [PROPERTY_REAL_TOPIC, PROPERTY_DUE, OP_TOPIC, REPLACES, DELETED].map(Finder::new)
        });
        if NAMES.iter().all(|name| name.find(line).is_none()) {
            return true;
        }
        // The appending thread reports the error in this line.
        if fields::check_sizes(line).is_err() {
            return true;
        }
        let Ok(record) = serde_json::from_slice::<Record<'_>>(line) else {
            return true;
        };
        if record.topic_deleted {
            // It can be a delayed message that was delivered.
            self.end_delayed(&record);
            self.ended += 1;
            return false;
        }
        self.uncounted_bytes += line.len() + ENTRY_BYTES;
        let is_waiting = record.properties.contains_key(PROPERTY_REAL_TOPIC);
        let named = record.prepared_transaction_offset;
        let has = |name: &str| record.properties.contains_key(name);
        let is_delivered_job = ![TIMER_TOPIC, SCHEDULE_TOPIC].contains(&&*record.topic)
            && (has(PROPERTY_JOB) && (has(PROPERTY_DUE) || has(PROPERTY_DELAY))
                || has(PROPERTY_DELAY) && named > 0);
        let is_next_store = record.physical_offset < self.store.1;
        self.store = (self.store.0 + u64::from(is_next_store), record.physical_offset);
        if named < 0 || is_delivered_job {
            self.replaced.insert((named.max(!named), record.born_timestamp));
        }
        let held = (number, line.to_vec());
        match &*record.topic {
            TIMER_TOPIC if record.properties.contains_key(PROPERTY_CANCELS) => {
                self.take_revocation(&record);
                let last = (number, record.born_timestamp);
                match record.properties.get(PROPERTY_ENDS).and_then(|ends| ends.parse().ok()) {
                    Some(offset) => self.named.extend(record.name().zip(Some(offset))),
                    None => self.cancelled.extend(record.name().map(|name| (name, last))),
                }
                self.ended += 1;
            }
            SCHEDULE_TOPIC | TIMER_TOPIC if is_waiting => self.hold_delayed(&record, held),
            HALF_TOPIC if is_waiting => self.hold_half(&record, held),
            OP_TOPIC if record.tags.as_deref() == Some(ENDED_TAG) => {
                self.ended += 1;
                for offset in record.body.split(',').filter_map(|offset| offset.parse().ok()) {
                    self.end_half(offset);
                }
            }
            _ => {
                self.end_delayed(&record);
                return true;
            }
        }
        false
    }

    /// Whether more than [`MAX_HELD_BYTES`] are in use. Counts only now and then.
    pub(super) fn is_too_large(&mut self) -> bool {
        if self.uncounted_bytes < MAX_HELD_BYTES / 8 {
            return false;
        }
        self.uncounted_bytes = 0;
        self.delayed.retain(|_, same| !same.is_empty());
        let delayed = self.delayed.values().flatten().map(|one| &one.held);
        let held = delayed.chain(self.halves.values()).chain(&self.others);
        let names = self.cancelled.keys().map(|(topic, key)| topic.len() + key.len());
        let sizes = held.map(|(_, line)| line.len()).chain(names).map(|bytes| bytes + ENTRY_BYTES);
        let numbers =
            (self.replaced.len() + self.revoked.len() + self.newest.len()) * size_of::<[u64; 4]>();
        sizes.sum::<usize>() + numbers > MAX_HELD_BYTES
    }

    /// Remembers the jobs that a record revokes, if it is a revocation.
    fn take_revocation(&mut self, record: &Record<'_>) {
        type Revocation = (String, i64, Vec<i64>, IgnoredAny, IgnoredAny, IgnoredAny);
        if record.properties.get(PROPERTY_CONTROL_KIND).is_some_and(|kind| kind == "withdrawal")
            && let Ok((topic, before, ids, ..)) = serde_json::from_str::<Revocation>(&record.body)
        {
            // `extend` would reserve memory for each id, also if all are the same.
            for id in ids {
                self.revoked.insert((self.store.0, id));
            }
            self.purged.extend((before > 0).then_some(((self.store.0, topic), before)));
        }
    }

    fn hold_delayed(&mut self, record: &Record<'_>, held: Held) {
        let is_copy = record.properties.contains_key(PROPERTY_ROLLED);
        if is_copy && record.prepared_transaction_offset >= 0 {
            // RocketMQ does not name the older record.
            self.end_delayed(record);
        }
        let delayed = Delayed {
            held,
            goes_to: (
                self.store.0,
                record.properties.get(PROPERTY_REAL_TOPIC).cloned().unwrap_or_default(),
            ),
            physical_offset: record.physical_offset,
            born_timestamp: record.born_timestamp,
            is_copy,
            name: if record.topic == TIMER_TOPIC { record.name() } else { None },
        };
        // Most lists keep one element, and the first `push` would reserve four.
        let same = self.delayed.entry(record.fingerprint());
        same.or_insert_with(|| Vec::with_capacity(1)).push(delayed);
    }

    /// Drops a delayed message, because `record` has taken its place.
    fn end_delayed(&mut self, record: &Record<'_>) {
        let waited = self.delayed.get_mut(&record.fingerprint()).and_then(Vec::pop);
        self.ended += u64::from(waited.is_some());
    }

    fn hold_half(&mut self, record: &Record<'_>, held: Held) {
        let first = record.properties.get(PROPERTY_FIRST_HALF).and_then(|first| first.parse().ok());
        if let Some(first) = first {
            self.end_half(first);
            self.newest.insert(first, record.queue_offset);
        }
        self.others.extend(self.halves.insert(record.queue_offset, held));
    }

    /// Drops a half message, or the one that was appended again in its place.
    fn end_half(&mut self, offset: u64) {
        let newest = self.newest.remove(&offset);
        for offset in newest.into_iter().chain([offset]) {
            self.ended += u64::from(self.halves.remove(&offset).is_some());
        }
    }

    /// Returns the records that still wait, in the order of their lines. Also returns the number of
    /// records that are skipped because their delay or transaction has ended.
    pub(super) fn finish(self) -> (Vec<Held>, u64) {
        let is_done = |one: &Delayed| {
            self.replaced.contains(&(one.physical_offset, one.born_timestamp))
                || one.is_in(&self.cancelled)
                || self.revoked.contains(&(one.goes_to.0, one.physical_offset))
                || self.purged.get(&one.goes_to).is_some_and(|before| one.physical_offset < *before)
                || one
                    .name
                    .clone()
                    .is_some_and(|it| self.named.contains(&(it, one.physical_offset)))
        };
        let (done, delayed): (Vec<_>, Vec<_>) =
            self.delayed.into_values().flatten().partition(is_done);
        let delayed = delayed.into_iter().map(|one| one.held);
        let mut waiting: Vec<_> =
            delayed.chain(self.halves.into_values()).chain(self.others).collect();
        waiting.sort_unstable_by_key(|(number, _)| *number);
        (waiting, self.ended + done.len() as u64)
    }
}

impl Delayed {
    /// Whether the message was cancelled. One that was appended after that waits.
    fn is_in(&self, cancelled: &HashMap<Name, (u64, i64)>) -> bool {
        let marker = self.name.as_ref().and_then(|name| cancelled.get(name));
        marker.is_some_and(|(number, born_timestamp)| {
            if self.is_copy { self.born_timestamp < *born_timestamp } else { self.held.0 < *number }
        })
    }
}

impl Record<'_> {
    /// The name of a message of the timer, or of the one that this record cancels.
    fn name(&self) -> Option<Name> {
        let property = |name: &str| self.properties.get(name).cloned();
        let topic = property(PROPERTY_REAL_TOPIC)?;
        let key = property(PROPERTY_UNIQUE_KEY).or_else(|| {
            let cancelled = property(PROPERTY_CANCELS)?;
            let key = cancelled.strip_prefix(&format!("{topic}+"));
            Some(key.unwrap_or(&cancelled).to_owned())
        })?;
        Some((topic, key))
    }

    fn fingerprint(&self) -> Fingerprint {
        let mut hash = Sha256::new();
        let mut add = |text: &str| {
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text);
        };
        for text in [&*self.body, &self.body_base64, self.tags.as_deref().unwrap_or_default()] {
            add(text);
        }
        add(&self.keys.join(" "));
        add(&self.born_timestamp.to_string());
        add(self.properties.get(PROPERTY_REAL_TOPIC).map_or(&*self.topic, String::as_str));
        for (name, value) in &self.properties {
            if !is_changed_by_delivery(name) {
                add(name);
                add(value);
            }
        }
        hash.finalize().into()
    }
}
