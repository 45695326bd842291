//! Deletes and resets groups in copies of the store. What retention has done must not matter.

use std::time::Duration;

use super::audit::{Found, auditor};
use super::model::State;
use super::plan::{GROUPS, SUBSCRIPTIONS, groups_of};
use super::run::Run;
use crate::tests::simulation::failure::{Checked, ensure};
use crate::tests::simulation::plan::TOPICS;
use crate::{Message, QueueOffset, Store};

impl Run {
    /// Lets a group finish what is ready. Returns the jobs that had not failed.
    fn finish_ready(&self, store: &Store, group: usize) -> Checked<Vec<usize>> {
        let (consumer, mut jobs) = (auditor(store, group)?, Vec::new());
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
        let (model, copy) = (&self.model, self.machine.open_copy()?);
        copy.delete_group(GROUPS[group])?;
        let found = self.finish_ready(&copy, group)?;
        for (job, topic) in model.jobs.iter().map(|job| job.topic).enumerate() {
            let mut first = model.attempts_of(job).take(groups_of(topic).count());
            let is_sole = groups_of(topic)
                .all(|other| other == group || !model.begun.contains(&(other, topic)));
            let is_owed = SUBSCRIPTIONS[group].contains(&topic)
                && model.is_in_topic(job)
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
        let (model, copy) = (&self.model, self.machine.open_copy()?);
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
