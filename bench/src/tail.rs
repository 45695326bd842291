//! Measures the time from an append until a waiting reader in another thread has the message.
//! The reader does not wait for a sync. `syncing_tail.rs` measures one that does.

use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use cairnlog::{Filter, Message, QueueOffset};

use crate::amounts::Amounts;
use crate::latency::{Latencies, Sent};
use crate::report::{Figure, Report, Target};
use crate::scene::{self, LONG, SMALL_BODY, TOPIC, TemporaryStore, body};
use crate::{Case, Result};

/// The pause between two messages, so that the reader waits again.
const PAUSE: Duration = Duration::from_micros(100);
/// More bytes than a store needs in a turn.
const STORE_BYTES: usize = 64 << 20;

const MEDIAN: Figure = Figure {
    name: "append to waiting reader, async store, p50",
    unit: "us",
    floor: "wake a thread that waits on a condition variable",
    target: Some(Target::AtMost(20.0)),
};
const SLOWEST: Figure =
    Figure { name: "append to waiting reader, async store, p99", target: None, ..MEDIAN };
struct Tail {
    path: PathBuf,
    amounts: Amounts,
}

/// Each round creates its own stores.
pub(crate) fn prepare(path: &Path, amounts: Amounts) -> Result<Box<dyn Case>> {
    Ok(Box::new(Tail { path: path.to_path_buf(), amounts }))
}

impl Case for Tail {
    fn round(&mut self, report: &mut Report) -> Result<()> {
        let floor = ping(self.amounts.tail)?;
        let tail = self.turn(self.amounts.tail)?;
        report.add(MEDIAN, tail.microseconds(0.5), floor.microseconds(0.5));
        report.add(SLOWEST, tail.microseconds(0.99), floor.microseconds(0.99));
        Ok(())
    }
}

impl Tail {
    /// Appends messages one by one while another thread waits for each of them.
    fn turn(&self, count: usize) -> Result<Latencies> {
        let mut options = scene::options();
        options.read_uncommitted = true;
        let store = TemporaryStore::new(&self.path.join("store"), &options, STORE_BYTES)?;
        let sent = Sent::new(count);
        let body = body(SMALL_BODY);
        let mut reader = store.store.tail(TOPIC, 0, QueueOffset::new(0), Filter::all())?;
        let queue = store.store.queue(TOPIC, 0)?;
        let latencies = thread::scope(|scope| {
            let reading = scope.spawn(|| -> Result<Latencies> {
                let mut latencies = Latencies::new()?;
                for _ in 0..count {
                    let message = reader.next_timeout(LONG)?.ok_or("no message came")?;
                    let number = usize::try_from(message.queue_offset().get())?;
                    latencies.record(sent.received(number));
                }
                Ok(latencies)
            });
            for number in 0..count {
                thread::sleep(PAUSE);
                sent.send(number);
                queue.append(&Message::new(TOPIC, &body))?;
            }
            reading.join().unwrap_or_else(|_| Err("the reader failed".into()))
        })?;
        drop((reader, queue));
        store.remove()?;
        Ok(latencies)
    }
}

/// A counter that a thread can wait for.
#[derive(Default)]
struct Gate {
    passed: Mutex<usize>,
    changed: Condvar,
}

impl Gate {
    fn pass(&self) {
        *self.passed.lock().unwrap_or_else(PoisonError::into_inner) += 1;
        self.changed.notify_one();
    }

    fn wait_past(&self, number: usize) {
        let mut passed = self.passed.lock().unwrap_or_else(PoisonError::into_inner);
        while *passed <= number {
            passed = self.changed.wait(passed).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// The baseline: wakes a thread, again and again.
fn ping(count: usize) -> Result<Latencies> {
    let sent = Sent::new(count);
    let gate = Gate::default();
    thread::scope(|scope| {
        let reading = scope.spawn(|| -> Result<Latencies> {
            let mut latencies = Latencies::new()?;
            for number in 0..count {
                gate.wait_past(number);
                latencies.record(sent.received(number));
            }
            Ok(latencies)
        });
        for number in 0..count {
            thread::sleep(PAUSE);
            sent.send(number);
            gate.pass();
        }
        reading.join().unwrap_or_else(|_| Err("the reader failed".into()))
    })
}
