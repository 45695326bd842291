//! Scans that jump through queues and key index. `model.rs` compares them with a list of messages,
//! `costs.rs` counts what they read, and `unlisted.rs` has the records that these files lack.
//! `visible.rs` compares all ways to read with the messages that a program must see, and
//! `complete.rs` has the rare cases of that. `packed.rs` compares packs with single messages.

mod complete;
mod costs;
mod model;
mod packed;
mod unlisted;
mod visible;

use cairnlog_log::internals::RECORDS_READ;

use super::scene::{Scene, wait_for_queues};
use crate::{FlushMode, Message, PhysicalOffset, ReadableStore, ScanOptions, Store, StoreReader};

/// A scene whose writer has the same boot as its readers.
fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.boot_id = crate::sys::boot_id().unwrap_or(0);
    scene
}

fn open_reader(scene: &Scene) -> StoreReader {
    Store::open_reader(scene.path(), &scene.options).unwrap()
}

/// Leaves the checkpoint as a version before 0.7.0 writes it: without the note on the records that
/// queues and key index lack.
fn remove_note(scene: &Scene) {
    let path = scene.path().join("checkpoint");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[4000..4020].fill(0);
    std::fs::write(&path, bytes).unwrap();
}

/// Appends so many messages of the topic `orders`, each with a key of its own.
fn append_orders(store: &Store, count: usize) {
    for _ in 0..count {
        let key = format!("order-{}", store.max_offset());
        store.append(&Message::new("orders", &[b'x'; 100]).tag("sale").keys(&[&key])).unwrap();
    }
}

/// Appends a message after each 300 others, and returns their physical offsets.
fn spread(store: &Store, message: &Message<'_>, count: usize) -> Vec<PhysicalOffset> {
    let append = |_| {
        append_orders(store, 300);
        store.append(message).unwrap().physical_offset
    };
    let placed = (0..count).map(append).collect();
    append_orders(store, 300);
    wait_for_queues(store);
    placed
}

/// Lets the checkpoint describe the queues as they are, so that readers can rely on them.
fn write_checkpoint(store: &Store) {
    store.flush().unwrap();
    wait_for_queues(store);
    // The first call may only save a state that has waited for the sync of the log.
    (0..2).for_each(|_| store.flush_queues().unwrap());
}

/// The physical offsets of the messages of a scan.
#[track_caller]
fn offsets(store: &ReadableStore, options: &ScanOptions<'_>) -> Vec<PhysicalOffset> {
    store.scan_with(options).unwrap().map(|message| message.unwrap().physical_offset()).collect()
}

/// The result of a call, and the number of records that it has read.
fn counted<T>(call: impl FnOnce() -> T) -> (T, u64) {
    let before = RECORDS_READ.get();
    (call(), RECORDS_READ.get() - before)
}
