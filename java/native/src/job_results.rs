//! The native methods that store the results of jobs, and wait for them.

use cairnlog::PolledResult;
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jboolean, jint};

use crate::boundary::Outcome;
use crate::handle::{Handle, StoreHandle};
use crate::reading::BatchHandle;
use crate::values::{byte_array, text};
use crate::waits::Wait;

pub(crate) fn batch_acknowledge_with_result<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    batch: BatchHandle,
    index: jint,
    result: JByteArray<'local>,
) -> Outcome<jboolean> {
    let result = env.convert_byte_array(&result)?;
    Ok(batch.get()?.delivery(index)?.acknowledge_with_result(&result)?)
}

/// Writes the handle of a wait for an unfinished job. For a finished one it writes 0, whether the
/// job has a result, and its bytes.
pub(crate) fn store_poll_result<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    group: JByteArray<'local>,
    id: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let polled = store.writer()?.poll_result(&text(env, &group)?, &text(env, &id)?)?;
    byte_array(env, |writer| {
        match polled {
            PolledResult::Unfinished(wait) => {
                let due = wait.due();
                writer.i64(Handle::give(Wait::for_change(wait, Some(due))))
            }
            PolledResult::Finished(result) => {
                writer.i64(0).flag(result.is_some()).bytes(&result.unwrap_or_default())
            }
        };
    })
}
