//! A position in the log that notices when the log before it changes. Names save it in their files,
//! and programs as a [`Bookmark`].

use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::str::FromStr;

use super::presence::check_none_lost;
use super::{MessageView, check_undamaged_at, is_border};
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The advice for a position at which no scan can continue.
pub(crate) const NAME_AN_OFFSET: &str =
    "open the scan with an offset, such as 0 for the oldest message";

/// A physical offset, with a fingerprint of the last record that begins before it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Position {
    pub(crate) offset: u64,
    /// Where that record is. Empty if it is damaged or was removed.
    pub(crate) record: Range<u64>,
    pub(crate) stored_ms: i64,
    pub(crate) crc: u32,
}

/// Where a position was saved.
#[derive(Clone, Copy)]
pub(crate) enum SavedIn<'a> {
    /// The file of a name.
    Name(&'a Path),
    Bookmark,
}

impl SavedIn<'_> {
    /// `what` gets the words for the position.
    fn error(self, status: Status, what: &dyn Fn(&str) -> String) -> Error {
        match self {
            Self::Name(path) => Error::new(status, what("the position of this name")).at_path(path),
            Self::Bookmark => Error::new(status, what("this bookmark")),
        }
    }
}

impl Position {
    pub(crate) fn after(offset: u64, last: Option<&MessageView>) -> Self {
        let Some(last) = last else { return Self { offset, ..Self::default() } };
        let record = last.physical_offset().get()..last.end_offset().get();
        let crc = crc32fast::hash(last.record().bytes());
        Self { offset, record, stored_ms: last.store_timestamp_ms(), crc }
    }

    /// Whether both records are known, and this one was stored later.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        !other.record.is_empty() && self.stored_ms > other.stored_ms
    }

    /// Fails if the log ends before this position, or has other bytes before it. A caller that
    /// `skips_damage` accepts a record that is only damaged.
    pub(crate) fn check(
        &self,
        log: &MappedFileQueue,
        saved_in: SavedIn<'_>,
        skips_damage: bool,
    ) -> Result<()> {
        let refusal = |what: &dyn Fn(&str) -> String, advice| {
            Err(saved_in.error(Status::Corruption, what).at_offset(self.offset).advise(advice))
        };
        let is_in_log = self.offset <= log.published();
        if is_in_log && (self.record.is_empty() || !self.has_other_bytes(log)?) {
            return Ok(());
        }
        let is_damaged = is_in_log
            && check_undamaged_at(log, self.record.start).is_err()
            && is_border(log, self.offset.max(self.record.end));
        if !is_damaged {
            return refusal(
                &|it| format!("the log before {it} was cut or replaced"),
                NAME_AN_OFFSET,
            );
        }
        if skips_damage {
            return Ok(());
        }
        let advice = "open the scan with this offset, or let it skip damage";
        refusal(&|it| format!("the last message before {it} is damaged"), advice)
    }

    fn has_other_bytes(&self, log: &MappedFileQueue) -> Result<bool> {
        let Some(pin) = log.pin(self.record.start) else { return Ok(false) };
        let length = self.record.end.saturating_sub(self.record.start) as usize;
        let crc = pin.bytes().get(..length).map(crc32fast::hash);
        pin.check(length.min(pin.bytes().len()))?;
        Ok(crc != Some(self.crc))
    }

    /// Like [`Self::check`], but also fails if retention has removed the next message, or if its
    /// file is lost.
    pub(crate) fn check_can_continue(
        &self,
        log: &MappedFileQueue,
        saved_in: SavedIn<'_>,
        skips_damage: bool,
    ) -> Result<()> {
        let first = log.min_offset();
        if self.offset >= first || log.after_last_removed(self.offset).is_some() {
            return self.check(log, saved_in, skips_damage);
        }
        check_none_lost(log, self.offset)?;
        let what = |it: &str| format!("retention has removed messages after {it}");
        Err(saved_in
            .error(Status::OffsetOutOfRange, &what)
            .expected(format!("{first} or more, where the log begins now"), self.offset)
            .advise(NAME_AN_OFFSET))
    }

    /// Like [`Self::check_can_continue`], but leaves it to the scan to report or skip lost files.
    pub(crate) fn check_for_scan(
        &self,
        log: &MappedFileQueue,
        saved_in: SavedIn<'_>,
        skips_damage: bool,
    ) -> Result<()> {
        match self.check_can_continue(log, saved_in, skips_damage) {
            Err(error) if error.status() == Status::MissingFile => Ok(()),
            checked => checked,
        }
    }
}

/// The position of a scan, which a program can save anywhere. A scan that
/// [begins there](crate::ScanOptions::bookmark) fails if the log before it is no longer the same,
/// as after a restore or a power failure.
///
/// As text, it has at most 63 ASCII characters. Parsing ignores white space around them, and fails
/// with [`Status::InvalidArgument`] for a text that was changed or shortened.
///
/// ```
/// use cairnlog_log::{Log, Message, ScanOptions, StoreOptions};
///
/// # let directory = tempfile::tempdir()?;
/// # let log = Log::open(directory.path(), &StoreOptions::default())?;
/// log.append(&Message::new("orders", b"20 pears"))?;
/// log.append(&Message::new("orders", b"3 plums"))?;
/// let mut scan = log.scan_with(&ScanOptions::new())?;
/// scan.next().transpose()?;
/// let saved = scan.bookmark()?.to_string();
///
/// let mut rest = log.scan_with(&ScanOptions::new().bookmark(saved.parse()?))?;
/// assert_eq!(rest.next().transpose()?.unwrap().body(), b"3 plums");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Bookmark(pub(crate) Position);

impl Bookmark {
    pub(crate) fn of(position: Position) -> Self {
        Self(Position { stored_ms: 0, ..position })
    }

    /// The physical offset at which a scan continues.
    #[must_use]
    pub fn offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.0.offset)
    }

    /// Reads the fields, without their checksum.
    fn of_fields(text: &str) -> Option<Self> {
        let [offset, back, length, crcs] = text.split('-').collect::<Vec<_>>()[..] else {
            return None;
        };
        let hexadecimal = |text| u32::from_str_radix(text, 16).ok();
        let offset = offset.parse::<i64>().ok()?.cast_unsigned();
        let start = offset.checked_sub(u64::from_str_radix(back, 16).ok()?)?;
        let length = u64::from(hexadecimal(length)?);
        let record = if length == 0 { 0..0 } else { start..start + length };
        Some(Self(Position { offset, record, stored_ms: 0, crc: hexadecimal(crcs.get(..8)?)? }))
    }
}

impl fmt::Display for Bookmark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(Position { offset, record, crc, .. }) = self;
        let back = if record.is_empty() { 0 } else { offset - record.start };
        let fields = format!("{offset}-{back:x}-{:x}-{crc:08x}", record.end - record.start);
        write!(f, "{fields}{:08x}", crc32fast::hash(fields.as_bytes()))
    }
}

impl FromStr for Bookmark {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let text = text.trim_start_matches('\u{feff}').trim();
        Self::of_fields(text).filter(|it| it.to_string().eq_ignore_ascii_case(text)).ok_or_else(
            || {
                let found: String = text.chars().take(80).collect();
                Error::new(Status::InvalidArgument, "this is no bookmark, or only a part of one")
                    .expected("the whole text that a scan has given", format!("{found:?}"))
            },
        )
    }
}
