//! Messages that a member holds, although its consumer may not have started them.

use std::time::Instant;

use super::{MemberId, Position, ReadyRange, Unacknowledged};

impl Unacknowledged {
    fn is_prefetched_by(&self, member: MemberId, epoch: u32) -> bool {
        self.holder.is_prefetched && self.is_of(member, epoch)
    }
}

impl Position {
    /// Makes a prefetched message a running one, which times out at `due`.
    pub(in crate::delivery::group) fn start(
        &mut self,
        member: MemberId,
        (offset, epoch): (u64, u32),
        (now, due): (Instant, Option<Instant>),
    ) {
        let message =
            self.unacknowledged.get_mut(offset).filter(|it| it.is_prefetched_by(member, epoch));
        let Some(Unacknowledged { holder, .. }) = message else {
            return;
        };
        (holder.is_prefetched, holder.since, holder.due) = (false, now, due);
        holder.admission.iter().for_each(|admission| admission.extend(due));
        self.overdue_from = [self.overdue_from, due].into_iter().flatten().min();
        if holder.counts_crashes() {
            self.save_crashes();
        }
    }

    /// Notes whether a crash counts for a message. Returns false if the member does not hold it.
    pub(in crate::delivery::group) fn set_started(
        &mut self,
        member: MemberId,
        (offset, epoch): (u64, u32),
        is_started: bool,
    ) -> bool {
        let message = self.unacknowledged.get_mut(offset).filter(|it| it.is_of(member, epoch));
        let Some(Unacknowledged { holder, .. }) = message else { return false };
        holder.is_started = is_started;
        if holder.admission.is_some() {
            self.save_crashes();
        }
        true
    }

    /// Makes prefetched messages ready, as if no member had had them. `offsets` are sorted.
    pub(in crate::delivery::group) fn revoke(
        &mut self,
        member: MemberId,
        offsets: impl DoubleEndedIterator<Item = u64>,
        epoch: u32,
    ) {
        // The queue offset of the last one that was revoked.
        let mut later = None;
        for offset in offsets.rev() {
            let is_held = |it: &Unacknowledged| it.is_prefetched_by(member, epoch);
            let message = self.unacknowledged.remove_if(offset, is_held);
            let Some(Unacknowledged { end, .. }) = message.filter(|it| it.end > self.stored) else {
                continue;
            };
            if self.history.delivered == end {
                self.history.delivered = offset;
            }
            // Neighbours form one range, because a read ends with its range.
            let joined = later.filter(|it| *it == end).and_then(|it| self.waiting.remove(&it));
            self.waiting
                .insert(offset, joined.unwrap_or(ReadyRange { end, ..ReadyRange::default() }));
            self.looked.values_mut().for_each(|looked| *looked = (*looked).min(offset));
            later = Some(offset);
        }
        if let Some(live) = &mut self.live {
            live.store_delivered(self.history.delivered);
        }
    }
}
