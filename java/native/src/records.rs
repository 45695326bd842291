//! Copies records for Java, which decodes their fields when the program asks for them.
//!
//! Each record has a prefix of [`PREFIX_BYTES`], as `io.cairnlog.Records` reads it: the number of
//! its mapping, its index there, and whether its body is left out.

use cairnlog::{Error, Following, MessageView, Place, RecordView, Result, Status};
use jni::EnvUnowned;
use jni::objects::JClass;
use jni::sys::{jint, jlong};
use parking_lot::{Mutex, MutexGuard};

use crate::boundary;
use crate::handle::{Handle, ScratchAddress, StoreHandle};
use crate::values::physical_offset;
use crate::wire::Writer;

pub(crate) const PREFIX_BYTES: usize = 16;
/// In scratch memory, the records come after the offset at which to continue, their size, and the
/// room that the next record needs if it is the first and was not copied.
const HEAD_BYTES: usize = 16;
/// A message has its body on the heap up to this size. A larger one stays in the log file.
const MAX_COPIED_BODY_BYTES: usize = 512;

#[inline]
fn prefix(place: Place, lacks_body: bool) -> [u8; PREFIX_BYTES] {
    let index = u32::try_from(place.index).unwrap_or(u32::MAX);
    let words = u128::from(place.file) << 64 | u128::from(index) << 32 | u128::from(lacks_body);
    words.to_be_bytes()
}

/// Writes a record of a batch.
pub(crate) fn write_record(writer: &mut Writer, message: &MessageView) {
    let record = message.record();
    if record.body().len() <= MAX_COPIED_BODY_BYTES {
        write_with_body(writer, record, message.place());
    } else {
        let (head, rest) = record.around_body();
        writer.raw(&prefix(message.place(), true)).raw(head).raw(rest);
    }
}

pub(crate) fn write_with_body(writer: &mut Writer, record: RecordView<'_>, place: Place) {
    writer.raw(&prefix(place, false)).raw(record.bytes());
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
}

impl<'a> Filling<'a> {
    pub(crate) fn new(scratch: &'a mut [u8], takes_large: bool) -> Result<Self> {
        let short = || Error::new(Status::Internal, "results exceed the scratch memory");
        let (head, room) = scratch.split_first_chunk_mut().ok_or_else(short)?;
        let max_body_bytes = if takes_large { usize::MAX } else { MAX_COPIED_BODY_BYTES };
        Ok(Self { head, room, used: 0, needed: 0, max_body_bytes })
    }

    /// Returns whether the record was copied.
    #[inline]
    pub(crate) fn put(&mut self, record: RecordView<'_>, place: Place) -> bool {
        let bytes = record.bytes();
        let is_wanted = record.body().len() <= self.max_body_bytes;
        let end = self.used + PREFIX_BYTES + bytes.len();
        let target = if is_wanted { self.room.get_mut(self.used..end) } else { None };
        let Some((first, rest)) = target.and_then(<[u8]>::split_first_chunk_mut) else {
            self.needed = if self.used == 0 { HEAD_BYTES + end } else { 0 };
            return false;
        };
        *first = prefix(place, false);
        rest.copy_from_slice(bytes);
        self.used = end;
        true
    }

    pub(crate) fn finish(self, next_offset: i64) {
        let size = |bytes| i32::try_from(bytes).unwrap_or(i32::MAX).to_le_bytes();
        self.head[..8].copy_from_slice(&next_offset.to_le_bytes());
        self.head[8..12].copy_from_slice(&size(self.used));
        self.head[12..].copy_from_slice(&size(self.needed));
    }
}

pub(crate) fn store_copy_records<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    from: jlong,
    mut scratch: ScratchAddress,
    capacity: jint,
    takes_large: bool,
) {
    boundary::without_env(env, || {
        let mut filling = Filling::new(scratch.bytes(capacity)?, takes_large)?;
        let put = |record: RecordView<'_>, place| filling.put(record, place);
        let next = store.get()?.visit_log(physical_offset(from)?, put)?;
        filling.finish(next.to_i64());
        Ok(())
    });
}

/// A reader that follows a queue or a topic.
pub(crate) struct Tail {
    pub(crate) following: Following,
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
            (Some(next), Following::Queue(tail)) => tail.offset_of(next).to_i64(),
            (Some(next), Following::Topic(_)) => next.physical_offset().to_i64(),
            (None, following) => following.offset(),
        }
    }

    pub(crate) fn next_now(&mut self) -> Result<Option<MessageView>> {
        self.next.take().map_or_else(|| self.following.next_now(), |next| Ok(Some(next)))
    }
}

pub(crate) fn tail_copy_records<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    tail: TailHandle,
    mut scratch: ScratchAddress,
    capacity: jint,
    takes_large: bool,
) {
    boundary::without_env(env, || {
        let mut filling = Filling::new(scratch.bytes(capacity)?, takes_large)?;
        let mut tail = tail.lock()?;
        let mut next = tail.next_now()?;
        while next.as_ref().is_some_and(|it| filling.put(it.record(), it.place())) {
            // After an error the position is the same, so the next call returns the error.
            next = tail.next_now().ok().flatten();
        }
        tail.next = next;
        filling.finish(tail.offset());
        Ok(())
    });
}
