//! What groups know about the messages from their offsets on. It is in cairnlog's own field.

use std::ops::Range;

use serde_json::{Map, Value};

use crate::collections::{OrderedMap, json_object};
use crate::files::state::live::Left;

/// The names of the lists in the file.
const DONE: &str = "done";
const COUNTS: [&str; 3] = ["attempts", "crashes", "recent"];
const DELIVERED: &str = "delivered";
/// The most runs of done messages in the file, for all groups together. A run takes three of the
/// values that the file can have. The messages of further runs are redelivered after a restart.
const MAX_SAVED_RUNS: usize = 1_000_000;
/// The most items of each other list in the file, for all groups together.
const MAX_SAVED_COUNTS: usize = 100_000;

/// What a group knows about the messages of a queue from its offset on.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ahead {
    /// The messages that are done, as pairs of the first one and the one after the last.
    pub(crate) done: Vec<(u64, u64)>,
    /// The messages that failed in an orderly queue, each with its number of failed attempts. An
    /// inner batch is named by its last queue offset, because a group can begin inside it.
    pub(crate) attempts: Vec<(u64, i32)>,
    /// The messages whose crashes are counted. Each has its crashes times 4, plus 2 if the last one
    /// was a timeout, plus 1 if the message is running.
    pub(crate) crashes: Vec<(u64, i32)>,
    /// For a group with a rate: times in milliseconds since 1970, each with a number of deliveries
    /// from any queue.
    pub(crate) recent: Vec<(u64, i32)>,
    /// The group has delivered no message from this queue offset on. It can be before the offset of
    /// the group.
    pub(crate) delivered: u64,
}

impl Ahead {
    /// Adds what a killed process has stored since.
    pub(super) fn take_in(&mut self, left: Left) {
        self.done.extend(left.done.into_iter().map(|run| (run.start, run.end)));
        let lists = [&mut self.attempts, &mut self.crashes, &mut self.recent];
        for (list, stored) in lists.into_iter().zip(left.counts) {
            *list = stored.unwrap_or_else(|| std::mem::take(list));
        }
        self.delivered = self.delivered.max(left.delivered);
        self.keep_within(left.offset..u64::MAX);
    }

    /// Forgets all messages outside a range.
    pub(super) fn keep_within(&mut self, offsets: Range<u64>) {
        self.attempts.retain(|(message, _)| offsets.contains(message));
        self.crashes.retain(|(message, _)| offsets.contains(message));
        self.delivered = self.delivered.min(offsets.end);
        self.done = joined(std::mem::take(&mut self.done), offsets);
    }
}

/// Lists by key and queue.
type ByQueue<T> = OrderedMap<String, OrderedMap<i32, Vec<T>>>;

/// An [`Ahead`] for each key and queue.
#[derive(Debug, Clone, Default)]
pub(super) struct AheadTable {
    done: ByQueue<(u64, u64)>,
    /// In the order of [`COUNTS`].
    counts: [ByQueue<(u64, i32)>; 3],
    /// At most one range: from the offset of the group to [`Ahead::delivered`].
    delivered: ByQueue<(u64, u64)>,
}

impl AheadTable {
    pub(super) fn get(&self, key: &str, queue_id: i32) -> Ahead {
        let [attempts, crashes, recent] =
            self.counts.each_ref().map(|lists| list(lists, key, queue_id).to_vec());
        let delivered = list(&self.delivered, key, queue_id).first().map_or(0, |range| range.1);
        Ahead { done: self.done(key, queue_id).to_vec(), attempts, crashes, recent, delivered }
    }

    pub(super) fn done(&self, key: &str, queue_id: i32) -> &[(u64, u64)] {
        list(&self.done, key, queue_id)
    }

    /// Sets what a group knows that resumes at `offset`. Returns whether this is a change.
    pub(super) fn set(&mut self, key: &str, queue_id: i32, offset: u64, ahead: Ahead) -> bool {
        let Ahead { done, attempts, crashes, recent, delivered } = ahead;
        let delivered = Vec::from_iter((offset < delivered).then_some((offset, delivered)));
        let mut has_changed = set_list(&mut self.done, key, queue_id, done)
            | set_list(&mut self.delivered, key, queue_id, delivered);
        for (lists, new) in self.counts.iter_mut().zip([attempts, crashes, recent]) {
            has_changed |= set_list(lists, key, queue_id, new);
        }
        has_changed
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.done.retain(|key, _| is_kept(key));
        self.delivered.retain(|key, _| is_kept(key));
        self.counts.iter_mut().for_each(|lists| lists.retain(|key, _| is_kept(key)));
    }

    pub(super) fn decode(notes: &Value) -> Self {
        let note = |name| notes.get(name).cloned().unwrap_or_default();
        let [done, delivered] =
            [DONE, DELIVERED].map(|name| serde_json::from_value(note(name)).unwrap_or_default());
        let counts = COUNTS.map(|name| serde_json::from_value(note(name)).unwrap_or_default());
        Self { done, counts, delivered }
    }

    pub(super) fn encode(&self, notes: &mut Map<String, Value>) {
        let runs = [(DONE, &self.done, MAX_SAVED_RUNS), (DELIVERED, &self.delivered, usize::MAX)];
        for (name, lists, max) in runs.into_iter().filter(|(_, lists, _)| !lists.is_empty()) {
            notes.insert(name.to_owned(), first_of_each(lists, max));
        }
        for (name, lists) in COUNTS.iter().zip(&self.counts).filter(|(_, it)| !it.is_empty()) {
            notes.insert((*name).to_owned(), first_of_each(lists, MAX_SAVED_COUNTS));
        }
    }
}

fn list<'l, T>(lists: &'l ByQueue<T>, key: &str, queue_id: i32) -> &'l [T] {
    lists.get(key).and_then(|queues| queues.get(&queue_id)).map_or(&[], Vec::as_slice)
}

/// Replaces a list, or removes it if the new one is empty. Returns whether this is a change.
fn set_list<T: PartialEq>(lists: &mut ByQueue<T>, key: &str, queue_id: i32, new: Vec<T>) -> bool {
    if list(lists, key, queue_id) == new {
        return false;
    }
    let queues = lists.entry(key.to_owned()).or_default();
    match new.is_empty() {
        true => queues.remove(&queue_id),
        false => queues.insert(queue_id, new),
    };
    if queues.is_empty() {
        lists.remove(key);
    }
    true
}

/// Sorts runs, joins those that touch, and cuts off what is not in the range.
fn joined(mut runs: Vec<(u64, u64)>, within: Range<u64>) -> Vec<(u64, u64)> {
    runs.sort_unstable();
    let mut joined: Vec<(u64, u64)> = Vec::new();
    for (start, end) in runs {
        let (start, end) = (start.max(within.start), end.min(within.end));
        match joined.last_mut() {
            _ if start >= end => {}
            Some(last) if start <= last.1 => last.1 = last.1.max(end),
            _ => joined.push((start, end)),
        }
    }
    joined
}

/// The lists of all queues as JSON, with at most `max` items together. Only the longest lists lose
/// items, at their ends.
fn first_of_each<T: Copy + Into<Value>>(lists: &ByQueue<(u64, T)>, max: usize) -> Value {
    let mut lengths: Vec<_> = lists.values().flat_map(OrderedMap::values).map(Vec::len).collect();
    lengths.sort_unstable();
    let (mut room, mut longest) = (max, 0);
    for (index, length) in lengths.iter().enumerate() {
        let kept = (*length).min(room / (lengths.len() - index));
        (room, longest) = (room - kept, kept);
        if kept < *length {
            break;
        }
    }
    let pair = |(first, second): &(u64, T)| Value::Array(vec![(*first).into(), (*second).into()]);
    let list = |(id, list): (&i32, &Vec<_>)| {
        (id.to_string(), list.iter().take(longest).map(pair).collect::<Value>())
    };
    json_object(
        lists.iter().map(|(key, queues)| (key.clone(), json_object(queues.iter().map(list)))),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_longest_lists_are_cut_to_fit_the_file() {
        let queues =
            OrderedMap::from([9, 1, 6].map(|length| (length, vec![(1, 2); length as usize])));
        let lists: ByQueue<(u64, u64)> = OrderedMap::from([("t@g".to_owned(), queues)]);
        for (max, expected) in [(16, [1, 6, 9]), (15, [1, 6, 8]), (8, [1, 3, 3])] {
            let saved: ByQueue<(u64, u64)> =
                serde_json::from_value(first_of_each(&lists, max)).unwrap();
            assert!(
                saved.get("t@g").unwrap().values().map(Vec::len).eq(expected),
                "{max}: {saved:?}"
            );
        }
    }
}
