//! Watches the jobs that have no time limit: warns of long ones, and takes those of stopped
//! processes.

use std::ops::Range;
use std::time::Instant;

use super::groups::{CHECK_INTERVAL, Groups};
use crate::delivery::group::rules::record::{first_id, first_topic};
use crate::delivery::group::warnings::{LONG_JOB, warn_of_long_job};

impl Groups {
    /// `during` is the time since the last look. Returns whether any group has members.
    pub(crate) fn check_long_jobs(&self, during: &Range<Instant>) -> bool {
        let active: Vec<_> = self.active.lock().values().cloned().collect();
        for group in &active {
            let mut state = group.state.lock();
            // If more time has passed, this process may have been stopped itself.
            state.count_silence((during.end - during.start).min(2 * CHECK_INTERVAL));
            let runs = state.grown_long(LONG_JOB, during);
            drop(state);
            for run in runs {
                let (topic, queue_id) = &*run.key;
                // A message that cannot be read has just been finished or moved.
                if let Some(job) = self.message_at(&self.log, topic, *queue_id, run.offset) {
                    let id = first_id(topic, &job);
                    let topic = first_topic(&group.name, topic, &job);
                    warn_of_long_job(&group.name, &topic, &id, run.process, run.count);
                }
            }
        }
        !active.is_empty()
    }
}
