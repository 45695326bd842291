//! `append`: appends one message per input line.
//!
//! One thread reads the input ahead, and `--threads` threads append. With `--inflight`, another
//! thread takes the completions. The command writes a line to `--acks` only after the store has
//! acknowledged the message. With synchronous flush this is after the sync, otherwise when the
//! message is in the page cache.

mod acknowledgement;
mod check;
mod copy;
mod destination;
mod fields;
mod input;
mod message;
mod packs;
mod text;
mod waiting;
mod window;
mod worker;

use std::cell::Cell;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel, sync_channel};
use std::time::{Duration, Instant};

use cairnlog::{FlushMode, Store, StoreOptions};
use parking_lot::Mutex;
use serde::Serialize;

use self::acknowledgement::{Acknowledgements, Totals};
use self::destination::Destination;
use self::input::{InputProgress, Reader};
use self::message::Shared;
use self::packs::Pack;
use self::window::Event;
use self::worker::{Stop, Worker};
use crate::arguments::{Append, Flush, Format};
use crate::failure::{Failure, Outcome, report};
use crate::latency::human;
use crate::plural::{counted, counted_as};
use crate::sys::{closed, interrupt};
use crate::{progress, threads};

/// The most chunks that are read ahead.
const CHUNKS_AHEAD: usize = 16;
/// How often the main thread checks for Ctrl-C and updates the progress bar.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the threads may take to write the last acknowledgements after Ctrl-C or a failure.
const STOP_GRACE: Duration = Duration::from_secs(10);

pub(crate) fn run(command: &Append, mut options: StoreOptions) -> Outcome {
    let is_typed = input::is_typed(&command.files);
    if is_typed {
        check_last_key(command)?;
    }
    set_options(command, &mut options)?;
    input::check(&command.files)?;
    command.acks.as_deref().map_or(Ok(()), acknowledgement::check)?;
    if acks_to_stdout(command) {
        closed::check_stdout()?;
    }
    let in_effect = Store::options_in_effect(&command.dir, &options)?;
    let max_line_bytes = max_line_bytes(command.format, in_effect.max_message_size_bytes);
    check::run(command, &in_effect, max_line_bytes)?;
    let destination = Arc::new(Destination::open(command, &options, &in_effect)?);
    let acknowledgements = if command.ids {
        Acknowledgements::of_ids()
    } else {
        Acknowledgements::new(command.acks.as_deref())
    };
    let acknowledgements = match acknowledgements {
        Ok(acknowledgements) => Arc::new(acknowledgements),
        Err(failure) => {
            destination.store().close()?;
            return Err(failure);
        }
    };
    if is_typed && io::stderr().is_terminal() {
        report("type one message per line, and Ctrl-D at the end");
    }
    let started = Instant::now();
    let progress = Arc::new(InputProgress::default());
    let append = || append_all(command, &destination, &acknowledgements, max_line_bytes, &progress);
    let mut ran = destination.begin().and_then(|()| append());
    if ran.is_ok() && progress.bytes.load(Ordering::Relaxed) == 0 {
        ran = check_last_key(command);
    }
    ran = ran.and_then(|()| destination.finish());
    let closed = destination.store().close();
    let elapsed = started.elapsed();
    let summary = acknowledgements.totals(|totals| Summary::new(totals, elapsed, &progress));
    let written = match (&ran, summary) {
        (Err(Failure::ClosedPipe), _) | (_, None) => Ok(()),
        (_, Some(summary)) => summary.write(command),
    };
    ran.map_err(|failure| with_stored(failure, command, &acknowledgements))?;
    closed?;
    // If Ctrl-C has also ended the program that wrote the input, this looks like its end.
    interrupt::check()?;
    written
}

/// Adds the number of stored messages to a failure, because the user must leave out their lines
/// next time.
fn with_stored(failure: Failure, command: &Append, acknowledgements: &Acknowledgements) -> Failure {
    let stored = acknowledgements.totals(|totals| totals.messages).unwrap_or(0);
    match failure {
        Failure::Failed(text) if stored > 0 => {
            let which = if command.threads > 1 { " (--acks names them)" } else { "" };
            let stored = counted_as(
                stored,
                "message is stored already, so leave out its line",
                "messages are stored already, so leave out their lines",
            );
            Failure::Failed(format!("{text}; {stored}{which} next time"))
        }
        failure => failure,
    }
}

/// Fails if arguments contradict each other, or if the user swapped the store and the input.
pub(crate) fn check_usage(command: &Append) -> Outcome {
    if command.format == Format::Lines && command.topic.is_none() {
        return Err(Failure::Usage(
            "wrong usage: --format lines needs a topic (-t TOPIC)".to_owned(),
        ));
    }
    if command.format == Format::Lines && command.unique.is_some() && command.unique_key.is_none() {
        return Err(Failure::Usage(
            "wrong usage: --unique needs a key (--unique-key KEY)".to_owned(),
        ));
    }
    if command.dir.is_file() {
        return Err(Failure::Usage(format!(
            "wrong usage: {} is a file: the directory of the store comes first, then the input",
            command.dir.display()
        )));
    }
    if command.json && acks_to_stdout(command) {
        return Err(Failure::Usage(
            "wrong usage: --acks - and --json both write to standard output".to_owned(),
        ));
    }
    Ok(())
}

/// Fails if the last key is the name of a file and no other input is named. The list of keys ends
/// only at another option, so the user probably meant the file as input.
///
/// Call this only if standard input is a terminal or was empty. Otherwise the messages come from
/// there, and the user may have meant the key.
fn check_last_key(command: &Append) -> Outcome {
    match command.keys.last() {
        Some(key) if command.files.is_empty() && Path::new(key).is_file() => {
            Err(Failure::Usage(format!(
                "wrong usage: the file {key} was read as one more key: write -- before it, or \
                 --keys after it"
            )))
        }
        _ => Ok(()),
    }
}

fn acks_to_stdout(command: &Append) -> bool {
    command.ids || command.acks.as_deref() == Some(Path::new("-"))
}

fn set_options(command: &Append, options: &mut StoreOptions) -> Outcome {
    match command.flush {
        Some(Flush::Sync) => options.flush_mode = FlushMode::Sync,
        Some(Flush::Async) => options.flush_mode = FlushMode::Async,
        None => {}
    }
    if command.pool {
        options.transient_store_pool_enable = true;
    }
    // A preset replaces the default size unless it is named.
    let named = |size: usize| options.set("segment_size_bytes", &size.to_string());
    let checked = command.segment_size.map_or(Ok(()), named).and_then(|()| options.validate());
    checked.map_err(|error| Failure::Usage(format!("wrong usage: {error}")))
}

/// The longest input line in bytes. A plain line is a body. In a JSON object, each byte of the body
/// can take six characters, and there are other fields.
fn max_line_bytes(format: Format, max_message_size_bytes: u32) -> usize {
    let body = usize::try_from(max_message_size_bytes).unwrap_or(usize::MAX);
    match format {
        Format::Lines => body,
        Format::Jsonl => body.saturating_mul(6).saturating_add(1 << 20),
    }
}

fn append_all(
    command: &Append,
    destination: &Arc<Destination>,
    acknowledgements: &Arc<Acknowledgements>,
    max_line_bytes: usize,
    progress: &Arc<InputProgress>,
) -> Outcome {
    let stop = Arc::new(Stop::default());
    let (chunk_sender, chunks) = sync_channel(CHUNKS_AHEAD);
    let chunks = Arc::new(Mutex::new(chunks));
    let (finished_sender, finished) = channel();
    let (event_sender, events) = channel();
    let worker = Worker {
        destination: Arc::clone(destination),
        shared: Shared::new(command),
        format: command.format,
        every: command.every.clone(),
        pack: command.pack.map(|compression| Pack::new(compression, max_line_bytes)),
        queue_offset: Cell::new(command.if_queue_offset),
        inflight: command.inflight as usize,
        chunks,
        acknowledgements: Arc::clone(acknowledgements),
        stop: Arc::clone(&stop),
        events: event_sender.clone(),
    };
    // The reader starts last. So if a thread cannot start, the others end without any input.
    let mut running = 0;
    for _ in 0..command.threads {
        let worker = worker.clone();
        let finished = finished_sender.clone();
        threads::start(move || finished.send(worker.run()))?;
        running += 1;
    }
    let acknowledged = {
        let (sender, acknowledged) = channel();
        let stop = Arc::clone(&stop);
        let acknowledgements = Arc::clone(acknowledgements);
        let acknowledge = move || worker::acknowledge(&events, &acknowledgements, &stop);
        threads::start(move || sender.send(acknowledge()))?;
        acknowledged
    };
    drop(worker);
    let read = Arc::clone(progress);
    let files = command.files.clone();
    let format = command.format;
    threads::start(move || {
        finished_sender.send(Reader::new(chunk_sender, max_line_bytes, &read).run(&files, format))
    })?;
    running += 1;
    // The bar must not overwrite lines that a user types or reads.
    let is_in_use =
        input::is_typed(&command.files) || acks_to_stdout(command) && io::stdout().is_terminal();
    let bar = if !is_in_use {
        progress::bytes(input::total_bytes(&command.files), "appending")
    } else {
        progress::none()
    };
    let show = || bar.set_position(progress.bytes.load(Ordering::Relaxed));
    let appended = wait_for(running, &finished, &stop, show);
    // The workers have waited for their completions. But a blocked output may still hold back some
    // acknowledgements.
    let _ = event_sender.send(Event::End);
    let acknowledged = acknowledged
        .recv_timeout(if appended.is_ok() { Duration::MAX } else { STOP_GRACE })
        .unwrap_or(Ok(()));
    bar.finish_and_clear();
    appended.and(acknowledged)
}

/// Waits for this many threads and returns the first failure. After a failure or Ctrl-C it waits at
/// most [`STOP_GRACE`], and not for the reader thread, because that may be blocked in a read that
/// never ends.
fn wait_for(
    mut running: usize,
    finished: &Receiver<Outcome>,
    stop: &Stop,
    show: impl Fn(),
) -> Outcome {
    let mut first: Outcome = Ok(());
    let mut deadline: Option<Instant> = None;
    while running > 0 {
        show();
        match finished.recv_timeout(POLL_INTERVAL) {
            Ok(outcome) => {
                running -= 1;
                if outcome.is_err() {
                    stop.stop();
                    if first.is_ok() {
                        first = outcome;
                    }
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        if interrupt::interrupted() && deadline.is_none() {
            stop.stop();
            if first.is_ok() {
                first = Err(Failure::Interrupted);
            }
        }
        if stop.stopped() {
            let until = *deadline.get_or_insert_with(|| Instant::now() + STOP_GRACE);
            if running <= 1 && stop.workers() == 0 || Instant::now() >= until {
                break;
            }
        }
    }
    first
}

/// The summary that the command prints at its end.
#[derive(Debug, Serialize)]
struct Summary {
    messages: u64,
    repeated: u64,
    bytes: u64,
    seconds: f64,
    messages_per_second: f64,
    p50_ns: u64,
    p99_ns: u64,
    max_ns: u64,
    empty_lines: u64,
    ended_records: u64,
}

impl Summary {
    fn new(totals: &Totals, elapsed: Duration, progress: &InputProgress) -> Self {
        let seconds = elapsed.as_secs_f64().max(1e-9);
        Self {
            messages: totals.messages,
            repeated: totals.repeated,
            bytes: totals.body_bytes,
            seconds,
            messages_per_second: totals.messages as f64 / seconds,
            p50_ns: totals.latencies.quantile_ns(0.5),
            p99_ns: totals.latencies.quantile_ns(0.99),
            max_ns: totals.latencies.max_ns(),
            empty_lines: progress.empty_lines.load(Ordering::Relaxed),
            ended_records: progress.ended_records.load(Ordering::Relaxed),
        }
    }

    fn text(&self) -> String {
        let mut text =
            format!("{}, {}", counted(self.messages, "message"), counted(self.bytes, "byte"));
        if self.messages > 0 {
            text.push_str(&format!(
                ", {:.0} messages/s, p50 {}, p99 {}, max {}",
                self.messages_per_second,
                human(self.p50_ns),
                human(self.p99_ns),
                human(self.max_ns),
            ));
        }
        if self.repeated > 0 {
            text.push_str(&format!(", {} repeated and not appended", self.repeated));
        }
        if self.empty_lines > 0 {
            text.push_str(&format!(", {} skipped", counted(self.empty_lines, "empty line")));
        }
        if self.ended_records > 0 {
            text.push_str(&format!(
                ", {} of ended delays, ended transactions and deleted topics skipped",
                counted(self.ended_records, "record")
            ));
        }
        text
    }

    /// Writes to standard output, or to standard error if `--acks -` uses standard output.
    fn write(&self, command: &Append) -> Outcome {
        if acks_to_stdout(command) {
            report(&self.text());
            return Ok(());
        }
        let line = if command.json {
            serde_json::to_string(self)
                .map_err(|error| Failure::failed("cannot write the summary", error))?
        } else {
            self.text()
        };
        writeln!(io::stdout().lock(), "{line}")
            .map_err(|error| Failure::write("cannot write to standard output", &error))
    }
}
