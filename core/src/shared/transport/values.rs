//! The arguments and results of calls, in frames.

use std::time::Duration;

use super::milliseconds;
use super::wire::{Fields, Frame, Wire, choices, structs};
use crate::backend::Positions;
use crate::delivery::filter::Filter;
use crate::delivery::group::{ConsumerOptions, Failure, GroupProgress, Receipt};
use crate::delivery::transaction::{CountedCheck, TransactionAnswer};
use crate::retention::RemovedFiles;
use crate::runtime::error::Result;
use crate::types::jobs::{Backlog, GroupBacklog, JobState};
use crate::types::offset::AppendResult;
use crate::types::stats::{StoreStats, TopicStats};

structs! {
    AppendResult {
        physical_offset, size_bytes, queue_offset, queue_id, message_count, store_timestamp_ms,
        store_host, is_repeated,
    }
    Backlog { ready, running, scheduled, dead }
    CountedCheck { message, half, times }
    GroupBacklog { group, topic, counts }
    GroupProgress { topic, queue_id, committed, min_offset, max_offset }
    Positions { end, durable, dispatched }
    Receipt {
        topic, queue_id, offset, queue_index, epoch, tries, was_delivered, physical_offset, job,
    }
    RemovedFiles { files, bytes }
    StoreStats {
        messages, bytes, refused, syncs, append_latency_counts, append_latency_max_ms,
        delayed_delivered, delayed_undeliverable, expired, topics,
    }
    TopicStats { topic, messages, bytes }
}

choices! {
    JobState { Unknown, Scheduled, Ready, Running, Finished, Dead, Cancelled }
    TransactionAnswer { Commit, Rollback, Unknown }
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

impl Wire<'_> for ConsumerOptions {
    fn put(&self, frame: &mut Frame) {
        let subscriptions = self.subscriptions.iter();
        let filters: Vec<_> =
            subscriptions.map(|(topic, filter)| (topic.clone(), filter.identity())).collect();
        frame.put(&filters);
        // A leader of an earlier version refuses only the new options that are used.
        let (mut texts, defaults) = (self.texts(), Self::default().texts());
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
