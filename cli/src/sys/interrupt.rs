//! Handles Ctrl-C. It sets a flag, which commands check, so that they can end in order.
#![allow(unsafe_code, reason = "waiting for signals is a C call")]

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// The exit status after Ctrl-C.
pub(crate) const INTERRUPTED_STATUS: u8 = 130;

/// How long a command that only reads may take to notice Ctrl-C. A full pipe, for example, blocks
/// it.
pub(crate) const GRACE: Duration = Duration::from_millis(1000);

/// How often a command that waits checks for Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// What the first Ctrl-C does. The second one always ends the process at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// The command must flush or delete something. It gets as much time as it needs.
    Wait,
    /// The command only reads. If it does not notice Ctrl-C soon, the process ends.
    End,
}

/// Why work was left unfinished.
#[derive(Debug)]
pub(crate) enum Unfinished {
    /// Ctrl-C.
    Interrupted,
    /// The system has refused a thread for the work.
    NoThread(io::Error),
    /// The thread of the work has panicked.
    Panicked,
}

/// Handles Ctrl-C from now on, and also the signals that ask the process to end. A thread waits for
/// them. Call this before there are other threads, because they must keep the signals blocked, too.
pub(crate) fn install(interruption: Interruption) -> io::Result<()> {
    let signals = block_signals();
    let wait = move || {
        let mut signal = 0;
        // SAFETY: the set and the place for the signal exist during the call.
        while unsafe { libc::sigwait(&raw const signals, &raw mut signal) } == 0 {
            if INTERRUPTED.swap(true, Ordering::SeqCst) {
                std::process::exit(i32::from(INTERRUPTED_STATUS));
            }
            // Without another thread, a second Ctrl-C cannot shorten the time.
            if interruption == Interruption::End
                && thread::Builder::new().spawn(end_after_grace).is_err()
            {
                end_after_grace();
            }
        }
    };
    thread::Builder::new().name("ctrl-c".to_owned()).spawn(wait).map(|_| ())
}

fn end_after_grace() {
    thread::sleep(GRACE);
    std::process::exit(i32::from(INTERRUPTED_STATUS));
}

/// Lets the signals wait until a thread asks for them, and returns their set. Leaves out `SIGHUP`
/// if `nohup` has started the process. `SIGINT` always counts, although shells let commands in the
/// background ignore it: scripts end them with it.
fn block_signals() -> libc::sigset_t {
    // SAFETY: this is a C struct of integers, for which zero is a value.
    let mut signals: libc::sigset_t = unsafe { std::mem::zeroed() };
    let hangup = (!ignores_hangup()).then_some(libc::SIGHUP);
    for signal in [libc::SIGINT, libc::SIGTERM].into_iter().chain(hangup) {
        // SAFETY: the set is initialised, and these signals exist.
        unsafe { libc::sigaddset(&raw mut signals, signal) };
    }
    // SAFETY: the call only reads the set, and changes the mask of this thread.
    unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &raw const signals, std::ptr::null_mut()) };
    if cfg!(any(target_os = "macos", cairnlog_portable)) {
        // macOS discards an ignored signal even while it is blocked.
        // SAFETY: the default action may be set at any time.
        unsafe { libc::signal(libc::SIGINT, libc::SIG_DFL) };
    }
    signals
}

fn ignores_hangup() -> bool {
    // SAFETY: this is a C struct of integers and an address, for which zero is a value.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: the call writes only to `action`, and changes nothing without a new action.
    unsafe { libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) };
    action.sa_sigaction == libc::SIG_IGN
}

/// Runs `work`, which may have to wait for another process or a user. If it is not done this long
/// after Ctrl-C, fails with [`Unfinished::Interrupted`] and leaves `work` behind.
pub(crate) fn unless_interrupted<R: Send + 'static>(
    patience: Duration,
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R, Unfinished> {
    let mut deadline = None;
    let (sender, results) = mpsc::channel();
    // The receiver is gone only after Ctrl-C.
    thread::Builder::new()
        .spawn(move || drop(sender.send(work())))
        .map_err(Unfinished::NoThread)?;
    loop {
        match results.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Timeout) if interrupted() => {
                let now = Instant::now();
                if now >= *deadline.get_or_insert(now + patience) {
                    return Err(Unfinished::Interrupted);
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Err(Unfinished::Panicked),
        }
    }
}

/// Whether Ctrl-C was pressed.
pub(crate) fn interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Fails with [`Unfinished::Interrupted`] after Ctrl-C.
pub(crate) fn check() -> Result<(), Unfinished> {
    if interrupted() {
        return Err(Unfinished::Interrupted);
    }
    Ok(())
}
