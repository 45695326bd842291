//! Writes the error output of the worker on a thread of its own, so that no job and no time limit
//! depends on a reader of it.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::failure::{Failure, line_of};
use crate::threads;

/// Beyond this many unwritten bytes, a command must wait.
const MAX_BYTES: usize = 1 << 20;
/// If the reader takes nothing for so long, further output is dropped until it continues.
const STALL: Duration = Duration::from_secs(1);

pub(super) struct Forwarder {
    parts: Sender<Vec<u8>>,
    thread: Option<JoinHandle<()>>,
    sent_bytes: AtomicUsize,
    written_bytes: Arc<AtomicUsize>,
    /// `written_bytes` when the reader has last stalled.
    stalled_at: AtomicUsize,
}

impl Forwarder {
    pub(super) fn start() -> Result<Self, Failure> {
        let ((parts, received), written_bytes) =
            (channel::<Vec<u8>>(), Arc::<AtomicUsize>::default());
        let written = Arc::clone(&written_bytes);
        let thread = threads::start(move || {
            for part in received {
                // A closed output is no failure of a job.
                let _ = io::stderr().write_all(&part);
                written.fetch_add(part.len(), Ordering::SeqCst);
            }
        })?;
        let (thread, stalled_at) = (Some(thread), usize::MAX.into());
        Ok(Self { parts, thread, sent_bytes: 0.into(), written_bytes, stalled_at })
    }

    pub(super) fn send(&self, bytes: &[u8]) {
        if !bytes.is_empty() && self.wait_for(MAX_BYTES) {
            self.sent_bytes.fetch_add(bytes.len(), Ordering::SeqCst);
            // The thread ends only after this value.
            let _ = self.parts.send(bytes.to_vec());
        }
    }

    /// Like [`report`](crate::failure::report).
    pub(super) fn report(&self, text: &str) {
        self.send(line_of(text).as_bytes());
    }

    /// Waits until at most so many bytes are unwritten. Returns false if the reader stalls.
    fn wait_for(&self, max_bytes: usize) -> bool {
        let (mut seen, mut since) = (0, Instant::now());
        loop {
            let written = self.written_bytes.load(Ordering::SeqCst);
            if self.sent_bytes.load(Ordering::SeqCst) <= written + max_bytes {
                return true;
            }
            if written != seen {
                (seen, since) = (written, Instant::now());
            }
            if since.elapsed() > STALL || self.stalled_at.load(Ordering::SeqCst) == written {
                self.stalled_at.store(written, Ordering::SeqCst);
                return false;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        let is_written = self.wait_for(0);
        self.parts = channel().0;
        if let Some(thread) = self.thread.take().filter(|_| is_written) {
            // It cannot panic.
            let _ = thread.join();
        }
    }
}
