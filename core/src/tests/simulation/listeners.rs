//! Listeners. For them, the end of a timeout is a failed attempt, and no crash.

use std::time::Duration;

use super::failure::{Checked, ensure};
use super::plan::{Answer, GROUPS, SUBSCRIPTIONS, Setup, Span, TOPICS, group_of};
use super::run::Run;
use crate::bindings::ListenerLoop;
use crate::{ConsumeStatus, ConsumerOptions, Delivery, PushOptions, StartFrom};

impl Setup {
    pub(super) fn is_listener(self, worker: usize) -> bool {
        self.has_listeners && worker / 2 == 0
    }

    /// When the attempt of a worker fails by itself, if it gets this time from `now_ms` on.
    pub(super) fn failure_ms(self, worker: usize, now_ms: i64, time: Span) -> i64 {
        let has_limit = self.timeout.ms() > 0 && !self.is_orderly(group_of(worker));
        if self.is_listener(worker) && has_limit { now_ms + time.ms() } else { i64::MAX }
    }
}

/// Lets a thread finish jobs until it gets the one with an id. `None` if it does not get that.
fn call_with(calls: &ListenerLoop, thread: usize, id: &str) -> Checked<Option<Delivery>> {
    while let Some(job) = calls.consumer().poll(1, Duration::ZERO)?.pop() {
        if calls.begin_call(thread, vec![job.clone()]).is_some() && job.id() == id {
            return Ok(Some(job));
        }
        calls.finish(thread, ConsumeStatus::Success)?;
    }
    Ok(None)
}

impl Run {
    /// A job that hangs each time gets a second thread, but no third, and never the last.
    pub(super) fn hang(&self, group: usize, threads: usize) -> Checked {
        let copy = self.machine.open_copy()?;
        let mut options = ConsumerOptions::of_topic(TOPICS[SUBSCRIPTIONS[group][0]]);
        options.start_from = StartFrom::First;
        options.retry_delays = vec![Duration::ZERO];
        options.max_reconsume_times = 1000;
        options.set("max_crashes", "0")?;
        let push = PushOptions { threads, max_batch: 1 };
        let calls = copy.listener_loop(GROUPS[group], options, push)?;
        copy.dispatch_all()?;
        let Some(first) = calls.consumer().poll(1, Duration::ZERO)?.pop() else { return Ok(()) };
        let id = first.id();
        let mut running = calls.begin_call(0, vec![first.clone()]).map(|_| first);
        let mut hanging = 0;
        while let Some(job) = running {
            hanging += 1;
            ensure!(hanging < threads, "a job takes all threads", "{id}");
            ensure!(job.extend(Duration::ZERO), "a worker loses its job", "{id}");
            copy.group_states().send_back_overdue()?;
            copy.run_now(GROUPS[group], &id)?;
            running = call_with(&calls, hanging, &id)?;
        }
        let expected = (threads - 1).min(2);
        ensure!(hanging == expected, "a job has the wrong number of threads", "{hanging}: {id}");
        calls.finish(0, ConsumeStatus::Success)?;
        ensure!(call_with(&calls, 0, &id)?.is_some(), "a job stays parked", "{id}");
        (0..threads).for_each(|thread| calls.end_thread(thread));
        Ok(())
    }

    /// Does the work of the threads that notice timeouts.
    pub(super) fn time_out_listeners(&mut self) -> Checked {
        let mut overdue = Vec::new();
        for held in self.held.iter_mut().filter(|held| !held.is_late) {
            held.is_late = held.fails_at_ms <= self.model.time.elapsed_ms;
            overdue.extend(held.is_late.then_some(held.attempt));
        }
        if self.setup.has_listeners {
            self.store().dispatch_all()?;
            self.observe()?;
            self.store().group_states().send_back_overdue()?;
        }
        let first_retry = self.model.attempts.len();
        overdue.iter().for_each(|index| self.fail(*index, Answer::RetryLater));
        if overdue.len() > 1 {
            // Their timeouts are noticed together.
            self.transcript.doubt_order(first_retry..self.model.attempts.len());
        }
        self.observe()
    }
}
