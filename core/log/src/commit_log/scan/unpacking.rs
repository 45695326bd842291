//! Lets a scan return the messages of a [pack](crate::files::codec::pack) one by one.
//!
//! The cursor moves over stored records as in any scan. While a pack has messages left, the scan's
//! offset is the border from which the cursor has come.

use std::ops::Range;

use super::{Scan, Wanted};
use crate::commit_log::message_view::view;
use crate::files::codec::RecordView;
use crate::files::codec::pack::{Unpacked, is_packed, unpack};
use crate::files::codec::record::RecordLayout;
use crate::files::mapped::Pin;
use crate::runtime::error::{Error, Result};

/// After a pack of this size, a call that reads ahead ends. So it holds one such pack at a time.
const LARGE_PACK_BYTES: usize = 64 << 10;
const MAX_KEPT_BUFFER_BYTES: usize = 1 << 20;

/// The state of a scan that unpacks.
#[derive(Debug, Default)]
pub(super) struct Unpacking {
    /// The scan's `allowed_to` for the stored records.
    allowed_to: u64,
    /// Decides which stored records are worth unpacking. `None` for all.
    worth: Option<Wanted>,
    /// The last stored record, or the messages of the last pack.
    pin: Option<Pin>,
    /// The pack that is at the pin, if it could not be unpacked.
    failed: Option<RecordLayout>,
    /// Where the remaining messages begin in the pin. The next one is the last.
    rest: Vec<(usize, RecordLayout)>,
    /// The position of the scan before the last pack.
    before_pack: u64,
    is_large: bool,
    /// For the content of a pack. A new one for each pack would cost page faults.
    buffer: Vec<u8>,
}

impl Unpacking {
    /// The offset of the scan, if it has not finished a pack.
    pub(super) fn before_pack(&self) -> Option<u64> {
        (self.failed.is_some() || !self.rest.is_empty()).then_some(self.before_pack)
    }

    /// Releases the last record or pack, and the buffer.
    pub(super) fn unpin(&mut self) {
        self.pin = None;
        self.buffer = Vec::new();
    }

    /// Gives up the pack that could not be unpacked, and returns its range.
    pub(super) fn skip(&mut self) -> Option<Range<u64>> {
        let layout = self.failed.take()?;
        let pin = self.pin.take()?;
        let record = view(&pin, layout);
        Some(record.physical_offset().get()..record.stored_end().get())
    }

    /// Moves the pin to the next message. `None` at the end of the scan. `scan` must not unpack.
    fn step(&mut self, scan: &mut Scan) -> Result<Option<RecordLayout>> {
        if self.rest.is_empty() {
            let layout = match self.failed {
                Some(layout) => Some(layout),
                None => self.step_to_record(scan)?,
            };
            match layout.filter(|layout| self.is_worth_unpacking(*layout, scan)) {
                Some(layout) if self.unpack(layout, scan)? => {}
                Some(layout) => return Ok(Some(layout)),
                None => return Ok(layout),
            }
        }
        let (Some((start, layout)), Some(pin)) = (self.rest.pop(), &mut self.pin) else {
            return Ok(None);
        };
        pin.seek(start as u64);
        Ok(Some(layout))
    }

    /// Moves the scan over the next stored record, and pins that.
    fn step_to_record(&mut self, scan: &mut Scan) -> Result<Option<RecordLayout>> {
        self.is_large = false;
        let mut last_pin = self.pin.take();
        scan.allowed_to = self.allowed_to;
        let found = scan.step_with(|pin, layout| {
            last_pin.get_or_insert_with(|| pin.clone()).move_to(pin);
            self.pin = last_pin.take();
            layout
        });
        self.allowed_to = std::mem::take(&mut scan.allowed_to);
        found.transpose()
    }

    fn is_worth_unpacking(&self, layout: RecordLayout, scan: &Scan) -> bool {
        self.pin.as_ref().map(|pin| view(pin, layout)).is_some_and(|record| {
            self.worth.as_ref().is_none_or(|Wanted(is_worth)| is_worth(&record))
                && is_packed(&record)
                && !scan.hidden.has(&record)
        })
    }

    /// Replaces the pinned record by its messages. Returns false for a single message whose body
    /// cannot be decompressed. It stays as it is stored, so that it fails only its own `body`.
    fn unpack(&mut self, layout: RecordLayout, scan: &Scan) -> Result<bool> {
        let Some(pin) = &self.pin else { return Ok(true) };
        let stored = view(pin, layout);
        let border = if scan.is_reverse() { stored.stored_end() } else { stored.physical_offset() };
        self.before_pack = border.get();
        self.failed = Some(layout);
        let is_wanted = |record: &RecordView<'_>| {
            scan.wanted.as_ref().is_none_or(|Wanted(is_wanted)| is_wanted(record))
        };
        let unpacked = unpack(&stored, &is_wanted, &mut self.buffer);
        if self.buffer.capacity() > MAX_KEPT_BUFFER_BYTES {
            self.buffer = Vec::new();
        }
        // A page that was lost meanwhile is the true cause of a failure.
        pin.check(layout.size as usize)?;
        if unpacked.as_ref().is_err_and(Error::is_damage) && !stored.tagging().has_items() {
            self.failed = None;
            return Ok(false);
        }
        let Unpacked { bytes, mut records } =
            unpacked.map_err(|error| error.at_path(pin.file().path()))?;
        if !scan.is_reverse() {
            records.reverse();
        }
        self.failed = None;
        self.is_large = bytes.len() >= LARGE_PACK_BYTES;
        self.rest = records;
        self.pin = Some(Pin::of_bytes(bytes));
        Ok(true)
    }
}

impl Scan {
    /// Makes a new scan unpack.
    pub(crate) fn unpacking(self) -> Self {
        Self { unpacking: Some(Box::default()), ..self }
    }

    /// If the scan unpacks, makes it leave alone the records for which this returns false.
    pub(crate) fn unpacking_only(
        mut self,
        is_worth: impl Fn(&RecordView<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        if let Some(unpacking) = &mut self.unpacking {
            unpacking.worth = Some(Wanted::narrowing(unpacking.worth.take(), is_worth));
        }
        self
    }

    pub(crate) fn unpacks(&self) -> bool {
        self.unpacking.is_some()
    }

    /// Whether the scan has returned a part of a pack, and has more of it.
    pub(super) fn is_inside_pack(&self) -> bool {
        self.unpacking.as_ref().is_some_and(|unpacking| !unpacking.rest.is_empty())
    }

    /// Whether the last message has finished a large pack.
    #[inline]
    pub(super) fn is_after_large_pack(&self) -> bool {
        self.unpacking.as_ref().is_some_and(|it| it.is_large && it.rest.is_empty())
    }

    /// Moves past the next message, and returns it. `None` at the end of the scan.
    #[inline(never)]
    pub(super) fn step_unpacked(&mut self) -> Result<Option<(&Pin, RecordLayout)>> {
        let Some(mut unpacking) = self.unpacking.take() else { return Ok(None) };
        let layout = unpacking.step(self);
        let pin = self.unpacking.insert(unpacking).pin.as_ref();
        Ok(pin.zip(layout?))
    }
}
