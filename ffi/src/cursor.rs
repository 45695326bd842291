//! Reads many messages in one call, into an array of the caller.

use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::bindings::{Call, Origin, ReadAhead, ReadInto, Source, StoreHandle};
use engine::{Error, MessageView, PhysicalOffset, Result, Status};

use crate::arguments::{invalid, null_argument, physical_offset, queue_offset, wait_limit};
use crate::bookmark::cairn_bookmark;
use crate::boundary;
use crate::error::cairn_error;
use crate::fence::Fence;
#[cfg(not(cairnlog_lite))]
use crate::filter::cairn_filter;
use crate::read::{cairn_batch, cairn_message_view, uncompressed_body};
use crate::sanitizer::Order;
use crate::scan_options::{cairn_scan_options, open_scan};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

/// A call of `cairn_cursor_next` ends when its decompressed bodies have this many bytes.
const MAX_DECOMPRESSED_BYTES: usize = 4 << 20;

/// Reads the log, a topic or a queue, without an allocation or a call for each message. Use it on
/// one thread at a time.
pub struct cairn_cursor {
    /// Weak, so that a cursor does not keep the store open.
    store: Weak<StoreHandle>,
    fence: Fence,
    origin: Origin,
    reader: Box<ReadAhead>,
    /// The topic and the queue id, if it reads one queue.
    queue: Option<(String, i32)>,
    /// The messages of the last call. They keep the files to which the caller has pointers.
    messages: Vec<MessageView>,
    has_lazy_body: bool,
}

/// The main fields of a message from a cursor. `cairn_cursor_get` gives all of them. The pointers
/// are valid until the next `cairn_cursor_next` or `cairn_cursor_free`. It needs no initial value,
/// and later versions add no fields.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_cursor_message {
    /// The topic.
    pub topic: cairn_str,
    /// The body that was appended, also if it is stored compressed.
    pub body: cairn_bytes,
    /// The physical offset of the message. Message number i of a pack has that of the pack plus i.
    pub physical_offset: i64,
    /// The physical offset at which a scan continues after the message.
    pub end_offset: i64,
    /// The queue offset of the message. The cursor of a queue gives the one in that queue.
    pub queue_offset: i64,
    /// The store's clock at the append, in milliseconds since the Unix epoch.
    pub store_timestamp_ms: i64,
    /// The queue of the topic.
    pub queue_id: i32,
    /// RocketMQ's system flags, without the bits of a compression.
    pub sys_flag: i32,
}

/// Leaves out a compressed body.
impl From<&MessageView> for cairn_cursor_message {
    #[inline(always)]
    fn from(message: &MessageView) -> Self {
        let record = message.record();
        Self {
            topic: cairn_str::of(record.topic_bytes()),
            body: uncompressed_body(message),
            physical_offset: record.physical_offset().to_i64(),
            end_offset: record.end_offset().to_i64(),
            queue_offset: record.queue_offset().to_i64(),
            store_timestamp_ms: record.store_timestamp_ms(),
            queue_id: record.queue_id(),
            sys_flag: record.sys_flag_of_content(),
        }
    }
}

impl cairn_cursor {
    fn new(store: &cairn_store, source: impl Source + 'static) -> Self {
        Self {
            store: Arc::downgrade(&store.opened),
            fence: store.fence.clone(),
            origin: Origin::here(),
            reader: Box::new(ReadAhead::new(source)),
            queue: None,
            messages: Vec::new(),
            has_lazy_body: false,
        }
    }

    /// Fails if the store was closed, or if the cursor belongs to the parent of this process.
    fn check(&self) -> Result<()> {
        if self.origin.is_parent() {
            let what = "a forked child cannot use the cursor of its parent";
            return Err(Error::new(Status::Forked, what));
        }
        if self.store.upgrade().is_none_or(|store| store.is_closed()) {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        Ok(())
    }

    /// Commits up to an offset, or else all that the cursor has returned.
    fn commit(&self, offset: Option<PhysicalOffset>) -> Result<()> {
        let _inside = self.fence.enter();
        self.check()?;
        self.reader.prepare_commit(offset)?()
    }

    /// The bookmark of an offset, or else of all that the cursor has returned.
    fn bookmark(&self, offset: Option<PhysicalOffset>) -> Result<cairn_bookmark> {
        let _inside = self.fence.enter();
        self.check()?;
        self.reader.bookmark(offset).map(cairn_bookmark::from)
    }

    /// Replaces the messages with the next ones.
    fn read(&mut self, max_messages: usize, timeout: Duration) -> Result<()> {
        let _inside = self.fence.enter();
        self.check().inspect_err(|_| self.messages.clear())?;
        let read = Call::new(timeout).run(|call| {
            let sink = ReadInto::Views { views: &mut self.messages, max: max_messages };
            self.reader.step(call, usize::MAX, sink)
        });
        if self.messages.is_empty() {
            // A close also ends a wait at the end of the log.
            self.check()?;
        } else {
            Order::Messages.acquire();
        }
        read.map(drop)
    }

    /// Decompresses the bodies of the messages, and holds back those that this call cannot return.
    /// A body that fails ends the call before it. If it is the first, the cursor passes it, and the
    /// call fails.
    #[cold]
    fn decompress(&mut self) -> Result<()> {
        let mut decompressed_bytes = 0;
        for index in 0..self.messages.len() {
            let message = &self.messages[index];
            if !message.record().is_compressed() {
                continue;
            }
            if decompressed_bytes >= MAX_DECOMPRESSED_BYTES {
                self.hold_back_from(index);
                break;
            }
            match message.try_body() {
                Ok(body) => decompressed_bytes += body.len(),
                Err(error) if index == 0 => {
                    self.hold_back_from(1);
                    self.messages.clear();
                    return Err(error);
                }
                Err(_) => {
                    self.hold_back_from(index);
                    break;
                }
            }
        }
        Ok(())
    }

    fn hold_back_from(&mut self, index: usize) {
        self.messages.drain(index..).rev().for_each(|message| self.reader.put_back(message));
    }
}

/// Makes a cursor over the whole log, which has the same messages as `cairn_store_scan` without a
/// topic. `from_offset` is a physical offset: 0 for the oldest message, or `end_offset` of the last
/// one that you had.
///
/// If retention has removed the message there, gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`. So does
/// `cairn_cursor_next` if retention removes the next log file before the cursor gets there.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_open(
    store: *const cairn_store,
    from_offset: i64,
    out_cursor: *mut *mut cairn_cursor,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_cursor = require!(out out_cursor).clear();
        let store = require!(store);
        let from = physical_offset(from_offset, "from_offset")?;
        let _inside = store.fence.enter();
        let scan = store.opened.scan_from(from)?;
        out_cursor.give(cairn_cursor::new(store, scan));
        Ok(())
    })
}

/// Makes a cursor over the log, which has the same messages as `cairn_store_scan_with`. With
/// `reverse`, `cairn_cursor_next` gives `CAIRN_STATUS_INVALID_ARGUMENT` unless its `timeout_ms` is
/// 0. After `until` or `until_time`, it never waits.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_open_with(
    store: *const cairn_store,
    options: *const cairn_scan_options,
    out_cursor: *mut *mut cairn_cursor,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_cursor = require!(out out_cursor).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        // SAFETY: the caller gives the same guarantee.
        let scan = unsafe { open_scan(store, options, true) }?;
        out_cursor.give(cairn_cursor::new(store, scan));
        Ok(())
    })
}

/// Makes a cursor over all queues of a topic. Arguments, messages and errors are those of
/// `cairn_tail_open_topic`, so `from_offset` is a physical offset.
#[cfg(not(cairnlog_lite))]
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_open_topic(
    store: *const cairn_store,
    topic: cairn_str,
    from_offset: i64,
    filter: *const cairn_filter,
    out_cursor: *mut *mut cairn_cursor,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_cursor = require!(out out_cursor).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let from = physical_offset(from_offset, "from_offset")?;
        let filter = cairn_filter::engine_filter(optional!(filter));
        let _inside = store.fence.enter();
        out_cursor.give(cairn_cursor::new(store, store.opened.follow(topic, from, filter)?));
        Ok(())
    })
}

/// Like `cairn_cursor_open_topic`, from a bookmark on. Arguments and errors are those of
/// `cairn_tail_open_bookmark`.
#[cfg(not(cairnlog_lite))]
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_open_bookmark(
    store: *const cairn_store,
    topic: cairn_str,
    bookmark: cairn_str,
    filter: *const cairn_filter,
    out_cursor: *mut *mut cairn_cursor,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_cursor = require!(out out_cursor).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let bookmark = text!(bookmark, InvalidArgument);
        let filter = cairn_filter::engine_filter(optional!(filter));
        let _inside = store.fence.enter();
        let tail = crate::bookmark::follow_from(&store.opened, topic, bookmark, filter)?;
        out_cursor.give(cairn_cursor::new(store, tail));
        Ok(())
    })
}

/// Makes a cursor over one queue. Arguments, messages and errors are those of `cairn_tail_open`, so
/// `from_offset` is a queue offset.
#[cfg(not(cairnlog_lite))]
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_open_queue(
    store: *const cairn_store,
    topic: cairn_str,
    queue_id: i32,
    from_offset: i64,
    filter: *const cairn_filter,
    out_cursor: *mut *mut cairn_cursor,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_cursor = require!(out out_cursor).clear();
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let from = queue_offset(from_offset, "from_offset")?;
        let filter = cairn_filter::engine_filter(optional!(filter));
        let _inside = store.fence.enter();
        let tail = store.opened.tail(topic, queue_id, from, filter)?;
        let queue = Some((topic.to_owned(), queue_id));
        out_cursor.give(cairn_cursor { queue, ..cairn_cursor::new(store, tail) });
        Ok(())
    })
}

/// Writes the next messages to `out_messages`, at most `max_messages`, and their number to
/// `*out_count`. If there is none yet, waits for the first one only. The number is 0 if the time
/// runs out, and after a failure. An array of 64 is enough for the full speed.
///
/// The messages are valid until the next call of this function or of `cairn_cursor_free` with this
/// cursor, also if the store is closed or retention deletes their file.
///
/// If a record is damaged, the call returns the messages before it. The next call gives
/// `CAIRN_STATUS_CORRUPTION`, and the cursor stays at that record. If the store is closed before or
/// during the wait, gives `CAIRN_STATUS_STORE_CLOSED`. In a forked child, a cursor of the parent
/// gives `CAIRN_STATUS_FORKED`, also in a shared store.
///
/// The call decompresses bodies, and returns fewer messages if these take more than 4 MiB. If one
/// cannot be decompressed, it returns the messages before it. The next call gives
/// `CAIRN_STATUS_CORRUPTION`, and the call after that continues after this message.
///
/// # Safety
/// `out_messages` has room for `max_messages` elements.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_next(
    cursor: *mut cairn_cursor,
    max_messages: usize,
    timeout_ms: u64,
    out_messages: *mut cairn_cursor_message,
    out_count: *mut usize,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = require!(out out_count);
        out_count.set(0);
        let cursor = require!(mut cursor);
        if out_messages.is_null() {
            return Err(null_argument("out_messages"));
        }
        if max_messages == 0 {
            return Err(invalid("max_messages is zero"));
        }
        cursor.read(max_messages, wait_limit(timeout_ms))?;
        if !cursor.has_lazy_body && cursor.messages.iter().any(|it| it.record().is_compressed()) {
            cursor.decompress()?;
        }
        for (index, message) in (0..max_messages).zip(&cursor.messages) {
            let mut fields = cairn_cursor_message::from(message);
            if fields.body.data.is_null() && !cursor.has_lazy_body {
                fields.body = cairn_bytes::of(message.try_body()?);
            }
            if let Some((topic, queue_id)) = &cursor.queue {
                fields.queue_offset = message.offset_as_read_from(topic, *queue_id).to_i64();
            }
            // SAFETY: the caller guarantees that the array has room for `max_messages` elements.
            unsafe { out_messages.wrapping_add(index).write(fields) };
        }
        out_count.set(cursor.messages.len());
        Ok(())
    })
}

/// Says whether `cairn_cursor_next` leaves compressed bodies as they are, for a program that needs
/// few bodies. Such a message then has NULL in `body.data`, and `cairn_cursor_get` decompresses it.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_set_lazy_body(
    cursor: *mut cairn_cursor,
    is_lazy: bool,
) -> cairn_status {
    boundary!({
        require!(mut cursor).has_lazy_body = is_lazy;
        Ok(())
    })
}

/// Gives all fields of a message of the last `cairn_cursor_next`, such as its tag and properties.
/// `index` counts from 0. The view is valid as long as the message.
///
/// Its errors are those of `cairn_batch_get`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_get(
    cursor: *const cairn_cursor,
    index: usize,
    out_view: *mut cairn_message_view,
) -> cairn_status {
    boundary!({
        let cursor = require!(cursor);
        let out_view = require!(struct out_view);
        let missing = || invalid(format!("the cursor has no message {index}"));
        out_view.write_message(cursor.messages.get(index).ok_or_else(missing)?)
    })
}

/// Makes a batch of `count` messages of the last `cairn_cursor_next`, from the index `first` on.
/// These stay valid until you free the batch. Its offsets are -1.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_keep(
    cursor: *const cairn_cursor,
    first: usize,
    count: usize,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let all = &require!(cursor).messages;
        let too_few = || invalid(format!("the cursor has only {} messages", all.len()));
        let kept = all.get(first..first.saturating_add(count)).ok_or_else(too_few)?;
        out_batch.give(cairn_batch::looked_up(kept.to_vec()));
        Ok(())
    })
}

/// Returns the offset at which the next read continues, after all messages that the cursor has
/// returned. It is a queue offset after `cairn_cursor_open_queue`, and otherwise a physical offset.
/// To resume after a restart, `cairn_cursor_bookmark` is safer. NULL gives -1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_cursor_offset(cursor: *const cairn_cursor) -> i64 {
    value!(-1, |cursor| cursor.reader.position().cast_signed())
}

/// Gives the position after all messages that the cursor has returned or filtered out. To resume
/// there, pass its text in `cairn_scan_options`, or to `cairn_cursor_open_bookmark`. With
/// `until_time`, it is before the first later message.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a reverse cursor and for that of a queue, and
/// `CAIRN_STATUS_STORE_CLOSED` if its store is closed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_bookmark(
    cursor: *const cairn_cursor,
    out_bookmark: *mut cairn_bookmark,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_bookmark = require!(out out_bookmark);
        out_bookmark.set(require!(cursor).bookmark(None)?);
        Ok(())
    })
}

/// Like `cairn_cursor_bookmark`, only for the messages before a physical offset, such as the
/// `end_offset` of the last one that you have handled. It refuses the same offsets as
/// `cairn_cursor_commit_to`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_bookmark_at(
    cursor: *const cairn_cursor,
    offset: i64,
    out_bookmark: *mut cairn_bookmark,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_bookmark = require!(out out_bookmark);
        let cursor = require!(cursor);
        out_bookmark.set(cursor.bookmark(Some(physical_offset(offset, "offset")?))?);
        Ok(())
    })
}

/// Saves the position of a cursor with a name, and syncs it. The next cursor with that name begins
/// after the messages that this one has returned or filtered out.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the cursor has no name, and
/// `CAIRN_STATUS_STORE_CLOSED` if its store is closed. Gives `CAIRN_STATUS_CORRUPTION` if a repair
/// has cut the log since the cursor was opened, or its file was deleted.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_commit(
    cursor: *const cairn_cursor,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, { require!(cursor).commit(None) })
}

/// Like `cairn_cursor_commit`, only for the messages before a physical offset, such as the
/// `end_offset` of the last one that you have handled. It never moves the position back.
///
/// Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` for an offset after `cairn_cursor_offset`, and
/// `CAIRN_STATUS_NOT_A_RECORD` for one inside a record.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_cursor_commit_to(
    cursor: *const cairn_cursor,
    offset: i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let cursor = require!(cursor);
        let offset = physical_offset(offset, "offset")?;
        cursor.commit(Some(offset))
    })
}

/// Gives a damaged range that the cursor has skipped with `CAIRN_ON_DAMAGE_SKIP`: the physical
/// offset of its first byte, and that after its last one. `index` counts from 0, in the order in
/// which the cursor has met them. Returns false if it has skipped no more than `index` ranges.
///
/// A call of `cairn_cursor_next` skips ranges only before its first message.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_cursor_skipped(
    cursor: *const cairn_cursor,
    index: usize,
    out_begin_offset: *mut i64,
    out_end_offset: *mut i64,
) -> bool {
    value!(false, {
        let range = optional!(cursor)?.reader.skipped().get(index)?;
        optional!(out out_begin_offset).inspect(|out| out.set(range.start.to_i64()));
        optional!(out out_end_offset).inspect(|out| out.set(range.end.to_i64()));
        Some(true)
    })
}

/// Frees a cursor and all that its messages point to.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_cursor_free(cursor: *mut cairn_cursor) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(cursor) }
}
