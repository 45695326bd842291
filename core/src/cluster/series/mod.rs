//! Recurring jobs, which brokers do not have.
//!
//! A broker stores each series, in the [`Table`]. Each process keeps those of the topics that it
//! consumes, and those for which it has called `every`. When a run is due, the one that gets the
//! lock appends it, unless the key index has it already.

mod handed_over;
mod job;
mod table;

use std::sync::Arc;
use std::time::{Duration, Instant};

use job::{Job, Run};
use table::{CANCELLED, Table, group_of};

use super::client::{now_ms, once_stored};
use super::offsets::Offsets;
use super::producer::Producer;
use super::queues::SERIES_TOPIC;
use crate::backend::WarningLimit;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::delay::Recurrence;
use crate::runtime::error::{Error, Result, unsupported};
use crate::runtime::service::{Signal, Wake};
use crate::sys::sync::Mutex;
use crate::types::message::{Due, Message};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// The longest sleep, after which the thread reads the clock again, and the pause after an error.
const PAUSE: Duration = Duration::from_millis(500);
/// How often a worker looks for new series of its topics.
const LIST_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Series {
    producer: Arc<Producer>,
    offsets: Offsets,
    state: Mutex<State>,
    /// Lets the threads of this client define and cancel series one at a time.
    changing: Mutex<()>,
    signal: Arc<Signal>,
    warnings: WarningLimit,
}

#[derive(Debug, Default)]
struct State {
    /// By the name of their group.
    kept: OrderedMap<String, Kept>,
    /// The groups of the series that this process leaves to others.
    left: OrderedSet<String>,
    /// The number of consumers of each topic.
    consumed: OrderedMap<String, usize>,
    listed_at: Option<Instant>,
    /// Delivered runs from before a handover whose series are not in the table yet.
    unsaved: Vec<Run>,
    /// For each consumed topic, when to read the control records of `handover`.
    control_due_ms: OrderedMap<String, i64>,
}

#[derive(Debug, Clone)]
struct Kept {
    job: Arc<Job>,
    due_ms: i64,
    /// Whether this process has called `every` for it.
    is_own: bool,
}

impl Series {
    pub(super) fn new(producer: &Arc<Producer>, offsets: &Offsets) -> Arc<Self> {
        let producer = Arc::clone(producer);
        let offsets = offsets.clone();
        let state = Default::default();
        let changing = Default::default();
        let signal = Default::default();
        let warnings = WarningLimit::default();
        Arc::new(Self { producer, offsets, state, changing, signal, warnings })
    }

    pub(super) fn every(
        self: &Arc<Self>,
        recurrence: &Recurrence,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        let client = &self.offsets.client;
        client.check()?;
        if message.due != Due::Now || message.delay_level > 0 || message.unique_key.is_some() {
            let what =
                "a recurring message cannot have delay, deliver_at, delay_level or unique_key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        if message.no_overlap {
            return Err(unsupported("every with no_overlap"));
        }
        let job = Arc::new(Job::new(&recurrence.text, key, message)?);
        let first_ms = job.recurrence.next_ms(now_ms(), now_ms())?;
        job.with_message(None, |run| {
            self.producer.encoder.message(client, run, &[])?;
            self.producer.target_of(run)
        })?;
        let group = group_of(message.topic, key);
        let table = self.ensure_table()?;
        let changing = self.changing.lock();
        self.continue_same(&table, &group, &job)?;
        let due_ms = table.due_of_same(&group, &job)?;
        table.define(&group, &job)?;
        let is_repeated = due_ms.is_some();
        let due_ms = match due_ms {
            Some(due_ms) => table.set_fingerprint(&group, job.fingerprint).map(|()| due_ms)?,
            None => {
                self.cancel_waiting_run(&job);
                table.begin(&group, &job, first_ms)?
            }
        };
        self.state.lock().left.remove(&group);
        self.state.lock().kept.insert(group, Kept { job, due_ms, is_own: true });
        drop(changing);
        self.start().map(|()| AppendResult { is_repeated, ..AppendResult::NOWHERE })
    }

    /// Stops keeping a series in this process, until the next call of `every` for it.
    pub(super) fn leave(&self, topic: &str, key: &str) -> Result<()> {
        self.offsets.client.check()?;
        let group = group_of(topic, key);
        let mut state = self.state.lock();
        state.kept.remove(&group);
        state.left.insert(group);
        Ok(())
    }

    /// Ends a series in all processes. Returns whether there was one.
    pub(super) fn cancel(&self, topic: &str, key: &str) -> Result<bool> {
        let group = group_of(topic, key);
        let fingerprint =
            self.table()?.map(|it| it.progress(&group)).transpose()?.and_then(|it| it.0);
        if fingerprint == Some(CANCELLED)
            || fingerprint.is_none() && !self.lacks_offsets(topic, key)?
        {
            return Ok(false);
        }
        let table = self.ensure_table()?;
        let _changing = self.changing.lock();
        table.cancel(topic, &group)?;
        self.state.lock().kept.remove(&group);
        Ok(true)
    }

    /// Whether there is a series without offsets: the broker has lost them in a crash, or no worker
    /// has taken the series over after a handover.
    fn lacks_offsets(&self, topic: &str, key: &str) -> Result<bool> {
        let group = group_of(topic, key);
        let listed = self.table()?.map(|table| table.list(topic));
        if listed.transpose()?.iter().flatten().any(|(other, _)| *other == group) {
            return Ok(true);
        }
        Ok(self.handed_over_run(topic, key)?.is_some())
    }

    /// From now on, this process keeps the series of these topics.
    pub(super) fn add_consumer<'t>(
        self: &Arc<Self>,
        topics: impl Iterator<Item = &'t String>,
    ) -> Result<()> {
        let mut state = self.state.lock();
        for topic in topics {
            if !state.consumed.contains_key(topic) {
                state.listed_at = None;
                state.control_due_ms.insert(topic.clone(), 0);
            }
            *state.consumed.entry(topic.clone()).or_default() += 1;
        }
        drop(state);
        self.start()
    }

    pub(super) fn remove_consumer<'t>(&self, topics: impl Iterator<Item = &'t String>) {
        let State { kept, consumed, control_due_ms, .. } = &mut *self.state.lock();
        for topic in topics {
            if let Some(count) = consumed.get_mut(topic) {
                *count -= 1;
            }
        }
        consumed.retain(|_, count| *count > 0);
        control_due_ms.retain(|topic, _| consumed.contains_key(topic));
        kept.retain(|_, it| it.is_own || consumed.contains_key(&it.job.topic));
    }

    fn start(self: &Arc<Self>) -> Result<()> {
        let own = Arc::clone(self);
        self.offsets.client.spawn("cairn-series", &self.signal, move |signal| own.keep(signal))?;
        self.signal.wakeup();
        Ok(())
    }

    /// Waits for a run that has begun. If it were cut off, other processes would wait a minute for
    /// its lock.
    pub(super) fn close(&self) {
        self.offsets.client.join(&self.signal);
    }

    /// `None` if no program has ever had a series in this cluster.
    fn table(&self) -> Result<Option<Table<'_>>> {
        let route = self.offsets.client.route(SERIES_TOPIC)?;
        route.map(|route| Table::new(&self.offsets, &route)).transpose()
    }

    fn ensure_table(&self) -> Result<Table<'_>> {
        Table::new(&self.offsets, &*self.offsets.client.ensure_topic(SERIES_TOPIC)?)
    }

    fn warn(&self, error: &Error) {
        if self.warnings.allows() {
            tracing::warn!(%error, "recurring jobs can be late");
        }
    }

    fn keep(&self, signal: &Signal) {
        let mut pause = Duration::ZERO;
        while signal.wait(Some(pause)) != Wake::Stopped {
            for error in [self.save_delivered().err(), self.list().err()].iter().flatten() {
                self.warn(error);
            }
            self.continue_listed();
            let kept = self.state.lock().kept.clone();
            pause = PAUSE;
            for (group, Kept { job, due_ms, .. }) in kept {
                let left_ms = due_ms.saturating_sub(now_ms());
                if signal.is_stopped() || is_ahead(&job, due_ms) {
                    pause = pause.min(Duration::from_millis(left_ms.max(0).cast_unsigned()));
                    continue;
                }
                let next = self.run(&group, &job).unwrap_or_else(|error| {
                    self.warn(&error);
                    Some(due_ms)
                });
                // The program may have replaced the job meanwhile.
                self.state.lock().kept.retain(|_, it| {
                    !Arc::ptr_eq(&it.job, &job) || next.map(|next| it.due_ms = next).is_some()
                });
            }
        }
    }

    /// Reads the new and the changed series of the consumed topics, if it is time for that.
    fn list(&self) -> Result<()> {
        let mut state = self.state.lock();
        if state.consumed.is_empty() || state.listed_at.is_some_and(|at| at.elapsed() < LIST_EVERY)
        {
            return Ok(());
        }
        state.listed_at = Some(Instant::now());
        let topics: Vec<_> = state.consumed.keys().cloned().collect();
        drop(state);
        let Some(table) = self.table()?.filter(|table| !table.is_down()) else { return Ok(()) };
        for topic in topics {
            for (group, listed) in table.list(&topic)? {
                let known = self.state.lock().kept.get(&group).map(|it| it.job.fingerprint);
                if known != Some(listed)
                    && let Some(job) = table.job(&group)?.filter(|it| Some(it.fingerprint) != known)
                    && let State { kept, consumed, left, .. } = &mut *self.state.lock()
                    && !left.contains(&group)
                    && consumed.contains_key(&topic)
                    && kept.get(&group).map(|it| it.job.fingerprint) == known
                {
                    kept.insert(group, Kept { job: Arc::new(job), due_ms: 0, is_own: false });
                }
            }
        }
        Ok(())
    }

    /// Appends a run if it is due. Returns when to look again, or `None` if the series has ended.
    fn run(&self, group: &str, job: &Job) -> Result<Option<i64>> {
        let Some(table) = self.table()? else { return Ok(None) };
        if table.is_down() {
            let what = format!("the master of {SERIES_TOPIC} is down");
            return Err(Error::new(Status::BrokerUnavailable, what));
        }
        let due = || {
            table.progress(group).map(|it| if it.0 == Some(job.fingerprint) { it.1 } else { None })
        };
        if let Some(due_ms) = due()?.filter(|due_ms| is_ahead(job, *due_ms)) {
            return Ok(Some(due_ms));
        }
        let next = table.locked(group, || {
            if table.job(group)?.is_none_or(|stored| stored.fingerprint != job.fingerprint) {
                return Ok(None);
            }
            let next = match due()?.filter(|due_ms| !job.recurrence.is_too_late(*due_ms, now_ms()))
            {
                Some(due_ms) if due_ms > now_ms() => Ok(due_ms),
                Some(due_ms) => {
                    self.append(job, due_ms)?;
                    table.set_due(group, job.recurrence.next_ms(due_ms, now_ms())?)
                }
                // The broker was killed before it had saved the time, or a clock was wrong.
                None => table.begin(group, job, job.recurrence.next_ms(now_ms(), now_ms())?),
            };
            next.map(Some)
        });
        next.map(|next| next.unwrap_or(Some(0)))
    }

    /// The run can be stored already: a process or a broker has died before the next time was
    /// saved, or an answer was lost.
    fn append(&self, job: &Job, due_ms: i64) -> Result<()> {
        let key = job.key_of_run(due_ms);
        let (run, target) = job.with_message(key.as_deref(), |run| self.producer.prepare(run))?;
        let broker = Arc::clone(&target.queue.broker);
        if broker.is_down() {
            let what = format!("the broker {} of the topic {} is down", broker.name, job.topic);
            return Err(Error::new(Status::BrokerUnavailable, what));
        }
        let search = |key| self.offsets.queues.search(&broker, &job.topic, key, 0, i64::MAX);
        match key.as_deref().map(search) {
            Some(Ok(found)) if !found.messages.is_empty() => return Ok(()),
            // A producer may lack the right to search.
            Some(Err(error)) if error.status() != Status::PermissionDenied => return Err(error),
            _ => {}
        }
        once_stored(self.producer.append(run, target)).map(drop)
    }
}

fn is_ahead(job: &Job, due_ms: i64) -> bool {
    due_ms > now_ms() && !job.recurrence.is_too_late(due_ms, now_ms())
}
