//! Writes the records that cancel jobs. There are two kinds:
//!
//! - A *marker* cancels a job that waits in RocketMQ's timer. Brokers understand it.
//! - A *revocation* is a control record. It cancels the jobs for which brokers have no marker:
//!   those that wait for a delay level, and those that are in their queue already.
//!
//! A `sender` is the mark by which a client of a shared store finds its records after a failover.

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use super::Writer;
use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_CANCELS, PROPERTY_DUE, PROPERTY_ENDS, PROPERTY_JOB,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_SENDER, PROPERTY_UNIQUE_KEY,
};
use crate::jobs::{
    ANY_JOB, Identity, Job, JobProperties, KIND_REVOCATION, Revocation, SECOND_MARKER, Table,
};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::names::TIMER_TOPIC;

impl Writer {
    /// Cancels a job that waits for its time.
    pub(crate) fn write_cancellation(
        &self,
        table: &Table,
        job: Job,
        sender: Option<&str>,
    ) -> Result<()> {
        let Some(message) = find_at(self.log.files(), job.offset) else { return Ok(()) };
        let record = message.record();
        if job.is_level {
            let revocation = revocation_of_waiting(table, job, &record)?;
            self.write_revocation(sender, &revocation, self.clock.wall_ms())
        } else {
            self.write_markers(table, job, &record, sender)
        }
    }

    /// Writes two markers for a job in the timer, because brokers 5.3 and 5.4 look for different
    /// ones. The first cancels the job in the job table.
    fn write_markers(
        &self,
        table: &Table,
        job: Job,
        record: &RecordView<'_>,
        sender: Option<&str>,
    ) -> Result<()> {
        let waiting = JobProperties::of(record);
        let topic = waiting.topic();
        let id = table.id_of(job, record, &waiting)?;
        let key = waiting.broker_key.map_or_else(|| id.as_str().into(), String::from_utf8_lossy);
        let due = waiting.out_ms.unwrap_or(0).to_string();
        let ends = job.offset.to_string();
        let queue_id = record.property(PROPERTY_REAL_QUEUE_ID).unwrap_or("0".into());
        let write_marker = |flag, cancels: &str, added: &[(&str, &str)]| {
            let mut properties = vec![
                (PROPERTY_DUE, &*due),
                (PROPERTY_CANCELS, cancels),
                (PROPERTY_UNIQUE_KEY, &*key),
                (PROPERTY_REAL_TOPIC, &*topic),
                (PROPERTY_REAL_QUEUE_ID, &*queue_id),
                (PROPERTY_ENDS, &*ends),
            ];
            properties.extend(added);
            properties.extend(sender.map(|sender| (PROPERTY_SENDER, sender)));
            properties.retain(|(_, value)| !value.is_empty());
            let marker = Message::new(TIMER_TOPIC, b"0").properties(&properties);
            self.write_to_timer(&Message { flag, ..marker }).map(drop)
        };

        match waiting.unique.and(waiting.caller_key).map(String::from_utf8_lossy) {
            Some(unique_key) => {
                write_marker(0, &key, &[(PROPERTY_CALLER_KEY, &unique_key), (PROPERTY_JOB, &id)])?;
            }
            None => write_marker(0, &key, &[])?,
        }
        self.endings.notify(|| Identity::of(record).id);
        // RocketMQ 5.3 looks for topic and key, later versions for the key.
        self.after_change(write_marker(SECOND_MARKER, &format!("{topic}+{key}"), &[]))
    }

    /// Writes the control record of a revocation, and wakes the callers that wait for its jobs.
    pub(crate) fn write_revocation(
        &self,
        sender: Option<&str>,
        revocation: &Revocation,
        now_ms: i64,
    ) -> Result<()> {
        let file_bytes = self.log.files().file_size_bytes();
        let own = revocation.properties(file_bytes);
        let mut properties: Vec<_> = own.iter().map(|(name, value)| (*name, &**value)).collect();
        properties.extend(sender.map(|sender| (PROPERTY_SENDER, sender)));
        let body = revocation.encode(file_bytes);
        let control = Message::new(TIMER_TOPIC, &body).properties(&properties);
        self.write_as_control(control, KIND_REVOCATION, now_ms)?;
        match revocation.ids[..] {
            [job] => self.endings.notify(|| job),
            _ => self.endings.notify(|| ANY_JOB),
        }
        Ok(())
    }

    /// Removes the revoked jobs from those that a group is about to deliver or to retry. Those that
    /// it `would_run` are recorded as cancelled. The caller has no lock of a group.
    pub(crate) fn drop_revoked(
        &self,
        group: &str,
        messages: &mut Vec<MessageView>,
        would_run: impl Fn(&MessageView) -> bool,
    ) -> Result<()> {
        let revoked = self.jobs()?.take_revoked(messages, MessageView::record)?;
        for message in revoked.into_iter().filter(would_run) {
            // A full disk must not keep the group from its other jobs.
            if let Err(error) = self.record_as_cancelled(group, &message.record()) {
                tracing::debug!(%error, group, "a cancelled job is shown as finished");
            }
        }
        Ok(())
    }

    /// Records that a group has not run a revoked job. Otherwise the job would count as finished.
    fn record_as_cancelled(&self, group: &str, job: &RecordView<'_>) -> Result<()> {
        self.jobs()?.with(|table| match table.revocation_of_drop(group, job)? {
            Some(revocation) if !self.log.is_copy() => {
                self.write_revocation(None, &revocation, self.clock.wall_ms())
            }
            _ => Ok(()),
        })
    }
}

/// The revocation of a job that waits for a delay level.
fn revocation_of_waiting(table: &Table, job: Job, record: &RecordView<'_>) -> Result<Revocation> {
    let waiting = JobProperties::of(record);
    let mut revocation = Revocation::new(&waiting.topic());
    revocation.ids = vec![table.first_offset(&job)?, job.offset];
    revocation.ids.dedup();
    let key = if waiting.rule.is_none() { waiting.unique_key() } else { None };
    revocation.key = key.map(|key| String::from_utf8_lossy(key).into_owned());
    Ok(revocation)
}
