//! Finds out for which part of the log the queues and the key index have all records.
//!
//! A lost queue must not look empty. A writer has checked its queues when it opened the store. So
//! another process trusts them while that writer lives. Otherwise it compares them with the
//! checkpoint. That loads every queue, so it waits until its scans have wasted as much time.
//!
//! Each position is read before the queues are listed, so that they have all that it says.

use std::sync::Arc;

use cairnlog_log::internals::{FollowLog, Notes, is_border, read_checkpoint_if_possible};

use super::merge::{Complete, checked_record};
use super::recent::RecentQueues;
use crate::collections::OrderedMap;
use crate::delivery::read::unindexed::Unindexed;
use crate::delivery::read::{Follower, Reading, Source};
use crate::files::lock::{AbortMarker, is_locked};
use crate::indexes::consume_queue::ConsumeQueue;
use crate::indexes::index::Index;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// What it costs to load a queue file, as bytes that a scan reads in that time.
const CHECK_BYTES_PER_FILE: u64 = 64 << 10;

/// The queues as they were when they matched the checkpoint.
#[derive(Debug)]
struct CheckedQueues {
    dispatched: u64,
    /// The ids and the ends of the queues of each topic.
    ends: OrderedMap<String, Vec<(i32, u64)>>,
}

/// What a follower has found out about its queues.
#[derive(Debug, Default)]
pub(in crate::delivery::read) struct QueueCheck {
    state: Mutex<CheckState>,
    recent: RecentQueues,
}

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
        let Source::Follower(follower) = &self.source else {
            self.refresh();
            let dispatched = self.dispatched();
            let mut sources = self.queues.of_topic(topic);
            sources.retain(|queue| queue_id.is_none_or(|wanted| wanted == queue.queue_id()));
            return Ok(
                self.checked(Complete { part: self.queues.complete_from()..dispatched, sources })
            );
        };
        let known = &follower.queue_check.recent;
        let mut found = known.find(topic, queue_id, self.log.committed().get());
        if found.is_none() {
            self.refresh();
            found = follower.complete_queues(topic, queue_id, credit_bytes)?;
            found.iter().for_each(|complete| known.add(topic, queue_id, complete));
        }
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
        let Source::Follower(follower) = &self.source else {
            let part = self.queues.complete_from()..self.dispatched();
            self.check_is_of_log(index)?;
            let sources = named.unwrap_or_else(|| self.queues.topics());
            return Ok(self.checked(Complete { part, sources }));
        };
        let topics = match named {
            Some(sources) => Some(Complete { part: 0..u64::MAX, sources }),
            None => follower.all_topics(credit_bytes)?,
        };
        let Some(Complete { part, sources }) = topics else { return Ok(None) };
        let Unindexed { lost, tail, notes } = follower.unindexed(index)?;
        self.check_is_of_log(index).inspect_err(|_| follower.forget_index(index))?;
        // An index of RocketMQ may begin later than its log.
        let is_of_rocketmq = notes.is_none_or(|notes| notes.index_files.is_none());
        let beginning = index.gaps(true).into_iter().next().filter(|_| is_of_rocketmq);
        let mut start = notes.map_or(0, |notes| notes.complete_from);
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
        if let Source::Follower(follower) = &self.source {
            follower.look();
        }
        checked_record(&self.log, offset, |it| it.store_timestamp_ms() == stored_ms).map(drop)
    }
}

impl Follower {
    fn complete_queues(
        &self,
        topic: &str,
        queue_id: Option<i32>,
        credit_bytes: &mut u64,
    ) -> Result<Option<Complete<Arc<ConsumeQueue>>>> {
        let is_wanted = |id: i32| queue_id.is_none_or(|wanted| wanted == id);
        let Some(notes) = self.notes()? else { return Ok(None) };
        if let Some(dispatched) = self.dispatched_by_writer(notes)?
            && let Some(sources) = self.queues_of_writer(topic, &is_wanted, dispatched)?
        {
            return Ok(Some(Complete { part: notes.complete_from..dispatched, sources }));
        }
        let Some(checked) = self.checked_queues(notes, credit_bytes)? else { return Ok(None) };
        let shorter = || Error::new(Status::Corruption, "a queue has become shorter");
        let ends = checked.ends.get(topic).into_iter().flatten();
        let mut sources = Vec::new();
        for (id, end) in ends.filter(|(id, _)| is_wanted(*id)) {
            let queue = self.queue(topic, *id)?.filter(|queue| queue.range().end >= *end);
            sources.push(queue.ok_or_else(shorter)?);
        }
        Ok(Some(Complete { part: notes.complete_from..checked.dispatched, sources }))
    }

    fn notes(&self) -> Result<Option<Notes>> {
        let known = read_checkpoint_if_possible(self.log.disk(), &self.store_path)?;
        Ok(known.and_then(|known| known.notes))
    }

    /// How far a live writer has dispatched the log. `None` if there is none.
    ///
    /// While a writer recovers the store, the file `metrics` is still that of the last one. The
    /// checkpoint and the marker tell this after a reboot and after a clean shutdown.
    fn dispatched_by_writer(&self, notes: Notes) -> Result<Option<u64>> {
        let path = &self.store_path;
        let dispatched = match self.leader() {
            Some(leader) => leader.dispatched(),
            None if self.boot_id.is_some_and(|id| id != notes.boot_id) => 0,
            None if !is_locked(path) || !AbortMarker::exists(self.log.disk(), path)? => 0,
            None => self.dispatched().offset(),
        };
        self.look();
        Ok(Some(dispatched).filter(|it| (1..=self.log.committed().get()).contains(it)))
    }

    /// The wanted queues of a topic, with all that their writer has written. `None` if there is
    /// none, or one without units, because files may have been deleted while the writer lives.
    fn queues_of_writer(
        &self,
        topic: &str,
        is_wanted: &dyn Fn(i32) -> bool,
        dispatched: u64,
    ) -> Result<Option<Vec<Arc<ConsumeQueue>>>> {
        let mut queues = Vec::new();
        for queue_id in self.queues.listed_ids(topic)?.into_iter().filter(|id| is_wanted(*id)) {
            match self.queue(topic, queue_id)? {
                Some(queue) if queue.has_all_before(dispatched)? => queues.push(queue),
                Some(_) | None => return Ok(None),
            }
        }
        Ok(Some(queues).filter(|queues| !queues.is_empty()))
    }

    fn all_topics(&self, credit_bytes: &mut u64) -> Result<Option<Complete<String>>> {
        let Some(notes) = self.notes()? else { return Ok(None) };
        if let Some(dispatched) = self.dispatched_by_writer(notes)? {
            let sources = self.queues.listed_topics()?;
            if !sources.is_empty() {
                return Ok(Some(Complete { part: 0..dispatched, sources }));
            }
        }
        let Some(checked) = self.checked_queues(notes, credit_bytes)? else { return Ok(None) };
        let sources = checked.ends.keys().cloned().collect();
        Ok(Some(Complete { part: 0..checked.dispatched, sources }))
    }

    /// The last queues that have matched a checkpoint. If this one is newer, the credit goes
    /// towards a comparison with it.
    fn checked_queues(
        &self,
        notes: Notes,
        credit_bytes: &mut u64,
    ) -> Result<Option<Arc<CheckedQueues>>> {
        let dispatched = notes.dispatched_offset;
        let mut state = self.queue_check.state.lock();
        let is_newer = state.checked.as_ref().is_none_or(|it| it.dispatched < dispatched);
        self.look();
        if is_newer && dispatched <= self.log.committed().get() {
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
        match last.filter(|(offset, _)| *offset >= self.log.min_offset()) {
            Some((offset, id)) => {
                checked_record(&self.log, offset, |it| it.queue_id() == id)?;
            }
            None if self.log.min_offset() == 0 => return Ok(None),
            None => {}
        }
        let mut ends = OrderedMap::<String, Vec<_>>::new();
        for queue in all {
            let of_topic = ends.entry(queue.topic().to_owned()).or_default();
            of_topic.push((queue.queue_id(), queue.range().end));
        }
        Ok(Some(CheckedQueues { dispatched, ends }))
    }
}
