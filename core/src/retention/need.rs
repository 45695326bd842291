//! Finds how much room retention needs under the rule `jobs`, to get past the unfinished jobs to
//! the space behind them.

use super::CleanerParts;
use super::claims::{Queued, claims};
use super::copy_forward::live_bytes;
use super::finished::state_of;
use super::live_jobs::add_live;
use crate::delivery::delay::GROWTH_BYTES;
use crate::files::space::Need;
use crate::runtime::error::Result;

/// With so many times the rough estimate, the room is not worth a look at each job.
const SAFE_TIMES: u64 = 4;
/// A look at so many jobs takes only milliseconds. The rough estimate would hold back the outcomes
/// of a burst until the next pass.
const FEW_JOBS: u64 = 100_000;

/// The result of the last look at each job.
#[derive(Debug, Default)]
pub(super) struct NeedEstimate {
    /// The beginning of the log and the result of [`state_of`] at that time.
    seen: (u64, (u64, u64)),
    need: Need,
}

impl NeedEstimate {
    /// The disk has `room_bytes` for copies.
    pub(super) fn find(
        &mut self,
        parts: &CleanerParts,
        queued: Queued<'_>,
        room_bytes: u64,
    ) -> Result<Need> {
        let log = parts.writer.log.files();
        let Some(oldest) = log.find(log.min_offset()) else { return Ok(Need::default()) };
        let state @ (log_end, unfinished) = state_of(queued)?;
        let rough = oldest.size_bytes() + unfinished * GROWTH_BYTES;
        if unfinished > FEW_JOBS && room_bytes > SAFE_TIMES * rough {
            return Ok(Need {
                bytes: rough,
                all_bytes: rough,
                jobs: unfinished,
                spans_files: true,
                ..Need::default()
            });
        }
        let seen = (oldest.start(), state);
        let files = (log_end - oldest.start()).div_ceil(oldest.size_bytes());
        if self.seen != seen
            && let Some(mut live) = live_bytes(parts, &oldest, files as usize)?
        {
            let queues = queued.claims_before(live.end())?;
            claims(&queues).try_for_each(|claim| add_live(queued, claim, &mut live))?;
            *self = Self { seen, need: live.need(room_bytes, log_end) };
        }
        Ok(self.need)
    }
}
