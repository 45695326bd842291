//! Deletes the ready jobs that wait for the next group of their topic.
//!
//! No position can record that. So they are revoked, which holds for each later group, wherever it
//! begins, and lets retention free them.

use std::ops::Range;

use super::Engine;
use super::controlling::revocation_of;
use super::purging::check_is_not_of_store;
use crate::backend::Consuming;
use crate::collections::OrderedMap;
use crate::delivery::group::backlog::Selection;
use crate::delivery::group::rules::record::{queue_offsets, was_there};
use crate::job_types::jobs::{Effect, JobState};
use crate::jobs::{Identity, JobProperties, RecordState, Revocation};
use crate::runtime::error::Result;
use crate::state::OffsetSet;

/// The most jobs in one control record. They take the room of one cancellation.
const JOBS_PER_RECORD: usize = if cfg!(test) { 3 } else { 32 };

/// A record in a queue of the topic.
struct Waiting {
    id: u64,
    queue_id: i32,
    offsets: Range<u64>,
    has_unique_key: bool,
}

impl Engine {
    /// Deletes the selected jobs, and returns their number.
    pub(super) fn delete_without_group(&self, ready: Selection<'_>, effect: Effect) -> Result<u64> {
        check_is_not_of_store(ready.topic)?;
        let end = self.commit_appends();
        let count = match self.purge_if_all(ready, effect)? {
            Some(count) => count,
            None => self.revoke_each(ready, effect)?,
        };
        self.publish_changes(end).map(|()| count)
    }

    /// Purges the topic if it has nothing but the selected jobs. That takes one record for any
    /// number of jobs, so it works on a disk that they have filled.
    fn purge_if_all(&self, ready: Selection<'_>, effect: Effect) -> Result<Option<u64>> {
        let topic = ready.topic;
        let writer = &self.writer;
        let offsets = &self.all_groups()?.offsets;
        if ready.key.is_some() || offsets.has_departures(topic) {
            return Ok(None);
        }
        let ends = || OrderedMap::from_iter(writer.topics.next_offsets(topic));
        let counted_ends = ends();
        let count = match &self.backlogs(None, Some(topic))?[..] {
            [only] if only.group.is_none() && only.counts.scheduled == 0 => only.counts.ready,
            _ => return Ok(None),
        };
        if ready.has_later_jobs(self.job_source()?)? {
            return Ok(None);
        }
        if !effect.applies() {
            return Ok(Some(count));
        }
        writer.with_job_table_and_time(|table, now_ms| {
            let purge = self.begin_purge(topic)?;
            writer.jobs()?.read_new_records(table)?;
            if ends() != counted_ends
                || table.summary.topics.count(Some(topic)) > 0
                || !offsets.consumers_of(topic).is_empty()
            {
                return Ok(None);
            }
            writer.write_revocation(None, &purge, now_ms).map(|()| Some(count))
        })
    }

    fn revoke_each(&self, ready: Selection<'_>, effect: Effect) -> Result<u64> {
        let groups = &**self.all_groups()?;
        let _paused = self.cleaner.pause_moves();
        let mut found = Vec::new();
        ready.for_each_original(self.job_source()?, &groups, &mut |job| {
            let record = job.record();
            found.extend(was_there(job, ready.before).then(|| Waiting {
                id: Identity::of(&record).id,
                queue_id: record.queue_id(),
                offsets: queue_offsets(&record.append_result()),
                has_unique_key: JobProperties::of(&record).unique_key().is_some(),
            }));
            Ok(())
        })?;
        let with_key = found.iter().filter(|job| job.has_unique_key).count();
        let records = with_key + (found.len() - with_key).div_ceil(JOBS_PER_RECORD);
        self.writer.check_room(records as u64, 0)?;
        let mut queues = OrderedMap::<i32, OffsetSet>::new();
        for job in &found {
            queues.entry(job.queue_id).or_default().insert(job.offsets.clone());
        }
        if effect.applies() {
            found.chunks(JOBS_PER_RECORD).try_for_each(|it| self.revoke_some(ready.topic, it))?;
            for (queue_id, offsets) in &queues {
                groups.offsets.end_wait(None, ready.topic, *queue_id, offsets);
            }
            self.save_change()?;
        }
        Ok(queues.values().map(OffsetSet::len).sum())
    }

    /// Leaves out the jobs that a group still has to finish, unless its filters will skip them.
    fn revoke_some(&self, topic: &str, some: &[Waiting]) -> Result<()> {
        let writer = &self.writer;
        let jobs = writer.jobs()?;
        let offsets = &self.all_groups()?.offsets;
        let is_needed = |one: &RecordState| {
            let Some(group) = one.group.as_ref().filter(|_| one.is_unfinished()) else {
                return false;
            };
            let filters = offsets.known_filters(group, topic);
            let is_untouched = one.state == JobState::Ready && one.message.topic() == topic;
            !is_untouched || filters.is_empty() || filters.iter().any(|it| it.matches(&one.message))
        };
        writer.with_job_table_and_time(|table, now_ms| {
            jobs.begin_revocation();
            let mut joint = Revocation::new(topic);
            for job in some {
                let states = jobs.states_in_topic(table, job.id, topic)?;
                if states.iter().any(is_needed) {
                    continue;
                }
                match revocation_of(table, topic, &states, false)? {
                    // A control record frees only one key.
                    Some(own) if own.key.is_some() => {
                        writer.write_revocation(None, &own, now_ms)?;
                    }
                    Some(own) => joint.include(own),
                    None => {}
                }
            }
            if joint.ids.is_empty() {
                Ok(())
            } else {
                writer.write_revocation(None, &joint, now_ms)
            }
        })
    }
}
