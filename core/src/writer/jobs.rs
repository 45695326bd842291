//! The job table for those who append: with the right time, and with the records that only the
//! store itself writes to the timer's topic.

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Finish, Limits, find_at};

use super::Writer;
use crate::files::clock::HeldClock;
use crate::files::codec::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_CANCELS, PROPERTY_CONTROL_KIND, PROPERTY_DUE, PROPERTY_ENDS,
    PROPERTY_JOB, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_SENDER,
    PROPERTY_UNIQUE_KEY,
};
use crate::indexes::consume_queue::without_queues;
use crate::jobs::handover_records::KIND_HANDOVER;
use crate::jobs::{
    ANY_JOB, Identity, Job, JobProperties, Jobs, KIND_CLOCK, KIND_FILE, KIND_OUTBOX,
    KIND_REVOCATION, OutboxRecord, Revocation, SECOND_MARKER, Table,
};
use crate::options::delay_levels::timer_interval;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::AppendResult;

impl Writer {
    /// Fails in a store without queues.
    pub(crate) fn jobs(&self) -> Result<&Jobs> {
        self.jobs.as_deref().ok_or_else(without_queues)
    }

    /// Calls `work` with the job table and the present time. The due times in the table, and those
    /// that `work` appends, are by the same clock as this time, even if the clock is set.
    pub(crate) fn with_jobs<T>(
        &self,
        mut work: impl FnMut(&mut Table, i64) -> Result<T>,
    ) -> Result<T> {
        self.with_jobs_and_clock(|table, clock| work(table, clock.now_ms))
    }

    /// Corrects the due times in the job table, if the clock was set since they were written.
    pub(crate) fn fit_jobs_to_clock(&self) -> Result<()> {
        self.with_jobs(|_, _| Ok(()))
    }

    /// Like [`Self::with_jobs`], but `work` gets the clock itself.
    pub(crate) fn with_jobs_and_clock<T>(
        &self,
        mut work: impl FnMut(&mut Table, &HeldClock<'_>) -> Result<T>,
    ) -> Result<T> {
        let jobs = self.jobs()?;
        jobs.with(|table| {
            let clock = self.clock_steps.hold();
            if table.lacks(clock.clock_steps()) && !self.log.is_copy() {
                jobs.read_new_records(table)?;
                if let Some(control) = table.missing_steps(clock.clock_steps())? {
                    self.write_control(KIND_CLOCK, &control, clock.now_ms)?;
                    jobs.read_new_records(table)?;
                }
            }
            if !self.log.is_copy() {
                table.limit_waits(&clock)?;
            }
            work(table, &clock)
        })
    }

    /// Calls `write`, whose records concern the job table.
    pub(crate) fn for_jobs(
        &self,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        match &self.jobs {
            Some(jobs) => jobs.track(write),
            None => write(),
        }
    }

    /// Calls `write`, which appends a retry, a dead letter or a moved job to a queue.
    pub(crate) fn for_later_record(
        &self,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        match &self.jobs {
            Some(jobs) => jobs.track_later(write),
            None => write(),
        }
    }

    /// Makes sure that a rebuild of the table reads a record in a topic of the program, however old
    /// it is by then. A rebuild reads all files with a record of the timer.
    pub(crate) fn keep_file_in_rebuilds(
        &self,
        table: &mut Table,
        appended: AppendResult,
        now_ms: i64,
    ) -> Result<()> {
        self.jobs()?.read_new_records(table)?;
        let file_of = |offset| offset / self.log.files().file_size_bytes();
        match table.summary.newest.map(|newest| file_of(newest.offset)) {
            Some(file) if file >= file_of(appended.physical_offset.get()) => Ok(()),
            _ => self.write_control(KIND_FILE, b"[]", now_ms),
        }
    }

    /// Writes a control record for the job table. To a broker it is a marker that cancels nothing.
    pub(crate) fn write_control(&self, kind: &str, body: &[u8], now_ms: i64) -> Result<()> {
        self.write_control_with(Message::new(TIMER_TOPIC, body), kind, now_ms).map(drop)
    }

    /// Writes a control record for the clients of a cluster, which find it by its keys.
    pub(crate) fn write_handover_record(
        &self,
        keys: &[String],
        body: &[u8],
    ) -> Result<AppendResult> {
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        let control = Message::new(TIMER_TOPIC, body).keys(&keys);
        self.write_control_with(control, KIND_HANDOVER, self.clock.wall_ms())
    }

    fn write_control_with(
        &self,
        control: Message<'_>,
        kind: &str,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let due = timer_interval(now_ms).to_string();
        let mut properties = vec![
            (PROPERTY_CONTROL_KIND, kind),
            (PROPERTY_DUE, &*due),
            (PROPERTY_CANCELS, PROPERTY_CONTROL_KIND),
            (PROPERTY_REAL_TOPIC, TIMER_TOPIC),
            (PROPERTY_REAL_QUEUE_ID, "0"),
        ];
        properties.extend(control.properties);
        self.write_to_timer(&control.properties(&properties))
    }

    pub(crate) fn write_outbox_record(&self, control: &OutboxRecord, now_ms: i64) -> Result<()> {
        control.encode().iter().try_for_each(|body| self.write_control(KIND_OUTBOX, body, now_ms))
    }

    /// Writes the control record of a revocation, with the mark of `sender`.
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
        self.write_control_with(control, KIND_REVOCATION, now_ms)?;
        match revocation.ids[..] {
            [job] => self.endings.notify(|| job),
            _ => self.endings.notify(|| ANY_JOB),
        }
        Ok(())
    }

    /// Removes the revoked jobs from those that a group is about to deliver or to retry. The caller
    /// has no lock of a group. Those that it `would_run` are recorded as cancelled.
    pub(crate) fn drop_revoked(
        &self,
        group: &str,
        messages: &mut Vec<MessageView>,
        would_run: impl Fn(&MessageView) -> bool,
    ) -> Result<()> {
        let jobs = self.jobs()?;
        for message in
            jobs.take_revoked(messages, MessageView::record)?.into_iter().filter(would_run)
        {
            let recorded =
                jobs.with(|table| match table.revocation_of_drop(group, &message.record())? {
                    Some(control) if !self.log.is_copy() => {
                        self.write_revocation(None, &control, self.clock.wall_ms())
                    }
                    _ => Ok(()),
                });
            // A full disk must not keep the group from its other jobs.
            if let Err(error) = recorded {
                tracing::debug!(%error, group, "a cancelled job is shown as finished");
            }
        }
        Ok(())
    }

    /// Cancels a job that waits. In the timer it gets two markers, because brokers 5.3 and 5.4 look
    /// for different ones. Brokers have none for a delay level, so such a job is revoked. The
    /// records get the mark of `sender`.
    pub(crate) fn write_cancellation(
        &self,
        table: &Table,
        job: Job,
        sender: Option<&str>,
    ) -> Result<()> {
        let Some(message) = find_at(self.log.files(), job.offset) else { return Ok(()) };
        let record = message.record();
        let waiting = JobProperties::of(&record);
        if job.is_level {
            let mut revocation = Revocation::new(&waiting.topic());
            revocation.ids = vec![table.first_offset(&job)?, job.offset];
            revocation.ids.dedup();
            let key = if waiting.rule.is_none() { waiting.unique_key() } else { None };
            revocation.key = key.map(|key| String::from_utf8_lossy(key).into_owned());
            return self.write_revocation(sender, &revocation, self.clock.wall_ms());
        }
        let topic = waiting.topic();
        let id = table.id_of(job, &record, &waiting)?;
        let key = waiting.broker_key.map_or_else(|| id.as_str().into(), String::from_utf8_lossy);
        let unique_key = waiting.unique.and(waiting.caller_key).map(String::from_utf8_lossy);
        let due = waiting.out_ms.unwrap_or(0).to_string();
        let ends = job.offset.to_string();
        let queue_id = record.property(PROPERTY_REAL_QUEUE_ID).unwrap_or("0".into());
        // RocketMQ 5.3 looks for topic and key, later versions for the key.
        for (flag, cancelled) in [(0, &*key), (SECOND_MARKER, &*format!("{topic}+{key}"))] {
            let mut properties = vec![
                (PROPERTY_DUE, &*due),
                (PROPERTY_CANCELS, cancelled),
                (PROPERTY_UNIQUE_KEY, &*key),
                (PROPERTY_REAL_TOPIC, &*topic),
                (PROPERTY_REAL_QUEUE_ID, &*queue_id),
                (PROPERTY_ENDS, &*ends),
            ];
            if flag == 0
                && let Some(unique_key) = unique_key.as_deref()
            {
                properties.extend([(PROPERTY_CALLER_KEY, unique_key), (PROPERTY_JOB, &*id)]);
            }
            properties.extend(sender.map(|sender| (PROPERTY_SENDER, sender)));
            properties.retain(|(_, value)| !value.is_empty());
            let marker = Message::new(TIMER_TOPIC, b"0").properties(&properties);
            let written = self.write_to_timer(&Message { flag, ..marker }).map(drop);
            if flag == SECOND_MARKER {
                return self.after_change(written);
            }
            written?;
            self.endings.notify(|| Identity::of(&record).id);
        }
        Ok(())
    }

    /// Writes a marker or a control record. Does not wait for its sync.
    fn write_to_timer(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.log.append_internal(Limits::None, Finish::Commit, |records| {
            records.write_message(message, TIMER_TOPIC, 0)
        })
    }
}
