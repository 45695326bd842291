//! Lets a binding copy many records of a scan at once, with [`Scan::copy_stretch`].
//!
//! A *stretch* is records that follow one another in a log file, and that the scan returns as they
//! are stored. They get the same checks as in any other step. But nothing is done between two of
//! them, and one copy takes them all.

use super::Scan;
use crate::files::codec::RecordView;
use crate::files::codec::pack::may_be_packed;
use crate::files::codec::record::{CrcCheck, has_right_crc, parse_usual};
use crate::files::mapped::{Pin, Place};

/// The records that a scan has passed at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stretch {
    /// Their size. It is 0 if there are none.
    pub size_bytes: usize,
    /// Whether only a step can continue: the next record needs more work, such as a
    /// pack, a hidden record or a damaged one. Otherwise the stretch has ended at a limit of the
    /// caller, or at the end of what the scan has looked at.
    pub is_interrupted: bool,
}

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
    /// The copy counts only if the result has a size. It has none if a page was lost meanwhile. The
    /// next read reports that, as it does any other damage.
    #[doc(hidden)]
    pub fn copy_stretch(
        &mut self,
        max_bytes: usize,
        max_body_bytes: usize,
        copy: &mut dyn FnMut(&[u8], Place),
    ) -> Stretch {
        const INTERRUPTED: Stretch = Stretch { size_bytes: 0, is_interrupted: true };
        let may_continue = self.allowed_to > 0 && self.on_boundary && self.has_stretches();
        if !may_continue {
            return INTERRUPTED;
        }
        let Some(pin) = self.cursor.pin() else {
            return Stretch { size_bytes: 0, is_interrupted: false };
        };
        let stretch = self.check_stretch(pin, max_bytes, max_body_bytes);
        if stretch.size_bytes > 0 {
            copy(&pin.bytes()[..stretch.size_bytes], pin.place());
            if !pin.is_intact(stretch.size_bytes) {
                return INTERRUPTED;
            }
            self.cursor.advance(stretch.size_bytes);
        }
        stretch
    }

    /// Checks the records at the beginning of the cursor's pin.
    #[inline(never)]
    fn check_stretch(&self, pin: &Pin, max_bytes: usize, max_body_bytes: usize) -> Stretch {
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
                || self.hidden.may_have(layout) && self.hidden.has(&RecordView::new(rest, layout))
                || verifies && !has_right_crc(rest, layout)
            {
                break true;
            }
            rest = &rest[size..];
            size_bytes += size;
        };
        Stretch { size_bytes, is_interrupted }
    }
}
