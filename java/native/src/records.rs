//! Copies records for Java, which decodes their fields when the program asks for them.
//!
//! The records come in *stretches*: one record, or several that follow one another in their file.
//! Each stretch has a prefix of [`PREFIX_BYTES`], as `io.cairnlog.Records` reads it: the number of
//! its mapping, its index there, and its size. A record whose body is left out is a stretch of its
//! own, which is smaller than the record.

use std::ops::Range;

use cairnlog::bindings::{AnyTail, BorrowedMessage, Filled, FirstMessage, Place, ReadInto};
use cairnlog::{Error, MessageView, RecordView, Result, Scan, Status};
use jni::EnvUnowned;
use jni::objects::JClass;
use jni::sys::jint;
use parking_lot::{Mutex, MutexGuard};

use crate::boundary;
use crate::handle::{Handle, ScratchAddress};
use crate::values::window;
use crate::wire::Writer;

pub(crate) const PREFIX_BYTES: usize = 16;
/// In scratch memory, the records come after the offset at which to continue, their size, the
/// room that the next record needs if it is the first and was not copied, the [`Stop`], and the
/// two borders of the part that is in Java's array already.
const HEAD_BYTES: usize = 28;
/// A message has its body on the heap up to this size. A larger one stays in the log file.
const MAX_COPIED_BODY_BYTES: usize = 512;
/// To copy a smaller stretch twice costs less than a call of the virtual machine.
const MIN_DIRECT_BYTES: usize = 2 << 10;

#[inline]
fn prefix(place: Place, size_bytes: usize) -> [u8; PREFIX_BYTES] {
    let word = |number| u128::from(u32::try_from(number).unwrap_or(u32::MAX));
    (u128::from(place.file) << 64 | word(place.index) << 32 | word(size_bytes)).to_be_bytes()
}

/// Whether [`write_record`] copies the body of a message.
#[inline]
pub(crate) fn is_copied_whole(message: &MessageView) -> bool {
    message.record().body().len() <= MAX_COPIED_BODY_BYTES
}

/// Writes a record of a batch.
pub(crate) fn write_record(writer: &mut Writer, message: &MessageView) {
    let record = message.record();
    if is_copied_whole(message) {
        write_with_body(writer, record, message.place());
    } else {
        let (head, rest) = record.around_body();
        writer.raw(&prefix(message.place(), head.len() + rest.len())).raw(head).raw(rest);
    }
}

pub(crate) fn write_with_body(writer: &mut Writer, record: RecordView<'_>, place: Place) {
    writer.raw(&prefix(place, record.bytes().len())).raw(record.bytes());
}

/// Writes a record with its body and its size, as a part of a result.
pub(crate) fn write_whole_record(writer: &mut Writer, message: &MessageView) {
    writer.count(PREFIX_BYTES + message.bytes().len());
    write_with_body(writer, message.record(), message.place());
}

/// Why a read has stopped. `io.cairnlog.RecordSource` has these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The next read continues, also if this one has found no message.
    AtLimit = 0,
    /// There are no more messages at present.
    AtEnd = 1,
    /// There will never be another message.
    Finished = 2,
    /// Like `AtEnd`, but there can be more after a sync, for which Java must ask.
    AwaitsSync = 3,
}

impl Stop {
    pub(crate) fn of(scan: &Scan, filled: Filled) -> Self {
        if !filled.is_at_end {
            Self::AtLimit
        } else if scan.is_finished() || scan.is_reverse() {
            Self::Finished
        } else if scan.awaits_sync() {
            Self::AwaitsSync
        } else {
            Self::AtEnd
        }
    }
}

/// Scratch memory that gets whole records.
pub(crate) struct Filling<'a> {
    head: &'a mut [u8; HEAD_BYTES],
    room: &'a mut [u8],
    used: usize,
    needed: usize,
    max_body_bytes: usize,
    /// This part of the room is left out, because Java's array has got it directly.
    direct: Range<usize>,
}

/// Copies bytes to an index of Java's array. Returns false if there is no such array.
pub(crate) type CopyToArray<'a> = &'a mut dyn FnMut(usize, &[u8]) -> bool;

impl<'a> Filling<'a> {
    pub(crate) fn new(scratch: &'a mut [u8], takes_large: bool) -> Result<Self> {
        let short = || Error::new(Status::Internal, "results exceed the scratch memory");
        let (head, room) = scratch.split_first_chunk_mut().ok_or_else(short)?;
        let max_body_bytes = if takes_large { usize::MAX } else { MAX_COPIED_BODY_BYTES };
        Ok(Self { head, room, used: 0, needed: 0, max_body_bytes, direct: 0..0 })
    }

    /// Returns whether the record was copied.
    #[inline]
    fn put(&mut self, record: RecordView<'_>, place: Place) -> bool {
        let bytes = record.bytes();
        let is_wanted = record.body().len() <= self.max_body_bytes;
        let end = self.used + PREFIX_BYTES + bytes.len();
        let target = if is_wanted { self.room.get_mut(self.used..end) } else { None };
        let Some((first, rest)) = target.and_then(<[u8]>::split_first_chunk_mut) else {
            self.needed = if self.used == 0 { HEAD_BYTES + end } else { 0 };
            return false;
        };
        *first = prefix(place, bytes.len());
        rest.copy_from_slice(bytes);
        self.used = end;
        true
    }

    /// Copies the next records of a scan. Also returns the message that it has read and not copied.
    fn put_scanned(
        &mut self,
        scan: &mut Scan,
        window_bytes: usize,
    ) -> Result<(Stop, Option<MessageView>)> {
        let first = if self.used == 0 {
            FirstMessage::SearchWithoutSync
        } else {
            FirstMessage::AlreadyRead
        };
        let mut refused = None;
        let mut copy = |message: BorrowedMessage<'_>| {
            let is_copied = self.put(message.record(), message.place());
            if !is_copied {
                refused = Some(message.to_view());
            }
            is_copied
        };
        let filled = scan.read_ahead(first, window_bytes, ReadInto::Function(&mut copy))?;
        Ok((Stop::of(scan, filled), refused))
    }

    /// Like [`Self::put_scanned`], but copies many records at once where the scan allows that.
    pub(crate) fn put_in_stretches(
        &mut self,
        scan: &mut Scan,
        window_bytes: usize,
        copy_to_array: CopyToArray<'_>,
    ) -> Result<(Stop, Option<MessageView>)> {
        if !scan.has_stretches() {
            return self.put_scanned(scan, window_bytes);
        }
        let (stop, refused) = self.put_scanned(scan, 1)?;
        if stop != Stop::AtLimit || refused.is_some() || self.used == 0 {
            return Ok((stop, refused));
        }
        let is_interrupted = self.put_stretch(scan, window_bytes, copy_to_array);
        if is_interrupted && self.used < window_bytes {
            return self.put_scanned(scan, window_bytes - self.used);
        }
        Ok((Stop::AtLimit, None))
    }

    /// Returns whether the stretch was interrupted.
    fn put_stretch(
        &mut self,
        scan: &mut Scan,
        window_bytes: usize,
        copy_to_array: CopyToArray<'_>,
    ) -> bool {
        let begin = self.used + PREFIX_BYTES;
        let max_bytes = window_bytes.min(self.room.len()).saturating_sub(begin);
        let mut is_direct = false;
        let stretch = scan.copy_stretch(max_bytes, self.max_body_bytes, &mut |bytes, place| {
            self.room[self.used..begin].copy_from_slice(&prefix(place, bytes.len()));
            is_direct = bytes.len() >= MIN_DIRECT_BYTES && copy_to_array(begin, bytes);
            if !is_direct {
                self.room[begin..][..bytes.len()].copy_from_slice(bytes);
            }
        });
        if stretch.size_bytes > 0 {
            self.used = begin + stretch.size_bytes;
            if is_direct {
                self.direct = begin..self.used;
            }
        }
        stretch.is_interrupted
    }

    pub(crate) fn finish(self, next_offset: i64, stop: Stop) {
        let size = |bytes| i32::try_from(bytes).unwrap_or(i32::MAX).to_le_bytes();
        self.head[..8].copy_from_slice(&next_offset.to_le_bytes());
        self.head[8..12].copy_from_slice(&size(self.used));
        self.head[12..16].copy_from_slice(&size(self.needed));
        self.head[16..20].copy_from_slice(&(stop as i32).to_le_bytes());
        self.head[20..24].copy_from_slice(&size(self.direct.start));
        self.head[24..].copy_from_slice(&size(self.direct.end));
    }
}

/// A reader that follows a queue or a topic.
pub(crate) struct Tail {
    pub(crate) following: AnyTail,
    /// A message that was read, and that Java has not got yet.
    pub(crate) next: Option<MessageView>,
}

/// One thread at a time uses it.
pub(crate) type TailHandle = Handle<Mutex<Tail>>;

impl TailHandle {
    pub(crate) fn lock(&self) -> Result<MutexGuard<'_, Tail>> {
        Ok(self.get()?.lock())
    }
}

impl Tail {
    pub(crate) fn offset(&self) -> i64 {
        match (&self.next, &self.following) {
            (Some(next), AnyTail::Queue(tail)) => tail.offset_of(next).to_i64(),
            (Some(next), AnyTail::Topic(_)) => next.physical_offset().to_i64(),
            (None, following) => following.offset(),
        }
    }

    pub(crate) fn next_now(&mut self) -> Result<Option<MessageView>> {
        self.next.take().map_or_else(|| self.following.next_now(), |next| Ok(Some(next)))
    }

    /// Copies the next records, and keeps the first message that does not fit.
    fn copy(&mut self, filling: &mut Filling<'_>, window_bytes: usize) -> Result<Stop> {
        loop {
            if let Some(next) = &self.next
                && (filling.used >= window_bytes || !filling.put(next.record(), next.place()))
            {
                return Ok(Stop::AtLimit);
            }
            self.next = None;
            if let AnyTail::Topic(scan) = &mut self.following {
                let (stop, refused) = filling.put_scanned(scan, window_bytes)?;
                self.next = refused;
                return Ok(stop);
            }
            match self.following.next_now() {
                Ok(None) if matches!(&self.following, AnyTail::Queue(it) if it.awaits_sync()) => {
                    return Ok(Stop::AwaitsSync);
                }
                Ok(None) => return Ok(Stop::AtEnd),
                Ok(next) => self.next = next,
                Err(error) if filling.used == 0 => return Err(error),
                // After an error the position is the same, so the next call returns the error.
                Err(_) => return Ok(Stop::AtLimit),
            }
        }
    }
}

pub(crate) fn tail_copy_records<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    tail: TailHandle,
    window_bytes: jint,
    mut scratch: ScratchAddress,
    capacity: jint,
    takes_large: bool,
) {
    boundary::without_env(env, || {
        let mut filling = Filling::new(scratch.bytes(capacity)?, takes_large)?;
        let mut tail = tail.lock()?;
        let stop = tail.copy(&mut filling, window(window_bytes))?;
        filling.finish(tail.offset(), stop);
        Ok(())
    });
}
