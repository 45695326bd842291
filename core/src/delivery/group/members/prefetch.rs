//! Takes messages for a consumer before it asks for them, and takes back those that it has not
//! started.
//!
//! Only first deliveries are prefetched. If the store's writer dies together with a consumer, it is
//! unknown which ones that had started. Their crash then does not count, but each later one does.

use super::local_consumer::LocalConsumer;
use crate::delivery::group::consumers::consumer::Member;
use crate::delivery::group::consumers::delivery::{Delivery, Receipt};
use crate::delivery::group::options::ConsumeMode;
use crate::delivery::group::rules::state::Purpose;
use crate::runtime::metrics::AttemptEnd;

/// What a consumer has done with prefetched messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Used {
    /// It has started so many, in their order.
    pub(crate) started: usize,
    /// A bit for each one.
    pub(crate) acknowledged: u32,
}

impl LocalConsumer {
    /// Takes up to `count` messages of one queue. [`LocalConsumer::settle`] must follow. An error
    /// is left to the next poll.
    pub(crate) fn prefetch(&self, count: usize) -> Vec<Receipt> {
        let member = &self.member;
        let options = &self.member.options;
        // A message with a higher priority can come at any time.
        let is_ranked = |topic: &String| member.groups.priorities(topic).is_some_and(|it| it > 1);
        if options.mode == ConsumeMode::Broadcasting
            || options.subscriptions.keys().any(is_ranked)
            || self.is_at_end()
        {
            return Vec::new();
        }
        let count = count.min(options.prefetch);
        let now = member.now();
        let deadline = Some(member.reading.clock.real_time(now));
        let found = self.take_for(Purpose::Prefetch, count, now, deadline);
        found.iter().flatten().map(Delivery::receipt).collect()
    }

    /// Ends a prefetch. The timeouts of running messages begin now.
    pub(crate) fn settle(&self, prefetched: &[Receipt], used: Used) {
        let member = &self.member;
        let id = self.member.id;
        let now = self.member.now();
        let Some((queue_index, _, epoch)) = prefetched.first().map(Receipt::address) else {
            return;
        };
        let (started, unused) = prefetched.split_at(used.started.min(prefetched.len()));
        let mut state = member.group.state.lock();
        let mut wakes = !unused.is_empty();
        let mut finished = 0;
        let due = state.due_of(id, now);
        let mut may_keep_one = true;
        for (index, Receipt { offset, .. }) in started.iter().enumerate() {
            // The consumer has polled for each one.
            wakes |= std::mem::take(&mut may_keep_one) && state.poll_again(id);
            if used.acknowledged >> index & 1 == 1 {
                let (is_done, frees) =
                    state.finish(id, queue_index, |position| position.finish(id, *offset, epoch));
                finished += u64::from(is_done);
                wakes |= frees;
            } else {
                state.change(queue_index, |position| position.start(id, *offset, epoch, now, due));
                // Other members must wake when it times out.
                wakes = true;
                may_keep_one = true;
            }
        }
        if !unused.is_empty() {
            let offsets = unused.iter().map(|one| one.offset);
            state.change(queue_index, |position| position.revoke(id, offsets, epoch));
        }
        member.unlock(state);
        member.count_attempts(AttemptEnd::Acknowledged, finished);
        started.iter().for_each(|receipt| member.writer.endings.notify(|| receipt.job));
        if wakes {
            member.wake_others();
        }
    }
}
