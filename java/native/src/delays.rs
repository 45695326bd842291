//! The native methods for the messages that wait for their time.

use cairnlog::{DelayQuery, Schedule};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::jint;

use crate::boundary::Outcome;
use crate::handle::{ScratchAddress, StoreHandle};
use crate::message_frame::UseTopic;
use crate::reading::Given;
use crate::store::append_with;
use crate::values::{limit, text};
use crate::wire::Reader;

pub(crate) fn store_delays<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let request = env.convert_byte_array(&request)?;
    let mut reader = Reader::new(&request);
    let query = DelayQuery {
        topic: reader.optional_text()?,
        key: reader.optional_text()?,
        limit: limit(reader.i32()?, "the limit of delays is negative")?,
    };
    reader.finish()?;
    let found = store.get()?.delays(&query)?;
    let messages = found.first.iter().map(|delay| delay.message.clone()).collect();
    Given::looked_up(messages).give_with(env, |writer| {
        writer.u64(found.count);
        for delay in &found.first {
            writer.i64(delay.deliver_at_ms).text(&delay.topic).i32(delay.queue_id);
            writer.optional_text(delay.every.as_deref());
        }
    })
}

#[expect(clippy::too_many_arguments, reason = "each is an argument of the native method")]
pub(crate) fn store_every<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
    schedule: JByteArray<'local>,
    zone: JByteArray<'local>,
    key: JByteArray<'local>,
) -> Outcome<()> {
    let schedule = text(env, &schedule)?;
    let key = text(env, &key)?;
    let schedule = Schedule::from(&*schedule).with_local_zone(&text(env, &zone)?);
    let store = store.writer()?;
    append_with(scratch, length, capacity, UseTopic::Yes, |message| {
        store.every(schedule, &key, message)
    })
}
