//! Continues the series of a directory after a handover.
//!
//! The next run of such a series waits in the broker's timer, and a control record of `handover`
//! names it. The series gets into the table when a program calls `every`, or when that run is due
//! while its topic has a worker. Only `every` continues the series of a framework, because it may
//! have been removed from the configuration.
//!
//! Version 0.2.0 wrote no control records. Without one, a run counts if it still waits, or if a
//! broker has delivered it.

use std::sync::Arc;
use std::time::Instant;

use cairnlog_log::MessageView;

use super::Series;
use super::job::{Job, Run};
use super::table::{Table, group_of};
use crate::cluster::client::{Peer, now_ms, unless_denied};
use crate::cluster::timer::{Timers, Wanted, is_cancellation, is_run_of, unique_key_of};
use crate::collections::OrderedMap;
use crate::delivery::read::RemoteQueues;
use crate::jobs::handover_records::{ScheduledJobRecord, key_of_all_series, key_of_series};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The pause after the control records of a topic could not be read.
const RECHECK_MS: i64 = 5000;

impl Series {
    fn timers(&self) -> Timers<'_> {
        Timers { client: &self.offsets.client, queues: &self.offsets.queues }
    }

    /// The last run that a directory has scheduled for a series, unless it was cancelled.
    pub(super) fn handed_over_run(&self, topic: &str, key: &str) -> Result<Option<Run>> {
        for broker in self.offsets.queues.brokers_of(topic)? {
            let control_records = self.control_records(&broker, &key_of_series(topic, key))?;
            if let Some(control) = control_records.get(key)
                && let Some(run) = self.listed_run(&broker, topic, control)?
            {
                return Ok(Some(run));
            }
        }
        let newest = unless_denied(self.offsets.queues.query_key(topic, key, (0, i64::MAX), 1))?;
        let mut delivered = newest.iter().filter_map(|run| Run::delivered_by_broker(&run.record()));
        Ok(delivered.find(|run| run.job.key() == key))
    }

    /// Like [`Self::handed_over_run`], and also finds a waiting run without a control record.
    fn next_run(&self, topic: &str, key: &str) -> Result<Option<Run>> {
        let waiting = unless_denied(self.timers().waiting(topic, key))?;
        match waiting.iter().find(|it| is_run_of(&it.message, topic, key)) {
            Some(run) => Ok(Run::of(&run.message.record())),
            None => self.handed_over_run(topic, key),
        }
    }

    /// The newest control record of each series, of those with a key.
    fn control_records(
        &self,
        broker: &Arc<Peer>,
        key: &str,
    ) -> Result<OrderedMap<String, MessageView>> {
        let mut newest = OrderedMap::new();
        for control in unless_denied(self.timers().records(broker, key, Wanted::All))? {
            if let Some(series) =
                ScheduledJobRecord::decode(&control.record()).and_then(|it| it.series)
            {
                newest.insert(series, control);
            }
        }
        Ok(newest)
    }

    /// `None` if the run was cancelled, or if the directory has continued after the control record.
    fn listed_run(
        &self,
        broker: &Arc<Peer>,
        topic: &str,
        control: &MessageView,
    ) -> Result<Option<Run>> {
        let Some(ScheduledJobRecord { broker_key, series: Some(key) }) =
            ScheduledJobRecord::decode(&control.record())
        else {
            return Ok(None);
        };
        let timers = self.timers();
        let records = timers.records(broker, &broker_key, Wanted::All)?;
        let is_later_run = |run: &MessageView| {
            run.physical_offset() > control.physical_offset()
                && is_run_of(run, topic, &key)
                && unique_key_of(run) != broker_key
        };
        let since_control = Wanted::Since(control.store_timestamp_ms());
        if records.iter().any(is_cancellation)
            || timers.records(broker, &key, since_control)?.iter().any(is_later_run)
        {
            return Ok(None);
        }
        Ok(records.last().and_then(|run| Run::of(&run.record())))
    }

    /// Stores a new series with the time of its next run, if a directory had the same one.
    pub(super) fn continue_same(&self, table: &Table<'_>, group: &str, job: &Job) -> Result<()> {
        if !table.is_unused(group, job)? {
            return Ok(());
        }
        let run = self.next_run(&job.topic, job.key()).unwrap_or_else(|error| {
            // A master that is down must not keep a program from starting a series.
            self.warn(&error);
            None
        });
        let Some(run) = run.filter(|run| run.job.is_like(job)) else { return Ok(()) };
        // The table gets the run before the timer loses it. The lock keeps workers away meanwhile.
        let take_from_timer = || {
            if table.is_unused(group, job)? {
                let next_ms = job.recurrence.next_ms(run.due_ms, now_ms())?;
                table.define(group, job)?;
                table.begin(group, job, run.due_ms)?;
                if self.cancel_waiting_run(job) == Some(0) {
                    table.set_due(group, next_ms)?;
                }
            }
            Ok(())
        };
        let begin = Instant::now();
        while table.locked(group, take_from_timer)?.is_none() && table.is_unused(group, job)? {
            self.offsets.client.pause(begin)?;
        }
        Ok(())
    }

    /// Removes the run of a series from the timer. Returns how many there were, if that is known.
    pub(super) fn cancel_waiting_run(&self, job: &Job) -> Option<u64> {
        let topic = &*job.topic;
        let key = job.key();
        let cancelled = self.timers().cancel(topic, key, &|it| is_run_of(it, topic, key));
        if let Err(error) = &cancelled {
            tracing::warn!(%error, topic, key, "the next run of a series may be delivered twice");
        }
        cancelled.ok()
    }

    /// Continues the series of a message, if it is the last run that a directory had scheduled.
    /// Call this before the run can be acknowledged.
    pub(in crate::cluster) fn take_over(&self, message: &MessageView) {
        if let Some(run) = Run::delivered_by_broker(&message.record()) {
            self.state.lock().unsaved.push(run);
            self.save_delivered().unwrap_or_else(|error| self.warn(&error));
        }
    }

    pub(super) fn save_delivered(&self) -> Result<()> {
        let next = || self.state.lock().unsaved.pop();
        while let Some(run) = next() {
            self.continue_after(&run).inspect_err(|_| self.state.lock().unsaved.insert(0, run))?;
        }
        Ok(())
    }

    /// Continues the listed series of the consumed topics whose runs are due. No worker may ever
    /// get such a run, because of its filter or its start.
    pub(super) fn continue_listed(&self) {
        let looks = self.state.lock().control_due_ms.clone();
        for (topic, _) in looks.into_iter().filter(|(_, due_ms)| *due_ms <= now_ms()) {
            let next_ms = self.continue_listed_in(&topic).unwrap_or_else(|error| {
                tracing::debug!(%error, topic, "cannot look for series from before a handover");
                now_ms() + RECHECK_MS
            });
            if let Some(due_ms) = self.state.lock().control_due_ms.get_mut(&topic) {
                *due_ms = next_ms;
            }
        }
    }

    /// Returns when the next listed run of the topic is due.
    fn continue_listed_in(&self, topic: &str) -> Result<i64> {
        let mut next_ms = i64::MAX;
        for broker in self.offsets.queues.brokers_of(topic)? {
            if broker.is_down() {
                next_ms = next_ms.min(now_ms() + RECHECK_MS);
                continue;
            }
            for (key, control) in self.control_records(&broker, &key_of_all_series(topic))? {
                let is_kept = self.state.lock().kept.contains_key(&group_of(topic, &key));
                if is_kept || self.signal.is_stopped() {
                    continue;
                }
                match self.listed_run(&broker, topic, &control)? {
                    Some(run) if run.due_ms <= now_ms() => self.continue_after(&run)?,
                    Some(run) => next_ms = next_ms.min(run.due_ms.max(now_ms() + RECHECK_MS)),
                    None => {}
                }
            }
        }
        Ok(next_ms)
    }

    /// Stores the series of a run that the broker delivers, with the time of the run after it.
    fn continue_after(&self, Run { job, due_ms, framework }: &Run) -> Result<()> {
        if framework.is_some() {
            return Ok(());
        }
        let group = group_of(&job.topic, job.key());
        let table = self.ensure_table()?;
        let _changing = self.changing.lock();
        let save = || {
            // A program may have replaced or cancelled the series since.
            if table.is_unused(&group, job)? {
                table.define(&group, job)?;
                table.begin(&group, job, job.recurrence.next_ms(*due_ms, now_ms())?)?;
            }
            Ok(())
        };
        if table.is_unused(&group, job)? && table.locked(&group, save)?.is_none() {
            let what = format!("another program is changing a series of {}", job.topic);
            return Err(Error::new(Status::BrokerUnavailable, what));
        }
        self.state.lock().listed_at = None;
        Ok(())
    }
}
