//! `stats`: shows what a program measures that has the store open.

use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{Histogram, Metrics, Store, StoreOptions, StoreReader};
use serde::Serialize;

use crate::arguments::Stats;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::sys::interrupt;

/// The time between two rows of `--follow`.
const INTERVAL: Duration = Duration::from_secs(1);
/// How soon `--follow` notices Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn run(command: &Stats, options: &StoreOptions) -> Outcome {
    let reader = Store::open_reader(&command.dir, options)?;
    let metrics = reader.metrics()?.ok_or_else(|| {
        let why = "no program has this store open for writing with cairnlog";
        Failure::failed(command.dir.display(), why)
    })?;
    let mut output = Output::new();
    if command.follow {
        return follow(&reader, metrics, command.json, &mut output);
    }
    if command.prometheus {
        let name = command.dir.to_string_lossy();
        output.text(&metrics.to_prometheus(&name))?;
        // Damage in one dead letter must not hide all other metrics.
        match reader.backlogs_to_prometheus(&name) {
            Ok(text) => output.text(&text)?,
            Err(error) => report(&format!("the jobs cannot be counted: {error}")),
        }
    } else {
        output.begin_table(command.json, "measured unit count p50 p99 max")?;
        let Metrics { append, lock_wait, sync, group_size, dispatch_lag, consumer_lag, .. } =
            &metrics;
        output.row(&MeasuredRow::of_times("append", append))?;
        output.row(&MeasuredRow::of_times("lock_wait", lock_wait))?;
        output.row(&MeasuredRow::of_times("sync", sync))?;
        output.row(&MeasuredRow::new("group_size", "messages", group_size, |size| size as f64))?;
        output.row(&MeasuredRow::of_times("dispatch_lag", dispatch_lag))?;
        output.row(&MeasuredRow::of_times("consumer_lag", consumer_lag))?;
    }
    output.flush()
}

/// Prints a row for each second, until the store is closed or the user presses Ctrl-C.
fn follow(reader: &StoreReader, mut before: Metrics, json: bool, output: &mut Output) -> Outcome {
    output.begin_table(
        json,
        "messages bytes append_p50_us append_p99_us lock_wait_p99_us syncs sync_p50_us \
         sync_p99_us group_size_p50 dispatch_lag_p99_us consumer_lag_p99_us",
    )?;
    output.flush()?;
    let mut due = Instant::now();
    loop {
        due += INTERVAL;
        while Instant::now() < due {
            interrupt::check()?;
            thread::sleep(POLL_INTERVAL.min(due.saturating_duration_since(Instant::now())));
        }
        let Some(now) = reader.metrics()? else {
            return Ok(());
        };
        output.row(&SecondRow::new(&now.since(&before)))?;
        before = now;
        output.flush()?;
    }
}

fn microseconds(nanoseconds: u64) -> f64 {
    (nanoseconds as f64 / 100.0).round() / 10.0
}

#[derive(Serialize)]
struct MeasuredRow {
    measured: &'static str,
    unit: &'static str,
    count: u64,
    p50: f64,
    p99: f64,
    max: f64,
}

impl MeasuredRow {
    fn new(
        measured: &'static str,
        unit: &'static str,
        histogram: &Histogram,
        value: impl Fn(u64) -> f64,
    ) -> Self {
        let [p50, p99] = [0.5, 0.99].map(|share| value(histogram.quantile(share)));
        Self { measured, unit, count: histogram.count(), p50, p99, max: value(histogram.max()) }
    }

    fn of_times(measured: &'static str, histogram: &Histogram) -> Self {
        Self::new(measured, "us", histogram, microseconds)
    }
}

#[derive(Serialize)]
pub(crate) struct SecondRow {
    pub(crate) messages: u64,
    bytes: u64,
    append_p50_us: f64,
    append_p99_us: f64,
    lock_wait_p99_us: f64,
    syncs: u64,
    sync_p50_us: f64,
    sync_p99_us: f64,
    group_size_p50: u64,
    dispatch_lag_p99_us: f64,
    consumer_lag_p99_us: f64,
}

impl SecondRow {
    /// `last` is what was measured in this second.
    pub(crate) fn new(last: &Metrics) -> Self {
        Self {
            messages: last.messages,
            bytes: last.bytes,
            append_p50_us: microseconds(last.append.quantile(0.5)),
            append_p99_us: microseconds(last.append.quantile(0.99)),
            lock_wait_p99_us: microseconds(last.lock_wait.quantile(0.99)),
            syncs: last.sync.count(),
            sync_p50_us: microseconds(last.sync.quantile(0.5)),
            sync_p99_us: microseconds(last.sync.quantile(0.99)),
            group_size_p50: last.group_size.quantile(0.5),
            dispatch_lag_p99_us: microseconds(last.dispatch_lag.quantile(0.99)),
            consumer_lag_p99_us: microseconds(last.consumer_lag.quantile(0.99)),
        }
    }
}
