//! The native methods that read the log. They also manage the messages that were read: batches, and
//! pins for buffers that show a message body.
#![allow(
    unsafe_code,
    reason = "a direct buffer over a file that a pin holds, and a call of JNI without its wrapper"
)]

use cairnlog::bindings::{Call, ReadInto, Source};
use cairnlog::{
    Delivery, Error, MessageView, PhysicalOffset, QueueBatch, ReadOutcome, ReadableStore, Result,
    Status,
};
use jni::objects::{JByteArray, JByteBuffer, JClass};
use jni::sys::{jint, jlong};
use jni::{Env, EnvUnowned};

use crate::boundary::{self, Outcome};
use crate::handle::{Handle, PinHandle, StoreHandle};
use crate::records::{PREFIX_BYTES, is_copied_whole, write_record};
use crate::values::{exception, physical_offset, set_bytes};
use crate::wire::Writer;

/// The size of the batch's handle, with which its description begins.
const HANDLE_BYTES: usize = 8;

/// The most messages in a batch of a scan or a tail. Each one that a program keeps holds the batch.
const MAX_FURTHER_MESSAGES: usize = 128;

/// The value of an offset that a batch does not have.
const NO_OFFSET: i64 = -1;

/// Messages that were read together.
pub(crate) enum Batch {
    Read(Vec<MessageView>),
    Delivered(Vec<Delivery>),
}

pub(crate) type BatchHandle = Handle<Batch>;

/// The element with an index that Java took from the same batch.
fn at_index<T>(of: &[T], index: jint) -> Result<&T> {
    usize::try_from(index).ok().and_then(|index| of.get(index)).ok_or_else(|| {
        Error::new(Status::InvalidArgument, "the batch has no message with this index")
    })
}

impl Batch {
    fn messages(&self) -> impl Iterator<Item = &MessageView> {
        self.read().iter().chain(self.deliveries().iter().map(Delivery::message))
    }

    fn read(&self) -> &[MessageView] {
        if let Self::Read(messages) = self { messages } else { &[] }
    }

    fn deliveries(&self) -> &[Delivery] {
        if let Self::Delivered(deliveries) = self { deliveries } else { &[] }
    }

    /// The message whose file is deleted first.
    fn oldest(&self) -> Option<&MessageView> {
        self.messages().min_by_key(|message| message.physical_offset())
    }

    pub(crate) fn message(&self, index: jint) -> Result<&MessageView> {
        match self {
            Self::Read(messages) => at_index(messages, index),
            Self::Delivered(deliveries) => at_index(deliveries, index).map(Delivery::message),
        }
    }

    pub(crate) fn is_file_deleted(&self) -> bool {
        self.oldest().is_some_and(MessageView::is_file_deleted)
    }

    pub(crate) fn delivery(&self, index: jint) -> Result<&Delivery> {
        at_index(self.deliveries(), index)
    }
}

/// Messages that were read together, and the result of the read for Java.
pub(crate) struct Given {
    batch: Batch,
    outcome: i32,
    next_offset: i64,
    min_offset: i64,
    max_offset: i64,
    /// Whether Java gets a handle of the batch, which keeps its files mapped.
    has_handle: bool,
}

impl From<QueueBatch> for Given {
    fn from(batch: QueueBatch) -> Self {
        Self {
            outcome: batch.outcome().code(),
            next_offset: batch.next_offset(),
            min_offset: batch.min_offset().to_i64(),
            max_offset: batch.max_offset().to_i64(),
            batch: Batch::Read(batch.into_messages()),
            has_handle: true,
        }
    }
}

impl Given {
    /// Messages that were found by key or id, and not by reading a queue.
    pub(crate) fn looked_up(messages: Vec<MessageView>) -> Self {
        let outcome =
            if messages.is_empty() { ReadOutcome::NoMatchedMessage } else { ReadOutcome::Found };
        Self {
            batch: Batch::Read(messages),
            outcome: outcome.code(),
            next_offset: NO_OFFSET,
            min_offset: NO_OFFSET,
            max_offset: NO_OFFSET,
            has_handle: true,
        }
    }

    /// The next messages of a scan or a tail, and its position after them. It stops before an
    /// error, and skips no damage.
    pub(crate) fn further(source: &mut dyn Source, window_bytes: usize) -> Result<Self> {
        let mut messages = Vec::new();
        let sink = ReadInto::Views { views: &mut messages, max: MAX_FURTHER_MESSAGES };
        drop(source.step(&mut Call::further(), window_bytes, sink)?);
        Ok(Self { next_offset: source.resume_at().cast_signed(), ..Self::looked_up(messages) })
    }

    /// Messages that a consumer received. Each has the topic to which it was first appended, the
    /// number of its failed attempts, and whether it is a redelivery.
    pub(crate) fn handed_out(deliveries: Vec<Delivery>) -> Self {
        let outcome = ReadOutcome::Found.code();
        Self { batch: Batch::Delivered(deliveries), outcome, ..Self::looked_up(Vec::new()) }
    }

    fn of_log(
        store: &ReadableStore,
        messages: Vec<MessageView>,
        next_offset: PhysicalOffset,
    ) -> Self {
        let outcome = if messages.is_empty() { ReadOutcome::EndOfLog } else { ReadOutcome::Found };
        Self {
            outcome: outcome.code(),
            next_offset: next_offset.to_i64(),
            min_offset: store.min_offset().to_i64(),
            max_offset: store.max_offset().to_i64(),
            batch: Batch::Read(messages),
            has_handle: true,
        }
    }

    /// Makes the handle 0 if Java gets all bodies. Java must then know the store, which pins a
    /// message for a buffer, as it does for a scan.
    pub(crate) fn with_optional_handle(self) -> Self {
        let has_handle = !self.batch.messages().all(is_copied_whole);
        Self { has_handle, ..self }
    }

    /// Gives the messages to Java as one array: the batch's handle, the result of the read, and the
    /// [records](crate::records).
    pub(crate) fn give<'local>(self, env: &mut Env<'local>) -> Outcome<JByteArray<'local>> {
        self.give_with(env, |_| {})
    }

    /// Like [`Given::give`], with more data after the messages.
    pub(crate) fn give_with<'local>(
        self,
        env: &mut Env<'local>,
        write_more: impl FnOnce(&mut Writer),
    ) -> Outcome<JByteArray<'local>> {
        let Self { batch, outcome, next_offset, min_offset, max_offset, has_handle } = self;
        let count = batch.read().len() + batch.deliveries().len();
        let mut writer = Writer::with_capacity(HANDLE_BYTES + 48 + count * (PREFIX_BYTES + 256));
        writer.i64(0).i32(outcome).i64(next_offset).i64(min_offset).i64(max_offset);
        writer.u64(batch.oldest().map_or(0, |message| message.place().file));
        writer.flag(!batch.deliveries().is_empty()).count(count);
        batch.messages().for_each(|message| write_record(&mut writer, message));
        let mut last = None;
        for delivery in batch.deliveries() {
            let topic = Some(delivery.topic());
            writer.optional_text(if topic == last { None } else { topic.as_deref() });
            writer.i32(delivery.reconsume_times()).flag(delivery.is_redelivery());
            last = topic;
        }
        write_more(&mut writer);
        // The array is made before the batch becomes a handle. If the array cannot be made, nothing
        // leaks.
        let described = env.byte_array_from_slice(writer.as_slice())?;
        if has_handle {
            set_bytes(env, &described, 0, &Handle::give(batch).to_le_bytes())?;
        }
        Ok(described)
    }
}

/// Writes the number and name of each outcome.
pub(crate) fn write_outcomes(writer: &mut Writer) {
    writer.count(ReadOutcome::ALL.len());
    for outcome in ReadOutcome::ALL {
        writer.i32(outcome.code()).text(outcome.name());
    }
}

pub(crate) fn store_read_at<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    offset: jlong,
) -> Outcome<JByteArray<'local>> {
    let store = store.get()?;
    let offset = physical_offset(offset)?;
    let message = store.read_at(offset)?;
    let next_offset = message.record().end_offset();
    Given::of_log(store, vec![message], next_offset).with_optional_handle().give(env)
}

pub(crate) fn store_read_log<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    from: jlong,
    max_messages: jint,
    max_bytes: jint,
) -> Outcome<JByteArray<'local>> {
    let from = physical_offset(from)?;
    let limit = |value: jint| {
        usize::try_from(value)
            .map_err(|_| Error::new(Status::InvalidArgument, "a limit of readLog is negative"))
    };
    let store = store.get()?;
    let max_messages = limit(max_messages)?;
    let max_bytes = limit(max_bytes)?;
    let batch = store.read_log(from, max_messages, max_bytes)?;
    let next_offset = batch.next_offset();
    Given::of_log(store, batch.into_messages(), next_offset).with_optional_handle().give(env)
}

/// Copies the stored body of a message to an array of its size.
pub(crate) fn batch_copy_body<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
    array: JByteArray<'local>,
) {
    let raw = env.as_raw();
    boundary::without_env(env, || {
        let body = batch.get()?.message(index)?.record().body();
        let refused = || Error::new(Status::Internal, "the Java package passed no array");
        let length = jint::try_from(body.len()).ok().filter(|_| !array.is_null());
        let length = length.ok_or_else(refused)?;
        // SAFETY: the environment is that of this call.
        let copy = unsafe { boundary::functions(raw) }.SetByteArrayRegion;
        // SAFETY: no exception is pending, the array is not null, and the body has this length. If
        // the array is too small, the virtual machine copies nothing, and throws.
        unsafe { copy(raw, array.as_raw(), 0, length, body.as_ptr().cast()) };
        Ok(())
    });
}

pub(crate) fn batch_note_error<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
    error: JByteArray<'local>,
) -> Outcome<()> {
    let (causes, traceback) = exception(env, &error)?;
    batch.get()?.delivery(index)?.note_exception(&causes, &traceback);
    Ok(())
}

/// The id that each attempt of a message has. It is made only for a program that asks.
pub(crate) fn batch_delivery_id<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
) -> Outcome<JByteArray<'local>> {
    let id = batch.get()?.delivery(index)?.id();
    Ok(env.byte_array_from_slice(id.as_bytes())?)
}

/// Decompresses a stored body.
pub(crate) fn content_of<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    body: JByteArray<'local>,
    sys_flag: jint,
    offset: jlong,
) -> Outcome<JByteArray<'local>> {
    let body = env.convert_byte_array(&body)?;
    let content = cairnlog::bindings::content_of(&body, sys_flag, physical_offset(offset)?)?;
    Ok(env.byte_array_from_slice(&content)?)
}

/// Pins the message at a physical offset, if the store still has it in this mapping. Otherwise 0.
pub(crate) fn store_pin<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    offset: jlong,
    file: jlong,
) -> Outcome<jlong> {
    let message = store.get()?.read_record_at(physical_offset(offset)?).ok();
    Ok(message.filter(|it| it.place().file == file.cast_unsigned()).map_or(0, Handle::give))
}

/// Returns a buffer over the whole mapping of a message.
pub(crate) fn pin_buffer<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    pin: PinHandle,
) -> Outcome<JByteBuffer<'local>> {
    let (start, length) = pin.get()?.mapping();
    // SAFETY: the mapping does not move while the pin lives. Java releases the pin only when the
    // buffer and every view of it are unreachable. A program gets only read-only slices with the
    // bodies of records that were read.
    Ok(unsafe { env.new_direct_byte_buffer(start, length) }?)
}
