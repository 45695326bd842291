//! The options of a store: an opaque object with setters.

use std::ffi::c_void;
use std::sync::Arc;

use engine::{AppendLockKind, DamagePolicy, FlushMode, Result, StoreOptions};

use crate::arguments::invalid;
use crate::boundary;
use crate::callbacks::cairn_release_callback;
use crate::error::cairn_error;
use crate::recovery_progress::{Listener, cairn_recovery_progress_callback, forward};
use crate::status::cairn_status;
use crate::text::cairn_str;

/// The options of a store. Opening a store copies them, so you can free them afterwards or open
/// more stores with them.
pub struct cairn_options {
    options: StoreOptions,
    unknown: Vec<String>,
    listener: Option<Arc<Listener>>,
}

/// The defaults of a store and its consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_preset {
    /// Those of a log. The default.
    None = 0,
    /// Those of a job queue, which docs/concepts.md lists.
    Jobs = 1,
}

/// When an append returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_flush_mode {
    /// When the record is in the page cache. It then survives a crash of the process, and after the
    /// next flush also a power failure. RocketMQ's `ASYNC_FLUSH`. The default.
    Async = 0,
    /// When the record is synced to the device. It then survives a power failure. RocketMQ's
    /// `SYNC_FLUSH`.
    Sync = 1,
}

/// How threads wait for the append lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_append_lock {
    /// They sleep. The default.
    Mutex = 0,
    /// They spin and never sleep. Use it only with more cores than appending threads.
    Spin = 1,
    /// They spin for a time that adapts to how long the lock is held, then they sleep.
    Adaptive = 2,
}

/// What opening does with a damaged record that has good records after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_damage_policy {
    /// It fails with `CAIRN_STATUS_CORRUPTION` and does not change the log. The default.
    Refuse = 0,
    /// It copies everything from the damaged record on to `lost+found/`, and cuts the log there.
    Truncate = 1,
}

impl cairn_options {
    /// The engine's options. Null means the defaults.
    pub(crate) fn engine_options(options: Option<&Self>) -> StoreOptions {
        options.map(|own| own.options.clone()).unwrap_or_default()
    }

    /// The engine's options from lines with `name=value`, empty lines and comments.
    pub(crate) fn parse(text: &str) -> Result<StoreOptions> {
        let mut options = StoreOptions::default();
        let is_option =
            |line: &&str| !line.trim().is_empty() && !line.trim().starts_with(['#', '!']);
        for line in text.lines().filter(is_option) {
            let (name, value) = line.split_once('=').ok_or_else(|| {
                invalid("options has a line without =").expected("name=value", line)
            })?;
            options.set(name.trim(), value)?;
        }
        options.validate()?;
        Ok(options)
    }

    /// Changes options. Changes nothing if a value is then outside its limits.
    fn change(&mut self, change: impl FnOnce(&mut StoreOptions)) -> Result<()> {
        let mut changed = self.options.clone();
        change(&mut changed);
        changed.validate()?;
        self.options = changed;
        Ok(())
    }

    /// Like [`Self::change`], by name. A shared store and a preset then keep the value, also if it
    /// is the default.
    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let mut changed = self.options.clone();
        changed.set(name, value)?;
        self.change(|options| *options = changed)
    }
}

/// The body of a function that sets one option.
macro_rules! change {
    ($options:ident.$option:ident = $value:expr) => {
        boundary!({
            let options = require!(mut $options);
            let value = $value;
            options.change(|options| options.$option = value)
        })
    };
}

/// The body of a function that sets an option that a shared store keeps or a preset chooses.
macro_rules! set {
    ($options:ident.$option:ident = $value:expr) => {
        boundary!({
            let options = require!(mut $options);
            options.set(stringify!($option), &$value.to_string())
        })
    };
}

/// Reads a boolean that the caller passed as a number.
fn boolean(value: i32) -> Result<bool> {
    match value {
        0 => Ok(false),
        1 => Ok(true),
        other => Err(invalid("a boolean option cannot have this value").expected("0 or 1", other)),
    }
}

/// Makes options with all defaults.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_options_new() -> *mut cairn_options {
    value!(std::ptr::null_mut(), {
        let options = StoreOptions::default();
        let options = cairn_options { options, unknown: Vec::new(), listener: None };
        Some(Box::into_raw(Box::new(options)))
    })
}

/// Makes options from the text of RocketMQ's `broker.conf`, which it reads as a broker does.
/// Options that the text does not name have their defaults. A text with `storePathRootDir` and
/// `storePathCommitLog` gives options for that store only.
///
/// Names that are not options of a store are ignored. `cairn_options_unknown_name` lists them.
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if an option has an impossible value.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_from_properties(
    text: cairn_str,
    out_options: *mut *mut cairn_options,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_options = require!(out out_options).clear();
        let text = text!(text, InvalidArgument);
        let (options, unknown) = StoreOptions::from_properties(text)?;
        out_options.give(cairn_options { options, unknown, listener: None });
        Ok(())
    })
}

/// Returns how many names `cairn_options_from_properties` ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_options_unknown_count(options: *const cairn_options) -> usize {
    value!(0, |options| options.unknown.len())
}

/// Returns one of the names that `cairn_options_from_properties` ignored, in the order of the text.
/// `index` counts from 0. After the last name the result is empty.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_options_unknown_name(
    options: *const cairn_options,
    index: usize,
) -> cairn_str {
    value!(cairn_str::ABSENT, |options| cairn_str::of(options.unknown.get(index)?.as_bytes()))
}

/// Sets any option by its name, with a value as text. docs/reference/options.md lists them.
/// RocketMQ's names work, too: `flush_mode` is also `flushDiskType`.
///
/// Sizes and counts are decimal and can end in `K`, `M`, `G` or `T` (powers of 1024). Times can end
/// in `ms`, `s`, `min`, `h` or `d`. Booleans are `true` and `false`. Several paths are separated by
/// commas.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT`, and changes nothing, if the option does not exist or
/// cannot have this value. This also holds for the functions below that set one option.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set(
    options: *mut cairn_options,
    name: cairn_str,
    value: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let options = require!(mut options);
        let name = text!(name, InvalidArgument);
        let value = text!(value, InvalidArgument);
        options.set(name, value)
    })
}

/// Chooses the defaults for all options that you do not set. A `cairn_preset`. The store remembers
/// it, so other programs need not repeat it.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_preset(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    set!(
        options.preset = match value {
            value if value == cairn_preset::None as i32 => "none",
            value if value == cairn_preset::Jobs as i32 => "jobs",
            other => return Err(invalid("there is no such preset").expected("0 or 1", other)),
        }
    )
}

/// Sets the size of a log file in bytes for a new store. An existing store keeps its size. A
/// multiple of 4096 from 65536 to 1073741824; default 1073741824.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_segment_size_bytes(
    options: *mut cairn_options,
    value: u64,
) -> cairn_status {
    set!(options.segment_size_bytes = value)
}

/// Sets when an append returns. A `cairn_flush_mode`; default `CAIRN_FLUSH_MODE_ASYNC`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_flush_mode(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(
        options.flush_mode = match value {
            value if value == cairn_flush_mode::Async as i32 => FlushMode::Async,
            value if value == cairn_flush_mode::Sync as i32 => FlushMode::Sync,
            other => return Err(invalid("there is no such flush_mode").expected("0 or 1", other)),
        }
    )
}

/// Sets how threads wait for the append lock. A `cairn_append_lock`; default
/// `CAIRN_APPEND_LOCK_MUTEX`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_append_lock(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(
        options.append_lock = match value {
            value if value == cairn_append_lock::Mutex as i32 => AppendLockKind::Mutex,
            value if value == cairn_append_lock::Spin as i32 => AppendLockKind::Spin,
            value if value == cairn_append_lock::Adaptive as i32 => AppendLockKind::Adaptive,
            other =>
                return Err(invalid("there is no such append_lock").expected("0, 1 or 2", other)),
        }
    )
}

/// Sets what opening does with damage in the middle of the log. A `cairn_damage_policy`; default
/// `CAIRN_DAMAGE_POLICY_REFUSE`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_damage_policy(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(
        options.damage_policy = match value {
            value if value == cairn_damage_policy::Refuse as i32 => DamagePolicy::Refuse,
            value if value == cairn_damage_policy::Truncate as i32 => DamagePolicy::Truncate,
            other =>
                return Err(invalid("there is no such damage_policy").expected("0 or 1", other)),
        }
    )
}

/// Sets whether opening creates a store if there is none. 0 or 1; default 1.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_create_if_missing(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(options.create_if_missing = boolean(value)?)
}

/// Sets how long an append with `CAIRN_FLUSH_MODE_SYNC` waits for its sync, in milliseconds. At
/// least 1; default 5000.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_sync_flush_timeout_ms(
    options: *mut cairn_options,
    value: u64,
) -> cairn_status {
    change!(options.sync_flush_timeout_ms = value)
}

/// Sets the time between two flushes with `CAIRN_FLUSH_MODE_ASYNC`, in milliseconds. At least 1;
/// default 500.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_flush_interval_ms(
    options: *mut cairn_options,
    value: u64,
) -> cairn_status {
    change!(options.flush_interval_ms = value)
}

/// Sets the size of the largest body, in bytes. At least 1; default 4194304.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_max_message_size_bytes(
    options: *mut cairn_options,
    value: u32,
) -> cairn_status {
    set!(options.max_message_size_bytes = value)
}

/// Sets how much disk space the store reserves, and how much memory it populates, ahead of the end
/// of the log, in bytes. From 1048576 to 1073741824; default 33554432.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_reserve_ahead_bytes(
    options: *mut cairn_options,
    value: u64,
) -> cairn_status {
    set!(options.reserve_ahead_bytes = value)
}

/// Sets whether appends first go to private, locked buffers. With `CAIRN_FLUSH_MODE_ASYNC`, a crash
/// of the process then loses the messages that are not yet in the page cache. 0 or 1; default 0.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_transient_store_pool_enable(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(options.transient_store_pool_enable = boolean(value)?)
}

/// Sets whether each new record has a CRC over header, body and properties. RocketMQ before 5.2
/// reads such records, but takes the CRC for a property. 0 or 1; default 1.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_append_record_crc(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    set!(options.append_record_crc = boolean(value)?)
}

/// Sets whether opening checks the CRC of every record that it reads. 0 or 1; default 1.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_check_crc_on_recover(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(options.check_crc_on_recover = boolean(value)?)
}

/// Sets whether the store has queues. Without them you can read the log only by physical offset,
/// and opening after a crash reads all of the log. 0 or 1; default 1.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_consume_queue_enable(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    set!(options.consume_queue_enable = boolean(value)?)
}

/// Sets whether the store has a key index, which `cairn_store_query_key` needs. 0 or 1; default 1.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_message_index_enable(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    set!(options.message_index_enable = boolean(value)?)
}

/// Sets whether consumers get messages before they are durable, with `CAIRN_FLUSH_MODE_SYNC`. 0 or
/// 1; default 0.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_read_uncommitted(
    options: *mut cairn_options,
    value: i32,
) -> cairn_status {
    change!(options.read_uncommitted = boolean(value)?)
}

/// Sets the function that gets the progress of opening a store. It replaces an earlier one. NULL
/// for none.
///
/// `cairn_plan_recovery` has only `CAIRN_RECOVERY_PHASE_LOG`. `cairn_store_open_reader` does not
/// call the function.
///
/// `release` can be NULL. It is called when `callback` is not called again, because another one was
/// set or the options were freed. It is not called if this function fails, or if `callback` is
/// NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_options_set_recovery_progress(
    options: *mut cairn_options,
    callback: cairn_recovery_progress_callback,
    release: cairn_release_callback,
    user_data: *mut c_void,
) -> cairn_status {
    boundary!({
        let options = require!(mut options);
        let listener = callback.map(|function| Arc::new(Listener { function, release, user_data }));
        if let Some(listener) = &listener {
            options.options.on_recovery_progress(forward(Arc::downgrade(listener)));
        }
        options.listener = listener;
        Ok(())
    })
}

/// Frees options.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_options_free(options: *mut cairn_options) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(options) }
}
