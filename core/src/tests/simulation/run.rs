//! Runs a plan on a store and on the model. The other files add the operations to [`Run`].

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use super::broadcast::Subscriber;
use super::failover::Client;
use super::failure::Checked;
use super::ids::UsedIds;
use super::invisible::Transcript;
use super::machine::Machine;
use super::model::Model;
use super::orderly::Pause;
use super::plan::{Op, Profile, Setup, WORKERS};
use crate::files::clock::Clock;
use crate::replication::ManualSlave;
use crate::tests::scene::SEGMENT;
use crate::{Consumer, Delivery, Store, StoreOptions};

/// A delivery that a worker has not answered.
pub(super) struct Held {
    pub(super) worker: usize,
    /// An index of [`Model::attempts`].
    pub(super) attempt: usize,
    pub(super) delivery: Delivery,
    /// Whether the attempt was delivered again since.
    pub(super) is_late: bool,
    pub(super) is_extended: bool,
    /// While its lease is kept, the [`Time::elapsed_ms`](super::time::Time) of its delivery.
    pub(super) kept_since_ms: Option<i64>,
    /// For a listener, the [`Time::elapsed_ms`](super::time::Time) at which the attempt fails.
    pub(super) fails_at_ms: i64,
}

pub(super) struct Run {
    pub(super) held: Vec<Held>,
    pub(super) workers: [Option<Consumer>; WORKERS],
    /// Whether each worker keeps the leases of the jobs that it works on.
    pub(super) keeps: [bool; WORKERS],
    pub(super) excused_kills: usize,
    pub(super) subscriber: Option<Subscriber>,
    /// Whether the topics have ever had a subscriber.
    pub(super) has_broadcast: bool,
    pub(super) pauses: Vec<Pause>,
    /// The paused groups, each with a topic or for all.
    pub(super) paused: BTreeSet<(usize, Option<usize>)>,
    pub(super) slave: Option<ManualSlave>,
    /// `None` unless the store is shared.
    pub(super) client: Option<Client>,
    /// The process that writes. `None` while there is none. It is dropped before its directory.
    pub(super) store: Option<Rc<Store>>,
    pub(super) machine: Machine,
    pub(super) setup: Setup,
    pub(super) model: Model,
    /// The model at each earlier end of the log. Empty in a run without reboots.
    pub(super) history: Vec<(u64, Model)>,
    pub(super) used_ids: RefCell<UsedIds>,
    pub(super) transcript: Transcript,
    /// Without this, the run leaves out retention.
    pub(super) frees_files: bool,
    /// The end of the part of the log whose deliveries the model has.
    pub(super) observed: u64,
    /// The end of the part of the log that calls have promised to be durable.
    pub(super) promised: u64,
    /// Retention may have deleted unfinished jobs before this physical offset.
    pub(super) dropped_before: u64,
    /// The properties of the job that a worker received last.
    pub(super) received: Vec<(String, String)>,
    pub(super) has_priority_topic: bool,
    /// Whether the disk is too full for new jobs.
    pub(super) is_full: bool,
    /// Until then a poll may find nothing, so that a suspect can run alone.
    pub(super) drains_until_ms: i64,
    serial: u64,
}

/// No run lasts so long.
pub(super) const NO_AGE_HOURS: u64 = 100_000;

impl Setup {
    fn store_options(self) -> Checked<StoreOptions> {
        let mut options = Machine::options().with(|it| {
            it.max_total_bytes = self.max_files * SEGMENT;
            it.dedup_window_ms = self.dedup_window.ms().unsigned_abs();
            // With a size, no age is the default.
            if self.reserved_hours != NO_AGE_HOURS || self.max_files == 0 {
                it.file_reserved_time_hours = self.reserved_hours;
            }
            it.keep_unconsumed_hours = self.keep_unconsumed_hours;
            it.keep_dead_letters_hours = self.keep_dead_letters_hours;
        });
        options.set("shared", &self.is_shared.to_string())?;
        options.set("flush_mode", if self.is_sync { "sync" } else { "async" })?;
        match self.profile {
            Profile::Preset => options.set("preset", "jobs")?,
            Profile::RuleJobs => options.set("retention_rule", "jobs")?,
            Profile::Log => {}
        }
        Ok(options)
    }
}

impl Run {
    /// Applies the operations to a new store. Keeps the index of the present one in `step`.
    pub(super) fn all(
        setup: Setup,
        ops: &[Op],
        frees_files: bool,
        step: &mut usize,
    ) -> Checked<Transcript> {
        let mut run = Self::new(setup, ops, frees_files)?;
        // Jitter is random.
        run.transcript.is_open =
            setup.runs_twice && setup.keeps_jobs() && setup.jitter_percent == 0;
        for (index, op) in ops.iter().enumerate() {
            *step = index;
            run.transcript.step = index;
            let loses_answer = index > 0 && ops[index - 1] == Op::LoseAnswer;
            run.apply(*op, loses_answer)?;
            run.remember_answers(*op)?;
        }
        run.close_client()?;
        run.store().close()?;
        Ok(run.transcript)
    }

    fn new(setup: Setup, ops: &[Op], frees_files: bool) -> Checked<Self> {
        let reboots = ops.iter().any(|op| matches!(op, Op::Restart(stop) if stop.reboots));
        let machine = Machine::new(setup.store_options()?, reboots);
        let mut run = Self {
            held: Vec::new(),
            workers: Default::default(),
            keeps: [false; WORKERS],
            excused_kills: 0,
            subscriber: None,
            has_broadcast: false,
            pauses: Vec::new(),
            paused: BTreeSet::new(),
            slave: None,
            client: None,
            store: None,
            machine,
            setup,
            model: Model::default(),
            history: reboots.then(Default::default).into_iter().collect(),
            used_ids: RefCell::default(),
            transcript: Transcript::default(),
            frees_files,
            observed: 0,
            promised: 0,
            dropped_before: 0,
            received: Vec::new(),
            has_priority_topic: false,
            is_full: false,
            drains_until_ms: 0,
            serial: 0,
        };
        run.model.time.now_ms = run.machine.clock.wall_ms();
        run.open()?;
        if setup.has_orderly {
            run.join(0)?;
        }
        Ok(run)
    }

    /// Opens the store in all its processes.
    pub(super) fn open(&mut self) -> Checked {
        self.store = Some(Rc::new(self.machine.open()?));
        self.open_client(true)
    }

    fn apply(&mut self, op: Op, loses_answer: bool) -> Checked {
        let callers = self.wait_for_results(op, loses_answer);
        if loses_answer {
            self.lose_answer_to(op);
        }
        match op {
            Op::Append(job) => self.burst(1, job)?,
            Op::Burst(count, job) => self.burst(count, job)?,
            Op::Fill(count) => self.fill(count)?,
            Op::Every(series) => self.every(series)?,
            Op::Begin(topic, level) => self.begin(topic, level)?,
            Op::Commit(nth) => self.end_transaction(nth, true)?,
            Op::Rollback(nth) => self.end_transaction(nth, false)?,
            Op::Poll(worker, max) => drop(self.poll(worker, max)?),
            Op::Reply(nth, answer) => self.reply(nth, answer)?,
            Op::KillInReply(nth, answer, readings) => self.kill_in_reply(nth, answer, readings)?,
            Op::Work(worker, answer) => self.work(worker, answer)?,
            Op::Leave(worker) => self.leave(worker),
            Op::ChangeFilter(worker, tag) => self.change_filter(worker, tag)?,
            Op::Narrow(group, nth, tag) => self.narrow(group, nth, tag)?,
            Op::Cancel(topic, key) => self.cancel_by_key(topic, key)?,
            Op::CancelId(nth) => self.cancel_by_id(nth, true)?,
            Op::CancelIdElsewhere(nth) => self.cancel_by_id(nth, false)?,
            Op::CancelRun(nth) => self.cancel_listed_run(nth)?,
            Op::CancelReady(topic, key) => self.cancel_ready_by_key(topic, key)?,
            Op::CancelReadyId(nth) => self.cancel_ready_by_id(nth, true)?,
            Op::CancelJob(nth) => self.cancel_ready_by_id(nth, false)?,
            Op::Pause(group, nth) => self.set_paused(group, nth, true)?,
            Op::Resume(group, nth) => self.set_paused(group, nth, false)?,
            Op::RunNow(nth) => self.run_now(nth)?,
            Op::RetryJobs(group, nth, set, key) => self.retry_jobs(group, nth, set, key)?,
            Op::DeleteJobs(group, nth, set, key) => self.delete_jobs(group, nth, set, key)?,
            Op::RunSeries => self.run_series()?,
            Op::SkipRun(nth) => self.skip_run(nth)?,
            Op::SteerWithoutSpace(group, first) => self.steer_without_space(group, first)?,
            Op::SteerAgain(group) => self.steer_again(group)?,
            Op::Hang(group, threads) => self.hang(group, threads)?,
            Op::Unsubscribe(group, nth) => self.unsubscribe(group, nth)?,
            Op::RetryDead(nth) => self.end_dead_letter(nth, true)?,
            Op::DeleteDead(nth) => self.end_dead_letter(nth, false)?,
            Op::RetryAllDead(group) => self.retry_dead_letters(group, None, None)?,
            Op::Alert => self.alert()?,
            Op::CommitOffset(group, topic, queue) => self.commit_offset(group, topic, queue)?,
            Op::Purge(topic) => self.purge(topic)?,
            Op::DeleteTopic(topic) => self.delete_topic(topic)?,
            Op::Wait(span) => self.wait(span.ms())?,
            Op::WaitForNext => self.wait_for_next()?,
            Op::Freeze(span) => self.pass(span.ms()),
            Op::Step => drop(self.deliver_once()?),
            Op::SetClock(by) => {
                self.machine.clock.set_by(by.ms());
                self.model.time.set_clock(by.ms(), false);
            }
            Op::SetFull(is_full) => {
                self.machine.set_full(self.store(), is_full);
                self.is_full = is_full;
            }
            Op::Retain(rule) => self.retain(rule)?,
            Op::Tidy => self.tidy()?,
            Op::Flush => {
                self.store().flush()?;
                self.promised = self.end();
            }
            Op::SyncQueues => {
                self.store().flush_queues().and(self.store().save_jobs().map(drop))?;
            }
            Op::SaveOffsets => {
                self.store().persist_offsets()?;
                self.model.save();
            }
            Op::List => self.check_store_lists()?,
            Op::Read => {
                self.store().dispatch_all()?;
                self.check_reader_lists()?;
            }
            Op::Compare => self.compare()?,
            Op::Audit => self.audit()?,
            Op::Regroup(group) => self.regroup(group)?,
            Op::Succeed(group, leaving, moves) => self.succeed(group, leaving, moves)?,
            Op::Broadcast => self.broadcast()?,
            Op::Skip(group) => self.skip(group)?,
            Op::Drain => self.drain()?,
            Op::Backup => self.machine.back_up()?,
            Op::RestoreBackup => self.restore_backup()?,
            Op::Restart(stop) => self.restart(stop)?,
            Op::Failover => self.end_leader(),
            Op::LoseAnswer => {}
            Op::Copy(percent) => self.copy_to_slave(percent)?,
            Op::Follow => self.follow_master()?,
            Op::Promote => self.promote()?,
            Op::Lag(lagging, phase, steps) => self.lag(lagging, phase, steps)?,
        }
        self.end_failover()?;
        self.time_out_listeners()?;
        if !self.setup.dispatches_late {
            self.store().dispatch_all()?;
        }
        self.observe()?;
        self.end_step();
        self.check_topics()?;
        self.check_callers(callers)?;
        if self.setup.always_compares { self.compare() } else { Ok(()) }
    }

    /// Call this whenever the model has all effects of a call.
    pub(super) fn end_step(&mut self) {
        self.model.mark_expired();
        self.model.forget_unowned();
        self.model.mark_finished_jobs();
        self.model.free_keys_of_cancelled();
        let end = self.end();
        if !self.history.is_empty() {
            self.history.pop_if(|(last, _)| *last == end);
            self.history.push((end, self.model.clone()));
        }
    }

    /// The process that writes.
    pub(super) fn store(&self) -> &Store {
        let successor = self.client.as_ref().and_then(Client::as_leader);
        successor.or(self.store.as_deref()).expect("the store is open")
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.model.time.now_ms
    }

    pub(super) fn pass(&mut self, ms: i64) {
        self.machine.clock.advance(ms);
        self.model.pass(ms);
    }

    /// The beginning of the log. A shared store shows it only a second after a round of retention.
    pub(super) fn start(&self) -> u64 {
        self.store().master_parts().log.min_offset()
    }

    /// The end of the log.
    pub(super) fn end(&self) -> u64 {
        self.store().max_offset().get()
    }

    pub(super) fn new_label(&mut self) -> String {
        self.serial += 1;
        format!("job-{}", self.serial)
    }
}
