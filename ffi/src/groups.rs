//! The consumer groups of a store, and how far they have consumed.

use engine::GroupProgress;

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::results::cairn_queue_progress;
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
        out_queue.write(queue.into());
        Ok(())
    })
}

/// Frees the progress of a group.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_group_progress_free(progress: *mut cairn_group_progress) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(progress) }
}
