//! Measures what it costs that a tail returns only durable messages: the delay of a lone message,
//! the rate of a busy writer, and the bytes that go to the device.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{Filter, Message, QueueOffset};

use crate::amounts::Amounts;
use crate::latency::{Latencies, Sent};
use crate::report::{Figure, Report, Target};
use crate::scene::{self, LONG, SMALL_BODY, TOPIC, TemporaryStore, body, per_second};
use crate::{Case, Result};

/// The pause before a lone message. It is longer than that between two syncs of tails.
const PAUSE: Duration = Duration::from_millis(20);
/// More bytes than a store needs for each message.
const MESSAGE_BYTES: usize = 300;

const LONE: Figure = Figure {
    name: "lone message to a syncing tail, p50",
    unit: "us",
    floor: "append and flush",
    target: None,
};
const SLOWEST_LONE: Figure = Figure { name: "lone message to a syncing tail, p99", ..LONE };
const BUSY: Figure = Figure {
    name: "busy writer beside a syncing tail",
    unit: "messages/s",
    floor: "the same without a tail",
    target: Some(Target::RatioAtLeast(0.5)),
};
const BYTES_OF_BUSY: Figure = Figure {
    name: "bytes to the device, busy writer beside a syncing tail",
    unit: "bytes/message",
    target: None,
    ..BUSY
};
const BYTES_OF_LONE: Figure =
    Figure { name: "bytes to the device, lone messages beside a syncing tail", ..BYTES_OF_BUSY };

struct SyncingTail {
    path: PathBuf,
    amounts: Amounts,
}

/// What follows the appends of a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum After {
    Nothing,
    Flush,
    Tail,
}

struct Turn {
    /// From an append to the end of its flush, or to its arrival at the tail.
    latencies: Latencies,
    appends_per_second: f64,
    /// Includes opening and closing. `None` if the system does not count them.
    bytes_per_message: Option<f64>,
}

/// Each round creates its own stores.
pub(crate) fn prepare(path: &Path, amounts: Amounts) -> Result<Box<dyn Case>> {
    Ok(Box::new(SyncingTail { path: path.to_path_buf(), amounts }))
}

impl Case for SyncingTail {
    fn round(&mut self, report: &mut Report) -> Result<()> {
        let Amounts { lone, busy, .. } = self.amounts;
        let flushed = self.turn(lone, Some(PAUSE), After::Flush)?.latencies;
        let lone_alone = self.turn(lone, Some(PAUSE), After::Nothing)?;
        let lone = self.turn(lone, Some(PAUSE), After::Tail)?;
        report.add(LONE, lone.latencies.microseconds(0.5), flushed.microseconds(0.5));
        report.add(SLOWEST_LONE, lone.latencies.microseconds(0.99), flushed.microseconds(0.99));

        let busy_alone = self.turn(busy, None, After::Nothing)?;
        let busy = self.turn(busy, None, After::Tail)?;
        report.add(BUSY, busy.appends_per_second, busy_alone.appends_per_second);

        for (figure, turn, alone) in
            [(BYTES_OF_BUSY, busy, busy_alone), (BYTES_OF_LONE, lone, lone_alone)]
        {
            if let Some((bytes, floor)) = turn.bytes_per_message.zip(alone.bytes_per_message) {
                report.add(figure, bytes, floor);
            }
        }
        Ok(())
    }
}

impl SyncingTail {
    /// Appends messages one by one. Only with a pause does it measure their latencies.
    fn turn(&self, count: usize, pause: Option<Duration>, after: After) -> Result<Turn> {
        let written_before = written_bytes();
        let path = self.path.join("store");
        let store = TemporaryStore::new(&path, &scene::options(), count * MESSAGE_BYTES)?;
        let sent = Sent::new(pause.map_or(0, |_| count));
        let body = body(SMALL_BODY);
        let queue = store.store.queue(TOPIC, 0)?;
        let follow = || -> Result<Latencies> {
            let mut tail = store.store.tail(TOPIC, 0, QueueOffset::new(0), Filter::all())?;
            let mut latencies = Latencies::new()?;
            for number in 0..count {
                tail.next_timeout(LONG)?.ok_or("no message came")?;
                if pause.is_some() {
                    latencies.record(sent.received(number));
                }
            }
            Ok(latencies)
        };
        let (latencies, elapsed) = thread::scope(|scope| -> Result<_> {
            let following = (after == After::Tail).then(|| scope.spawn(follow));
            let mut latencies = Latencies::new()?;
            let begin = Instant::now();
            for number in 0..count {
                if let Some(pause) = pause {
                    thread::sleep(pause);
                    sent.send(number);
                }
                queue.append(&Message::new(TOPIC, &body))?;
                if after == After::Flush {
                    store.store.flush()?;
                    latencies.record(sent.received(number));
                }
            }
            let elapsed = begin.elapsed();
            if let Some(following) = following {
                latencies = following.join().map_err(|_| "the tail failed")??;
            }
            Ok((latencies, elapsed))
        })?;
        drop(queue);
        store.remove()?;
        let written = written_bytes().zip(written_before).map(|(now, before)| now - before);
        Ok(Turn {
            latencies,
            appends_per_second: per_second(count as u64, elapsed),
            bytes_per_message: written.filter(|it| *it > 0).map(|it| it as f64 / count as f64),
        })
    }
}

/// The bytes that this process has made the system write, without those of the journal.
fn written_bytes() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/self/io").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}
