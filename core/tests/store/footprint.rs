//! The disk space, memory and address space that a store takes.
#![allow(unsafe_code, reason = "mlockall is a C call")]

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use cairnlog::{Message, RetentionRule, Store};

use crate::alone::ran_in_own_process;
use crate::common::{patient_options, wait_until};

const MIB: u64 = 1 << 20;

/// The space that the files in a directory take on the disk.
fn allocated(path: &Path) -> u64 {
    let sizes = std::fs::read_dir(path).unwrap().flatten().map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => allocated(&entry.path()),
        found => found.map_or(0, |found| found.blocks() * 512),
    });
    sizes.sum()
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: punching holes in a file"
)]
fn a_closed_store_takes_little_more_space_than_its_messages() {
    let directory = tempfile::tempdir().unwrap();
    for count in 1..=2 {
        let store = Store::open(directory.path(), &patient_options()).unwrap();
        store.append(&Message::new("t", b"x")).unwrap();
        assert_eq!(store.scan(store.min_offset()).unwrap().count(), count);
        store.close().unwrap();
        assert!(allocated(directory.path()) < MIB, "{}", allocated(directory.path()));
    }
    let log = directory.path().join("commitlog/00000000000000000000");
    assert_eq!(log.metadata().unwrap().len(), patient_options().segment_size_bytes);
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: punching holes in a file"
)]
fn the_reserve_has_a_limit_and_stays_only_for_jobs() {
    for (retention_rule, max, kept) in [(RetentionRule::Age, 4, 0), (RetentionRule::Jobs, 16, 16)] {
        let directory = tempfile::tempdir().unwrap();
        let mut options = patient_options();
        options.segment_size_bytes = 64 * MIB;
        options.reserve_ahead_bytes = MIB;
        options.retention_rule = retention_rule;
        let store = Store::open(directory.path(), &options).unwrap();
        let reserved = || allocated(&directory.path().join("commitlog")) - store.max_offset().get();
        for _ in 0..200 {
            store.append(&Message::new("t", &[1; 100_000])).unwrap();
            // The next file has its first MiB, too.
            assert!(reserved() < (max + 2) * MIB, "{}", reserved());
        }
        wait_until(|| reserved() > max * MIB / 3);
        store.close().unwrap();
        assert!((kept * MIB / 4..kept * MIB + MIB / 2).contains(&reserved()), "{}", reserved());
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_burst_reserves_no_more_in_a_file_system_in_memory() {
    let directory = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1024 * MIB;
    options.reserve_ahead_bytes = MIB;
    let store = Store::open(directory.path(), &options).unwrap();
    let body = vec![1; 1 << 20];
    for _ in 0..48 {
        store.append(&Message::new("t", &body)).unwrap();
    }
    let reserved = allocated(&directory.path().join("commitlog")) - store.max_offset().get();
    assert!(reserved < 6 * MIB, "{reserved}");
}

/// A size in the status of this process, in bytes.
fn memory_bytes(name: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() * 1024
}

/// By how much some work raises the peak of the resident memory.
#[cfg(not(cairnlog_sanitizer))]
fn peak_bytes(work: impl FnOnce()) -> u64 {
    // This sets the peak to the present size.
    std::fs::write("/proc/self/clear_refs", "5").unwrap();
    let before = memory_bytes("VmHWM:");
    work();
    memory_bytes("VmHWM:").saturating_sub(before)
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
#[cfg(not(cairnlog_sanitizer))]
fn a_reader_finds_the_end_of_a_long_log_with_little_memory() {
    if ran_in_own_process() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let mut options = patient_options();
    options.flush_interval_ms = 3_600_000;
    options.reserve_ahead_bytes = MIB;
    let store = Store::open(path, &options).unwrap();
    store.append(&Message::new("t", b"x")).unwrap();
    let open = || Store::open_reader(path, &options).unwrap();
    let [beside_writer, after_writer, without_help] = [(); 3].map(|()| open());
    for bytes in [10_000; 12_000].into_iter().chain([100_000]) {
        store.append(&Message::new("t", &vec![1; bytes])).unwrap();
    }
    let end = store.max_offset();
    assert!(store.wait_dispatched(end, crate::common::LONG).unwrap());
    let assert_peaks = |early: cairnlog::StoreReader, max: u64| {
        let catching_up = peak_bytes(|| assert_eq!(early.max_offset(), end));
        let opening = peak_bytes(|| assert_eq!(open().max_offset(), end));
        assert!(catching_up.max(opening) < max, "{catching_up} and {opening} bytes");
    };
    // The writer adds to the block index in the background.
    wait_until(|| peak_bytes(|| drop(open())) < 8 * MIB);
    assert_peaks(beside_writer, 16 * MIB);
    store.close().unwrap();
    assert_peaks(after_writer, 16 * MIB);
    // Nothing names the end, as in a store of RocketMQ. So the readers walk.
    std::fs::remove_file(path.join("checkpoint")).unwrap();
    assert_peaks(without_help, 60 * MIB);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn mlockall_does_not_lock_log_files() {
    if ran_in_own_process() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path(), &patient_options()).unwrap();
    // SAFETY: the call changes no memory.
    assert_eq!(unsafe { libc::mlockall(libc::MCL_FUTURE) }, 0);
    let placed = store.append(&Message::new("t", b"x")).unwrap();
    assert_eq!(store.read_at(placed.physical_offset).unwrap().body(), b"x");
    assert!(memory_bytes("VmLck:") < store.segment_size_bytes() / 2);
    // SAFETY: as above.
    assert_eq!(unsafe { libc::munlockall() }, 0);
    store.close().unwrap();
}

/// A sanitizer takes memory of its own for each page that is read.
#[cfg(not(cairnlog_sanitizer))]
mod with_a_long_log {
    use std::fs;
    use std::os::unix::fs::FileExt;

    use cairnlog::{DamagePolicy, LogReader, OnDamage, ScanOptions, StoreOptions};

    use super::*;
    use crate::replication::{open_master, slave_of};

    const LOG_BYTES: u64 = 192 * MIB;
    const BODY_BYTES: u64 = 16 << 10;
    const ZEROS_BYTES: u64 = 160 * MIB;
    /// A master and its slave together stay below this.
    const MAX_GROWTH_BYTES: u64 = 120 * MIB;

    fn fill(store: &Store) {
        for _ in 0..LOG_BYTES / BODY_BYTES {
            store.append(&Message::new("t", &[7; BODY_BYTES as usize])).unwrap();
        }
    }

    fn write_zeros(store: &Path, offset: u64) {
        let path = store.join("commitlog/00000000000000000000");
        let file = fs::File::options().write(true).open(path).unwrap();
        let zeros = vec![0; MIB as usize];
        for at in (offset..offset + ZEROS_BYTES).step_by(zeros.len()) {
            file.write_all_at(&zeros, at).unwrap();
        }
    }

    /// The names of the steps that have raised the peak of the resident memory too much.
    #[derive(Default)]
    struct Excess(Vec<String>);

    impl Excess {
        fn measure(&mut self, name: &str, step: impl FnOnce()) {
            // This resets the peak.
            fs::write("/proc/self/clear_refs", "5").unwrap();
            let before = memory_bytes("VmHWM:");
            step();
            let growth = memory_bytes("VmHWM:").saturating_sub(before);
            if growth > MAX_GROWTH_BYTES {
                self.0.push(format!("{name}: {} MiB", growth / MIB));
            }
        }
    }

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn no_way_through_it_takes_memory_by_its_length() {
        if ran_in_own_process() {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let mut options = patient_options();
        options.reserve_ahead_bytes = MIB;
        let open = || Store::open(path, &options).unwrap().close().unwrap();
        let count_errors = || {
            let log = LogReader::open(path).unwrap();
            log.entries(log.min_offset()).filter(Result::is_err).count()
        };
        let store = Store::open(path, &options).unwrap();
        let first_checkpoint = fs::read(path.join("checkpoint")).unwrap();
        fill(&store);
        let end = store.max_offset();
        store.close().unwrap();
        drop(store);
        let mut excess = Excess::default();

        fs::write(path.join("checkpoint"), first_checkpoint).unwrap();
        fs::write(path.join("abort"), "").unwrap();
        excess.measure("recovery after a kill", open);
        fs::remove_dir_all(path.join("consumequeue")).unwrap();
        excess.measure("new queues", open);
        excess.measure("entries", || assert_eq!(count_errors(), 0));
        excess.measure("a new slave", || {
            let (_master, address) = open_master(&directory, options.clone());
            let of_slave = tempfile::tempdir().unwrap();
            let mut options = slave_of(&address);
            options.reserve_ahead_bytes = MIB;
            let slave = Store::open(of_slave.path(), &options).unwrap();
            wait_until(|| slave.max_offset() == end);
        });

        write_zeros(path, end.get());
        excess.measure("zeros after the end", || assert_eq!(count_errors(), 0));
        write_zeros(path, MIB);
        excess.measure("entries after damage", || assert_eq!(count_errors(), 1));
        excess.measure("a scan after damage", || {
            let reader = Store::open_reader(path, &options).unwrap();
            let mut scan = reader.scan_with(&ScanOptions::new().on_damage(OnDamage::Skip)).unwrap();
            scan.by_ref().for_each(|message| drop(message.unwrap()));
            assert_eq!((scan.skipped().len(), scan.offset()), (1, end));
        });
        fs::remove_dir_all(path.join("consumequeue")).unwrap();
        options.damage_policy = DamagePolicy::Truncate;
        excess.measure("a cut", || {
            assert!(Store::open(path, &options).unwrap().max_offset().get() < MIB);
        });
        assert_eq!(excess.0, [""; 0]);
    }

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn no_backup_takes_memory_by_its_length() {
        if ran_in_own_process() {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let [store, copy, restored] =
            ["store", "copy", "restored"].map(|it| directory.path().join(it));
        let options = StoreOptions::default();
        let append = || {
            let opened = Store::open(&store, &options).unwrap();
            fill(&opened);
            opened.append(&Message::new("t", b"x").keys(&["key"])).unwrap();
            opened.close().unwrap();
        };
        let set_byte_of_first_body = |byte| {
            let path = store.join("commitlog/00000000000000000000");
            fs::File::options()
                .write(true)
                .open(path)
                .unwrap()
                .write_all_at(&[byte], 1000)
                .unwrap();
        };
        let mut excess = Excess::default();
        let mut back_up = |name, from: &Path, to: &Path| {
            excess.measure(name, || _ = cairnlog::backup(from, to, &options).unwrap());
        };

        append();
        set_byte_of_first_body(8);
        back_up("a first copy", &store, &copy);
        // After a repair, the log is copied again, and compared with the older copy.
        set_byte_of_first_body(7);
        back_up("a renewed copy", &store, &copy);
        append();
        back_up("an update", &store, &copy);
        // Without their files, a copy builds queues and index from the whole log.
        for name in ["consumequeue/t", "index"] {
            fs::remove_dir_all(copy.join(name)).unwrap();
        }
        back_up("a restore", &copy, &restored);
        // A call that was killed leaves its log there.
        let unfinished = restored.join("backup-unfinished");
        fs::create_dir(&unfinished).unwrap();
        fs::rename(restored.join("commitlog"), unfinished.join("commitlog")).unwrap();
        back_up("a resumed copy", &store, &restored);
        assert_eq!(excess.0, [""; 0]);

        let restored = Store::open(&restored, &options).unwrap();
        let messages = restored.scan(restored.min_offset()).unwrap().map(Result::unwrap);
        assert_eq!(messages.count() as u64, 2 * (LOG_BYTES / BODY_BYTES + 1));
        assert_eq!(restored.query_key("t", "key", 0, i64::MAX, 9).unwrap().len(), 2);
    }
}

/// A sanitizer cannot work within a limit of the address space.
#[cfg(not(cairnlog_sanitizer))]
mod without_address_space {
    use std::time::Duration;

    use cairnlog::{ConsumerOptions, Status};
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    use super::*;
    use crate::common::LONG;

    /// Calls `body` while the process has no room for a large mapping, such as a thread's stack.
    fn limited<T>(body: impl FnOnce() -> T) -> T {
        let usual = getrlimit(Resource::As);
        let current = Some(memory_bytes("VmSize:") + 3 * MIB / 2);
        setrlimit(Resource::As, Rlimit { current, ..usual }).unwrap();
        let result = body();
        setrlimit(Resource::As, usual).unwrap();
        result
    }

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn the_error_names_the_option_that_needs_less() {
        if ran_in_own_process() {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path(), &patient_options()).unwrap();
        crate::threads::wait_for_threads(2);
        let error = limited(|| store.append(&Message::new("t", b"x")).unwrap_err());
        assert_eq!(error.status(), Status::OutOfMemory);
        assert!(error.to_string().contains("smaller segment_size_bytes"), "{error}");
    }

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn a_call_that_cannot_start_its_thread_stores_nothing_and_the_services_take_turns() {
        if ran_in_own_process() {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let mut options = patient_options();
        options.segment_size_bytes = 64 << 10;
        options.flush_consumer_offset_interval_ms = 1000;
        let store = Store::open(directory.path(), &options).unwrap();
        crate::threads::wait_for_threads(2);
        let message = Message::new("t", b"x");
        let soon = Message::new("later", b"x").delay(Duration::from_millis(1));
        let consumer = store.consumer("g", ConsumerOptions::of_topic("later")).unwrap();
        let offsets = directory.path().join("config/consumerOffset.json");
        let is_saved = || std::fs::read_to_string(&offsets).is_ok_and(|it| it.contains("t@first"));
        limited(|| {
            let error = store.append_async(&message).err();
            assert_eq!(error.map(|it| it.status()), Some(Status::OutOfMemory));
            assert_eq!(store.max_offset().get(), 0);
            store.append(&message).unwrap();
            store.append(&soon).unwrap();
            store.commit_offset("first", "t", 0, cairnlog::QueueOffset::new(1)).unwrap();
            assert_eq!(consumer.poll(1, LONG).unwrap().len(), 1);
            store.flush().unwrap();
            wait_until(is_saved);
        });
        crate::threads::wait_for_threads(2);
    }
}
