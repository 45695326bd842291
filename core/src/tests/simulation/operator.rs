//! Commits offsets, and deletes and resets groups. What retention has done must not matter.

use std::time::Duration;

use super::audit::auditor;
use super::failure::{Checked, ensure};
use super::found::Found;
use super::model::{Attempt, Source, State};
use super::plan::TOPICS;
use super::plan::{GROUPS, SUBSCRIPTIONS, WORKERS, group_of, groups_of};
use super::run::Run;
use crate::{Message, QueueOffset, Store};

impl Run {
    pub(super) fn commit_offset(&mut self, group: usize, topic: usize, queue: i32) -> Checked {
        self.model.doubt_deletions(group);
        self.store().dispatch_all()?;
        let range = self.store().queue_range(TOPICS[topic], queue)?;
        let range = range.filter(|it| it.start < it.end && SUBSCRIPTIONS[group].contains(&topic));
        let next = self.store().consumer_offset(GROUPS[group], TOPICS[topic], queue)?;
        // A commit of the present offset skips no moved jobs.
        let Some(range) = range.filter(|it| self.start() == 0 || next != Some(it.end)) else {
            self.transcript.is_open &= self.start() == 0;
            return Ok(());
        };
        if self.setup.keeps_jobs() {
            // Otherwise the jobs of the group could not move.
            self.join(group)?;
        }
        (0..WORKERS).filter(|it| group_of(*it) == group).for_each(|worker| self.leave(worker));
        self.caller().commit_offset(GROUPS[group], TOPICS[topic], queue, range.end)?;
        self.store().persist_offsets()?;
        let start = self.start();
        let model = &mut self.model;
        model.doubt_starts(|other| other == group);
        let is_partial = model.committed.iter().any(|it| (it.0, it.1) == (group, topic));
        if model.begun.insert((group, topic)) || is_partial {
            model.committed.insert((group, topic, queue));
        }
        let skipped = model.select(|it, job| {
            (it.group, job.topic, it.source, it.state)
                == (group, topic, Source::Topic, State::Ready)
                && it.position.is_some_and(|position| position.queue == queue)
        });
        skipped.iter().for_each(|index| model.attempts[*index].finish());
        // Moved jobs count as the beginning of the queue.
        let has_moved = |index: &usize| model.attempts[*index].is_before(start);
        let needs_audit = skipped.iter().any(has_moved);
        model.save();
        if needs_audit {
            self.audit_after("a commit", |_, _: &Attempt| false)?;
        }
        Ok(())
    }

    /// Lets a group finish what is ready. Returns the jobs that had not failed.
    fn finish_ready(&self, store: &Store, group: usize) -> Checked<Vec<usize>> {
        let consumer = auditor(store, group)?;
        let mut jobs = Vec::new();
        store.dispatch_all()?;
        while let Some(delivery) = consumer.poll(1, Duration::ZERO)?.pop() {
            let Found { label, id, failures, .. } = Found::of(group, &delivery, State::Ready);
            jobs.extend(self.model.find_job(&label, &id).filter(|_| failures == 0));
            consumer.acknowledge(&delivery);
        }
        Ok(jobs)
    }

    /// The new group gets each job that waited in a topic, unless only the old one needed it.
    pub(super) fn regroup(&self, group: usize) -> Checked {
        let model = &self.model;
        let copy = self.machine.open_copy()?;
        copy.delete_group(GROUPS[group])?;
        let found = self.finish_ready(&copy, group)?;
        for (job, topic) in model.jobs.iter().map(|job| job.topic).enumerate() {
            let mut first = model.attempts_of(job).take(groups_of(topic).count());
            let is_sole = groups_of(topic)
                .all(|other| other == group || !model.begun.contains(&(other, topic)));
            let is_owed = SUBSCRIPTIONS[group].contains(&topic)
                && model.is_in_topic(job)
                && !model.attempts_of(job).any(|it| model.has_ttl_passed(it))
                && (is_sole
                    || first.any(|it| it.group != group && it.audited() == Some(State::Ready)));
            let count = found.iter().filter(|found| **found == job).count();
            ensure!(count > 0 || !is_owed, "a new group misses a job", "{}", model.describe(job));
            // A dead letter that was retried is a job of its own beside the first attempt.
            let is_plain = model.attempts_of(job).count() == groups_of(topic).count();
            ensure!(
                count < 2 || !is_plain,
                "a new group gets a job twice",
                "{}",
                model.describe(job)
            );
        }
        Ok(())
    }

    /// After a reset to the ends of its queues, a group gets no job for the first time.
    pub(super) fn skip(&self, group: usize) -> Checked {
        let model = &self.model;
        let copy = self.machine.open_copy()?;
        drop(auditor(&copy, group)?);
        for topic in SUBSCRIPTIONS[group].map(|topic| TOPICS[topic]) {
            // Without a newer message, the end of a queue is also its beginning.
            for queue_id in 0..3 {
                let end =
                    copy.append(&Message::new(topic, b"new").queue_id(queue_id))?.queue_offset;
                copy.dispatch_all()?;
                copy.commit_offset(
                    GROUPS[group],
                    topic,
                    queue_id,
                    QueueOffset::new(end.get() + 1),
                )?;
            }
        }
        for job in self.finish_ready(&copy, group)? {
            let is_plain =
                model.attempts_of(job).count() == groups_of(model.jobs[job].topic).count();
            ensure!(!is_plain, "a reset does not skip a job", "{}", model.describe(job));
        }
        Ok(())
    }
}
