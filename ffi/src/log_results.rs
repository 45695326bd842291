//! The structs of results that the small library has, too.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use crate::arguments::element;
use crate::boundary;
use crate::open_struct::OpenStruct;
use crate::status::cairn_status;
use crate::text::cairn_str;

/// The number of elements in `append_latency_counts`.
pub const CAIRN_LATENCY_CLASSES: usize = 13;

/// A name under which a program scans the log.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_follower {
    /// Set by `CAIRN_FOLLOWER_INIT`.
    pub struct_size: u32,
    /// Whether a scan holds the name. 1 or 0.
    pub is_open: u32,
    /// The name. Valid until you free the object from which you have the struct.
    pub name: cairn_str,
    /// The only topic that it reads, or empty. Valid until you free the object from which you have
    /// the struct.
    pub topic: cairn_str,
    /// What it selects, such as `topic=orders filter=paid`, or `*` for all messages. A long text is
    /// shortened. It is empty until a scan of version 0.8.0 or later has opened the name. Valid
    /// until you free the object from which you have the struct.
    pub selection: cairn_str,
    /// The physical offset that it has committed.
    pub offset: i64,
    /// The size of the log after that offset, in bytes.
    pub lag_bytes: u64,
    /// The reason why no scan can continue at that offset, or empty. Valid until you free the
    /// object from which you have the struct.
    pub problem: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_follower {
    const MIN_SIZE: usize = size_of::<cairn_follower>();
}

impl From<&engine::FollowerInfo> for cairn_follower {
    fn from(it: &engine::FollowerInfo) -> Self {
        Self {
            struct_size: size_of::<cairn_follower>() as u32,
            is_open: u32::from(it.is_open),
            name: cairn_str::of(it.name.as_bytes()),
            topic: cairn_str::of_optional(it.topic.as_deref()),
            selection: cairn_str::of_optional(it.selection.as_deref()),
            offset: it.offset.to_i64(),
            lag_bytes: it.lag_bytes,
            problem: cairn_str::of_optional(it.problem_text.as_deref()),
        }
    }
}

/// What opening a store has found and done, or would do.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_recovery_report {
    /// Set by `CAIRN_RECOVERY_REPORT_INIT`.
    pub struct_size: u32,
    /// Whether there was no store before. 1 or 0.
    pub created: u32,
    /// Whether the last use of the store ended with a clean shutdown. 1 or 0.
    pub clean_stop: u32,
    /// Always 0.
    pub reserved: u32,
    /// The number of log files.
    pub files: u64,
    /// The number of records that recovery read.
    pub records: u64,
    /// The physical offset at which the log begins.
    pub min_offset: i64,
    /// The physical offset after the last good record.
    pub end_offset: i64,
    /// The number of bytes that recovery removed from the end of the log, after copying them to
    /// `lost+found/`.
    pub bytes_set_aside: u64,
    /// The number of log files that recovery deleted after the end of the log.
    pub files_removed: u64,
    /// The duration of the recovery. In microseconds.
    pub duration_us: u64,
    /// The file in `lost+found/` with the removed bytes, or empty if there are none. Valid until
    /// you free the object from which you have the struct.
    pub set_aside: cairn_str,
    /// What was wrong at the end of the log, or empty. Valid until you free the object from which
    /// you have the struct.
    pub damage: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_recovery_report {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_recovery_report, files);
}

impl From<&engine::RecoveryReport> for cairn_recovery_report {
    fn from(it: &engine::RecoveryReport) -> Self {
        Self {
            struct_size: size_of::<cairn_recovery_report>() as u32,
            created: u32::from(it.created),
            clean_stop: u32::from(it.clean_stop),
            reserved: 0,
            files: it.files,
            records: it.records,
            min_offset: it.min_offset.to_i64(),
            end_offset: it.end_offset.to_i64(),
            bytes_set_aside: it.bytes_set_aside,
            files_removed: it.files_removed,
            duration_us: u64::try_from(it.duration.as_micros()).unwrap_or(u64::MAX),
            set_aside: cairn_str::of_optional(it.set_aside.as_deref()),
            damage: cairn_str::of_optional(it.damage.as_deref()),
        }
    }
}

/// Statistics of one topic since the store was opened.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_topic_stats {
    /// Set by `CAIRN_TOPIC_STATS_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The topic. Valid until you free the object from which you have the struct.
    pub topic: cairn_str,
    /// The number of appended messages.
    pub messages: u64,
    /// The size of their records, in bytes.
    pub bytes: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_topic_stats {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_topic_stats, messages);
}

impl From<&engine::TopicStats> for cairn_topic_stats {
    fn from(it: &engine::TopicStats) -> Self {
        Self {
            struct_size: size_of::<cairn_topic_stats>() as u32,
            reserved: 0,
            topic: cairn_str::of(it.topic.as_bytes()),
            messages: it.messages,
            bytes: it.bytes,
        }
    }
}

/// Statistics of a store since it was opened.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_store_stats {
    /// Set by `CAIRN_STORE_STATS_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// The number of appended messages.
    pub messages: u64,
    /// The size of their records, in bytes.
    pub bytes: u64,
    /// The number of calls that appended nothing, because they failed.
    pub refused: u64,
    /// The number of syncs of log files.
    pub syncs: u64,
    /// The duration of the longest append, in milliseconds. If a message has only a body and waits
    /// for nothing, one append in 16 is measured.
    pub append_latency_max_ms: u64,
    /// The number of appends by duration, including the wait for the sync. The buckets are
    /// RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
    pub append_latency_counts: [u64; CAIRN_LATENCY_CLASSES],
    /// The number of delayed messages that the store has put into their queues.
    pub delayed_delivered: u64,
    /// The number of delayed messages that the store has given up when they were due: they are
    /// damaged, retention has deleted them, or their topic or queue cannot exist.
    pub delayed_undeliverable: u64,
    /// The number of messages that consumers skipped, because their TTL had passed. Each group
    /// counts.
    pub expired: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_store_stats {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_store_stats, refused);
}

impl From<&engine::StoreStats> for cairn_store_stats {
    fn from(it: &engine::StoreStats) -> Self {
        Self {
            struct_size: size_of::<cairn_store_stats>() as u32,
            reserved: 0,
            messages: it.messages,
            bytes: it.bytes,
            refused: it.refused,
            syncs: it.syncs,
            append_latency_max_ms: it.append_latency_max_ms,
            append_latency_counts: it.append_latency_counts,
            delayed_delivered: it.delayed_delivered,
            delayed_undeliverable: it.delayed_undeliverable,
            expired: it.expired,
        }
    }
}

/// A list of `cairn_follower`. Later changes of the store do not change it.
pub struct cairn_follower_list {
    pub(crate) items: Vec<engine::FollowerInfo>,
}

/// Returns the number of elements in the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_follower_list_len(list: *const cairn_follower_list) -> usize {
    value!(0, |list| list.items.len())
}

/// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
/// there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_follower_list_get(
    list: *const cairn_follower_list,
    index: usize,
    out_value: *mut cairn_follower,
) -> cairn_status {
    boundary!({
        let out_value = require!(struct out_value);
        let it = element(&require!(list).items, index)?;
        out_value.write(cairn_follower::from(it));
        Ok(())
    })
}

/// Frees the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_follower_list_free(list: *mut cairn_follower_list) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(list) }
}
