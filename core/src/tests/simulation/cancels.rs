//! Cancels jobs by key and by id, and checks the counts.

use super::failure::{Checked, ensure};
use super::model::{Event, Waiting};
use super::plan::{KEYS, TOPICS};
use super::run::{Run, label_of};
use crate::DelayQuery;

impl Run {
    pub(super) fn cancel_by_key(&mut self, topic: usize, key: usize) -> Checked {
        let (topic, key) = (TOPICS[topic], KEYS[key]);
        let has_key = |job: &&Waiting| job.topic == topic && job.keys.contains(&key);
        let jobs = self.model.waiting.iter().filter(has_key).cloned().collect();
        self.cancel("key", topic, key, jobs)
    }

    pub(super) fn cancel_by_id(&mut self, nth: usize, is_own_topic: bool) -> Checked {
        let ids = &self.model.ids;
        let Some(id) = ids.get(nth % ids.len().max(1)).cloned() else { return Ok(()) };
        let text = id.placed.offset_message_id();
        if !is_own_topic {
            let other = TOPICS[usize::from(id.topic == TOPICS[0])];
            return self.cancel("id", other, &text, Vec::new());
        }
        let is_deleted = id.placed.physical_offset < self.store().min_offset();
        let jobs = match (id.series, self.model.job(id.serial)) {
            // The model does not know whether the log has a later record of the run.
            (Some(_), None) if is_deleted => return Ok(()),
            (Some(key), _) => self.runs_of(id.topic, key),
            (None, job) => job.into_iter().cloned().collect(),
        };
        self.cancel("id", id.topic, &text, jobs)
    }

    pub(super) fn cancel_listed_run(&mut self, nth: usize) -> Checked {
        self.check_store_lists()?;
        let mut runs = self.store().delays(&DelayQuery::default())?.first;
        runs.retain(|listed| listed.every.is_some());
        runs.sort_by_key(|listed| label_of(&listed.message));
        let Some(run) = runs.get(nth % runs.len().max(1)) else { return Ok(()) };
        let jobs = self.runs_of(&run.topic, &run.message.keys()[0]);
        self.cancel("id", &run.topic, &run.message.offset_message_id(), jobs)
    }

    /// Cancels with a key or an id, which must name these jobs.
    fn cancel(&mut self, by: &str, topic: &str, name: &str, mut jobs: Vec<Waiting>) -> Checked {
        jobs.retain(Waiting::can_be_cancelled);
        let (count, records) = self.call(|store| store.cancel(topic, name))?;
        // A run whose successor waits already can count together with it.
        let least = jobs.iter().filter(|job| !job.has_successor).count() as u64;
        let details = || format!("{count} for {} jobs, the first: {:?}", jobs.len(), jobs.first());
        ensure!(count >= least, format!("cancel by {by} misses jobs"), "{}", details());
        let is_too_many = count > jobs.len() as u64;
        ensure!(!is_too_many, format!("cancel by {by} counts other jobs"), "{}", details());
        for job in &jobs {
            self.model.record(records.clone(), Event::Cancelled(job.serial));
            self.promised = records.end;
        }
        Ok(())
    }
}
