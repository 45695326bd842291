//! Passes the engine's `tracing` events to `System.Logger`.
//!
//! Events go to a queue of fixed length, so the engine never waits. If the queue is full, an event
//! is dropped and counted. One daemon thread of the Java package takes the events from the queue.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use cairnlog::bindings::{Diagnostic, DiagnosticSubscriber};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::jint;
use parking_lot::Mutex;
use tracing::{Level, Metadata};

use crate::boundary::Outcome;
use crate::wire::Writer;

/// The largest number of events in the queue.
const QUEUE_LENGTH: usize = 1024;
/// The largest number of events that one call takes from the queue.
const MAX_EVENTS_PER_CALL: usize = 256;

/// How long the Java package waits for events or completions in one call. In between, its thread
/// looks whether a store is open.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(1);

struct Queue {
    sender: SyncSender<Diagnostic>,
    receiver: Mutex<Receiver<Diagnostic>>,
}

static QUEUE: LazyLock<Queue> = LazyLock::new(|| {
    let (sender, receiver) = sync_channel(QUEUE_LENGTH);
    Queue { sender, receiver: Mutex::new(receiver) }
});

/// The number of events that were dropped because the queue was full.
static LEFT_OUT: AtomicU64 = AtomicU64::new(0);
/// The least severe level that Java wants: from 1 for errors to 5 for traces, or 0 for none.
static MAX_LEVEL: AtomicI32 = AtomicI32::new(0);

fn number_of(level: Level) -> i32 {
    match level {
        Level::ERROR => 1,
        Level::WARN => 2,
        Level::INFO => 3,
        Level::DEBUG => 4,
        Level::TRACE => 5,
    }
}

fn is_wanted(event: &Metadata<'_>) -> bool {
    number_of(*event.level()) <= MAX_LEVEL.load(Ordering::Relaxed)
}

fn push(diagnostic: Diagnostic) {
    if QUEUE.sender.try_send(diagnostic).is_err() {
        LEFT_OUT.fetch_add(1, Ordering::Relaxed);
    }
}

/// Passes the events of this library and the text of its panics to Java. Called once, when the
/// native methods are registered.
pub(crate) fn install() {
    DiagnosticSubscriber::new(is_wanted, push).install();
    // This library has its own copy of the standard library. Without this hook, a panic would print
    // to the standard error.
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let text = panic.payload_as_str().unwrap_or("no text");
        tracing::error!(place, "cairnlog panicked: {text}");
    }));
}

pub(crate) fn set_diagnostics_level<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    level: jint,
) -> Outcome<()> {
    MAX_LEVEL.store(level, Ordering::Relaxed);
    Ok(())
}

/// Waits for events, and returns all that are there. First comes the number of dropped events, then
/// level, target and text of each event. Null if there is no event within [`MAX_WAIT`].
pub(crate) fn await_diagnostics<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
) -> Outcome<JByteArray<'local>> {
    let receiver = QUEUE.receiver.lock();
    let Ok(first) = receiver.recv_timeout(MAX_WAIT) else { return Ok(JByteArray::null()) };
    let mut events = vec![first];
    events.extend(receiver.try_iter().take(MAX_EVENTS_PER_CALL));
    drop(receiver);
    let mut writer = Writer::default();
    writer.u64(LEFT_OUT.swap(0, Ordering::Relaxed)).count(events.len());
    for event in &events {
        writer.i32(number_of(event.level)).text(event.target).text(&event.to_string());
    }
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}
