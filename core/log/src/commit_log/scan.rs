//! Reads messages from the log: a single one, a batch, or with an iterator. Each message is a view
//! that pins its log file.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::damage::check_undamaged_at;
use super::message_view::{MessageView, view};
use super::walk::{Cursor, NoRecord, check_pages, defect_at};
use crate::files::codec::RecordView;
use crate::files::codec::record::{CrcCheck, Parsed, RecordLayout, parse};
use crate::files::mapped::{MappedFileQueue, Pin, Place};
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

const TARGET: &str = "cairnlog::log::commit_log::scan";

/// Messages that were read from the log together.
#[derive(Debug, Clone)]
pub struct Batch {
    messages: Vec<MessageView>,
    next_offset: PhysicalOffset,
}

impl Batch {
    /// The messages, in log order.
    #[must_use]
    pub fn messages(&self) -> &[MessageView] {
        &self.messages
    }

    /// The physical offset at which to continue reading.
    #[must_use]
    pub fn next_offset(&self) -> PhysicalOffset {
        self.next_offset
    }

    /// The messages, without the batch.
    #[must_use]
    pub fn into_messages(self) -> Vec<MessageView> {
        self.messages
    }
}

/// Fails if `offset` is before the beginning of the log or after its readable end. The end itself
/// is allowed.
fn check_range(queue: &MappedFileQueue, offset: PhysicalOffset) -> Result<()> {
    let min = queue.min_offset();
    let max = queue.committed().get();
    if (min..=max).contains(&offset.get()) {
        return Ok(());
    }
    // Another thread may have closed the store, which then forgets its files.
    if queue.committed().is_closed() {
        return Err(Error::new(Status::StoreClosed, "the store was closed"));
    }
    Err(Error::new(Status::OffsetOutOfRange, "the log has no message")
        .at_offset(offset.get())
        .expected(format!("{min} to {max}"), offset))
}

/// Reads the message whose record begins at a physical offset.
pub fn read_at(queue: &MappedFileQueue, offset: PhysicalOffset) -> Result<MessageView> {
    check_range(queue, offset)?;
    let Some(pin) = queue.pin(offset.get()) else {
        // Retention removed the file after the check, or `offset` is the end of the log.
        check_range(queue, offset).and(queue.check_has_file(offset.get()))?;
        let what = "nothing is stored yet";
        return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()));
    };
    let parsed = parse(pin.bytes(), offset.get(), CrcCheck::Verify);
    check_pages(&pin, &parsed)?;
    match parsed {
        Ok(Parsed::Record(layout)) => Ok(MessageView::new(pin, layout)),
        Err(defect) if defect.is_of_crc() => Err(defect_at(&pin, offset.get(), defect)),
        _ => Err(not_a_record(queue, &pin, offset)),
    }
}

/// The error for a physical offset without a good record. It names the damage, if there is any.
fn not_a_record(queue: &MappedFileQueue, pin: &Pin, offset: PhysicalOffset) -> Error {
    check_undamaged_at(queue, offset.get()).err().unwrap_or_else(|| {
        Error::new(Status::NotARecord, "no record begins")
            .at_path(pin.file().path())
            .at_offset(offset.get())
    })
}

/// Decides where the log ends for a scan, if that is not simply the committed position of this
/// process.
pub trait FollowLog: std::fmt::Debug + Send + Sync {
    /// Looks for new records, and moves the readable end of the log after them.
    fn look(&self);
    /// A physical offset at which the scan must stop, although more may be readable.
    fn limit(&self) -> u64 {
        u64::MAX
    }
    /// Waits until the readable end is after `position`. Returns false if the deadline passes or
    /// the reader is closed first.
    fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool;
    /// Fails if the log can no longer be followed.
    fn check(&self) -> Result<()>;
}

/// Decides whether a scan returns a record.
#[derive(Clone)]
struct Wanted(Arc<dyn Fn(&RecordView<'_>) -> bool + Send + Sync>);

impl std::fmt::Debug for Wanted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Wanted")
    }
}

/// An iterator over the messages of the log.
///
/// At the end of the log, `next` returns `None`. Call it again when there is more, or wait with
/// [`Scan::next_timeout`].
///
/// Damage is an error, and the scan stays there. If retention removes the next file, the scan fails
/// with [`Status::OffsetOutOfRange`], and the error names the new beginning of the log. Begin a new
/// scan there. The messages of the file that the scan is reading stay readable.
///
/// The iterator of `ReadableStore::follow` is a tail. It logs a
/// warning and continues after retention, unless the option `strict_tail` is set.
#[derive(Debug)]
pub struct Scan {
    queue: Arc<MappedFileQueue>,
    cursor: Cursor,
    /// Whether a record or a blank was found where the scan began. If not, the scan perhaps began
    /// inside a record, and this is not damage.
    on_boundary: bool,
    follower: Option<Arc<dyn FollowLog>>,
    /// Whether the scan continues at the beginning of the log if retention removes the next file.
    skips_removed: bool,
    /// Decides which records are returned. `None` for all.
    wanted: Option<Wanted>,
}

/// Begins a scan at the beginning of a record, or at the end of the last one that was removed.
pub(crate) fn open_scan(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
) -> Result<Scan> {
    let continued = |error| queue.after_last_removed(from.get()).ok_or(error);
    let from = check_range(queue, from).map(|()| from.get()).or_else(continued)?;
    Ok(Scan::new(queue, PhysicalOffset::new(from), crc))
}

/// Begins a scan that skips what retention has removed. Unless it `is_strict`, it also skips what
/// retention removes later.
pub fn open_tail(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
    is_strict: bool,
) -> Result<Scan> {
    // The end of the log can be in a buffer. The tail then waits there for the commit.
    if from.get() > queue.published() {
        check_range(queue, from)?;
    }
    let from = from.max(PhysicalOffset::new(queue.min_offset()));
    Ok(Scan { skips_removed: !is_strict, ..Scan::new(queue, from, crc) })
}

impl Scan {
    fn new(queue: &Arc<MappedFileQueue>, from: PhysicalOffset, crc: CrcCheck) -> Self {
        let queue = Arc::clone(queue);
        let cursor = Cursor::new(from.get(), crc);
        Self {
            queue,
            cursor,
            on_boundary: false,
            follower: None,
            skips_removed: false,
            wanted: None,
        }
    }

    /// Lets `follower` decide where the log ends.
    #[doc(hidden)]
    pub fn following(mut self, follower: Option<Arc<dyn FollowLog>>) -> Self {
        self.follower = follower;
        self
    }

    /// Makes the scan return only the records for which this returns true.
    pub(crate) fn where_record(
        mut self,
        is_wanted: impl Fn(&RecordView<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.wanted = Some(Wanted(Arc::new(is_wanted)));
        self
    }

    /// Like `next`, but looks at no more than `max` messages. `Some(Ok(None))` if it did not find
    /// one and did not reach the end.
    #[doc(hidden)]
    pub fn look(&mut self, max: usize) -> Option<Result<Option<MessageView>>> {
        for _ in 0..max {
            match self.step()? {
                Ok(message) if !self.is_wanted(&message) => {}
                found => return Some(found.map(Some)),
            }
        }
        Some(Ok(None))
    }

    /// Replaces `messages` with the next ones, up to `max`, and does not wait. It overwrites the
    /// old views, which saves two atomic operations for each.
    ///
    /// Fails only if there is no message before the error. Otherwise the next call fails.
    #[doc(hidden)]
    pub fn refill(&mut self, messages: &mut Vec<MessageView>, max: usize) -> Result<()> {
        let mut count = 0;
        let mut outcome = Ok(());
        while count < max {
            let put = |pin: &Pin, layout| match messages.get_mut(count) {
                Some(old) => old.move_to(pin, layout),
                None => messages.push(MessageView::holding(pin, layout)),
            };
            match self.step_with(put) {
                Some(Ok(())) => count += usize::from(self.is_wanted(&messages[count])),
                Some(Err(error)) if count == 0 => {
                    outcome = Err(error);
                    break;
                }
                Some(Err(_)) | None => break,
            }
        }
        messages.truncate(count);
        outcome
    }

    /// Like [`Scan::refill`], but waits for the first message.
    #[doc(hidden)]
    pub fn refill_within(
        &mut self,
        messages: &mut Vec<MessageView>,
        max: usize,
        timeout: Duration,
    ) -> Result<()> {
        self.refill(messages, max)?;
        if messages.is_empty()
            && !timeout.is_zero()
            && let Some(first) = self.next_timeout(timeout)?
        {
            messages.push(first);
            // After an error the position is the same, so the next call returns the error.
            messages.extend(self.map_while(Result::ok).take(max.saturating_sub(1)));
        }
        Ok(())
    }

    /// Shows the next messages to `take`, without a view for each. Looks at no more than `max`, and
    /// does not wait. If `take` returns false, stops after that message and returns it. Also stops
    /// before an error, which `next` then returns.
    #[doc(hidden)]
    pub fn visit(
        &mut self,
        max: usize,
        take: &mut dyn FnMut(RecordView<'_>) -> bool,
    ) -> Option<MessageView> {
        let wanted = self.wanted.clone();
        let mut refused = None;
        for _ in 0..max {
            let see = |pin: &Pin, layout| {
                let record = view(pin, layout);
                let is_wanted = wanted.as_ref().is_none_or(|Wanted(is_wanted)| is_wanted(&record));
                if is_wanted && !take(record) {
                    refused = Some(MessageView::holding(pin, layout));
                }
            };
            if !matches!(self.step_with(see), Some(Ok(()))) || refused.is_some() {
                break;
            }
        }
        refused
    }

    #[inline]
    fn is_wanted(&self, message: &MessageView) -> bool {
        self.wanted.as_ref().is_none_or(|Wanted(is_wanted)| is_wanted(&message.record()))
    }

    fn wait(&self, deadline: Option<Instant>) -> bool {
        match &self.follower {
            None => self.queue.committed().wait_past(self.cursor.position, deadline),
            Some(follower) => follower.wait_past(self.cursor.position, deadline),
        }
    }

    /// The physical offset at which the scan continues.
    #[must_use]
    pub fn offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.cursor.position)
    }

    /// Returns the next message, and waits for it if there is none yet. `None` if the time runs out
    /// or the store is closed.
    ///
    /// # Errors
    ///
    /// - [`Status::NotARecord`]: no record begins where the scan began.
    /// - [`Status::OffsetOutOfRange`]: retention removed the next message.
    /// - [`Status::Corruption`]: the next record is damaged.
    /// - [`Status::WrongFileSize`], [`Status::Io`]: another program shortened the log file, or its
    ///   device fails.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<MessageView>> {
        let deadline = Instant::now().checked_add(timeout);
        loop {
            if let Some(message) = self.next() {
                return message.map(Some);
            }
            let moved = self.wait(deadline);
            if self.queue.committed().is_closed() {
                // The store was closed. The messages before its end can still be read if their file
                // is still pinned.
                return self.next().transpose();
            }
            if !moved {
                return Ok(None);
            }
        }
    }

    fn step(&mut self) -> Option<Result<MessageView>> {
        self.step_with(MessageView::holding)
    }

    #[inline(always)]
    fn step_with<R>(&mut self, mut take: impl FnMut(&Pin, RecordLayout) -> R) -> Option<Result<R>> {
        loop {
            let Self { queue, follower, .. } = self;
            let pin = |at| match follower {
                None => queue.pin(at),
                Some(follower) => pin_followed(queue, &**follower, at),
            };
            let (pin, reason) = match self.cursor.read(pin, &mut take) {
                Some(Ok(message)) => {
                    self.on_boundary = true;
                    return Some(Ok(message));
                }
                Some(Err(other)) => *other,
                None => match self.at_end() {
                    Ok(true) => return None,
                    Ok(false) => continue,
                    Err(error) => return Some(Err(error)),
                },
            };
            let at = self.offset();
            return Some(Err(match reason {
                NoRecord::Blank(_) => {
                    self.cursor.position = pin.file().end();
                    self.on_boundary = true;
                    continue;
                }
                NoRecord::Defect(defect) if self.on_boundary || defect.is_of_crc() => {
                    defect_at(&pin, at.get(), defect)
                }
                NoRecord::Defect(_) => not_a_record(&self.queue, &pin, at),
                NoRecord::Unreadable(error) => error,
            }));
        }
    }

    /// Finds out why nothing can be read at the position. Returns true at the end of the log, and
    /// false after it has moved past what retention has removed.
    fn at_end(&mut self) -> Result<bool> {
        self.follower.as_ref().map_or(Ok(()), |follower| follower.check())?;
        let at = self.cursor.position;
        let Some(first) = self.queue.removed_up_to(at) else {
            return self.queue.check_has_file(at).map(|()| true);
        };
        if self.queue.after_last_removed(at) != Some(first) {
            if !self.skips_removed {
                return Err(was_removed(at, first));
            }
            warn_of_missed(at, first);
        }
        self.cursor.position = first;
        self.on_boundary = true;
        Ok(false)
    }
}

/// Pins the log from a physical offset to the end that `follower` finds and allows.
fn pin_followed(queue: &MappedFileQueue, follower: &dyn FollowLog, at: u64) -> Option<Pin> {
    let pin = queue.pin(at).or_else(|| {
        follower.look();
        queue.pin(at)
    });
    // The limit is read second, because a writer sets it before its first append.
    pin?.before(follower.limit())
}

/// Logs that a tail continues at `first`, because retention has removed the log from `at` on.
pub fn warn_of_missed(at: u64, first: u64) {
    let what = "retention has removed a part of the log that the tail has not read, so it may have \
                missed messages; with the option strict_tail, it fails instead";
    tracing::warn!(target: TARGET, from = at, to = first, "{what}");
}

fn was_removed(at: u64, first: u64) -> Error {
    let what = "retention removed the next message";
    Error::new(Status::OffsetOutOfRange, what)
        .at_offset(at)
        .expected(format!("{first} or more, where the log begins now"), at)
}

impl Iterator for Scan {
    type Item = Result<MessageView>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.wanted.is_none() {
            return self.step();
        }
        self.look(usize::MAX)?.transpose()
    }
}

/// Shows records to `see` from a physical offset on, until it returns false or the log ends.
/// Returns where to continue, which is the record that `see` has refused.
#[inline(always)]
fn walk_log(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
    mut see: impl FnMut(&Pin, RecordLayout) -> bool,
) -> Result<PhysicalOffset> {
    let mut scan = open_scan(queue, from, crc)?;
    let mut end = None;
    loop {
        match scan.step_with(&mut see) {
            Some(Ok(true)) => end = Some(scan.offset()),
            Some(Err(error)) if end.is_none() => return Err(error),
            // The good messages come first. The next read reports the damage.
            Some(Ok(false) | Err(_)) => return Ok(end.unwrap_or(from)),
            None => return Ok(end.unwrap_or(scan.offset())),
        }
    }
}

/// Like [`walk_log`], for a caller that keeps no message. That saves two atomic operations.
#[inline(always)]
pub(crate) fn visit_log(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
    mut see: impl FnMut(RecordView<'_>, Place) -> bool,
) -> Result<PhysicalOffset> {
    walk_log(queue, from, crc, |pin, layout| see(view(pin, layout), pin.place()))
}

/// Reads messages from a physical offset on. Returns at most `max_messages`, and at most
/// `max_bytes` of records, but always the first message.
pub(crate) fn read_log(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    max_messages: usize,
    max_bytes: usize,
    crc: CrcCheck,
) -> Result<Batch> {
    let mut messages = Vec::new();
    let mut bytes = 0usize;
    let take = |pin: &Pin, layout: RecordLayout| {
        bytes = bytes.saturating_add(layout.size as usize);
        let fits = messages.is_empty() || messages.len() < max_messages && bytes <= max_bytes;
        messages.extend(fits.then(|| MessageView::holding(pin, layout)));
        fits
    };
    let next_offset = match max_messages {
        0 => open_scan(queue, from, crc)?.offset(),
        _ => walk_log(queue, from, crc, take)?,
    };
    Ok(Batch { messages, next_offset })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::disk::OsDisk;

    #[test]
    fn a_read_that_a_close_overtakes_does_not_call_its_message_missing() {
        let queue = MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new());
        queue.set_end(200);
        let status = || read_at(&queue, PhysicalOffset::new(100)).unwrap_err().status();
        assert_eq!(status(), Status::OffsetOutOfRange);
        queue.committed().close();
        assert_eq!(status(), Status::StoreClosed);
    }
}
