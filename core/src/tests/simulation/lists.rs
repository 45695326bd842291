//! Compares the lists and counts of scheduled jobs with the model.

use super::failure::{Checked, Failure, ensure};
use super::found::{Found, source_of};
use super::model::{Attempt, Source, State};
use super::plan::{KEYS, Repeat, TOPICS};
use super::run::Run;
use crate::{DelayQuery, DelayedMessage, DelayedMessages};

pub(super) const ALL: DelayQuery<'_> = DelayQuery { topic: None, key: None, limit: 100_000 };

impl Run {
    /// Checks only the list of all jobs.
    pub(super) fn check_scheduled(&self) -> Checked {
        self.check_lists("the store", 0, |query| self.store().delays(query))
    }

    pub(super) fn check_store_lists(&self) -> Checked {
        self.check_lists("the store", usize::MAX, |query| self.caller().delays(query))
    }

    pub(super) fn check_reader_lists(&self) -> Checked {
        let reader = self.machine.open_reader()?;
        self.check_lists("a reader", 1, |query| reader.delays(query))
    }

    /// Checks the list of all jobs, and then at most so many counts by topic and key.
    fn check_lists(
        &self,
        who: &str,
        counts: usize,
        list: impl Fn(&DelayQuery<'_>) -> crate::Result<DelayedMessages>,
    ) -> Checked {
        let all = list(&ALL)?;
        let attempts = self.check_entries(who, &all.first)?;
        let count = all.count;
        let listed = all.first.len() as u64;
        ensure!(count == listed, format!("{who} counts wrong"), "{count} for {listed} jobs");
        let is_sorted = all.first.is_sorted_by_key(|listed| listed.deliver_at_ms);
        ensure!(is_sorted, format!("{who} lists jobs out of order"), "{count} jobs");
        let first = attempts.iter().filter(|it| it.source == Source::Topic);
        let jobs: Vec<_> = first.map(|it| &self.model.jobs[it.job]).collect();
        let keys = || (0..KEYS.len()).map(Some).chain([None]);
        let queries = (0..TOPICS.len()).flat_map(|topic| keys().map(move |key| (topic, key)));
        for (topic, key) in queries.take(counts) {
            let own = jobs.iter().filter(|job| job.topic == topic);
            let count = own.filter(|job| key.is_none_or(|key| job.has_key(key))).count();
            let query =
                DelayQuery { topic: Some(TOPICS[topic]), key: key.map(|it| KEYS[it]), limit: 1 };
            let found = list(&query).map(|found| (found.count, found.first.len()))?;
            let is_right = found == (count as u64, count.min(1));
            ensure!(is_right, format!("{who} counts wrong"), "{query:?}: {found:?} of {count}");
        }
        Ok(())
    }

    /// Returns the attempt of each entry.
    fn check_entries(&self, who: &str, entries: &[DelayedMessage]) -> Checked<Vec<&Attempt>> {
        let model = &self.model;
        let time = &self.model.time;
        let mut left =
            model.select(|it, _| it.state == State::Scheduled && model.is_first_of_record(it));
        let attempt = |index: &usize| &model.attempts[*index];
        left.sort_by_key(|it| time.window(attempt(it).due).latest_ms);
        let mut matched = Vec::new();
        for listed in entries {
            let (source, groups) = source_of(&listed.topic)
                .ok_or_else(|| Failure::new(format!("{who} lists another topic"), &listed.topic))?;
            let found = Found::in_record(groups[0], &listed.message, State::Scheduled);
            let is_meant = |index: &usize| {
                let Attempt { job, wait, .. } = *attempt(index);
                found.is(model, *index)
                    && attempt(index).source == source
                    && (source != Source::Topic || TOPICS[model.jobs[job].topic] == listed.topic)
                    && wait.repeat().map(Repeat::text) == listed.every
            };
            let due_ms = listed.deliver_at_ms;
            let fits = |index: &usize| {
                // The copy of an overdue job can be due at the time of copying.
                let due = time.window(attempt(index).due);
                (due.earliest_ms..=due.latest_ms.max(time.now_ms)).contains(&due_ms)
            };
            if let Some(at) = left.iter().position(|index| is_meant(index) && fits(index)) {
                matched.push(attempt(&left.remove(at)));
                continue;
            }
            let Some(meant) = left.iter().find(|index| is_meant(index)).map(attempt) else {
                return Err(found.unexpected(model, &format!("the list of {who}")));
            };
            let due = time.window(meant.due);
            let text = model.describe(meant.job);
            let kind = format!("{who} lists {} with a wrong time", meant.kind());
            return Err(Failure::new(kind, format!("{due_ms} is not in {due:?}: {text}")));
        }
        if let Some(missed) = left.first().map(attempt) {
            let kind = format!("{who} does not list {}", missed.kind());
            return Err(Failure::new(kind, model.describe(missed.job)));
        }
        Ok(matched)
    }
}
