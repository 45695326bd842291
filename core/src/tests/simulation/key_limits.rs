//! The limits for keys: no key exceeds its limit, and its jobs start in order.

use super::failure::{Checked, ensure};
use super::model::{Attempt, Source, State, Wait};
use super::plan::{SUBSCRIPTIONS, Setup, TOPICS, group_of};
use super::run::Run;
use crate::ConsumerOptions;

impl Setup {
    pub(super) fn set_key_limit(self, worker: usize, options: &mut ConsumerOptions) {
        let max = self.key_limits[worker / 2];
        if max > 0 && self.limits_each_topic {
            let topics = SUBSCRIPTIONS[group_of(worker)];
            options.topic_key_max_in_flight =
                topics.map(|topic| format!("{}={max}", TOPICS[topic])).join(",");
        } else {
            options.key_max_in_flight = max;
        }
    }
}

impl Run {
    fn key_limit(&self, group: usize) -> Option<usize> {
        let limits = self.members(group).map(|worker| self.setup.key_limits[worker / 2]);
        limits.filter(|max| *max > 0).min()
    }

    /// Whether two attempts count for the same limit.
    fn share_key(&self, one: &Attempt, other: &Attempt) -> bool {
        let [one, other] = [one, other].map(|attempt| &self.model.jobs[attempt.job]);
        one.key.is_some()
            && one.key == other.key
            && (one.topic == other.topic || !self.setup.limits_each_topic)
    }

    fn has_full_key(&self, attempt: &Attempt) -> bool {
        self.key_limit(attempt.group).is_some_and(|max| {
            let running = self.polled(attempt.group).filter(|(_, it)| it.is_running());
            running.filter(|(_, it)| self.share_key(it, attempt)).count() >= max
        })
    }

    /// Whether an attempt waits for its key, or in an orderly queue for that of an earlier one.
    pub(super) fn waits_for_key(&self, attempt: &Attempt) -> bool {
        let is_in_way = |it: &Attempt| {
            // The store finds out that a job is cancelled or has expired when its key has room.
            let may_be_there = it.state == State::Ready || it.is_revoked;
            may_be_there && self.model.is_ahead(it, attempt) && self.has_full_key(it)
        };
        self.has_full_key(attempt)
            || self.setup.is_orderly(attempt.group)
                && self.polled(attempt.group).any(|(_, it)| is_in_way(&it))
    }

    /// Checks a delivery.
    pub(super) fn check_key_limit(&self, worker: usize, attempt: &Attempt) -> Checked {
        let model = &self.model;
        let text = || model.describe(attempt.job);
        ensure!(!self.has_full_key(attempt), "a key exceeds its limit", "{}", text());
        if self.key_limit(attempt.group).is_none() {
            return Ok(());
        }
        let is_undelayed = |it: &Attempt| (it.source, it.wait) == (Source::Topic, Wait::Nothing);
        let is_passed = |it: &Attempt| {
            self.is_for(worker, it)
                && it.deliveries.max == 0
                && is_undelayed(it)
                && model.is_ahead(it, attempt)
                && self.share_key(it, attempt)
        };
        let has_turn = |index: usize| !self.transcript.is_unordered(index);
        let passed = self.polled(attempt.group).find(|(at, it)| has_turn(*at) && is_passed(it));
        let passed = passed.filter(|_| is_undelayed(attempt) && attempt.deliveries.max == 0);
        let passed = passed.map(|(_, it)| model.describe(it.job)).unwrap_or_default();
        ensure!(passed.is_empty(), "a job overtakes one of its key", "{}\n{passed}", text());
        Ok(())
    }
}
