//! Finds out for which part of the log the queues and the key index have all records.
//!
//! A lost queue must not look empty. A writer has checked its queues when it opened the store, and
//! knows their ends. Another process compares them with the checkpoint, also beside a writer,
//! because files can be lost at any time. That loads every queue, so it waits until its scans have
//! wasted as much time.
//!
//! Each position is read before the queues are listed, so that they have all that it says.

use std::sync::Arc;

use cairnlog_log::internals::{Notes, ScanEnd, is_border, read_checkpoint_if_possible};

use super::merge::{Complete, checked_record};
use super::recent::RecentQueues;
use crate::collections::OrderedMap;
use crate::delivery::read::unindexed::Unindexed;
use crate::delivery::read::{Reading, Source, WatchedStore};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::indexes::index::Index;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::{Mutex, MutexGuard};
use crate::types::status::Status;

/// What it costs to load a queue file, as bytes that a scan reads in that time.
const CHECK_BYTES_PER_FILE: u64 = 64 << 10;

/// The queues as they were when they matched the checkpoint.
#[derive(Debug)]
struct CheckedQueues {
    dispatched: u64,
    /// The ids and the ends of the queues of each topic.
    ends: OrderedMap<String, Vec<(i32, u64)>>,
    /// The physical offset and the store time of their last record, unless that was removed.
    last: Option<(u64, i64)>,
    recent: RecentQueues,
}

/// What a reader has found out about its queues.
#[derive(Debug, Default)]
pub(in crate::delivery::read) struct QueueCheck(Mutex<CheckState>);

/// The last comparison with the checkpoint.
#[derive(Debug, Default)]
struct CheckState {
    /// What all scans have paid towards the next comparison.
    paid_bytes: u64,
    checked: Option<Arc<CheckedQueues>>,
}

impl Reading {
    /// The queues of a topic, or one of them. `None` if they are not known to be complete.
    pub(super) fn complete_queues(
        &self,
        topic: &str,
        queue_id: Option<i32>,
        credit_bytes: &mut u64,
    ) -> Result<Option<Complete<Arc<ConsumeQueue>>>> {
        let Source::WatchedStore(watched) = &self.source else {
            self.refresh();
            let dispatched = self.dispatched();
            let mut sources = self.queues.of_topic(topic);
            sources.retain(|queue| queue_id.is_none_or(|wanted| wanted == queue.queue_id()));
            let part = self.queues.completeness().get().queues..dispatched;
            return Ok(self.checked(Complete { part, sources }));
        };
        let found = watched.complete_queues(topic, queue_id, credit_bytes)?;
        Ok(found.and_then(|complete| self.checked(complete)))
    }

    /// A topic, or all that the key index can have. `None` if these are not known.
    pub(super) fn complete_index(
        &self,
        topic: Option<&str>,
        credit_bytes: &mut u64,
    ) -> Result<Option<Complete<String>>> {
        let Some(index) = &self.index else { return Ok(None) };
        let named = topic.map(|topic| vec![topic.to_owned()]);
        self.refresh();
        let Source::WatchedStore(watched) = &self.source else {
            let dispatched = self.dispatched();
            let from = self.queues.completeness().get();
            // Only the queues know the topics.
            let start = if named.is_some() { from.index } else { from.index.max(from.queues) };
            self.check_is_of_log(index)?;
            let sources = named.unwrap_or_else(|| self.queues.topics());
            return Ok(self.checked(Complete { part: start..dispatched, sources }));
        };
        let topics = match named {
            Some(sources) => Some(Complete { part: 0..u64::MAX, sources }),
            None => watched.all_topics(credit_bytes)?,
        };
        let Some(Complete { part, sources }) = topics else { return Ok(None) };
        let Unindexed { lost, tail, notes } = watched.unindexed(index)?;
        self.check_is_of_log(index).inspect_err(|_| watched.forget_index(index))?;
        let noted = notes.and_then(|notes| notes.index_files.and(notes.complete_from));
        // An index of RocketMQ may begin later than its log.
        let beginning = index.gaps(true).into_iter().next().filter(|_| noted.is_none());
        let mut start = noted.map_or(0, |from| from.index).max(part.start);
        // Such a part ends with the first byte of a record.
        if let Some(last) = lost.iter().chain(&beginning).map(|part| part.end - 1).max()
            && last >= self.log.min_offset()
        {
            start = start.max(checked_record(&self.log, last, |_| true)?.end);
        }
        Ok(self.checked(Complete { part: start..tail.start.min(part.end), sources }))
    }

    /// Cuts off what retention has removed. `None` unless a part between two borders is left.
    fn checked<T>(&self, Complete { part, sources }: Complete<T>) -> Option<Complete<T>> {
        let part = part.start.max(self.log.min_offset())..part.end;
        let is_in_log = part.start < part.end && part.end <= self.log.committed().get();
        let is_at_border = |offset| offset == self.log.min_offset() || is_border(&self.log, offset);
        let is_whole = is_in_log && is_at_border(part.start) && is_at_border(part.end);
        is_whole.then_some(Complete { part, sources })
    }

    /// Fails if the files of the index are not whole, or end with a record of another log.
    fn check_is_of_log(&self, index: &Index) -> Result<()> {
        let last = index.checked_end()?.filter(|(offset, _)| *offset >= self.log.min_offset());
        let Some((offset, stored_ms)) = last else { return Ok(()) };
        if let Source::WatchedStore(watched) = &self.source {
            watched.update_end();
        }
        check_has_record(&self.log, offset, stored_ms)
    }
}

/// Fails unless the record at a physical offset has a store time.
fn check_has_record(log: &MappedFileQueue, offset: u64, stored_ms: i64) -> Result<()> {
    checked_record(log, offset, |it| it.store_timestamp_ms() == stored_ms).map(drop)
}

impl WatchedStore {
    fn complete_queues(
        &self,
        topic: &str,
        queue_id: Option<i32>,
        credit_bytes: &mut u64,
    ) -> Result<Option<Complete<Arc<ConsumeQueue>>>> {
        let kept = self.check_state().checked.clone();
        let log_end = self.log.committed().get();
        if let Some(found) = kept.and_then(|it| it.recent.find(topic, queue_id, log_end)) {
            return Ok(Some(found));
        }
        let is_wanted = |id: i32| queue_id.is_none_or(|wanted| wanted == id);
        let Some((notes, start)) = self.notes()? else { return Ok(None) };
        let Some(checked) = self.checked_queues(notes, credit_bytes)? else { return Ok(None) };
        let shorter = || Error::new(Status::Corruption, "a queue has become shorter");
        let ends = checked.ends.get(topic).into_iter().flatten();
        let mut sources = Vec::new();
        for (id, end) in ends.filter(|(id, _)| is_wanted(*id)) {
            let queue = self.queue(topic, *id)?.filter(|queue| queue.range().end >= *end);
            sources.push(queue.ok_or_else(shorter)?);
        }
        let complete = Complete { part: start..checked.dispatched, sources };
        checked.recent.add(topic, queue_id, &complete);
        Ok(Some(complete))
    }

    /// Forgets the last comparison if the log was cut and written again since.
    fn check_state(&self) -> MutexGuard<'_, CheckState> {
        let mut state = self.queue_check.0.lock();
        let is_lost = |(offset, stored_ms)| check_has_record(&self.log, offset, stored_ms).is_err();
        state.checked.take_if(|checked| checked.last.is_some_and(is_lost));
        state
    }

    /// The notes of the checkpoint, and the border from which the queues have each record. `None`
    /// if it does not name one.
    fn notes(&self) -> Result<Option<(Notes, u64)>> {
        let known = read_checkpoint_if_possible(self.log.disk(), &self.store_path)?;
        let notes = known.and_then(|known| known.notes);
        Ok(notes.and_then(|notes| Some((notes, notes.complete_from?.queues))))
    }

    fn all_topics(&self, credit_bytes: &mut u64) -> Result<Option<Complete<String>>> {
        let Some((notes, start)) = self.notes()? else { return Ok(None) };
        let Some(checked) = self.checked_queues(notes, credit_bytes)? else { return Ok(None) };
        let sources = checked.ends.keys().cloned().collect();
        Ok(Some(Complete { part: start..checked.dispatched, sources }))
    }

    /// The last queues that have matched a checkpoint. If this one is newer, the credit goes
    /// towards a comparison with it.
    fn checked_queues(
        &self,
        notes: Notes,
        credit_bytes: &mut u64,
    ) -> Result<Option<Arc<CheckedQueues>>> {
        let dispatched = notes.dispatched_offset;
        let mut state = self.check_state();
        let checked_to = state.checked.as_ref().map_or(0, |it| it.dispatched);
        self.update_end();
        if checked_to < dispatched && dispatched <= self.log.committed().get() {
            let price_bytes = notes.queues.files.saturating_mul(CHECK_BYTES_PER_FILE);
            let payment = price_bytes.saturating_sub(state.paid_bytes).min(*credit_bytes);
            *credit_bytes -= payment;
            state.paid_bytes += payment;
            if state.paid_bytes >= price_bytes {
                state.paid_bytes = 0;
                state.checked = self.check_queues_against(notes)?.map(Arc::new);
            }
        }
        Ok(state.checked.clone())
    }

    fn check_queues_against(&self, notes: Notes) -> Result<Option<CheckedQueues>> {
        let dispatched = notes.dispatched_offset;
        let (queues, are_whole) = self.load_queues(notes, dispatched)?;
        if !are_whole {
            return Ok(None);
        }
        let all = queues.all();
        // The checkpoint can have come from another log together with the queues.
        let last =
            all.iter().filter_map(|queue| Some((queue.last_offset()?, queue.queue_id()))).max();
        let last = match last.filter(|(offset, _)| *offset >= self.log.min_offset()) {
            Some((offset, id)) => {
                let mut stored_ms = 0;
                checked_record(&self.log, offset, |record| {
                    stored_ms = record.store_timestamp_ms();
                    record.queue_id() == id
                })?;
                Some((offset, stored_ms))
            }
            None if self.log.min_offset() == 0 => return Ok(None),
            None => None,
        };
        let mut ends = OrderedMap::<String, Vec<_>>::new();
        for queue in all {
            let of_topic = ends.entry(queue.topic().to_owned()).or_default();
            of_topic.push((queue.queue_id(), queue.range().end));
        }
        Ok(Some(CheckedQueues { dispatched, ends, last, recent: RecentQueues::default() }))
    }
}
