//! The native methods of stores and prepared queues.

use std::path::PathBuf;
use std::slice;

use cairnlog::{AppendResult, EncodedBatch, Error, Message, Result, Status, Store, StoreOptions};
use jni::objects::{JByteArray, JClass, JLongArray, JObject};
use jni::sys::{jboolean, jint, jlong};
use jni::{Env, EnvUnowned};

use crate::boundary::{self, Failure, Outcome};
use crate::completion::completion_sink;
use crate::handle::{Handle, QueueHandle, ScratchAddress, StoreHandle};
use crate::interrupts::{self, answered};
use crate::message_frame::{UseTopic, compression_of, with_message, with_messages};
use crate::outcome::{APPEND_RESULT_BYTES, put_append_result, write_metrics};
use crate::progress::listen;
use crate::results::{write_backup_report, write_recovery_report};
use crate::values::{byte_array, long_array, milliseconds, physical_offset, queue_offset, text};
use crate::wire::Reader;

/// The request in the scratch memory.
fn request(scratch: &[u8], length: jint) -> Result<&[u8]> {
    usize::try_from(length)
        .ok()
        .and_then(|length| scratch.get(..length))
        .ok_or_else(|| Error::new(Status::Internal, "a request exceeds its scratch memory"))
}

fn no_room() -> Error {
    Error::new(Status::Internal, "results exceed the scratch memory")
}

/// Writes the results over the request, which is not needed any more.
fn respond(scratch: &mut [u8], results: &[AppendResult]) -> Result<()> {
    let room = results.len() * APPEND_RESULT_BYTES;
    let response = scratch.get_mut(..room).ok_or_else(no_room)?;
    let (places, _) = response.as_chunks_mut::<APPEND_RESULT_BYTES>();
    for (place, result) in places.iter_mut().zip(results) {
        put_append_result(place, result);
    }
    Ok(())
}

/// Reads one message, calls `append` with it, and writes the result.
pub(crate) fn append_with(
    mut scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    use_topic: UseTopic,
    append: impl FnOnce(&Message<'_>) -> Result<AppendResult>,
) -> Outcome<()> {
    let scratch = scratch.bytes(capacity)?;
    let result = with_message(request(scratch, length)?, use_topic, append)?;
    respond(scratch, slice::from_ref(&result))?;
    Ok(())
}

/// Like [`append_with`], for an append whose result goes to a sink.
fn submit_with(
    mut scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    use_topic: UseTopic,
    submit: impl FnOnce(&Message<'_>) -> Result<()>,
) -> Outcome<()> {
    Ok(with_message(request(scratch.bytes(capacity)?, length)?, use_topic, submit)?)
}

/// Reads a request to open a store: its directory, then names and values of options.
fn read_open_request(bytes: &[u8]) -> Result<(PathBuf, StoreOptions)> {
    let mut reader = Reader::new(bytes);
    let path = PathBuf::from(reader.text()?);
    let mut options = StoreOptions::default();
    for _ in 0..reader.length()? {
        let name = reader.text()?;
        let value = reader.text()?;
        options.set(name, value)?;
    }
    reader.finish()?;
    Ok((path, options))
}

pub(crate) fn store_open<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    request: JByteArray<'local>,
    listener: JObject<'local>,
    is_for_jobs: jboolean,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    let (path, mut options) = read_open_request(&request)?;
    let _listening = listen(env, &mut options, &listener)?;
    interrupts::end_waits(&mut options);
    let open = if is_for_jobs { Store::open_for_jobs } else { Store::open };
    let store = open(&path, &options)?;
    tracing::debug!(path = %store.path().display(), "opened a store for Java");
    Ok(StoreHandle::give(cairnlog::bindings::StoreHandle::Store(store).into()))
}

pub(crate) fn store_open_reader<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    request: JByteArray<'local>,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    let (path, options) = read_open_request(&request)?;
    let reader = Store::open_reader(path, &options)?;
    Ok(StoreHandle::give(cairnlog::bindings::StoreHandle::Reader(reader).into()))
}

pub(crate) fn store_close<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<()> {
    match &store.get()?.engine {
        cairnlog::bindings::StoreHandle::Store(store) => store.close_without_waiting()?,
        reader => reader.close()?,
    }
    Ok(())
}

pub(crate) fn store_plan_recovery<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    request: JByteArray<'local>,
    listener: JObject<'local>,
) -> Outcome<JByteArray<'local>> {
    let request = env.convert_byte_array(&request)?;
    let (path, mut options) = read_open_request(&request)?;
    let _listening = listen(env, &mut options, &listener)?;
    let report = Store::plan_recovery(path, &options)?;
    byte_array(env, |writer| write_recovery_report(writer, &report))
}

pub(crate) fn store_backup<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    request: JByteArray<'local>,
    destination: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let request = env.convert_byte_array(&request)?;
    let (path, options) = read_open_request(&request)?;
    let destination = text(env, &destination)?;
    let report = cairnlog::backup(path, destination, &options)?;
    byte_array(env, |writer| write_backup_report(writer, &report))
}

pub(crate) fn store_append<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
) {
    boundary::without_env(env, || {
        let store = store.writer()?;
        append_with(scratch, length, capacity, UseTopic::Yes, |message| store.append(message))
    });
}

pub(crate) fn store_append_async<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    token: jlong,
) {
    boundary::without_env(env, || {
        let store = store.writer()?;
        submit_with(scratch, length, capacity, UseTopic::Yes, |message| {
            store.submit(message, completion_sink(), token.cast_unsigned())
        })
    });
}

pub(crate) fn store_append_all<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    mut scratch: ScratchAddress,
    length: jint,
    capacity: jint,
) {
    boundary::without_env(env, || {
        let store = store.writer()?;
        let scratch = scratch.bytes(capacity)?;
        let mut results = Vec::new();
        let append = |messages: &[Message<'_>]| store.append_many(messages, &mut results);
        match with_messages(request(scratch, length)?, append)? {
            Ok(()) => Ok(respond(scratch, &results)?),
            Err(error) => Err(Failure::Core(error, results)),
        }
    });
}

pub(crate) fn store_append_batch<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    inner: jboolean,
) -> Outcome<()> {
    let store = store.writer()?;
    append_with(scratch, length, capacity, UseTopic::Yes, |message| {
        let batch = batch_of(message);
        if inner { store.append_inner_batch(&batch) } else { store.append_batch(&batch) }
    })
}

pub(crate) fn store_append_packed<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    compression: jint,
) -> Outcome<()> {
    let store = store.writer()?;
    append_with(scratch, length, capacity, UseTopic::Yes, |message| {
        store.append_packed(&batch_of(message), compression_of(compression))
    })
}

/// Java sends the items of a batch as the body of what they share.
fn batch_of<'a>(message: &Message<'a>) -> EncodedBatch<'a> {
    EncodedBatch { shared: Message { body: &[], ..*message }, items: message.body }
}

#[expect(clippy::too_many_arguments, reason = "these are the arguments of the native method")]
pub(crate) fn store_append_if<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    is_batch: jboolean,
    offset: jlong,
) -> Outcome<()> {
    let store = store.writer()?;
    let offset = queue_offset(offset)?;
    append_with(scratch, length, capacity, UseTopic::Yes, |message| {
        if is_batch {
            store.append_batch_if(&batch_of(message), offset)
        } else {
            store.append_if(message, offset)
        }
    })
}

/// Returns false if a wait has run out of time.
fn happened(outcome: Result<()>) -> Outcome<jboolean> {
    match outcome {
        Ok(()) => Ok(true),
        Err(error) if error.status() == Status::WaitTimeout => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn store_wait_durable<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    end: jlong,
    limit_ms: jlong,
) -> Outcome<jboolean> {
    let end = physical_offset(end)?;
    happened(store.writer()?.wait_durable(end, milliseconds(limit_ms)))
}

pub(crate) fn store_positions<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JLongArray<'local>> {
    let store = store.writer()?;
    // The positions are read in this order so that none is greater than the next one.
    let durable = answered(|| store.durable_offset())?.to_i64();
    let committed = answered(|| store.committed_offset())?.to_i64();
    let positions = [store.min_offset().to_i64(), durable, committed, store.max_offset().to_i64()];
    long_array(env, &positions)
}

/// Returns the first physical offset and the end of the log.
pub(crate) fn store_range<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JLongArray<'local>> {
    let store = store.get()?;
    long_array(env, &[store.min_offset().to_i64(), store.max_offset().to_i64()])
}

pub(crate) fn store_promote<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    role: JByteArray<'local>,
) -> Outcome<()> {
    let role = cairnlog::Role::named(&text(env, &role)?)?;
    Ok(store.writer()?.promote_to(role)?)
}

pub(crate) fn store_backlogs_to_prometheus<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    name: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let lines = store.get()?.backlogs_to_prometheus(&text(env, &name)?)?;
    Ok(env.byte_array_from_slice(lines.as_bytes())?)
}

/// Null if the store is open for reading only and no process writes to it.
pub(crate) fn store_metrics<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    match store.get()?.metrics()? {
        Some(metrics) => byte_array(env, |writer| write_metrics(writer, &metrics)),
        None => Ok(JByteArray::null()),
    }
}

/// Null if the store is open for reading only and no process publishes its replication status.
pub(crate) fn store_replication<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let Some(status) = store.get()?.replication_status()? else {
        return Ok(JByteArray::null());
    };
    byte_array(env, |writer| {
        writer.text(status.role.name()).i64(status.end.to_i64()).text(&status.address);
        writer.optional_text(status.failure.as_deref()).count(status.peers.len());
        for peer in &status.peers {
            writer
                .optional_text(peer.address.map(|address| address.to_string()).as_deref())
                .i64(peer.end.to_i64())
                .u64(peer.lag_bytes)
                .u64(u64::try_from(peer.lag.as_millis()).unwrap_or(u64::MAX));
        }
    })
}

pub(crate) fn store_recovery_report<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let report = store.writer()?.recovery_report();
    byte_array(env, |writer| write_recovery_report(writer, report))
}

pub(crate) fn queue_open<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
) -> Outcome<jlong> {
    let topic = text(env, &topic)?;
    Ok(Handle::give(store.writer()?.queue(&topic, queue_id)?))
}

pub(crate) fn queue_append<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    queue: QueueHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
) {
    boundary::without_env(env, || {
        let queue = queue.get()?;
        append_with(scratch, length, capacity, UseTopic::No, |message| queue.append(message))
    });
}

/// The request is the body. The response is the result.
pub(crate) fn queue_append_body<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    queue: QueueHandle,
    mut scratch: ScratchAddress,
    length: jint,
    capacity: jint,
) {
    boundary::without_env(env, || {
        let scratch = scratch.bytes(capacity)?;
        let result = queue.get()?.append(&Message::new("", request(scratch, length)?))?;
        put_append_result(scratch.first_chunk_mut().ok_or_else(no_room)?, &result);
        Ok(())
    });
}

pub(crate) fn queue_append_async<'local>(
    env: EnvUnowned<'local>,
    _class: JClass<'local>,
    queue: QueueHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    token: jlong,
) {
    boundary::without_env(env, || {
        let queue = queue.get()?;
        submit_with(scratch, length, capacity, UseTopic::No, |message| {
            queue.submit(message, completion_sink(), token.cast_unsigned())
        })
    });
}
