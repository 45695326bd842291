//! Writes results in the order in which their classes in Java read them.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use crate::records::write_whole_record;
use crate::wire::Writer;

pub(crate) fn write_backlog(writer: &mut Writer, it: &cairnlog::Backlog) {
    writer.u64(it.ready);
    writer.u64(it.running);
    writer.u64(it.scheduled);
    writer.u64(it.dead);
    writer.u64(u64::try_from(it.oldest_ready_age.as_nanos()).unwrap_or(u64::MAX));
    writer.flag(it.paused);
}

pub(crate) fn write_job_error(writer: &mut Writer, it: &cairnlog::JobError) {
    writer.count(it.attempt as usize);
    writer.i64(it.time_ms);
    writer.text(&it.text);
    writer.optional_text(it.traceback.as_deref());
}

pub(crate) fn write_job_info(writer: &mut Writer, it: &cairnlog::JobInfo) {
    writer.text(&it.state.name().to_ascii_uppercase());
    writer.text(&it.id);
    writer.text(&it.topic);
    writer.count(it.attempts as usize);
    writer.count(it.crashes as usize);
    writer.i64(it.due_ms);
    writer.optional_text(it.error.as_deref());
    writer.list(&it.errors, write_job_error);
    writer.optional_text(it.schedule.as_deref());
    writer.i64(it.running_since_ms.unwrap_or(-1));
    writer.i64(it.process.map_or(-1, i64::from));
    writer.flag(it.cancelled);
    write_whole_record(writer, &it.message);
}

pub(crate) fn write_job_page(writer: &mut Writer, it: &cairnlog::JobPage) {
    writer.list(&it.jobs, write_job_info);
    writer.optional_text(it.cursor.as_deref());
}

pub(crate) fn write_series_info(writer: &mut Writer, it: &cairnlog::SeriesInfo) {
    writer.flag(it.overlap);
    writer.text(&it.topic);
    writer.text(&it.key);
    writer.text(&it.schedule);
    writer.i64(it.next_run_ms);
    writer.text(&it.id);
}

pub(crate) fn write_worker_info(writer: &mut Writer, it: &cairnlog::WorkerInfo) {
    writer.i64(it.process.into());
    writer.list(&it.topics, |writer, one| {
        writer.text(one);
    });
    writer.list(&it.running, |writer, one| {
        writer.text(one);
    });
}

pub(crate) fn write_follower_info(writer: &mut Writer, it: &cairnlog::FollowerInfo) {
    writer.flag(it.is_open);
    writer.text(&it.name);
    writer.optional_text(it.topic.as_deref());
    writer.optional_text(it.selection.as_deref());
    writer.i64(it.offset.to_i64());
    writer.u64(it.lag_bytes);
    writer.optional_text(it.problem_text.as_deref());
}

pub(crate) fn write_group_progress(writer: &mut Writer, it: &cairnlog::GroupProgress) {
    writer.i32(it.queue_id);
    writer.text(&it.topic);
    writer.i64(it.committed.to_i64());
    writer.i64(it.min_offset.to_i64());
    writer.i64(it.max_offset.to_i64());
    writer.u64(it.lag());
}

pub(crate) fn write_listener_state(writer: &mut Writer, it: &cairnlog::ListenerState) {
    writer.flag(it.stopped);
    writer.u64(it.threads);
    writer.u64(it.busy_threads);
    writer.u64(u64::try_from(it.oldest_call.as_nanos()).unwrap_or(u64::MAX));
}

pub(crate) fn write_removed_files(writer: &mut Writer, it: &cairnlog::RemovedFiles) {
    writer.u64(it.files);
    writer.u64(it.bytes);
}

pub(crate) fn write_backup_report(writer: &mut Writer, it: &cairnlog::BackupReport) {
    writer.i64(it.min_offset.to_i64());
    writer.i64(it.end_offset.to_i64());
    writer.u64(it.bytes_copied);
    writer.u64(it.files_removed);
    writer.u64(u64::try_from(it.duration.as_nanos()).unwrap_or(u64::MAX));
}

pub(crate) fn write_recovery_report(writer: &mut Writer, it: &cairnlog::RecoveryReport) {
    writer.flag(it.created);
    writer.flag(it.clean_stop);
    writer.u64(it.files);
    writer.u64(it.records);
    writer.i64(it.min_offset.to_i64());
    writer.i64(it.end_offset.to_i64());
    writer.u64(it.bytes_set_aside);
    writer.u64(it.files_removed);
    writer.u64(u64::try_from(it.duration.as_nanos()).unwrap_or(u64::MAX));
    writer.optional_text(it.set_aside.as_ref().map(|it| it.display().to_string()).as_deref());
    writer.optional_text(it.damage.as_deref());
}

pub(crate) fn write_topic_stats(writer: &mut Writer, it: &cairnlog::TopicStats) {
    writer.text(&it.topic);
    writer.u64(it.messages);
    writer.u64(it.bytes);
}

pub(crate) fn write_store_stats(writer: &mut Writer, it: &cairnlog::StoreStats) {
    writer.u64(it.messages);
    writer.u64(it.bytes);
    writer.u64(it.refused);
    writer.u64(it.syncs);
    writer.u64(it.append_latency_max_ms);
    writer.list(&it.append_latency_counts, |writer, count| {
        writer.u64(*count);
    });
    writer.u64(it.delayed_delivered);
    writer.u64(it.delayed_undeliverable);
    writer.u64(it.expired);
    writer.list(&it.topics, write_topic_stats);
}
