//! The native methods that read by queue, by key and by message id.

use cairnlog::bindings::Source;
use cairnlog::{
    Error, Filter, PhysicalOffset, QueueOffset, ReadRequest, Result, Status, TimeBoundary,
};
use jni::Env;
use jni::objects::{JByteArray, JClass, JLongArray};
use jni::sys::{jboolean, jint, jlong};
use parking_lot::Mutex;

use crate::boundary::Outcome;
use crate::handle::{Handle, StoreHandle};
use crate::reading::Given;
use crate::records::TailHandle;
use crate::values::{byte_array, limit, long_array, physical_offset, queue_offset, text, window};
use crate::wire::Reader;

/// The value that Java reads as "there is none".
const NO_INDEX: jlong = -1;

/// Makes a filter of a kind of `io.cairnlog.Filter`.
fn filter_of(kind: i32, expression: &str) -> Result<Filter> {
    match kind {
        0 => Ok(Filter::all()),
        1 => Filter::tags(expression),
        2 => Filter::sql(expression),
        _ => Err(Error::new(Status::Internal, "the Java package passed no kind of filter")),
    }
}

pub(crate) fn read_filter(reader: &mut Reader<'_>) -> Result<Filter> {
    let kind = reader.i32()?;
    filter_of(kind, reader.text()?)
}

/// Reads the arguments of a read, which `io.cairnlog.ReadRequest.write` wrote.
fn read_request(bytes: &[u8]) -> Result<ReadRequest<'_>> {
    let mut reader = Reader::new(bytes);
    let request = ReadRequest {
        topic: reader.text()?,
        queue_id: reader.i32()?,
        offset: reader.i64()?,
        max_messages: limit(reader.i32()?, "maxMessages of a read is negative")?,
        max_bytes: limit(reader.i32()?, "maxBytes of a read is negative")?,
        filter: read_filter(&mut reader)?,
    };
    reader.finish()?;
    Ok(request)
}

pub(crate) fn store_read<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let request = env.convert_byte_array(&request)?;
    let request = read_request(&request)?;
    Given::from(store.get()?.read(&request)?).with_optional_handle().give(env)
}

pub(crate) fn store_query_key<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let request = env.convert_byte_array(&request)?;
    let mut reader = Reader::new(&request);
    let topic = reader.text()?;
    let key = reader.text()?;
    let begin_ms = reader.i64()?;
    let end_ms = reader.i64()?;
    let max_messages = limit(reader.i32()?, "maxMessages of a query is negative")?;
    reader.finish()?;
    let messages = store.get()?.query_key(topic, key, begin_ms, end_ms, max_messages)?;
    Given::looked_up(messages).with_optional_handle().give(env)
}

pub(crate) fn store_find_by_message_id<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let id = text(env, &id)?;
    let found = store.get()?.find_by_message_id(&topic, &id)?;
    Given::looked_up(found.into_iter().collect()).with_optional_handle().give(env)
}

/// Returns the first queue offset and the end of a queue, or null if there is no such queue.
pub(crate) fn store_queue_range<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
) -> Outcome<JLongArray<'local>> {
    let topic = text(env, &topic)?;
    match store.get()?.queue_range(&topic, queue_id)? {
        Some(range) => long_array(env, &[range.start.to_i64(), range.end.to_i64()]),
        None => Ok(JLongArray::null()),
    }
}

pub(crate) fn store_offset_at_time<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
    time_ms: jlong,
    upper: jboolean,
) -> Outcome<jlong> {
    let topic = text(env, &topic)?;
    let boundary = if upper { TimeBoundary::Upper } else { TimeBoundary::Lower };
    let found = store.get()?.offset_at_time(&topic, queue_id, time_ms, boundary)?;
    Ok(found.map_or(NO_INDEX, QueueOffset::to_i64))
}

/// Throws an exception if a filter expression is wrong.
pub(crate) fn check_filter<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    kind: jint,
    expression: JByteArray<'local>,
) -> Outcome<()> {
    filter_of(kind, &text(env, &expression)?)?;
    Ok(())
}

pub(crate) fn tail_open<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    let mut reader = Reader::new(&request);
    let topic = reader.text()?;
    let queue_id = reader.i32()?;
    let from = queue_offset(reader.i64()?)?;
    let bookmark = reader.optional_text()?.map(str::parse).transpose()?;
    let filter = read_filter(&mut reader)?;
    reader.finish()?;
    let store = store.get()?;
    let tail: Box<dyn Source> = match queue_id {
        jint::MIN if let Some(bookmark) = bookmark => {
            Box::new(store.follow_from(topic, bookmark, filter)?)
        }
        jint::MIN => Box::new(store.follow(topic, PhysicalOffset::new(from.get()), filter)?),
        queue_id => Box::new(store.tail(topic, queue_id, from, filter)?),
    };
    Ok(Handle::give(Mutex::new(tail)))
}

/// Returns the offset at which a tail continues.
pub(crate) fn tail_offset<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    tail: TailHandle,
) -> Outcome<jlong> {
    Ok(tail.get()?.lock().resume_at().cast_signed())
}

/// Returns the bookmark of an offset that a tail has reached.
pub(crate) fn tail_bookmark<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    tail: TailHandle,
    offset: jlong,
) -> Outcome<JByteArray<'local>> {
    let bookmark = tail.get()?.lock().bookmark_before(physical_offset(offset)?)?;
    byte_array(env, |writer| _ = writer.text(&bookmark.to_string()))
}

/// Reads the next messages of a tail as a batch.
pub(crate) fn tail_next<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    tail: TailHandle,
    window_bytes: jint,
) -> Outcome<JByteArray<'local>> {
    Given::further(&mut **tail.get()?.lock(), window(window_bytes))?.give(env)
}
