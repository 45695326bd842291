//! Runs a plan on a store and on the model. The other files add the operations to [`Run`].

use std::ops::Range;

use super::failure::Checked;
use super::generate::plan_of;
use super::history::History;
use super::machine::Machine;
use super::model::{Event, Wait, Waiting, Window};
use super::plan::{Op, Setup};
use super::seeds::{Plan, Simulation};
use crate::files::clock::Clock;
use crate::tests::scene::SEGMENT;
use crate::{MessageView, Store, StoreOptions};

pub(super) struct Run {
    /// `None` while no process has the store. It is dropped before its directory.
    pub(super) store: Option<Store>,
    pub(super) machine: Machine,
    pub(super) setup: Setup,
    pub(super) model: History,
    /// The end of the part of the log whose deliveries the model has.
    pub(super) observed: u64,
    /// The end of the part of the log that calls have promised to be durable.
    pub(super) promised: u64,
    /// The properties of the job that a group received last.
    pub(super) received: Vec<(String, String)>,
    pub(super) has_priority_topic: bool,
    serial: u64,
}

impl Simulation for Setup {
    type Op = Op;

    fn plan_of(seed: u64) -> Plan<Self> {
        plan_of(seed)
    }

    fn run(self, ops: &[Op], step: &mut usize) -> Checked {
        let mut run = Run::new(self, ops)?;
        for (index, op) in ops.iter().enumerate() {
            *step = index;
            run.apply(*op)?;
        }
        Ok(run.store().close()?)
    }

    fn simpler(self) -> Vec<Self> {
        self.simpler()
    }

    fn simpler_ops(op: Op) -> Vec<Op> {
        op.simpler()
    }
}

/// The label of the job in a record.
pub(super) fn label_of(message: &MessageView) -> String {
    let label = message.body().split(|byte| *byte == b' ').next().unwrap_or_default();
    String::from_utf8_lossy(label).into_owned()
}

impl Run {
    fn new(setup: Setup, ops: &[Op]) -> Checked<Self> {
        let options = StoreOptions {
            dedup_window_ms: setup.dedup_window.ms().unsigned_abs(),
            max_total_bytes: setup.max_files * SEGMENT,
            file_reserved_time_hours: setup.reserved_hours,
            ..Machine::options()
        };
        let reboots = ops.iter().any(|op| matches!(op, Op::Restart(stop) if stop.reboots));
        let machine = Machine::new(options, reboots);
        Ok(Self {
            store: Some(machine.open()?),
            machine,
            setup,
            model: History::default(),
            observed: 0,
            promised: 0,
            received: Vec::new(),
            has_priority_topic: false,
            serial: 0,
        })
    }

    fn apply(&mut self, op: Op) -> Checked {
        match op {
            Op::Append(job) => self.append(job)?,
            Op::Burst(count, job) => (0..count).try_for_each(|_| self.append(job))?,
            Op::Fill(count) => (0..count).try_for_each(|_| self.fill())?,
            Op::Every(series) => self.every(series)?,
            Op::Cancel(topic, key) => self.cancel_by_key(topic, key)?,
            Op::CancelId(nth) => self.cancel_by_id(nth, true)?,
            Op::CancelIdElsewhere(nth) => self.cancel_by_id(nth, false)?,
            Op::CancelRun(nth) => self.cancel_listed_run(nth)?,
            Op::Begin(topic, level) => self.begin(topic, level)?,
            Op::Commit(nth) => self.end_transaction(nth, true)?,
            Op::Rollback(nth) => self.end_transaction(nth, false)?,
            Op::Work(group, most, fails) => self.work(group, most, fails)?,
            Op::RetryDead(group) => self.retry_dead_letters(group)?,
            Op::CommitOffset(topic, queue) => self.commit_offset(topic, queue)?,
            Op::Wait(span) => self.wait(span.ms())?,
            Op::WaitForNext => self.wait_for_next()?,
            Op::Freeze(span) => self.machine.clock.advance(span.ms()),
            Op::Step => drop(self.deliver_once()?),
            Op::SetClock(by) => {
                self.machine.clock.set_by(by.ms());
                self.model.note(Event::ClockSet { by_ms: by.ms(), is_known: true });
            }
            Op::Retain(rule) => self.retain(rule)?,
            Op::Flush => {
                self.store().flush()?;
                self.promised = self.end();
            }
            Op::SyncQueues => {
                self.store().flush_queues().and(self.store().save_jobs().map(drop))?
            }
            Op::SaveOffsets => {
                self.store().persist_offsets()?;
                self.model.save_offsets();
            }
            Op::List => self.check_store_lists()?,
            Op::Read => {
                self.store().dispatch_all()?;
                self.check_reader_lists()?;
            }
            Op::Backup => self.machine.back_up()?,
            Op::Restart(stop) => self.restart(stop)?,
        }
        if !self.setup.dispatches_late {
            self.store().dispatch_all()?;
        }
        self.observe()
    }

    pub(super) fn store(&self) -> &Store {
        self.store.as_ref().expect("the store is open")
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.machine.clock.wall_ms()
    }

    /// The end of the log.
    pub(super) fn end(&self) -> u64 {
        self.store().max_offset().get()
    }

    /// Makes a call. Returns its result, and the part of the log that it has appended.
    pub(super) fn call<T>(
        &self,
        call: impl FnOnce(&Store) -> crate::Result<T>,
    ) -> Checked<(T, Range<u64>)> {
        let start = self.end();
        Ok((call(self.store())?, start..self.end()))
    }

    pub(super) fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// A job with a new label that begins to wait now.
    pub(super) fn new_job(&mut self, topic: &str, wait: Wait) -> Waiting {
        let serial = self.next_serial();
        let delay_ms = if let Wait::Delay(span) | Wait::Level(span) = wait { span.ms() } else { 0 };
        Waiting {
            serial,
            label: format!("job-{serial}"),
            topic: topic.to_owned(),
            queue: None,
            attempts: 0,
            priority: 0,
            keys: Vec::new(),
            wait,
            due: Window::at(self.now_ms() + delay_ms),
            expires: None,
            is_of_boot: true,
            has_successor: false,
        }
    }
}
