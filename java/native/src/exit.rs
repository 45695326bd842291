//! Closes the consumers that are still open after all shutdown hooks, so that their groups do not
//! take the end of the program for a crash.
//!
//! Java cannot do this itself. Hooks run in no order, and a hook of the program may still need the
//! consumer to finish a job.
#![allow(unsafe_code, reason = "only the C library can call a function after the shutdown hooks")]

use std::sync::{Arc, Once, Weak, mpsc};
use std::time::Duration;

use cairnlog::Consumer;
use jni::Env;
use jni::objects::JClass;
use parking_lot::Mutex;

use crate::boundary::Outcome;
use crate::handle::ConsumerHandle;

/// How long the process waits for the closes. The leader of a shared store may be stalled, and a
/// thread that the virtual machine has stopped may have a lock.
const LIMIT: Duration = Duration::from_secs(2);

static CONSUMERS: Mutex<Vec<Weak<Consumer>>> = Mutex::new(Vec::new());

/// Closes a consumer when the process exits. Only a shutdown hook calls this.
pub(crate) fn consumer_close_at_exit<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    consumer: ConsumerHandle,
) -> Outcome<()> {
    static REGISTERED: Once = Once::new();
    CONSUMERS.lock().push(Arc::downgrade(consumer.get()?));
    REGISTERED.call_once(|| {
        // SAFETY: the function does not unwind, and does not need the virtual machine.
        unsafe { libc::atexit(close_all) };
    });
    Ok(())
}

extern "C" fn close_all() {
    let (running, ended) = mpsc::channel::<()>();
    // If the thread cannot start, the channel closes, too.
    let _ = std::thread::Builder::new().name("cairnlog-exit".to_owned()).spawn(move || {
        let consumers = CONSUMERS.lock();
        consumers.iter().filter_map(Weak::upgrade).for_each(|consumer| consumer.close());
        drop(running);
    });
    let _ = ended.recv_timeout(LIMIT);
}
