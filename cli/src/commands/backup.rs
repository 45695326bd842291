//! `backup`: copies a store, even while a program writes to it.

use cairnlog::{BackupReport, StoreOptions};
use serde::Serialize;

use crate::arguments::Backup;
use crate::failure::Outcome;
use crate::output::Output;
use crate::plural::counted;
use crate::progress;

pub(crate) fn run(command: &Backup, options: &StoreOptions) -> Outcome {
    let bar = progress::bytes(Some(0), "copying");
    let store = &command.dir;
    let copy = &command.destination;
    let report = cairnlog::backup_with_progress(store, copy, options, |done, total| {
        bar.set_length(total);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    let BackupReport { min_offset, end_offset, bytes_copied, files_removed, duration, .. } =
        report?;
    let copied = counted(bytes_copied, "byte");
    let deleted = counted(files_removed, "old log file");
    let text = format!(
        "copied {copied}, deleted {deleted}; \
         the copy has the log from physical offset {min_offset} to {end_offset}"
    );
    let summary = Summary {
        min_offset: min_offset.get(),
        end_offset: end_offset.get(),
        bytes_copied,
        files_removed,
        duration_ms: duration.as_secs_f64() * 1e3,
    };
    let mut output = Output::new();
    output.summary(command.json, &summary, text)?;
    output.flush()
}

#[derive(Serialize)]
struct Summary {
    min_offset: u64,
    end_offset: u64,
    bytes_copied: u64,
    files_removed: u64,
    duration_ms: f64,
}
