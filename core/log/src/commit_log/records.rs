//! The iterator over a range of the log, for all that reads it from record to record and is no
//! [`Scan`](super::Scan). It yields records, blanks and damaged ranges.
//!
//! * Before its *durable end*, all that is no record or blank is damage, also zeros and a missing
//!   file. The iterator continues after it, by [the one rule](super::damage).
//! * From that offset on, a writer may be at work, or a crash may have stopped one. So there, the
//!   first such place ends the iterator.
//! * Bytes that cannot be read are no damage, because nothing is known about them. They are an
//!   error, which ends the iterator.
//! * It leaves out what retention has removed, and unmaps the pages that it has passed.

use std::ops::Range;

use super::damage::record_after_damage;
use super::message_view::{MessageView, view};
use super::walk::{Cursor, NoRecord, damage_at, defect_at};
use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Defect, RecordLayout};
use crate::files::mapped::{MappedFileQueue, Pin, Progress};
use crate::runtime::error::{Error, Result};

/// What [`Records`] yields.
#[derive(Debug)]
pub enum LogItem<R = MessageView> {
    Record(R),
    /// The blank that ends a file: its physical offset, and its size.
    Blank(u64, u32),
    /// The range ends at the next intact record, or else at the durable end.
    Damaged {
        range: Range<u64>,
        error: Error,
    },
}

/// An item that is no record.
type Gap = LogItem<!>;

/// Reads a range of the log; see the module.
#[derive(Debug)]
pub struct Records<'q> {
    log: &'q MappedFileQueue,
    cursor: Cursor,
    progress: Progress,
    end: u64,
    durable_end: u64,
    damage_at_end: Option<Error>,
}

impl<'q> Records<'q> {
    /// Reads what begins in a range, as far as the log is readable. A record or a blank must begin
    /// at its start. Its end is also the durable end.
    #[inline]
    pub fn new(log: &'q MappedFileQueue, range: Range<u64>, crc: CrcCheck) -> Self {
        Self {
            log,
            cursor: Cursor::new(range.start, crc),
            progress: Progress::begin_at(range.start),
            end: range.end,
            durable_end: range.end,
            damage_at_end: None,
        }
    }

    /// Lowers the durable end to a physical offset.
    #[inline]
    #[must_use]
    pub fn durable_to(mut self, offset: u64) -> Self {
        self.durable_end = self.durable_end.min(offset);
        self
    }

    /// Makes any damage end the iterator.
    #[inline]
    #[must_use]
    pub fn until_damage(self) -> Self {
        self.durable_to(0)
    }

    /// The physical offset at which the iterator continues, or has ended.
    #[inline]
    pub fn offset(&self) -> u64 {
        self.cursor.position
    }

    /// The damage that has ended the iterator. `None` if it has ended at zeros, or at the end of
    /// its range or of the log.
    pub fn damage_at_end(&self) -> Option<Error> {
        self.damage_at_end.clone()
    }

    /// The next record. Damage before it is an error.
    pub fn next_or_fail(&mut self) -> Result<Option<MessageView>> {
        for item in self {
            match item? {
                LogItem::Record(message) => return Ok(Some(message)),
                LogItem::Blank(..) => {}
                LogItem::Damaged { error, .. } => return Err(error),
            }
        }
        Ok(None)
    }

    /// The next record. Passes the damage before it.
    pub fn next_intact(&mut self) -> Result<Option<MessageView>> {
        for item in self {
            if let LogItem::Record(message) = item? {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Like `next`, but only shows a record to `see`. This saves two atomic operations for its pin.
    #[inline(always)]
    pub fn visit<R>(
        &mut self,
        mut see: impl FnMut(&RecordView<'_>) -> R,
    ) -> Result<Option<LogItem<R>>> {
        self.step(
            #[inline(always)]
            |pin, layout| see(&view(pin, layout)),
        )
    }

    /// Like `next`, but gives a record to `take`.
    #[inline(always)]
    pub(super) fn step<R>(
        &mut self,
        mut take: impl FnMut(&Pin, RecordLayout) -> R,
    ) -> Result<Option<LogItem<R>>> {
        while self.cursor.position < self.end {
            let log = self.log;
            let gap = match self.cursor.read(|at| log.pin(at), &mut take) {
                Some(Ok(taken)) => {
                    self.progress.move_to(self.cursor.position, log);
                    return Ok(Some(LogItem::Record(taken)));
                }
                Some(Err(reason)) => self.pass_gap(*reason)?,
                None => self.pass_absent_file()?,
            };
            match gap {
                Some(Gap::Blank(at, size)) => return Ok(Some(LogItem::Blank(at, size))),
                Some(Gap::Damaged { range, error }) => {
                    return Ok(Some(LogItem::Damaged { range, error }));
                }
                None => {}
            }
        }
        Ok(None)
    }

    /// Moves past what is at the beginning of the pin, or ends the iterator there.
    #[cold]
    fn pass_gap(&mut self, (pin, reason): (Pin, NoRecord)) -> Result<Option<Gap>> {
        let at = self.offset();
        let room = pin.file().end() - at;
        match reason {
            NoRecord::Blank(size) if u64::from(size) == room => {
                self.cursor.move_to(pin.file().end());
                self.progress.move_to(self.cursor.position, self.log);
                Ok(Some(Gap::Blank(at, size)))
            }
            NoRecord::Blank(size) => {
                let error = damage_at(pin.file(), at, "bad size of a blank");
                self.pass_damage(error.expected(room, size))
            }
            NoRecord::Defect(Defect::Free) if at >= self.durable_end => {
                self.finish();
                Ok(None)
            }
            NoRecord::Defect(defect) => self.pass_damage(defect_at(&pin, at, defect)),
            NoRecord::Unreadable(error) => {
                self.finish();
                Err(error)
            }
        }
    }

    /// Call this if the log has nothing readable at the position.
    #[cold]
    fn pass_absent_file(&mut self) -> Result<Option<Gap>> {
        let at = self.offset();
        match (self.log.removed_up_to(at), self.log.check_has_file(at)) {
            (Some(first), _) => self.cursor.move_to(first),
            (None, Err(lost)) => return self.pass_damage(lost),
            (None, Ok(())) => self.finish(),
        }
        Ok(None)
    }

    fn pass_damage(&mut self, error: Error) -> Result<Option<Gap>> {
        let start = self.offset();
        if start >= self.durable_end {
            self.damage_at_end = Some(error);
            self.finish();
            return Ok(None);
        }
        let next = record_after_damage(self.log, start..self.durable_end);
        let end = next.inspect_err(|_| self.finish())?.unwrap_or(self.durable_end);
        // The search has unmapped what it has passed.
        self.cursor.move_to(end);
        self.progress = Progress::begin_at(end);
        Ok(Some(Gap::Damaged { range: start..end, error }))
    }

    fn finish(&mut self) {
        self.end = self.offset();
    }
}

impl Iterator for Records<'_> {
    type Item = Result<LogItem>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.step(MessageView::holding).transpose()
    }
}
