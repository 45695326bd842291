//! The step from one record to the next, which the [iterator](super::records) and scans share, and
//! the errors for what is no record.

use crate::files::codec::record::{
    BLANK_BYTES, CrcCheck, Defect, Parsed, RecordLayout, parse, parse_usual,
};
use crate::files::mapped::{MappedFile, MappedFileQueue, Pin};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// Up to this size, the head and the end of a record are in most of its cache lines.
pub(super) const SMALL_RECORD_BYTES: usize = 320;

/// The reason why there is no record at a position.
#[derive(Debug)]
pub(super) enum NoRecord {
    /// A blank of this size ends the file.
    Blank(u32),
    Defect(Defect),
    /// A page cannot be read.
    Unreadable(Error),
}

/// The result for a record, or the pin and the reason if there is none.
type Found<R> = std::result::Result<R, Box<(Pin, NoRecord)>>;

/// A position in a log, and the rest of its file.
#[derive(Debug)]
pub(super) struct Cursor {
    pub(super) position: u64,
    pub(super) crc: CrcCheck,
    pin: Option<Pin>,
}

impl Cursor {
    pub(super) fn new(position: u64, crc: CrcCheck) -> Self {
        Self { position, crc, pin: None }
    }

    pub(super) fn move_to(&mut self, position: u64) {
        *self = Self::new(position, self.crc);
    }

    /// Moves to a record that it has passed. The pin begins there.
    pub(super) fn move_back(&mut self, position: u64, pin: Pin) {
        (self.position, self.pin) = (position, Some(pin));
    }

    /// Reads the record at the position and moves to its end. If there is none, the position stays,
    /// and the pin that is returned begins there. `None` at the readable end of the log, where
    /// `pin` finds nothing.
    #[inline(always)]
    pub(super) fn read<R>(
        &mut self,
        pin: impl FnOnce(u64) -> Option<Pin>,
        take: impl FnOnce(&Pin, RecordLayout) -> R,
    ) -> Option<Found<R>> {
        Some(match self.peek(pin, |_, _| ())? {
            Ok((layout, ())) => Ok(self.pass(layout, take)?),
            Err(none) => Err(none),
        })
    }

    /// The first half of [`Self::read`], which does not move. `test` gets the bytes from the record
    /// on. Here, the compiler knows the layout of a usual record, and omits checks of bounds.
    #[inline(always)]
    pub(super) fn peek<T>(
        &mut self,
        pin: impl FnOnce(u64) -> Option<Pin>,
        test: impl Fn(&[u8], RecordLayout) -> T,
    ) -> Option<Found<(RecordLayout, T)>> {
        let at = self.position;
        if self.pin.is_none() {
            self.pin = pin(at);
        }
        let rest = self.pin.as_ref()?;
        let bytes = rest.bytes();
        if let Some(layout) = parse_usual(bytes, at, self.crc) {
            let tested = test(bytes, layout);
            if rest.is_intact(layout.size as usize) {
                return Some(Ok((layout, tested)));
            }
        }
        Some(match read_any(rest, at, self.crc) {
            Ok(layout) => Ok((layout, test(bytes, layout))),
            Err(reason) => Err(Box::new((self.pin.take()?, reason))),
        })
    }

    /// Begins at the record that [`Self::peek`] has found.
    #[inline(always)]
    pub(super) fn pin(&self) -> Option<&Pin> {
        self.pin.as_ref()
    }

    /// The second half of [`Self::read`].
    #[inline(always)]
    pub(super) fn pass<R>(
        &mut self,
        layout: RecordLayout,
        take: impl FnOnce(&Pin, RecordLayout) -> R,
    ) -> Option<R> {
        let rest = self.pin.as_mut()?;
        let size = layout.size as usize;
        let taken = take(rest, layout);
        self.position += size as u64;
        if self.crc == CrcCheck::Verify || size <= SMALL_RECORD_BYTES {
            // Most bytes are read, so the processor can load the next ones now.
            rest.fetch_ahead(size);
        }
        if !rest.advance(size) {
            self.pin = None;
        }
        Some(taken)
    }

    /// Moves past records that the caller has read from [`Self::pin`].
    pub(super) fn advance(&mut self, size_bytes: usize) {
        self.position += size_bytes as u64;
        self.pin.take_if(|rest| !rest.advance(size_bytes));
    }
}

/// Reads the record at the beginning of a pin, or finds out why there is none.
#[inline(never)]
fn read_any(pin: &Pin, at: u64, crc: CrcCheck) -> std::result::Result<RecordLayout, NoRecord> {
    let parsed = parse(pin.bytes(), at, crc);
    check_pages(pin, &parsed).map_err(NoRecord::Unreadable)?;
    match parsed.map_err(NoRecord::Defect)? {
        Parsed::Record(layout) => Ok(layout),
        Parsed::Blank(size) => Err(NoRecord::Blank(size)),
    }
}

/// Fails if a page that was parsed could not be read. The parser then saw zeros that are not in the
/// file.
#[inline(always)]
pub(super) fn check_pages(pin: &Pin, parsed: &std::result::Result<Parsed, Defect>) -> Result<()> {
    let looked_at = match parsed {
        Ok(Parsed::Record(layout)) => layout.size as usize,
        Ok(Parsed::Blank(_)) => BLANK_BYTES as usize,
        Err(_) => usize::MAX,
    };
    pin.check(looked_at)
}

/// The error for damage at a physical offset in a file.
pub(super) fn damage_at(file: &MappedFile, offset: u64, what: &'static str) -> Error {
    Error::new(Status::Corruption, what).at_path(file.path()).at_offset(offset)
}

/// Like [`damage_at`], for a physical offset that need not have a file.
pub(super) fn damage_in_log(queue: &MappedFileQueue, offset: u64, what: &'static str) -> Error {
    match queue.find(offset) {
        Some(file) => damage_at(&file, offset, what),
        None => Error::new(Status::Corruption, what).at_offset(offset),
    }
}

/// The error for a damaged record at a physical offset.
pub(super) fn defect_at(pin: &Pin, at: u64, defect: Defect) -> Error {
    match defect {
        Defect::Free => damage_at(pin.file(), at, "a record is missing"),
        Defect::Damaged { what, expected, found } => {
            damage_at(pin.file(), at, what).expected(expected, found)
        }
    }
}
