//! Makes the [positions](Position) that a scan saves under its name, or gives as bookmarks.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Scan, was_closed};
use crate::commit_log::{
    BlockLocator, Bookmark, LogItem, MessageView, Position, Query, Records, TimeLimit,
    border_before, check_is_border, find_at, pack_around,
};
use crate::files::blocks::BLOCK_BYTES;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Mutex;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// A scan shares this with those that continue it. A program can ask for a position after each
/// message, so the search for one begins at the last.
#[derive(Debug)]
pub(crate) struct Positions {
    log: Arc<MappedFileQueue>,
    pub(crate) time_limit: Option<Arc<TimeLimit>>,
    /// No record from the beginning of the scan up to this offset is too late.
    in_time_to: AtomicU64,
    last: Mutex<LastPosition>,
}

#[derive(Debug, Default)]
struct LastPosition {
    position: Position,
    /// The physical offsets of the messages in its record, if the position is inside a pack.
    packed_offsets: Range<u64>,
}

impl Positions {
    /// For a scan that has begun at a physical offset.
    pub(crate) fn new(log: &Arc<MappedFileQueue>, begin: u64, limit: Option<TimeLimit>) -> Self {
        let time_limit = limit.map(Arc::new);
        let in_time_to = AtomicU64::new(begin);
        Self { log: Arc::clone(log), time_limit, in_time_to, last: Mutex::default() }
    }

    /// Lowers an offset of the scan to its first record after `until_time`. The scan has passed
    /// such records, but the next one, with a later time, must get them.
    pub(crate) fn before_late(&self, offset: u64) -> Result<u64> {
        let from = self.in_time_to.load(Ordering::Relaxed).max(self.log.min_offset());
        let Some(limit) = self.time_limit.as_ref().filter(|_| from < offset) else {
            return Ok(offset);
        };
        let begin = pack_around(&self.log, from).map(|pack| pack.physical_offset());
        let later = Query::stored(limit.until_ms.saturating_add(1)..=i64::MAX);
        let first_late =
            Scan::new(&self.log, begin.unwrap_or(PhysicalOffset::new(from)), CrcCheck::Skip)
                .ending_at(offset)
                .skipping_damage(&Arc::default())
                .keeping_damage()
                .locating(Box::new(BlockLocator::new(&self.log, later)))
                .find(|found| found.as_ref().map_or(true, |it| limit.is_too_late(&it.record())));
        let end = first_late.transpose()?.map_or(offset, |it| it.physical_offset().get().max(from));
        self.in_time_to.fetch_max(end, Ordering::Relaxed);
        Ok(end)
    }

    /// Fails unless the offset is a border, or that of a message in a pack.
    pub(crate) fn at(&self, offset: u64) -> Result<Position> {
        let mut last = self.last.lock();
        let Range { start, end } = last.position.record;
        if offset > start && (offset == end || last.packed_offsets.contains(&offset)) {
            return Ok(Position { offset, ..last.position.clone() });
        }
        *last = match self.near_record_before(end, offset) {
            Some(record) => LastPosition::after(offset, Some(&record)),
            None => self.search(offset)?,
        };
        // A close takes the files away.
        if last.position.record.is_empty() && offset > 0 && self.log.committed().is_closed() {
            return Err(was_closed());
        }
        Ok(last.position.clone())
    }

    /// The record that ends at an offset, if that is soon after a known border.
    fn near_record_before(&self, border: u64, offset: u64) -> Option<MessageView> {
        offset.checked_sub(border).filter(|distance| *distance <= BLOCK_BYTES)?;
        let mut records = Records::new(&self.log, border..offset, CrcCheck::Skip).until_damage();
        loop {
            let item = records.visit(|record| record.physical_offset().get()).ok()??;
            if let LogItem::Record(start) = item
                && records.offset() == offset
            {
                return find_at(&self.log, start);
            }
        }
    }

    fn search(&self, offset: u64) -> Result<LastPosition> {
        if let Some(pack) = pack_around(&self.log, offset) {
            let start = pack.physical_offset().get();
            let record = pack.record();
            let count = record.packed_count().filter(|count| *count <= record.bytes().len());
            let packed_offsets = start..start + count.unwrap_or(0) as u64;
            if packed_offsets.contains(&offset) {
                return Ok(LastPosition {
                    packed_offsets,
                    ..LastPosition::after(offset, Some(&pack))
                });
            }
        }
        check_is_border(&self.log, PhysicalOffset::new(offset))?;
        Ok(LastPosition::after(offset, self.last_record_before(offset)?.as_ref()))
    }

    /// The record that ends at a border, or before the padding that ends there.
    fn last_record_before(&self, border: u64) -> Result<Option<MessageView>> {
        let start = border_before(&self.log, border)?;
        let found = find_at(&self.log, start).filter(|_| start < border);
        if found.is_some() || start == border {
            return Ok(found);
        }
        let earlier = border_before(&self.log, start)?;
        Ok(find_at(&self.log, earlier).filter(|_| earlier < start))
    }
}

impl LastPosition {
    fn after(offset: u64, record: Option<&MessageView>) -> Self {
        Self { position: Position::after(offset, record), packed_offsets: 0..0 }
    }
}

impl Scan {
    /// The position after the messages that the scan has returned or filtered out, for a program
    /// that saves it with its results. A scan with the same options that
    /// [begins there](crate::ScanOptions::bookmark) returns the rest. With `until_time`, it is
    /// before the first later message.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the scan is a reverse one.
    /// - [`Status::StoreClosed`]: its store was closed.
    pub fn bookmark(&self) -> Result<Bookmark> {
        Self::with_bookmarks(Some(self))?.bookmark_at(self.offset())
    }

    /// Like [`Self::bookmark`], for an earlier offset of the scan.
    pub(crate) fn bookmark_at(&self, offset: PhysicalOffset) -> Result<Bookmark> {
        self.begin_sync_before(offset.get())?;
        let positions = self.positions();
        positions.at(positions.before_late(offset.get())?).map(Bookmark::of)
    }

    /// Fails unless there is a scan, and it reads forwards.
    pub(crate) fn with_bookmarks(scan: Option<&Self>) -> Result<&Self> {
        scan.filter(|scan| !scan.is_reverse()).ok_or_else(Self::refusal_of_bookmark)
    }

    pub(crate) fn refusal_of_bookmark() -> Error {
        let what = "a reverse scan or the tail of a queue has no bookmarks";
        Error::new(Status::InvalidArgument, what).advise("use its offset")
    }

    pub(crate) fn positions(&self) -> &Arc<Positions> {
        self.positions.get_or_init(|| Arc::new(Positions::new(&self.queue, 0, None)))
    }

    pub(crate) fn with_positions(self, positions: Option<Arc<Positions>>) -> Self {
        Self { positions: positions.map(Into::into).unwrap_or_default(), ..self }
    }

    /// `None` if it has no `until_time`.
    pub(crate) fn time_limit(&self) -> Option<&Arc<TimeLimit>> {
        self.positions.get()?.time_limit.as_ref()
    }
}
