//! Writes the error output of the worker on a thread of its own, so that no job and no time limit
//! depends on a reader of it.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::failure::{Failure, line_of};
use crate::sys::pipe;
use crate::threads;

/// Beyond this many unwritten bytes, a command must wait.
const MAX_BYTES: usize = 1 << 20;
/// If the reader takes nothing for so long, further output is dropped until it continues.
const STALL: Duration = Duration::from_secs(1);
/// A write begins only if a pipe has a free page. It leaves a part of that page empty, so that the
/// last notice fits although the reader stalls.
const BYTES_PER_WRITE: usize = 3584;
/// How often a thread that waits for the reader checks whether the worker ends.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many times the worker looks for the end of that thread.
const LAST_POLLS: usize = 3000;

enum Part {
    Output(Vec<u8>),
    /// So many bytes are missing here.
    Gap(usize),
    End,
}

/// What the worker and the thread know of each other.
#[derive(Default)]
struct Progress {
    written_bytes: AtomicUsize,
    /// Whether the thread must stop waiting for the reader.
    is_ending: AtomicBool,
}

pub(super) struct Forwarder {
    parts: Sender<Part>,
    thread: JoinHandle<()>,
    progress: Arc<Progress>,
    sent_bytes: AtomicUsize,
    /// The bytes that were dropped since the last gap was sent.
    dropped_bytes: AtomicUsize,
    /// `written_bytes` when the reader has last stalled.
    stalled_at: AtomicUsize,
}

impl Forwarder {
    pub(super) fn start() -> Result<Self, Failure> {
        let (parts, received) = channel();
        let progress = Arc::<Progress>::default();
        let shared = Arc::clone(&progress);
        Ok(Self {
            parts,
            thread: threads::start(move || write_parts(&received, &shared))?,
            progress,
            sent_bytes: 0.into(),
            dropped_bytes: 0.into(),
            stalled_at: usize::MAX.into(),
        })
    }

    pub(super) fn send(&self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        if self.wait_for(MAX_BYTES) {
            self.send_gap();
            self.sent_bytes.fetch_add(bytes.len(), Ordering::SeqCst);
            self.send_part(Part::Output(bytes.to_vec()));
        } else {
            self.dropped_bytes.fetch_add(bytes.len(), Ordering::SeqCst);
        }
    }

    /// Says what was dropped, if the reader has continued since.
    pub(super) fn report_dropped(&self) {
        let written = self.progress.written_bytes.load(Ordering::SeqCst);
        if written != self.stalled_at.load(Ordering::SeqCst) {
            self.send_gap();
        }
    }

    fn send_gap(&self) {
        if let bytes @ 1.. = self.dropped_bytes.swap(0, Ordering::SeqCst) {
            self.send_part(Part::Gap(bytes));
        }
    }

    fn send_part(&self, part: Part) {
        // The thread ends only after the last part.
        let _ = self.parts.send(part);
    }

    /// Writes the rest, unless the reader stalls. Returns false if output is missing, and not even
    /// the notice of that can be written.
    pub(super) fn finish(&self) -> bool {
        self.send_gap();
        self.send_part(Part::End);
        self.wait_for(0);
        self.progress.is_ending.store(true, Ordering::SeqCst);
        (0..LAST_POLLS).any(|_| {
            thread::sleep(Duration::from_millis(1));
            self.thread.is_finished()
        })
    }

    /// Like [`report`](crate::failure::report).
    pub(super) fn report(&self, text: &str) {
        self.send(line_of(text).as_bytes());
    }

    /// Waits until at most so many bytes are unwritten. Returns false if the reader stalls.
    fn wait_for(&self, max_bytes: usize) -> bool {
        let mut seen = 0;
        let mut since = Instant::now();
        loop {
            let written = self.progress.written_bytes.load(Ordering::SeqCst);
            if self.sent_bytes.load(Ordering::SeqCst) <= written + max_bytes {
                return true;
            }
            if written != seen {
                seen = written;
                since = Instant::now();
            }
            if since.elapsed() > STALL || self.stalled_at.load(Ordering::SeqCst) == written {
                self.stalled_at.store(written, Ordering::SeqCst);
                return false;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }
}

fn write_parts(parts: &Receiver<Part>, progress: &Progress) {
    let mut unwritten_bytes = 0;
    for part in parts {
        match part {
            Part::Output(bytes) => {
                for chunk in bytes.chunks(BYTES_PER_WRITE) {
                    if unwritten_bytes == 0 && wait_for_room(progress) {
                        write(chunk);
                        progress.written_bytes.fetch_add(chunk.len(), Ordering::SeqCst);
                    } else {
                        unwritten_bytes += chunk.len();
                    }
                }
            }
            Part::Gap(bytes) if unwritten_bytes == 0 && wait_for_room(progress) => {
                write_notice(bytes);
            }
            Part::Gap(bytes) => unwritten_bytes += bytes,
            Part::End => break,
        }
    }
    if unwritten_bytes > 0 {
        write_notice(unwritten_bytes);
    }
}

/// Returns false if the worker ends first.
fn wait_for_room(progress: &Progress) -> bool {
    while pipe::is_stderr_full(POLL_INTERVAL) {
        if progress.is_ending.load(Ordering::SeqCst) {
            return false;
        }
    }
    true
}

fn write_notice(bytes: usize) {
    let text = format!("{bytes} bytes of error output were dropped, because nothing read them");
    // The output can end in the middle of a line.
    write(format!("\n{}", line_of(&text)).as_bytes());
}

fn write(bytes: &[u8]) {
    // A closed error output is no failure of a job.
    let _ = io::stderr().write_all(bytes);
}
