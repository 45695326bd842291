//! How a consumer joins its group with each leader, makes calls as a member, and leaves.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cairnlog_log::internals::store_closed;

use super::ClientConsumer;
use crate::delivery::group::{ConsumeMode, Member, Receipt, StartFrom};
use crate::runtime::error::Result;
use crate::shared::client::held::{Held, key_of};
use crate::shared::client::prefetch::Prefetch;
use crate::shared::election::Asking;
use crate::shared::leader::calls::Calls;
use crate::shared::leader::members::{Joined, Joining, MemberEpoch};
use crate::shared::transport::{CHECK_EVERY, Limit, milliseconds};
use crate::types::status::Status;

/// The facts about claimed messages that a new leader does not know yet.
#[derive(Default)]
struct UnreportedFacts {
    /// The messages whose visibility timeout the program has extended, each with its end.
    extended: Vec<(Receipt, Instant)>,
    unstarted: Vec<Receipt>,
}

impl ClientConsumer {
    /// Makes a call, and joins first if the leader does not know the consumer.
    pub(super) fn call<T>(
        &self,
        limit: Limit,
        mut call: impl FnMut(Asking<'_>, MemberEpoch) -> Result<Option<T>>,
    ) -> Result<T> {
        let mut leader_wait = None;
        loop {
            let epoch = match self.try_call(limit, &mut call)? {
                Ok(answer) => return Ok(answer),
                Err(_) if self.has_left() => return Err(store_closed()),
                Err(epoch) => epoch,
            };
            let attached = self.context.attachment.count();
            if !self.join_after(epoch, limit)? {
                let leader_wait =
                    leader_wait.get_or_insert_with(|| self.election().session.leader_wait(limit));
                self.context.attachment.wait_for_next(attached);
                leader_wait.check()?;
            }
        }
    }

    /// Makes a call once. Returns the epoch if the leader does not know the consumer in it.
    pub(super) fn try_call<T>(
        &self,
        limit: Limit,
        call: impl FnOnce(Asking<'_>, MemberEpoch) -> Result<Option<T>>,
    ) -> Result<std::result::Result<T, u64>> {
        let epoch = self.lock(limit, |time| self.epoch.try_read_for(time))?;
        let member = MemberEpoch { id: self.id, epoch: *epoch };
        Ok(call(self.election().ask_within(limit), member)?.ok_or(*epoch))
    }

    /// Waits for a lock that a thread may hold which waits for a stalled leader.
    fn lock<G>(&self, limit: Limit, try_for: impl Fn(Duration) -> Option<G>) -> Result<G> {
        self.election().session.check_open()?;
        try_for(Duration::ZERO).map_or_else(
            || {
                let leader_wait = self.election().session.leader_wait(limit);
                loop {
                    match try_for(CHECK_EVERY) {
                        Some(guard) => return Ok(guard),
                        None => leader_wait.check()?,
                    }
                }
            },
            Ok,
        )
    }

    /// Joins the group for the first time.
    pub(in crate::shared::client) fn join(self: &Arc<Self>) -> Result<()> {
        // No leader knows the consumer before its first attempt.
        let assigned = |ask: Asking<'_>, member: MemberEpoch| match member.epoch {
            0 => Ok(None),
            _ => ask.assigned(member),
        };
        self.call(Limit::NONE, assigned)?;
        if self.options.auto_extend && self.options.consume_timeout_ms > 0 {
            let thread = self.start_heartbeat()?;
            self.heartbeat.get_or_init(|| thread);
        }
        Ok(())
    }

    /// Joins the present leader, unless that is done. Returns false if it must be retried.
    pub(in crate::shared::client) fn try_to_join_again(&self) -> Result<bool> {
        match self.try_call(Limit::NONE, |ask, member| ask.assigned(member))? {
            Ok(_) => Ok(true),
            Err(epoch) => self.join_after(epoch, Limit::NONE),
        }
    }

    /// Joins the group with the present leader, and claims the unacknowledged messages. Does
    /// nothing if another thread has tried that since `failed`, because others could get these
    /// messages in between. Returns false if the leader does not know this process yet.
    fn join_after(&self, failed: u64, limit: Limit) -> Result<bool> {
        // Other threads may poll for a while, if one of them has joined.
        let is_due =
            || !self.has_left() && self.epoch.try_read().is_none_or(|epoch| *epoch == failed);
        let alone =
            |time| if is_due() { self.epoch.try_write_for(time).map(Some) } else { Some(None) };
        let Some(mut epoch) = self.lock(limit, alone)?.filter(|epoch| **epoch == failed) else {
            return Ok(true);
        };
        *epoch += 1;
        *self.prefetch.lock() = Prefetch::default();
        let ask = self.election().ask_within(limit);
        let member = MemberEpoch { id: self.id, epoch: *epoch };
        let Some(joined) = ask.join(member, self.joining())? else { return Ok(false) };
        self.has_joined.store(true, Ordering::Release);
        let untold = self.take_granted(joined);
        self.forget_finished();
        self.confirm(ask, member)?;
        for (receipt, until) in untold.extended {
            ask.extend(member, receipt, milliseconds(until - self.election().now()))?;
        }
        for receipt in untold.unstarted {
            self.tell_started(ask, member, receipt, false)?;
        }
        if self.has_left() {
            ask.leave(member)?;
        } else {
            self.tell_stop(ask, member, self.is_at_end())?;
        }
        Ok(true)
    }

    /// Tells the leader of an explicit stop, if there was one, and whether to end the polls.
    pub(super) fn tell_stop(
        &self,
        ask: Asking<'_>,
        member: MemberEpoch,
        ends_polls: bool,
    ) -> Result<()> {
        let is_explicit = self.is_stopping.load(Ordering::SeqCst);
        if is_explicit || ends_polls { ask.stop(member, is_explicit, ends_polls) } else { Ok(()) }
    }

    fn joining(&self) -> Joining {
        let messages = self.messages.lock();
        let mut options = self.options.clone();
        if self.has_joined.load(Ordering::Acquire) {
            // These options have done their work. The consumers of a replaced group that has
            // returned may not have joined the next leader yet.
            options.continues.clear();
            options.replaces.clear();
        }
        if !self.keeps_leases() {
            options.name_timeout();
        }
        let now = self.election().now();
        // Another consumer can have such a message by now, and must win the claim.
        let held = messages.held.values().filter(|held| !self.has_timed_out(held, now));
        let held = held.map(|held| &held.receipt);
        if messages.next.is_some() {
            // Queues that it does not know are new.
            options.start_from = StartFrom::First;
        }
        let pauses = messages.pauses.iter().filter(|(_, until)| **until > now);
        let pauses = pauses.map(|(queue, until)| (queue.clone(), milliseconds(*until - now)));
        Joining {
            session: self.election().session.id(),
            process: std::process::id(),
            group: self.group().to_owned(),
            options,
            is_listener: self.is_listener,
            claims: held.cloned().chain(self.unconfirmed().of(self.id)).collect(),
            queues: messages.next.clone().into_iter().flatten().chain(pauses).collect(),
        }
    }

    /// Replaces the receipts of the last leader, and forgets the claims that were not granted.
    fn take_granted(&self, joined: Joined) -> UnreportedFacts {
        let (granted, next) = joined;
        let mut messages = self.messages.lock();
        let received = self.election().now();
        if self.options.mode == ConsumeMode::Broadcasting {
            messages.next = Some(next.into_iter().collect());
        }
        let mut held = std::mem::take(&mut messages.held);
        let done = self.unconfirmed().take(self.id);
        let mut untold = UnreportedFacts::default();
        for receipt in granted {
            let key = key_of(&receipt);
            if let Some(known) = held.remove(&key) {
                if let Some(until) = known.until {
                    untold.extended.push((receipt.clone(), until));
                }
                if !known.is_started {
                    untold.unstarted.push(receipt.clone());
                }
                messages.held.insert(key, Held { receipt, received, ticket: None, ..known });
            } else if done.contains_key(&key) {
                // The last leader has gone before it knew that.
                self.unconfirmed().add(self.id, key, receipt);
            }
        }
        untold
    }

    /// Leaves the group. Other members get the unacknowledged messages.
    pub(in crate::shared::client) fn leave(&self) {
        self.heartbeat.get().inspect(|thread| thread.stop());
        self.messages.lock().held.clear();
        self.forget_finished();
        // A stalled leader finds the acknowledgements on the keepalive connection.
        let confirmed = self.confirm_acknowledgements(Limit::now());
        let has_no_leader = confirmed.is_err_and(|error| error.status() != Status::WaitTimeout);
        if has_no_leader && self.options.mode != ConsumeMode::Broadcasting {
            self.context.keep_acknowledgements(self.id, self.joining());
        }
        if self.left.swap(true, Ordering::AcqRel) {
            return;
        }
        self.mark.lock().take();
        self.context.leave(self.id);
    }

    pub(super) fn has_left(&self) -> bool {
        self.left.load(Ordering::Acquire)
    }
}
