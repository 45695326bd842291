//! Lets a scan jump through the queues of its topic, or through the key index.
//!
//! `complete.rs` finds out for which part of the log these have all records, and `recent.rs`
//! remembers that. A *cursor* gives the records of one queue (`queue.rs`) or of one key (`key.rs`),
//! and `merge.rs` puts them in order.
//!
//! Their files have no checksums. So a cursor compares each entry with its record before the scan
//! relies on it. At the first doubt the locator gives up, and the scan reads what the block index
//! leaves in. There it also meets the damage, if the record was at fault.

mod complete;
mod key;
mod merge;
mod queue;
mod recent;

use std::ops::Range;

use cairnlog_log::internals::{Direction, Locator, Selection};

pub(super) use self::complete::QueueCheck;
use self::merge::Merge;
use super::Reading;
use crate::filter::Filter;
use crate::runtime::error::Result;
use crate::sys::Origin;

/// A scan that has read less than this in vain may just be finding messages.
const LEAST_CREDIT_BYTES: u64 = 2 << 10;
/// What it costs to find the queues or the index files. No shorter range is worth that.
const LOAD_BYTES: u64 = 32 << 10;
/// The credit with which the locator begins. So with a few queues, it answers at once.
const ADVANCE_BYTES: u64 = 256 << 10;

/// The entries through which a scan jumps.
#[derive(Debug)]
enum Entries {
    /// The filter is only there if the tag codes apply.
    OfQueues {
        topic: String,
        queue_id: Option<i32>,
        filter: Option<Filter>,
    },
    OfKey {
        topic: Option<String>,
        key: String,
    },
}

#[derive(Debug)]
struct EntryLocator {
    reading: Reading,
    origin: Origin,
    entries: Entries,
    direction: Direction,
    advance_bytes: u64,
    /// The credit from which it loads the entries. It doubles each time that this is of no use.
    load_at_bytes: u64,
    merge: Option<Merge>,
    has_given_up: bool,
}

impl Reading {
    /// The locator for a scan, if queues or key index can help it. This reads no file.
    pub(crate) fn locator(
        &self,
        selection: &Selection,
        direction: Direction,
    ) -> Option<Box<dyn Locator>> {
        let Selection { topic, queue_id, filter, store_times, .. } = selection;
        let entries = match selection.key.as_ref().filter(|_| self.index.is_some()) {
            Some(key) => Entries::OfKey { topic: topic.clone(), key: key.clone() },
            None => Entries::OfQueues {
                topic: topic.clone()?,
                queue_id: *queue_id,
                filter: filter.clone(),
            },
        };
        let begins_at_time = match direction {
            Direction::Forwards => *store_times.start() > i64::MIN,
            Direction::Backwards => *store_times.end() < i64::MAX,
        };
        // After the jump to a time, the topic may turn out to be a common one. And the block index
        // finds a rare tag without reading the units of all other messages.
        let is_of_queues = matches!(entries, Entries::OfQueues { .. });
        let waits = (begins_at_time || selection.needs_tag()) && is_of_queues;
        let locator = Box::new(EntryLocator {
            reading: self.clone(),
            origin: Origin::here(),
            entries,
            direction,
            advance_bytes: if waits { 0 } else { ADVANCE_BYTES },
            load_at_bytes: LOAD_BYTES,
            merge: None,
            has_given_up: false,
        });
        Some(if is_of_queues {
            selection.with_packs(locator, &self.log, direction)
        } else {
            locator
        })
    }
}

impl EntryLocator {
    /// Loads the entries if the credit allows it, and if they are known to be complete.
    fn load(&mut self, position: u64, credit_bytes: &mut u64) -> Result<()> {
        *credit_bytes += std::mem::take(&mut self.advance_bytes);
        if *credit_bytes < self.load_at_bytes {
            return Ok(());
        }
        let Self { reading, direction, .. } = self;
        let merge = match &self.entries {
            Entries::OfQueues { topic, queue_id, filter } => {
                let complete = reading.complete_queues(topic, *queue_id, credit_bytes)?;
                complete.map(|it| queue::merge(reading, it, filter.as_ref(), *direction))
            }
            Entries::OfKey { topic, key } => {
                let complete = reading.complete_index(topic.as_deref(), credit_bytes)?;
                complete.map(|it| key::merge(reading, it, key, *direction))
            }
        };
        self.merge = merge.transpose()?.filter(|merge| merge.reaches_past(position));
        *credit_bytes = credit_bytes.saturating_sub(LOAD_BYTES);
        self.load_at_bytes =
            if self.merge.is_some() { LOAD_BYTES } else { self.load_at_bytes.saturating_mul(2) };
        Ok(())
    }

    fn next_in(&mut self, range: Range<u64>) -> Range<u64> {
        let position = self.direction.orient(range.clone()).start;
        match self.merge.as_mut().map(|merge| merge.next_part(position)) {
            Some(Ok(part)) => return self.direction.orient(part),
            Some(Err(error)) => self.give_up(&error),
            None => {}
        }
        range
    }

    fn give_up(&mut self, why: &dyn std::fmt::Display) {
        tracing::debug!(%why, "a scan continues without queues and key index");
        self.merge = None;
        self.has_given_up = true;
    }
}

impl Locator for EntryLocator {
    fn prepare(&mut self, range: Range<u64>, credit_bytes: &mut u64) -> bool {
        // A forked child must not dispatch, and the files of its parent are closed.
        if self.origin.is_parent() {
            return false;
        }
        let Range { start: position, end } = self.direction.orient(range);
        self.merge.take_if(|merge| !merge.reaches_past(position));
        let may_load = self.merge.is_none() && !self.has_given_up;
        let is_worth_it = *credit_bytes >= LEAST_CREDIT_BYTES && end - position >= LOAD_BYTES;
        if may_load
            && is_worth_it
            && let Err(error) = self.load(position, credit_bytes)
        {
            self.give_up(&error);
        }
        let Some(merge) = &self.merge else { return self.has_given_up };
        let rest = credit_bytes.checked_sub(merge.cost_bytes(position));
        rest.inspect(|rest| *credit_bytes = *rest).is_some()
    }

    fn first_in(&mut self, range: Range<u64>) -> Range<u64> {
        self.next_in(range)
    }

    fn last_in(&mut self, range: Range<u64>) -> Range<u64> {
        self.next_in(range)
    }
}
