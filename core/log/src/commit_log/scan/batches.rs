//! Lets the bindings read many messages of a scan with one call, [`Scan::read_ahead`].
//!
//! A call from another language is costly, so a binding reads messages before the program asks for
//! them. The program must not notice this. So a read has two phases:
//!
//! 1. It *searches* for the first message, which the program has asked for. Only in this phase does
//!    it wait, skip damage or fail.
//! 2. It *reads ahead* for further messages, within a *window* of bytes. Unwanted records count,
//!    too, so that a rare message does not wait until the next one is found. It stops before an
//!    error, and the next read meets that error in its first phase.

use std::time::{Duration, Instant};

use super::{Scan, Wanted, has_passed};
use crate::commit_log::message_view::{BorrowedMessage, MessageView};
use crate::files::mapped::Pin;
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;

/// After so many bytes of unwanted records, [`FirstMessage::Search`] gives up.
const SEARCH_BYTES: usize = 4 << 20;

/// How a read gets its first message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstMessage {
    /// It searches a limited part of the log. So the caller can check for an interrupt or a close
    /// before it reads again.
    Search,
    /// The same, but it waits for no sync. If the scan [awaits one](Scan::awaits_sync) at its end,
    /// the caller waits for that, and reads once more.
    SearchWithoutSync,
    /// It searches to the end of the log, and waits there for at most this long.
    Wait(Duration),
    /// The caller has it from an earlier read. So this one only reads ahead.
    AlreadyRead,
}

/// Where a read puts its messages.
pub enum ReadInto<'a> {
    /// The messages replace these views, and are at most `max`, which is at least 1. To overwrite a
    /// view saves two atomic operations. After an error, the list is empty.
    Views {
        /// The views of the last read.
        views: &'a mut Vec<MessageView>,
        /// The most messages to read.
        max: usize,
    },
    /// A function gets each message, and can copy it without a view. If it returns false, the read
    /// stops after that message.
    Function(&'a mut dyn FnMut(BorrowedMessage<'_>) -> bool),
}

impl std::fmt::Debug for ReadInto<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReadInto")
    }
}

/// The result of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filled {
    /// The number of messages that the sink has got.
    pub count: usize,
    /// Whether the scan has no more messages at present. If not, read again, also after 0 messages.
    pub is_at_end: bool,
}

/// What became of one record.
enum Outcome {
    Unwanted,
    Taken,
    /// It was taken, and the sink wants no further one.
    TakenAsLast,
}

impl Scan {
    /// Passes the next messages to a sink, until the sink is full or the records from the first
    /// message on have `window_bytes`. A window ends only where an offset names the place of the
    /// scan. A read also ends after a large pack, so that the caller holds only one of these at a
    /// time.
    ///
    /// This is not generic, so that the checks of a record are compiled into its loop.
    ///
    /// # Errors
    ///
    /// Those of [`Scan::next_timeout`], if there is no message before the error.
    #[doc(hidden)]
    pub fn read_ahead(
        &mut self,
        first: FirstMessage,
        window_bytes: usize,
        sink: ReadInto<'_>,
    ) -> Result<Filled> {
        let (views, max) = match sink {
            ReadInto::Function(take) => {
                return self.fill(first, window_bytes, |_, message| take(message));
            }
            ReadInto::Views { views, max } => (views, max),
        };
        if self.unpacking.is_after_large_pack() {
            // This frees the last pack before the next one is unpacked.
            views.clear();
        }
        let filled = self.fill(
            first,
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

    /// The offset that the scan had before it returned this message.
    #[doc(hidden)]
    #[must_use]
    pub fn offset_before(&self, message: &MessageView) -> PhysicalOffset {
        let record = message.record();
        if self.is_reverse() { record.reverse_start() } else { record.physical_offset() }
    }

    /// Moves back before the message after which a sink has ended a read, so that the next read
    /// returns it again.
    #[doc(hidden)]
    pub fn put_back(&mut self, message: &MessageView) {
        if message.record().is_unpacked() {
            return self.unpacking.put_back(self.reverse.is_some());
        }
        self.cursor.move_to(self.offset_before(message).get());
        if let Some(reverse) = &mut self.reverse {
            reverse.put_back(message);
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

    /// Reads once, or for [`FirstMessage::Wait`] until there is a message. `take` gets the index of
    /// each message in this read.
    #[inline(always)]
    fn fill(
        &mut self,
        first: FirstMessage,
        window_bytes: usize,
        mut take: impl FnMut(usize, BorrowedMessage<'_>) -> bool,
    ) -> Result<Filled> {
        let mut may_wait = false;
        let mut deadline = None;
        if let FirstMessage::Wait(timeout) = first
            && !timeout.is_zero()
        {
            self.check_may_wait(timeout)?;
            may_wait = true;
            deadline = Instant::now().checked_add(timeout);
        }
        let mut may_sync = matches!(first, FirstMessage::Search | FirstMessage::Wait(_));
        loop {
            let has_first = first == FirstMessage::AlreadyRead;
            let filled = self.fill_once(has_first, window_bytes, &mut take)?;
            if filled.count == 0 && filled.is_at_end && may_sync && self.sync()? {
                may_sync = false;
                continue;
            }
            if filled.count > 0 || !matches!(first, FirstMessage::Wait(_)) {
                return Ok(filled);
            }
            if filled.is_at_end {
                if !may_wait || self.is_finished() {
                    return Ok(filled);
                }
                // One more read follows a close, for the messages that came just before it.
                may_sync = self.wait(deadline);
                may_wait = may_sync && !self.queue.committed().is_closed() && !has_passed(deadline);
            }
        }
    }

    /// The two phases of a read, without a wait.
    #[inline(always)]
    fn fill_once(
        &mut self,
        mut has_first: bool,
        window_bytes: usize,
        take: &mut impl FnMut(usize, BorrowedMessage<'_>) -> bool,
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
                    if hidden.may_have(layout) && hidden.has(&message.record())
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
