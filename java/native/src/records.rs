//! Copies records for Java, which decodes their fields when the program asks for them.
//!
//! The records come in *stretches*: one record, or several that follow one another in their file.
//! Each stretch has a prefix of [`PREFIX_BYTES`], as `io.cairnlog.Records` reads it: the number of
//! its mapping, its index there, and its size. A record whose body is left out is a stretch of its
//! own, which is smaller than the record.

use std::ops::{ControlFlow, Range};

use cairnlog::bindings::{BorrowedMessage, Call, Place, ReadInto, Source, Step, Taken};
use cairnlog::{Error, MessageView, RecordView, Result, Scan, Status};
use jni::EnvUnowned;
use jni::objects::JClass;
use jni::sys::{jint, jlong};
use parking_lot::Mutex;

use crate::boundary;
use crate::handle::{Handle, ScratchAddress};
use crate::values::window;
use crate::waits::{call_of, give_step};
use crate::wire::Writer;

pub(crate) const PREFIX_BYTES: usize = 16;
/// In scratch memory, the records come after the offset at which to continue, the result of the
/// step, their size, the room that the next record needs if it is the first and was not copied, and
/// the two borders of the part that is in Java's array already.
const HEAD_BYTES: usize = 32;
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

    /// Takes a step that copies the next records.
    fn put_next(
        &mut self,
        source: &mut dyn Source,
        call: &mut Call,
        window_bytes: usize,
    ) -> Result<Step> {
        let mut copy = |message: BorrowedMessage<'_>| {
            if self.put(message.record(), message.place()) { Taken::Yes } else { Taken::No }
        };
        source.step(call, window_bytes, ReadInto::Function(&mut copy))
    }

    /// Like [`Self::put_next`], but copies many records at once where the scan allows that.
    pub(crate) fn put_in_stretches(
        &mut self,
        scan: &mut Scan,
        call: &mut Call,
        window_bytes: usize,
        copy_to_array: CopyToArray<'_>,
    ) -> Result<Step> {
        if !scan.has_stretches() {
            return self.put_next(scan, call, window_bytes);
        }
        let step = self.put_next(scan, call, 1)?;
        if matches!(step, Step::Read { is_at_end: false })
            && self.used > 0
            && self.put_stretch(scan, window_bytes, copy_to_array)
            && self.used < window_bytes
        {
            drop(self.put_next(scan, &mut Call::further(), window_bytes - self.used)?);
        }
        Ok(step)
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
        let (ControlFlow::Break(size_bytes) | ControlFlow::Continue(size_bytes)) = stretch;
        if size_bytes > 0 {
            self.used = begin + size_bytes;
            if is_direct {
                self.direct = begin..self.used;
            }
        }
        stretch.is_break()
    }

    /// `step` is from [`give_step`].
    pub(crate) fn finish(self, next_offset: u64, step: jlong) {
        let size = |bytes| i32::try_from(bytes).unwrap_or(i32::MAX).to_le_bytes();
        self.head[..8].copy_from_slice(&next_offset.to_le_bytes());
        self.head[8..16].copy_from_slice(&step.to_le_bytes());
        self.head[16..20].copy_from_slice(&size(self.used));
        self.head[20..24].copy_from_slice(&size(self.needed));
        self.head[24..28].copy_from_slice(&size(self.direct.start));
        self.head[28..].copy_from_slice(&size(self.direct.end));
    }
}

/// The tail of a queue or a topic. One thread at a time uses it.
pub(crate) type TailHandle = Handle<Mutex<Box<dyn Source>>>;

#[expect(clippy::too_many_arguments, reason = "a call of Java passes them one by one")]
pub(crate) fn tail_copy_records<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    tail: TailHandle,
    left_nanos: jlong,
    state: jint,
    window_bytes: jint,
    mut scratch: ScratchAddress,
    capacity: jint,
    takes_large: bool,
) {
    boundary::without_env(env, || {
        let mut filling = Filling::new(scratch.bytes(capacity)?, takes_large)?;
        let mut tail = tail.get()?.lock();
        let mut call = call_of(left_nanos, state);
        let step = filling.put_next(&mut **tail, &mut call, window(window_bytes))?;
        filling.finish(tail.resume_at(), give_step(step, call));
        Ok(())
    });
}
