//! Groups of callers that wait for the same run of a flush service.

use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::time::Instant;

use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Woken;
use crate::sys::Gate;
use crate::sys::sync;
use crate::types::status::Status;

/// One run of a flush service, shared by all callers that asked since the previous run began.
#[derive(Debug, Default)]
pub struct FlushGroup {
    /// Opens when the outcome is there.
    done: Gate,
    /// Empty before the end of the run, and after a run that succeeded.
    failure: OnceLock<Error>,
    /// The wakers of waiting tasks.
    wakers: sync::Mutex<Vec<Waker>>,
}

impl FlushGroup {
    /// Waits for the outcome. `None` if the deadline passes first.
    pub fn wait(&self, deadline: Option<Instant>) -> Option<Result<()>> {
        self.done.wait(deadline).then(|| self.outcome())
    }

    /// The outcome of a run that has ended. Takes no lock, because many threads wake up at once.
    fn outcome(&self) -> Result<()> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Returns the outcome. If there is none yet, wakes the task when it is there.
    pub fn poll(&self, waker: &Waker) -> Poll<Result<()>> {
        let mut wakers = self.wakers.lock();
        if self.done.is_open() {
            return Poll::Ready(self.outcome());
        }
        wakers.push(waker.clone());
        Poll::Pending
    }

    fn complete(&self, result: &Result<()>) {
        if let Err(error) = result {
            self.failure.get_or_init(|| error.clone());
        }
        let mut wakers = self.wakers.lock();
        let waiting = std::mem::take(&mut *wakers);
        self.done.open();
        drop(wakers);
        Woken::from(waiting).wake_all();
    }
}

/// The most groups of past runs that are kept for reuse, so that an append allocates no memory for
/// its group. Callers may still be waking in the group of the last run, and slower ones in older
/// groups.
const MAX_SPARE: usize = 4;

#[derive(Debug, Default)]
struct Current {
    group: Option<Arc<FlushGroup>>,
    /// The number of callers that have joined `group`.
    callers: usize,
    /// Groups of past runs. A group without other references has no waiting callers.
    spare: Vec<Arc<FlushGroup>>,
    /// Set when there will be no more runs.
    closed: Option<Result<()>>,
}

impl Current {
    /// The group of the next run. If there is none yet, reuses one without waiting callers, or
    /// creates one.
    fn group(&mut self) -> &Arc<FlushGroup> {
        self.group.get_or_insert_with(|| {
            let mut spare = self.spare.iter_mut();
            let renew = |group: &mut FlushGroup| *group = FlushGroup::default();
            let unused = spare.position(|group| Arc::get_mut(group).map(renew).is_some());
            unused.map(|at| self.spare.swap_remove(at)).unwrap_or_default()
        })
    }

    /// Keeps the group of a past run for reuse.
    fn keep(&mut self, group: Arc<FlushGroup>) {
        if self.spare.len() < MAX_SPARE {
            self.spare.push(group);
        } else if let Some(other) = self.spare.first_mut() {
            // Drops a group whose callers are slow to wake.
            *other = group;
        }
    }
}

/// Collects the callers that wait for the next run, also while the current one is in progress.
#[derive(Debug, Default)]
pub struct FlushGroups(sync::Mutex<Current>);

/// The group that a caller has joined.
#[derive(Debug)]
pub(crate) struct Joined {
    pub group: Arc<FlushGroup>,
    /// The number of its callers so far, including this one.
    pub callers: usize,
}

impl FlushGroups {
    /// Joins the group of the next run.
    pub fn join(&self) -> Arc<FlushGroup> {
        self.join_and_count().group
    }

    /// Joins the group of the next run, and counts its callers.
    pub(crate) fn join_and_count(&self) -> Joined {
        let mut current = self.0.lock();
        current.callers += 1;
        let group = Arc::clone(current.group());
        if let Some(outcome) = &current.closed {
            group.complete(outcome);
        }
        Joined { group, callers: current.callers }
    }

    /// The number of callers that wait for the next run.
    pub(crate) fn callers(&self) -> usize {
        self.0.lock().callers
    }

    /// Takes the group at the beginning of its run. Later callers join the next one.
    pub fn take(&self) -> TakenGroup<'_> {
        let mut current = self.0.lock();
        let callers = std::mem::take(&mut current.callers);
        TakenGroup { groups: self, group: current.group.take(), callers }
    }

    fn complete(&self, group: Option<Arc<FlushGroup>>, result: &Result<()>) {
        if let Some(group) = group {
            group.complete(result);
            self.0.lock().keep(group);
        }
    }

    /// Call this when there will be no more runs. All waiting and later callers get this outcome.
    pub fn close(&self, outcome: &Result<()>) {
        let mut current = self.0.lock();
        current.closed = Some(outcome.clone());
        let group = current.group.take();
        drop(current);
        self.complete(group, outcome);
    }
}

/// The group of the current run. If the run panics, dropping this reports it to the waiting
/// callers.
#[derive(Debug)]
pub struct TakenGroup<'g> {
    groups: &'g FlushGroups,
    group: Option<Arc<FlushGroup>>,
    callers: usize,
}

impl TakenGroup<'_> {
    /// Whether a caller waits for this run.
    pub fn is_wanted(&self) -> bool {
        self.group.is_some()
    }

    /// The number of callers that wait for this run.
    pub(crate) fn callers(&self) -> usize {
        self.callers
    }

    /// Reports the outcome of the run to the group.
    pub fn complete(mut self, result: &Result<()>) {
        self.groups.complete(self.group.take(), result);
    }
}

impl Drop for TakenGroup<'_> {
    fn drop(&mut self) {
        if let Some(group) = self.group.take() {
            group.complete(&Err(Error::new(Status::Internal, "the flush panicked")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_used_again_when_nobody_waits_for_it() {
        let groups = FlushGroups::default();
        let run = |result: &Result<()>| groups.take().complete(result);
        let first = groups.join();
        let place = Arc::as_ptr(&first);
        run(&Ok(()));
        let second = groups.join();
        assert!(!Arc::ptr_eq(&first, &second), "a waiter of the first would wait again");
        assert!(first.wait(None).is_some_and(|outcome| outcome.is_ok()));
        drop(first);
        run(&Ok(()));
        let third = groups.join();
        assert_eq!(Arc::as_ptr(&third), place);
        assert!(third.wait(Some(Instant::now())).is_none(), "it has the outcome of another run");
        let mut waiting = Vec::new();
        for _ in 0..2 * MAX_SPARE {
            waiting.push(groups.join());
            run(&Ok(()));
        }
        assert!(groups.0.lock().spare.len() <= MAX_SPARE);
    }
}
