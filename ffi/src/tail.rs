//! Follows a queue.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use engine::bindings::{Source, StoreHandle};
use engine::{Error, PhysicalOffset, Result, Status};

use crate::arguments::{invalid, physical_offset, queue_offset, wait_limit};
use crate::bookmark::{cairn_bookmark, follow_from};
use crate::boundary;
use crate::error::cairn_error;
use crate::fence::Fence;
use crate::filter::cairn_filter;
use crate::read::{cairn_batch, log_range};
use crate::status::{cairn_read_outcome, cairn_status};
use crate::store::cairn_store;
use crate::text::cairn_str;

/// Reads a queue message by message, and waits for new ones. If several threads use one tail, each
/// message goes to one of them.
pub struct cairn_tail {
    /// Weak, so that a tail does not keep the store open.
    store: Weak<StoreHandle>,
    fence: Fence,
    /// `None` if it follows all queues of a topic.
    queue: Option<(String, i32)>,
    slot: Mutex<Slot>,
    returned: Condvar,
    /// The next queue offset of the tail. It can be read while a thread uses the tail.
    offset: AtomicI64,
}

struct Slot {
    /// `None` while a thread uses the tail.
    tail: Option<Box<dyn Source>>,
    /// The threads that wait for it. A notification is a system call, also if there are none.
    waiting: usize,
}

/// The right of one thread to use a tail. It ends when this is dropped.
struct TailGuard<'a> {
    owner: &'a cairn_tail,
    tail: Option<Box<dyn Source>>,
}

impl Drop for TailGuard<'_> {
    fn drop(&mut self) {
        if let Some(tail) = self.tail.take() {
            self.owner.offset.store(tail.resume_at().cast_signed(), Ordering::Release);
            let mut slot = self.owner.lock();
            slot.tail = Some(tail);
            if slot.waiting > 0 {
                self.owner.returned.notify_one();
            }
        }
    }
}

impl cairn_tail {
    fn new(store: &cairn_store, queue: Option<(String, i32)>, tail: Box<dyn Source>) -> Self {
        Self {
            store: Arc::downgrade(&store.opened),
            fence: store.fence.clone(),
            queue,
            offset: AtomicI64::new(tail.resume_at().cast_signed()),
            slot: Mutex::new(Slot { tail: Some(tail), waiting: 0 }),
            returned: Condvar::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Slot> {
        self.slot.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until no other thread uses the tail. If the time runs out, the result has no tail.
    fn acquire(&self, timeout: Duration) -> TailGuard<'_> {
        let mut slot = self.lock();
        slot.waiting += 1;
        let waited = self.returned.wait_timeout_while(slot, timeout, |slot| slot.tail.is_none());
        let (mut slot, _) = waited.unwrap_or_else(PoisonError::into_inner);
        slot.waiting -= 1;
        TailGuard { owner: self, tail: slot.tail.take() }
    }

    /// The first offset and the end of the queue or log. Fails if the store was closed.
    fn range(&self) -> Result<(i64, i64)> {
        let store = self.store.upgrade().ok_or_else(was_closed)?;
        let Some((topic, queue_id)) = &self.queue else {
            return Ok(log_range(&store));
        };
        let range = match store.queue_range(topic, *queue_id) {
            // The tail reports damage, or waits for its repair.
            Err(error) if error.status() == Status::Corruption => Default::default(),
            range => range?.unwrap_or_default(),
        };
        Ok((range.start.to_i64(), range.end.to_i64()))
    }

    /// Returns up to `max_messages`. Waits only for the first one.
    fn next(&self, max_messages: usize, timeout: Duration) -> Result<cairn_batch> {
        let begin = Instant::now();
        let mut guard = self.acquire(timeout);
        let before = self.range()?;
        let mut messages = Vec::new();
        if let Some(tail) = &mut guard.tail {
            let left = timeout.saturating_sub(begin.elapsed());
            messages = tail.read_many(max_messages, left)?;
        }
        let position = guard.tail.as_ref().map(|tail| tail.resume_at().cast_signed());
        drop(guard);
        let found = !messages.is_empty();
        // Messages that were there before the call need no second look, which is slow in a reader.
        let were_there = found && position.is_some_and(|position| position <= before.1);
        let range = if were_there { before } else { self.range().unwrap_or(before) };
        let outcome =
            if found { cairn_read_outcome::Found } else { cairn_read_outcome::OffsetOverflowOne };
        let next_offset = position.unwrap_or_else(|| self.offset());
        Ok(cairn_batch::of_queue(outcome as i32, messages, next_offset, range))
    }

    fn bookmark(&self) -> Result<cairn_bookmark> {
        let guard = self.acquire(Duration::MAX);
        let is_open = self.store.upgrade().is_some_and(|store| !store.is_closed());
        let tail = guard.tail.as_ref().filter(|_| is_open).ok_or_else(was_closed)?;
        tail.bookmark_before(PhysicalOffset::new(tail.resume_at())).map(cairn_bookmark::from)
    }

    fn offset(&self) -> i64 {
        self.offset.load(Ordering::Acquire)
    }
}

fn was_closed() -> Error {
    Error::new(Status::StoreClosed, "the store was closed")
}

/// Makes a tail that begins at a queue offset. The queue need not exist yet. `filter` can be NULL
/// for all messages.
///
/// Except on a cluster or in the store of a broker, the tail returns only durable messages. It asks
/// for their sync and waits for it, also with a timeout of 0: in a reader, for at most 3 seconds.
/// `read_uncommitted` turns that off.
///
/// If messages that the tail has not returned are gone, this call or `cairn_tail_next` gives
/// `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`, unless `strict_tail` is off. So does this call if the
/// queue ends before `from_offset`, as in a restored backup. `from_offset` 0 is the oldest message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_tail_open(
    store: *const cairn_store,
    topic: cairn_str,
    queue_id: i32,
    from_offset: i64,
    filter: *const cairn_filter,
    out_tail: *mut *mut cairn_tail,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_tail = require!(out out_tail).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let from = queue_offset(from_offset, "from_offset")?;
        let filter = cairn_filter::engine_filter(optional!(filter));
        let _inside = store.fence.enter();
        let tail = Box::new(store.opened.tail(topic, queue_id, from, filter)?);
        out_tail.give(cairn_tail::new(store, Some((topic.to_owned(), queue_id)), tail));
        Ok(())
    })
}

/// Makes a tail that follows all queues of a topic, in the order in which messages got there. All
/// its offsets are physical offsets. `from_offset` 0 is the oldest message. It needs no consume
/// queues.
///
/// Like the tail of a queue, it returns only durable messages, and gives
/// `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` if messages that it has not returned are gone. Without
/// queues, each removed message counts as one of these.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_tail_open_topic(
    store: *const cairn_store,
    topic: cairn_str,
    from_offset: i64,
    filter: *const cairn_filter,
    out_tail: *mut *mut cairn_tail,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_tail = require!(out out_tail).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let from = physical_offset(from_offset, "from_offset")?;
        let filter = cairn_filter::engine_filter(optional!(filter));
        let _inside = store.fence.enter();
        let tail = Box::new(store.opened.follow(topic, from, filter)?);
        out_tail.give(cairn_tail::new(store, None, tail));
        Ok(())
    })
}

/// Like `cairn_tail_open_topic`, from the text of a `cairn_bookmark` on. The empty text means the
/// oldest message.
///
/// Gives `CAIRN_STATUS_CORRUPTION` if the log before the bookmark is no longer the same, and
/// `CAIRN_STATUS_INVALID_ARGUMENT` if the text is no bookmark.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_tail_open_bookmark(
    store: *const cairn_store,
    topic: cairn_str,
    bookmark: cairn_str,
    filter: *const cairn_filter,
    out_tail: *mut *mut cairn_tail,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_tail = require!(out out_tail).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let bookmark = text!(bookmark, InvalidArgument);
        let filter = cairn_filter::engine_filter(optional!(filter));
        let _inside = store.fence.enter();
        let tail = Box::new(follow_from(&store.opened, topic, bookmark, filter)?);
        out_tail.give(cairn_tail::new(store, None, tail));
        Ok(())
    })
}

/// Reads the next messages, at most `max_messages`. If there is none yet, waits for the first one
/// only.
///
/// When the time runs out, or another thread closes the store while the tail waits at its end, the
/// batch is empty with `CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_ONE`. A close that leaves messages
/// unread gives `CAIRN_STATUS_STORE_CLOSED`, and so do all calls on a closed store.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_tail_next(
    tail: *const cairn_tail,
    max_messages: usize,
    timeout_ms: u64,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let tail = require!(tail);
        if max_messages == 0 {
            return Err(invalid("max_messages is zero"));
        }
        let _inside = tail.fence.enter();
        out_batch.give(tail.next(max_messages, wait_limit(timeout_ms))?);
        Ok(())
    })
}

/// Returns the queue offset at which the next call continues. Keep it to open a tail there after a
/// restart. Never waits: during a call of `cairn_tail_next` it gives the offset from before that
/// call. NULL gives -1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_tail_offset(tail: *const cairn_tail) -> i64 {
    value!(-1, |tail| tail.offset())
}

/// Gives the position after all messages that the tail has returned or filtered out, for
/// `cairn_tail_open_bookmark`. If another thread reads the tail, this waits for the end of its
/// call.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for the tail of a queue, and `CAIRN_STATUS_STORE_CLOSED`
/// if its store is closed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_tail_bookmark(
    tail: *const cairn_tail,
    out_bookmark: *mut cairn_bookmark,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_bookmark = require!(out out_bookmark);
        let tail = require!(tail);
        let _inside = tail.fence.enter();
        out_bookmark.set(tail.bookmark()?);
        Ok(())
    })
}

/// Frees a tail. Its batches stay valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_tail_free(tail: *mut cairn_tail) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(tail) }
}
