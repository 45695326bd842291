//! The client of a shared store, and the ends of its leader.

use std::cell::Cell;
use std::rc::Rc;

use super::failure::Checked;
use super::model::State;
use super::plan::{Answer, Op, WORKERS};
use super::run::Run;
use crate::Store;
use crate::shared::{APPEND, Call, NEXT_LOSS};

/// A process beside the leader.
pub(super) struct Client {
    store: Rc<Store>,
    /// Otherwise they are in the leader, which was a client when they joined.
    has_workers: bool,
    /// Whether the leader has ended during the present operation.
    leads: Rc<Cell<bool>>,
}

impl Client {
    pub(super) fn as_leader(&self) -> Option<&Store> {
        self.leads.get().then_some(&*self.store)
    }
}

/// The request with which a client makes the change of an operation.
fn request_of(op: Op) -> Option<u8> {
    let call = match op {
        Op::Append(_) | Op::Burst(..) | Op::Begin(..) => return Some(APPEND),
        Op::Every(_) => Call::every,
        Op::Reply(_, Answer::RetryLater | Answer::RetryAfter(_) | Answer::GiveUp) => Call::retry,
        Op::Reply(_, Answer::Snooze(_)) => Call::snooze,
        Op::Reply(_, Answer::WithResult(_)) => Call::acknowledge_with_result,
        Op::Reply(_, Answer::Extend(_)) => Call::extend,
        Op::Reply(_, Answer::SetStarted(_)) => Call::set_started,
        Op::Commit(_) => Call::commit_transaction,
        Op::Rollback(_) => Call::rollback_transaction,
        Op::CommitOffset(..) => Call::commit_offset,
        Op::Cancel(..)
        | Op::CancelId(_)
        | Op::CancelIdElsewhere(_)
        | Op::CancelRun(_)
        | Op::CancelReady(..)
        | Op::CancelReadyId(_) => Call::cancel,
        Op::CancelJob(_) => Call::cancel_job,
        Op::Pause(..) => Call::pause,
        Op::Resume(..) => Call::resume,
        Op::RunNow(_) => Call::run_now,
        Op::SkipRun(_) => Call::skip_run,
        Op::RetryJobs(..) | Op::DeleteJobs(..) => Call::change_jobs,
        Op::RetryDead(_) | Op::DeleteDead(_) | Op::RetryAllDead(_) => Call::change_dead_letters,
        Op::Purge(_) => Call::purge,
        Op::DeleteTopic(_) => Call::delete,
        _ => return None,
    };
    Some(call as u8)
}

impl Run {
    pub(super) fn open_client(&mut self, has_workers: bool) -> Checked {
        if self.setup.is_shared {
            let store = Rc::new(self.machine.open_client()?);
            let leads = Rc::default();
            self.client = Some(Client { store, has_workers, leads });
        }
        Ok(())
    }

    pub(super) fn close_client(&mut self) -> Checked {
        Ok(self.client.take().map_or(Ok(()), |client| client.store.close())?)
    }

    /// The process that makes the calls of programs and operators.
    pub(super) fn caller(&self) -> &Store {
        self.client.as_ref().map_or_else(|| self.store(), |client| &*client.store)
    }

    pub(super) fn process_of_workers(&self) -> &Store {
        let client = self.client.as_ref().filter(|client| client.has_workers);
        client.map_or_else(|| self.store(), |client| &*client.store)
    }

    /// Waits until the leader knows the acknowledgements of the workers.
    pub(super) fn confirm(&self) -> Checked {
        Ok(self.process_of_workers().groups().map(drop)?)
    }

    pub(super) fn lose_answer_to(&self, op: Op) {
        // The next leader would take a job before it has measured the disk.
        let client = self.client.as_ref().filter(|client| client.has_workers && !self.is_full);
        if let Some((client, request)) = client.zip(request_of(op)) {
            // The client goes by the last end of the log for 0.1 s of real time.
            let _ = client.store.durable_offset();
            NEXT_LOSS.set(Some((request, Box::new(self.end_of_leader(client)))));
        }
    }

    /// What ends the leader. A kill leaves the files as they were before it closed the store.
    fn end_of_leader(&self, client: &Client) -> impl FnOnce() + use<> {
        let leader = self.store.clone().unwrap();
        let leads = Rc::clone(&client.leads);
        let successor = Rc::clone(&client.store);
        let disk = self.machine.disk();
        let is_killed = self.setup.kills_leaders && client.has_workers;
        move || {
            let _election = successor.hold_back_election();
            let crash = is_killed.then(|| disk.crash());
            leader.close().unwrap();
            crash.into_iter().for_each(|crash| disk.kill(crash));
            leads.set(true);
        }
    }

    pub(super) fn end_leader(&mut self) {
        let Some(client) = &self.client else { return };
        let end = self.end_of_leader(client);
        if !client.has_workers {
            self.subscriber = None;
            (0..WORKERS).for_each(|worker| self.leave(worker));
        }
        end();
    }

    /// If the leader has ended, lets the client take its place, and opens another client.
    pub(super) fn end_failover(&mut self) -> Checked {
        NEXT_LOSS.take();
        let Some(client) = self.client.take_if(|client| client.leads.get()) else { return Ok(()) };
        self.machine.set_full(&client.store, self.is_full);
        self.store = Some(client.store);
        // The leader delivers nothing until all consumers have joined it.
        let subscriber = self.subscriber.iter().map(|it| &it.consumer);
        self.workers.iter().flatten().chain(subscriber).for_each(|it| drop(it.assigned()));
        let elapsed_ms = self.model.time.elapsed_ms;
        for held in self.held.iter_mut().filter(|held| !held.is_late) {
            let attempt = &mut self.model.attempts[held.attempt];
            if attempt.is_overdue(elapsed_ms) {
                attempt.crash(false);
            } else if let State::Running { until_ms, .. } = &mut attempt.state
                && !held.is_extended
            {
                *until_ms = self.setup.deadline_ms(held.worker, elapsed_ms, self.setup.timeout);
                held.fails_at_ms =
                    self.setup.failure_ms(held.worker, elapsed_ms, self.setup.timeout);
            }
        }
        self.model.doubt_starts(|_| true);
        self.open_client(!client.has_workers)
    }
}
