//! Lets a scan continue after damage, and reports each range that it leaves out.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Scan, ScanContext};
use crate::commit_log::damage::{Part, part_at};
use crate::files::codec::record::CrcCheck;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl Scan {
    /// Makes the scan skip damage.
    pub(crate) fn skipping_damage(self, context: &Arc<ScanContext>) -> Self {
        Self { skipping: Some(Arc::clone(context)), is_plain: false, ..self }
    }

    /// The damaged ranges of the log that the scan has skipped so far, in the order in which it met
    /// them. Each is in one log file, or before the oldest one if files are lost there. A range
    /// never changes once it is in the list.
    #[must_use]
    pub fn skipped(&self) -> &[Range<PhysicalOffset>] {
        &self.skipped
    }

    /// Makes the scan keep the errors that it skips for [`Scan::take_damage`]. It neither logs
    /// nor counts them.
    #[doc(hidden)]
    #[must_use]
    pub fn keeping_damage(self) -> Self {
        Self { damage: Some(Vec::new()), ..self }
    }

    /// The errors that the scan has kept since the last call, one for each skipped range.
    #[doc(hidden)]
    #[inline]
    pub fn take_damage(&mut self) -> Vec<Error> {
        self.damage.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Moves past the damage for which the last step has failed. Returns that `error` if the scan
    /// does not skip, or if the cause is neither in the bytes of the log nor a lost oldest file.
    #[cold]
    pub(super) fn skip(&mut self, error: Error) -> Result<()> {
        let Some(context) = self.skipping.clone() else { return Err(error) };
        let lost = self.lost_part(&error);
        if lost.is_none() && error.status() != Status::Corruption {
            return Err(error);
        }
        // The log can also have been replaced, which has the same status.
        self.scan_end.as_ref().map_or(Ok(()), |scan_end| scan_end.check())?;
        let range = if let Some(lost) = lost.clone() {
            self.cursor.move_to(if self.is_reverse() { self.until } else { lost.end });
            self.on_boundary = true;
            lost
        } else if let Some(pack) = self.unpacking.skip() {
            pack
        } else if self.is_reverse() {
            self.skip_backwards()
        } else {
            self.skip_forwards()?
        };
        if range.is_empty() {
            return if lost.is_some() { Ok(()) } else { Err(error) };
        }
        if let Some(damage) = &mut self.damage {
            damage.push(error);
        } else {
            context.skipped_bytes.fetch_add(range.end - range.start, Ordering::Relaxed);
            let what = "a scan has skipped a damaged part of the log, and lacks its messages";
            tracing::warn!(from = range.start, to = range.end, %error, "{what}");
        }
        self.skipped.push(PhysicalOffset::new(range.start)..PhysicalOffset::new(range.end));
        Ok(())
    }

    /// What the scan lacks before the oldest file, if the `error` is that files are lost there.
    fn lost_part(&self, error: &Error) -> Option<Range<u64>> {
        let lost_from = error.offset().filter(|_| error.status() == Status::MissingFile)?;
        let first = self.queue.removed_up_to(lost_from)?;
        let position = self.cursor.position;
        let (start, end) =
            if self.is_reverse() { (self.until, position) } else { (position, self.until) };
        // 0 stands for the oldest message that retention has left.
        Some(if start == 0 { lost_from } else { start }..end.min(first))
    }

    /// Moves to the next intact record or blank, and returns the range before it. If there is none,
    /// moves to the end of the file, or to that of the log.
    fn skip_forwards(&mut self) -> Result<Range<u64>> {
        let start = self.cursor.position;
        let Some(mut pin) = self.queue.pin(start) else { return Ok(start..start) };
        let searched_to = pin.end().min(self.readable_end());
        let mut end = start;
        while end < searched_to.min(self.until) {
            pin.seek(end);
            match part_at(&pin, end..searched_to, CrcCheck::Verify)? {
                Part::Damage { end: next } => end = next,
                Part::Record(_) | Part::Blank => break,
            }
        }
        self.cursor.move_to(end);
        self.on_boundary = true;
        Ok(start..end)
    }
}
