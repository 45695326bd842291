//! Finished is final: the next group of a topic gets exactly the jobs that the last one has left.

use std::time::Duration;

use super::appends::reader_of_fillers;
use super::failure::{Checked, ensure};
use super::found::label_of;
use super::model::Source;
use super::plan::{FILLER_TOPIC, GROUPS, Leaving, SUBSCRIPTIONS, Set, Span, TOPICS};
use super::run::Run;
use crate::tests::scene::SEGMENT;
use crate::{ConsumeOrder, ConsumerOptions, Message, Store};

const NEXT: &str = "next";

/// The options of an orderly consumer with the default start of a job queue.
fn options_for(topic: &str) -> Checked<ConsumerOptions> {
    let mut options = ConsumerOptions::of_topic(topic);
    options.order = ConsumeOrder::Orderly;
    options.set("max_crashes", "0")?;
    Ok(options)
}

/// Makes the retries and the snoozed jobs of a group ready, as they are for the next group.
fn end_waits(store: &Store, group: &str, topic: &str) -> Checked {
    store.retry_jobs(group, topic, Set::Retrying)?;
    for job in store.jobs(group, topic, Set::Scheduled).collect::<crate::Result<Vec<_>>>()? {
        if job.message.property("REAL_TOPIC").is_some_and(|it| it.starts_with("%RETRY%")) {
            store.run_now(group, &job.id)?;
        }
    }
    Ok(())
}

/// Lets retention move what it can.
fn move_jobs(store: &Store) -> Checked {
    finish_files(store)?;
    Ok(store.remove_expired().map(drop)?)
}

/// Fills three log files with finished jobs.
pub(super) fn finish_files(store: &Store) -> Checked {
    let consumer = reader_of_fillers(store)?;
    for _ in 0..10 {
        store.append(&Message::new(FILLER_TOPIC, &vec![b' '; SEGMENT as usize / 3 - 1000]))?;
    }
    store.dispatch_all()?;
    while let Some(filler) = consumer.poll(1, Duration::ZERO)?.pop() {
        consumer.acknowledge(&filler);
    }
    Ok(())
}

impl Run {
    /// Checks this in a copy of the store. With `moves`, retention runs in between.
    pub(super) fn succeed(&self, group: usize, leaving: Leaving, moves: bool) -> Checked {
        // The first topic also has the other group.
        let is_named =
            matches!(leaving, Leaving::Replaced | Leaving::Continued | Leaving::RolledBack);
        let topic = SUBSCRIPTIONS[group][usize::from(!is_named)];
        if !self.setup.keeps_jobs() || !self.model.begun.contains(&(group, topic)) {
            return Ok(());
        }
        let name = GROUPS[group];
        let topic_name = TOPICS[topic];
        let unchanged = self.machine.open_copy()?;
        unchanged.resume(name, None)?;
        end_waits(&unchanged, name, topic_name)?;
        let expected = self.work_off(&unchanged, name, options_for(topic_name)?)?;
        drop(unchanged);

        let copy = self.machine.open_copy()?;
        let mut options = options_for(topic_name)?;
        let mut skipping = ConsumerOptions::of_topic(topic_name);
        skipping.set("start_from", "last")?;
        let kept_for = Span::Hours(self.setup.broadcast_hours().cast_signed());
        let moves = moves && self.model.time.age_ms < kept_for.ms();
        let mut found = Vec::new();
        match leaving {
            Leaving::Unsubscribed => drop(copy.unsubscribe(name, topic_name)?),
            Leaving::Deleted => drop(copy.delete_group(name)?),
            Leaving::BesideSkipping if expected.is_empty() => return Ok(()),
            Leaving::BesideSkipping => {
                drop(copy.consumer("skipping", skipping.clone())?);
                copy.unsubscribe(name, topic_name)?;
            }
            Leaving::Replaced => {
                options.replaces = name.to_owned();
                drop(copy.consumer(NEXT, options.clone())?);
            }
            Leaving::Continued => {
                options.continues = name.to_owned();
                drop(copy.consumer(NEXT, options.clone())?);
            }
            Leaving::RolledBack => {
                copy.resume(name, None)?;
                options.replaces = name.to_owned();
                found.extend(self.work_on(&copy, NEXT, options.clone(), 1)?);
                if moves {
                    move_jobs(&copy)?;
                }
                found.extend(self.work_on(&copy, name, options_for(topic_name)?, 2)?);
            }
        }
        if moves {
            move_jobs(&copy)?;
        }
        copy.close()?;
        let (copy, _) = self.machine.reopen_copy()?;
        if leaving == Leaving::BesideSkipping {
            let found = self.work_off(&copy, "skipping", skipping)?;
            ensure!(found.is_empty(), "a group gets jobs that it has skipped", "{found:?}");
        }
        found.extend(self.work_off(&copy, NEXT, options)?);
        self.check_successor(group, &expected, &found)?;
        if leaving == Leaving::Continued {
            copy.resume(name, None)?;
            end_waits(&copy, name, topic_name)?;
            let kept = self.work_off(&copy, name, options_for(topic_name)?)?;
            for job in &expected {
                let kind = "a continued group loses a job";
                ensure!(kept.contains(job), kind, "{}", self.model.describe(*job));
            }
        }
        Ok(())
    }

    /// Finishes the ready jobs of a group. Returns those that cannot have expired.
    fn work_off(
        &self,
        store: &Store,
        group: &str,
        options: ConsumerOptions,
    ) -> Checked<Vec<usize>> {
        self.work_on(store, group, options, usize::MAX)
    }

    /// Like [`Self::work_off`], for at most so many jobs.
    fn work_on(
        &self,
        store: &Store,
        group: &str,
        options: ConsumerOptions,
        max: usize,
    ) -> Checked<Vec<usize>> {
        let model = &self.model;
        let consumer = store.consumer(group, options)?;
        let mut jobs = Vec::new();
        store.dispatch_all()?;
        while jobs.len() < max
            && let Some(delivery) = consumer.poll(1, Duration::ZERO)?.pop()
        {
            let job = model.find_job(&label_of(delivery.message()), &delivery.id());
            ensure!(job.is_some(), "the next group gets an unknown job", "{}", delivery.id());
            jobs.extend(job);
            consumer.acknowledge(&delivery);
        }
        jobs.retain(|job| !model.attempts_of(*job).any(|it| model.has_ttl_passed(it)));
        Ok(jobs)
    }

    fn check_successor(&self, group: usize, expected: &[usize], found: &[usize]) -> Checked {
        let model = &self.model;
        for job in expected.iter().chain(found) {
            let count = |jobs: &[usize]| jobs.iter().filter(|it| *it == job).count();
            ensure!(count(found) > 0, "the next group misses a job", "{}", model.describe(*job));
            let is_right = count(found) <= count(expected);
            ensure!(is_right, "the next group gets a job again", "{}", model.describe(*job));
        }
        if !self.setup.is_orderly(group) {
            return Ok(());
        }
        let mut passed = [0; 3];
        for job in found {
            let last = model.attempts_of(*job).filter(|it| it.group == group).last();
            let first = last.filter(|it| it.source == Source::Topic);
            let Some(position) = first.and_then(|it| it.position) else { continue };
            let before = std::mem::replace(&mut passed[position.queue as usize], position.offset);
            let kind = "the next group gets orderly jobs in another order";
            ensure!(before <= position.offset, kind, "{}", model.describe(*job));
        }
        Ok(())
    }
}
