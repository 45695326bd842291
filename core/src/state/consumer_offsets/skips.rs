//! The jobs that each group has skipped. A position alone does not tell them from finished ones.
//!
//! The list of a group is complete, or missing, as in a file of version 0.3.0. Without a list, only
//! [`Start::skipped_before`] is known.

use std::ops::Range;

use serde_json::{Map, Value, json};

use super::{ConsumerOffsets, OffsetTable, Start, key_of};
use crate::collections::{OrderedMap, OrderedSet, json_object};

const SKIPS: &str = "skips";
/// A group loses its list when that would get longer.
const MAX_SKIPS: usize = 16;

/// Jobs that a group may have skipped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Skip {
    /// They came to the topic within these physical offsets.
    pub(crate) offsets: Range<u64>,
    /// The group has not skipped the jobs that one of these filters wants.
    pub(crate) except: OrderedSet<String>,
    /// The group has skipped only jobs with this key.
    pub(crate) key: Option<String>,
}

/// The keys are `topic@group`.
pub(super) type Skips = OrderedMap<String, Vec<Skip>>;

pub(super) fn decode(notes: &Value) -> Skips {
    let skip = |fields: &Value| {
        let offsets = fields.get(0)?.as_u64()?..fields.get(1)?.as_u64()?;
        let except = serde_json::from_value(fields.get(2)?.clone()).ok()?;
        let key = fields.get(3).and_then(Value::as_str).map(str::to_owned);
        Some(Skip { offsets, except, key })
    };
    let list = |(key, list): (&String, &Value)| {
        Some((key.clone(), list.as_array()?.iter().map(skip).collect::<Option<_>>()?))
    };
    notes.get(SKIPS).and_then(Value::as_object).into_iter().flatten().filter_map(list).collect()
}

pub(super) fn encode(skips: &Skips, notes: &mut Map<String, Value>) {
    if !skips.is_empty() {
        let skip = |it: &Skip| json!([it.offsets.start, it.offsets.end, it.except, it.key]);
        let list = |(key, list): (&String, &Vec<Skip>)| {
            (key.clone(), list.iter().map(skip).collect::<Value>())
        };
        notes.insert(SKIPS.to_owned(), json_object(skips.iter().map(list)));
    }
}

impl OffsetTable {
    /// Drops the list of a group, which lacks the `new` skips. Returns whether it had one.
    pub(super) fn drop_skips(&mut self, key: &str, new: Vec<Skip>) -> bool {
        let list = self.skips.remove(key);
        let had_list = list.is_some();
        for skip in list.into_iter().flatten().chain(new).filter(|it| !it.except.is_empty()) {
            self.raise_unrecorded(key, skip.offsets.end);
        }
        had_list
    }
}

impl ConsumerOffsets {
    /// `None` if the store does not know them all.
    pub(crate) fn skips(&self, group: &str, topic: &str) -> Option<Vec<Skip>> {
        self.0.read(|table| table.skips.get(&key_of(group, topic)).cloned())
    }

    /// Records that a group begins with a topic in a log with this end, and whether it `skips`
    /// jobs.
    pub(crate) fn remember_start(&self, group: &str, topic: &str, log_end: u64, skips: bool) {
        let key = key_of(group, topic);
        let skipped_before = if skips { log_end } else { 0 };
        let skip = (skipped_before > 0).then(|| Skip { offsets: 0..log_end, ..Skip::default() });
        self.0.change(|table| {
            let start = Start { log_end, skipped_before, unrecorded_before: skipped_before };
            table.starts.insert(key.clone(), start);
            table.skips.insert(key, Vec::from_iter(skip));
            true
        });
    }

    /// Records that a group skips jobs.
    pub(crate) fn remember_skip(&self, group: &str, topic: &str, skip: Skip) {
        let key = key_of(group, topic);
        let log_end = skip.offsets.end;
        self.0.change(|table| {
            let unknown = Start { log_end, skipped_before: 0, unrecorded_before: log_end };
            let start = table.starts.get(&key).copied().unwrap_or(unknown);
            let skipped_before = start.skipped_before.max(log_end);
            table.starts.insert(key.clone(), Start { skipped_before, ..start });
            match table.skips.get_mut(&key) {
                Some(list) if list.len() < MAX_SKIPS => list.push(skip),
                _ => drop(table.drop_skips(&key, vec![skip])),
            }
            true
        });
    }

    /// Records that a group may have skipped any job of a topic, in a log with this end.
    pub(crate) fn mark_skipped(&self, group: &str, topic: &str, log_end: u64) {
        self.0.change(|table| table.drop_skips(&key_of(group, topic), Vec::new()));
        self.remember_skip(group, topic, Skip { offsets: 0..log_end, ..Skip::default() });
    }
}
