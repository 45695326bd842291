//! `retain`: deletes old log files, or shows which ones it would delete.

mod missed;

use cairnlog::{
    LogFile, PhysicalOffset, RemovedFiles, RetentionRule, Store, StoreOptions, StoreReader,
    WhenFull,
};
use serde::Serialize;

use crate::arguments::Retain;
use crate::failure::{self, Failure, Outcome};
use crate::output::Output;
use crate::plural::counted;
use crate::{open, question};
use missed::{Losses, Positions};

pub(crate) fn run(command: &Retain, mut options: StoreOptions) -> Outcome {
    open::keep_log_alone(&command.dir, &mut options)?;
    let has_rule = has_limit(command) || command.before.is_some() || command.consumed;
    let mut rules = Store::options_in_effect(&command.dir, &options)?;
    if command.consumed && !rules.consume_queue_enable {
        return Err(Failure::failed("--consumed", "a store without queues has no groups"));
    }
    set_rules(command, has_rule, &mut rules)?;
    if rules.check_has_rule().is_err() {
        // What is wrong with the store comes first.
        open::queues(&command.dir, &rules)?;
        return Err(Failure::failed(
            "no rule says which log files to delete",
            "use --max-age, --max-bytes, --before or --consumed, or name a rule with --conf",
        ));
    }
    let keeps_jobs = rules.retention_rule == RetentionRule::Jobs;
    if keeps_jobs && has_limit(command) {
        failure::report("this store keeps unfinished jobs, whatever their age and size");
    }
    let report = if command.dry_run {
        plan(command, &rules)?
    } else if has_rule || command.yes || keeps_jobs || !question::can_ask() {
        remove(command, &rules)?
    } else {
        ask_and_remove(command, &rules)?
    };
    let mut output = Output::new();
    output.summary(command.json, &report, report.text())?;
    output.flush()
}

fn has_limit(command: &Retain) -> bool {
    command.max_age.is_some() || command.max_bytes.is_some()
}

/// Whether the command lets the store delete the files whose jobs are finished, by its own rule.
fn deletes_finished(command: &Retain, options: &StoreOptions) -> bool {
    match options.retention_rule {
        RetentionRule::Age => false,
        RetentionRule::Jobs if has_limit(command) => !options.deletes_only_for_room(),
        RetentionRule::Jobs => command.before.is_none() && !command.consumed,
    }
}

/// The log files that were or would be deleted.
#[derive(Debug, Serialize)]
struct Report {
    dry_run: bool,
    files: u64,
    bytes: u64,
    /// Where the log begins afterwards.
    min_offset: u64,
    #[serde(flatten)]
    losses: Losses,
}

impl Report {
    fn text(&self) -> String {
        let Self { dry_run, files, bytes, min_offset, losses } = self;
        let (deleted, begins) =
            if *dry_run { ("would delete", "would begin") } else { ("deleted", "begins") };
        let files = counted(*files, "file");
        let mut text = format!(
            "{deleted} {files} with {bytes} bytes; the log {begins} at physical offset {min_offset}"
        );
        for line in losses.lines(*dry_run) {
            text += &format!("\n{line}");
        }
        text
    }
}

/// Asks the user at the terminal, who has given no rule in the command line.
fn ask_and_remove(command: &Retain, options: &StoreOptions) -> Result<Report, Failure> {
    let age = options.max_age_hours().map(|hours| format!("older than {}", counted(hours, "hour")));
    let max = options.max_total_bytes;
    let deletes_by_size = max > 0 && options.when_full == WhenFull::Delete;
    let size = deletes_by_size.then(|| format!("beyond {max} bytes"));
    let rule = age.into_iter().chain(size).collect::<Vec<_>>().join(", or ");
    let planned = plan(command, options)?;
    if planned.files > 0 {
        for line in planned.losses.lines(true) {
            failure::report(&line);
        }
        let Report { files, bytes, .. } = planned;
        let files = counted(files, "log file");
        let question = format!("Delete {files} ({bytes} bytes) {rule}?");
        if !question::ask(&question)? {
            return Err(Failure::Failed("nothing was deleted".to_owned()));
        }
    }
    remove(command, options)
}

/// Sets the rules for deletion. If the user gave one, all others are turned off.
fn set_rules(command: &Retain, has_rule: bool, options: &mut StoreOptions) -> Outcome {
    if has_rule {
        options.file_reserved_time_hours = command.max_age.unwrap_or(StoreOptions::MAX_HOURS);
        options.max_total_bytes = command.max_bytes.map_or(0, |bytes| bytes as u64);
    }
    options.validate().map_err(|error| Failure::Usage(format!("wrong usage: {error}")))
}

fn remove(command: &Retain, options: &StoreOptions) -> Result<Report, Failure> {
    let store = open::maintained(&command.dir, options)?;
    let remove_some = || -> Result<RemovedFiles, Failure> {
        let before = match command.before {
            Some(offset) => store.remove_before(PhysicalOffset::new(offset))?,
            None => RemovedFiles::default(),
        };
        let consumed =
            if command.consumed { store.remove_consumed()? } else { RemovedFiles::default() };
        let all = [before, consumed, remove_expired(command, &store, options)?];
        Ok(RemovedFiles {
            files: all.iter().map(|removed| removed.files).sum(),
            bytes: all.iter().map(|removed| removed.bytes).sum(),
        })
    };
    let remove_all = || -> Result<Report, Failure> {
        let positions = Positions::of_store(&store, options)?;
        // On a full disk, the queues can be written only after some files are deleted.
        let first = remove_some()?;
        if options.consume_queue_enable {
            open::wait_dispatched(&store)?;
        }
        let rest = remove_some()?;
        // Jobs that move are not lost, so this comes first.
        let losses = positions.losses(|topic, queue_id| {
            let range = store.queue_range(topic, queue_id)?;
            Ok(range.map_or(0, |range| range.start.get()))
        })?;
        let finished = if deletes_finished(command, options) {
            store.remove_expired()?
        } else {
            RemovedFiles::default()
        };
        Ok(Report {
            dry_run: false,
            files: first.files + rest.files + finished.files,
            bytes: first.bytes + rest.bytes + finished.bytes,
            min_offset: store.min_offset().get(),
            losses,
        })
    };
    let removed = remove_all();
    let closed = store.close();
    let report = removed?;
    closed?;
    Ok(report)
}

/// Deletes files by the rules of this command. The store may have other rules, so it is told how
/// far to go.
fn remove_expired(
    command: &Retain,
    store: &Store,
    options: &StoreOptions,
) -> cairnlog::Result<RemovedFiles> {
    let keeps_jobs = options.retention_rule == RetentionRule::Jobs;
    if deletes_finished(command, options) || keeps_jobs && !has_limit(command) {
        return Ok(RemovedFiles::default());
    }
    let reader = open::queues(&command.dir, options)?;
    let expired = removable_files(command, &reader, PhysicalOffset::new(0), options)?;
    let end = expired.last().map(|last| last.start_offset.get() + last.size_bytes);
    end.map_or(Ok(RemovedFiles::default()), |end| store.remove_before(PhysicalOffset::new(end)))
}

/// The files that end at or before a physical offset, and those that are due.
fn removable_files(
    command: &Retain,
    reader: &StoreReader,
    before: PhysicalOffset,
    options: &StoreOptions,
) -> cairnlog::Result<Vec<LogFile>> {
    let mut options = options.clone();
    if command.max_bytes.is_some() {
        // This size is an order to delete, and no limit at which appends are refused.
        options.when_full = WhenFull::Delete;
    }
    let options = &options;
    if options.retention_rule == RetentionRule::Age || deletes_finished(command, options) {
        return reader.removable_files(before, options);
    }
    // Of the finished files, only those go that the command line names.
    let by_rule = |rule| {
        let mut options = options.clone();
        options.set("retention_rule", rule)?;
        reader.removable_files(before, &options)
    };
    let mut files = by_rule("age")?;
    if has_limit(command) {
        files.truncate(by_rule("jobs")?.len());
    }
    Ok(files)
}

/// What [`remove`] would do. Reads only files.
fn plan(command: &Retain, options: &StoreOptions) -> Result<Report, Failure> {
    let reader = open::queues(&command.dir, options)?;
    let before = PhysicalOffset::new(command.before.unwrap_or(0));
    let files = removable_files(command, &reader, before, options)?;
    let end = files.last().map(|last| last.start_offset.get() + last.size_bytes);
    let mut losses = match end {
        Some(end) if options.consume_queue_enable => missed::plan(&command.dir, &reader, end)?,
        _ => Losses::default(),
    };
    end.map_or(Ok(()), |end| losses.add_followers(&reader, end))?;
    Ok(Report {
        dry_run: true,
        files: files.len() as u64,
        bytes: files.iter().map(|file| file.size_bytes).sum(),
        min_offset: end.unwrap_or_else(|| reader.min_offset().get()),
        losses,
    })
}
