//! The functions of a store that take texts and numbers.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use crate::arguments;
use crate::error::cairn_error;
use crate::jobs::{cairn_job_state, job_set};
use crate::lists::{cairn_job_list, cairn_series_list, cairn_worker_list};
use crate::results::cairn_backlog;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// Gives a topic a fixed number of queues, so that all consumers of a group get messages.
///
/// From now on, a message without a queue of its own goes to one of these: messages with the same
/// first key to the same queue, and all others in turn. The number stays when the store is opened
/// again, and a second call can change it.
///
/// `queue_count` is from 1 to 1024. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the number is outside
/// its limits.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_create_topic(
    store: *mut cairn_store,
    topic: cairn_str,
    queue_count: u32,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.create_topic(topic, queue_count)
    })
}

/// Gives a topic priorities, each with its own queue. All consumers of a group then read all these
/// queues, the highest one first.
///
/// The priorities stay when the store is opened again, and a second call can change their number.
///
/// For a message of a batch or a transaction, name the queue instead of the priority.
///
/// `priorities` is how many priorities messages can have, from 1 to 1024. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT` if the number is outside its limits.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_create_priority_topic(
    store: *mut cairn_store,
    topic: cairn_str,
    priorities: u32,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.create_priority_topic(topic, priorities)
    })
}

/// Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries and
/// dead letters. Their unique keys are free again. Running jobs finish, but are not retried.
///
/// Reads that belong to no group return the messages until retention deletes them.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_purge_topic(
    store: *mut cairn_store,
    topic: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.purge_topic(topic)
    })
}

/// Purges a topic, and forgets it with its number of queues, its priorities, its pauses and the
/// progress of its groups. A later append creates it again.
///
/// `*out_found` says whether there was such a topic. The pointer can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_topic(
    store: *mut cairn_store,
    topic: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.delete_topic(topic)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Counts the jobs of a topic that a group has in each state. A retry counts for the topic to which
/// the job was first appended. A group that has had no consumer yet counts from the first message,
/// and this call does not create it.
///
/// A job that changes its state during the call can count twice, but it is never missed. The call
/// reads the group's retries and dead letters, and for a new group the retries of the others. Its
/// time does not depend on the number of ready jobs.
///
/// The store can be open for reading only.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_backlog(
    store: *const cairn_store,
    group: cairn_str,
    topic: cairn_str,
    out_backlog: *mut cairn_backlog,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_backlog = require!(struct out_backlog);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        let result = store.opened.backlog(group, topic)?;
        out_backlog.write(cairn_backlog::from(&result));
        Ok(())
    })
}

/// Looks up the state of a job in a group.
///
/// Any id of the job works: that of its append or of a delivery, and the message id of a retry or a
/// dead letter. The state is unknown once retention has deleted the job.
///
/// `id` is the id of the job, from the result of its append or from a delivery. `*out_state` is a
/// `cairn_job_state`. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the id is malformed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_job_state(
    store: *const cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_state: *mut i32,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_state = require!(out out_state);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter();
        let result = store.writer()?.job_state(group, id)?;
        out_state.set(cairn_job_state::from(result) as i32);
        Ok(())
    })
}

/// Lists jobs that a group has in a topic. Scheduled jobs are in the order of their times, and
/// include the next run of each series. Retrying ones have failed, and the ready ones of them come
/// before the scheduled ones. Others are in the order of the log. A job that changes meanwhile can
/// be in two pages.
///
/// The time of the call does not depend on the number of jobs. So a page ends early, and can be
/// empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB.
///
/// `state` is ready, running, scheduled, retrying or dead. `cursor` is that of the page before, or
/// empty for the first page. `limit` is how many jobs to return at most, from 1 to 10,000. The
/// state is a `cairn_job_set`. Free the list with `cairn_job_list_free`. The store can be open for
/// reading only. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the limit is outside its limits, or the
/// cursor is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_job_page(
    store: *const cairn_store,
    group: cairn_str,
    topic: cairn_str,
    state: i32,
    cursor: cairn_str,
    limit: u32,
    out_list: *mut *mut cairn_job_list,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_list = require!(out out_list).clear();
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let state = job_set(state)?;
        let cursor = text!(optional cursor, InvalidArgument);
        let _inside = store.fence.enter();
        let result = store.opened.job_page(group, topic, state, cursor, limit)?;
        out_list.give(cairn_job_list { items: result.jobs, cursor: result.cursor });
        Ok(())
    })
}

/// Lists only those jobs that have a key among their keys. Otherwise this is
/// `cairn_store_job_page`. A page also ends when it has passed 10,000 jobs with other keys.
///
/// `state` is ready, running, scheduled, retrying or dead. `key` is one key, without spaces.
/// `cursor` is that of the page before, or empty for the first page. `limit` is how many jobs to
/// return at most, from 1 to 10,000. The state is a `cairn_job_set`. Free the list with
/// `cairn_job_list_free`. The store can be open for reading only. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT` if the key, the limit or the cursor is wrong.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_job_page_with_key(
    store: *const cairn_store,
    group: cairn_str,
    topic: cairn_str,
    state: i32,
    key: cairn_str,
    cursor: cairn_str,
    limit: u32,
    out_list: *mut *mut cairn_job_list,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_list = require!(out out_list).clear();
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let state = job_set(state)?;
        let key = text!(key, InvalidArgument);
        let cursor = text!(optional cursor, InvalidArgument);
        let _inside = store.fence.enter();
        let result = store.opened.job_page_with_key(group, topic, state, key, cursor, limit)?;
        out_list.give(cairn_job_list { items: result.jobs, cursor: result.cursor });
        Ok(())
    })
}

/// Looks up a job in a group, with its errors, and with the process that runs it.
///
/// An orderly job has no retry that could store its errors. So until it is dead, only the process
/// that writes the store has them.
///
/// `id` is the id of the job, from the result of its append or from a delivery. `*out_list` is the
/// job, or an empty list if its state is unknown. Free the list with `cairn_job_list_free`. The
/// store can be open for reading only. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the id is
/// malformed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_job(
    store: *const cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_list: *mut *mut cairn_job_list,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_list = require!(out out_list).clear();
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter();
        let result = store.opened.job(group, id)?;
        out_list.give(cairn_job_list { items: Vec::from_iter(result), cursor: None });
        Ok(())
    })
}

/// Lists the recurring jobs, sorted by topic and key.
///
/// `topic` is one topic, or empty for all. Free the list with `cairn_series_list_free`. The store
/// can be open for reading only.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_series(
    store: *const cairn_store,
    topic: cairn_str,
    out_list: *mut *mut cairn_series_list,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_list = require!(out out_list).clear();
        let store = require!(store);
        let topic = text!(optional topic, TopicIllegal);
        let _inside = store.fence.enter();
        let result = store.opened.series(topic)?;
        out_list.give(cairn_series_list { items: result });
        Ok(())
    })
}

/// Lists the present consumers and listeners of a group in all processes, sorted by process.
///
/// Readers and the web page have only the files, which do not tell which process runs which job.
///
/// Free the list with `cairn_worker_list_free`. The store can be open for reading only.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_workers(
    store: *const cairn_store,
    group: cairn_str,
    out_list: *mut *mut cairn_worker_list,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_list = require!(out out_list).clear();
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let _inside = store.fence.enter();
        let result = store.opened.workers(group)?;
        out_list.give(cairn_worker_list { items: result });
        Ok(())
    })
}

/// Lets a group get no more jobs, until `cairn_store_resume`. Its consumers stay, and their running
/// jobs finish. The pause holds in all processes, and is durable when this returns.
///
/// Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.
///
/// Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends the
/// pause. If the group has had no consumer, the call logs a warning.
///
/// `topic` is one topic, or empty for all.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_pause(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(optional topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.pause(group, topic)
    })
}

/// Ends the pause of one topic, or all pauses of a group. Without one, does nothing.
///
/// `topic` is one topic, or empty for all. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if a topic is
/// named, but the whole group is paused.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_resume(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(optional topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        store.writer()?.resume(group, topic)
    })
}

/// Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes ready in
/// all groups of its topic. For the next run of a series, this is `cairn_store_run_series_now`.
///
/// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
/// whether the job was waiting in this group. The pointer can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_run_now(
    store: *mut cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.run_now(group, id)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Delivers one extra run of a series now. Its next run keeps its time.
///
/// `key` is the key of the series. `*out_found` says whether there is such a series. The pointer
/// can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the runs must not overlap, and the last
/// one is unfinished.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_run_series_now(
    store: *mut cairn_store,
    topic: cairn_str,
    key: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let key = text!(key, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.run_series_now(topic, key)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Cancels the next run of a series, which continues with the run after it.
///
/// `id` is the id of the next run, as the list of series has it. `*out_found` says whether a run
/// with this id was waiting. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the
/// id is malformed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_skip_run(
    store: *mut cairn_store,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.skip_run(id)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Makes jobs ready that a group has waiting in a topic. The next poll finds them.
///
/// Dead letters get their full number of retries. Retrying jobs skip the rest of their backoff.
/// Scheduled jobs are these, and also those with a delay or a time, which become ready in all
/// groups. Series keep their times.
///
/// `state` is dead, retrying or scheduled. The state is a `cairn_job_set`. `*out_count` is how many
/// there were. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if jobs in this state
/// do not wait.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_retry_jobs(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    state: i32,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let state = job_set(state)?;
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.retry_jobs(group, topic, state)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Makes only those waiting jobs ready that have a key among their keys, such as the dead letters
/// of one customer. Otherwise this is `cairn_store_retry_jobs`.
///
/// `state` is dead, retrying or scheduled. `key` is one key, without spaces. The state is a
/// `cairn_job_set`. `*out_count` is how many there were. The pointer can be NULL. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT` if the key or the state is wrong.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_retry_jobs_with_key(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    state: i32,
    key: cairn_str,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let state = job_set(state)?;
        let key = text!(key, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.retry_jobs_with_key(group, topic, state, key)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Deletes some of the jobs that a group has in a topic, durably. Series stay, and other groups
/// keep their jobs.
///
/// A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
/// limit still counts.
///
/// `state` is ready, scheduled, retrying or dead. The state is a `cairn_job_set`. `*out_count` is
/// how many there were. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the state
/// is running; or it is ready, and the group has never consumed the topic; or it is scheduled, and
/// another group has.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_jobs(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    state: i32,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let state = job_set(state)?;
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.delete_jobs(group, topic, state)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Deletes only those jobs that have a key among their keys. Otherwise this is
/// `cairn_store_delete_jobs`. The call reads each job in the state.
///
/// `state` is ready, scheduled, retrying or dead. `key` is one key, without spaces. The state is a
/// `cairn_job_set`. `*out_count` is how many there were. The pointer can be NULL. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT` if the key or the state is wrong.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_jobs_with_key(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    state: i32,
    key: cairn_str,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let state = job_set(state)?;
        let key = text!(key, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.delete_jobs_with_key(group, topic, state, key)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Cancels a job in all groups, also if it is running. Nothing interrupts its worker, which can ask
/// its delivery whether it is cancelled. The job is neither retried nor redelivered. It ends as
/// cancelled, and its unique key is free when the attempt has ended.
///
/// If the job is the next run of a series, the series ends. `cairn_store_skip_run` lets it
/// continue.
///
/// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
/// whether the job was unfinished. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT`
/// if the id is malformed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_cancel_job(
    store: *mut cairn_store,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.cancel_job(id)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Cancels the scheduled jobs of a topic that have a key. Consumers never get them.
///
/// A debounce key works, too. The key of a series ends it. So does the id of any of its runs, until
/// retention deletes that run.
///
/// `key` is one of the job's keys, its unique key, or its id. `*out_count` is how many there were.
/// The pointer can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_cancel(
    store: *mut cairn_store,
    topic: cairn_str,
    key: cairn_str,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let key = text!(key, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.cancel(topic, key)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Like `cairn_store_cancel`, also for jobs that are ready or wait for a retry, in all groups.
///
/// A running job is not counted. It finishes, but is not retried. Dead letters stay.
///
/// A group that begins later does not get the jobs either, but reads that belong to no group return
/// them. The id of a run that is no longer scheduled cancels only this run, and its series
/// continues. To find jobs by key, the call needs `message_index_enable`. An id always works.
///
/// `key` is one of the job's keys, its unique key, or its id. `*out_count` is how many there were.
/// The pointer can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_cancel_ready(
    store: *mut cairn_store,
    topic: cairn_str,
    key: cairn_str,
    out_count: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_count = optional!(out out_count);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let key = text!(key, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.cancel_ready(topic, key)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Retries the dead letters of a group, each with its full number of retries. Other groups do not
/// get them.
///
/// A dead letter stays while an unfinished job has its unique key. So does the run of a series
/// without overlap, while another run is unfinished. The store then logs a warning.
///
/// `*out_count` is how many there were since the last call. The pointer can be NULL.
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
        let result = store.writer()?.retry_dead_letters(group)?;
        out_count.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Retries one dead letter of a group, with its full number of retries.
///
/// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
/// whether the group had such a dead letter. The pointer can be NULL. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT` if an unfinished job has its unique key.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_retry_dead_letter(
    store: *mut cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.retry_dead_letter(group, id)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Deletes one dead letter of a group.
///
/// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
/// whether the group had such a dead letter. The pointer can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_dead_letter(
    store: *mut cairn_store,
    group: cairn_str,
    id: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.delete_dead_letter(group, id)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Looks up where a group resumes in a queue.
///
/// `*out_offset` is the queue offset, or -1 if the group has none.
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
        let out_offset = require!(out out_offset);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        let result = store.writer()?.consumer_offset(group, topic, queue_id)?;
        out_offset.set(result.map_or(-1, |offset| offset.to_i64()));
        Ok(())
    })
}

/// Sets the queue offset at which a group resumes. Use it if your program reads queues itself. If
/// the offset is before that of the group, the messages from there on are redelivered to its
/// consumers.
///
/// The offset is durable within `flush_consumer_offset_interval_ms`, or after
/// `cairn_store_persist_offsets`.
///
/// Jobs that retention has moved count as the beginning of their queue. A group that begins there
/// or goes back there gets those that another group has not finished, and a later offset skips
/// them. If the queue is empty, 0 is its beginning, and `cairnlog groups --reset-to last` skips
/// them.
///
/// `offset` is the queue offset, at least 0. Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` if the offset
/// is after the end of the queue.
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
        let offset = arguments::queue_offset(offset, "offset")?;
        let _inside = store.fence.enter_write()?;
        store.writer()?.commit_offset(group, topic, queue_id, offset)
    })
}

/// Makes the offsets of all groups and the list of topics durable now.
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

/// Forgets a group. If a group with this name joins later, it is new. An unknown group is no error.
///
/// Its dead letters stay. In a job queue, its unfinished jobs wait for the next group, unless
/// another group of their topic has got them. In other stores, its retries are deleted.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the group has consumers.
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
        store.writer()?.delete_group(group).map(drop)
    })
}

/// Takes a topic away from a group. The group forgets its positions, filters and pause there, and
/// loses its retries of the topic. Its dead letters stay. For a later consumer of the group, the
/// topic is new.
///
/// In a job queue, its unfinished jobs wait for the next group, unless another group of the topic
/// has got them.
///
/// `*out_found` says whether the group had the topic. The pointer can be NULL. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT` if a consumer of the group subscribes to the topic.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_unsubscribe(
    store: *mut cairn_store,
    group: cairn_str,
    topic: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.unsubscribe(group, topic)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Rolls a transaction back: consumers never get its message.
///
/// `half_offset` is the physical offset of its half message. Gives
/// `CAIRN_STATUS_NO_SUCH_TRANSACTION` if no open transaction has its half message there.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_rollback_transaction(
    store: *mut cairn_store,
    half_offset: i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let half_offset = arguments::physical_offset(half_offset, "half_offset")?;
        let _inside = store.fence.enter_write()?;
        store.writer()?.rollback_transaction(half_offset)
    })
}

/// Deletes log files that are older than `file_reserved_time_hours`, and the oldest ones while the
/// log is larger than `max_total_bytes`. It does this at any hour, also without `retention_enable`.
/// The queues then begin later.
///
/// An age applies if you have named one. With `retention_enable` and without a size, it is 72 hours
/// by default. The call fails if the options have no rule at all.
///
/// First syncs the log. Only whole files are deleted, the oldest first. The newest file stays, and
/// so do files with messages that are not yet dispatched. Messages that you have read stay valid.
/// If a file cannot be deleted, the call fails, and this file and all after it stay.
///
/// With the `retention_rule` `jobs`, which the preset `jobs` chooses, age and size do not count.
/// The call then deletes the files whose jobs are finished, and moves the messages that are still
/// needed. If only `when_full` has chosen that rule, it does so only if their room is needed.
///
/// The documentation of the option `retention_rule` says how messages move. With that rule, a log
/// that is larger than `max_total_bytes` loses no job. A master keeps the files that a slave has
/// not copied, for up to an hour after the slave has disconnected. A slave deletes a file after its
/// master has.
///
/// `*out_files` is the number of deleted log files. `*out_bytes` is the size of the deleted log
/// files, in bytes. The pointers can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_remove_expired(
    store: *mut cairn_store,
    out_files: *mut u64,
    out_bytes: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_files = optional!(out out_files);
        let out_bytes = optional!(out out_bytes);
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.remove_expired()?;
        out_files.inspect(|out| out.set(result.files));
        out_bytes.inspect(|out| out.set(result.bytes));
        Ok(())
    })
}

/// Deletes the log files whose messages all groups have consumed. A file stays if it has a message
/// of a topic that no group consumes. Otherwise like `cairn_store_remove_expired`.
///
/// `*out_files` is the number of deleted log files. `*out_bytes` is the size of the deleted log
/// files, in bytes. The pointers can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_remove_consumed(
    store: *mut cairn_store,
    out_files: *mut u64,
    out_bytes: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_files = optional!(out out_files);
        let out_bytes = optional!(out out_bytes);
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.remove_consumed()?;
        out_files.inspect(|out| out.set(result.files));
        out_bytes.inspect(|out| out.set(result.bytes));
        Ok(())
    })
}

/// Tells why new messages do not get into the queues or the key index. No message is lost: the
/// store tries again every second.
///
/// Gives an error with the status `DISPATCH_BLOCKED`, or `CAIRN_STATUS_OK` if they do.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_check_dispatch(
    store: *const cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        store.writer()?.dispatch_error().map_or(Ok(()), Err)
    })
}
