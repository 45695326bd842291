//! Lets a message that is suspected of killing its worker run alone in its process.
//!
//! A crash counts for all messages of the process, in any group. So after a few crashes a message
//! is a *suspect*: a process gets it only when it has no other message, and gets no other one
//! meanwhile. Only consumers that count crashes take part. A kept lease counts only for the length
//! of the visibility timeout, or else one job that hangs would stop its whole process.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::history::Crashes;
use crate::sys::sync::Mutex;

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
pub(in crate::delivery::group) struct Refusal {
    since: Instant,
    pub(in crate::delivery::group) asks_again: Instant,
    is_logged: bool,
    /// Whether the present round of the member has passed a queue because of it.
    pub(in crate::delivery::group) has_passed_queue: bool,
    /// Whether it has ended since. A new round then begins with the most urgent queue.
    pub(in crate::delivery::group) needs_new_round: bool,
}

impl Refusal {
    /// The refusal of a member that is refused now.
    pub(in crate::delivery::group) fn after(earlier: Option<Self>, now: Instant) -> Self {
        let (since, is_logged) = earlier.map_or((now, false), |it| (it.since, it.is_logged));
        Self {
            since,
            asks_again: now + ASK_AGAIN,
            is_logged,
            has_passed_queue: true,
            needs_new_round: false,
        }
    }

    /// True only once, and only right after the member was refused.
    pub(in crate::delivery::group) fn must_be_logged(&mut self, now: Instant) -> bool {
        (self.since + LOG_AFTER..self.asks_again).contains(&now)
            && !std::mem::replace(&mut self.is_logged, true)
    }
}

/// How a member counts crashes.
#[derive(Debug, Clone)]
pub(in crate::delivery::group) struct CrashLimit {
    /// At least 2.
    pub(in crate::delivery::group) max: usize,
    pub(in crate::delivery::group) process: Arc<Process>,
}

impl CrashLimit {
    /// A message that has reached the limit is no suspect, because it does not run.
    pub(in crate::delivery::group) fn is_suspect(&self, crashes: Crashes) -> bool {
        crashes.suspicion() >= SUSPECT_AFTER.min(self.max - 1) && !crashes.reach(self.max)
    }
}

/// Shows that a process has messages, until its last clone is dropped or they time out.
#[derive(Debug)]
pub(in crate::delivery::group) struct Admission {
    /// `None` without a time limit.
    due: Mutex<Option<Instant>>,
}

impl Admission {
    pub(in crate::delivery::group) fn extend(&self, to: Option<Instant>) {
        let mut due = self.due.lock();
        *due = due.zip(to).map(|(due, to)| due.max(to));
    }
}

fn is_held(admission: &Weak<Admission>, now: Instant) -> bool {
    admission.upgrade().is_some_and(|admission| admission.due.lock().is_none_or(|due| due > now))
}

/// The messages that one process has from all groups.
#[derive(Debug, Default)]
pub(in crate::delivery::group) struct Process(Mutex<Admissions>);

#[derive(Debug, Default)]
struct Admissions {
    all: Vec<Weak<Admission>>,
    of_suspect: Weak<Admission>,
    drains_until: Option<Instant>,
}

impl Admissions {
    fn add(&mut self, is_suspect: bool, due: Option<Instant>) -> Arc<Admission> {
        if self.all.len() == self.all.capacity() {
            self.all.retain(|admission| admission.strong_count() > 0);
        }
        let admission = Arc::new(Admission { due: Mutex::new(due) });
        self.all.push(Arc::downgrade(&admission));
        if is_suspect {
            self.of_suspect = Arc::downgrade(&admission);
            self.drains_until = None;
        }
        admission
    }
}

impl Process {
    /// An admission for new messages. `None` if the process cannot have them now.
    pub(in crate::delivery::group) fn admit(
        &self,
        is_suspect: bool,
        due: Option<Instant>,
        now: Instant,
    ) -> Option<Arc<Admission>> {
        let mut admissions = self.0.lock();
        if is_suspect && admissions.all.iter().any(|admission| is_held(admission, now)) {
            admissions.drains_until = Some(now + DRAIN);
            return None;
        }
        let drains = admissions.drains_until.is_some_and(|until| until > now);
        (is_suspect || !drains && !is_held(&admissions.of_suspect, now))
            .then(|| admissions.add(is_suspect, due))
    }

    /// An admission for a message that the process got from an earlier writer of the store.
    pub(in crate::delivery::group) fn claim(
        &self,
        is_suspect: bool,
        due: Option<Instant>,
    ) -> Arc<Admission> {
        self.0.lock().add(is_suspect, due)
    }
}
