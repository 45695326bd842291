//! The rule `jobs`: decides whether the oldest log file goes.
//!
//! A file without unfinished messages goes at once. Moving a message changes its place among the
//! others, so that must free more: the first files must be at most half live without counting one
//! of them. So a group that works through its backlog finds its jobs where they were. No move
//! begins whose copies do not fit on the disk.
//!
//! Each round looks at the oldest file. A look at the later files costs time for each waiting job,
//! so the cleaner's service repeats it only after a change, or after a long time.

use std::ops::Range;

use cairnlog_log::internals::Removal;

use super::CleanerParts;
use super::claims::{Claim, Queued, check_all_movable, claims};
use super::copy_forward::live_bytes;
use super::live_jobs::add_live;
use crate::files::mapped::MappedFile;
use crate::files::space::Room;
use crate::runtime::error::Result;

/// After a change, the next look at the later files waits this many times as long as the last took.
const PAUSE_PER_CHECK: u64 = 50;
/// Without a change, it waits this long for each whole file of live bytes. Messages can expire.
const PAUSE_PER_LIVE_FILE_MS: u64 = 5000;

/// What the cleaner does with the oldest file.
#[derive(Debug)]
pub(super) enum Verdict {
    /// It moves what is live, and removes the file.
    Goes,
    /// The file stays, because moving would not free enough.
    IsNeeded,
    /// The file keeps finished files after it, for this reason.
    IsPinned(String),
}

/// What earlier looks at the later files have found.
#[derive(Debug, Default)]
pub(super) struct MoveEstimate {
    /// It is worth moving what is live before this physical offset.
    worth_before: u64,
    /// The last result of [`state_of`] that a look has seen, whether the disk was full, and whether
    /// a rotation was wanted.
    seen: ((u64, u64), bool, bool),
    /// The next look is due between these times of the monotonic clock.
    next_ms: Range<u64>,
}

impl MoveEstimate {
    /// Lets the next decision look at all files.
    pub(super) fn forget(&mut self) {
        *self = Self::default();
    }

    /// Lets the next decisions look only at the oldest file, unless the disk is full.
    pub(super) fn postpone(&mut self) {
        self.next_ms = u64::MAX..u64::MAX;
    }

    /// Decides about the oldest file. All records before `dispatched` are in their queues.
    pub(super) fn decide(
        &mut self,
        parts: &CleanerParts,
        queued: Queued<'_>,
        file: &MappedFile,
        dispatched: u64,
        room: Option<Room>,
    ) -> Result<Verdict> {
        // It is given if jobs cannot finish before retention has freed space.
        let room_bytes = room.filter(|room| room.is_tight).map(|room| room.bytes);
        let to_rotate = room.filter(|room| room.wants_rotation).map(|room| room.bytes);
        if file.end() <= self.worth_before
            || !has_live(queued, file.end())?
                && live_bytes(parts, file, 1)?.is_some_and(|live| live.is_worth_copying())
        {
            return Ok(Verdict::Goes);
        }
        let log = parts.writer.log.files();
        let now_ms = parts.writer.clock.monotonic_ms();
        // The newest file is never removed.
        let end = dispatched.min(log.published().saturating_sub(1));
        let max = usize::try_from((end - file.start()) / file.size_bytes()).unwrap_or(usize::MAX);
        if room_bytes.is_none() && (max < 2 || now_ms < self.next_ms.start) || max == 0 {
            return Ok(Verdict::IsNeeded);
        }
        let state = (state_of(queued)?, room_bytes.is_some(), to_rotate.is_some());
        if now_ms < self.next_ms.end && state == self.seen {
            return Ok(Verdict::IsNeeded);
        }
        let mut count = 1;
        loop {
            count = max.min(count * 2);
            let Some(mut live) = live_bytes(parts, file, count)? else {
                return Ok(Verdict::IsNeeded);
            };
            let mut queues = queued.claims_before(live.end())?;
            claims(&queues).try_for_each(|claim| add_live(queued, claim, &mut live))?;
            let mut worth =
                live.worth_copying_before(room).or_else(|| live.frees_room_before(room_bytes?));
            if worth.is_none() && count < max {
                continue;
            }
            if let (None, Some(bytes)) = (worth, to_rotate)
                && let Some(mut all) = live_bytes(parts, file, max + 1)?
            {
                queues = queued.claims_before(all.end())?;
                claims(&queues).try_for_each(|claim| add_live(queued, claim, &mut all))?;
                worth = all.rotation_gains_before(bytes, dispatched);
            }
            let verdict = match worth {
                None => Verdict::IsNeeded,
                Some(end) => match check_all_movable(queued, &queues, end)? {
                    Removal::Blocked(reason) => Verdict::IsPinned(reason),
                    Removal::Allowed => {
                        self.worth_before = end;
                        return Ok(Verdict::Goes);
                    }
                },
            };
            let took_ms = parts.writer.clock.monotonic_ms().saturating_sub(now_ms);
            let longest_ms = live.total().bytes() / file.size_bytes() * PAUSE_PER_LIVE_FILE_MS;
            let shortest_ms = longest_ms.min(took_ms * PAUSE_PER_CHECK);
            // Workers that wait for space get it soon after results have expired.
            let longest_ms = if room_bytes.is_some() { shortest_ms } else { longest_ms };
            self.next_ms = now_ms + shortest_ms..now_ms + longest_ms;
            self.seen = state;
            return Ok(verdict);
        }
    }
}

/// The end of the log, and the number of unfinished messages in the queues. Reads no unit.
pub(super) fn state_of(queued: Queued<'_>) -> Result<(u64, u64)> {
    let end = queued.writer.log.files().published();
    Ok((end, claims(&queued.claims_before(u64::MAX)?).map(Claim::count).sum()))
}

/// Whether a message before a physical offset is still needed.
fn has_live(queued: Queued<'_>, end: u64) -> Result<bool> {
    for claim in claims(&queued.claims_before(end)?) {
        for unit in claim.units(end) {
            if !claim.has_expired(queued.writer, &unit?) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
