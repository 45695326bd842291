//! Lets Java wait for the engine's futures without a thread in the engine.
//!
//! Java polls a [`Wait`] with a token. The engine's waker passes this token to Java together with
//! the [completions](crate::completion), and `io.cairnlog.Wait` then polls again.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use cairnlog::bindings::{self, Call, Step};
use cairnlog::{Pending, Result, WaitFuture};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jint, jlong};
use parking_lot::Mutex;

use crate::boundary::Outcome;
use crate::completion::wake;
use crate::handle::{Handle, StoreHandle};
use crate::values::{milliseconds, queue_offset, text};

/// When Java looks again if nothing can wake it, as in a fenced store or during a failover.
const RECHECK: Duration = Duration::from_millis(100);

/// Polls a future, also after it was ready. The output is false if it can never succeed.
type Polling = dyn FnMut(&mut Context<'_>) -> Poll<Result<bool>> + Send;

enum Awaited {
    Future(Box<Polling>),
    /// A platform thread can also block on this.
    BetweenSteps(bindings::Wait, Call),
}

/// A future of the engine.
pub(crate) struct Wait {
    awaited: Mutex<Awaited>,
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
        Self { awaited: Mutex::new(Awaited::Future(Box::new(poll))), due }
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
    let context = &mut Context::from_waker(&waker);
    let polled = match &mut *wait.awaited.lock() {
        Awaited::Future(poll) => poll(context)?,
        Awaited::BetweenSteps(wait, _) => Pin::new(wait).poll(context)?.map(|()| true),
    };
    let sleep = match polled {
        Poll::Ready(true) => Duration::ZERO,
        Poll::Ready(false) => RECHECK,
        Poll::Pending => {
            wait.due.map_or(Duration::MAX, |due| due.saturating_duration_since(Instant::now()))
        }
    };
    Ok(jlong::try_from(sleep.as_nanos()).unwrap_or(jlong::MAX))
}

/// Blocks for at most a slice of the wait between two steps. Returns whether it is over.
pub(crate) fn wait_block<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    wait: WaitHandle,
    limit_ms: jlong,
) -> Outcome<bool> {
    let Awaited::BetweenSteps(wait, _) = &mut *wait.get()?.awaited.lock() else { return Ok(true) };
    Ok(wait.block_for(milliseconds(limit_ms))?)
}

/// The state with which the call continues after the wait between two steps. It is negative if the
/// wait must not end early.
pub(crate) fn wait_call_state<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    wait: WaitHandle,
) -> Outcome<jint> {
    let Awaited::BetweenSteps(wait, call) = &*wait.get()?.awaited.lock() else { return Ok(0) };
    Ok(jint::from(call.state()) * if wait.is_optional() { 1 } else { -1 })
}

/// The call that `io.cairnlog.Steps` keeps as numbers. A negative time asks for further messages.
pub(crate) fn call_of(left_nanos: jlong, state: jint) -> Call {
    let resume = |left| Call::resume(Duration::from_nanos(left), u8::try_from(state).unwrap_or(0));
    u64::try_from(left_nanos).map_or_else(|_| Call::further(), resume)
}

/// The result of a step as `io.cairnlog.Steps` has it: a small number, or the handle of a wait.
pub(crate) fn give_step(step: Step, call: Call) -> jlong {
    match step {
        Step::Read { .. } => 0,
        Step::Pause => 1,
        Step::TimedOut => 2,
        Step::End => 3,
        Step::Wait(wait) => {
            Handle::give(Wait { awaited: Mutex::new(Awaited::BetweenSteps(wait, call)), due: None })
        }
    }
}

#[expect(clippy::too_many_arguments, reason = "a call of Java passes them one by one")]
pub(crate) fn store_step_to_message<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
    offset: jlong,
    left_nanos: jlong,
    state: jint,
) -> Outcome<jlong> {
    let topic = text(env, &topic)?;
    let mut call = call_of(left_nanos, state);
    let step = store.get()?.step_to_message(&mut call, &topic, queue_id, queue_offset(offset)?)?;
    Ok(give_step(step, call))
}
