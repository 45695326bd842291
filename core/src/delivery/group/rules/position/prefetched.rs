//! Messages that a member holds, although its consumer may not have started them.

use std::time::Instant;

use super::{MemberId, Position, Unacknowledged};
use crate::delivery::group::rules::keys::KeyPlace;

impl Unacknowledged {
    fn is_prefetched_by(&self, member: MemberId, epoch: u32) -> bool {
        self.lease.is_prefetched && self.is_of(member, epoch)
    }
}

impl Position {
    /// Makes a prefetched message a running one, which times out at `due`.
    pub(in crate::delivery::group) fn start(
        &mut self,
        member: MemberId,
        offset: u64,
        epoch: u32,
        now: Instant,
        due: Option<Instant>,
    ) {
        let message =
            self.unacknowledged.get_mut(offset).filter(|it| it.is_prefetched_by(member, epoch));
        let Some(Unacknowledged { lease, slot, .. }) = message else {
            return;
        };
        lease.is_prefetched = false;
        lease.place = lease.place.as_deref().map(KeyPlace::when_started);
        lease.since = now;
        lease.due = due;
        lease.is_kept &= due.is_none();
        if let Some((live, slot)) = self.live.as_mut().zip(*slot) {
            live.start(slot, now, lease.limit());
        }
        if !lease.is_kept {
            lease.admission.iter().for_each(|admission| admission.extend(due));
        }
        self.overdue_from = [self.overdue_from, due].into_iter().flatten().min();
        if lease.counts_crashes() {
            self.save_crashes();
        }
    }

    /// Records whether a crash counts for a message. Returns false if the member does not hold it.
    pub(in crate::delivery::group) fn set_started(
        &mut self,
        member: MemberId,
        offset: u64,
        epoch: u32,
        is_started: bool,
    ) -> bool {
        let message = self.unacknowledged.get_mut(offset).filter(|it| it.is_of(member, epoch));
        let Some(Unacknowledged { lease, .. }) = message else { return false };
        lease.is_started = is_started;
        if lease.admission.is_some() {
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
        for offset in offsets.rev() {
            let is_held = |it: &Unacknowledged| it.is_prefetched_by(member, epoch);
            let message = self.unacknowledged.remove_if(offset, is_held);
            let Some(Unacknowledged { end, slot, .. }) = message else { continue };
            self.free_slot(slot);
            if end <= self.stored {
                continue;
            }
            if self.history.delivered == end {
                self.history.delivered = offset;
            }
            self.waiting.add(offset..end);
        }
        if let Some(live) = &mut self.live {
            live.store_delivered(self.history.delivered);
        }
    }
}
