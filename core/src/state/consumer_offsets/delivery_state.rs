//! The delivery state of the messages from the offsets of groups on: which are done, delivered or
//! failed. It is in cairnlog's own field of `consumerOffset.json`.

use std::ops::Range;

use serde_json::{Map, Value};

use crate::collections::{OrderedMap, json_object};
use crate::state::OffsetSet;
use crate::state::live::RecoveredPosition;

/// The names of the lists in the file.
const COUNTS: [&str; 5] = ["attempts", "crashes", "recent", "expired", "deleted"];
const DELIVERED: &str = "delivered";
/// Versions up to 0.6.0 write this list, and add [`ALL_DONE`] only if they have cut it.
const DONE: &str = "done";
/// The names of the sets in the file. Versions up to 0.2.0 write none.
const ALL_DONE: &str = "allDone";
const TAKEN: &str = "taken";
/// The most items of each list of [`COUNTS`] in the file, for all groups together.
const MAX_SAVED_COUNTS: usize = 100_000;

/// What a group knows about the messages of a queue from its offset on.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeliveryState {
    pub(crate) done: OffsetSet,
    /// The messages that were delivered. Those that are done can be missing.
    pub(crate) taken: OffsetSet,
    /// The messages that failed in an orderly queue, each with its number of failed attempts. An
    /// inner batch is named by its last queue offset, because a group can begin inside it.
    pub(crate) attempts: Vec<(u64, i32)>,
    /// The messages whose crashes are counted. Each has its crashes times 4, plus 2 if the last one
    /// was a timeout, plus 1 if the message is running. Bit 18 says that its consumer is stopping,
    /// and the higher bits count excused kills.
    pub(crate) crashes: Vec<(u64, i32)>,
    /// For a group with a rate: times in milliseconds since 1970, each with a number of deliveries
    /// from any queue.
    pub(crate) recent: Vec<(u64, i32)>,
    /// The last runs of messages that have expired, also before the offset of the group. Each has
    /// its first queue offset and its number of messages.
    pub(crate) expired: Vec<(u64, i32)>,
    /// The same for messages that were deleted.
    pub(crate) deleted: Vec<(u64, i32)>,
    /// The group has delivered no message from this queue offset on. It can be before the offset of
    /// the group.
    pub(crate) delivered: u64,
}

impl DeliveryState {
    /// Adds what a killed process has stored since.
    pub(super) fn merge_recovered(&mut self, recovered: &RecoveredPosition) {
        self.done = self.done.union(&recovered.done);
        self.taken = self.taken.union(&recovered.taken());
        let lists = [
            &mut self.attempts,
            &mut self.crashes,
            &mut self.recent,
            &mut self.expired,
            &mut self.deleted,
        ];
        for (list, stored) in lists.into_iter().zip(&recovered.counts) {
            if let Some(stored) = stored {
                list.clone_from(stored);
            }
        }
        self.delivered = self.delivered.max(recovered.delivered);
        self.keep_within(recovered.offset..u64::MAX);
    }

    /// Takes in crashes that can be older than the known ones.
    pub(super) fn raise_crashes(&mut self, crashes: Vec<(u64, i32)>) {
        let mut all = OrderedMap::new();
        for (message, word) in self.crashes.drain(..).chain(crashes) {
            let known = all.entry(message).or_insert(word);
            *known = word.max(*known);
        }
        self.crashes.extend(all);
    }

    /// Forgets all messages outside a range, except the expired and deleted ones before it.
    pub(super) fn keep_within(&mut self, offsets: Range<u64>) {
        self.attempts.retain(|(message, _)| offsets.contains(message));
        self.crashes.retain(|(message, _)| offsets.contains(message));
        for runs in [&mut self.expired, &mut self.deleted] {
            runs.retain(|(first, _)| *first < offsets.end);
        }
        self.delivered = self.delivered.min(offsets.end);
        self.taken.keep_within(offsets.clone());
        self.done.keep_within(offsets);
    }
}

/// Values by key and queue. Empty ones are left out.
type ByQueue<T> = OrderedMap<String, OrderedMap<i32, T>>;
/// Pairs of the first message and the one after the last.
type Runs = Vec<(u64, u64)>;

/// An [`DeliveryState`] for each key and queue.
#[derive(Debug, Clone, Default)]
pub(super) struct DeliveryStateTable {
    done: ByQueue<OffsetSet>,
    taken: ByQueue<OffsetSet>,
    /// In the order of [`COUNTS`].
    counts: [ByQueue<Vec<(u64, i32)>>; COUNTS.len()],
    /// At most one range: from the offset of the group to [`DeliveryState::delivered`].
    delivered: ByQueue<Runs>,
}

impl DeliveryStateTable {
    pub(super) fn get(&self, key: &str, queue_id: i32) -> DeliveryState {
        let [attempts, crashes, recent, expired, deleted] =
            self.counts.each_ref().map(|lists| copy(lists, key, queue_id));
        DeliveryState {
            done: copy(&self.done, key, queue_id),
            taken: copy(&self.taken, key, queue_id),
            attempts,
            crashes,
            recent,
            expired,
            deleted,
            delivered: copy(&self.delivered, key, queue_id).first().map_or(0, |range| range.1),
        }
    }

    pub(super) fn is_done(&self, key: &str, queue_id: i32, offset: u64) -> bool {
        find(&self.done, key, queue_id).is_some_and(|done| done.contains(offset))
    }

    /// Sets what a group knows that resumes at `offset`. Returns whether this is a change.
    pub(super) fn set(
        &mut self,
        key: &str,
        queue_id: i32,
        offset: u64,
        delivery_state: DeliveryState,
    ) -> bool {
        let DeliveryState { done, taken, attempts, crashes, recent, expired, deleted, delivered } =
            delivery_state;
        let delivered = Vec::from_iter((offset < delivered).then_some((offset, delivered)));
        let mut has_changed = replace(&mut self.done, key, queue_id, done)
            | replace(&mut self.taken, key, queue_id, taken)
            | replace(&mut self.delivered, key, queue_id, delivered);
        for (lists, new) in
            self.counts.iter_mut().zip([attempts, crashes, recent, expired, deleted])
        {
            has_changed |= replace(lists, key, queue_id, new);
        }
        has_changed
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.done.retain(|key, _| is_kept(key));
        self.taken.retain(|key, _| is_kept(key));
        self.delivered.retain(|key, _| is_kept(key));
        self.counts.iter_mut().for_each(|lists| lists.retain(|key, _| is_kept(key)));
    }

    pub(super) fn decode(notes: &Value) -> Self {
        let note = |name| notes.get(name).cloned().unwrap_or_default();
        let runs = |name| serde_json::from_value(note(name)).unwrap_or_default();
        let delivered = runs(DELIVERED);
        Self {
            done: decode_sets(notes.get(ALL_DONE)).unwrap_or_else(|| sets_of(&runs(DONE))),
            taken: decode_sets(notes.get(TAKEN)).unwrap_or_else(|| sets_of(&delivered)),
            counts: COUNTS.map(|name| serde_json::from_value(note(name)).unwrap_or_default()),
            delivered,
        }
    }

    pub(super) fn encode(&self, notes: &mut Map<String, Value>) {
        if !self.done.is_empty() {
            notes.insert(ALL_DONE.to_owned(), encode_sets(&self.done));
        }
        if !self.delivered.is_empty() {
            let list = |runs: &Runs| runs.iter().map(pair).collect();
            notes.insert(DELIVERED.to_owned(), encode_each(&self.delivered, &list));
            notes.insert(TAKEN.to_owned(), encode_sets(&self.taken));
        }
        for (name, lists) in COUNTS.iter().zip(&self.counts).filter(|(_, it)| !it.is_empty()) {
            let longest = longest_list(values(lists).map(Vec::len).collect(), MAX_SAVED_COUNTS);
            let list = |counts: &Vec<_>| counts.iter().take(longest).map(pair).collect();
            notes.insert((*name).to_owned(), encode_each(lists, &list));
        }
    }
}

fn find<'v, T>(all: &'v ByQueue<T>, key: &str, queue_id: i32) -> Option<&'v T> {
    all.get(key)?.get(&queue_id)
}

fn copy<T: Clone + Default>(all: &ByQueue<T>, key: &str, queue_id: i32) -> T {
    find(all, key, queue_id).cloned().unwrap_or_default()
}

fn values<T>(all: &ByQueue<T>) -> impl Iterator<Item = &T> {
    all.values().flat_map(OrderedMap::values)
}

/// Replaces a value, or removes it if the new one is empty. Returns whether this is a change.
fn replace<T: PartialEq + Default>(all: &mut ByQueue<T>, key: &str, queue_id: i32, new: T) -> bool {
    let empty = T::default();
    if *find(all, key, queue_id).unwrap_or(&empty) == new {
        return false;
    }
    let queues = all.entry(key.to_owned()).or_default();
    if new == empty {
        queues.remove(&queue_id);
    } else {
        queues.insert(queue_id, new);
    }
    if queues.is_empty() {
        all.remove(key);
    }
    true
}

fn sets_of(lists: &ByQueue<Runs>) -> ByQueue<OffsetSet> {
    let mut sets = ByQueue::new();
    for (key, queues) in lists {
        for (queue_id, runs) in queues {
            let runs = runs.iter().map(|(start, end)| *start..(*end).min(i64::MAX.cast_unsigned()));
            replace(&mut sets, key, *queue_id, runs.collect());
        }
    }
    sets
}

/// `None` if the note is missing or wrong.
fn decode_sets(note: Option<&Value>) -> Option<ByQueue<OffsetSet>> {
    let mut sets = ByQueue::new();
    for (key, queues) in note?.as_object()? {
        for (queue_id, text) in queues.as_object()? {
            replace(&mut sets, key, queue_id.parse().ok()?, OffsetSet::from_text(text.as_str()?)?);
        }
    }
    Some(sets)
}

fn encode_sets(sets: &ByQueue<OffsetSet>) -> Value {
    encode_each(sets, &|set| set.to_text().into())
}

fn encode_each<T>(all: &ByQueue<T>, encode: &dyn Fn(&T) -> Value) -> Value {
    let queue = |(id, value): (&i32, &T)| (id.to_string(), encode(value));
    json_object(
        all.iter().map(|(key, queues)| (key.clone(), json_object(queues.iter().map(queue)))),
    )
}

fn pair<T: Copy + Into<Value>>((first, second): &(u64, T)) -> Value {
    Value::Array(vec![(*first).into(), (*second).into()])
}

/// The length to which the longest lists are cut, so that all have at most `room` items together.
/// `usize::MAX` if none is cut.
fn longest_list(mut lengths: Vec<usize>, mut room: usize) -> usize {
    lengths.sort_unstable();
    for (index, length) in lengths.iter().enumerate() {
        let share = room / (lengths.len() - index);
        if share < *length {
            return share;
        }
        room -= length;
    }
    usize::MAX
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_longest_lists_are_cut_to_fit_the_file() {
        assert_eq!([16, 15, 8].map(|room| longest_list(vec![9, 1, 6], room)), [usize::MAX, 8, 3]);
    }

    #[test]
    fn the_file_has_the_whole_sets() {
        let done: OffsetSet = (1..1000).step_by(2).map(|at| at..at + 1).collect();
        let delivery_state =
            DeliveryState { done: done.clone(), delivered: 1000, ..DeliveryState::default() };
        let mut table = DeliveryStateTable::default();
        table.set("t@g", 0, 0, delivery_state);
        let mut notes = Map::new();
        table.encode(&mut notes);
        assert!(!notes.contains_key(DONE));
        let read = DeliveryStateTable::decode(&notes.into()).get("t@g", 0);
        assert_eq!(read.done, done);
        assert!(read.taken.is_empty());
    }

    #[test]
    fn the_lists_of_earlier_versions_replace_missing_sets() {
        let mut notes = json!({
            "done": {"t@g": {"0": [[1, 2], [3, 4]]}},
            "delivered": {"t@g": {"0": [[0, 1000]]}},
        });
        let read = DeliveryStateTable::decode(&notes).get("t@g", 0);
        assert!(read.done.runs().eq([1..2, 3..4]));
        assert_eq!(read.taken, OffsetSet::from(0..1000));

        // Beside the set, the list lacks its end.
        notes["allDone"] = json!({"t@g": {"0": "0:1:2a"}});
        let read = DeliveryStateTable::decode(&notes).get("t@g", 0);
        assert!(read.done.runs().eq([1..2, 3..4, 5..6]));
    }
}
