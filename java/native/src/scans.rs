//! The native methods of a scan with options. Each call begins a new scan at an offset.

use cairnlog::{
    BorrowedMessage, CopiedRecord, Error, FirstMessage, MessageView, OnDamage, PhysicalOffset,
    Result, Scan, ScanOptions, Sink, Status,
};
use jni::Env;
use jni::objects::{JByteArray, JClass, JLongArray};
use jni::sys::{jint, jlong};

use crate::boundary::Outcome;
use crate::handle::{ScratchAddress, StoreHandle};
use crate::queues::read_filter;
use crate::reading::Given;
use crate::records::{Filling, write_with_body};
use crate::values::{long_array, physical_offset};
use crate::wire::{Reader, Writer};

/// The limits of a batch.
const MAX_BATCH_MESSAGES: usize = 256;
const MAX_BATCH_BYTES: usize = 1 << 20;
/// A call that unpacks ends at the first end of a record after so many bytes.
const UNPACKED_BYTES: usize = 64 << 10;

/// Reads what `io.cairnlog.ScanOptions.toBytes` wrote.
fn read_options(bytes: &[u8]) -> Result<ScanOptions<'_>> {
    let mut reader = Reader::new(bytes);
    let mut options = ScanOptions::new();
    options.from_offset = PhysicalOffset::from_i64(reader.i64()?);
    options.until = PhysicalOffset::from_i64(reader.i64()?);
    options.topic = reader.optional_text()?;
    options.reverse = reader.i32()? != 0;
    options.durable = reader.i32()? != 0;
    options.on_damage = if reader.i32()? != 0 { OnDamage::Skip } else { OnDamage::Fail };
    options.unpack = reader.i32()? != 0;
    if reader.i32()? != 0 {
        options.filter = Some(read_filter(&mut reader)?);
    }
    reader.finish().map(|()| options)
}

/// Continues a scan at an offset.
fn resume(
    env: &Env<'_>,
    store: &StoreHandle,
    request: &JByteArray<'_>,
    from: jlong,
) -> Outcome<Scan> {
    let request = env.convert_byte_array(request)?;
    let from = physical_offset(from)?;
    let store = store.get()?;
    let scan = store.scan_with(&read_options(&request)?.from_offset(from))?;
    // Only for a new scan, 0 means the oldest message. This call fails if messages were removed.
    if scan.offset() != from && !scan.is_reverse() {
        store.scan(from)?;
    }
    Ok(scan)
}

/// Returns the physical offset at which a scan begins.
pub(crate) fn store_scan_start<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    Ok(store.get()?.scan_with(&read_options(&request)?)?.offset().to_i64())
}

/// Copies the next records to scratch memory. Returns the two borders of each range that it has
/// skipped before them, or null if there is none.
#[expect(clippy::too_many_arguments, reason = "a call of Java passes them one by one")]
pub(crate) fn store_scan_records<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
    mut scratch: ScratchAddress,
    capacity: jint,
    takes_large: bool,
) -> Outcome<JLongArray<'local>> {
    let mut scan = resume(env, &store, &request, from)?;
    let mut filling = Filling::new(scratch.bytes(capacity)?, takes_large)?;
    let mut refused = None;
    let mut copy = |message: BorrowedMessage<'_>| {
        let fits = filling.put(message.record(), message.place());
        refused = (!fits).then(|| message.to_view());
        fits
    };
    let read = scan.read_ahead(FirstMessage::Search, MAX_BATCH_BYTES, Sink::Function(&mut copy));
    let next = read.map(|_| refused.map_or(scan.offset(), |it| scan.offset_before(&it)));
    if scan.skipped().is_empty() {
        filling.finish(next?.to_i64());
        return Ok(JLongArray::null());
    }
    // An error after a skipped range is left to the next call.
    filling.finish(next.unwrap_or_else(|_| scan.offset()).to_i64());
    let borders = scan.skipped().iter().flat_map(|range| [range.start, range.end]);
    long_array(env, &borders.map(PhysicalOffset::to_i64).collect::<Vec<_>>())
}

/// Reads the next messages as a batch. It stops before an error, and skips no damage.
pub(crate) fn store_scan_batch<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
) -> Outcome<JByteArray<'local>> {
    let mut scan = resume(env, &store, &request, from)?;
    let mut messages = Vec::new();
    let sink = Sink::Views { views: &mut messages, max: MAX_BATCH_MESSAGES };
    scan.read_ahead(FirstMessage::AlreadyRead, MAX_BATCH_BYTES, sink)?;
    Given::followed(messages, scan.offset().to_i64()).give(env)
}

/// Returns the next records of a scan that unpacks. It takes a pack whole, because the next call
/// cannot begin inside one.
///
/// After the records come the two borders of each range that it has skipped before them, the offset
/// at which to continue, and the size of the records.
pub(crate) fn store_scan_unpacked<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
) -> Outcome<JByteArray<'local>> {
    let mut scan = resume(env, &store, &request, from)?;
    let mut writer = Writer::with_capacity(2 * UNPACKED_BYTES);
    let mut copy = |message: BorrowedMessage<'_>| {
        write_with_body(&mut writer, message.record(), message.place());
        true
    };
    let read = scan.read_ahead(FirstMessage::Search, UNPACKED_BYTES, Sink::Function(&mut copy));
    // An error after a skipped range is left to the next call.
    if scan.skipped().is_empty() {
        read?;
    }
    let size = writer.as_slice().len();
    for range in scan.skipped() {
        writer.i64(range.start.to_i64()).i64(range.end.to_i64());
    }
    writer.i64(scan.offset().to_i64()).count(size);
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}

/// Returns the records of the messages in a record, or null if there is nothing to unpack.
pub(crate) fn unpack_record<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    record: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let copy = CopiedRecord::new(&env.convert_byte_array(&record)?);
    let copy = copy.ok_or_else(|| Error::new(Status::NotARecord, "the bytes are no record"))?;
    let Some(messages) = MessageView::unpack_record(&copy.record())? else {
        return Ok(JByteArray::null());
    };
    let mut writer = Writer::with_capacity(UNPACKED_BYTES);
    for message in &messages {
        write_with_body(&mut writer, message.record(), message.place());
    }
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}
