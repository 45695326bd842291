//! Finds a border of records near a physical offset.
//!
//! A record does not tell where the one before it begins, and a search for one could find the bytes
//! of a record inside a body. So a border counts only if the index has it, or if a walk has reached
//! it from such a one. Some borders of these walks are kept, so that each file is walked only once.

use super::{BlockIndex, NEAR_BYTES, anchor_of, index_in, offsets};
use crate::commit_log::damage::{Part, part_at};
use crate::commit_log::walk::SMALL_RECORD_BYTES;
use crate::files::blocks::{Anchor, Node, Outline};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::{MappedFile, Pin, Progress};
use crate::runtime::error::Result;
use crate::sys::disk::Access;

impl BlockIndex<'_> {
    /// The last border that the index knows at or before a physical offset, in the same file. This
    /// is the beginning of the file if it knows none, and `None` if the log has no such file.
    ///
    /// The offset can be after the readable end of a reader. The border then ends a record that is
    /// in the file. That record need not be durable, and it can be inside a batch. After a power
    /// failure, there can be holes before it.
    pub fn border_before(self, offset: u64) -> Option<u64> {
        let file = self.log.find(offset)?;
        if offset <= self.log.committed().get() {
            let outline = self.outline(&file, file.start()..offset);
            return Some(self.border_in(&file, &outline, offset));
        }
        let opened = self.is_trusted().then(|| self.open(&file)).flatten();
        let read = |opened: Box<_>| Outline::read(&*opened, &|it| self.is_written(&file, it));
        Some(self.border_in(&file, &opened.map(read).unwrap_or_default(), offset))
    }

    /// Like [`Self::fits`], also after the readable end. It first avoids the mapping: on a full
    /// tmpfs, that cannot even read a page that was never written.
    fn is_written(self, file: &MappedFile, anchor: Anchor) -> bool {
        let mut size = [0; 4];
        let opened = self.log.disk().open(file.path(), Access::Read);
        opened.and_then(|opened| opened.read_full_at(&mut size, anchor.start.into())).is_ok()
            && u32::from_be_bytes(size) == anchor.end - anchor.start
            && anchor_of(file, offsets(file, anchor.start..anchor.end)) == Some(anchor)
    }

    fn border_in(self, file: &MappedFile, outline: &Outline, offset: u64) -> u64 {
        let index = index_in(file, offset);
        let found = outline.nodes().into_iter().find_map(|it| self.border_below(file, it, index));
        file.start() + u64::from(found.unwrap_or(outline.anchor().end))
    }

    /// `None` if the node ends at or before the index.
    fn border_below(self, file: &MappedFile, node: &Node, index: u32) -> Option<u32> {
        let at = node.entries.partition_point(|entry| entry.anchor.end <= index);
        let last_record = node.entries.get(at)?.anchor.start;
        if last_record <= index {
            return Some(last_record);
        }
        let below = self.child(file, node, at).and_then(|it| self.border_below(file, &it, index));
        below.or(Some(node.anchor_before(at).end))
    }

    /// Returns a border that is before `position`, and near it. Walks what the index lacks. The pin
    /// has the file from its beginning to this position at least. It is moved within the file.
    pub(crate) fn near_border_before(self, pin: &mut Pin, position: u64) -> Result<u64> {
        let file = pin.file();
        let offset = position - 1;
        let fits = |anchor| self.fits(file, anchor);
        let walked = self.log.blocks.walked_before(file.start(), index_in(file, offset), &fits);
        let mut border = file.start() + u64::from(walked.map_or(0, |anchor| anchor.start));
        if offset - border > NEAR_BYTES {
            border = border.max(self.border_in(file, &self.outline(file, border..offset), offset));
        }
        if offset - border > NEAR_BYTES { self.walk(pin, border, position) } else { Ok(border) }
    }

    /// Walks from a border towards `to`, keeps some records on its way, and returns where the last
    /// of these begins. It checks no CRC, because a damaged body does not move a border.
    fn walk(self, pin: &mut Pin, from: u64, to: u64) -> Result<u64> {
        let mut anchors = Vec::new();
        let mut last = from;
        let mut at = from;
        let mut progress = Progress::begin_at(from);
        while at < to {
            pin.seek(at);
            let part = part_at(pin, at..pin.end(), CrcCheck::Skip)?;
            let next = part.end(pin, at);
            if at - last >= NEAR_BYTES && matches!(part, Part::Record(_)) {
                anchors.extend(anchor_of(pin.file(), at..next));
                last = at;
                progress.move_to(at, self.log);
            }
            if next - at <= SMALL_RECORD_BYTES as u64 {
                pin.fetch_ahead((next - at) as usize);
            }
            at = next;
        }
        if !anchors.is_empty() {
            self.log.blocks.keep_walked(pin.file().start(), &anchors);
        }
        Ok(last)
    }
}
