//! The native methods of transactions.

use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jint, jlong};

use crate::boundary::Outcome;
use crate::handle::{ScratchAddress, StoreHandle};
use crate::message_frame::UseTopic;
use crate::outcome::write_append_result;
use crate::store::append_with;
use crate::values::{byte_array, physical_offset};

pub(crate) fn store_begin_transaction<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    scratch: ScratchAddress,
    length: jint,
    capacity: jint,
) -> Outcome<()> {
    let store = store.writer()?;
    append_with(scratch, length, capacity, UseTopic::Yes, |message| {
        store.begin_transaction(message).map(|transaction| transaction.half())
    })
}

pub(crate) fn store_commit_transaction<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    half: jlong,
) -> Outcome<JByteArray<'local>> {
    let placed = store.writer()?.commit_transaction(physical_offset(half)?)?;
    byte_array(env, |writer| write_append_result(writer, &placed))
}
