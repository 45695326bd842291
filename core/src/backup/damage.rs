//! The damage that a backup finds in the log of its store.
//!
//! The copy gets the damaged bytes, and records their places. An update looks only at these places
//! again. If the store has other bytes there, it was repaired, and its log is copied anew from the
//! first of them.

use std::ops::Range;
use std::path::Path;

use cairnlog_log::internals::{LogItem, Records, with_damaged_bodies};

use super::copy::LOG_DIRECTORY;
use crate::files::codec::record::{CrcCheck, encode_blank};
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, OsDisk};

/// The damaged places of a log.
#[derive(Debug, Default)]
pub(super) struct Damage {
    pub(super) first: Option<Error>,
    /// The physical offsets of each, up to the next good record or the end of its file.
    pub(super) places: Vec<Range<u64>>,
}

impl Damage {
    /// The damage at the `saved` places, as far as the log still has them. `None` unless it is all
    /// still there.
    pub(super) fn find_again(log: &MappedFileQueue, saved: &[Range<u64>]) -> Option<Self> {
        let kept = &saved[saved.partition_point(|place| place.start < log.min_offset())..];
        let mut damage = Self::default();
        kept.iter().try_for_each(|place| damage.find(log, place.clone())).ok()?;
        (damage.places == kept).then_some(damage)
    }

    /// Checks all records in a range of the log, and adds what is damaged.
    pub(super) fn find(&mut self, log: &MappedFileQueue, range: Range<u64>) -> Result<()> {
        let mut records = Records::new(log, range, CrcCheck::Verify);
        while let Some(item) = records.visit(|_| ())? {
            if let LogItem::Damaged { range, error } = item {
                self.first.get_or_insert(error);
                self.places.push(range);
            }
        }
        Ok(())
    }

    /// Whether a physical offset is in a damaged place.
    pub(super) fn has(&self, offset: u64) -> bool {
        self.places.iter().any(|place| place.contains(&offset))
    }

    /// Whether no intact record follows the damage in a log with this `end`.
    pub(super) fn reaches(&self, end: u64) -> bool {
        self.places.last().is_some_and(|last| last.end >= end)
    }

    /// Whether more than bodies is damaged from a physical offset on.
    pub(super) fn hides_messages(&self, log: &MappedFileQueue, from: u64) -> bool {
        let mut new = self.places.iter().rev().take_while(|place| place.start >= from);
        new.any(|place| with_damaged_bodies(log, place.clone()).is_none())
    }
}

/// Writes the records and blanks to a damaged place of a copy that its `older` copy has intact.
pub(super) fn restore_intact(
    older: &MappedFileQueue,
    place: Range<u64>,
    copy: &Path,
) -> Result<()> {
    let Some(file) = older.find(place.start) else { return Ok(()) };
    let path = copy.join(LOG_DIRECTORY).join(format!("{:020}", file.start()));
    let target = OsDisk.open(&path, Access::Write).or_fail("cannot open", &path)?;
    let write = |bytes: &[u8], at: u64| {
        target.write_all_at(bytes, at - file.start()).or_fail("cannot write", &path)
    };
    for item in Records::new(older, place, CrcCheck::Verify) {
        match item? {
            LogItem::Record(message) => write(message.bytes(), message.physical_offset().get())?,
            LogItem::Blank(at, size) => {
                let mut blank = Vec::new();
                encode_blank(size, &mut blank);
                write(&blank, at)?;
            }
            LogItem::Damaged { .. } => {}
        }
    }
    target.sync_all().or_fail("cannot sync", &path)
}
