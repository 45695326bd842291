//! Passes the engine's questions about open transactions to Java.
//!
//! The engine's thread stores a check and waits for the answer. A thread of the Java package takes
//! the check and answers it. So no engine thread is ever attached to the virtual machine.
//!
//! When the engine drops its side, the Java thread ends. If the Java thread ends first, no thread
//! answers any more. Checks without an answer do not count.

use std::sync::Arc;

use cairnlog::{TransactionAnswer, TransactionCheck, TransactionChecker};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jint, jlong};
use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::boundary::Outcome;
use crate::handle::{Handle, StoreHandle};
use crate::reading::Given;

/// The state of a check.
enum State {
    /// There is no check.
    Idle,
    /// The Java thread has not taken the check yet.
    Asked(Box<TransactionCheck>),
    /// The program decides about the transaction.
    Taken,
    /// `None` if the checker was stopped.
    Answered(Option<TransactionAnswer>),
    /// One of the two sides was dropped.
    Ended,
}

/// The state that both sides share.
struct Exchange {
    state: Mutex<State>,
    changed: Condvar,
}

impl Exchange {
    fn set(&self, mut state: MutexGuard<'_, State>, to: State) {
        *state = to;
        drop(state);
        self.changed.notify_all();
    }

    /// Waits while `not_yet` returns true for the state.
    fn wait_while(&self, not_yet: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| not_yet(state));
        state
    }

    /// Waits for the next check. `None` if there will be none.
    fn take(&self) -> Option<TransactionCheck> {
        let mut state = self.wait_while(|state| !matches!(state, State::Asked(_) | State::Ended));
        match std::mem::replace(&mut *state, State::Taken) {
            State::Asked(check) => Some(*check),
            other => {
                *state = other;
                None
            }
        }
    }

    fn answer(&self, answer: Option<TransactionAnswer>) {
        let state = self.state.lock();
        if matches!(*state, State::Taken) {
            self.set(state, State::Answered(answer));
        }
    }

    fn end(&self) {
        self.set(self.state.lock(), State::Ended);
    }
}

/// The engine's side.
struct Asking(Arc<Exchange>);

impl Asking {
    fn ask(&self, check: &TransactionCheck) -> Option<TransactionAnswer> {
        let state = self.0.state.lock();
        if !matches!(*state, State::Idle) {
            return None;
        }
        self.0.set(state, State::Asked(Box::new(check.clone())));
        let mut state =
            self.0.wait_while(|state| !matches!(state, State::Answered(_) | State::Ended));
        let State::Answered(answer) = *state else {
            return None;
        };
        *state = State::Idle;
        answer
    }
}

impl TransactionChecker for Asking {
    fn check(&self, check: &TransactionCheck) -> TransactionAnswer {
        self.ask(check).unwrap_or_else(|| {
            check.do_not_count();
            TransactionAnswer::Unknown
        })
    }
}

impl Drop for Asking {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// The Java thread's side.
pub(crate) struct Checker(Arc<Exchange>);

/// The checker of open transactions.
pub(crate) type CheckerHandle = Handle<Checker>;

impl Drop for Checker {
    fn drop(&mut self) {
        self.0.end();
    }
}

fn exchange() -> (Asking, Checker) {
    let exchange = Arc::new(Exchange { state: Mutex::new(State::Idle), changed: Condvar::new() });
    (Asking(Arc::clone(&exchange)), Checker(exchange))
}

pub(crate) fn store_set_transaction_checker<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<jlong> {
    let (asking, checker) = exchange();
    store.writer()?.set_transaction_checker(Arc::new(asking))?;
    Ok(Handle::give(checker))
}

/// Waits for the next check. Returns null if there will be none. `TransactionCheck` reads the
/// result.
pub(crate) fn checker_next<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    checker: CheckerHandle,
) -> Outcome<JByteArray<'local>> {
    let Some(check) = checker.get()?.0.take() else {
        return Ok(JByteArray::null());
    };
    Given::looked_up(vec![check.message().clone()]).give_with(env, |writer| {
        writer
            .i64(check.half_offset().to_i64())
            .i32(check.times().cast_signed())
            .i32(check.queue_id())
            .text(check.topic())
            .optional_text(check.id().as_deref());
    })
}

/// Answers the check that was taken. `answer` is the ordinal of a `TransactionAnswer`, or -1 if the
/// checker was stopped.
pub(crate) fn checker_answer<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    checker: CheckerHandle,
    answer: jint,
) -> Outcome<()> {
    let answer = match answer {
        -1 => None,
        1 => Some(TransactionAnswer::Commit),
        2 => Some(TransactionAnswer::Rollback),
        _ => Some(TransactionAnswer::Unknown),
    };
    checker.get()?.0.answer(answer);
    Ok(())
}
