//! Cancels jobs, purges topics, and ends dead letters.

use super::model::{Attempt, Between, Job, State};
use super::plan::{GROUPS, Kind, groups_of};
use super::run::Run;
use crate::Status;
use crate::tests::simulation::failure::{Checked, ensure};
use crate::tests::simulation::plan::{KEYS, PRIORITY_TOPIC, TOPICS};

impl Attempt {
    /// Cancels the attempt. One that runs may finish.
    fn withdraw(&mut self) {
        if self.unsaved.take().is_some() || self.is_running() {
            self.is_withdrawn = true;
        } else if self.is_live() {
            self.state = State::Cancelled;
        }
    }
}

impl Run {
    /// Cancels jobs in the model that wait for their first time. Returns their number.
    pub(super) fn cancel_scheduled(&mut self, is_meant: impl Fn(&Job) -> bool) -> usize {
        let model = &mut self.model;
        let is_meant = |job: &usize| is_meant(&model.jobs[*job]) && model.is_scheduled(*job);
        let jobs: Vec<_> = (0..model.jobs.len()).filter(is_meant).collect();
        model.attempts.iter_mut().filter(|it| jobs.contains(&it.job)).for_each(Attempt::withdraw);
        jobs.len()
    }

    pub(super) fn cancel(&mut self, topic: usize, key: usize) -> Checked {
        let count = self.caller().cancel(TOPICS[topic], KEYS[key])?;
        let is_meant = |job: &Job| (job.topic, job.key) == (topic, Some(key));
        let expected = self.cancel_scheduled(is_meant) as u64;
        ensure!(count == expected, "cancel counts wrong", "{count} for {expected} jobs");
        if count > 0 {
            self.promised = self.end();
        }
        Ok(())
    }

    pub(super) fn cancel_ready_by_key(&mut self, topic: usize, key: usize) -> Checked {
        let jobs = self.model.jobs.iter().enumerate();
        let jobs = jobs.filter(|(_, job)| (job.topic, job.key) == (topic, Some(key)));
        let jobs: Vec<_> = jobs.map(|(index, _)| index).collect();
        self.cancel_ready(topic, KEYS[key], &jobs)
    }

    pub(super) fn cancel_ready_by_id(&mut self, nth: usize) -> Checked {
        let Some(job) = self.nth_job(nth) else { return Ok(()) };
        let Job { topic, id: Some(id), .. } = self.model.jobs[job].clone() else { return Ok(()) };
        self.cancel_ready(topic, &id, &[job])
    }

    /// The nth job from the end.
    fn nth_job(&self, nth: usize) -> Option<usize> {
        let count = self.model.jobs.len();
        (count > 0).then(|| count - 1 - nth % count)
    }

    /// Cancels with a key or an id, which names these jobs.
    fn cancel_ready(&mut self, topic: usize, name: &str, jobs: &[usize]) -> Checked {
        let count = self.caller().cancel_ready(TOPICS[topic], name)?;
        let texts: Vec<_> = jobs.iter().map(|job| self.model.describe(*job)).collect();
        let mut expected = Between::default();
        for &job in jobs {
            let model = &self.model;
            let left = model.attempts_of(job).filter(|it| it.is_unfinished() && model.counts(it));
            let waits = |it: &Attempt| !it.is_running() || it.is_overdue(model.elapsed_ms);
            // A job that runs in one group and waits in the other can count or not.
            if left.clone().any(waits) {
                expected.add(!left.clone().any(Attempt::is_running));
            }
            // A group that begins later gets a job that the others have finished.
            if left.count() > 0 {
                let own = self.model.attempts.iter_mut().filter(|it| it.job == job);
                own.filter(|it| it.state != State::Dead).for_each(Attempt::withdraw);
            }
        }
        let is_right = expected.contains(count);
        ensure!(
            is_right,
            "cancel_ready counts wrong",
            "{count}, not {expected:?}: {}",
            texts.join("\n")
        );
        if count > 0 {
            self.promised = self.end();
        }
        Ok(())
    }

    pub(super) fn purge(&mut self, topic: usize) -> Checked {
        self.caller().purge_topic(TOPICS[topic])?;
        self.withdraw_topic(topic);
        Ok(())
    }

    fn withdraw_topic(&mut self, topic: usize) {
        for index in self.model.select(|_, job| job.topic == topic) {
            self.model.attempts[index].withdraw();
        }
    }

    pub(super) fn delete_topic(&mut self, topic: usize) -> Checked {
        let name = TOPICS[topic];
        let jobs = self.model.select(|it, job| job.topic == topic && it.state == State::Ready);
        let was_there = self.caller().delete_topic(name)?;
        ensure!(was_there || jobs.is_empty(), "delete_topic does not find a topic", "{name}");
        self.withdraw_topic(topic);
        self.has_priority_topic &= name != PRIORITY_TOPIC;
        let topics = self.store().topics()?;
        ensure!(!topics.iter().any(|it| it == name), "a deleted topic is listed", "{topics:?}");
        for group in groups_of(topic) {
            if self.members(group).next().is_none() {
                self.model.begun.remove(&(group, topic));
                self.model.doubt_starts(|other| other == group);
                for index in self.model.select(|it, job| (it.group, job.topic) == (group, topic)) {
                    self.model.attempts[index].state = State::Gone;
                }
                let progress = self.store().group_progress(GROUPS[group])?;
                let is_listed = progress.iter().any(|queue| queue.topic == name);
                ensure!(!is_listed, "a group has a deleted topic", "{progress:?}");
            }
        }
        Ok(())
    }

    /// Retries or deletes one dead letter.
    pub(super) fn end_dead_letter(&mut self, nth: usize, retries: bool) -> Checked {
        let dead = self.model.select(|it, job| it.state == State::Dead && job.id.is_some());
        let others = self.model.select(|_, job| job.id.is_some());
        let from = if dead.is_empty() { &others } else { &dead };
        let Some(&index) = from.get(nth % from.len().max(1)) else { return Ok(()) };
        let Attempt { job, group, .. } = self.model.attempts[index];
        let id = self.model.jobs[job].id.as_deref().unwrap_or_default();
        let outcome = match retries {
            true => self.caller().retry_dead_letter(GROUPS[group], id),
            false => self.caller().delete_dead_letter(GROUPS[group], id),
        };
        if retries && outcome.as_ref().is_err_and(|it| it.status() == Status::InvalidArgument) {
            return self.check_key(job, true);
        }
        let (was_there, text) = (outcome?, self.model.describe(job));
        ensure!(was_there != dead.is_empty(), "a dead letter is not found", "{was_there}: {text}");
        // After a power failure, a job can have several dead letters.
        for index in
            self.model.select(|it, _| (it.job, it.group, it.state) == (job, group, State::Dead))
        {
            match retries {
                true => self.revive(index)?,
                false => self.model.attempts[index].finish(),
            }
            self.model.attempts[index].unsaved = None;
        }
        Ok(())
    }

    pub(super) fn retry_dead_letters(&mut self, group: usize) -> Checked {
        self.store().dispatch_all()?;
        let dead = self.model.select(|it, _| (it.group, it.state) == (group, State::Dead));
        let count = self.caller().retry_dead_letters(GROUPS[group])?;
        let (letters, mut left) = (self.store().dead_letters(GROUPS[group])?, Vec::new());
        for &index in &dead {
            let job = self.model.attempts[index].job;
            match &self.model.jobs[job].id {
                Some(id) if letters.iter().any(|letter| letter.0 == *id) => left.push(job),
                _ => self.revive(index)?,
            }
        }
        let expected = (dead.len() - left.len()) as u64;
        ensure!(count == expected, "retry_dead_letters counts wrong", "{count} for {expected}");
        self.model.save();
        left.into_iter().try_for_each(|job| self.check_key(job, true))
    }

    /// Checks that the dead letter of a job `stays` exactly if another job holds its key.
    fn check_key(&self, job: usize, stays: bool) -> Checked {
        let (model, own) = (&self.model, &self.model.jobs[job]);
        let is_rival = |other: &Job| match own.kind {
            Kind::UntilFinished(_) => other.kind == own.kind,
            Kind::NotOverlapping => other.kind.is_run() && other.key == own.key,
            _ => false,
        };
        let mut rivals = model.jobs.iter().enumerate().filter(|(index, other)| {
            let waits = other.kind.is_run() && model.is_scheduled(*index);
            *index != job && other.topic == own.topic && is_rival(other) && !waits
        });
        if stays {
            let has_reason = rivals.any(|(index, _)| model.is_unfinished(index) != Some(false));
            ensure!(has_reason, "a dead letter with a free key stays", "{}", model.describe(job));
        } else {
            // A run of a later series takes over the key from those of an earlier one.
            let is_sure = |other: &Job| !own.kind.is_run() || other.label == own.label;
            let holder = rivals
                .find(|(index, other)| is_sure(other) && model.is_unfinished(*index) == Some(true));
            let holder = holder.map(|(index, _)| model.describe(index)).unwrap_or_default();
            ensure!(holder.is_empty(), "a dead letter is retried beside its twin", "{holder}");
        }
        Ok(())
    }

    /// A dead letter begins again, without failures and crashes.
    fn revive(&mut self, index: usize) -> Checked {
        self.check_key(self.model.attempts[index].job, false)?;
        self.model.attempts[index].crashes = Between::default();
        self.model.follow(index, 0, State::Ready);
        self.promised = self.end();
        Ok(())
    }
}
