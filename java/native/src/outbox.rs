//! The native methods of outboxes. `io.cairnlog.SqlStatement` runs the statements.

use cairnlog::bindings::RelayStop;
use cairnlog::{Outbox, Relay, Result, Row, SqlValue, Statement};
use jni::Env;
use jni::objects::{JByteArray, JClass};
use jni::sys::jlong;
use parking_lot::Mutex;

use crate::boundary::Outcome;
use crate::handle::{Handle, StoreHandle};
use crate::message_frame::{UseTopic, with_message};
use crate::values::{byte_array, optional_text, text};
use crate::wire::{Reader, Writer};

pub(crate) type OutboxHandle = Handle<Outbox>;
pub(crate) type RelayHandle = Handle<Mutex<Relay>>;
pub(crate) type RelayStopHandle = Handle<RelayStop>;

fn write_statement(writer: &mut Writer, statement: &Statement) {
    writer.text(&statement.sql).list(&statement.parameters, |writer, value| {
        match value {
            SqlValue::Integer(number) => writer.i32(0).i64(*number),
            SqlValue::Text(text) => writer.i32(1).text(text),
            SqlValue::Bytes(bytes) => writer.i32(2).bytes(bytes),
            SqlValue::Null => writer.i32(1).optional_text(None),
        };
    });
}

/// Each row begins with the number of its columns. 0 ends the rows.
fn read_rows(bytes: &[u8]) -> Result<Vec<Row>> {
    let mut reader = Reader::new(bytes);
    let mut rows = Vec::new();
    while let columns @ 1.. = reader.length()? {
        let row = (0..columns).map(|_| Ok(SqlValue::Bytes(reader.bytes()?.to_vec())));
        rows.push(row.collect::<Result<_>>()?);
    }
    reader.finish().map(|()| rows)
}

pub(crate) fn outbox_new<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    dialect: JByteArray<'local>,
    table: JByteArray<'local>,
) -> Outcome<jlong> {
    Ok(Handle::give(Outbox::new(text(env, &dialect)?.parse()?, &text(env, &table)?)?))
}

pub(crate) fn outbox_schema<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    outbox: OutboxHandle,
) -> Outcome<JByteArray<'local>> {
    let schema = outbox.get()?.schema();
    byte_array(env, |writer| writer.list(&schema, write_statement))
}

pub(crate) fn outbox_insert<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    outbox: OutboxHandle,
    store: StoreHandle,
    message: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let outbox = outbox.get()?;
    let store = store.writer()?;
    let request = env.convert_byte_array(message)?;
    let (id, statement) = with_message(&request, UseTopic::Yes, |it| outbox.insert(store, it))?;
    byte_array(env, |writer| write_statement(writer.text(&id), &statement))
}

pub(crate) fn outbox_check<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    message: JByteArray<'local>,
) -> Outcome<()> {
    let store = store.writer()?;
    let request = env.convert_byte_array(message)?;
    with_message(&request, UseTopic::Yes, |it| Outbox::check(store, it))?;
    Ok(())
}

pub(crate) fn outbox_metrics_query<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    outbox: OutboxHandle,
) -> Outcome<JByteArray<'local>> {
    let query = outbox.get()?.metrics_query();
    byte_array(env, |writer| write_statement(writer, &query))
}

/// Returns the three numbers, and with a `store` their text for Prometheus.
pub(crate) fn outbox_metrics<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    rows: JByteArray<'local>,
    store: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let metrics = Outbox::metrics(&read_rows(&env.convert_byte_array(rows)?)?)?;
    let lines = optional_text(env, &store)?.map(|store| metrics.to_prometheus(&store));
    byte_array(env, |writer| {
        writer.optional_text(lines.as_deref());
        writer.u64(metrics.waiting).u64(metrics.refused).u64(metrics.oldest_age.as_millis() as u64);
    })
}

pub(crate) fn relay_new<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    outbox: OutboxHandle,
) -> Outcome<jlong> {
    Ok(Handle::give(Mutex::new(outbox.get()?.begin_relay())))
}

pub(crate) fn relay_new_until<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    outbox: OutboxHandle,
    stop: RelayStopHandle,
) -> Outcome<jlong> {
    Ok(Handle::give(Mutex::new(outbox.get()?.begin_relay().until(stop.get()?))))
}

/// Returns a relay, or zero if no check is needed.
pub(crate) fn relay_new_check<'local>(
    _env: &mut Env<'local>,
    _class: JClass<'local>,
    outbox: OutboxHandle,
) -> Outcome<jlong> {
    Ok(outbox.get()?.begin_check().map_or(0, |relay| Handle::give(Mutex::new(relay))))
}

pub(crate) fn relay_stop_new<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    path: JByteArray<'local>,
) -> Outcome<jlong> {
    let path = text(env, &path)?;
    Ok(Handle::give(RelayStop::new(path.as_ref(), RelayStop::SENDING, RelayStop::SYNCING)))
}

/// Takes the rows of the last statement, or null at the beginning. Returns the number of relayed
/// rows, and the next statement if there is one.
pub(crate) fn relay_advance<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    relay: RelayHandle,
    store: StoreHandle,
    rows: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let mut relay = relay.get()?.lock();
    if !rows.is_null() {
        relay.advance(store.writer()?, &read_rows(&env.convert_byte_array(rows)?)?)?;
    }
    byte_array(env, |writer| {
        writer.u64(relay.count());
        relay.statement().into_iter().for_each(|statement| write_statement(writer, statement));
    })
}
