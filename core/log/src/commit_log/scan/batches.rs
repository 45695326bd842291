//! The [step](Source::step) of a scan, which reads many messages at once.

use super::source::{ReadInto, Source, Taken};
use super::{Scan, Wanted};
use crate::commit_log::message_view::{BorrowedMessage, MessageView};
use crate::files::mapped::Pin;
use crate::runtime::error::Result;
use crate::runtime::step::{Call, Step};

/// After so many bytes of unwanted records, a step pauses.
const SEARCH_BYTES: usize = 4 << 20;

/// The result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Filled {
    /// The number of messages that the sink was offered.
    pub(super) count: usize,
    /// Whether the scan has no more messages at present. If not, read again, also after 0 messages.
    pub(super) is_at_end: bool,
}

/// What became of one record.
enum Outcome {
    Unwanted,
    Taken,
    /// It was taken, and the sink wants no further one.
    TakenAsLast,
}

impl Source for Scan {
    /// A window ends only where an offset names the place of the scan. A step also ends after a
    /// large pack, so that the caller holds only one of these at a time.
    fn step(
        &mut self,
        call: &mut Call,
        window_bytes: usize,
        mut sink: ReadInto<'_>,
    ) -> Result<Step> {
        let is_further = call.is_further();
        if !is_further {
            self.begin_search(call.may_wait()).inspect_err(|_| sink.clear())?;
        }
        match self.read_into(is_further, window_bytes, sink)? {
            Filled { count: 1.., is_at_end } => Ok(Step::Read { is_at_end }),
            _ if is_further => Ok(Step::TimedOut),
            Filled { is_at_end: false, .. } => Ok(Step::Pause),
            Filled { is_at_end: true, .. } => self.step_at_end(call),
        }
    }

    fn resume_at(&self) -> u64 {
        self.offset().get()
    }

    fn resume_before(&self, message: &MessageView) -> u64 {
        let record = message.record();
        if self.is_reverse() { record.reverse_start() } else { record.physical_offset() }.get()
    }

    fn as_scan(&self) -> Option<&Scan> {
        Some(self)
    }
}

impl Scan {
    /// The two phases of a step. Each kind of sink has a loop of its own, into which the checks of
    /// a record are compiled.
    #[inline]
    pub(super) fn read_into(
        &mut self,
        has_first: bool,
        window_bytes: usize,
        sink: ReadInto<'_>,
    ) -> Result<Filled> {
        match sink {
            ReadInto::Views { views, max } => self.read_views(has_first, window_bytes, views, max),
            ReadInto::Buffer { buffer, max } => {
                let mut first_file = None;
                self.read_with(has_first, window_bytes, &mut |message| {
                    buffer.push_back(message.to_view());
                    let file = message.place().file;
                    let has_other_file =
                        *first_file.get_or_insert(file) != file && !message.record().is_unpacked();
                    if buffer.len() < max && !has_other_file { Taken::Yes } else { Taken::AsLast }
                })
            }
            ReadInto::Function(take) => self.read_with(has_first, window_bytes, take),
        }
    }

    #[inline(never)]
    fn read_views(
        &mut self,
        has_first: bool,
        window_bytes: usize,
        views: &mut Vec<MessageView>,
        max: usize,
    ) -> Result<Filled> {
        if self.unpacking.is_after_large_pack() {
            // This frees the last pack before the next one is unpacked.
            views.clear();
        }
        let filled = self.fill(
            has_first,
            window_bytes,
            #[inline(always)]
            |index, message| {
                match views.get_mut(index) {
                    Some(old) => message.overwrite(old),
                    None => views.push(message.to_view()),
                }
                index + 1 < max
            },
        );
        views.truncate(filled.as_ref().map_or(0, |filled| filled.count));
        filled
    }

    #[inline(never)]
    fn read_with(
        &mut self,
        has_first: bool,
        window_bytes: usize,
        take: &mut dyn FnMut(BorrowedMessage<'_>) -> Taken,
    ) -> Result<Filled> {
        let mut refused = None;
        let filled = self.fill(has_first, window_bytes, |_, message| match take(message) {
            Taken::Yes => true,
            Taken::AsLast => false,
            Taken::No => {
                refused = Some(message.to_view());
                false
            }
        });
        if let Some(message) = refused {
            self.put_back(message);
        }
        filled
    }

    /// Moves back before the last message, so that the next read returns it again.
    fn put_back(&mut self, message: MessageView) {
        if message.record().is_unpacked() {
            return self.unpacking.put_back(self.reverse.is_some());
        }
        let position = self.resume_before(&message);
        match &mut self.reverse {
            Some(reverse) => {
                self.cursor.move_to(position);
                reverse.put_back(&message);
            }
            // The file stays readable, even if retention removes it.
            None => self.cursor.move_back(position, message.into_pin()),
        }
    }

    /// Releases the log file of the scan until its next read. So an idle scan keeps no disk space
    /// of a removed file. Returns false if it cannot, or if its offset does not name its place.
    #[doc(hidden)]
    #[must_use]
    pub fn unpin(&mut self) -> bool {
        if self.unpacking.is_between_offsets() || !self.unpacking.unpin() {
            return false;
        }
        self.cursor.move_to(self.cursor.position);
        if let Some(reverse) = &mut self.reverse {
            reverse.unpin();
        }
        true
    }

    /// `take` gets the index of each message in this read, and returns whether it wants another.
    #[inline(always)]
    fn fill(
        &mut self,
        mut has_first: bool,
        window_bytes: usize,
        mut take: impl FnMut(usize, BorrowedMessage<'_>) -> bool,
    ) -> Result<Filled> {
        self.refresh_deletions();
        self.unpacking.forget_large_pack();
        let hidden = self.hidden.clone();
        let wanted = self.wanted.clone();
        let mut bytes_left = if has_first { window_bytes } else { SEARCH_BYTES };
        let mut count = 0;
        loop {
            let step = self.step_with(
                #[inline(always)]
                |pin: &Pin, layout| {
                    let message = BorrowedMessage::new(pin, layout);
                    if hidden.may_have(pin.bytes(), layout) && hidden.has(&message.record())
                        || wanted.as_ref().is_some_and(|Wanted(wants)| !wants(&message.record()))
                    {
                        return (Outcome::Unwanted, layout.size as usize);
                    }
                    let outcome =
                        if take(count, message) { Outcome::Taken } else { Outcome::TakenAsLast };
                    (outcome, layout.size as usize)
                },
                |content_bytes| Some((Outcome::Unwanted, content_bytes)),
            );
            let (outcome, size_bytes) = match step {
                Some(Ok(passed)) => passed,
                Some(Err(_)) if has_first => break,
                Some(Err(error)) => {
                    self.skip(error)?;
                    continue;
                }
                None => return Ok(Filled { count, is_at_end: true }),
            };
            match outcome {
                Outcome::Unwanted => {}
                Outcome::Taken if has_first => count += 1,
                Outcome::Taken => {
                    count += 1;
                    has_first = true;
                    bytes_left = window_bytes;
                }
                Outcome::TakenAsLast => {
                    count += 1;
                    break;
                }
            }
            bytes_left = bytes_left.saturating_sub(size_bytes);
            if bytes_left == 0 && !self.unpacking.is_between_offsets()
                || self.unpacking.is_after_large_pack() && has_first
            {
                break;
            }
        }
        Ok(Filled { count, is_at_end: false })
    }
}
