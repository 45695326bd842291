//! Lets Java wait for the engine's futures without a thread in the engine.
//!
//! Java polls a [`Wait`] with a token. The engine's waker passes this token to Java together with
//! the [completions](crate::completion), and `io.cairnlog.Wait` then polls again.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use cairnlog::{Pending, Result, WaitFuture};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jint, jlong};
use parking_lot::Mutex;

use crate::boundary::Outcome;
use crate::completion::wake;
use crate::handle::{Handle, StoreHandle};
use crate::values::{queue_offset, text};

/// When Java looks again if nothing can wake it, as in a fenced store or during a failover.
const RECHECK: Duration = Duration::from_millis(100);

/// Polls a future, also after it was ready. The output is false if it can never succeed.
type Polling = dyn FnMut(&mut Context<'_>) -> Poll<Result<bool>> + Send;

/// A future of the engine.
pub(crate) struct Wait {
    poll: Mutex<Box<Polling>>,
    /// When Java must look again, although the future is not ready.
    due: Option<Instant>,
}

pub(crate) type WaitHandle = Handle<Wait>;

impl Wait {
    fn new<F: Future + Unpin + Send + 'static>(
        mut future: F,
        outcome: fn(F::Output) -> Result<bool>,
        due: Option<Instant>,
    ) -> Self {
        let poll =
            move |context: &mut Context<'_>| Pin::new(&mut future).poll(context).map(outcome);
        Self { poll: Mutex::new(Box::new(poll)), due }
    }

    /// Waits until a position of the store has moved far enough.
    pub(crate) fn for_position(future: WaitFuture) -> Self {
        Self::new(future, Ok, None)
    }

    pub(crate) fn for_sync(pending: Pending) -> Self {
        Self::new(pending, |synced| synced.map(|()| true), None)
    }

    /// Waits until something has changed, or until `due`.
    pub(crate) fn for_change(
        future: impl Future<Output = ()> + Unpin + Send + 'static,
        due: Option<Instant>,
    ) -> Self {
        Self::new(future, |()| Ok(true), due)
    }
}

struct Token(u64);

impl Wake for Token {
    fn wake(self: Arc<Self>) {
        wake(self.0);
    }
}

/// Returns how many nanoseconds Java may sleep unless it gets the token. 0 if the wait is over.
pub(crate) fn wait_poll<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    wait: WaitHandle,
    token: jlong,
) -> Outcome<jlong> {
    let wait = wait.get()?;
    let waker = Waker::from(Arc::new(Token(token.cast_unsigned())));
    let sleep = match wait.poll.lock()(&mut Context::from_waker(&waker))? {
        Poll::Ready(true) => Duration::ZERO,
        Poll::Ready(false) => RECHECK,
        Poll::Pending => {
            wait.due.map_or(Duration::MAX, |due| due.saturating_duration_since(Instant::now()))
        }
    };
    Ok(jlong::try_from(sleep.as_nanos()).unwrap_or(jlong::MAX))
}

pub(crate) fn store_wait_message_async<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
    offset: jlong,
) -> Outcome<jlong> {
    let topic = text(env, &topic)?;
    let future = store.get()?.wait_message_async(&topic, queue_id, queue_offset(offset)?)?;
    Ok(Handle::give(Wait::for_position(future)))
}
