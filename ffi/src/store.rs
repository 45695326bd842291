//! Opens, flushes and closes a store, and returns its positions.

use std::path::Path;
use std::sync::Arc;

use engine::bindings::StoreHandle;
use engine::{Result, Store, StoreOptions};

use crate::arguments::{path_of, physical_offset, wait_limit};
use crate::boundary;
use crate::callbacks::{Callbacks, refuse_inside_checker};
use crate::error::cairn_error;
use crate::fence::Fence;
use crate::open_struct::OpenStruct;
use crate::options::cairn_options;
use crate::recovery::cairn_recovery;
use crate::sanitizer::{self, Order};
use crate::status::cairn_status;
use crate::text::cairn_str;

/// A store. `cairn_store_open` opens it for reading and writing, `cairn_store_open_reader` for
/// reading only. The comments call the second kind a reader.
pub struct cairn_store {
    pub(crate) opened: Arc<StoreHandle>,
    pub(crate) fence: Fence,
    pub(crate) callbacks: Arc<Callbacks>,
    /// `None` in a store that is open for reading only.
    recovery: Option<cairn_recovery>,
    path: Vec<u8>,
}

impl cairn_store {
    fn open(path: &Path, options: &StoreOptions) -> Result<Self> {
        sanitizer::prepare();
        let store = Store::open(path, options)?;
        Ok(Self {
            recovery: Some(cairn_recovery::from(store.recovery_report().clone())),
            path: path.as_os_str().as_encoded_bytes().to_vec(),
            opened: Arc::new(StoreHandle::Store(store)),
            fence: Fence::default(),
            callbacks: Arc::default(),
        })
    }

    /// The store, for a call that needs to write. Fails if the store is open for reading only.
    pub(crate) fn writer(&self) -> Result<&Store> {
        self.opened.writer()
    }
}

impl Drop for cairn_store {
    /// Closes the store at once. A call on a tail may still hold a reference to it.
    fn drop(&mut self) {
        // If closing fails, the engine logs the error when the last reference is dropped.
        let _ = self.opened.close();
        Order::CallbacksEnded.acquire();
    }
}

/// The positions of the log, as physical offsets. They never decrease.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_positions {
    /// Set by `CAIRN_POSITIONS_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The first byte that is still in the log.
    pub min_offset: i64,
    /// The end of the log: one past its last byte.
    pub max_offset: i64,
    /// Everything before this is in the page cache. It can be read and survives a crash of the
    /// process.
    pub committed_offset: i64,
    /// Everything before this is synced to the device and survives a power failure. -1 in a reader.
    pub durable_offset: i64,
    /// Everything before this is in the queues and the key index. `min_offset` in a store without
    /// queues. -1 in a reader.
    pub dispatched_offset: i64,
}

// SAFETY: the struct has only numbers, without padding.
unsafe impl OpenStruct for cairn_positions {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_positions, committed_offset);
}

/// Opens a store for reading and writing. Creates it if there is none. `path` can also be the
/// address of a cluster, such as `rocketmq://nameserver:9876`; see `docs/rocketmq.md`.
///
/// `options` can be NULL for all defaults. Opening recovers the store after a crash. It can fail
/// with `CAIRN_STATUS_STORE_LOCKED` (the message names the process that has the store open),
/// `CAIRN_STATUS_CORRUPTION`, `CAIRN_STATUS_FOREIGN_FILE`, `CAIRN_STATUS_WRONG_FILE_SIZE`,
/// `CAIRN_STATUS_MISSING_FILE`, `CAIRN_STATUS_STORE_NOT_FOUND`, `CAIRN_STATUS_UNSUPPORTED` (the
/// store has the format of a later version) and the statuses from 200 on. If it fails, it removes
/// the files and directories of a new store again.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_open(
    path: cairn_str,
    options: *const cairn_options,
    out_store: *mut *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_store = require!(out out_store).clear();
        let path = path_of(bytes!(path))?;
        let options = cairn_options::engine_options(optional!(options));
        out_store.give(cairn_store::open(&path, &options)?);
        Ok(())
    })
}

/// Opens a store like `cairn_store_open`, with its options in a text, such as `"flush_mode=sync"`.
/// Each line of the text has one option: its name in docs/reference/options.md, `=`, and the
/// value. As in a configuration file, a line that begins with `#` or `!` is a comment. Blanks can
/// come before that sign. A `#` later in a line belongs to the value.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an unknown name or an impossible value.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_open_with(
    path: cairn_str,
    options: cairn_str,
    out_store: *mut *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_store = require!(out out_store).clear();
        let path = path_of(bytes!(path))?;
        let options = cairn_options::parse(text!(options, InvalidArgument))?;
        out_store.give(cairn_store::open(&path, &options)?);
        Ok(())
    })
}

/// Opens a store for reading only, also while this or another process writes to it. Needs only
/// permission to read the directory, takes no lock and changes nothing.
///
/// All functions that read messages work on it, also `cairn_tail_open`, and so do
/// `cairn_store_take_metrics` and `cairn_store_take_replication`. Functions that append, flush or
/// delete, and those for groups, transactions, statistics and dispatch, give
/// `CAIRN_STATUS_READ_ONLY`.
///
/// - New messages appear when the writer has dispatched them, and in the log as soon as their
///   records are complete. A waiting call looks for them at least every 50 ms.
/// - The writer can close the store, crash, and open it again. The reader follows it.
/// - Messages that retention deletes can be read for up to one second more. Batches stay valid.
/// - If the writer cuts damaged records off the log, reading there gives `CAIRN_STATUS_CORRUPTION`.
///   Then open the reader again.
///
/// `options` can be NULL. Only these options count: the paths of the log, `message_index_enable`,
/// `max_open_queue_files`, `check_crc_on_read` and `sigbus_guard_enable`. It fails with
/// `CAIRN_STATUS_STORE_NOT_FOUND` if there is no store, otherwise like `cairn_store_open`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_open_reader(
    path: cairn_str,
    options: *const cairn_options,
    out_store: *mut *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_store = require!(out out_store).clear();
        let path = path_of(bytes!(path))?;
        let options = cairn_options::engine_options(optional!(options));
        let reader = Store::open_reader(&path, &options)?;
        out_store.give(cairn_store {
            opened: Arc::new(StoreHandle::Reader(reader)),
            fence: Fence::default(),
            callbacks: Arc::default(),
            recovery: None,
            path: path.as_os_str().as_encoded_bytes().to_vec(),
        });
        Ok(())
    })
}

/// Returns whether the store was opened by `cairn_store_open_reader`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_store_is_reader(store: *const cairn_store) -> bool {
    value!(false, |store| store.writer().is_err())
}

/// Returns the path with which the store was opened.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_store_path(store: *const cairn_store) -> cairn_str {
    value!(cairn_str::ABSENT, |store| cairn_str::of(&store.path))
}

/// Returns the size of a log file in bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_store_segment_size_bytes(store: *const cairn_store) -> u64 {
    value!(0, |store| store.opened.segment_size_bytes())
}

/// Returns what opening found and did. Do not free it: it belongs to the store. NULL for a reader.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_store_recovery(store: *const cairn_store) -> *const cairn_recovery {
    value!(std::ptr::null(), |store| store.recovery.as_ref().map(std::ptr::from_ref)?)
}

/// Gives the positions of the log. `durable_offset` is never above `committed_offset`, and that
/// never above `max_offset`, also while other threads append.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_positions(
    store: *const cairn_store,
    out_positions: *mut cairn_positions,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_positions = require!(struct out_positions);
        let _inside = store.fence.enter();
        out_positions.write(match &*store.opened {
            StoreHandle::Store(store) => positions_of(store),
            StoreHandle::Reader(reader) => {
                let max_offset = reader.max_offset().to_i64();
                cairn_positions {
                    struct_size: size_of::<cairn_positions>() as u32,
                    reserved: 0,
                    min_offset: reader.min_offset().to_i64(),
                    max_offset,
                    committed_offset: max_offset,
                    durable_offset: UNKNOWN,
                    dispatched_offset: UNKNOWN,
                }
            }
        });
        Ok(())
    })
}

/// The value of a position that a reader does not know.
const UNKNOWN: i64 = -1;

fn positions_of(store: &Store) -> cairn_positions {
    let min_offset = store.min_offset().to_i64();
    let durable_offset = store.durable_offset().to_i64();
    let committed_offset = store.committed_offset().to_i64();
    let max_offset = store.max_offset().to_i64();
    cairn_positions {
        struct_size: size_of::<cairn_positions>() as u32,
        reserved: 0,
        min_offset,
        max_offset,
        committed_offset,
        durable_offset,
        #[cfg(cairnlog_lite)]
        dispatched_offset: min_offset,
        #[cfg(not(cairnlog_lite))]
        dispatched_offset: store.dispatched_offset().to_i64(),
    }
}

/// Waits until everything before a physical offset is durable. Pass the `end_offset` of a
/// `cairn_append_result`. With the role `sync_master`, also waits until enough slaves have it.
///
/// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out, `CAIRN_STATUS_FENCED` if a sync
/// failed, and `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` for an offset after the end of the log.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_wait_durable(
    store: *const cairn_store,
    physical_offset: i64,
    timeout_ms: u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let end = self::physical_offset(physical_offset, "physical_offset")?;
        let _inside = store.fence.enter();
        store.writer()?.wait_durable(end, wait_limit(timeout_ms))
    })
}

/// Makes all messages durable that were appended before the call.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_flush(
    store: *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        store.writer()?.flush()
    })
}

/// Closes a store: makes everything durable, runs all callbacks that are due, and releases the
/// lock. You must still call `cairn_store_free`.
///
/// If it fails, the store is closed, but the last messages may not be durable. A second call
/// returns the same status. Do not call it from a callback: it would wait for itself. The callback
/// of `cairn_store_set_transaction_checker` gets `CAIRN_STATUS_INVALID_ARGUMENT`.
///
/// It first waits for running callbacks of push consumers, for at most 10 seconds. The jobs of
/// longer calls are redelivered.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_close(
    store: *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        refuse_inside_checker()?;
        let _inside = store.fence.enter();
        let closed = store.opened.close();
        Order::CallbacksEnded.acquire();
        closed
    })
}

/// Returns whether the store is closed. NULL gives true.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_store_is_closed(store: *const cairn_store) -> bool {
    value!(true, |store| store.opened.is_closed())
}

/// Frees a store. Closes it first if necessary; only the log callback then learns of a failure. Do
/// not call it from a callback. Objects that you got from the store stay valid until you free them.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_store_free(store: *mut cairn_store) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(store) }
}
