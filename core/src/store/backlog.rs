//! The counts of a group's jobs, and its dead letters.

use super::Store;
use crate::runtime::error::Result;
use crate::types::jobs::Backlog;

impl Store {
    /// How many jobs of a topic a group has in each state.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn backlog(&self, group: &str, topic: &str) -> Result<Backlog> {
        self.backend().backlog(group, topic)
    }

    /// Lets a group try one dead letter again. Returns whether there was one with this id.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn retry_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        self.backend().retry_dead_letter(group, id)
    }

    /// Deletes one dead letter. Returns whether there was one with this id.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn delete_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        self.backend().delete_dead_letter(group, id)
    }
}
