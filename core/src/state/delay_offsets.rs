//! `config/delayOffset.json`: how far the delayed messages of each level were delivered.
//!
//! RocketMQ's field is `offsetTable`. cairnlog adds the field `cairnlog`, which RocketMQ ignores
//! and drops. In it, `logEnd` is the end of the log for which the offsets were stored. `runs` has
//! the queue offsets that still wait in a level, as pairs `[first, end]`. A level has it only if
//! messages between the waiting ones were delivered.

use std::iter;
use std::ops::Range;

use serde_json::{Map, Value};

use super::{Content, LOG_END, NOTES, State, file_functions, json};
use crate::collections::{OrderedMap, json_object};
use crate::types::offset::QueueOffset;

const OFFSET_TABLE: &str = "offsetTable";
const RUNS: &str = "runs";

/// How far the delayed messages of each level were delivered, from `config/delayOffset.json`. Any
/// thread can use it.
#[derive(Debug)]
pub struct DelayOffsets(State<LevelTable>);

/// The offsets by level, and the content of cairnlog's own field.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct LevelTable {
    next: OrderedMap<i32, i64>,
    log_end: Option<u64>,
    /// Only for levels with more than one run.
    runs: OrderedMap<i32, Vec<Range<u64>>>,
}

impl Content for LevelTable {
    const FILE: &'static str = "delayOffset.json";

    fn decode(fields: &mut Map<String, Value>) -> std::result::Result<Self, String> {
        let table = json::take_object(fields, OFFSET_TABLE)?;
        let next = json::offsets(OFFSET_TABLE, table)?;
        let notes = fields.remove(NOTES).unwrap_or_default();
        let pair = |run: &Value| Some(run.get(0)?.as_u64()?..run.get(1)?.as_u64()?);
        let runs = notes.get(RUNS).and_then(Value::as_object).into_iter().flatten();
        let runs = runs.filter_map(|(level, runs)| {
            let runs: Option<Vec<_>> = runs.as_array()?.iter().map(pair).collect();
            Some((level.parse().ok()?, runs?))
        });
        Ok(Self { next, log_end: notes.get(LOG_END).and_then(Value::as_u64), runs: runs.collect() })
    }

    fn encode(&self, fields: &mut Map<String, Value>) {
        fields.insert(OFFSET_TABLE.to_owned(), json::offsets_object(&self.next));
        let Some(log_end) = self.log_end else { return };
        let mut notes = Map::new();
        notes.insert(LOG_END.to_owned(), log_end.into());
        if !self.runs.is_empty() {
            let pairs = |runs: &[Range<u64>]| -> Value {
                runs.iter().map(|run| Value::from(vec![run.start, run.end])).collect()
            };
            let runs = self.runs.iter().map(|(level, runs)| (level.to_string(), pairs(runs)));
            notes.insert(RUNS.to_owned(), json_object(runs));
        }
        fields.insert(NOTES.to_owned(), notes.into());
    }
}

file_functions!(DelayOffsets);

impl DelayOffsets {
    /// The next queue offset to deliver of a level. Levels are counted from 1. `None` if the file
    /// does not have the level.
    #[must_use]
    pub fn get(&self, level: i32) -> Option<QueueOffset> {
        self.0.read(|table| table.next.get(&level).copied().and_then(QueueOffset::from_i64))
    }

    /// The queue offsets of a level that still wait, as runs. Everything after the last run waits,
    /// too. `None` if the file does not have the level.
    pub(crate) fn waiting(&self, level: i32) -> Option<Vec<Range<u64>>> {
        self.0.read(|table| {
            let next = u64::try_from(*table.next.get(&level)?).ok()?;
            // The runs are valid only with this offset. Another program may have changed it.
            let runs = table.runs.get(&level).filter(|runs| {
                runs.first().is_some_and(|run| run.start == next)
                    && runs.iter().flat_map(|run| [run.start, run.end]).is_sorted()
            });
            Some(runs.cloned().unwrap_or_else(|| iter::once(next..next).collect()))
        })
    }

    /// The end of the log for which the offsets were stored, if it is known.
    pub(crate) fn log_end(&self) -> Option<u64> {
        self.0.read(|table| table.log_end)
    }

    /// Says that it is unknown for which end of the log the offsets were stored.
    pub(crate) fn forget_log_end(&self) {
        self.0.change(|table| {
            table.runs.clear();
            table.log_end.take().is_some()
        });
    }

    /// Sets the queue offsets that still wait, as runs by level, and the end of the log to which
    /// they belong. Levels that never had messages are left out.
    pub(crate) fn set_waiting(&self, levels: &[(i32, Vec<Range<u64>>)], log_end: u64) {
        self.0.change(|table| {
            let mut changed = table.clone();
            for (level, runs) in levels {
                let next = runs.first().map_or(0, |run| run.start);
                let next = i64::try_from(next).unwrap_or(i64::MAX);
                if next > 0 || runs.len() > 1 || table.next.contains_key(level) {
                    changed.next.insert(*level, next);
                }
                changed.runs.remove(level);
                if runs.len() > 1 {
                    changed.runs.insert(*level, runs.clone());
                }
            }
            changed.log_end = Some(log_end);
            std::mem::replace(table, changed) != *table
        });
    }

    /// Removes all offsets, because they belong to another log.
    pub(crate) fn forget(&self) {
        self.0.change(|table| std::mem::take(table) != LevelTable::default());
    }

    /// Sets the next queue offset to deliver of a level. Levels are counted from 1.
    pub(crate) fn set(&self, level: i32, offset: QueueOffset) {
        let offset = offset.to_i64();
        self.0.change(|table| {
            table.runs.remove(&level);
            table.next.insert(level, offset) != Some(offset)
        });
    }

    /// The delay levels, counted from 1, and the next queue offset to deliver of each. Sorted.
    #[must_use]
    pub fn levels(&self) -> Vec<(i32, QueueOffset)> {
        self.0.read(|table| {
            let levels = table.next.iter();
            levels.filter_map(|(level, at)| Some((*level, QueueOffset::from_i64(*at)?))).collect()
        })
    }
}
