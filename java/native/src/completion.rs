//! Passes completed asynchronous appends to Java, and the tokens of woken [waits](crate::waits).
//!
//! The store's completion thread puts each group into an unbounded queue, so it never waits. One
//! daemon thread of the Java package takes whole groups. No engine thread is ever attached to the
//! virtual machine, because such a thread could keep it from ending.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, LazyLock};

use cairnlog::{Completion, CompletionSink};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use parking_lot::Mutex;

use crate::boundary::{Outcome, write_error};
use crate::diagnostics::MAX_WAIT;
use crate::outcome::write_append_result;
use crate::wire::Writer;

/// The largest number of events that one call takes from the queue.
const MAX_EVENTS_PER_CALL: usize = 64;

enum Event {
    Completed(Vec<Completion>),
    Woken(u64),
}

struct Queue {
    sender: Sender<Event>,
    receiver: Mutex<Receiver<Event>>,
}

static QUEUE: LazyLock<Queue> = LazyLock::new(|| {
    let (sender, receiver) = channel();
    Queue { sender, receiver: Mutex::new(receiver) }
});

fn send(event: Event) {
    // The receiver is never dropped, so this cannot fail.
    let _ = QUEUE.sender.send(event);
}

/// Tells Java that the wait with this token may be over.
pub(crate) fn wake(token: u64) {
    send(Event::Woken(token));
}

struct QueueSink;

impl CompletionSink for QueueSink {
    fn complete(&self, group: Vec<Completion>) {
        send(Event::Completed(group));
    }
}

static SINK: LazyLock<Arc<dyn CompletionSink>> = LazyLock::new(|| Arc::new(QueueSink));

/// The sink of all stores. The token says to which append a completion belongs.
pub(crate) fn completion_sink() -> &'static Arc<dyn CompletionSink> {
    &SINK
}

fn write_completion(writer: &mut Writer, completion: &Completion) {
    writer.i64(completion.token.cast_signed());
    match &completion.result {
        Ok(result) => {
            writer.i32(0);
            write_append_result(writer, result);
        }
        Err(error) => {
            write_error(writer, error);
            writer.flag(error.appended().is_some());
            if let Some(result) = error.appended() {
                write_append_result(writer, &result);
            }
        }
    }
}

/// Waits for events, and returns the completions and the woken tokens, in order. Both are empty if
/// there is no event within [`MAX_WAIT`].
fn take_events() -> (Vec<Completion>, Vec<u64>) {
    let receiver = QUEUE.receiver.lock();
    let first = receiver.recv_timeout(MAX_WAIT).ok();
    let mut completions = Vec::new();
    let mut woken = Vec::new();
    for event in first.into_iter().chain(receiver.try_iter()).take(MAX_EVENTS_PER_CALL) {
        match event {
            Event::Completed(group) => completions.extend(group),
            Event::Woken(token) => woken.push(token),
        }
    }
    (completions, woken)
}

pub(crate) fn await_completions<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
) -> Outcome<JByteArray<'local>> {
    let (completions, woken) = take_events();
    if completions.is_empty() && woken.is_empty() {
        return Ok(JByteArray::null());
    }
    let mut writer = Writer::with_capacity(8 + completions.len() * 72 + woken.len() * 8);
    writer.count(completions.len());
    for completion in &completions {
        write_completion(&mut writer, completion);
    }
    writer.count(woken.len());
    for token in woken {
        writer.i64(token.cast_signed());
    }
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}

#[cfg(test)]
mod tests {
    use cairnlog::{Error, Status};

    use super::*;

    #[test]
    fn groups_arrive_whole_and_in_order() {
        let completion =
            |token| Completion { token, result: Err(Error::new(Status::Fenced, "a sync failed")) };
        completion_sink().complete(vec![completion(1), completion(2)]);
        wake(4);
        completion_sink().complete(vec![completion(3)]);
        let (completions, woken) = take_events();
        let tokens: Vec<_> = completions.iter().map(|done| done.token).collect();
        assert_eq!(tokens, [1, 2, 3]);
        assert_eq!(woken, [4]);
    }
}
