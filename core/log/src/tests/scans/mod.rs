//! The options of a scan. `model.rs` compares all their combinations with a list of messages.

mod asked_sync;
mod batches;
mod bookmarks;
mod durable;
mod jumps;
mod model;
mod own_sync;
mod reader_files;
mod reverse;
mod stretches;
mod times;

use super::scene::Scene;
use crate::{Log, Message, OnDamage, PhysicalOffset, ReadableLog, ScanOptions};

/// The size of a record's fields before its body.
const HEAD_BYTES: u64 = 88;
/// The index of the physical offset in a record.
const OWN_OFFSET_AT: usize = 28;

fn at(offset: u64) -> PhysicalOffset {
    PhysicalOffset::new(offset)
}

fn reversed() -> ScanOptions<'static> {
    ScanOptions::new().reverse(true)
}

fn skipping() -> ScanOptions<'static> {
    ScanOptions::new().on_damage(OnDamage::Skip)
}

/// The physical offsets of the messages of a scan.
#[track_caller]
fn offsets(log: &ReadableLog, options: &ScanOptions<'_>) -> Vec<PhysicalOffset> {
    log.scan_with(options).unwrap().map(|message| message.unwrap().physical_offset()).collect()
}

/// A whole record with only the CRC of its body, so that its physical offset can be changed.
fn record_to_forge() -> Vec<u8> {
    let scene = Scene::new(crate::FlushMode::Async);
    let log = scene.open().unwrap();
    log.append(&Message::new("pears", b"forged")).unwrap();
    log.read_at(at(0)).unwrap().bytes().to_vec()
}

/// The body for the next append to a log. After one byte, it has a record that is intact there.
fn forged_body(log: &Log, record: &[u8]) -> Vec<u8> {
    let own_offset = log.max_offset().get() + HEAD_BYTES + 1;
    let mut body = [b"x", record].concat();
    body[1 + OWN_OFFSET_AT..][..8].copy_from_slice(&own_offset.to_be_bytes());
    body
}
