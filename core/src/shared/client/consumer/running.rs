//! What a consumer tells the leader about its unacknowledged messages: their timeouts, whether
//! they have started, and why they fail.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::ClientConsumer;
use crate::delivery::group::{ConsumeMode, ConsumeOrder, Member, Receipt};
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal};
use crate::shared::client::held::{Held, MessageKey};
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::leader::members::MemberEpoch;
use crate::shared::transport::{Limit, milliseconds};

/// How often in a visibility timeout `auto_extend` looks at the messages.
const BEATS: u32 = 5;
const LONGEST_BEAT: Duration = Duration::from_secs(10);
/// Stands for any longer time, which a clock may not hold.
const LONGEST_EXTENSION: Duration = Duration::from_hours(100 * 365 * 24);

impl ClientConsumer {
    /// Whether the leader may have taken a message away. With `auto_extend`, a message also gets
    /// old while no leader answers.
    pub(super) fn has_timed_out(&self, held: &Held, now: Instant) -> bool {
        let options = &self.options;
        let has_timeout = options.consume_timeout_ms > 0
            && !options.auto_extend
            && !(held.is_worked_on && self.keeps_leases())
            && options.mode == ConsumeMode::Clustering
            && !(self.is_listener && options.order == ConsumeOrder::Orderly);
        let due = || held.received.checked_add(options.timeout());
        has_timeout && held.until.or_else(due).is_some_and(|due| due <= now)
    }

    /// Tells the leader that this process runs, if the consumer keeps a lease.
    pub(in crate::shared::client) fn show_life(&self) {
        if self.keeps_leases() && self.messages.lock().held.values().any(|it| it.is_worked_on) {
            // A stalled leader counts no silence.
            let _ = self.try_call(Limit::now(), |ask, member| ask.assigned(member));
        }
    }

    pub(super) fn start_heartbeat(self: &Arc<Self>) -> Result<ServiceThread> {
        let timeout = self.options.timeout();
        let consumer = Arc::downgrade(self);
        let body = move |signal: &Signal| {
            while !signal.rest((timeout / BEATS).min(LONGEST_BEAT)) {
                consumer.upgrade().inspect(|consumer| consumer.extend_old(timeout));
            }
        };
        let on_panic = |message: String| tracing::error!(message, "a consumer's thread panicked");
        ServiceThread::start("cairn-extend", Arc::default(), body, on_panic)
    }

    /// Gives a new timeout to the messages that have used up more than one beat of theirs.
    fn extend_old(&self, timeout: Duration) {
        let now = self.election().now();
        let is_old = |held: &&Held| {
            let left = held.until.map_or(timeout.saturating_sub(now - held.since), |end| end - now);
            left < timeout - timeout / BEATS
        };
        let messages = self.messages.lock();
        let old = messages.held.iter().filter(|(_, held)| is_old(held));
        let old: Vec<_> = old.map(|(key, held)| (key.clone(), held.number)).collect();
        drop(messages);
        for (key, number) in &old {
            self.extend_at(key, *number, timeout);
        }
    }

    pub(super) fn extend_at(&self, key: &MessageKey, number: u64, time: Duration) -> bool {
        let extended = self.call(Limit::NONE, |ask, member| {
            let Some(receipt) = self.receipt(key, number) else { return Ok(Some(false)) };
            // The leader begins its timeout no earlier, however late its answer is read.
            let asked_at = self.election().now();
            let extended = ask.extend(member, receipt, milliseconds(time))?;
            if let (Some(true), Some(held)) = (extended, self.messages.lock().find(key, number)) {
                self.keeps_leases.store(false, Ordering::Relaxed);
                held.until = Some(asked_at + time.min(LONGEST_EXTENSION));
            }
            Ok(extended)
        });
        extended.unwrap_or(false)
    }

    pub(super) fn set_started_at(&self, key: &MessageKey, number: u64, is_started: bool) -> bool {
        let was_held = self.call(Limit::NONE, |ask, member| {
            let mut messages = self.messages.lock();
            let Some(held) = messages.find(key, number) else { return Ok(Some(false)) };
            held.is_started = is_started;
            let receipt = held.receipt.clone();
            drop(messages);
            self.tell_started(ask, member, receipt, is_started)
        });
        was_held.unwrap_or(false)
    }

    /// False also if the leader is stalled.
    pub(super) fn ask_if_revoked(&self, receipt: &Receipt) -> bool {
        let ask = self.election().ask_within(Limit::now());
        ask.is_revoked(receipt.physical_offset, receipt.job).unwrap_or(false)
    }

    /// False also if the leader is stalled.
    pub(super) fn ask_if_must_stop(&self, receipt: &Receipt) -> bool {
        let ask = self.election().ask_within(Limit::now());
        ask.must_stop(receipt.physical_offset, receipt.job).unwrap_or(false)
    }

    /// Returns `None` if the consumer must join another leader.
    pub(super) fn tell_started(
        &self,
        ask: Asking<'_>,
        member: MemberEpoch,
        receipt: Receipt,
        is_started: bool,
    ) -> Result<Option<bool>> {
        Ok(match ask.set_started(member, receipt, is_started)? {
            Outcome::Answered(was_held) => was_held,
            Outcome::Lost => None,
        })
    }
}
