//! Lets a scan return the messages of a [pack](crate::files::codec::unpack) one by one.
//!
//! The cursor moves over stored records as in any scan. When it has passed a pack, the scan returns
//! the messages of that pack before it moves on. It builds their records a chunk at a time.

use std::ops::Range;
use std::sync::Arc;

use super::Scan;
use super::hidden::Hidden;
use crate::commit_log::lookup::{no_record_begins, pack_around};
use crate::commit_log::message_view::view;
use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Parsed, RecordLayout, parse};
use crate::files::codec::unpack::Pack;
use crate::files::mapped::Pin;
use crate::runtime::error::{Error, Result};
use crate::runtime::opaque::opaque_debug;
use crate::types::offset::PhysicalOffset;

/// After a pack of this size, a call that reads ahead ends. So it holds one such pack at a time.
const LARGE_PACK_BYTES: usize = 64 << 10;
/// The memory of a larger pack is not kept for the next one.
const MAX_KEPT_BYTES: usize = 1 << 20;

/// Which records a scan unpacks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Unpack {
    #[default]
    Nothing,
    /// Packs and inner batches, if each of their messages gets its own physical offset.
    Packs,
    /// Also all other packs, and compressed messages.
    All,
}

/// Decides which messages of a pack a scan returns.
pub(crate) trait SelectPacked: Send + Sync {
    /// False if no message of a stored record is wanted.
    fn is_worth_unpacking(&self, stored: &RecordView<'_>) -> bool;

    /// Leaves selected the wanted messages of a record that is worth it.
    fn select_in(&self, stored: &RecordView<'_>, pack: &mut Pack);
}

opaque_debug!(SelectPacked);

/// What a scan knows about packs.
#[derive(Debug, Default)]
pub(super) struct Unpacking {
    mode: Unpack,
    pub(super) selections: Vec<Arc<dyn SelectPacked>>,
    /// If the scan begins inside a pack: the border before that pack, and the scan's offset.
    start_inside: Option<(u64, u64)>,
    /// If a reverse scan ends inside a pack, its `until`. Else 0.
    until_inside: u64,
    /// The stored record that the cursor has passed, until it is taken apart.
    passed: Option<(Pin, RecordLayout)>,
    /// The offset of the scan before that record.
    before: u64,
    /// The indexes of the selected messages that the scan has not returned.
    rest: Range<usize>,
    is_large: bool,
    last: Option<Box<LastPack>>,
}

/// The last pack that was taken apart.
#[derive(Debug, Default)]
struct LastPack {
    pack: Pack,
    /// The records that were built last, or the stored one if it stays whole.
    pin: Option<Pin>,
    /// Where the next messages begin in the pin. The next one is the last.
    built: Vec<(usize, RecordLayout)>,
}

/// The result of a step in a pack.
pub(super) enum InPack<'a> {
    Message(&'a Pin, RecordLayout),
    /// The pack has no wanted message. Its content has so many bytes.
    Passed(usize),
}

impl Unpacking {
    /// For a new scan that selects the same messages.
    pub(super) fn with_same_selection(&self) -> Self {
        Self { mode: self.mode, selections: self.selections.clone(), ..Self::default() }
    }

    /// False for most records that [`Self::takes`] leaves alone.
    #[inline(always)]
    pub(super) fn may_take(&self, may_be_packed: bool) -> bool {
        may_be_packed || self.mode == Unpack::All
    }

    /// Keeps a stored record if the scan's next steps must unpack it.
    #[inline(never)]
    pub(super) fn takes(&mut self, pin: &Pin, layout: RecordLayout, hidden: &Hidden) -> bool {
        let stored = view(pin, layout);
        let is_packed = match self.mode {
            Unpack::Nothing => false,
            Unpack::Packs => stored.is_readable_pack(),
            Unpack::All => stored.is_compressed() || stored.tagging().has_items(),
        };
        // Only its content shows whether the offset at which the scan begins names a message.
        let is_start = self.start_within(&stored).is_some();
        if !is_start && !(is_packed && self.is_worth_unpacking(&stored, hidden)) {
            return false;
        }
        self.passed = Some((pin.clone(), layout));
        true
    }

    fn is_worth_unpacking(&self, stored: &RecordView<'_>, hidden: &Hidden) -> bool {
        !hidden.has(stored) && self.selections.iter().all(|it| it.is_worth_unpacking(stored))
    }

    /// The offset at which the scan begins, if that is inside a record.
    fn start_within(&self, stored: &RecordView<'_>) -> Option<u64> {
        let inside = stored.physical_offset().get()..stored.end_offset().get();
        self.start_inside.map(|(_, offset)| offset).filter(|offset| inside.contains(offset))
    }

    /// Whether the scan has passed a pack, and not finished it.
    #[inline(always)]
    pub(super) fn is_in_pack(&self) -> bool {
        self.passed.is_some() || !self.rest.is_empty()
    }

    /// Whether no offset names the place of the scan, so that no other scan could continue there.
    pub(super) fn is_between_offsets(&self) -> bool {
        !self.rest.is_empty() && self.last.as_ref().is_some_and(|last| last.pack.shares_offset())
    }

    /// Whether the last message has finished a large pack.
    #[inline]
    pub(super) fn is_after_large_pack(&self) -> bool {
        self.is_large && self.rest.is_empty()
    }

    /// Call this when the scan begins a read.
    pub(super) fn forget_large_pack(&mut self) {
        self.is_large &= !self.rest.is_empty();
    }

    /// The offset of a scan whose cursor is at a border.
    #[inline]
    pub(super) fn offset(&self, border: u64, is_reverse: bool) -> u64 {
        let offset = match (&self.last, self.start_inside) {
            _ if self.passed.is_some() => self.before,
            (Some(last), _) if !self.rest.is_empty() && is_reverse => {
                last.pack.range_of(self.rest.end - 1).end
            }
            (Some(last), _) if !self.rest.is_empty() => last.pack.range_of(self.rest.start).start,
            (_, Some((before_pack, offset))) if before_pack == border => offset,
            _ => border,
        };
        offset.max(self.until_inside)
    }

    /// Moves past the next message of a pack, if its record is built.
    #[inline(always)]
    pub(super) fn next_built(&mut self, is_reverse: bool) -> Option<(&Pin, RecordLayout)> {
        let LastPack { pin, built, .. } = &mut **self.last.as_mut()?;
        let (start, layout) = built.pop()?;
        if is_reverse {
            self.rest.end -= 1;
        } else {
            self.rest.start += 1;
        }
        let pin = pin.as_mut()?;
        pin.seek(start as u64);
        Some((pin, layout))
    }

    /// Makes the next step return the last message of a pack again.
    pub(super) fn put_back(&mut self, is_reverse: bool) {
        if is_reverse {
            self.rest.end += 1;
        } else {
            self.rest.start -= 1;
        }
        self.last.iter_mut().for_each(|last| last.built.clear());
    }

    /// Releases a finished pack. Returns false if the scan needs the file of one.
    pub(super) fn unpin(&mut self) -> bool {
        if self.rest.is_empty() {
            self.last = None;
        }
        self.passed.is_none()
    }

    /// Gives up the pack that could not be unpacked, and returns its range.
    pub(super) fn skip(&mut self) -> Option<Range<u64>> {
        let (pin, layout) = self.passed.take()?;
        let record = view(&pin, layout);
        Some(record.physical_offset().get()..record.end_offset().get())
    }
}

impl Scan {
    /// Makes a new scan unpack. It can then begin and end inside a pack.
    #[doc(hidden)]
    #[must_use]
    pub fn unpacking_packs(self) -> Self {
        self.unpacking(Unpack::Packs)
    }

    pub(crate) fn unpacking(mut self, mode: Unpack) -> Self {
        self.unpacking.mode = mode;
        let from = self.cursor.position;
        let is_reverse = self.is_reverse();
        if mode == Unpack::Nothing || is_reverse && from == self.until {
            return self;
        }
        if let Some(pack) = pack_around(&self.queue, from) {
            let border = if is_reverse { pack.end_offset() } else { pack.physical_offset() };
            self.unpacking.start_inside = Some((border.get(), from));
            self.cursor.move_to(border.get());
        }
        if is_reverse && let Some(pack) = pack_around(&self.queue, self.until) {
            self.unpacking.until_inside = self.until;
            self.until = pack.physical_offset().get();
        }
        self
    }

    pub(crate) fn unpacks(&self) -> bool {
        self.unpacking.mode != Unpack::Nothing
    }

    /// Whether the scan has begun a pack, and not finished it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_in_pack(&self) -> bool {
        self.unpacking.is_in_pack()
    }

    /// Moves past the record at the cursor if the next steps must unpack it. This parses it again,
    /// so that the caller can keep the layout of other records in registers.
    #[cold]
    pub(super) fn enter_if_pack(&mut self) -> bool {
        let Some(pin) = self.cursor.pin() else { return false };
        let parsed = parse(pin.bytes(), self.cursor.position, CrcCheck::Skip);
        let Ok(Parsed::Record(layout)) = parsed else { return false };
        let is_pack = self.unpacking.takes(pin, layout, &self.hidden);
        if is_pack {
            self.cursor.pass(layout, |_, _| ());
            self.enter_pack();
        }
        is_pack
    }

    /// Call this when [`Unpacking::takes`] has kept a record, and the cursor has passed it.
    #[cold]
    pub(super) fn enter_pack(&mut self) {
        let Some((pin, layout)) = &self.unpacking.passed else { return };
        let stored = view(pin, *layout);
        let border = if self.is_reverse() { stored.end_offset() } else { stored.physical_offset() };
        self.unpacking.before = self.unpacking.start_within(&stored).unwrap_or(border.get());
        self.allowed_to = 0;
    }

    /// Moves past the next message of the pack that the scan [is in](Unpacking::is_in_pack), if its
    /// record is not built yet.
    #[inline(never)]
    pub(super) fn step_in_pack(&mut self) -> Result<InPack<'_>> {
        self.hide_deleted()?;
        let whole = self.take_apart()?;
        let is_reverse = self.is_reverse();
        let Unpacking { rest, last, .. } = &mut self.unpacking;
        let LastPack { pack, pin, built } = &mut **last.get_or_insert_default();
        let content_bytes = pack.content_bytes();
        if whole.is_none() && rest.start < rest.end {
            let chunk = if is_reverse {
                pack.build_chunk(rest.clone().rev(), built)
            } else {
                pack.build_chunk(rest.clone(), built)
            };
            *pin = Some(Pin::of_bytes(chunk?));
            built.reverse();
        }
        if let Some((stored, layout)) = whole {
            let last = self.unpacking.last.get_or_insert_default();
            return Ok(InPack::Message(last.pin.insert(stored), layout));
        }
        let next = self.unpacking.next_built(is_reverse);
        Ok(next.map_or(InPack::Passed(content_bytes), |(pin, layout)| InPack::Message(pin, layout)))
    }

    /// Selects the wanted messages of the record that the cursor has passed. Returns that record if
    /// it stays whole.
    fn take_apart(&mut self) -> Result<Option<(Pin, RecordLayout)>> {
        let is_reverse = self.is_reverse();
        let unpacking = &mut self.unpacking;
        let Some((pin, layout)) = &unpacking.passed else { return Ok(None) };
        let stored = view(pin, *layout);
        let start = unpacking.start_within(&stored);
        let is_wanted = start.is_none() || unpacking.is_worth_unpacking(&stored, &self.hidden);
        unpacking.last.take_if(|last| last.pack.content_bytes() > MAX_KEPT_BYTES);
        let pack = &mut unpacking.last.get_or_insert_default().pack;
        let loaded = pack.load(&stored);
        // A page that was lost meanwhile is the true cause of a failure.
        pin.check(layout.size as usize)?;
        if loaded.as_ref().is_err_and(Error::is_damage) && !stored.tagging().has_items() {
            // So a single message fails only its own `body`.
            return Ok(unpacking.passed.take());
        }
        loaded.map_err(|error| error.at_path(pin.file().path()))?;
        if let Some(start) = start.filter(|start| !pack.has_message_at(*start)) {
            return Err(no_record_begins(pin, PhysicalOffset::new(start)));
        }
        let offsets = match start {
            _ if !is_wanted => 0..0,
            _ if is_reverse => unpacking.until_inside..start.unwrap_or(u64::MAX),
            _ => start.unwrap_or(0)..self.until,
        };
        let stays_whole = pack.shares_offset() && unpacking.mode == Unpack::Packs;
        if stays_whole && offsets.contains(&pack.range().start) {
            return Ok(unpacking.passed.take());
        }
        if offsets.start > pack.range().start || offsets.end < pack.range().end {
            pack.select_offsets(&offsets);
        }
        if !is_reverse && pack.has_message_at(self.until) {
            self.cursor.move_to(self.until);
        }
        unpacking.selections.iter().for_each(|selection| selection.select_in(&stored, pack));
        unpacking.rest = 0..pack.count();
        unpacking.is_large = pack.content_bytes() >= LARGE_PACK_BYTES;
        unpacking.passed = None;
        Ok(None)
    }
}
