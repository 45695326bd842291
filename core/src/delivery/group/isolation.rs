//! Lets a message that is suspected of killing its worker run alone in its process.
//!
//! A crash counts for all messages of the process, in any group. So after a few crashes a message
//! is a *suspect*: a process gets it only when it has no other message, and gets no other one
//! meanwhile. Only consumers with `max_crashes` take part.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::history::Crashes;

/// A message is a suspect after so many crashes. So one kill of a busy process slows nothing down.
const SUSPECT_AFTER: usize = 2;
/// For so long after a busy process has found a suspect, it gets no other message.
const DRAIN: Duration = Duration::from_secs(1);
/// When a member that was refused asks again. No event wakes it, because the cause can be in
/// another group.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// A member that is refused for so long logs why.
const LOG_AFTER: Duration = Duration::from_secs(5);

/// A time in which a member gets no message, because of a suspect.
#[derive(Debug)]
pub(super) struct Refusal {
    since: Instant,
    pub(super) asks_again: Instant,
    is_logged: bool,
}

impl Refusal {
    /// The refusal of a member that is refused now.
    pub(super) fn after(earlier: Option<Self>, now: Instant) -> Self {
        let (since, is_logged) = earlier.map_or((now, false), |it| (it.since, it.is_logged));
        Self { since, asks_again: now + ASK_AGAIN, is_logged }
    }

    /// True only once, and only right after the member was refused.
    pub(super) fn must_be_logged(&mut self, now: Instant) -> bool {
        (self.since + LOG_AFTER..self.asks_again).contains(&now)
            && !std::mem::replace(&mut self.is_logged, true)
    }
}

/// How a member counts crashes.
#[derive(Debug, Clone)]
pub(super) struct CrashLimit {
    /// At least 2.
    pub(super) most: usize,
    pub(super) process: Arc<Process>,
}

impl CrashLimit {
    /// A message that has reached the limit is no suspect, because it does not run.
    pub(super) fn is_suspect(&self, crashes: Crashes) -> bool {
        (SUSPECT_AFTER.min(self.most - 1)..self.most).contains(&crashes.count.into())
    }
}

/// Shows that a process has messages, until its last clone is dropped or they time out.
#[derive(Debug)]
pub(super) struct Lease {
    /// `None` without a time limit.
    due: Mutex<Option<Instant>>,
}

impl Lease {
    pub(super) fn extend(&self, to: Option<Instant>) {
        let mut due = self.due.lock();
        *due = due.zip(to).map(|(due, to)| due.max(to));
    }
}

fn is_held(lease: &Weak<Lease>, now: Instant) -> bool {
    lease.upgrade().is_some_and(|lease| lease.due.lock().is_none_or(|due| due > now))
}

/// The messages that one process has from all groups.
#[derive(Debug, Default)]
pub(super) struct Process(Mutex<Leases>);

#[derive(Debug, Default)]
struct Leases {
    all: Vec<Weak<Lease>>,
    of_suspect: Weak<Lease>,
    drains_until: Option<Instant>,
}

impl Leases {
    fn add(&mut self, is_suspect: bool, due: Option<Instant>) -> Arc<Lease> {
        if self.all.len() == self.all.capacity() {
            self.all.retain(|lease| lease.strong_count() > 0);
        }
        let lease = Arc::new(Lease { due: Mutex::new(due) });
        self.all.push(Arc::downgrade(&lease));
        if is_suspect {
            (self.of_suspect, self.drains_until) = (Arc::downgrade(&lease), None);
        }
        lease
    }
}

impl Process {
    /// A lease for new messages. `None` if the process cannot have them now.
    pub(super) fn admit(
        &self,
        is_suspect: bool,
        due: Option<Instant>,
        now: Instant,
    ) -> Option<Arc<Lease>> {
        let mut leases = self.0.lock();
        if is_suspect && leases.all.iter().any(|lease| is_held(lease, now)) {
            leases.drains_until = Some(now + DRAIN);
            return None;
        }
        let drains = leases.drains_until.is_some_and(|until| until > now);
        (is_suspect || !drains && !is_held(&leases.of_suspect, now))
            .then(|| leases.add(is_suspect, due))
    }

    /// A lease for a message that the process got from an earlier writer of the store.
    pub(super) fn claim(&self, is_suspect: bool, due: Option<Instant>) -> Arc<Lease> {
        self.0.lock().add(is_suspect, due)
    }
}
