//! The operations whose instructions `bench/counts.py` counts. It runs this program under
//! callgrind.
//!
//! After each call of [`measured`], [`report`] prints a line with the name of the operation and how
//! often it was done.
#![deny(unsafe_code)]

use std::collections::VecDeque;
use std::error::Error;
use std::hint::black_box;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cairnlog::bindings::{Call, ReadAhead, ReadInto, Source, Taken};
use cairnlog::{
    Completion, CompletionSink, Consumer, ConsumerOptions, DelayQuery, Delivery, FlushMode,
    LogReader, Message, PhysicalOffset, Preset, ReadRequest, ScanOptions, Store, StoreOptions,
};
use clap::Parser;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// How often an operation is repeated while its instructions are counted.
const REPETITIONS: u32 = 500;
/// How often everything is counted. The results differ, because the store does other work at the
/// same time.
const ROUNDS: usize = 5;
/// The number of messages in a call that appends many. They are written to the log in one turn.
const MANY: usize = 10;
/// The number of topics for the look-up of a queue.
const TOPICS: u32 = 64;
const LONG: Duration = Duration::from_secs(120);

/// Does the operations that `bench/counts.py` counts.
#[derive(Debug, Parser)]
struct Arguments {
    /// An empty directory for stores.
    directory: PathBuf,
}

fn main() -> ExitCode {
    match run(&Arguments::parse().directory) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, there is no other place to report the error.
            let _ = writeln!(io::stderr(), "cairnlog-counts: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Callgrind counts only the instructions inside this function.
#[inline(never)]
fn measured(act: &mut dyn FnMut() -> Result<()>) -> Result<()> {
    for _ in 0..REPETITIONS {
        act()?;
    }
    Ok(())
}

/// When this function is called, callgrind writes its counts to a new file.
#[inline(never)]
fn report(name: &str) -> Result<()> {
    Ok(writeln!(io::stdout(), "{name}\t{REPETITIONS}")?)
}

/// Does an operation once without counting, and then measures it.
fn measure(name: &str, mut act: impl FnMut() -> Result<()>) -> Result<()> {
    act()?;
    measured(&mut act)?;
    report(name)
}

fn run(directory: &Path) -> Result<()> {
    let small = vec![b'x'; 100];
    let large = vec![b'x'; 1024];
    // There are no queues, because it differs from run to run whether the dispatcher waits and must
    // be woken.
    let store = open(&directory.join("async"), FlushMode::Async, false)?;
    let synced = open(&directory.join("sync"), FlushMode::Sync, false)?;
    for round in 0..ROUNDS {
        for (body, size) in [(&small, "100 B"), (&large, "1 KiB")] {
            let message = Message::new("topic", body);
            appends(&store, &message, size)?;
            submits(&synced, &message, size)?;
            reads(&directory.join(format!("read-{round}-{}", body.len())), body, size)?;
        }
        look_up(&store)?;
        jobs(&directory.join(format!("jobs-{round}")), &small)?;
        due_jobs(&directory.join(format!("due-{round}")), &small)?;
    }
    delay_levels(&directory.join("levels"), &small)?;
    searches(&directory.join("searches"), &small)?;
    store.close()?;
    Ok(synced.close()?)
}

fn open(path: &Path, mode: FlushMode, queues: bool) -> Result<Store> {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 20;
    options.flush_mode = mode;
    options.schedule_enable = false;
    options.consume_queue_enable = queues;
    Ok(Store::open(path, &options)?)
}

/// Adds a tag, keys and properties to a message.
fn full<'a>(message: &Message<'a>) -> Message<'a> {
    let properties: &[(&str, &str)] = &[("region", "north"), ("trace", "0123456789abcdef")];
    message.tag("new").keys(&["k1", "k2"]).properties(properties)
}

fn appends(store: &Store, message: &Message<'_>, size: &str) -> Result<()> {
    let queue = store.queue("topic", 0)?;
    let append = |message: &Message<'_>| {
        queue.append(black_box(message))?;
        Ok(())
    };
    // The first appends after a flush are written through. These rows are those of the mapping.
    (0..REPETITIONS).try_for_each(|_| append(message))?;
    measure(&format!("append by handle, {size}"), || append(message))?;
    let with_properties = full(message);
    measure(&format!("append by handle, {size}, properties"), || append(&with_properties))?;
    measure(&format!("append by name, {size}"), || {
        store.append(black_box(message))?;
        Ok(())
    })?;
    let many = [*message; MANY];
    let mut results = Vec::with_capacity(MANY);
    measure(&format!("append {MANY} in a call, {size}"), || {
        results.clear();
        Ok(store.append_many(black_box(&many), &mut results)?)
    })?;
    measure(&format!("append and flush, {size}"), || {
        append(message)?;
        Ok(store.flush()?)
    })
}

/// Waits until the threads of the store have no work.
fn settle(store: &Store) -> Result<()> {
    store.flush()?;
    if store.wait_dispatched(store.max_offset(), LONG)? {
        Ok(())
    } else {
        Err("records were not dispatched in time".into())
    }
}

/// Signals when all of a number of appends are completed.
struct Completed {
    left: AtomicU64,
    done: mpsc::SyncSender<()>,
}

impl CompletionSink for Completed {
    fn complete(&self, group: Vec<Completion>) {
        let count = group.len() as u64;
        if self.left.fetch_sub(count, Ordering::AcqRel) == count {
            // This fails only if the receiver no longer waits.
            let _ = self.done.try_send(());
        }
    }
}

/// Appends that do not wait for their sync, and appends that do.
fn submits(store: &Store, message: &Message<'_>, size: &str) -> Result<()> {
    let queue = store.queue("topic", 0)?;
    let (done, wait) = mpsc::sync_channel(1);
    let left = AtomicU64::new(u64::from(REPETITIONS) + 1);
    let sink: Arc<dyn CompletionSink> = Arc::new(Completed { left, done });
    measure(&format!("submit to a synchronous store, {size}"), || {
        queue.append_to_sink(black_box(message), &sink, 1)?;
        Ok(())
    })?;
    wait.recv_timeout(LONG)?;
    measure(&format!("durable append, {size}"), || {
        queue.append(black_box(message))?;
        Ok(())
    })
}

fn reads(path: &Path, body: &[u8], size: &str) -> Result<()> {
    let store = open(path, FlushMode::Async, true)?;
    let message = Message::new("topic", body);
    for _ in 0..=REPETITIONS {
        store.append(&full(&message))?;
    }
    settle(&store)?;
    let mut scan = store.scan(PhysicalOffset::new(0))?;
    measure(&format!("scan a record, {size}"), || {
        black_box(scan.next().ok_or("the log ends too early")??);
        Ok(())
    })?;
    let log = LogReader::open(path)?;
    let mut entries = log.entries(PhysicalOffset::new(0));
    measure(&format!("scan a record and verify its CRC, {size}"), || {
        black_box(entries.next().ok_or("the log ends too early")??);
        Ok(())
    })?;
    let mut messages = Vec::new();
    measure(&format!("refill 32 views of a new cursor, {size}"), || {
        let mut cursor = ReadAhead::new(store.scan(PhysicalOffset::new(0))?);
        let sink = ReadInto::Views { views: &mut messages, max: 32 };
        Ok(cursor.step(&mut Call::new(Duration::ZERO), usize::MAX, sink).map(drop)?)
    })?;
    measure(&format!("visit 32 records of a new scan, {size}"), || {
        let mut left = 1..32;
        let sink = ReadInto::Function(&mut |_| left.next().map_or(Taken::AsLast, |_| Taken::Yes));
        let mut scan = store.scan(PhysicalOffset::new(0))?;
        Ok(scan.step(&mut Call::new(Duration::ZERO), usize::MAX, sink).map(drop)?)
    })?;
    let reader = Store::open_reader(path, &StoreOptions::default())?;
    let end = reader.max_offset();
    measure(&format!("a reader finds nothing new, {size}"), || {
        black_box(reader.read_log(end, 1, 1)?);
        Ok(())
    })?;
    let first = store.read_at(PhysicalOffset::new(0))?;
    measure(&format!("decode properties, {size}"), || {
        for (name, value) in black_box(&first).record().properties() {
            black_box((String::from_utf8_lossy(name), String::from_utf8_lossy(value)));
        }
        Ok(())
    })?;
    for count in [1, 32, 256] {
        let request = ReadRequest::new("topic", 0, 7).max_messages(count);
        measure(&format!("read {count} by queue, {size}"), || {
            let batch = store.read(black_box(&request))?;
            let whole = batch.messages().len() == count;
            if whole { Ok(()) } else { Err("messages are missing".into()) }
        })?;
    }
    Ok(store.close()?)
}

/// Scans that return few messages of a long log. A walk through it would show in their counts.
fn searches(path: &Path, body: &[u8]) -> Result<()> {
    const MESSAGES: usize = 20_000;
    const RARE: usize = 10;
    let store = open(path, FlushMode::Async, true)?;
    for number in 0..MESSAGES {
        let topic = if number.is_multiple_of(MESSAGES / RARE) { "rare" } else { "topic" };
        store.append(&Message::new(topic, body).keys(&[&format!("key-{number}")]))?;
    }
    // After a close, all indexes are in their files, however quick the threads have been.
    store.close()?;
    let store = open(path, FlushMode::Async, true)?;
    settle(&store)?;
    let of_topic = || ScanOptions::new().topic("topic");
    let searches = [
        ("scan the 10 messages of a rare topic", ScanOptions::new().topic("rare"), RARE),
        ("scan the newest 50 messages of a topic", of_topic().reverse(true), 50),
        ("scan the message with a key", of_topic().key("key-12345"), 1),
    ];
    for _ in 0..ROUNDS {
        for (name, options, count) in &searches {
            measure(name, || {
                let found = store.scan_with(black_box(options))?.take(50).map_while(|it| it.ok());
                if found.count() == *count { Ok(()) } else { Err("messages are missing".into()) }
            })?;
        }
    }
    Ok(store.close()?)
}

/// Workers in the leader of a shared store.
fn jobs(path: &Path, body: &[u8]) -> Result<()> {
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open(path, &options)?;
    for _ in 0..2 * (REPETITIONS + 4) {
        store.append(&Message::new("topic", body))?;
    }
    settle(&store)?;
    let join = || store.consumer("group", ConsumerOptions::of_topic("topic"));
    let take = |worker: &Consumer| -> Result<Delivery> {
        Ok(worker.poll(1, LONG)?.pop().ok_or("jobs are missing")?)
    };
    let finish = |worker: &Consumer, job: &Delivery| -> Result<()> {
        if worker.acknowledge(job) { Ok(()) } else { Err("the job was lost".into()) }
    };
    let worker = join()?;
    measure("poll and acknowledge a job", || finish(&worker, &take(&worker)?))?;
    let mut workers = VecDeque::new();
    for worker in [worker, join()?, join()?, join()?] {
        workers.push_back((take(&worker)?, worker));
    }
    measure("poll and acknowledge a job, four workers in turn", || {
        let (job, worker) = workers.pop_front().ok_or("no worker")?;
        finish(&worker, &job)?;
        workers.push_back((take(&worker)?, worker));
        Ok(())
    })?;
    Ok(store.close()?)
}

fn look_up(store: &Store) -> Result<()> {
    let topics: Vec<_> = (0..TOPICS).map(|number| format!("topic-{number}")).collect();
    let mut names = topics.iter().cycle();
    for _ in 1..TOPICS {
        drop(store.queue(names.next().ok_or("no topic")?, 0)?);
    }
    measure("look up a queue", || {
        drop(black_box(store.queue(names.next().ok_or("no topic")?, 0)?));
        Ok(())
    })
}

/// Appends with a delay level, and what the job table does for them later.
fn delay_levels(path: &Path, body: &[u8]) -> Result<()> {
    /// With so many jobs in each repetition, the table also writes and merges files.
    const JOBS: u32 = 140;
    let mut options = StoreOptions::default();
    options.schedule_enable = false;
    // Otherwise the thread that syncs the queues would update the table.
    options.flush_consume_queue_interval_ms = 3_600_000;
    let store = Store::open(path, &options)?;
    let message = Message::new("topic", body).delay_level(17);
    // The table has a hash of the born time, which must not depend on the speed of the machine.
    let mut born_ms = 0;
    let mut append = || {
        born_ms += 1;
        store.append(black_box(&Message { born_timestamp_ms: Some(born_ms), ..message }))?;
        Ok(())
    };
    for _ in 0..ROUNDS {
        measure("append with a delay level", &mut append)?;
    }
    let count = || store.delays(&DelayQuery { limit: 0, ..DelayQuery::default() });
    count()?;
    (0..JOBS * REPETITIONS).try_for_each(|_| append())?;
    settle(&store)?;
    // The first call does the work for all jobs.
    measured(&mut || Ok(count().map(drop)?))?;
    report(&format!("add {JOBS} jobs with a delay level to the job table"))?;
    Ok(store.close()?)
}

/// Jobs that are due in the same millisecond. The store's own thread delivers them.
fn due_jobs(path: &Path, body: &[u8]) -> Result<()> {
    const JOBS: u32 = 20;
    let mut options = StoreOptions::default();
    options.schedule_enable = false;
    options.flush_consume_queue_interval_ms = 3_600_000;
    let store = Store::open(path, &options)?;
    // These are the properties with which a broker stores a job, here for a time in 2001.
    let due = [("TIMER_OUT_MS", "1000000000000"), ("REAL_TOPIC", "topic"), ("REAL_QID", "0")];
    for number in 0..JOBS * REPETITIONS {
        let job = Message::new("rmq_sys_wheel_timer", body).properties(&due);
        store.append(&Message { born_timestamp_ms: Some(number.into()), ..job })?;
    }
    store.close()?;
    options.schedule_enable = true;
    let store = Store::open(path, &options)?;
    let begin = Instant::now();
    while store.stats().delayed_delivered < u64::from(JOBS * REPETITIONS) {
        if begin.elapsed() > LONG {
            return Err("jobs were not delivered in time".into());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    store.close()?;
    report(&format!("deliver {JOBS} jobs that are due together"))
}
