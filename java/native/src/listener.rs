//! The native methods of the loop of a listener.

use cairnlog::bindings::ListenerLoop;
use cairnlog::{ConsumeStatus, PushOptions};
use jni::Env;
use jni::objects::{JByteArray, JClass, JLongArray};
use jni::sys::{jboolean, jint, jlong};

use crate::boundary::Outcome;
use crate::groups::read_options;
use crate::handle::{Handle, StoreHandle};
use crate::reading::Given;
use crate::results::write_listener_state;
use crate::values::{byte_array, exception, long_array};

pub(crate) type ListenerHandle = Handle<ListenerLoop>;

/// In the order of `io.cairnlog.ConsumeStatus`.
const STATUSES: [ConsumeStatus; 3] =
    [ConsumeStatus::Success, ConsumeStatus::RetryLater, ConsumeStatus::GiveBack];

pub(crate) fn listener_open<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    threads: jint,
    max_batch: jint,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    let (group, options) = read_options(&request)?;
    let [threads, max_batch] = [threads, max_batch].map(|it| usize::try_from(it).unwrap_or(0));
    let push = PushOptions { threads, max_batch };
    Ok(Handle::give(store.writer()?.listener_loop(group, options, push)?))
}

/// Null if the thread must end.
pub(crate) fn listener_next<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    listener: ListenerHandle,
    thread: jint,
) -> Outcome<JByteArray<'local>> {
    match listener.get()?.next(thread as usize)? {
        Some(deliveries) => Given::handed_out(deliveries.to_vec()).give(env),
        None => Ok(JByteArray::null()),
    }
}

pub(crate) fn listener_status_after<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    listener: ListenerHandle,
    thread: jint,
    failure: JByteArray<'local>,
    may_be_stop: jboolean,
) -> Outcome<jint> {
    let (causes, traceback) = exception(env, &failure)?;
    let status = listener.get()?.status_after(thread as usize, (&causes, &traceback), may_be_stop);
    Ok((0..).zip(STATUSES).find(|(_, known)| *known == status).map_or(1, |(number, _)| number))
}

pub(crate) fn listener_finish<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    listener: ListenerHandle,
    thread: jint,
    status: jint,
) -> Outcome<()> {
    let status = STATUSES.get(status as usize).copied().unwrap_or(ConsumeStatus::RetryLater);
    Ok(listener.get()?.finish(thread as usize, status)?)
}

/// Returns the numbers of the thread and of its call. Null if there will be no more.
pub(crate) fn listener_next_overdue<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    listener: ListenerHandle,
) -> Outcome<JLongArray<'local>> {
    match listener.get()?.next_overdue() {
        Some(it) => long_array(env, &[it.thread as u64, it.call].map(u64::cast_signed)),
        None => Ok(JLongArray::null()),
    }
}

pub(crate) fn listener_state<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    listener: ListenerHandle,
) -> Outcome<JByteArray<'local>> {
    let state = listener.get()?.state();
    byte_array(env, |writer| write_listener_state(writer, &state))
}
