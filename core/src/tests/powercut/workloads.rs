//! The scripts whose operations are cut.

use super::check::recovered;
use super::journal::{Image, Node, PAGE};
use super::session::{BATCH_TOPIC, History, Recorded, Session, TOPIC, options};
use super::survival::{Owed, Pending, Survival};
use crate::{DamagePolicy, FlushMode, PhysicalOffset, StoreOptions};

/// A script that begins with an empty disk.
pub(super) struct Workload {
    pub(super) name: &'static str,
    options: fn() -> StoreOptions,
    script: fn(&mut Session),
}

/// All scripts.
pub(super) const WORKLOADS: [Workload; 21] = [
    Workload { name: "sync-single", options: synced, script: single },
    Workload { name: "sync-group", options: synced, script: group },
    Workload { name: "async", options: unsynced, script: flushed },
    Workload { name: "imports-and-flushes", options: unsynced, script: imports_and_flushes },
    Workload { name: "killed", options: unsynced, script: killed },
    Workload { name: "sync-killed", options: synced, script: killed },
    Workload { name: "pool", options: pooled, script: flushed },
    Workload { name: "pool-sync", options: pooled_synced, script: single },
    Workload { name: "rollover", options: synced, script: rollover },
    Workload { name: "rollover-async", options: unsynced, script: rollover },
    Workload { name: "retention", options: small_queue_files, script: retention },
    Workload { name: "queues", options: small_index, script: queues },
    Workload { name: "queue-files", options: small_queue_files, script: queues },
    Workload { name: "no-queues", options: without_queues, script: reopened },
    Workload { name: "block-index", options: without_queues, script: indexed },
    Workload { name: "batches", options: unmarked, script: batches },
    Workload { name: "batches-async", options: small_queue_files, script: batches },
    Workload { name: "marked-batches", options: synced, script: large_batches },
    Workload { name: "marked-batches-async", options: unsynced, script: large_batches },
    Workload { name: "config", options: synced, script: config },
    Workload { name: "copied", options: synced, script: copied },
];

fn synced() -> StoreOptions {
    options(FlushMode::Sync)
}

fn unsynced() -> StoreOptions {
    options(FlushMode::Async)
}

fn pooled() -> StoreOptions {
    unsynced().with(|it| it.transient_store_pool_enable = true)
}

fn pooled_synced() -> StoreOptions {
    synced().with(|it| it.transient_store_pool_enable = true)
}

fn unmarked() -> StoreOptions {
    synced().with(|it| it.append_batch_mark = false)
}

fn without_queues() -> StoreOptions {
    unsynced().with(|it| {
        it.consume_queue_enable = false;
        it.save_offsets_every_bytes = 4096;
    })
}

/// An index file is full after some messages.
fn small_index() -> StoreOptions {
    unsynced().with(|it| it.max_index_num = 40)
}

/// A queue file is full after some messages.
fn small_queue_files() -> StoreOptions {
    small_index().with(|it| {
        it.consume_queue_file_size_bytes = 200;
        it.batch_consume_queue_file_size_bytes = 460;
    })
}

fn single(session: &mut Session) {
    session.open().unwrap();
    for number in 0..50 {
        session.append(TOPIC, number % 2, 1800);
    }
    session.close();
}

fn group(session: &mut Session) {
    session.open().unwrap();
    for round in 0..8 {
        session.append_group(4, 300 + 400 * round);
    }
    session.append_many(20, 2500);
    session.append_many(5, 10_000);
    session.close();
}

fn flushed(session: &mut Session) {
    session.open().unwrap();
    for number in 0..60 {
        session.append(TOPIC, number % 2, 1500);
        if number % 7 == 6 {
            session.flush();
        }
    }
    // The last messages are only in memory when the store is closed.
    session.close();
}

/// Single records are written through, and get zeros ahead. An import goes to the mapping, over
/// these zeros.
fn imports_and_flushes(session: &mut Session) {
    session.open().unwrap();
    for imported in [40, 270] {
        session.append(TOPIC, 0, 100);
        session.flush();
        session.append_many(imported, 60);
        session.append_batch(3, 1500);
        for _ in 0..6 {
            session.append(TOPIC, 1, 700);
            session.flush();
        }
    }
    session.kill();
    session.close();
}

/// The block index has entries of records that are not durable.
fn indexed(session: &mut Session) {
    session.open().unwrap();
    for number in 0..24 {
        session.append(if number % 7 == 5 { "rare" } else { TOPIC }, 0, 6000);
        session.store().complete_block_index().unwrap();
        if number % 9 == 8 {
            session.flush();
        }
    }
    session.close();
}

fn killed(session: &mut Session) {
    session.open().unwrap();
    for round in 0..3 {
        for number in 0..12 {
            session.append(TOPIC, number % 2, 900 + 500 * round);
        }
        session.kill();
        session.append(TOPIC, 0, 700);
    }
    session.flush();
    session.kill();
    session.close();
}

fn rollover(session: &mut Session) {
    session.open().unwrap();
    for number in 0..14 {
        session.append(TOPIC, 0, 20_000);
        if number % 4 == 3 {
            session.flush();
        }
    }
    session.close();
    session.open().unwrap();
    session.append(TOPIC, 0, 20_000);
    session.close();
}

/// A close saves the next queue offsets for the next open. After a kill they are not used.
fn reopened(session: &mut Session) {
    for round in 0..3 {
        session.open().unwrap();
        for number in 0..8 {
            session.append(TOPIC, number % 2, 6000 * (round + 1));
        }
        if round == 1 {
            session.flush();
            session.append(TOPIC, 1, 500);
            session.kill();
            session.append(TOPIC, 0, 700);
        }
        session.close();
    }
}

fn retention(session: &mut Session) {
    session.open().unwrap();
    for round in 0..2u64 {
        for number in 0..13 {
            session.append(TOPIC, number % 2, 20_000);
        }
        session.flush();
        session.flush_queues();
        let target = session.store().max_offset().get() / 2 * (round + 1) / 2;
        session.store().remove_before(PhysicalOffset::new(target)).unwrap();
        session.settle();
    }
    session.append(TOPIC, 0, 20_000);
    let end = session.store().durable_offset();
    session.store().remove_before(end).unwrap();
    session.settle();
    session.close();
}

fn queues(session: &mut Session) {
    session.open().unwrap();
    for round in 0..2 {
        for number in 0..70 {
            let topic = if number % 5 == 4 { "other" } else { TOPIC };
            session.append(topic, number % 2, 120);
            match number % 20 {
                9 => session.flush(),
                // The queues have more messages than the durable part of the log.
                14 => session.flush_queues(),
                _ => {}
            }
        }
        session.flush_queues();
        session.flush();
        if round == 0 {
            session.close();
            session.open().unwrap();
        }
    }
    session.close();
}

fn config(session: &mut Session) {
    session.open().unwrap();
    for number in 0..12 {
        session.append(TOPIC, number % 2, 500);
        session.commit(number % 2, number as u64 / 2);
        if number % 3 == 2 {
            session.persist();
        }
    }
    session.close();
    session.open().unwrap();
    session.append(TOPIC, 0, 500);
    session.commit(0, 7);
    session.persist();
    session.commit(1, 6);
    session.close();
}

fn batches(session: &mut Session) {
    session.open().unwrap();
    for round in 0..8 {
        session.append_inner_batch(3 + round, 400);
        session.append_batch(4, 900);
        session.append(TOPIC, 1, 300);
        match round {
            2 | 6 => session.flush(),
            4 => session.flush_queues(),
            _ => {}
        }
    }
    session.flush_queues();
    session.append_inner_batch(2, 10_000);
    session.close();
}

/// Batches of several pages, which follow each other into a second file.
fn large_batches(session: &mut Session) {
    session.open().unwrap();
    for round in 0..7 {
        session.append_batch(6 + round, 1100);
        match round {
            1 | 5 => session.flush(),
            3 => session.flush_queues(),
            _ => {}
        }
    }
    session.close();
}

/// A slave copies the log of a master on another disk, and then becomes a master.
fn copied(session: &mut Session) {
    let mut master = Session::new(synced(), &Image::empty(), 1);
    master.open().unwrap();
    for number in 0..24 {
        master.append(TOPIC, number % 2, 500 + 400 * number as usize);
    }
    session.copy(&master);
    master.close();
    for number in 0..4 {
        session.append(TOPIC, number % 2, 900);
    }
    session.close();
}

/// Runs a script.
pub(super) fn record(workload: &Workload) -> Recorded {
    let mut session = Session::new((workload.options)(), &Image::empty(), 1);
    (workload.script)(&mut session);
    session.finish(workload.name.to_owned(), Owed::default())
}

/// Returns the disk after an operation of a script.
pub(super) fn pending_at(recorded: &Recorded, step: usize) -> Pending {
    let mut pending = Pending::new(&recorded.journal, recorded.owed.clone());
    for step in &recorded.journal.steps[..=step] {
        pending.step(&step.changes, &step.promises);
    }
    pending
}

/// Runs a script after a power failure: opens the store, appends and closes. The power can also be
/// cut during this open. Returns `None` if the store does not open, because the check of the cut
/// reports that.
pub(super) fn record_again(recorded: &Recorded, step: usize, how: Survival) -> Option<Recorded> {
    let pending = pending_at(recorded, step);
    let (image, _) = pending.survive(how);
    let boot_id = recorded.boot_id + 1;
    let found = recovered(&image, recorded, boot_id).ok()?;
    let mut session = Session::new(recorded.options.clone(), &image, boot_id);
    session.history = History {
        records: recorded.history.records[..found.records].to_vec(),
        ..recorded.history.clone()
    };
    session.open().ok()?;
    for number in 0..3 {
        // The message is as long as the lost one, so that it ends at the same position.
        match recorded.history.records.get(found.records + number) {
            Some(lost) if lost.topic != BATCH_TOPIC => {
                session.append(&lost.topic, lost.queue_id, lost.body.len());
            }
            _ => session.append(TOPIC, number as i32 % 2, 600),
        }
    }
    session.flush();
    session.append(TOPIC, 0, 600);
    session.close();
    // Recovery has made the records durable that it found, so later cuts must not lose them.
    let owed = Owed { records: found.records, most_min: found.min, ..pending.owed };
    Some(session.finish(format!("{} {step} {how} >", recorded.name), owed))
}

/// A store of several files with a damaged record. Opening cuts the log at this record.
pub(super) fn record_truncation() -> Recorded {
    let mut session = Session::new(unsynced(), &Image::empty(), 1);
    session.open().unwrap();
    for _ in 0..10 {
        session.append(TOPIC, 0, 15_000);
    }
    session.close();
    let whole = session.finish("whole".to_owned(), Owed::default());
    let steps = whole.journal.steps.len();
    let (mut image, _) = pending_at(&whole, steps - 1).survive(Survival::Everything);
    let mut history = whole.history;
    let damaged = &history.records[2];
    let cut = damaged.start;
    let end = history.records[9].end;
    overwrite(&mut image, cut + 200, b"damage");
    remove(&mut image, "checkpoint");
    let mut bytes = log_bytes(&image, cut, end);
    bytes.truncate(bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1));
    history.records.truncate(2);
    history.set_aside = Some(bytes);
    let options = whole.options.with(|it| it.damage_policy = DamagePolicy::Truncate);
    let mut session = Session::new(options, &image, 1);
    session.history = history;
    session.open().unwrap();
    assert_eq!(session.store().max_offset().get(), cut);
    for _ in 0..4 {
        session.append(TOPIC, 0, 15_000);
    }
    session.flush();
    session.close();
    let owed = Owed { durable: cut, records: 2, ..Owed::default() };
    session.finish("truncation".to_owned(), owed)
}

/// Returns the number of a log file in an image.
fn log_file(image: &Image, start: u64) -> usize {
    let Some(Node::Directory(log)) = image.directories[0].get(std::ffi::OsStr::new("commitlog"))
    else {
        panic!("no log");
    };
    let name = std::ffi::OsString::from(format!("{start:020}"));
    match image.directories[*log].get(&name) {
        Some(Node::File(file)) => *file,
        _ => panic!("no file {start}"),
    }
}

fn overwrite(image: &mut Image, offset: u64, bytes: &[u8]) {
    let size = super::super::scene::SEGMENT;
    let file = log_file(image, offset / size * size);
    let within = (offset % size) as usize;
    let page = image.files[file].pages.get_mut(&(within / PAGE)).expect("the page is there");
    let mut changed = **page;
    changed[within % PAGE..within % PAGE + bytes.len()].copy_from_slice(bytes);
    *page = std::sync::Arc::new(changed);
}

fn remove(image: &mut Image, name: &str) {
    image.directories[0].remove(std::ffi::OsStr::new(name));
}

fn log_bytes(image: &Image, from: u64, to: u64) -> Vec<u8> {
    let size = super::super::scene::SEGMENT;
    (from..to)
        .map(|position| {
            let file = log_file(image, position / size * size);
            let within = (position % size) as usize;
            let page = image.files[file].pages.get(&(within / PAGE));
            page.map_or(0, |page| page[within % PAGE])
        })
        .collect()
}
