//! The messages that a consumer has taken, until their brokers know what has become of them.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use crate::cluster::client::Peer;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::{Failure, LONG_JOB, Reason, Window};
use crate::runtime::error::Error;

/// The revive queue in the handle of a message from an orderly queue.
const ORDERLY_REVIVE_QUEUE: i64 = 999;

/// What identifies one delivery to its broker. Each renewal replaces it.
#[derive(Debug, Clone)]
pub(super) struct Handle {
    pub(super) broker: Arc<Peer>,
    /// The topic in which the record is. This can be a retry topic of the broker.
    pub(super) topic: Arc<str>,
    pub(super) queue_id: i32,
    pub(super) offset: u64,
    /// The first offset of the POP in this queue.
    pub(super) start: u64,
    pub(super) pop_time_ms: i64,
    pub(super) invisible_ms: i64,
    pub(super) revive_queue: i64,
}

impl Handle {
    pub(super) fn is_orderly(&self) -> bool {
        self.revive_queue == ORDERLY_REVIVE_QUEUE
    }
}

/// A message as the program sees it, with what the consumer knows beside.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub(super) message: MessageView,
    /// The topic whose subscribers get its retries.
    pub(super) topic: Arc<str>,
    /// Its failed attempts.
    pub(super) attempts: i32,
    /// How often a lease of it has ended without an answer.
    pub(super) crashes: i32,
    /// How often it was the oldest job of a consumer that closed.
    pub(super) closes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// The program has it.
    Held,
    /// The program has ended the attempt, and has left the copy to the consumer's thread.
    Deferred,
    /// A thread appends its copy.
    Copying,
    /// The broker is to forget it.
    Acknowledged,
    /// The broker is to deliver it again after this time.
    Hidden(Duration),
    /// It is in an orderly queue, and the consumer delivers it again at this time.
    Snoozed(Instant),
}

/// What counts for a job that is given back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Blame {
    Nothing,
    Close,
    Crash,
}

/// The end of an attempt that does not finish its job.
#[derive(Debug, Clone)]
pub(super) enum Ending {
    Failed(Failure, Reason),
    Snoozed(Duration),
    GivenBack(Blame),
    /// The program has not got the job, because it is not in the retry queue for its topic.
    Misplaced,
}

#[derive(Debug)]
pub(super) struct Lease {
    pub(super) handle: Handle,
    pub(super) job: Job,
    pub(super) state: State,
    /// Until this time, the broker certainly hides the message.
    pub(super) ends: Instant,
    /// The end of its visibility timeout.
    pub(super) due: Option<Instant>,
    /// What `due` becomes when the job is no longer being worked on.
    pub(super) due_unless_kept: Option<Instant>,
    /// When the program got it. `None` after a warning has said that it runs for long.
    pub(super) since: Option<Instant>,
    /// An ending that the consumer's thread is to carry out, and when.
    pub(super) owed: Option<(Ending, Instant)>,
    /// Such a lease is not renewed, so that its job is redelivered in any case.
    pub(super) has_failed_to_end: bool,
}

impl Lease {
    /// Whether the broker is to keep hiding the message.
    pub(super) fn is_running(&self) -> bool {
        matches!(self.state, State::Held | State::Deferred | State::Copying | State::Snoozed(_))
    }
}

#[derive(Debug, Default)]
pub(super) struct Leases {
    pub(super) all: HashMap<u64, Lease>,
    /// Whether jobs have no visibility timeout while they are being worked on.
    pub(super) keeps: bool,
    /// The leases whose end is not sent yet, in the order in which they ended.
    pub(super) ended: OrderedMap<u64, u64>,
    ends: u64,
    /// The snoozed leases, in the order in which they are due.
    snoozed: OrderedSet<(Instant, u64)>,
    /// When a lease must next be renewed, or times out.
    pub(super) next_look: Option<Instant>,
    /// How many messages the POPs in flight may bring.
    pub(super) reserved: usize,
    /// For `max_per_second`.
    pub(super) window: Window,
    pub(super) last_error: Option<Error>,
    /// Whether a lease ran out before its acknowledgement could be sent.
    pub(super) has_lost_one: bool,
    /// For each broker, the last offset that was taken from each topic and queue.
    taken: HashMap<String, HashMap<(Arc<str>, i32), u64>>,
}

impl Leases {
    /// Notes a message that was taken. Returns whether it is the first of its broker, or its queue
    /// has gone back, as it does if the broker cannot store acknowledgements.
    pub(super) fn is_first_or_repeated(&mut self, handle: &Handle) -> bool {
        let queue = (Arc::clone(&handle.topic), handle.queue_id);
        let Some(queues) = self.taken.get_mut(&handle.broker.name) else {
            self.taken.insert(handle.broker.name.clone(), [(queue, handle.offset)].into());
            return true;
        };
        queues.insert(queue, handle.offset).is_some_and(|before| handle.offset <= before)
    }

    /// Returns the id of the lease, which no other consumer uses.
    pub(super) fn add(&mut self, mut lease: Lease, renew_at: Instant) -> u64 {
        static IDS: AtomicU64 = AtomicU64::new(0);
        let id = IDS.fetch_add(1, Ordering::Relaxed);
        lease.due_unless_kept = lease.due.take_if(|_| self.keeps);
        self.check_by(lease.due.map_or(renew_at, |due| due.min(renew_at)));
        self.all.insert(id, lease);
        id
    }

    pub(super) fn check_by(&mut self, time: Instant) {
        self.next_look = Some(self.next_look.map_or(time, |next| next.min(time)));
    }

    /// How many messages the program has.
    pub(super) fn held(&self) -> usize {
        self.all.len() - self.ended.len() - self.snoozed.len()
    }

    /// In the order of their delivery.
    pub(super) fn ids_in(&self, states: &[State]) -> Vec<u64> {
        let found = self.all.iter().filter(|(_, lease)| states.contains(&lease.state));
        let mut ids: Vec<_> = found.map(|(id, _)| *id).collect();
        ids.sort_unstable();
        ids
    }

    /// The lease, if the program has its message and no other consumer can have got it.
    pub(super) fn get_held(&mut self, id: u64) -> Option<&mut Lease> {
        self.get_in(id, State::Held)
    }

    pub(super) fn get_in(&mut self, id: u64, state: State) -> Option<&mut Lease> {
        self.all.get_mut(&id).filter(|it| it.state == state && it.ends > Instant::now())
    }

    /// Gives the kept leases their visibility timeout. Returns whether there were any.
    pub(super) fn end_keeping(&mut self) -> bool {
        let held = self.all.values_mut().filter(|lease| lease.state == State::Held);
        let dues = held.filter_map(|it| Some(*it.due.insert(it.due_unless_kept.take()?)));
        dues.min().inspect(|due| self.check_by(*due)).is_some()
    }

    /// The jobs without a time limit that have run for long, each only once.
    pub(super) fn take_long(&mut self, now: Instant) -> Vec<Job> {
        let held = self.all.values_mut().filter(|it| it.state == State::Held && it.due.is_none());
        let long =
            |it: &mut Lease| it.since.take_if(|at| *at + LONG_JOB <= now).map(|_| it.job.clone());
        held.filter_map(long).collect()
    }

    pub(super) fn extend(&mut self, id: u64, time: Duration) -> bool {
        if self.get_held(id).is_some() {
            self.keeps = false;
            self.end_keeping();
        }
        let Some(lease) = self.get_held(id) else { return false };
        lease.due = lease.due.and(Instant::now().checked_add(time));
        lease.due.into_iter().for_each(|due| self.check_by(due));
        true
    }

    /// Ends the attempt of the program. Leaves it to the thread to tell the broker.
    pub(super) fn end(&mut self, id: u64, state: State) {
        let Some(lease) = self.all.get_mut(&id) else { return };
        lease.state = state;
        if let State::Snoozed(until) = state {
            lease.due = None;
            self.snoozed.insert((until, id));
        } else {
            self.ends += 1;
            self.ended.insert(self.ends, id);
        }
    }

    /// Removes the leases that have run out before they were renewed.
    pub(super) fn remove_lapsed(&mut self, now: Instant) {
        let is_lapsed = |lease: &Lease| lease.is_running() && lease.ends <= now;
        self.has_lost_one |=
            self.all.values().any(|it| is_lapsed(it) && it.state == State::Deferred);
        self.all.retain(|_, lease| !is_lapsed(lease));
        self.snoozed.retain(|(_, id)| self.all.contains_key(id));
    }

    /// When the first snooze ends.
    pub(super) fn snoozed_until(&self) -> Option<Instant> {
        self.snoozed.first().map(|(until, _)| *until)
    }

    /// Removes a lease whose snooze has ended, so that it can get a new id.
    pub(super) fn take_snoozed(&mut self, now: Instant) -> Option<Lease> {
        self.snoozed_until().filter(|until| *until <= now)?;
        self.all.remove(&self.snoozed.pop_first()?.1).filter(|lease| lease.ends > now)
    }

    /// Leaves the rest of each snooze to the broker.
    pub(super) fn hide_snoozed(&mut self, now: Instant) {
        for (until, id) in std::mem::take(&mut self.snoozed) {
            self.end(id, State::Hidden(until.saturating_duration_since(now)));
        }
    }

    /// Stands for the leases that have ended so far.
    pub(super) fn mark(&self) -> u64 {
        self.ends
    }

    pub(super) fn is_sent_up_to(&self, mark: u64) -> bool {
        self.ended.first_key_value().is_none_or(|(first, _)| *first > mark)
    }
}
