//! The native methods of a scan with options. Each call continues a [kept](crate::kept_scans) scan,
//! or begins a new one at its offset.

use std::ops::Range;

use cairnlog::bindings::{BorrowedMessage, CopiedRecord, ReadInto, Source, Step, Taken};
use cairnlog::{
    Error, MessageView, OnDamage, PhysicalOffset, ReadableStore, Result, Scan, ScanOptions, Status,
};
use jni::Env;
use jni::objects::{JByteArray, JClass, JLongArray};
use jni::sys::{jint, jlong};

use crate::boundary::Outcome;
use crate::handle::{ScratchAddress, StoreHandle};
use crate::queues::read_filter;
use crate::reading::Given;
use crate::records::{Filling, write_with_body};
use crate::values::{byte_array, long_array, physical_offset, set_bytes, window};
use crate::waits::{call_of, give_step};
use crate::wire::{Reader, Writer};

/// The largest window of a call that unpacks.
const UNPACKED_BYTES: usize = 64 << 10;

/// Reads what `io.cairnlog.ScanOptions.toBytes` wrote.
fn read_options(bytes: &[u8]) -> Result<ScanOptions<'_>> {
    let mut reader = Reader::new(bytes);
    let mut options = ScanOptions::new();
    options.from_offset = PhysicalOffset::from_i64(reader.i64()?);
    options.until = PhysicalOffset::from_i64(reader.i64()?);
    options.initial_offset = PhysicalOffset::from_i64(reader.i64()?);
    options.bookmark = reader.optional_text()?.map(str::parse).transpose()?;
    options.topic = reader.optional_text()?;
    options.key = reader.optional_text()?;
    options.name = reader.optional_text()?;
    options.from_time = (reader.i32()? != 0).then(|| reader.i64()).transpose()?;
    options.until_time = (reader.i32()? != 0).then(|| reader.i64()).transpose()?;
    options.reverse = reader.i32()? != 0;
    options.durable = reader.i32()? != 0;
    options.on_damage = if reader.i32()? != 0 { OnDamage::Skip } else { OnDamage::Fail };
    if let unpack @ 0.. = reader.i32()? {
        options = options.unpack(unpack != 0);
    }
    if reader.i32()? != 0 {
        options.filter = Some(read_filter(&mut reader)?);
    }
    reader.finish().map(|()| options)
}

fn was_closed() -> Error {
    Error::new(Status::StoreClosed, "the scan was closed")
}

/// Begins a scan in place of one that was at this offset, and that is `named` if it has a name.
fn reopen(
    store: &ReadableStore,
    request: &[u8],
    from: PhysicalOffset,
    named: Option<&Scan>,
) -> Result<Scan> {
    let options = read_options(request)?;
    if options.name.is_some() && named.is_none() {
        return Err(was_closed());
    }
    let scan = store.scan_with(&options.continuing(named, from))?;
    // Only for a new scan, 0 means the oldest message. This call fails if messages were removed.
    if scan.offset() != from && !scan.is_reverse() {
        store.scan(from)?;
    }
    Ok(scan)
}

/// What one call has done with a scan.
struct Progress {
    next_offset: u64,
    step: Step,
    /// The two borders of each range that it has skipped.
    skipped: Vec<i64>,
}

type Read<'a> = &'a mut dyn FnMut(&mut Scan) -> Result<Step>;

impl Progress {
    fn of(scan: &mut Scan, read: Read<'_>) -> Result<Self> {
        let skipped_before = scan.skipped().len();
        let step = read(scan);
        let borders = |range: &Range<PhysicalOffset>| [range.start.to_i64(), range.end.to_i64()];
        let skipped: Vec<_> = scan.skipped()[skipped_before..].iter().flat_map(borders).collect();
        // Java must learn of the skipped ranges first. The next call meets the error again.
        let step = step.or_else(|it| if skipped.is_empty() { Err(it) } else { Ok(Step::Pause) })?;
        Ok(Self { next_offset: scan.offset().get(), step, skipped })
    }
}

/// Lets `read` continue the scan that is at an offset.
fn continue_scan(
    env: &Env<'_>,
    store: &StoreHandle,
    request: &JByteArray<'_>,
    from: jlong,
    read: Read<'_>,
) -> Outcome<Progress> {
    let request = env.convert_byte_array(request)?;
    let from = physical_offset(from)?;
    let store = store.get()?;
    if let Some(named) = store.scans.named(&request) {
        let mut named = named.lock();
        let scan = named.as_mut().ok_or_else(was_closed)?;
        if scan.offset() != from {
            *scan = reopen(store, &request, from, Some(scan))?;
        }
        let progress = Progress::of(scan, read);
        let _ = scan.unpin();
        return Ok(progress?);
    }
    let mut scan = match store.scans.take(&request, from) {
        Some(kept) => kept,
        None => reopen(store, &request, from, None)?,
    };
    let progress = Progress::of(&mut scan, read)?;
    if !matches!(progress.step, Step::End) {
        store.scans.keep(request, scan);
    }
    Ok(progress)
}

/// Returns the physical offset at which a scan begins.
pub(crate) fn store_scan_start<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<jlong> {
    let request = env.convert_byte_array(&request)?;
    let store = store.get()?;
    let options = read_options(&request)?;
    let scan = store.scan_with(&options)?;
    let offset = scan.offset().to_i64();
    match options.name {
        Some(_) => store.scans.keep_named(request, scan),
        None => store.scans.keep(request, scan),
    }
    Ok(offset)
}

/// Saves an offset of a scan under its name.
pub(crate) fn store_scan_commit<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    offset: jlong,
) -> Outcome<()> {
    let named = store.get()?.scans.named(&env.convert_byte_array(&request)?);
    let named = named.ok_or_else(was_closed)?;
    Ok(named.lock().as_ref().ok_or_else(was_closed)?.commit_at(physical_offset(offset)?)?)
}

/// Returns the bookmark of an offset of a scan that is at `from`.
pub(crate) fn store_scan_bookmark<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
    offset: jlong,
) -> Outcome<JByteArray<'local>> {
    let offset = physical_offset(offset)?;
    let mut text = String::new();
    continue_scan(env, &store, &request, from, &mut |scan| {
        text = scan.bookmark_before(offset)?.to_string();
        Ok(Step::Pause)
    })?;
    byte_array(env, |writer| _ = writer.text(&text))
}

/// Releases the name of a scan.
pub(crate) fn store_scan_release<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
) -> Outcome<()> {
    store.get()?.scans.close_named(&env.convert_byte_array(&request)?);
    Ok(())
}

/// Copies the next records to scratch memory. Returns the two borders of each range that it has
/// skipped before them, or null if there is none.
///
/// `array` is null, or will get the records and is as large as the scratch memory. A long stretch
/// then goes directly to its place there.
#[expect(clippy::too_many_arguments, reason = "a call of Java passes them one by one")]
pub(crate) fn store_scan_records<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
    left_nanos: jlong,
    state: jint,
    window_bytes: jint,
    mut scratch: ScratchAddress,
    capacity: jint,
    takes_large: bool,
    array: JByteArray<'local>,
) -> Outcome<JLongArray<'local>> {
    let mut filling = Filling::new(scratch.bytes(capacity)?, takes_large)?;
    let mut copy_to_array =
        |index, bytes: &[u8]| !array.is_null() && set_bytes(env, &array, index, bytes).is_ok();
    let mut call = call_of(left_nanos, state);
    let Progress { next_offset, step, skipped } =
        continue_scan(env, &store, &request, from, &mut |scan| {
            filling.put_in_stretches(scan, &mut call, window(window_bytes), &mut copy_to_array)
        })?;
    let skipped = if skipped.is_empty() { JLongArray::null() } else { long_array(env, &skipped)? };
    filling.finish(next_offset, give_step(step, call));
    Ok(skipped)
}

/// Reads the next messages of a scan as a batch.
pub(crate) fn store_scan_batch<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
    window_bytes: jint,
) -> Outcome<JByteArray<'local>> {
    let mut batch = Given::looked_up(Vec::new());
    continue_scan(env, &store, &request, from, &mut |scan| {
        batch = Given::further(scan, window(window_bytes))?;
        Ok(Step::Pause)
    })?;
    batch.give(env)
}

/// Returns the next records of a scan that names `unpack`. It takes all messages that share a
/// physical offset, because a new scan cannot begin between them.
///
/// After the records come the two borders of each range that it has skipped before them, the offset
/// at which to continue, the result of the step, and the size of the records.
#[expect(clippy::too_many_arguments, reason = "a call of Java passes them one by one")]
pub(crate) fn store_scan_unpacked<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    store: StoreHandle,
    request: JByteArray<'local>,
    from: jlong,
    left_nanos: jlong,
    state: jint,
    window_bytes: jint,
) -> Outcome<JByteArray<'local>> {
    let mut call = call_of(left_nanos, state);
    let window_bytes = window(window_bytes).min(UNPACKED_BYTES);
    let mut writer = Writer::with_capacity(2 * window_bytes);
    let progress = continue_scan(env, &store, &request, from, &mut |scan| {
        let mut copy = |message: BorrowedMessage<'_>| {
            write_with_body(&mut writer, message.record(), message.place());
            Taken::Yes
        };
        scan.step(&mut call, window_bytes, ReadInto::Function(&mut copy))
    })?;
    let size = writer.as_slice().len();
    for border in progress.skipped {
        writer.i64(border);
    }
    writer.u64(progress.next_offset).i64(give_step(progress.step, call)).count(size);
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}

/// Fails if a record is a whole pack or inner batch.
pub(crate) fn check_is_text<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    record: JByteArray<'local>,
) -> Outcome<()> {
    Ok(copy_of(env, &record)?.record().check_is_text()?)
}

fn copy_of(env: &Env<'_>, record: &JByteArray<'_>) -> Outcome<CopiedRecord> {
    let copy = CopiedRecord::new(&env.convert_byte_array(record)?);
    Ok(copy.ok_or_else(|| Error::new(Status::NotARecord, "the bytes are no record"))?)
}

/// Returns the records of the messages in a record, or null if there is nothing to unpack.
pub(crate) fn unpack_record<'local>(
    env: &mut Env<'local>,
    _class: JClass<'local>,
    record: JByteArray<'local>,
) -> Outcome<JByteArray<'local>> {
    let Some(messages) = MessageView::unpack_record(&copy_of(env, &record)?.record())? else {
        return Ok(JByteArray::null());
    };
    let mut writer = Writer::with_capacity(UNPACKED_BYTES);
    for message in &messages {
        write_with_body(&mut writer, message.record(), message.place());
    }
    Ok(env.byte_array_from_slice(writer.as_slice())?)
}
