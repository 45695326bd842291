//! The measured appends. They are the same for every store.

use std::fs;
use std::hint::black_box;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::peers::{self, Peer, Writer};
use crate::{Arguments, Mode, Result};

/// The longest latency that is measured exactly: one minute, in nanoseconds.
const MAX_NANOSECONDS: u64 = 60_000_000_000;
/// The most bytes of bodies that all threads append together, because disk space is limited.
const MAX_BYTES: u64 = 1 << 30;
/// How long every thread appends before the measurement.
const WARM_UP: Duration = Duration::from_millis(200);
/// As in `cairnlog bench`, which counts this much for each record besides its body.
const RECORD_BYTES: u64 = 128;
const PAUSE_AFTER_BURST: Duration = Duration::from_millis(500);
/// The number of measured bursts.
const BURSTS: usize = 2;
/// The distance between two bytes that are touched. At most the size of the smallest page.
const PAGE_BYTES: usize = 4096;
/// The name of the appending threads. `bench/programs/pinning.py` finds them by it.
const THREAD_NAME: &str = "measuring";

/// The result, with the same fields as `cairnlog bench --json`.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    peer: &'static str,
    version: &'static str,
    mode: &'static str,
    size: u32,
    threads: u32,
    inflight: u32,
    seconds: f64,
    messages: u64,
    messages_per_second: f64,
    p50_ns: u64,
    p99_ns: u64,
    p999_ns: u64,
    p9999_ns: u64,
    max_ns: u64,
    /// All appends of the process, also those of the warm-up. Divide the syncs that the system
    /// counts by this number.
    appended: u64,
}

/// When a thread stops: after a time, or after a number of messages.
#[derive(Debug, Clone, Copy)]
struct Limit {
    duration: Duration,
    messages: u64,
}

/// What each thread does. All threads begin each turn together, after the pause.
#[derive(Debug, Clone, Copy)]
struct Plan {
    warm_up: Limit,
    turn: Limit,
    pause: Duration,
    turns: usize,
}

/// Opens the store, measures appends, and removes the store.
pub(crate) fn run(arguments: &Arguments) -> Result<Report> {
    let directory = WorkDirectory::make(&arguments.directory)?;
    let seconds = Duration::try_from_secs_f64(arguments.seconds)?;
    let measured = measure(arguments, seconds, &directory.path);
    fs::remove_dir_all(&directory.path)?;
    measured
}

struct WorkDirectory {
    path: PathBuf,
}

impl WorkDirectory {
    fn make(parent: &Path) -> Result<Self> {
        let path = parent.join(format!("peer-bench-{}", std::process::id()));
        fs::create_dir_all(&path)?;
        Ok(Self { path: path.canonicalize()? })
    }
}

fn measure(arguments: &Arguments, duration: Duration, directory: &Path) -> Result<Report> {
    touch_memory();
    let peer = peers::open(arguments.peer, directory, arguments.mode)?;
    let body = body(arguments.size as usize);
    let each = u64::from(arguments.threads) * (u64::from(arguments.size) + RECORD_BYTES);
    let messages = (arguments.burst.unwrap_or(MAX_BYTES) / each).max(1);
    let plan = if arguments.burst.is_some() {
        let burst = Limit { duration: Duration::MAX, messages };
        Plan { warm_up: burst, turn: burst, pause: PAUSE_AFTER_BURST, turns: BURSTS }
    } else {
        let warm_up = Limit { duration: WARM_UP.min(duration), messages };
        Plan { warm_up, turn: Limit { duration, messages }, pause: Duration::ZERO, turns: 1 }
    };
    let total = with_threads(&*peer, arguments.threads, &body, plan)?;
    peer.close()?;
    let quantile = |share| total.latencies.value_at_quantile(share);
    let elapsed: f64 = total.turns.iter().map(|it| (it.end - it.start).as_secs_f64()).sum();
    let messages = total.latencies.len();
    let (name, version) = arguments.peer.describe();
    Ok(Report {
        peer: name,
        version,
        mode: if arguments.mode == Mode::Sync { "sync" } else { "async" },
        size: arguments.size,
        threads: arguments.threads,
        inflight: arguments.inflight,
        seconds: elapsed,
        messages,
        messages_per_second: messages as f64 / elapsed,
        p50_ns: quantile(0.5),
        p99_ns: quantile(0.99),
        p999_ns: quantile(0.999),
        p9999_ns: quantile(0.9999),
        max_ns: total.latencies.max(),
        appended: total.warm_up + messages,
    })
}

/// The appends of one thread, or of all threads together.
struct Total {
    warm_up: u64,
    turns: Vec<Range<Instant>>,
    latencies: Histogram<u64>,
}

/// Appends with all threads and adds up their results.
fn with_threads(peer: &dyn Peer, threads: u32, body: &[u8], plan: Plan) -> Result<Total> {
    let warm = Barrier::new(threads as usize);
    let totals: Vec<Result<Total>> = thread::scope(|scope| {
        let running: Vec<_> = (0..threads)
            .map(|thread| {
                let warm = &warm;
                thread::Builder::new()
                    .name(THREAD_NAME.to_owned())
                    .spawn_scoped(scope, move || with_one(peer, thread, body, plan, warm))
            })
            .collect();
        let ended = |thread: io::Result<thread::ScopedJoinHandle<'_, _>>| {
            thread?.join().unwrap_or_else(|_| Err("a thread panicked".into()))
        };
        running.into_iter().map(ended).collect()
    });
    let mut totals = totals.into_iter();
    let mut all = totals.next().unwrap_or_else(|| Err("there is no thread".into()))?;
    for total in totals {
        let total = total?;
        all.warm_up += total.warm_up;
        for (turn, own) in all.turns.iter_mut().zip(total.turns) {
            *turn = turn.start.min(own.start)..turn.end.max(own.end);
        }
        all.latencies.add(total.latencies)?;
    }
    Ok(all)
}

fn with_one(peer: &dyn Peer, thread: u32, body: &[u8], plan: Plan, all: &Barrier) -> Result<Total> {
    let mut state = peer.writer(thread).and_then(|mut writer| {
        let mut latencies = Histogram::new_with_bounds(1, MAX_NANOSECONDS, 3)?;
        appends(&mut *writer, body, 0, plan.warm_up, &mut latencies)?;
        let warm_up = latencies.len();
        latencies.reset();
        Ok((writer, Total { warm_up, turns: Vec::new(), latencies }))
    });
    for _ in 0..plan.turns {
        // Threads that failed also wait here. Otherwise the others would wait for them forever.
        if all.wait().is_leader() {
            thread::sleep(plan.pause);
        }
        all.wait();
        state = state.and_then(|(mut writer, mut total)| {
            let first = total.warm_up + total.latencies.len();
            total.turns.push(appends(&mut *writer, body, first, plan.turn, &mut total.latencies)?);
            Ok((writer, total))
        });
    }
    Ok(state?.1)
}

/// Reads the clock once per append, because the end of one append is the start of the next.
fn appends(
    writer: &mut dyn Writer,
    body: &[u8],
    first: u64,
    limit: Limit,
    latencies: &mut Histogram<u64>,
) -> Result<Range<Instant>> {
    let started = Instant::now();
    let mut before = started;
    for index in first..first + limit.messages {
        writer.append(index, body)?;
        let now = Instant::now();
        latencies.saturating_record((now - before).as_nanos() as u64);
        before = now;
        if now - started >= limit.duration {
            break;
        }
    }
    Ok(started..before)
}

/// Touches as much memory as the store will need. A virtual machine returns free memory to its
/// host, and to get it back takes many times as long as an append.
fn touch_memory() {
    let mut memory = vec![0u8; MAX_BYTES as usize];
    for page in memory.chunks_mut(PAGE_BYTES) {
        if let Some(byte) = page.first_mut() {
            *byte = 1;
        }
    }
    black_box(&memory);
}

/// Pseudorandom bytes, the same as those of `cairnlog bench`.
fn body(size: usize) -> Vec<u8> {
    let mut state: u32 = 0x9E37_79B9;
    (0..size)
        .map(|_| {
            state ^= state << 13;
            state ^= state >> 17;
            state ^= state << 5;
            (state >> 24) as u8
        })
        .collect()
}
