//! The threads that append and the thread that takes completions.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{
    AppendResult, CompletionSink, Compression, EncodedBatch, Message, PhysicalOffset, QueueOffset,
    Result as StoreResult, Status, Store,
};
use parking_lot::Mutex;

use super::acknowledgement::{Acknowledged, Acknowledgements};
use super::copy::{self, Kind};
use super::destination::{Destination, refused};
use super::input::{Chunk, Line};
use super::message::{JsonMessage, Shared};
use super::packs::Pack;
use super::window::{AcknowledgingSink, Event, InFlight, Window};
use crate::arguments::Format;
use crate::failure::{Failure, Outcome};

/// How often a thread without input checks whether to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a thread repeats an append while the store is busy.
const BUSY_LIMIT: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const BUSY_PAUSE: Duration = Duration::from_millis(1);

/// Tells all threads to stop, and counts the appending threads.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    stopped: AtomicBool,
    workers: AtomicUsize,
}

impl Stop {
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
    }

    pub(crate) fn stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    /// The number of threads that append.
    pub(crate) fn workers(&self) -> usize {
        self.workers.load(Ordering::SeqCst)
    }
}

fn wrong(line: &Line, why: String) -> Failure {
    Failure::failed(format!("line {}", line.number), why)
}

/// The window and the completion sink of a thread that has several appends in flight.
struct Pipeline {
    window: Arc<Window>,
    sink: Arc<dyn CompletionSink>,
}

/// The data of an appending thread. Each thread has a clone.
#[derive(Clone)]
pub(crate) struct Worker {
    pub(crate) destination: Arc<Destination>,
    pub(crate) shared: Shared,
    pub(crate) format: Format,
    /// The schedule that makes each message a recurring job.
    pub(crate) every: Option<String>,
    /// An empty pack, if the lines are packed.
    pub(crate) pack: Option<Pack>,
    /// The queue offset that the next message must get.
    pub(crate) queue_offset: Cell<Option<u64>>,
    /// The most appends in flight at the same time.
    pub(crate) inflight: usize,
    pub(crate) chunks: Arc<Mutex<Receiver<Chunk>>>,
    pub(crate) acknowledgements: Arc<Acknowledgements>,
    pub(crate) stop: Arc<Stop>,
    /// Sends completions to the acknowledging thread.
    pub(crate) events: Sender<Event>,
}

impl Worker {
    /// Appends until the input ends or the command stops. Then waits for the appends in flight.
    pub(crate) fn run(&self) -> Outcome {
        self.stop.workers.fetch_add(1, Ordering::SeqCst);
        let pipeline = (self.inflight > 1).then(|| {
            let window = Window::new(self.inflight);
            let events = Mutex::new(self.events.clone());
            let sink: Arc<dyn CompletionSink> =
                Arc::new(AcknowledgingSink { window: Arc::clone(&window), events });
            Pipeline { window, sink }
        });
        let outcome = match self.pack.clone() {
            Some(pack) => self.append_packs(pack),
            None => self.append_lines(pipeline.as_ref()),
        };
        if let Some(pipeline) = pipeline {
            pipeline.window.drain(|| true);
        }
        self.stop.workers.fetch_sub(1, Ordering::SeqCst);
        outcome
    }

    fn append_lines(&self, pipeline: Option<&Pipeline>) -> Outcome {
        while let Some(chunk) = self.next_chunk() {
            for (line, bytes) in chunk.lines() {
                if self.stop.stopped() {
                    return Ok(());
                }
                match self.format {
                    Format::Lines => {
                        let append = |message: &Message<'_>| self.append(message, line, pipeline);
                        let appended = self.shared.with_line(line.ordinal, bytes, append);
                        appended.map_err(|why| wrong(line, why))??;
                    }
                    Format::Jsonl => self.append_object(line, bytes, pipeline)?,
                }
            }
        }
        Ok(())
    }

    /// No pack waits for the next chunk, which a slow pipe can send much later.
    fn append_packs(&self, mut pack: Pack) -> Outcome {
        while let Some(chunk) = self.next_chunk() {
            for (line, body) in chunk.lines() {
                if !pack.has_room_for(body) {
                    self.append_pack(&mut pack)?;
                }
                if pack.has_room_for(body) {
                    pack.add(line, body).map_err(|error| refused(line.number, &error))?;
                } else {
                    self.append_alone(line, body, pack.compression)?;
                }
            }
            self.append_pack(&mut pack)?;
        }
        Ok(())
    }

    fn append_alone(&self, line: &Line, body: &[u8], compression: Compression) -> Outcome {
        let append =
            |message: &Message<'_>| self.append(&message.compression(compression), line, None);
        self.shared.with_line(line.ordinal, body, append).map_err(|why| wrong(line, why))?
    }

    /// Appends the lines of a pack, if it has any, and empties it.
    fn append_pack(&self, pack: &mut Pack) -> Outcome {
        if let Some((line, body)) = pack.only_line() {
            self.append_alone(line, body, pack.compression)?;
            pack.clear();
        }
        let Some((first, _)) = pack.lines.first() else { return Ok(()) };
        let started = Instant::now();
        let append = |shared: &Message<'_>| {
            self.destination.prepare(shared, first.number, None)?;
            let batch = EncodedBatch { shared: *shared, items: &pack.items };
            self.try_while_busy(first, |store| store.append_packed(&batch, pack.compression))
        };
        let appended = self.shared.with_line(first.ordinal, &pack.items, append);
        let placed = appended.map_err(|why| wrong(first, why))??;
        let latency = started.elapsed();
        for ((line, body_bytes), offset) in pack.lines.iter().zip(placed.physical_offset.get()..) {
            let mut placed = placed;
            placed.physical_offset = PhysicalOffset::new(offset);
            let body_bytes = *body_bytes as u64;
            let acknowledged = Acknowledged { line: line.number, body_bytes, placed, latency };
            self.acknowledgements.add(&acknowledged)?;
        }
        pack.clear();
        Ok(())
    }

    fn append_object(&self, line: &Line, bytes: &[u8], pipeline: Option<&Pipeline>) -> Outcome {
        if bytes.iter().all(u8::is_ascii_whitespace) {
            return Ok(());
        }
        let object = JsonMessage::parse(bytes).map_err(|why| wrong(line, why))?;
        object
            .with_message(&self.shared, line.ordinal, |message| match Kind::of(message) {
                Kind::Plain => self.append(message, line, pipeline),
                kind => {
                    self.append_and_wait(message, line, |store| copy::append(store, kind, message))
                }
            })
            .map_err(|why| wrong(line, why))?
    }

    /// The next lines. `None` at the end of the input, or if the command stops.
    fn next_chunk(&self) -> Option<Chunk> {
        loop {
            if self.stop.stopped() {
                return None;
            }
            let chunks = self.chunks.lock();
            match chunks.recv_timeout(POLL_INTERVAL) {
                Ok(chunk) => return Some(chunk),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
    }

    fn append(&self, message: &Message<'_>, line: &Line, pipeline: Option<&Pipeline>) -> Outcome {
        if let Some(schedule) = &self.every {
            return self.append_every(schedule, message, line);
        }
        if let Some(offset) = self.queue_offset.get() {
            return self.append_and_wait(message, line, |store| {
                let placed = store.append_if(message, QueueOffset::new(offset))?;
                self.queue_offset.set(Some(offset + u64::from(!placed.is_repeated)));
                Ok(placed)
            });
        }
        let Some(pipeline) = pipeline else {
            return self.append_and_wait(message, line, |store| store.append(message));
        };
        self.destination.prepare(message, line.number, None)?;
        let in_flight = InFlight {
            line: line.number,
            body_bytes: message.body.len() as u64,
            started: Instant::now(),
        };
        let goes_on = || !self.stop.stopped();
        let Some(token) = pipeline.window.take(in_flight, goes_on) else {
            return Ok(());
        };
        let appended =
            self.try_while_busy(line, |store| store.submit(message, &pipeline.sink, token));
        if let Err(failure) = appended {
            pipeline.window.give_back(token);
            return Err(failure);
        }
        Ok(())
    }

    /// Appends the message of a recurring job.
    fn append_every(&self, schedule: &str, message: &Message<'_>, line: &Line) -> Outcome {
        let key = self.shared.series_key(message, self.format, line.ordinal);
        let key = key.map_err(|why| wrong(line, why.to_owned()))?;
        self.append_and_wait(message, line, |store| store.every(schedule, key, message))
    }

    fn append_and_wait(
        &self,
        message: &Message<'_>,
        line: &Line,
        append: impl Fn(&Store) -> StoreResult<AppendResult>,
    ) -> Outcome {
        self.destination.prepare(message, line.number, self.queue_offset.get())?;
        let started = Instant::now();
        let placed = self.try_while_busy(line, append)?;
        self.acknowledgements.add(&Acknowledged {
            line: line.number,
            body_bytes: message.body.len() as u64,
            placed,
            latency: started.elapsed(),
        })
    }

    /// Appends a message. While the store is busy, tries again for at most [`BUSY_LIMIT`].
    fn try_while_busy<T>(
        &self,
        line: &Line,
        append: impl Fn(&Store) -> StoreResult<T>,
    ) -> Result<T, Failure> {
        let started = Instant::now();
        loop {
            let error = match append(&self.destination.store()) {
                Ok(placed) => return Ok(placed),
                Err(error) => error,
            };
            let busy = matches!(error.status(), Status::PageCacheBusy | Status::PoolExhausted);
            if !busy || self.stop.stopped() || started.elapsed() >= BUSY_LIMIT {
                return Err(refused(line.number, &error));
            }
            thread::sleep(BUSY_PAUSE);
        }
    }
}

/// Takes completions until [`Event::End`]. Frees the slot of each append, then writes its
/// acknowledgement. Returns the first failure. It continues after a failure, because appending
/// threads may wait for free slots.
pub(crate) fn acknowledge(
    events: &Receiver<Event>,
    acknowledgements: &Acknowledgements,
    stop: &Stop,
) -> Outcome {
    let mut first: Outcome = Ok(());
    while let Ok(Event::Completed(window, group, at)) = events.recv() {
        for completion in group {
            let Some(append) = window.give_back(completion.token) else {
                continue;
            };
            let outcome = match completion.result {
                Err(error) => Err(refused(append.line, &error)),
                // The message is acknowledged, but after a failure the command writes no more
                // lines.
                Ok(_) if first.is_err() => Ok(()),
                Ok(placed) => acknowledgements.add(&Acknowledged {
                    line: append.line,
                    body_bytes: append.body_bytes,
                    placed,
                    latency: at.saturating_duration_since(append.started),
                }),
            };
            if outcome.is_err() && first.is_ok() {
                first = outcome;
                stop.stop();
            }
        }
    }
    first
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::sync::mpsc::channel;

    use cairnlog::{Completion, PhysicalOffset};

    use super::*;

    fn placed(offset: u64) -> AppendResult {
        AppendResult {
            physical_offset: PhysicalOffset::new(offset),
            size_bytes: 100,
            queue_offset: QueueOffset::new(offset / 100),
            queue_id: 3,
            message_count: 1,
            store_timestamp_ms: 1,
            store_host: SocketAddr::from((Ipv4Addr::LOCALHOST, 1)),
            is_repeated: false,
        }
    }

    #[test]
    fn a_failed_completion_is_never_acknowledged_and_ends_the_command() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("acks");
        let acknowledgements = Acknowledgements::new(Some(&path)).unwrap();
        let (sender, events) = channel();
        let window = Window::new(3);
        let sink =
            AcknowledgingSink { window: Arc::clone(&window), events: Mutex::new(sender.clone()) };
        let group = (0..3u64).map(|number| {
            let in_flight = InFlight { line: number + 1, body_bytes: 10, started: Instant::now() };
            let failed =
                cairnlog::Error::new(Status::FlushTimeout, "too slow").with_appended(placed(100));
            Completion {
                token: window.take(in_flight, || true).unwrap(),
                result: if number == 1 { Err(failed) } else { Ok(placed(100 * number)) },
            }
        });
        sink.complete(group.collect());
        sender.send(Event::End).unwrap();
        let stop = Stop::default();
        let failure = acknowledge(&events, &acknowledgements, &stop).unwrap_err();
        let Failure::Failed(text) = failure else {
            panic!("{failure:?}");
        };
        assert!(text.contains("line 2"), "{text}");
        assert!(text.contains("in the log at physical offset 100"), "{text}");
        assert!(stop.stopped());
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "1 0 3 0\n");
        window.drain(|| panic!("a place is not free"));
    }
}
