//! The consumer groups of a store, and how far they have consumed.

use engine::GroupProgress;

use crate::arguments::{invalid, queue_offset};
use crate::boundary;
use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// A list of consumer groups. Later changes of the store do not change it.
pub struct cairn_groups {
    names: Vec<String>,
}

/// The progress of a group in each queue. Later changes of the store do not change it.
pub struct cairn_group_progress {
    queues: Vec<GroupProgress>,
}

/// The progress of a group in one queue.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_queue_progress {
    /// Set by `CAIRN_QUEUE_PROGRESS_INIT`.
    pub struct_size: u32,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The topic. Valid until you free the `cairn_group_progress`.
    pub topic: cairn_str,
    /// The queue offset at which the group resumes.
    pub committed: i64,
    /// The queue offset of the queue's first message.
    pub min_offset: i64,
    /// The queue offset after the queue's last message.
    pub max_offset: i64,
    /// The number of messages that the group has not consumed. Messages that retention has deleted
    /// do not count.
    pub lag: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_queue_progress {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_queue_progress, min_offset);
}

/// Lists all groups that have an offset, sorted by name.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_groups(
    store: *const cairn_store,
    out_groups: *mut *mut cairn_groups,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_groups = require!(out out_groups).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        out_groups.give(cairn_groups { names: store.writer()?.groups()? });
        Ok(())
    })
}

/// Returns the number of groups.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_groups_len(groups: *const cairn_groups) -> usize {
    value!(0, |groups| groups.names.len())
}

/// Returns the name of a group. `index` counts from 0. After the last group the result is empty.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_groups_get(groups: *const cairn_groups, index: usize) -> cairn_str {
    value!(cairn_str::ABSENT, |groups| cairn_str::of(groups.names.get(index)?.as_bytes()))
}

/// Frees a list of groups.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_groups_free(groups: *mut cairn_groups) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(groups) }
}

/// Gives the progress of a group in each queue for which it has an offset. There are none if the
/// group is not known.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_group_progress(
    store: *const cairn_store,
    group: cairn_str,
    out_progress: *mut *mut cairn_group_progress,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_progress = require!(out out_progress).clear();
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let _inside = store.fence.enter();
        out_progress.give(cairn_group_progress { queues: store.writer()?.group_progress(group)? });
        Ok(())
    })
}

/// Returns the number of queues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_group_progress_len(progress: *const cairn_group_progress) -> usize {
    value!(0, |progress| progress.queues.len())
}

/// Returns how many messages wait for the group: the sum of `lag` over all queues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_group_progress_lag(progress: *const cairn_group_progress) -> u64 {
    value!(0, |progress| progress.queues.iter().map(GroupProgress::lag).sum())
}

/// Gives the progress of the group in one queue. `index` counts from 0.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last queue.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_group_progress_get(
    progress: *const cairn_group_progress,
    index: usize,
    out_queue: *mut cairn_queue_progress,
) -> cairn_status {
    boundary!({
        let progress = require!(progress);
        let out_queue = require!(struct out_queue);
        let queue = progress
            .queues
            .get(index)
            .ok_or_else(|| invalid(format!("the progress has no queue {index}")))?;
        out_queue.write(cairn_queue_progress {
            struct_size: size_of::<cairn_queue_progress>() as u32,
            queue_id: queue.queue_id,
            topic: cairn_str::of(queue.topic.as_bytes()),
            committed: queue.committed.to_i64(),
            min_offset: queue.min_offset.to_i64(),
            max_offset: queue.max_offset.to_i64(),
            lag: queue.lag(),
        });
        Ok(())
    })
}

/// Frees the progress of a group.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_group_progress_free(progress: *mut cairn_group_progress) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(progress) }
}

/// Redelivers the dead letters of a group, each with all its retries. Other groups do not get them.
/// `*out_count` is their number since the last call, and can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_retry_dead_letters(
    store: *mut cairn_store,
    group: cairn_str,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let _inside = store.fence.enter_write()?;
        let count = store.writer()?.retry_dead_letters(group)?;
        out_count.inspect(|out| out.set(count));
        Ok(())
    })
}

/// Forgets a group with its positions, retries and moved jobs. If a group with this name joins
/// later, it is new. An unknown group is no error.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the group has consumers: close them first.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_group(
    store: *mut cairn_store,
    group: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.delete_group(group).map(|_| ())
    })
}

/// Gives the queue offset at which a group resumes, or -1 if it has none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_consumer_offset(
    store: *const cairn_store,
    group: cairn_str,
    topic: cairn_str,
    queue_id: i32,
    out_offset: *mut i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_offset = require!(out out_offset);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        let offset = store.writer()?.consumer_offset(group, topic, queue_id)?;
        out_offset.set(offset.map_or(-1, |offset| offset.to_i64()));
        Ok(())
    })
}

/// Sets the queue offset at which a group resumes. Use it if your program reads queues itself. If
/// the offset is before that of the group, the group redelivers the messages from there on.
///
/// The offset is on disk within `flush_consumer_offset_interval_ms`, or after
/// `cairn_store_persist_offsets`. Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` for an offset after the
/// end of the queue.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_commit_offset(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    queue_id: i32,
    offset: i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let offset = queue_offset(offset, "offset")?;
        let _inside = store.fence.enter_write()?;
        store.writer()?.commit_offset(group, topic, queue_id, offset)
    })
}

/// Writes the offsets of all groups and the list of topics to disk at once.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_persist_offsets(
    store: *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        store.writer()?.persist_offsets()
    })
}
