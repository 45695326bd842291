//! The threads of the store leave the signals of the program to the program.

use std::sync::{Arc, mpsc};
use std::time::Instant;

use super::PATIENCE;
use super::scene::Scene;
use crate::FlushMode;
use crate::runtime::service::{ServiceThread, Signal};

/// A set of signals in a `status` file of `/proc`.
fn signals(status: &str, field: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    u64::from_str_radix(line.trim(), 16).unwrap()
}

fn own_signals(field: &str) -> u64 {
    signals(&std::fs::read_to_string("/proc/thread-self/status").unwrap(), field)
}

fn set(numbers: &[i32]) -> u64 {
    numbers.iter().map(|number| 1 << (number - 1)).sum()
}

fn of_programs() -> u64 {
    set(&[
        libc::SIGTERM,
        libc::SIGINT,
        libc::SIGHUP,
        libc::SIGQUIT,
        libc::SIGCHLD,
        libc::SIGUSR1,
        libc::SIGUSR2,
        libc::SIGALRM,
        libc::SIGPIPE,
        libc::SIGXFSZ,
    ])
}

fn of_faults() -> u64 {
    set(&[libc::SIGBUS, libc::SIGSEGV, libc::SIGILL, libc::SIGFPE, libc::SIGABRT])
}

/// What a new thread of the store returns.
fn on_thread<T: Send + 'static>(for_program: bool, look: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = mpsc::channel();
    let body = move |_: &Signal| sender.send(look()).unwrap();
    let thread = if for_program {
        ServiceThread::start_for_program("test", Arc::default(), body, |_| {})
    } else {
        ServiceThread::start("test", Arc::default(), body, |_| {})
    };
    let found = receiver.recv().unwrap();
    thread.unwrap().stop_and_join();
    found
}

/// A program that reads SIGTERM from a `signalfd` would be killed if one thread took the signal.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn threads_of_the_store_block_the_signals_of_the_program() {
    let before = own_signals("SigBlk:");
    let blocked = on_thread(false, || own_signals("SigBlk:"));
    assert_eq!(blocked & of_programs(), of_programs(), "{blocked:x}");
    assert_eq!(blocked & of_faults(), 0, "{blocked:x}");
    assert_eq!(own_signals("SigBlk:"), before);
    // Listeners may start programs, which inherit the blocked signals.
    let blocked = on_thread(true, || own_signals("SigBlk:"));
    assert_eq!(blocked, before | set(&[libc::SIGXFSZ]));

    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    // A thread gets its name when it begins to run.
    let until = Instant::now() + PATIENCE;
    while checked_threads() < 2 {
        assert!(Instant::now() < until);
        std::thread::yield_now();
    }
    store.close().unwrap();
}

/// Checks the threads of all stores in this process, except those that call the program. Returns
/// their number.
fn checked_threads() -> usize {
    let mut seen = 0;
    for thread in std::fs::read_dir("/proc/self/task").unwrap().flatten() {
        // Threads of other tests can end meanwhile.
        let read = |name| std::fs::read_to_string(thread.path().join(name)).unwrap_or_default();
        let name = read("comm");
        let status = read("status");
        let mut calls_program = ["cairn-consume", "cairn-check"].iter();
        if name.starts_with("cairn-")
            && !status.is_empty()
            && !calls_program.any(|calls| name.starts_with(calls))
        {
            let blocked = signals(&status, "SigBlk:");
            assert_eq!(blocked & of_programs(), of_programs(), "{name}");
            seen += 1;
        }
    }
    seen
}
