//! Lets threads wait until a word in memory changes.

use std::num::NonZeroU32;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use rustix::thread::futex;
pub(super) use rustix::thread::futex::Flags;
use rustix::time::{ClockId, clock_gettime};

/// Waits while the word is `seen`, at most for `limit`. May return earlier.
pub(super) fn wait(word: &AtomicU32, flags: Flags, seen: u32, limit: Option<Duration>) {
    let limit = limit.and_then(|limit| limit.try_into().ok());
    let _ = futex::wait(word, flags, seen, limit.as_ref());
}

/// Wakes all threads that wait for the word. Returns whether there were any.
pub(super) fn wake_all(word: &AtomicU32, flags: Flags) -> bool {
    let all = i32::MAX.cast_unsigned();
    futex::wake(word, flags, all).is_ok_and(|woken| woken > 0)
}

/// Like [`wait`] on a word of several processes, but only [`wake_some`] with one of these bits
/// wakes the thread.
pub(super) fn wait_as(word: &AtomicU32, bits: NonZeroU32, seen: u32, limit: Duration) {
    let now = clock_gettime(ClockId::Monotonic);
    let end = limit.try_into().ok().and_then(|limit| now.checked_add(limit));
    let _ = futex::wait_bitset(word, Flags::empty(), seen, end.as_ref(), bits);
}

pub(super) fn wake_some(word: &AtomicU32, bits: NonZeroU32) {
    let _ = futex::wake_bitset(word, Flags::empty(), i32::MAX.cast_unsigned(), bits);
}
