//! Runs code that needs more stack than a thread of the program may have.

use std::cell::OnceCell;
use std::io;
use std::ops::Range;
use std::thread::{Builder, scope};

use super::unix::{thread_stack, without_signals};

/// Code that is instrumented or not optimized needs about so many times the stack.
const BUILD_FACTOR: usize = cfg_select! {
    cairnlog_sanitizer => 8,
    debug_assertions => 2,
    _ => 1,
};
const HELPER_STACK_BYTES: usize = 2 << 20;

/// Calls `work`, which needs up to `bytes` of stack. If this thread has less left, it waits while
/// a new thread makes the call. If none can be started, the error has the kind `OutOfMemory`.
// The frame of `work` must not become a part of its caller's.
#[inline(never)]
pub(crate) fn with_stack(
    bytes: usize,
    work: &mut (dyn FnMut() -> io::Result<()> + Send),
) -> io::Result<()> {
    let work = std::hint::black_box(work);
    if bytes_left().is_none_or(|left| left >= bytes * BUILD_FACTOR) {
        return work();
    }
    scope(|scope| {
        let helper = Builder::new().stack_size(HELPER_STACK_BYTES);
        let helper = without_signals(|| helper.spawn_scoped(scope, work)).map_err(|source| {
            let why = format!("this thread has too little stack, and no other starts: {source}");
            io::Error::new(io::ErrorKind::OutOfMemory, why)
        })?;
        helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// `None` if the system does not tell, or if the thread runs on another stack, as in a coroutine.
fn bytes_left() -> Option<usize> {
    thread_local! {
        // It has no destructor, so it also exists while the thread ends.
        static STACK: OnceCell<Option<Range<usize>>> = const { OnceCell::new() };
    }
    let stack = STACK.with(|stack| stack.get_or_init(thread_stack).clone())?;
    let here = (&raw const stack).addr();
    stack.contains(&here).then(|| here - stack.start)
}
