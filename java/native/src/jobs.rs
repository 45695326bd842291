//! The native methods that count jobs, find their states, and withdraw them.

use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::jboolean;

use crate::boundary::Outcome;
use crate::handle::StoreHandle;
use crate::values::{byte_array, text};

pub(crate) fn store_backlog<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    topic: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let (group, topic) = (text(env, &group)?, text(env, &topic)?);
    let backlog = store.writer()?.backlog(&group, &topic)?;
    byte_array(env, |writer| {
        writer.u64(backlog.ready).u64(backlog.running).u64(backlog.scheduled).u64(backlog.dead);
    })
}

pub(crate) fn store_backlogs_to_prometheus<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    name: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let lines = store.get()?.backlogs_to_prometheus(&text(env, &name)?)?;
    Ok(env.byte_array_from_slice(lines.as_bytes())?)
}

pub(crate) fn store_job_state<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let (group, id) = (text(env, &group)?, text(env, &id)?);
    let state = store.writer()?.job_state(&group, &id)?;
    Ok(env.byte_array_from_slice(state.name().to_ascii_uppercase().as_bytes())?)
}

pub(crate) fn store_retry_dead_letter<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<jboolean> {
    let (group, id) = (text(env, &group)?, text(env, &id)?);
    Ok(store.writer()?.retry_dead_letter(&group, &id)?)
}

pub(crate) fn store_delete_dead_letter<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<jboolean> {
    let (group, id) = (text(env, &group)?, text(env, &id)?);
    Ok(store.writer()?.delete_dead_letter(&group, &id)?)
}

pub(crate) fn store_purge_topic<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
) -> Outcome<()> {
    let topic = text(env, &topic)?;
    Ok(store.writer()?.purge_topic(&topic)?)
}

pub(crate) fn store_delete_topic<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    topic: JByteArray<'local>,
) -> Outcome<jboolean> {
    let topic = text(env, &topic)?;
    Ok(store.writer()?.delete_topic(&topic)?)
}
