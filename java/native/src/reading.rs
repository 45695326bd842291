//! The native methods that read the log. They also manage the messages that were read: batches, and
//! pins for buffers that show a message body.
#![allow(
    unsafe_code,
    reason = "a direct buffer over a mapped body; the pin that Java keeps with it holds the file"
)]

use cairnlog::{
    Delivery, Error, MessageView, PhysicalOffset, QueueBatch, ReadOutcome, ReadableStore, Result,
    Status,
};
use jni::Env;
use jni::objects::{JByteArray, JByteBuffer, JClass};
use jni::sys::{jint, jlong};

use crate::boundary::Outcome;
use crate::handle::{Handle, PinHandle, StoreHandle};
use crate::outcome::write_message;
use crate::values::{physical_offset, text};
use crate::wire::Writer;

/// The size of the batch's handle, with which its description begins.
const HANDLE_BYTES: usize = 8;

/// The value of an offset that a batch does not have.
const NO_OFFSET: i64 = -1;

/// Messages that were read together. If a consumer received them, each has a delivery, too.
pub(crate) struct Batch {
    messages: Vec<MessageView>,
    deliveries: Vec<Delivery>,
}

pub(crate) type BatchHandle = Handle<Batch>;

/// The element with an index that Java took from the same batch.
fn at_index<T>(of: &[T], index: jint) -> Result<&T> {
    usize::try_from(index).ok().and_then(|index| of.get(index)).ok_or_else(|| {
        Error::new(Status::InvalidArgument, "the batch has no message with this index")
    })
}

impl Batch {
    pub(crate) fn message(&self, index: jint) -> Result<&MessageView> {
        at_index(&self.messages, index)
    }

    pub(crate) fn deliveries(&self) -> &[Delivery] {
        &self.deliveries
    }

    pub(crate) fn delivery(&self, index: jint) -> Result<&Delivery> {
        at_index(&self.deliveries, index)
    }
}

/// Messages that were read together, and the result of the read for Java.
pub(crate) struct Given {
    messages: Vec<MessageView>,
    deliveries: Vec<Delivery>,
    outcome: i32,
    next_offset: i64,
    min_offset: i64,
    max_offset: i64,
}

impl From<QueueBatch> for Given {
    fn from(batch: QueueBatch) -> Self {
        Self {
            outcome: batch.outcome().code(),
            next_offset: batch.next_offset(),
            min_offset: batch.min_offset().to_i64(),
            max_offset: batch.max_offset().to_i64(),
            messages: batch.into_messages(),
            deliveries: Vec::new(),
        }
    }
}

impl Given {
    /// Messages that were found by key or id, and not by reading a queue.
    pub(crate) fn looked_up(messages: Vec<MessageView>) -> Self {
        let outcome =
            if messages.is_empty() { ReadOutcome::NoMatchedMessage } else { ReadOutcome::Found };
        Self {
            messages,
            deliveries: Vec::new(),
            outcome: outcome.code(),
            next_offset: NO_OFFSET,
            min_offset: NO_OFFSET,
            max_offset: NO_OFFSET,
        }
    }

    /// Messages that a tail returned, and the queue offset after the last one.
    pub(crate) fn followed(messages: Vec<MessageView>, next_offset: i64) -> Self {
        let outcome =
            if messages.is_empty() { ReadOutcome::OffsetOverflowOne } else { ReadOutcome::Found };
        Self { outcome: outcome.code(), next_offset, ..Self::looked_up(messages) }
    }

    /// Messages that a consumer received. Each has the topic to which it was first appended, the
    /// number of its failed attempts, and whether it is a redelivery.
    pub(crate) fn handed_out(deliveries: Vec<Delivery>) -> Self {
        let messages = deliveries.iter().map(|delivery| delivery.message().clone()).collect();
        Self { deliveries, ..Self::looked_up(messages) }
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
            messages,
            deliveries: Vec::new(),
        }
    }

    /// Gives the messages to Java as one array: the batch's handle, the result of the read, and the
    /// fields of each message.
    pub(crate) fn give<'local>(self, env: &mut Env<'local>) -> Outcome<JByteArray<'local>> {
        self.give_with(env, |_| {})
    }

    /// Like [`Given::give`], with more data after the messages.
    pub(crate) fn give_with<'local>(
        self,
        env: &mut Env<'local>,
        write_more: impl FnOnce(&mut Writer),
    ) -> Outcome<JByteArray<'local>> {
        let mut writer = Writer::with_capacity(HANDLE_BYTES + 32 + self.messages.len() * 256);
        writer.i64(0).i32(self.outcome).i64(self.next_offset);
        writer.i64(self.min_offset).i64(self.max_offset).count(self.messages.len());
        for message in &self.messages {
            write_message(&mut writer, message);
        }
        for delivery in &self.deliveries {
            writer.text(&delivery.topic()).i32(delivery.reconsume_times());
            writer.flag(delivery.is_redelivery());
        }
        write_more(&mut writer);
        // The array is made before the batch becomes a handle. If the array cannot be made, nothing
        // leaks.
        let described = env.byte_array_from_slice(writer.as_slice())?;
        let batch = Batch { messages: self.messages, deliveries: self.deliveries };
        let handle = Handle::give(batch).to_le_bytes().map(u8::cast_signed);
        described.set_region(env, 0, &handle)?;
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
    Given::of_log(store, vec![message], next_offset).give(env)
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
    let (max_messages, max_bytes) = (limit(max_messages)?, limit(max_bytes)?);
    let batch = store.read_log(from, max_messages, max_bytes)?;
    Given::of_log(store, batch.messages().to_vec(), batch.next_offset()).give(env)
}

pub(crate) fn batch_body<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
) -> Outcome<JByteArray<'local>> {
    let message = batch.get()?.message(index)?;
    Ok(env.byte_array_from_slice(message.body())?)
}

pub(crate) fn batch_note_error<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
    error: JByteArray<'local>,
) -> Outcome<()> {
    batch.get()?.delivery(index)?.note_error(&text(env, &error)?);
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

/// The body without the compression of RocketMQ's clients.
pub(crate) fn batch_content<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
) -> Outcome<JByteArray<'local>> {
    let content = batch.get()?.message(index)?.content()?;
    Ok(env.byte_array_from_slice(&content)?)
}

pub(crate) fn pin_buffer<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    pin: PinHandle,
) -> Outcome<JByteBuffer<'local>> {
    let body = pin.get()?.body();
    let (start, length) = (body.as_ptr().cast_mut(), body.len());
    // SAFETY: the body does not move while the pin lives. Java releases the pin only when the
    // buffer and every view of it are unreachable. Java makes the buffer read-only before a program
    // gets it, so nothing writes to the body.
    Ok(unsafe { env.new_direct_byte_buffer(start, length) }?)
}
