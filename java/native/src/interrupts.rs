//! Lets `Thread.interrupt` end a wait for the lock of a store, or for its stalled leader.

use std::cell::Cell;

use cairnlog::{Error, Result, Status, StoreOptions};
use jni::objects::JThread;
use jni::{JavaVM, jni_sig, jni_str};

thread_local! {
    /// Whether a call on this thread has stopped waiting for the leader.
    static GAVE_UP: Cell<bool> = const { Cell::new(false) };
}

/// Whether this Java thread was interrupted. It stays so. False on a thread of the engine, which is
/// never attached to the virtual machine.
fn is_interrupted() -> bool {
    let asked = JavaVM::singleton().and_then(|machine| {
        machine.with_local_frame(4, |env| {
            let thread = JThread::current_thread(env)?;
            env.call_method(&thread, jni_str!("isInterrupted"), jni_sig!("()Z"), &[])?.z()
        })
    });
    asked.unwrap_or(false)
}

/// Makes a store with these options end its waits at an interrupt.
pub(crate) fn end_waits(options: &mut StoreOptions) {
    options.wait_for_lock_while(|| !is_interrupted());
    options.wait_for_leader_while(|| {
        GAVE_UP.set(is_interrupted());
        !GAVE_UP.get()
    });
}

/// Makes a call of the engine that cannot fail. If it gives up, its result is not the answer of the
/// leader, so this returns an error.
pub(crate) fn answered<T>(call: impl FnOnce() -> T) -> Result<T> {
    GAVE_UP.set(false);
    let answer = call();
    if GAVE_UP.get() {
        let what = "the thread was interrupted while the leader of the store did not answer";
        return Err(Error::new(Status::WaitTimeout, what));
    }
    Ok(answer)
}
