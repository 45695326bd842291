//! Tells `handover` and the clients of a cluster what only this store knows about its jobs.
//!
//! The export adds [control records](crate::jobs::handover_records), and changes no job. So it can
//! be killed or repeated, and a program can open the directory again.

use super::Engine;
use crate::collections::OrderedSet;
use crate::delivery::delay::{Framework, framework_of};
use crate::delivery::group::moves::read_to_move;
use crate::files::codec::RecordView;
use crate::files::codec::properties::{PROPERTY_JOB, PROPERTY_OUTBOX_ID};
use crate::job_types::handover::Difference;
use crate::jobs::handover_records::{
    MOVED_ATTRIBUTE, MovedJobsRecord, ScheduledJobRecord, key_of_all_series, key_of_job,
    key_of_series,
};
use crate::jobs::{Job, JobProperties, Rule};
use crate::runtime::error::Result;
use crate::types::names::{TIMER_TOPIC, group_of_failed, is_retry_topic};
use crate::types::offset::PhysicalOffset;

/// The number of rows that are read from the job table at a time.
const ROWS_PER_BATCH: usize = 1024;

/// Gets a difference, and the name of the topic, group or series that it concerns.
type Report<'r> = &'r mut dyn FnMut(Difference, String);

impl Engine {
    /// Reports what will behave differently on a cluster. A report can be repeated.
    pub(crate) fn report_differences(&self, report: Report<'_>) -> Result<()> {
        self.dispatch_appended()?;
        self.for_each_scheduled(&mut |job, record| {
            report_scheduled(job, record, report);
            Ok(())
        })?;
        let jobs = self.writer.jobs()?;
        if jobs.may_have_jobs() && !jobs.with(|table| table.outboxes())?.is_empty() {
            report(Difference::Outbox, String::new());
        }
        let groups = &**self.all_groups()?;
        for topic in self.topics_of_programs()? {
            if groups.offsets.predecessor("", &topic).is_some() {
                report(Difference::Succession, topic.clone());
            }
            for group in groups.consumers_of(&topic) {
                let name = format!("{group} in {topic}");
                if groups.offsets.is_orderly(&group, &topic)
                    && self.moved_jobs(&group, &topic)?.has_any()?
                {
                    report(Difference::MovedOrderlyJobs, name);
                }
            }
        }
        groups.collect();
        for group in groups.names() {
            for (topic, queue_id, _) in groups.offsets.queues_of(&group) {
                let delivery_state = groups.offsets.delivery_state(&group, &topic, queue_id);
                if !delivery_state.taken.difference(&delivery_state.done).is_empty() {
                    report(Difference::InterruptedJobs, group.clone());
                }
            }
        }
        Ok(())
    }

    /// Appends the control records for the clients of a cluster, and makes them durable. The store
    /// must neither deliver nor move jobs.
    pub(crate) fn export_for_cluster(&self) -> Result<()> {
        self.dispatch_appended()?;
        self.for_each_scheduled(&mut |job, record| {
            if job.is_level { Ok(()) } else { self.export_scheduled(record) }
        })?;
        let settings = self.all_groups()?.topics();
        for topic in self.topics_of_programs()? {
            let first_control = self.export_moved(&topic)?;
            settings.set_attribute(&topic, MOVED_ATTRIBUTE, first_control.map(|it| it.to_string()));
        }
        self.flush()?;
        settings.persist().map(drop)
    }

    fn topics_of_programs(&self) -> Result<OrderedSet<String>> {
        let names = self.all_groups()?.topics().names();
        Ok(names.into_iter().filter(|topic| group_of_failed(topic).is_none()).collect())
    }

    /// Calls `visit` with each job that waits for its time, except retries.
    fn for_each_scheduled(
        &self,
        visit: &mut dyn FnMut(Job, &RecordView<'_>) -> Result<()>,
    ) -> Result<()> {
        let jobs = self.writer.jobs()?;
        let mut next = jobs.may_have_jobs().then_some(0);
        while let Some(from) = next {
            let rows: Vec<Job> =
                jobs.with(|table| table.by_offset(from..u64::MAX).take(ROWS_PER_BATCH).collect())?;
            next = rows.last().map(|last| last.offset + 1);
            for row in rows {
                if let Some(message) = read_to_move(&self.writer, PhysicalOffset::new(row.offset))?
                    && !is_retry_topic(&JobProperties::of(&message.record()).topic())
                {
                    visit(row, &message.record())?;
                }
            }
        }
        Ok(())
    }

    /// Appends a control record if a job is the run of a series, or has names that a broker does
    /// not index.
    fn export_scheduled(&self, record: &RecordView<'_>) -> Result<()> {
        let properties = JobProperties::of(record);
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let Some(broker_key) = properties.broker_key.map(text) else { return Ok(()) };
        let control = ScheduledJobRecord { broker_key, series: properties.series().map(text) };
        let topic = properties.topic();
        let mut keys = Vec::new();
        keys.extend(record.property(PROPERTY_JOB).map(|id| key_of_job(&topic, &id)));
        keys.extend(record.property(PROPERTY_OUTBOX_ID).map(|id| key_of_job(&topic, &id)));
        keys.extend(properties.caller_key.map(|key| key_of_job(&topic, &text(key))));
        // The control record of a series counts only if it is newer than all other runs.
        if let Some(series) = &control.series {
            keys.extend([key_of_series(&topic, series), key_of_all_series(&topic)]);
        } else if keys.iter().all(|key| self.has_control_record(key, &control)) {
            return Ok(());
        }
        self.writer.write_handover_record(&keys, &control.encode()).map(drop)
    }

    /// False without a key index. A second control record does no harm.
    fn has_control_record(&self, key: &str, control: &ScheduledJobRecord) -> bool {
        let found = self.readable.records_with_key(TIMER_TOPIC, key, 1).unwrap_or_default();
        found.iter().any(|it| ScheduledJobRecord::decode(&it.record()).as_ref() == Some(control))
    }

    /// Lists the moved jobs that a new group of a topic gets. Returns the physical offset of the
    /// first control record, once the control records are durable.
    fn export_moved(&self, topic: &str) -> Result<Option<u64>> {
        let groups = &**self.all_groups()?;
        // No group has the empty name.
        let all = groups.consumers_of(topic);
        let jobs = self.job_source()?.moved_for_others(&groups, "", &all, topic, None)?;
        let mut next = None;
        for part in jobs.chunks(MovedJobsRecord::MAX_RECORDS).rev() {
            let control =
                MovedJobsRecord { records: part.iter().map(|job| job.copy.get()).collect(), next };
            let appended = self.writer.write_handover_record(&[], &control.encode())?;
            next = Some(appended.physical_offset.get());
        }
        if next.is_some() {
            self.flush()?;
        }
        Ok(next)
    }
}

fn report_scheduled(job: Job, record: &RecordView<'_>, report: Report<'_>) {
    let properties = JobProperties::of(record);
    let topic = properties.topic().into_owned();
    if let Some(key) = properties.series() {
        let name = format!("{} in {topic}", String::from_utf8_lossy(key));
        let framework = framework_of(record);
        match framework {
            Some(Framework::Django) => report(Difference::DjangoSeries, name.clone()),
            Some(Framework::Spring) => report(Difference::SpringSeries, name.clone()),
            None => {}
        }
        if properties.rule == Some(Rule::NoOverlap) && framework != Some(Framework::Django) {
            report(Difference::SeriesWithoutOverlap, name);
        }
    }
    if properties.rule == Some(Rule::Debounce) {
        report(Difference::DebouncedJobs, topic.clone());
    }
    if job.is_level {
        report(Difference::DelayLevels, topic);
    }
}
