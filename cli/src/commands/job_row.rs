//! Counts, jobs, series and workers as the rows that `jobs` prints and that the page shows.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::{JobError, JobInfo, SeriesInfo, WorkerInfo};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::group_jobs::BacklogRow;

/// The local time, in a form that `append --deliver-at` takes.
pub(super) fn local(ms: i64) -> Option<String> {
    let time = Timestamp::from_millisecond(ms).ok()?.to_zoned_datetime(TimeZone::system());
    Some(time.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
}

/// The local time for a sentence, as the page shows it.
pub(super) fn readable_time(ms: i64) -> String {
    let local = |time: Timestamp| time.to_zoned_datetime(TimeZone::system());
    let text = |time| local(time).strftime("%Y-%m-%d %H:%M:%S").to_string();
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), text)
}

pub(super) fn counts(backlog: &BacklogRow) -> Value {
    let mut row = json!(backlog);
    row["oldest_ready_seconds"] = json!(backlog.oldest_ready_age.as_secs());
    row["paused"] = json!(backlog.paused);
    row
}

/// The key of the series whose next run a job is.
pub(super) fn series_key(job: &JobInfo) -> Option<String> {
    job.schedule.as_ref()?;
    job.message.record().keys().first().map(ToString::to_string)
}

/// Everything but the body.
pub(super) fn job(job: &JobInfo) -> Value {
    let error = |it: &JobError| {
        let JobError { attempt, time_ms, text, traceback, .. } = it;
        json!({ "attempt": attempt, "time_ms": time_ms, "text": text, "traceback": traceback })
    };
    json!({
        "id": job.id,
        "topic": job.topic,
        "state": job.state.name(),
        "attempts": job.attempts,
        "crashes": job.crashes,
        "due": local(job.due_ms),
        "due_ms": job.due_ms,
        "error": job.error,
        "errors": job.errors.iter().map(error).collect::<Vec<_>>(),
        "schedule": job.schedule,
        "series": series_key(job),
        "process": job.process,
        "running_since_ms": job.running_since_ms,
        "cancelled": job.cancelled,
        "keys": job.message.record().keys(),
    })
}

pub(super) fn job_with_body(info: &JobInfo) -> Value {
    let mut row = job(info);
    let record = info.message.record();
    match record.content() {
        Ok(items) if record.is_pack() => {
            row["body_base64"] = json!(STANDARD.encode(items));
            row["packed_messages"] = json!(record.packed_count());
        }
        Ok(body) => add_bytes(&mut row, "body", &body),
        Err(error) => row["body_error"] = json!(error.to_string()),
    }
    row
}

/// Adds a field with text. Other bytes go to the field `NAME_base64`.
pub(super) fn add_bytes(row: &mut Value, name: &str, bytes: &[u8]) {
    match str::from_utf8(bytes) {
        Ok(text) => row[name] = json!(text),
        Err(_) => row[format!("{name}_base64")] = json!(STANDARD.encode(bytes)),
    }
}

pub(super) fn series(series: &SeriesInfo) -> Value {
    json!({
        "topic": series.topic,
        "key": series.key,
        "schedule": series.schedule,
        "next_run": local(series.next_run_ms),
        "next_run_ms": series.next_run_ms,
        "id": series.id,
        "overlap": series.overlap,
    })
}

pub(super) fn worker(group: &str, worker: &WorkerInfo) -> Value {
    let WorkerInfo { process, topics, running, .. } = worker;
    json!({ "group": group, "process": process, "topics": topics, "running": running })
}
