//! A descriptor that is readable when a consumer may have messages, for event loops.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Context, Waker};
use std::time::Instant;

use super::wake::ConsumerWait;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::sys::Descriptor;
use crate::sys::Event;
use crate::sys::sync::Mutex;

/// The descriptor, and a thread that makes it readable when a wait is over.
#[derive(Debug)]
pub(in crate::delivery::group) struct Readiness {
    state: Arc<Mutex<State>>,
    thread: ServiceThread,
}

#[derive(Debug)]
struct State {
    event: Event,
    /// The event is set while there is no wait.
    wait: Option<ConsumerWait>,
}

impl State {
    fn replace(&mut self, wait: Option<ConsumerWait>) {
        if self.wait.is_some() != wait.is_some()
            && let Err(error) = if wait.is_some() { self.event.clear() } else { self.event.set() }
        {
            tracing::error!(%error, "the descriptor of a consumer does not work");
        }
        self.wait = wait;
    }
}

struct SignalWaker(Arc<Signal>);

impl task::Wake for SignalWaker {
    fn wake(self: Arc<Self>) {
        self.0.wakeup();
    }
}

impl Readiness {
    /// The descriptor is readable at first.
    pub(in crate::delivery::group) fn start() -> Result<Self> {
        let event = Event::new().and_then(|event| event.set().map(|()| event));
        let event = event.map_err(|error| Error::io("cannot create a descriptor", error))?;
        let state = Arc::new(Mutex::new(State { event, wait: None }));
        let signal = Arc::<Signal>::default();
        let waker = Waker::from(Arc::new(SignalWaker(Arc::clone(&signal))));
        let shared = Arc::clone(&state);
        let body = move |signal: &Signal| {
            let mut pause = None;
            while signal.wait(pause) != Wake::Stopped {
                let mut state = shared.lock();
                let now = Instant::now();
                let due = state.wait.as_ref().and_then(ConsumerWait::due);
                let is_over = |wait: &mut ConsumerWait| {
                    Pin::new(wait).poll(&mut Context::from_waker(&waker)).is_ready()
                };
                pause = due.filter(|due| *due > now).map(|due| due - now);
                if state.wait.as_mut().is_some_and(is_over) || due.is_some_and(|due| due <= now) {
                    state.replace(None);
                }
            }
        };
        let on_panic = |message: String| tracing::error!(message, "a consumer's thread panicked");
        Ok(Self { state, thread: ServiceThread::start("cairn-ready", signal, body, on_panic)? })
    }

    pub(super) fn descriptor(&self) -> Descriptor {
        self.state.lock().event.number()
    }

    /// Makes the descriptor unreadable until a wait is over, or readable without one.
    pub(super) fn follow(&self, wait: Option<ConsumerWait>) {
        let waits = wait.is_some();
        self.state.lock().replace(wait);
        if waits {
            self.thread.wakeup();
        }
    }
}
