//! The part of a session that all its consumers share, and that outlives them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::attachment::Attachment;
use super::log_view::LogView;
use super::unconfirmed::Unconfirmed;
use crate::files::lock::{CONSUMERS, mark_consumer};
use crate::runtime::error::Result;
use crate::runtime::watermark::Watermark;
use crate::shared::leader::calls::{Call, Calls};
use crate::shared::leader::members::{Joining, MemberEpoch};
use crate::shared::transport::{Limit, new_id};
use crate::sys::FileLock;

pub(super) fn new_consumer_id() -> u64 {
    (new_id() % CONSUMERS.end).max(CONSUMERS.start)
}

#[derive(Debug)]
pub(super) struct ConsumerContext {
    pub(super) view: Arc<LogView>,
    pub(super) attachment: Arc<Attachment>,
    /// Whether consumers get no more messages, because the store is being closed.
    pub(super) is_ending: AtomicBool,
    /// Moves when a consumer leaves or releases a message. While the store is being closed, it
    /// moves with every finished message.
    pub(super) released: Arc<Watermark>,
    pub(super) unconfirmed: Unconfirmed,
}

impl ConsumerContext {
    pub(super) fn new(view: &Arc<LogView>, attachment: &Arc<Attachment>) -> Self {
        Self {
            view: Arc::clone(view),
            attachment: Arc::clone(attachment),
            is_ending: AtomicBool::new(false),
            released: Arc::default(),
            unconfirmed: Unconfirmed::default(),
        }
    }

    /// Takes the lock by which the next leader knows that a consumer will join.
    pub(super) fn mark(&self, consumer: u64) -> Option<FileLock> {
        mark_consumer(&self.view.election.directory().path().ok()?, consumer)
    }

    /// Removes the member of a consumer from its group.
    pub(super) fn leave(&self, consumer: u64) {
        let member = MemberEpoch { id: consumer, epoch: u64::MAX };
        if self.view.election.ask_within(Limit::now()).leave(member).is_err() {
            self.attachment.notify(Call::leave, &member);
        }
        self.released.count_up();
    }

    /// Keeps the acknowledgements of a consumer that leaves while no process can lead.
    pub(super) fn keep_acknowledgements(&self, consumer: u64, joining: Joining) {
        let receipts = self.unconfirmed.take(consumer);
        if receipts.is_empty() || self.is_ending.load(Ordering::SeqCst) {
            return;
        }
        // They need a new number, because the consumer is about to remove the member with its own.
        let number = new_consumer_id();
        let joining = Joining { queues: Vec::new(), ..joining };
        self.unconfirmed.add_closed(number, receipts, joining, self.mark(number));
    }

    /// Joins in place of a closed consumer, acknowledges its messages, and leaves. Returns false if
    /// that must be retried.
    pub(super) fn try_to_confirm_closed(&self, consumer: u64, limit: Limit) -> Result<bool> {
        let Some((member, joining)) = self.unconfirmed.begin_joining(consumer) else {
            return Ok(true);
        };
        let ask = self.view.election.ask_within(limit);
        let Some((granted, _)) = ask.join(member, joining)? else { return Ok(false) };
        if !granted.is_empty() && ask.acknowledge(member, granted)?.is_none() {
            return Ok(false);
        }
        self.unconfirmed.take(consumer);
        self.leave(consumer);
        Ok(true)
    }

    /// Repeats [`Self::try_to_confirm_closed`] until it succeeds, or the leader is stalled.
    pub(super) fn confirm_closed(&self, consumer: u64) -> Result<()> {
        let limit = Limit::now();
        let leader_wait = self.view.election.session.leader_wait(limit);
        loop {
            let attached = self.attachment.count();
            if self.try_to_confirm_closed(consumer, limit)? {
                return Ok(());
            }
            self.attachment.wait_for_next(attached);
            leader_wait.check()?;
        }
    }
}
