//! The table of native methods, and their registration.
//!
//! `JNI_OnLoad` registers only the methods that `NativeLoader` needs to compare the ABI versions.
//! If they are equal, `NativeLoader` registers the others. The virtual machine then checks each
//! name and signature against `io.cairnlog.Native`.
//!
//! `make generated` writes that class from the table, with the ABI version.
#![allow(
    unsafe_code,
    reason = "the library's entry point, and the promise that longs in signatures are handles"
)]

use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use cairnlog::bindings::{Input, OverdueCall};
use jni::objects::{JByteArray, JClass};
use jni::sys::{JNI_ERR, JNI_VERSION_1_8, jboolean, jint, jlong};
use jni::{Env, EnvUnowned, JavaVM, NativeMethod, jni_str};

use crate::boundary::{CairnErrorPolicy, Outcome, load_exception_classes, without_env};
use crate::checker::*;
use crate::completion::await_completions;
use crate::delays::*;
use crate::diagnostics::{self, await_diagnostics, set_diagnostics_level};
use crate::exit::consumer_close_at_exit;
use crate::groups::*;
use crate::handle::{
    ConsumerHandle, Handle, PinHandle, QueueHandle, ScratchAddress, StoreHandle, live_objects,
};
use crate::interrupts::answered;
use crate::job_results::*;
use crate::listener::*;
use crate::message_frame::encode_batch_items;
use crate::outbox::*;
use crate::outcome::write_statuses;
use crate::queues::*;
use crate::reading::*;
use crate::records::*;
use crate::scans::*;
use crate::scratch::*;
use crate::store::*;
use crate::transactions::*;
use crate::values::{byte_array, milliseconds, physical_offset};
use crate::waits::*;

/// Count this up when the bytes of a request or result change, or the meaning of an argument. A new
/// method or a changed signature changes [`ABI_VERSION`] without it.
const FORMAT_VERSION: u32 = 22;

/// The library and the Java package fit each other only if they have the same number.
const ABI_VERSION: jint =
    abi_version_of(abi_version_of(FORMAT_VERSION, NATIVES).cast_unsigned(), calls::CALLS);

/// A row of the table.
struct Entry {
    method: NativeMethod<'static>,
    /// The name, the arguments and the result, as the table has them.
    signature: &'static str,
}

/// Hashes the version of the formats and all signatures with FNV-1a, to a number of 0 or more.
/// Skips white space, because `stringify!` places it differently in different compilers.
const fn abi_version_of(format_version: u32, entries: &[Entry]) -> jint {
    const fn add(hash: u32, value: u32) -> u32 {
        (hash ^ value).wrapping_mul(0x0100_0193)
    }
    let mut hash = add(0x811c_9dc5, format_version);
    let mut entries = entries;
    while let [entry, later @ ..] = entries {
        let mut bytes = entry.signature.as_bytes();
        while let [byte, rest @ ..] = bytes {
            if !byte.is_ascii_whitespace() {
                hash = add(hash, *byte as u32);
            }
            bytes = rest;
        }
        entries = later;
    }
    hash.cast_signed() & jint::MAX
}

/// A row of the table. The types of handles are `long` in Java. `unsafe` states that Java passes
/// only handles of existing objects.
macro_rules! entry {
    ([$($kind:tt)*] $($signature:tt)*) => {
        Entry {
            signature: stringify!($($signature)*),
            method: jni::native_method! {
                type_map = {
                    unsafe StoreHandle => long,
                    unsafe QueueHandle => long,
                    unsafe TailHandle => long,
                    unsafe ConsumerHandle => long,
                    unsafe ListenerHandle => long,
                    unsafe CheckerHandle => long,
                    unsafe WaitHandle => long,
                    unsafe BatchHandle => long,
                    unsafe PinHandle => long,
                    unsafe OutboxHandle => long,
                    unsafe RelayHandle => long,
                    unsafe RelayStopHandle => long,
                    unsafe ScratchAddress => long,
                },
                $($kind)* $($signature)*
            },
        }
    };
}

/// A static native method whose errors become exceptions.
///
/// The entry refers to a function with this name, or has the body of a short one that needs no
/// environment.
macro_rules! native {
    ($name:ident($($arg:ident: $type:ident),*) $(-> $out:ident)? $body:block) => {{
        fn $name<'local>(
            env: EnvUnowned<'local>,
            _class: JClass<'local>,
            $($arg: $type),*
        ) $(-> $out)? {
            without_env(env, || Ok($body))
        }
        hot_native! { $name($($arg: $type),*) $(-> $out)? }
    }};
    ($($signature:tt)*) => {
        entry! { [error_policy = CairnErrorPolicy, static fn] $($signature)* }
    };
}

/// A native method that must be fast. It needs the wrappers of the crate `jni` only to throw, so it
/// runs without an environment. See [`without_env`].
macro_rules! hot_native {
    ($($signature:tt)*) => {
        entry! { [static raw fn] $($signature)* }
    };
}

mod calls;
#[cfg(test)]
mod generated;

/// The methods that `NativeLoader` needs before it knows that the ABI versions are equal.
const LOADER_NATIVES: &[Entry] =
    &[native! { abi_version() -> jint { ABI_VERSION } }, native! { register_natives() }];

/// The methods of `io.cairnlog.Native`, besides [`calls::CALLS`]. After a change, run
/// `make generated`.
const NATIVES: &[Entry] = &[
    native! {
        store_open(
            request: jbyte[], listener: io.cairnlog.RecoveryProgressListener, is_for_jobs: jboolean
        ) -> jlong
    },
    native! { store_open_reader(request: jbyte[]) -> jlong },
    native! {
        store_plan_recovery(
            request: jbyte[], listener: io.cairnlog.RecoveryProgressListener) -> jbyte[]
    },
    native! { store_backup(request: jbyte[], destination: jbyte[]) -> jbyte[] },
    // Java waits for the listeners, and closes the store then. They can use it until then.
    native! { store_stop_listeners(store: StoreHandle) { store.writer()?.stop_listeners() } },
    native! { store_close(store: StoreHandle) },
    native! { store_release(store: StoreHandle) { store.release() } },
    hot_native! {
        store_append(store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint)
    },
    hot_native! {
        store_append_async(
            store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint, token: jlong)
    },
    hot_native! {
        store_append_all(store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint)
    },
    native! {
        store_every(
            store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint,
            schedule: jbyte[], zone: jbyte[], key: jbyte[])
    },
    native! {
        store_append_batch(
            store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint,
            inner: jboolean)
    },
    native! {
        store_append_packed(
            store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint,
            compression: jint)
    },
    native! {
        store_append_if(
            store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint,
            is_batch: jboolean, offset: jlong)
    },
    native! { store_flush(store: StoreHandle) { store.writer()?.flush()? } },
    native! { store_wait_durable(store: StoreHandle, end: jlong, limit_ms: jlong) -> jboolean },
    native! {
        store_wait_readable(store: StoreHandle, offset: jlong, limit_ms: jlong) -> jboolean {
            store.get()?.wait_readable(physical_offset(offset)?, milliseconds(limit_ms))?
        }
    },
    native! {
        store_is_remote(store: StoreHandle) -> jboolean {
            store.writer().is_ok_and(|store| !store.is_written_here())
        }
    },
    native! {
        store_appends_wait(store: StoreHandle) -> jboolean { store.writer()?.appends_wait() }
    },
    native! {
        store_check_size(store: StoreHandle, is_batch: jboolean, bytes: jint) {
            let input = if is_batch { Input::Batch } else { Input::Body };
            store.writer()?.check_growth(input, 0..bytes.unsigned_abs() as usize)?
        }
    },
    native! { store_positions(store: StoreHandle) -> jlong[] },
    native! { store_range(store: StoreHandle) -> jlong[] },
    native! {
        store_segment_size_bytes(store: StoreHandle) -> jlong {
            store.get()?.segment_size_bytes().cast_signed()
        }
    },
    native! { store_metrics(store: StoreHandle) -> jbyte[] },
    native! { store_replication(store: StoreHandle) -> jbyte[] },
    native! { store_promote(store: StoreHandle, role: jbyte[]) },
    native! { store_recovery_report(store: StoreHandle) -> jbyte[] },
    native! { store_read_at(store: StoreHandle, offset: jlong) -> jbyte[] },
    native! {
        store_read_log(
            store: StoreHandle, from: jlong, max_messages: jint, max_bytes: jint) -> jbyte[]
    },
    native! { store_pin(store: StoreHandle, offset: jlong, file: jlong) -> jlong },
    native! { store_read(store: StoreHandle, request: jbyte[]) -> jbyte[] },
    native! { store_query_key(store: StoreHandle, request: jbyte[]) -> jbyte[] },
    native! { store_delays(store: StoreHandle, request: jbyte[]) -> jbyte[] },
    native! { store_backlogs_to_prometheus(store: StoreHandle, name: jbyte[]) -> jbyte[] },
    native! {
        store_find_by_message_id(store: StoreHandle, topic: jbyte[], id: jbyte[]) -> jbyte[]
    },
    native! {
        store_queue_range(store: StoreHandle, topic: jbyte[], queue_id: jint) -> jlong[]
    },
    native! {
        store_offset_at_time(
            store: StoreHandle, topic: jbyte[], queue_id: jint, time_ms: jlong,
            upper: jboolean) -> jlong
    },
    native! {
        store_wait_dispatched(store: StoreHandle, end: jlong, limit_ms: jlong) -> jboolean {
            store.writer()?.wait_dispatched(physical_offset(end)?, milliseconds(limit_ms))?
        }
    },
    native! {
        store_flush_async(store: StoreHandle) -> jlong {
            Handle::give(Wait::for_sync(store.writer()?.begin_flush()?))
        }
    },
    native! {
        store_wait_durable_async(store: StoreHandle, end: jlong) -> jlong {
            Handle::give(Wait::for_sync(store.writer()?.wait_durable_async(physical_offset(end)?)?))
        }
    },
    native! {
        store_wait_dispatched_async(store: StoreHandle, end: jlong) -> jlong {
            let future = store.writer()?.wait_dispatched_async(physical_offset(end)?)?;
            Handle::give(Wait::for_position(future))
        }
    },
    native! {
        store_wait_readable_async(store: StoreHandle, offset: jlong) -> jlong {
            let future = store.get()?.wait_readable_async(physical_offset(offset)?)?;
            Handle::give(Wait::for_position(future))
        }
    },
    native! {
        store_step_to_message(
            store: StoreHandle, topic: jbyte[], queue_id: jint, offset: jlong, left_nanos: jlong,
            state: jint) -> jlong
    },
    native! { wait_block(wait: WaitHandle, limit_ms: jlong) -> jboolean },
    native! { wait_call_state(wait: WaitHandle) -> jint },
    native! { wait_poll(wait: WaitHandle, token: jlong) -> jlong },
    native! { wait_release(wait: WaitHandle) { wait.release() } },
    native! {
        store_begin_transaction(
            store: StoreHandle, scratch: ScratchAddress, length: jint, capacity: jint)
    },
    native! { store_commit_transaction(store: StoreHandle, half: jlong) -> jbyte[] },
    native! { store_set_transaction_checker(store: StoreHandle) -> jlong },
    native! { checker_next(checker: CheckerHandle) -> jbyte[] },
    native! { checker_answer(checker: CheckerHandle, answer: jint) },
    native! { checker_release(checker: CheckerHandle) { checker.release() } },
    native! { check_filter(kind: jint, expression: jbyte[]) },
    native! { store_scan_start(store: StoreHandle, request: jbyte[]) -> jlong },
    native! {
        store_scan_bookmark(
            store: StoreHandle, request: jbyte[], from: jlong, offset: jlong) -> jbyte[]
    },
    native! { store_scan_commit(store: StoreHandle, request: jbyte[], offset: jlong) },
    native! { store_scan_release(store: StoreHandle, request: jbyte[]) },
    native! {
        store_scan_records(
            store: StoreHandle, request: jbyte[], from: jlong, left_nanos: jlong, state: jint,
            window_bytes: jint, scratch: ScratchAddress, capacity: jint, takes_large: jboolean,
            array: jbyte[]) -> jlong[]
    },
    native! {
        store_scan_batch(
            store: StoreHandle, request: jbyte[], from: jlong, window_bytes: jint) -> jbyte[]
    },
    native! {
        store_scan_unpacked(
            store: StoreHandle, request: jbyte[], from: jlong, left_nanos: jlong, state: jint,
            window_bytes: jint) -> jbyte[]
    },
    native! { check_is_text(record: jbyte[]) },
    native! { unpack_record(record: jbyte[]) -> jbyte[] },
    native! { tail_open(store: StoreHandle, request: jbyte[]) -> jlong },
    native! { tail_next(tail: TailHandle, window_bytes: jint) -> jbyte[] },
    hot_native! {
        tail_copy_records(
            tail: TailHandle, left_nanos: jlong, state: jint, window_bytes: jint,
            scratch: ScratchAddress, capacity: jint, takes_large: jboolean)
    },
    native! { tail_offset(tail: TailHandle) -> jlong },
    native! { tail_bookmark(tail: TailHandle, offset: jlong) -> jbyte[] },
    native! { tail_release(tail: TailHandle) { tail.release() } },
    native! { consumer_open(store: StoreHandle, request: jbyte[]) -> jlong },
    native! {
        consumer_poll(consumer: ConsumerHandle, max_messages: jint, limit_ms: jlong) -> jbyte[]
    },
    native! { consumer_poll_async(consumer: ConsumerHandle, max_messages: jint) -> jbyte[] },
    native! {
        consumer_acknowledge(
            consumer: ConsumerHandle, batch: BatchHandle, index: jint) -> jboolean {
            let consumer = consumer.get()?;
            let delivery = batch.get()?.delivery(index)?;
            answered(|| consumer.acknowledge(delivery))?
        }
    },
    native! {
        consumer_retry_later(
            consumer: ConsumerHandle, batch: BatchHandle, index: jint) -> jboolean {
            consumer.get()?.retry_later(batch.get()?.delivery(index)?)?
        }
    },
    native! {
        consumer_give_back(
            consumer: ConsumerHandle, batch: BatchHandle, index: jint) -> jboolean {
            let consumer = consumer.get()?;
            let delivery = batch.get()?.delivery(index)?;
            answered(|| consumer.give_back(delivery))?
        }
    },
    native! {
        batch_retry_after(batch: BatchHandle, index: jint, delay_ms: jlong) -> jboolean {
            let delay_ms = not_negative(delay_ms, "the delay of a retry is negative")?;
            batch.get()?.delivery(index)?.retry_after(Duration::from_millis(delay_ms))?
        }
    },
    native! {
        batch_snooze(batch: BatchHandle, index: jint, delay_ms: jlong) -> jboolean {
            let delay_ms = not_negative(delay_ms, "the delay of a snooze is negative")?;
            batch.get()?.delivery(index)?.snooze(Duration::from_millis(delay_ms))?
        }
    },
    native! {
        batch_acknowledge_with_result(batch: BatchHandle, index: jint, result: jbyte[]) -> jboolean
    },
    native! { store_poll_result(store: StoreHandle, group: jbyte[], id: jbyte[]) -> jbyte[] },
    native! {
        batch_give_up(batch: BatchHandle, index: jint) -> jboolean {
            batch.get()?.delivery(index)?.give_up()?
        }
    },
    native! {
        batch_give_back(batch: BatchHandle, index: jint) -> jboolean {
            let delivery = batch.get()?.delivery(index)?;
            answered(|| delivery.give_back())?
        }
    },
    native! {
        batch_set_started(batch: BatchHandle, index: jint, is_started: jboolean) -> jboolean {
            let delivery = batch.get()?.delivery(index)?;
            answered(|| delivery.set_started(is_started))?
        }
    },
    native! {
        batch_is_cancelled(batch: BatchHandle, index: jint) -> jboolean {
            let delivery = batch.get()?.delivery(index)?;
            answered(|| delivery.is_cancelled())?
        }
    },
    native! {
        batch_must_stop(batch: BatchHandle, index: jint) -> jboolean {
            let delivery = batch.get()?.delivery(index)?;
            answered(|| delivery.must_stop())?
        }
    },
    native! {
        consumer_extend(
            consumer: ConsumerHandle, batch: BatchHandle, index: jint, time_ms: jlong) -> jboolean {
            consumer.get()?.check_store()?;
            let time_ms = not_negative(time_ms, "the time to extend is negative")?;
            let delivery = batch.get()?.delivery(index)?;
            answered(|| delivery.extend(Duration::from_millis(time_ms)))?
        }
    },
    native! {
        consumer_seek(
            consumer: ConsumerHandle, topic: jbyte[], queue_id: jint, offset: jlong) -> jboolean
    },
    native! { consumer_commit(consumer: ConsumerHandle) { consumer.get()?.commit()? } },
    native! { consumer_assigned(consumer: ConsumerHandle) -> jbyte[] },
    native! { consumer_interrupt(consumer: ConsumerHandle) { consumer.get()?.interrupt() } },
    native! { consumer_close_at_exit(consumer: ConsumerHandle) },
    // Ends all polls. Java releases the handle when they have returned.
    native! { consumer_close(consumer: ConsumerHandle) { consumer.get()?.close() } },
    native! { consumer_release(consumer: ConsumerHandle) { consumer.release() } },
    native! {
        listener_open(store: StoreHandle, request: jbyte[], threads: jint, max_batch: jint) -> jlong
    },
    native! {
        listener_consumer(listener: ListenerHandle) -> jlong {
            Handle::give(Arc::clone(listener.get()?.consumer()))
        }
    },
    native! { listener_next(listener: ListenerHandle, thread: jint) -> jbyte[] },
    native! {
        listener_status_after(
            listener: ListenerHandle, thread: jint, causes: jbyte[], may_be_stop: jboolean) -> jint
    },
    native! { listener_finish(listener: ListenerHandle, thread: jint, status: jint) },
    native! {
        listener_has_timeout(listener: ListenerHandle) -> jboolean { listener.get()?.has_timeout() }
    },
    native! { listener_next_overdue(listener: ListenerHandle) -> jlong[] },
    native! {
        listener_is_running(listener: ListenerHandle, thread: jint, call: jlong) -> jboolean {
            let call = OverdueCall { thread: thread as usize, call: call.cast_unsigned() };
            listener.get()?.is_running(call)
        }
    },
    native! { listener_stop(listener: ListenerHandle) { listener.get()?.stop() } },
    native! {
        listener_end_thread(listener: ListenerHandle, thread: jint) {
            listener.get()?.end_thread(thread as usize)
        }
    },
    native! { listener_state(listener: ListenerHandle) -> jbyte[] },
    native! { listener_release(listener: ListenerHandle) { listener.release() } },
    native! { outbox_new(dialect: jbyte[], table: jbyte[]) -> jlong },
    native! { outbox_release(outbox: OutboxHandle) { outbox.release() } },
    native! { outbox_schema(outbox: OutboxHandle) -> jbyte[] },
    native! {
        outbox_insert(outbox: OutboxHandle, store: StoreHandle, message: jbyte[]) -> jbyte[]
    },
    native! {
        outbox_pause_ms(outbox: OutboxHandle) -> jlong { outbox.get()?.pause().as_millis() as i64 }
    },
    native! { outbox_check(store: StoreHandle, message: jbyte[]) },
    native! { outbox_metrics_query(outbox: OutboxHandle) -> jbyte[] },
    native! { outbox_metrics(rows: jbyte[], store: jbyte[]) -> jbyte[] },
    native! { relay_new(outbox: OutboxHandle) -> jlong },
    native! { relay_new_until(outbox: OutboxHandle, stop: RelayStopHandle) -> jlong },
    native! { relay_new_check(outbox: OutboxHandle) -> jlong },
    native! { relay_release(relay: RelayHandle) { relay.release() } },
    native! { relay_advance(relay: RelayHandle, store: StoreHandle, rows: jbyte[]) -> jbyte[] },
    native! { relay_stop_new(path: jbyte[]) -> jlong },
    native! { relay_stop_release(stop: RelayStopHandle) { stop.release() } },
    native! {
        relay_stop_request(stop: RelayStopHandle) -> jlong {
            stop.get()?.request().as_millis() as i64
        }
    },
    native! {
        relay_stop_is_requested(stop: RelayStopHandle) -> jboolean { stop.get()?.is_requested() }
    },
    native! { relay_stop_abandon(stop: RelayStopHandle) { stop.get()?.abandon() } },
    native! { relay_stop_is_over(stop: RelayStopHandle) -> jboolean { stop.get()?.is_over() } },
    native! {
        relay_stop_begin_pass(stop: RelayStopHandle) -> jboolean { stop.get()?.begin_pass() }
    },
    native! { queue_open(store: StoreHandle, topic: jbyte[], queue_id: jint) -> jlong },
    native! { queue_release(queue: QueueHandle) { queue.release() } },
    hot_native! {
        queue_append(queue: QueueHandle, scratch: ScratchAddress, length: jint, capacity: jint)
    },
    hot_native! {
        queue_append_body(queue: QueueHandle, scratch: ScratchAddress, length: jint, capacity: jint)
    },
    hot_native! {
        queue_append_async(
            queue: QueueHandle, scratch: ScratchAddress, length: jint, capacity: jint, token: jlong)
    },
    native! { encode_batch_items(request: jbyte[]) -> jbyte[] },
    hot_native! { batch_copy_body(batch: BatchHandle, index: jint, array: jbyte[]) },
    native! { batch_delivery_id(batch: BatchHandle, index: jint) -> jbyte[] },
    native! { batch_note_error(batch: BatchHandle, index: jint, error: jbyte[]) },
    native! {
        batch_pin(batch: BatchHandle, index: jint) -> jlong {
            Handle::give(batch.get()?.message(index)?.clone())
        }
    },
    native! {
        batch_is_file_deleted(batch: BatchHandle) -> jboolean { batch.get()?.is_file_deleted() }
    },
    native! { content_of(body: jbyte[], sys_flag: jint, offset: jlong) -> jbyte[] },
    native! { batch_release(batch: BatchHandle) { batch.release() } },
    native! { pin_buffer(pin: PinHandle) -> java.nio.ByteBuffer },
    native! { pin_release(pin: PinHandle) { pin.release() } },
    native! { scratch_address(scratch: java.nio.ByteBuffer) -> jlong },
    native! { scratch_allocate(capacity: jint) -> java.nio.ByteBuffer },
    native! { scratch_free(scratch: ScratchAddress, capacity: jint) },
    native! { await_completions() -> jbyte[] },
    native! { await_diagnostics() -> jbyte[] },
    native! { set_diagnostics_level(level: jint) },
    native! { statuses() -> jbyte[] },
    native! { read_outcomes() -> jbyte[] },
    native! { live_object_count() -> jlong { live_objects() } },
    native! { panic_for_test() },
];

/// The virtual machine calls this when it has loaded the library.
///
/// # Safety
///
/// - `vm` is the virtual machine that loads the library.
#[unsafe(no_mangle)]
#[allow(non_snake_case, reason = "the name is the virtual machine's")]
pub(crate) unsafe extern "system" fn JNI_OnLoad(
    vm: *mut jni::sys::JavaVM,
    _reserved: *mut c_void,
) -> jint {
    // SAFETY: the virtual machine passes itself.
    let vm = unsafe { JavaVM::from_raw(vm) };
    let registered = catch_unwind(AssertUnwindSafe(|| vm.attach_current_thread(register_loader)));
    match registered {
        Ok(Ok(())) => JNI_VERSION_1_8,
        Ok(Err(_)) | Err(_) => JNI_ERR,
    }
}

fn methods(entries: &[Entry]) -> Vec<NativeMethod<'static>> {
    entries.iter().map(|entry| entry.method).collect()
}

fn register_loader(env: &mut Env<'_>) -> jni::errors::Result<()> {
    let loader = env.find_class(jni_str!("io/cairnlog/NativeLoader"))?;
    // SAFETY: `native!` makes the function of each entry match its signature.
    unsafe { env.register_native_methods(loader, &methods(LOADER_NATIVES)) }
}

fn register_natives<'local>(env: &mut Env<'local>, _class: JClass<'local>) -> Outcome<()> {
    load_exception_classes(env)?;
    let natives = env.find_class(jni_str!("io/cairnlog/Native"))?;
    // SAFETY: `native!` makes the function of each entry match its signature.
    unsafe {
        env.register_native_methods(natives, &[methods(NATIVES), methods(calls::CALLS)].concat())
    }?;
    diagnostics::install();
    Ok(())
}

fn statuses<'local>(env: &mut Env<'local>, _class: JClass<'local>) -> Outcome<JByteArray<'local>> {
    byte_array(env, write_statuses)
}

fn read_outcomes<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
) -> Outcome<JByteArray<'local>> {
    byte_array(env, write_outcomes)
}

/// Panics, so that a test can check how the boundary handles a panic.
#[allow(clippy::panic, reason = "to panic is this native's only purpose")]
fn panic_for_test<'local>(_env: &mut Env<'local>, _class: JClass<'local>) -> Outcome<()> {
    panic!("asked to by a test");
}
