//! The native methods of consumer groups.

use std::sync::Arc;
use std::time::Duration;

use cairnlog::{Consumer, ConsumerOptions, Delivery, Error, Polled, Result, Status};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::{jboolean, jint, jlong};

use crate::boundary::Outcome;
use crate::handle::{ConsumerHandle, Handle, StoreHandle};
use crate::interrupts::answered;
use crate::queues::read_filter;
use crate::reading::Given;
use crate::values::{byte_array, limit, milliseconds, queue_offset, text};
use crate::waits::Wait;
use crate::wire::Reader;

pub(crate) fn not_negative(value: i64, what: &'static str) -> Result<u64> {
    u64::try_from(value)
        .map_err(|_| Error::new(Status::InvalidArgument, what).expected("at least 0", value))
}

/// Reads a group and the options of its consumer, which `io.cairnlog.ConsumerOptions.toBytes`
/// wrote.
pub(crate) fn read_options(bytes: &[u8]) -> Result<(&str, ConsumerOptions)> {
    let mut reader = Reader::new(bytes);
    let group = reader.text()?;
    let mut options = ConsumerOptions::default();
    for _ in 0..reader.length()? {
        let topic = reader.text()?;
        options = options.subscribe(topic, read_filter(&mut reader)?);
    }
    for _ in 0..reader.length()? {
        options.set(reader.text()?, reader.text()?)?;
    }
    reader.finish()?;
    Ok((group, options))
}

pub(crate) fn consumer_open<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    let (group, options) = read_options(&request)?;
    Ok(Handle::give(Arc::new(store.writer()?.consumer(group, options)?)))
}

fn poll_limit(max_messages: jint) -> Result<usize> {
    let max_messages = limit(max_messages, "max of a poll is negative")?;
    if max_messages == 0 {
        return Err(
            Error::new(Status::InvalidArgument, "max of a poll is 0").expected("at least 1", 0)
        );
    }
    Ok(max_messages)
}

fn poll(consumer: &Consumer, max_messages: jint, wait: Duration) -> Result<Vec<Delivery>> {
    let deliveries = consumer.poll(poll_limit(max_messages)?, wait)?;
    if deliveries.is_empty() && consumer.is_at_end() {
        let what = if consumer.is_closed() { "consumer" } else { "store" };
        return Err(Error::new(Status::StoreClosed, format!("the {what} was closed")));
    }
    Ok(deliveries)
}

/// Returns the messages that the consumer received, or null if there are none.
pub(crate) fn consumer_poll<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    consumer: ConsumerHandle,
    max_messages: jint,
    limit_ms: jlong,
) -> Outcome<JByteArray<'local>> {
    let deliveries = poll(consumer.get()?, max_messages, milliseconds(limit_ms))?;
    if deliveries.is_empty() {
        return Ok(JByteArray::null());
    }
    Given::handed_out(deliveries).give(env)
}

/// Returns the messages that the consumer received. If there are none, writes 0 in place of the
/// handle of their batch, and then the handle of a wait.
pub(crate) fn consumer_poll_async<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    consumer: ConsumerHandle,
    max_messages: jint,
) -> Outcome<JByteArray<'local>> {
    match consumer.get()?.poll_async(poll_limit(max_messages)?)? {
        Polled::Messages(deliveries) => Given::handed_out(deliveries).give(env),
        Polled::Nothing(wait) => byte_array(env, |writer| {
            let due = wait.due();
            writer.i64(0).i64(Handle::give(Wait::for_change(wait, due)));
        }),
    }
}

pub(crate) fn consumer_seek<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    consumer: ConsumerHandle,
    topic: JByteArray<'local>,
    queue_id: jint,
    offset: jlong,
) -> Outcome<jboolean> {
    let topic = text(env, &topic)?;
    let offset = queue_offset(offset)?;
    let consumer = consumer.get()?;
    Ok(answered(|| consumer.seek(&topic, queue_id, offset))?)
}

pub(crate) fn consumer_assigned<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    consumer: ConsumerHandle,
) -> Outcome<JByteArray<'local>> {
    let consumer = consumer.get()?;
    let assigned = answered(|| consumer.assigned())?;
    byte_array(env, |writer| {
        writer.count(assigned.len());
        for (topic, queue_id) in &assigned {
            writer.text(topic).i32(*queue_id);
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Writer;

    fn request(options: &[(&str, &str)]) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.text("billing").i32(2).text("orders").i32(1).text("a || b");
        writer.text("returns").i32(0).text("*").count(options.len());
        for (name, value) in options {
            writer.text(name).text(value);
        }
        writer.as_slice().to_vec()
    }

    #[test]
    fn every_option_arrives() {
        let bytes = request(&[("max_in_hand", "5"), ("consume_timeout_ms", "9s")]);
        let (group, options) = read_options(&bytes).unwrap();
        assert_eq!(group, "billing");
        assert!(options.subscriptions.keys().eq(["orders", "returns"]));
        assert_eq!((options.max_in_hand, options.consume_timeout_ms), (5, 9000));
        for cut in 0..bytes.len() {
            assert!(read_options(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn impossible_options_are_refused() {
        for option in [("max_in_hand", "-1"), ("no_such", "1")] {
            let error = read_options(&request(&[option])).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument);
        }
    }
}
