//! Finds and withdraws jobs in any state.

use super::Shared;
use crate::backend::Controlling;
use crate::runtime::error::Result;
use crate::types::jobs::JobState;

impl Controlling for Shared {
    fn job_state(&self, _group: &str, _id: &str) -> Result<JobState> {
        todo!()
    }
    fn cancel_ready(&self, _topic: &str, _key: &str) -> Result<u64> {
        todo!()
    }
    fn purge_topic(&self, _topic: &str) -> Result<()> {
        todo!()
    }
    fn delete_topic(&self, _topic: &str) -> Result<bool> {
        todo!()
    }
}
