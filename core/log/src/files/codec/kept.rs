//! What a thread keeps from one call to the next: encoders, decoders and buffers. To get fresh
//! memory from the kernel for each pack takes half as long as to compress it.
//!
//! * **A call takes a value out of its `Slot`, and puts it back when it has succeeded.** So a
//!   nested call makes its own, and nothing is kept in the state that a failure has left.
//! * **All threads together keep at most `MAX_KEPT_BYTES`.** Beyond that, a call makes its own.
//! * **A thread frees its values when it ends,** and the C library does not unload the code for
//!   that before. A call from a later destructor makes its own values, too. But if a thread first
//!   uses a slot in the destructor of a `pthread_key_t`, glibc never frees it, and it still counts.
//! * **There is no lock,** so the child of a fork can continue. What the other threads of its
//!   parent have kept still counts there.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::LocalKey;

const MAX_KEPT_BYTES: usize = 64 << 20;
/// A larger buffer is freed.
const MAX_BUFFER_BYTES: usize = 1 << 20;

static KEPT_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The place of one value, for a thread-local variable.
pub(super) struct Slot<T> {
    value: Cell<Option<T>>,
    /// Its part of [`KEPT_BYTES`]. It only grows, so that threads seldom write to that.
    counted_bytes: Cell<usize>,
}

impl<T> Slot<T> {
    pub(super) const fn new() -> Self {
        Self { value: Cell::new(None), counted_bytes: Cell::new(0) }
    }

    pub(super) fn take(slot: &'static LocalKey<Self>) -> Option<T> {
        slot.try_with(|slot| slot.value.take()).ok()?
    }

    /// Keeps or drops a value. It has at most `bytes` of memory, or as many as when it was taken.
    pub(super) fn keep(slot: &'static LocalKey<Self>, value: T, bytes: usize) {
        let _ = slot.try_with(|slot| {
            if count(&slot.counted_bytes, bytes) {
                slot.value.set(Some(value));
            }
        });
    }
}

/// Raises a part of [`KEPT_BYTES`] to `bytes`. Returns false if there is no room.
fn count(counted_bytes: &Cell<usize>, bytes: usize) -> bool {
    let more = bytes.saturating_sub(counted_bytes.get());
    let raised = |all: usize| Some(all + more).filter(|all| *all <= MAX_KEPT_BYTES);
    if more > 0 && KEPT_BYTES.try_update(Ordering::Relaxed, Ordering::Relaxed, raised).is_err() {
        return false;
    }
    counted_bytes.set(counted_bytes.get() + more);
    true
}

impl<T> Drop for Slot<T> {
    fn drop(&mut self) {
        KEPT_BYTES.fetch_sub(self.counted_bytes.get(), Ordering::Relaxed);
    }
}

thread_local! {
    static ITEMS: Slot<Vec<u8>> = const { Slot::new() };
    static BODY: Slot<Vec<u8>> = const { Slot::new() };
    #[cfg(feature = "compression")]
    static CHECK: Slot<Vec<u8>> = const { Slot::new() };
}

/// Bytes that begin empty. The thread that drops them keeps their memory for the same purpose.
#[derive(Debug)]
pub struct Buffer {
    bytes: Vec<u8>,
    slot: &'static LocalKey<Slot<Vec<u8>>>,
}

impl Buffer {
    /// For the items of a batch, while they are encoded.
    #[must_use]
    pub fn for_items() -> Self {
        Self::of(&ITEMS)
    }

    /// For the copy of these items that becomes a body.
    pub(super) fn for_body() -> Self {
        Self::of(&BODY)
    }

    /// For what a new body decompresses to.
    #[cfg(feature = "compression")]
    pub(super) fn for_check() -> Self {
        Self::of(&CHECK)
    }

    fn of(slot: &'static LocalKey<Slot<Vec<u8>>>) -> Self {
        Self { bytes: Slot::take(slot).unwrap_or_default(), slot }
    }

    /// The bytes, without the memory that the thread keeps.
    pub(super) fn into_vec(mut self) -> Vec<u8> {
        if self.is_kept() { self.bytes.clone() } else { std::mem::take(&mut self.bytes) }
    }

    fn is_kept(&self) -> bool {
        (1..=MAX_BUFFER_BYTES).contains(&self.bytes.capacity())
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    #[inline]
    fn deref(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl DerefMut for Buffer {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.is_kept() {
            let capacity = self.bytes.capacity();
            self.bytes.clear();
            Slot::keep(self.slot, std::mem::take(&mut self.bytes), capacity);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    /// The capacity of the next buffer, after one with so many bytes.
    fn kept_after(bytes: usize) -> usize {
        Buffer::for_items().reserve_exact(bytes);
        Buffer::for_items().capacity()
    }

    #[test]
    fn threads_keep_memory_within_the_bounds_until_they_end() {
        let count = 2 * MAX_KEPT_BYTES / MAX_BUFFER_BYTES;
        // Other tests keep a little, too.
        for _ in 0..2 {
            let all_have_tried = Barrier::new(count);
            let keep = || {
                assert_eq!(kept_after(MAX_BUFFER_BYTES + 1), 0);
                let kept = kept_after(MAX_BUFFER_BYTES);
                all_have_tried.wait();
                kept
            };
            let kept: usize = std::thread::scope(|scope| {
                let threads: Vec<_> = (0..count).map(|_| scope.spawn(keep)).collect();
                threads.into_iter().map(|thread| thread.join().unwrap()).sum()
            });
            assert!((1..=MAX_KEPT_BYTES).contains(&kept), "{kept}");
        }
    }

    #[test]
    fn a_buffer_begins_empty_and_is_its_own() {
        Buffer::for_items().push(1);
        let mut first = Buffer::for_items();
        assert!(first.is_empty());
        first.push(2);
        assert!(Buffer::for_items().is_empty());
        assert_eq!(first.into_vec(), [2]);
    }
}
