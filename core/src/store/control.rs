//! Finds and withdraws jobs in any state.

use super::Store;
use crate::runtime::error::Result;
use crate::types::jobs::JobState;

impl Store {
    /// The state of the job with an id in a group.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn job_state(&self, group: &str, id: &str) -> Result<JobState> {
        self.backend().job_state(group, id)
    }

    /// Like [`Store::cancel`], also for jobs that are ready or wait for a retry.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64> {
        self.backend().cancel_ready(topic, key)
    }

    /// Withdraws all jobs of a topic.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn purge_topic(&self, topic: &str) -> Result<()> {
        self.backend().purge_topic(topic)
    }

    /// Purges a topic and forgets it. Returns whether there was one.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn delete_topic(&self, topic: &str) -> Result<bool> {
        self.backend().delete_topic(topic)
    }
}
