//! Passes the engine's `tracing` events to `System.Logger`.
//!
//! Events go to a queue of fixed length, so the engine never waits. If the queue is full, an event
//! is dropped and counted. One daemon thread of the Java package takes the events from the queue.

use std::fmt::{Debug, Write};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::jint;
use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::boundary::Outcome;
use crate::wire::Writer;

/// The largest number of events in the queue.
const QUEUE_LENGTH: usize = 1024;
/// The largest number of events that one call takes from the queue.
const MAX_EVENTS_PER_CALL: usize = 256;

/// How long the Java package waits for events or completions in one call. In between, its thread
/// looks whether a store is open.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(1);

/// One event, as text.
struct Diagnostic {
    level: i32,
    target: &'static str,
    text: String,
}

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

/// Writes an event as text: `message name=value ...`.
#[derive(Default)]
struct EventText(String);

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a String cannot fail.
        if field.name() == "message" {
            let mut message = format!("{value:?}");
            if !self.0.is_empty() {
                message.push(' ');
            }
            self.0.insert_str(0, &message);
        } else {
            let space = if self.0.is_empty() { "" } else { " " };
            let _ = write!(self.0, "{space}{}={value:?}", field.name());
        }
    }
}

struct JavaSubscriber;

impl Subscriber for JavaSubscriber {
    fn register_callsite(
        &self,
        _metadata: &'static Metadata<'static>,
    ) -> tracing::subscriber::Interest {
        // Java can change the level at any time, so each event must ask again.
        tracing::subscriber::Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && number_of(*metadata.level()) <= MAX_LEVEL.load(Ordering::Relaxed)
    }

    fn new_span(&self, _span: &Attributes<'_>) -> Id {
        // Spans are disabled, but code can still ask for an id.
        Id::from_u64(1)
    }

    fn record(&self, _span: &Id, _values: &Record<'_>) {}

    fn record_follows_from(&self, _span: &Id, _follows: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut text = EventText::default();
        event.record(&mut text);
        let diagnostic = Diagnostic {
            level: number_of(*event.metadata().level()),
            target: event.metadata().target(),
            text: text.0,
        };
        if QUEUE.sender.try_send(diagnostic).is_err() {
            LEFT_OUT.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn enter(&self, _span: &Id) {}

    fn exit(&self, _span: &Id) {}
}

/// Passes the events of this library and the text of its panics to Java. Called once, when the
/// native methods are registered.
pub(crate) fn install() {
    // This library has its own copy of `tracing`, so there is no other subscriber.
    let _ = tracing::subscriber::set_global_default(JavaSubscriber);
    // It also has its own copy of the standard library. Without this hook, a panic would print to
    // the standard error.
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
        writer.i32(event.level).text(event.target).text(&event.text);
    }
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}
