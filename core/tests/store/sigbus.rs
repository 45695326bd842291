//! Another program shortens a mapped file. No signal ends the process. Reads and appends in missing
//! pages fail. The signal handlers of the host program work as before.
//!
//! Each case runs in a child process, which is the same test program.
#![allow(unsafe_code, reason = "handlers and mappings of a host are C calls")]

use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicUsize, Ordering};

use cairnlog::{
    DamagePolicy, FlushMode, LogReader, Message, PhysicalOffset, ReadRequest, Status, Store,
    StoreOptions,
};

use crate::common::{LONG, patient_options, wait_until};

const CASE: &str = "CAIRNLOG_SIGBUS_CASE";
const DIRECTORY: &str = "CAIRNLOG_SIGBUS_DIRECTORY";
const SEGMENT_BYTES: u64 = 64 * 1024;

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = SEGMENT_BYTES;
    // Otherwise the periodic flush could be the first to notice a shortened file.
    options.flush_interval_ms = 3_600_000;
    options
}

fn log_file(store: &Path) -> PathBuf {
    store.join("commitlog").join(format!("{:020}", 0))
}

fn shorten(file: &Path, length: u64) {
    File::options().write(true).open(file).unwrap().set_len(length).unwrap();
}

/// Makes a store with ten dispatched messages of 1000 bytes. Also returns their physical offsets.
fn filled(path: &Path, options: &StoreOptions) -> (Store, Vec<PhysicalOffset>) {
    let store = Store::open(path, options).unwrap();
    let body = [b'x'; 1000];
    let append = |_| store.append(&Message::new("t", &body)).unwrap();
    let placed: Vec<_> = (0..10).map(append).collect();
    let end = placed.last().unwrap().end_offset();
    assert!(store.wait_dispatched(end, LONG).unwrap());
    (store, placed.iter().map(|placed| placed.physical_offset).collect())
}

/// Checks that the error names the file that was shortened.
fn is_shortened<T>(result: cairnlog::Result<T>, file: &Path) {
    let error = result.err().unwrap();
    assert_eq!(error.status(), Status::WrongFileSize, "{error}");
    assert_eq!(error.path(), Some(file), "{error}");
    assert!(error.to_string().contains("expected 65536 bytes, found "), "{error}");
}

/// Earlier views show zeros. Later reads fail.
fn reading(path: &Path) {
    let (store, placed) = filled(path, &options());
    let reader = Store::open_reader(path, &options()).unwrap();
    let log = LogReader::open(path).unwrap();
    let view = store.read_at(placed[9]).unwrap();
    let early = store.read_at(placed[0]).unwrap();
    assert_eq!(log.entries(log.min_offset()).count(), 10);
    let file = log_file(path);
    shorten(&file, 4096);
    assert!(view.body().iter().all(|&byte| byte == 0));
    assert!(early.body().iter().all(|&byte| byte == b'x'));
    is_shortened(store.read_at(placed[9]), &file);
    assert!(store.read_at(placed[0]).is_ok());
    let scanned: Vec<_> = store.scan(store.min_offset()).unwrap().take(5).collect();
    assert!(scanned[..2].iter().all(Result::is_ok));
    is_shortened(scanned.into_iter().nth(4).unwrap(), &file);
    let request = ReadRequest::new("t", 0, 9);
    is_shortened(store.read(&request), &file);
    is_shortened(reader.read(&request), &file);
    is_shortened(reader.read_at(placed[8]), &file);
    let entries = log.entries(log.min_offset()).filter_map(Result::err).next();
    is_shortened(entries.map_or(Ok(()), Err), &file);
    // Copying a view to a file gives an error of the system, or zeros.
    let mut copy = tempfile::tempfile().unwrap();
    let _ = std::io::Write::write(&mut copy, view.body());
}

/// All pages of a file disappear. No thread that reads them ends.
fn reading_by_many(path: &Path) {
    let (store, placed) = filled(path, &options());
    let file = log_file(path);
    let views: Vec<_> = placed.iter().map(|at| store.read_at(*at).unwrap()).collect();
    shorten(&file, 0);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                for view in &views {
                    assert!(view.bytes().iter().all(|&byte| byte == 0));
                }
            });
        }
    });
    is_shortened(store.read_at(placed[0]), &file);
}

/// The store has closed the descriptor of a full file, and finds the file in its open directory.
fn reading_a_moved_store(path: &Path) {
    let before = path.join("before");
    let after = path.join("after");
    let (store, placed) = filled(&before, &options());
    while store.max_offset().get() < SEGMENT_BYTES {
        store.append(&Message::new("t", &[b'x'; 1000])).unwrap();
    }
    store.flush().unwrap();
    std::fs::rename(&before, &after).unwrap();
    shorten(&log_file(&after), 4096);
    is_shortened(store.read_at(placed[9]), &log_file(&before));
}

/// An append into missing pages is not acknowledged. The store is then fenced.
fn appending(path: &Path) {
    let (store, placed) = filled(path, &options());
    let before = store.max_offset();
    let file = log_file(path);
    shorten(&file, 4096);
    let body = [b'y'; 1000];
    is_shortened(store.append(&Message::new("t", &body)), &file);
    assert_eq!(store.max_offset(), before);
    let refused = store.append(&Message::new("t", &body)).unwrap_err();
    assert_eq!(refused.status(), Status::Fenced);
    assert!(store.read_at(placed[0]).is_ok());
    store.close().unwrap_err();
    refused_at_opening(path, &file);
}

/// Waits until the file has no holes, that is, no part that is reserved but not written.
fn wait_until_written(path: &Path) {
    let file = std::fs::File::open(path).unwrap();
    wait_until(|| {
        let hole = rustix::fs::seek(&file, rustix::fs::SeekFrom::Hole(0)).unwrap();
        hole == file.metadata().unwrap().len()
    });
}

/// A synchronous store writes with system calls. These make the file longer again, but the sync
/// notices the lost part.
fn syncing(path: &Path) {
    let mut options = options();
    options.flush_mode = FlushMode::Sync;
    let (store, placed) = filled(path, &options);
    let file = log_file(path);
    // The store writes zeros ahead. If it did this later, the file would have its full length
    // again.
    wait_until_written(&file);
    shorten(&file, 4096);
    is_shortened(store.append(&Message::new("t", b"y")), &file);
    assert_eq!(store.append(&Message::new("t", b"y")).unwrap_err().status(), Status::Fenced);
    assert!(store.read_at(placed[0]).is_ok());
    store.close().unwrap_err();
}

/// The next flush of an asynchronous store notices that acknowledged records are missing.
fn flushing(path: &Path) {
    let (store, _) = filled(path, &options());
    shorten(&log_file(path), 0);
    is_shortened(store.flush(), &log_file(path));
    assert_eq!(store.append(&Message::new("t", b"y")).unwrap_err().status(), Status::Fenced);
}

/// Opening a store with a file that is too short fails and changes nothing.
fn refused_at_opening(path: &Path, file: &Path) {
    let length = || file.metadata().unwrap().len();
    let before = length();
    for policy in [DamagePolicy::Refuse, DamagePolicy::Truncate] {
        let mut options = options();
        options.damage_policy = policy;
        let refused = Store::open(path, &options).unwrap_err();
        assert_eq!(refused.status(), Status::WrongFileSize, "{refused}");
    }
    assert_eq!(length(), before);
}

/// Maps a file for the host program, and then makes the file empty.
fn missing_page() -> *const u8 {
    let file = tempfile::tempfile().unwrap();
    file.set_len(4096).unwrap();
    let map = memmap2::MmapOptions::new().map_raw_read_only(&file).unwrap();
    let page = map.as_ptr();
    std::mem::forget(map);
    file.set_len(0).unwrap();
    page
}

/// Without the guard, the signal ends the process.
fn off(path: &Path) {
    let mut options = options();
    options.sigbus_guard_enable = false;
    let (store, placed) = filled(path, &options);
    let view = store.read_at(placed[9]).unwrap();
    shorten(&log_file(path), 0);
    std::hint::black_box(view.body().iter().all(|&byte| byte == 0));
}

/// The guard does not protect mappings of the host program. The signal ends the process, as without
/// cairnlog.
fn of_the_host(path: &Path) {
    let (_store, _) = filled(path, &options());
    // SAFETY: the page is mapped. The test expects the signal that reading it causes.
    std::hint::black_box(unsafe { missing_page().read_volatile() });
}

static HANDLED: AtomicUsize = AtomicUsize::new(0);

extern "C" fn host_handler(_: libc::c_int, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
    HANDLED.fetch_add(1, Ordering::SeqCst);
    // SAFETY: the system passes a valid structure.
    let info = unsafe { &*info };
    // SAFETY: the signal was caused by an access, so it has an address.
    let page = unsafe { info.si_addr() };
    let protection = libc::PROT_READ;
    let flags = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: only the page of this test gets here, and nothing else uses it.
    unsafe { libc::mmap(page, 4096, protection, flags, -1, 0) };
}

extern "C" fn count_sent(_: libc::c_int) {
    HANDLED.fetch_add(1, Ordering::SeqCst);
}

/// An earlier handler gets the signals for other mappings.
fn handled_by_host(path: &Path) {
    // SAFETY: a sigaction consists of integers and pointers, so zeros are valid.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    let handler: extern "C" fn(libc::c_int, *mut libc::siginfo_t, *mut libc::c_void) = host_handler;
    action.sa_sigaction = handler as libc::sighandler_t;
    action.sa_flags = libc::SA_SIGINFO;
    // SAFETY: `action` is complete, and the handler lives as long as the process.
    unsafe { libc::sigaction(libc::SIGBUS, &raw const action, std::ptr::null_mut()) };
    let (store, placed) = filled(path, &options());
    let view = store.read_at(placed[9]).unwrap();
    shorten(&log_file(path), 0);
    assert!(view.body().iter().all(|&byte| byte == 0));
    assert_eq!(HANDLED.load(Ordering::SeqCst), 0);
    // SAFETY: the handler maps a page there.
    assert_eq!(unsafe { missing_page().read_volatile() }, 0);
    assert_eq!(HANDLED.load(Ordering::SeqCst), 1);
    is_shortened(store.read_at(placed[9]), &log_file(path));
}

/// A handler without `SA_SIGINFO` gets signals that a process has sent.
fn sent_to_host(path: &Path) {
    let handler: extern "C" fn(libc::c_int) = count_sent;
    // SAFETY: the handler only counts.
    unsafe { libc::signal(libc::SIGBUS, handler as libc::sighandler_t) };
    let (_store, _) = filled(path, &options());
    // SAFETY: a handler is installed.
    unsafe { libc::raise(libc::SIGBUS) };
    assert_eq!(HANDLED.load(Ordering::SeqCst), 1);
}

/// A sent signal without a handler ends the process.
fn sent(path: &Path) {
    // SAFETY: this replaces the handler that Rust installs for stack overflows, which the test does
    // not need.
    unsafe { libc::signal(libc::SIGBUS, libc::SIG_DFL) };
    let (_store, _) = filled(path, &options());
    // SAFETY: ends the process.
    unsafe { libc::raise(libc::SIGBUS) };
}

/// An ignored signal stays ignored.
fn sent_and_ignored(path: &Path) {
    // SAFETY: installs no handler.
    unsafe { libc::signal(libc::SIGBUS, libc::SIG_IGN) };
    let (_store, _) = filled(path, &options());
    // SAFETY: the signal is ignored.
    unsafe { libc::raise(libc::SIGBUS) };
}

type Case = (&'static str, fn(&Path));

const SURVIVE: [Case; 9] = [
    ("reading", reading),
    ("reading_by_many", reading_by_many),
    ("reading_a_moved_store", reading_a_moved_store),
    ("appending", appending),
    ("syncing", syncing),
    ("flushing", flushing),
    ("handled_by_host", handled_by_host),
    ("sent_to_host", sent_to_host),
    ("sent_and_ignored", sent_and_ignored),
];
const END: [Case; 3] = [("off", off), ("of_the_host", of_the_host), ("sent", sent)];

/// Runs one case in the child process.
#[test]
fn child() {
    let Ok(name) = std::env::var(CASE) else {
        return;
    };
    let directory = PathBuf::from(std::env::var_os(DIRECTORY).unwrap());
    let case = SURVIVE.iter().chain(&END).find(|case| case.0 == name).unwrap();
    case.1(&directory);
}

fn run(name: &str) -> (ExitStatus, String) {
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "sigbus::child", "--nocapture"])
        .env(CASE, name)
        .env(DIRECTORY, directory.path())
        .output()
        .unwrap();
    (output.status, String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn the_process_survives_what_another_program_does_to_files() {
    for (name, _) in SURVIVE {
        let (status, said) = run(name);
        assert!(status.success(), "{name}: {status}: {said}");
    }
}

#[test]
fn signals_that_are_not_about_a_store_end_the_process_as_ever() {
    for (name, _) in END {
        let (status, said) = run(name);
        assert_eq!(status.signal(), Some(libc::SIGBUS), "{name}: {status}: {said}");
    }
}
