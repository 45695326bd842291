//! Finds a job whose first record retention has deleted, by a later one: a copy, a delivery, a
//! retry or a dead letter.

use cairnlog_log::MessageView;

use super::{ReadableStore, WrittenBy};
use crate::collections::{OrderedMap, Sort};
use crate::delivery::read::KeyKind;
use crate::job_types::row_id::RowId;
use crate::jobs::{Identity, Jobs};
use crate::log_reader::LogReader;
use crate::opening::schedule_of;
use crate::options::RetentionRule;
use crate::runtime::error::Result;
use crate::state::ConsumerOffsets;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC, group_of_failed, topics_of_failed};
use crate::types::offset::decode_offset_message_id;

impl ReadableStore {
    /// The newest record of the job with an id, if the first one is deleted, or if the id is that
    /// of a row of an outbox. Of a pack, this returns the message that has the id.
    pub(super) fn later_record(&self, id: &str) -> Result<Option<MessageView>> {
        let first = decode_offset_message_id(id).filter(|(_, at)| *at < self.min_offset());
        if first.is_none() && RowId::parse(id.as_bytes()).is_none() {
            return Ok(None);
        }
        let newest = |jobs: &Jobs| {
            jobs.with(|table| {
                let Some((host, first)) = table.decode_id(id)? else { return Ok(None) };
                let mut job = first.get();
                let mut found = table.records_of(job)?.pop();
                if found.is_none()
                    && let Some(pack) = table.moved_before(job)?
                {
                    job = pack;
                    found = table.records_of(job)?.pop();
                }
                let found = found.filter(|later| Identity::of(&later.record()).host == host);
                Ok(found.map(|later| (later.physical_offset().get(), first.get() - job)))
            })
        };
        let found = match (&self.written_by, &self.reader_options) {
            (WrittenBy::ThisProcess(writer), _) => match writer.jobs()? {
                jobs if first.is_none() && !jobs.may_have_jobs() => None,
                jobs => newest(jobs)?,
            },
            (_, Some(options)) => {
                let reader = LogReader::open_with(self.path(), options)?;
                // A store of RocketMQ has no table. Building one can take long.
                let Some(notes) = reader.parts().2.notes else { return Ok(None) };
                let has_later_records = |topic: &str| {
                    [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic)
                        || group_of_failed(topic).is_some()
                };
                let mut schedule =
                    schedule_of(&reader, notes.dispatched_offset, has_later_records)?;
                schedule.jobs.parts.rebuilds_retry_links = true;
                schedule.jobs.parts.keeps_jobs = options.retention_rule == RetentionRule::Jobs;
                newest(&schedule.jobs)?
            }
            _ => None,
        };
        let Some((offset, number)) = found else { return Ok(None) };
        // This checks the CRC.
        let record = self.reading_now()?.message_at(offset)?;
        let record = record.filter(|later| !self.is_deleted(&Identity::of(&later.record())));
        record.map_or(Ok(None), |record| record.message_number(number))
    }

    /// Like `search` in a topic, but also finds the jobs that are left only in its groups. Of each
    /// one, it returns the newest record. The time at which it was born counts as its store time.
    pub(super) fn search_jobs(
        &self,
        topic: &str,
        key: &str,
        kind: KeyKind,
        begin_ms: i64,
        end_ms: i64,
        max_messages: usize,
    ) -> Result<Vec<MessageView>> {
        let found = self.search(Some(topic), key, kind, begin_ms, end_ms, max_messages)?;
        let missing = max_messages - found.len();
        if missing == 0 {
            return Ok(found);
        }
        let mut jobs = self.jobs_in_groups(topic, &mut |searched| {
            let mut later = self.search(Some(searched), key, kind, 0, i64::MAX, usize::MAX)?;
            later.retain(|message| (begin_ms..=end_ms).contains(&message.born_timestamp_ms()));
            Ok(later)
        })?;
        if jobs.is_empty() {
            return Ok(found);
        }
        for message in &found {
            jobs.remove(&Identity::of(&message.record()).id);
        }
        let surplus = jobs.len().saturating_sub(missing);
        Ok(jobs.into_values().skip(surplus).chain(found).collect())
    }

    /// The jobs of a topic whose first record is deleted, and which its groups still have. Returns
    /// the newest record of each one, by the physical offset in its id. `find` searches one of the
    /// topics in which such records are.
    pub(super) fn jobs_in_groups(
        &self,
        topic: &str,
        find: &mut dyn FnMut(&str) -> Result<Vec<MessageView>>,
    ) -> Result<OrderedMap<u64, MessageView>> {
        let log_min = self.log.min_offset();
        let groups = if log_min > 0 { self.groups_of(topic)? } else { Vec::new() };
        if groups.is_empty() {
            return Ok(OrderedMap::new());
        }
        let mut later = Vec::new();
        let failed_topics = groups.iter().flat_map(|group| topics_of_failed(group));
        for searched in failed_topics.chain([SCHEDULE_TOPIC, TIMER_TOPIC].map(String::from)) {
            later.extend(find(&searched)?);
        }
        later.order_by(MessageView::physical_offset);
        let with_id = |message: MessageView| {
            let job = Identity::of(&message.record());
            let is_left = job.topic == topic
                && job.group.is_some()
                && job.id < log_min
                && !self.is_deleted(&job);
            is_left.then_some(job.id).map(|id| (id, message))
        };
        Ok(later.into_iter().filter_map(with_id).collect())
    }

    /// Whether the topic of a job was deleted after its append.
    fn is_deleted(&self, job: &Identity<'_>) -> bool {
        self.local.as_ref().is_some_and(|log| log.deletions.now().has_job(job.topic, job.id))
    }

    /// The groups that consume a topic. Damaged offsets hide no message of the topic itself.
    fn groups_of(&self, topic: &str) -> Result<Vec<String>> {
        Ok(match &self.written_by {
            WrittenBy::ThisProcess(_) if self.reading.is_none() => {
                ConsumerOffsets::read(self.path()).map_or(Vec::new(), |it| it.consumers_of(topic))
            }
            WrittenBy::ThisProcess(writer) => writer.jobs()?.groups()?.groups_of(topic),
            WrittenBy::OtherProcess(watched) => watched.groups_of(topic),
            WrittenBy::Cluster(_) => Vec::new(),
        })
    }
}
