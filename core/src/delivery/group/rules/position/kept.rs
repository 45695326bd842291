//! Leases without a visibility timeout. A *kept* lease has none while its message is being worked
//! on.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::{DeliveryLease, MemberId, Position};

impl Position {
    /// Lets the kept leases of a member end `timeout` after their beginning. Returns whether it had
    /// any.
    pub(in crate::delivery::group::rules) fn end_keeping(
        &mut self,
        member: MemberId,
        timeout: Duration,
    ) -> bool {
        let is_kept = |it: &DeliveryLease| it.member == member && it.is_kept && !it.is_prefetched;
        let kept = self.unacknowledged.iter().filter(|(_, message)| is_kept(&message.lease));
        let offsets: Vec<_> = kept.map(|(offset, _)| offset).collect();
        for offset in &offsets {
            let Some(message) = self.unacknowledged.get_mut(*offset) else { continue };
            let lease = &mut message.lease;
            let due = lease.since + timeout;
            (lease.is_kept, lease.due) = (false, Some(due));
            if let Some((live, slot)) = self.live.as_mut().zip(message.slot) {
                live.store_lease(slot, lease.since, lease.due);
            }
            self.overdue_from = Some(self.overdue_from.map_or(due, |first| first.min(due)));
        }
        !offsets.is_empty()
    }

    /// The started messages without a time limit whose age has reached `age` in a span of time,
    /// each with its member.
    pub(in crate::delivery::group::rules) fn grown_long(
        &self,
        age: Duration,
        during: Range<Instant>,
    ) -> impl Iterator<Item = (u64, MemberId)> {
        let is_long = move |it: &DeliveryLease| {
            let runs = it.is_started && !it.is_prefetched;
            runs && it.limit().is_none() && during.contains(&(it.since + age))
        };
        let long = self.unacknowledged.iter().filter(move |(_, message)| is_long(&message.lease));
        long.map(|(offset, message)| (offset, message.lease.member))
    }
}
