//! `recover`: does what opening a store does after a crash, or reports what it would do.

use cairnlog::{DamagePolicy, RecoveryReport, Store, StoreOptions};
use serde::Serialize;

use crate::arguments::Recover;
use crate::failure::{Failure, Outcome};
use crate::latency::human;
use crate::open;
use crate::output::Output;
use crate::plural::counted;
use crate::sys::interrupt;

pub(crate) fn run(command: &Recover, mut options: StoreOptions) -> Outcome {
    open::keep_log_alone(&command.dir, &mut options)?;
    if command.truncate {
        options.damage_policy = DamagePolicy::Truncate;
        options.accepts_old_damage = true;
    }
    let mut reindexed = Ok(());
    let report = if command.dry_run {
        Store::plan_recovery(&command.dir, &options)
    } else {
        let store = open::alone(&command.dir, &open::without_work(&options))?;
        let report = store.recovery_report().clone();
        if command.reindex {
            reindexed = store.complete_block_index();
        }
        store.close().map(|()| report)
    };
    let report = report?;
    let left = if command.truncate { damage_left(command, &options, &report)? } else { Vec::new() };
    let mut output = Output::new();
    if command.json {
        output.json(&ReportJson::new(&report, command.dry_run, &left))?;
    } else {
        print(&mut output, &report, command.dry_run)?;
        for damage in &left {
            output.line(format!("not repaired:    {damage}"))?;
        }
    }
    output.flush()?;
    reindexed.map_err(|error| Failure::failed("cannot build the block index", error))?;
    if left.is_empty() { Ok(()) } else { Err(Failure::Damage) }
}

/// Finds damage in the durable part of the log. Recovery does not cut the log there: all messages
/// after the damage can be read, and would be lost.
fn damage_left(
    command: &Recover,
    options: &StoreOptions,
    report: &RecoveryReport,
) -> Result<Vec<String>, Failure> {
    let mut left = Vec::new();
    if let Some(log) = open::log(&command.dir, options)? {
        let mut entries = log.entries(log.min_offset());
        while entries.offset() < report.end_offset {
            interrupt::check()?;
            match entries.next() {
                Some(Ok(_)) => {}
                Some(Err(error)) => left.push(error.to_string()),
                None => break,
            }
        }
    }
    Ok(left)
}

#[derive(Debug, Serialize)]
struct ReportJson<'a> {
    dry_run: bool,
    clean_stop: bool,
    files: u64,
    records: u64,
    min_offset: u64,
    end_offset: u64,
    damage: Option<String>,
    bytes_set_aside: u64,
    set_aside: Option<String>,
    files_removed: u64,
    duration_ms: f64,
    not_repaired: &'a [String],
}

impl<'a> ReportJson<'a> {
    fn new(report: &RecoveryReport, dry_run: bool, not_repaired: &'a [String]) -> Self {
        Self {
            dry_run,
            clean_stop: report.clean_stop,
            files: report.files,
            records: report.records,
            min_offset: report.min_offset.get(),
            end_offset: report.end_offset.get(),
            damage: report.damage.clone(),
            bytes_set_aside: report.bytes_set_aside,
            set_aside: report.set_aside.as_ref().map(|path| path.display().to_string()),
            files_removed: report.files_removed,
            duration_ms: report.duration.as_secs_f64() * 1e3,
            not_repaired,
        }
    }
}

fn print(output: &mut Output, report: &RecoveryReport, dry_run: bool) -> Outcome {
    let stop = if report.clean_stop { "clean" } else { "the store was not closed" };
    output.line(format!("last shutdown:   {stop}"))?;
    output.line(format!("log files:       {}", report.files))?;
    output.line(format!("records read:    {}", report.records))?;
    output.line(format!(
        "log:             physical offset {} to {}",
        report.min_offset, report.end_offset
    ))?;
    if let Some(damage) = &report.damage {
        output.line(format!("damage:          {damage}"))?;
    }
    let directory = match &report.set_aside {
        Some(path) => path.display().to_string(),
        None => "lost+found".to_owned(),
    };
    let bytes = counted(report.bytes_set_aside, "byte");
    let files = counted(report.files_removed, "file");
    output.line(if dry_run {
        format!("after the log:   would move {bytes} to {directory}, delete {files}")
    } else {
        format!("after the log:   moved {bytes} to {directory}, deleted {files}")
    })?;
    let nanoseconds = u64::try_from(report.duration.as_nanos()).unwrap_or(u64::MAX);
    output.line(format!("time:            {}", human(nanoseconds)))
}
