//! The arguments and results of calls, in frames.

use std::time::Duration;

use cairnlog_log::RemovedFiles;

use super::milliseconds;
use super::wire::{Fields, Frame, Wire, choices, structs};
use crate::backend::{OutboxRow, Positions, Relayed, ResultLookup};
use crate::delivery::group::backlog::{Located, LocatedPage};
use crate::delivery::group::{ConsumerOptions, Failure, GroupProgress, Reason, Receipt};
use crate::delivery::transaction::{CountedCheck, TransactionAnswer};
use crate::engine::Change;
use crate::filter::Filter;
use crate::job_types::jobs::{
    Backlog, GroupBacklog, JobError, JobQuery, JobSet, JobState, SeriesInfo, WorkerInfo,
};
use crate::runtime::error::Result;
use crate::types::offset::AppendResult;
use crate::types::stats::{StoreStats, TopicStats};

structs! {
    AppendResult {
        physical_offset, size_bytes, queue_offset, queue_id, message_count, store_timestamp_ms,
        store_host, is_repeated,
    }
    CountedCheck { message, half, times }
    GroupBacklog { group, topic, counts }
    GroupProgress { topic, queue_id, committed, min_offset, max_offset }
    JobError { attempt, time_ms, text, traceback }
    Located {
        offset, id, topic, state, due_ms, is_revoked, failed_attempts, errors, crashes, running
    }
    LocatedPage { jobs, cursor }
    Positions { end, durable, dispatched }
    Receipt {
        topic, queue_id, offset, queue_index, epoch, failed_attempts, was_delivered,
        physical_offset, job,
    }
    Relayed { done, refused, count, failure }
    RemovedFiles { files, bytes }
    SeriesInfo { topic, key, schedule, next_run_ms, id, overlap }
    StoreStats {
        messages, bytes, refused, syncs, append_latency_counts, append_latency_max_ms,
        delayed_delivered, delayed_undeliverable, expired, topics,
    }
    TopicStats { topic, messages, bytes }
    WorkerInfo { process, topics, running }
}

choices! {
    Change { Retry, Delete, Cancel }
    JobSet { Ready, Running, Scheduled, Retrying, Dead }
    JobState { Unknown, Scheduled, Ready, Running, Finished, Dead, Cancelled }
    TransactionAnswer { Commit, Rollback, Unknown }
}

impl<'a> Wire<'a> for OutboxRow<'a> {
    fn put(&self, frame: &mut Frame) {
        frame.put(&((self.id, self.topic), (self.body, self.options)));
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        let ((id, topic), (body, options)) = fields.take()?;
        Ok(Self { id, topic, body, options })
    }
}

impl<'a> Wire<'a> for JobQuery<'a> {
    fn put(&self, frame: &mut Frame) {
        frame.put(&((self.group, self.topic), (self.set, self.key)));
    }

    fn take(fields: &mut Fields<'a>) -> Result<Self> {
        let ((group, topic), (set, key)) = fields.take()?;
        Ok(Self { group, topic, set, key })
    }
}

impl Wire<'_> for Backlog {
    fn put(&self, frame: &mut Frame) {
        frame.put(&((self.ready, self.running), (self.scheduled, self.dead)));
        frame.put(&(milliseconds(self.oldest_ready_age), self.paused));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        let ((ready, running), (scheduled, dead)) = fields.take()?;
        let (age_ms, paused) = fields.take()?;
        let oldest_ready_age = Duration::from_millis(age_ms);
        Ok(Self { ready, running, scheduled, dead, oldest_ready_age, paused, ..Self::default() })
    }
}

impl Wire<'_> for Reason {
    fn put(&self, frame: &mut Frame) {
        frame.put(&(&*self.text, &*self.traceback));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        fields.take().map(|(text, traceback)| Self::new(text, traceback))
    }
}

impl Wire<'_> for Failure {
    fn put(&self, frame: &mut Frame) {
        let delay = if let Self::RetryAfter(delay) = self { Some(*delay) } else { None };
        frame.put(&(*self == Self::GiveUp, delay.map(milliseconds)));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        Ok(match fields.take::<(bool, Option<u64>)>()? {
            (true, _) => Self::GiveUp,
            (false, Some(ms)) => Self::RetryAfter(Duration::from_millis(ms)),
            (false, None) => Self::Retry,
        })
    }
}

impl Wire<'_> for ResultLookup {
    fn put(&self, frame: &mut Frame) {
        let (result, unfinished) = match self {
            Self::Finished(result) => (result.as_deref(), None),
            Self::Unfinished { job, look_again_in } => {
                (None, Some((*job, milliseconds(*look_again_in))))
            }
        };
        frame.put(&(result, unfinished));
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        Ok(match fields.take::<(Option<&[u8]>, Option<(u64, u64)>)>()? {
            (result, None) => Self::Finished(result.map(<[u8]>::to_vec)),
            (_, Some((job, ms))) => {
                Self::Unfinished { job, look_again_in: Duration::from_millis(ms) }
            }
        })
    }
}

impl Wire<'_> for ConsumerOptions {
    fn put(&self, frame: &mut Frame) {
        let subscriptions = self.subscriptions.iter();
        let filters: Vec<_> =
            subscriptions.map(|(topic, filter)| (topic.clone(), filter.identity())).collect();
        frame.put(&filters);
        // The leader sets them by name, so one that the program has not chosen must be left out.
        let mut texts = self.texts();
        let defaults = Self::default().texts();
        texts.retain(|text| !defaults.contains(text));
        frame.put(&texts.iter().map(|(name, text)| (*name, &**text)).collect::<Vec<_>>());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        let mut options = Self::default();
        for (topic, filter) in fields.take::<Vec<(String, String)>>()? {
            options.subscriptions.insert(topic, Filter::with_identity(&filter)?);
        }
        for (name, text) in fields.take::<Vec<(&str, &str)>>()? {
            options.set(name, text)?;
        }
        Ok(options)
    }
}
