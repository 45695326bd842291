//! The native methods of a store that take texts and numbers.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jint, jlong};

use super::*;
use crate::boundary::write_optional_error;
use crate::interrupts::answered;
use crate::results::{
    write_backlog, write_follower_info, write_group_progress, write_job_info, write_job_page,
    write_removed_files, write_series_info, write_store_stats, write_worker_info,
};
use crate::values::{self, byte_array, text};

pub(super) const CALLS: &[Entry] = &[
    native! { store_create_topic(store: StoreHandle, topic: jbyte[], queue_count: jint) },
    native! { store_create_priority_topic(store: StoreHandle, topic: jbyte[], priorities: jint) },
    native! { store_topics(store: StoreHandle) -> jbyte[] },
    native! { store_queues_of(store: StoreHandle, topic: jbyte[]) -> jbyte[] },
    native! {
        store_next_queue_offset(store: StoreHandle, topic: jbyte[], queue_id: jint) -> jbyte[]
    },
    native! { store_purge_topic(store: StoreHandle, topic: jbyte[]) },
    native! { store_delete_topic(store: StoreHandle, topic: jbyte[]) -> jbyte[] },
    native! { store_backlog(store: StoreHandle, group: jbyte[], topic: jbyte[]) -> jbyte[] },
    native! { store_job_state(store: StoreHandle, group: jbyte[], id: jbyte[]) -> jbyte[] },
    native! {
        store_job_page(
            store: StoreHandle, group: jbyte[], topic: jbyte[], state: jbyte[], cursor: jbyte[],
            limit: jint) -> jbyte[]
    },
    native! {
        store_job_page_with_key(
            store: StoreHandle, group: jbyte[], topic: jbyte[], state: jbyte[], key: jbyte[],
            cursor: jbyte[], limit: jint) -> jbyte[]
    },
    native! { store_job(store: StoreHandle, group: jbyte[], id: jbyte[]) -> jbyte[] },
    native! { store_series(store: StoreHandle, topic: jbyte[]) -> jbyte[] },
    native! { store_workers(store: StoreHandle, group: jbyte[]) -> jbyte[] },
    native! { store_pause(store: StoreHandle, group: jbyte[], topic: jbyte[]) },
    native! { store_resume(store: StoreHandle, group: jbyte[], topic: jbyte[]) },
    native! { store_run_now(store: StoreHandle, group: jbyte[], id: jbyte[]) -> jbyte[] },
    native! { store_run_series_now(store: StoreHandle, topic: jbyte[], key: jbyte[]) -> jbyte[] },
    native! { store_skip_run(store: StoreHandle, id: jbyte[]) -> jbyte[] },
    native! {
        store_retry_jobs(
            store: StoreHandle, group: jbyte[], topic: jbyte[], state: jbyte[]) -> jbyte[]
    },
    native! {
        store_retry_jobs_with_key(
            store: StoreHandle, group: jbyte[], topic: jbyte[], state: jbyte[], key: jbyte[]) ->
            jbyte[]
    },
    native! {
        store_delete_jobs(
            store: StoreHandle, group: jbyte[], topic: jbyte[], state: jbyte[]) -> jbyte[]
    },
    native! {
        store_delete_jobs_with_key(
            store: StoreHandle, group: jbyte[], topic: jbyte[], state: jbyte[], key: jbyte[]) ->
            jbyte[]
    },
    native! { store_cancel_job(store: StoreHandle, id: jbyte[]) -> jbyte[] },
    native! { store_cancel(store: StoreHandle, topic: jbyte[], key: jbyte[]) -> jbyte[] },
    native! { store_cancel_ready(store: StoreHandle, topic: jbyte[], key: jbyte[]) -> jbyte[] },
    native! { store_retry_dead_letters(store: StoreHandle, group: jbyte[]) -> jbyte[] },
    native! { store_retry_dead_letter(store: StoreHandle, group: jbyte[], id: jbyte[]) -> jbyte[] },
    native! {
        store_delete_dead_letter(store: StoreHandle, group: jbyte[], id: jbyte[]) -> jbyte[]
    },
    native! { store_groups(store: StoreHandle) -> jbyte[] },
    native! { store_group_progress(store: StoreHandle, group: jbyte[]) -> jbyte[] },
    native! {
        store_consumer_offset(
            store: StoreHandle, group: jbyte[], topic: jbyte[], queue_id: jint) -> jbyte[]
    },
    native! {
        store_commit_offset(
            store: StoreHandle, group: jbyte[], topic: jbyte[], queue_id: jint, offset: jlong)
    },
    native! { store_persist_offsets(store: StoreHandle) },
    native! { store_delete_group(store: StoreHandle, group: jbyte[]) -> jbyte[] },
    native! { store_unsubscribe(store: StoreHandle, group: jbyte[], topic: jbyte[]) -> jbyte[] },
    native! { store_followers(store: StoreHandle) -> jbyte[] },
    native! { store_delete_follower(store: StoreHandle, name: jbyte[]) -> jbyte[] },
    native! { store_rollback_transaction(store: StoreHandle, half_offset: jlong) },
    native! { store_open_transactions(store: StoreHandle) -> jbyte[] },
    native! { store_remove_expired(store: StoreHandle) -> jbyte[] },
    native! { store_remove_consumed(store: StoreHandle) -> jbyte[] },
    native! { store_remove_before(store: StoreHandle, offset: jlong) -> jbyte[] },
    native! { store_stats(store: StoreHandle) -> jbyte[] },
    native! { store_dispatched_offset(store: StoreHandle) -> jbyte[] },
    native! { store_dispatch_error(store: StoreHandle) -> jbyte[] },
    native! { store_failure(store: StoreHandle) -> jbyte[] },
];

fn store_create_topic<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_count: jint,
) -> Outcome<()> {
    let topic = text(env, &topic)?;
    let queue_count = u32::try_from(queue_count).unwrap_or(0);
    let store = store.writer()?;
    Ok(store.create_topic(&topic, queue_count)?)
}

fn store_create_priority_topic<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    priorities: jint,
) -> Outcome<()> {
    let topic = text(env, &topic)?;
    let priorities = u32::try_from(priorities).unwrap_or(0);
    let store = store.writer()?;
    Ok(store.create_priority_topic(&topic, priorities)?)
}

fn store_topics<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.get()?;
    let result = store.topics()?;
    byte_array(env, |writer| {
        writer.list(&result, |writer, one| {
            writer.text(one);
        });
    })
}

fn store_queues_of<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let store = store.get()?;
    let result = store.queues_of(&topic)?;
    byte_array(env, |writer| {
        writer.list(&result, |writer, one| {
            writer.i32(*one);
        });
    })
}

fn store_next_queue_offset<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let store = store.writer()?;
    let result = answered(|| store.next_queue_offset(&topic, queue_id))?;
    byte_array(env, |writer| {
        writer.i64(result.to_i64());
    })
}

fn store_purge_topic<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
) -> Outcome<()> {
    let topic = text(env, &topic)?;
    let store = store.writer()?;
    Ok(store.purge_topic(&topic)?)
}

fn store_delete_topic<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let store = store.writer()?;
    let result = store.delete_topic(&topic)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_backlog<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let store = store.get()?;
    let result = store.backlog(&group, &topic)?;
    byte_array(env, |writer| {
        write_backlog(writer, &result);
    })
}

fn store_job_state<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let id = text(env, &id)?;
    let store = store.writer()?;
    let result = store.job_state(&group, &id)?;
    byte_array(env, |writer| {
        writer.text(&result.name().to_ascii_uppercase());
    })
}

#[allow(clippy::too_many_arguments, reason = "they are those of Java")]
fn store_job_page<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    state: JByteArray<'local>,
    cursor: JByteArray<'local>,
    limit: jint,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let state = text(env, &state)?.parse()?;
    let cursor = values::optional_text(env, &cursor)?;
    let limit = u32::try_from(limit).unwrap_or(0);
    let store = store.get()?;
    let result = store.job_page(&group, &topic, state, cursor.as_deref(), limit)?;
    byte_array(env, |writer| {
        write_job_page(writer, &result);
    })
}

#[allow(clippy::too_many_arguments, reason = "they are those of Java")]
fn store_job_page_with_key<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    state: JByteArray<'local>,
    key: JByteArray<'local>,
    cursor: JByteArray<'local>,
    limit: jint,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let state = text(env, &state)?.parse()?;
    let key = text(env, &key)?;
    let cursor = values::optional_text(env, &cursor)?;
    let limit = u32::try_from(limit).unwrap_or(0);
    let store = store.get()?;
    let result = store.job_page_with_key(&group, &topic, state, &key, cursor.as_deref(), limit)?;
    byte_array(env, |writer| {
        write_job_page(writer, &result);
    })
}

fn store_job<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let id = text(env, &id)?;
    let store = store.get()?;
    let result = store.job(&group, &id)?;
    byte_array(env, |writer| {
        writer.list(result.as_slice(), write_job_info);
    })
}

fn store_series<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = values::optional_text(env, &topic)?;
    let store = store.get()?;
    let result = store.series(topic.as_deref())?;
    byte_array(env, |writer| {
        writer.list(&result, write_series_info);
    })
}

fn store_workers<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let store = store.get()?;
    let result = store.workers(&group)?;
    byte_array(env, |writer| {
        writer.list(&result, write_worker_info);
    })
}

fn store_pause<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
) -> Outcome<()> {
    let group = text(env, &group)?;
    let topic = values::optional_text(env, &topic)?;
    let store = store.writer()?;
    Ok(store.pause(&group, topic.as_deref())?)
}

fn store_resume<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
) -> Outcome<()> {
    let group = text(env, &group)?;
    let topic = values::optional_text(env, &topic)?;
    let store = store.writer()?;
    Ok(store.resume(&group, topic.as_deref())?)
}

fn store_run_now<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let id = text(env, &id)?;
    let store = store.writer()?;
    let result = store.run_now(&group, &id)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_run_series_now<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    key: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let key = text(env, &key)?;
    let store = store.writer()?;
    let result = store.run_series_now(&topic, &key)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_skip_run<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let id = text(env, &id)?;
    let store = store.writer()?;
    let result = store.skip_run(&id)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_retry_jobs<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    state: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let state = text(env, &state)?.parse()?;
    let store = store.writer()?;
    let result = store.retry_jobs(&group, &topic, state)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_retry_jobs_with_key<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    state: JByteArray<'local>,
    key: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let state = text(env, &state)?.parse()?;
    let key = text(env, &key)?;
    let store = store.writer()?;
    let result = store.retry_jobs_with_key(&group, &topic, state, &key)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_delete_jobs<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    state: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let state = text(env, &state)?.parse()?;
    let store = store.writer()?;
    let result = store.delete_jobs(&group, &topic, state)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_delete_jobs_with_key<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    state: JByteArray<'local>,
    key: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let state = text(env, &state)?.parse()?;
    let key = text(env, &key)?;
    let store = store.writer()?;
    let result = store.delete_jobs_with_key(&group, &topic, state, &key)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_cancel_job<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let id = text(env, &id)?;
    let store = store.writer()?;
    let result = store.cancel_job(&id)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_cancel<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    key: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let key = text(env, &key)?;
    let store = store.writer()?;
    let result = store.cancel(&topic, &key)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_cancel_ready<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
    key: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let topic = text(env, &topic)?;
    let key = text(env, &key)?;
    let store = store.writer()?;
    let result = store.cancel_ready(&topic, &key)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_retry_dead_letters<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let store = store.writer()?;
    let result = store.retry_dead_letters(&group)?;
    byte_array(env, |writer| {
        writer.u64(result);
    })
}

fn store_retry_dead_letter<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let id = text(env, &id)?;
    let store = store.writer()?;
    let result = store.retry_dead_letter(&group, &id)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_delete_dead_letter<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let id = text(env, &id)?;
    let store = store.writer()?;
    let result = store.delete_dead_letter(&group, &id)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_groups<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = store.groups()?;
    byte_array(env, |writer| {
        writer.list(&result, |writer, one| {
            writer.text(one);
        });
    })
}

fn store_group_progress<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let store = store.writer()?;
    let result = store.group_progress(&group)?;
    byte_array(env, |writer| {
        writer.list(&result, write_group_progress);
    })
}

fn store_consumer_offset<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    queue_id: jint,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let store = store.writer()?;
    let result = store.consumer_offset(&group, &topic, queue_id)?;
    byte_array(env, |writer| {
        writer.i64(result.map_or(-1, |offset| offset.to_i64()));
    })
}

fn store_commit_offset<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
    queue_id: jint,
    offset: jlong,
) -> Outcome<()> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let offset = values::queue_offset(offset)?;
    let store = store.writer()?;
    Ok(store.commit_offset(&group, &topic, queue_id, offset)?)
}

fn store_persist_offsets<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<()> {
    let store = store.writer()?;
    Ok(store.persist_offsets()?)
}

fn store_delete_group<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let store = store.writer()?;
    let result = store.delete_group(&group)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_unsubscribe<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let group = text(env, &group)?;
    let topic = text(env, &topic)?;
    let store = store.writer()?;
    let result = store.unsubscribe(&group, &topic)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_followers<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.get()?;
    let result = store.followers()?;
    byte_array(env, |writer| {
        writer.list(&result, write_follower_info);
    })
}

fn store_delete_follower<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    name: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let name = text(env, &name)?;
    let store = store.get()?;
    let result = store.delete_follower(&name)?;
    byte_array(env, |writer| {
        writer.flag(result);
    })
}

fn store_rollback_transaction<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    half_offset: jlong,
) -> Outcome<()> {
    let half_offset = values::physical_offset(half_offset)?;
    let store = store.writer()?;
    Ok(store.rollback_transaction(half_offset)?)
}

fn store_open_transactions<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = store.open_transactions()?;
    byte_array(env, |writer| {
        writer.list(&result, |writer, one| {
            writer.i64(one.to_i64());
        });
    })
}

fn store_remove_expired<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = store.remove_expired()?;
    byte_array(env, |writer| {
        write_removed_files(writer, &result);
    })
}

fn store_remove_consumed<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = store.remove_consumed()?;
    byte_array(env, |writer| {
        write_removed_files(writer, &result);
    })
}

fn store_remove_before<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    offset: jlong,
) -> Outcome<JByteArray<'local>> {
    let offset = values::physical_offset(offset)?;
    let store = store.writer()?;
    let result = store.remove_before(offset)?;
    byte_array(env, |writer| {
        write_removed_files(writer, &result);
    })
}

fn store_stats<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = answered(|| store.stats())?;
    byte_array(env, |writer| {
        write_store_stats(writer, &result);
    })
}

fn store_dispatched_offset<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = answered(|| store.dispatched_offset())?;
    byte_array(env, |writer| {
        writer.i64(result.to_i64());
    })
}

fn store_dispatch_error<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = answered(|| store.dispatch_error())?;
    byte_array(env, |writer| {
        write_optional_error(writer, result.as_ref());
    })
}

fn store_failure<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
) -> Outcome<JByteArray<'local>> {
    let store = store.writer()?;
    let result = answered(|| store.failure())?;
    byte_array(env, |writer| {
        write_optional_error(writer, result.as_ref());
    })
}
