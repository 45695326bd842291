//! Lets a binding copy many records of a scan at once, with [`Scan::copy_stretch`].
//!
//! A *stretch* is records that follow one another in a log file, and that the scan returns as they
//! are stored. They get the same checks as in any other step. But nothing is done between two of
//! them, and one copy takes them all.

use std::ops::ControlFlow::{self, Break, Continue};

use super::Scan;
use crate::files::codec::RecordView;
use crate::files::codec::pack::may_be_packed;
use crate::files::codec::record::{CrcCheck, has_right_crc, parse_usual};
use crate::files::mapped::{Pin, Place};

impl Scan {
    /// Whether the scan can have stretches. One that selects records or reads backwards has none.
    #[doc(hidden)]
    #[must_use]
    pub fn has_stretches(&self) -> bool {
        self.wanted.is_none() && !self.is_reverse()
    }

    /// Passes the stretch that follows the message of the last read, and lets `copy` copy it. It
    /// has at most `max_bytes`, and no body of more than `max_body_bytes`.
    ///
    /// Returns its size. That is in a `Break` if only a step can continue, because the next record
    /// needs more work, such as a pack, a hidden record or a damaged one.
    ///
    /// The copy counts only if the size is not 0. It is 0 if a page was lost meanwhile. The next
    /// read reports that, as it does any other damage.
    #[doc(hidden)]
    pub fn copy_stretch(
        &mut self,
        max_bytes: usize,
        max_body_bytes: usize,
        copy: &mut dyn FnMut(&[u8], Place),
    ) -> ControlFlow<usize, usize> {
        let may_continue = self.allowed_to > 0 && self.on_boundary && self.has_stretches();
        if !may_continue {
            return Break(0);
        }
        let Some(pin) = self.cursor.pin() else {
            return Continue(0);
        };
        let (size_bytes, is_interrupted) = self.check_stretch(pin, max_bytes, max_body_bytes);
        if size_bytes > 0 {
            copy(&pin.bytes()[..size_bytes], pin.place());
            if !pin.is_intact(size_bytes) {
                return Break(0);
            }
            self.cursor.advance(size_bytes);
        }
        if is_interrupted { Break(size_bytes) } else { Continue(size_bytes) }
    }

    /// Checks the records at the beginning of the cursor's pin. Returns their size, and whether the
    /// next one needs a step.
    #[inline(never)]
    fn check_stretch(&self, pin: &Pin, max_bytes: usize, max_body_bytes: usize) -> (usize, bool) {
        let begin = self.cursor.position;
        let verifies = self.cursor.crc == CrcCheck::Verify;
        let mut rest = pin.bytes();
        let mut size_bytes = 0;
        let is_interrupted = loop {
            let at = begin + size_bytes as u64;
            if at >= self.allowed_to || rest.is_empty() {
                break false;
            }
            let Some(layout) = parse_usual(rest, at, CrcCheck::Skip) else { break true };
            let size = layout.size as usize;
            if size_bytes + size > max_bytes || layout.body_bytes as usize > max_body_bytes {
                break false;
            }
            pin.fetch_ahead_of(size_bytes, size);
            if self.unpacking.may_take(may_be_packed(rest, layout))
                || self.hidden.may_have(rest, layout)
                    && self.hidden.has(&RecordView::new(rest, layout))
                || verifies && !has_right_crc(rest, layout)
            {
                break true;
            }
            rest = &rest[size..];
            size_bytes += size;
        };
        (size_bytes, is_interrupted)
    }
}
