//! The calls about files and about single jobs, which a cluster does not have.

use super::Cluster;
use crate::backend::{Controlling, Maintaining};
use crate::options::{Preset, Role};
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::retention::RemovedFiles;
use crate::runtime::error::{Result, unsupported};
use crate::types::jobs::JobState;
use crate::types::offset::PhysicalOffset;

impl Cluster {
    pub(super) fn refuse<T>(&self, call: &str) -> Result<T> {
        self.client().check()?;
        Err(unsupported(call))
    }
}

impl Controlling for Cluster {
    fn job_state(&self, _: &str, _: &str) -> Result<JobState> {
        self.refuse("job_state")
    }

    fn cancel_ready(&self, _: &str, _: &str) -> Result<u64> {
        self.refuse("cancel_ready")
    }

    fn purge_topic(&self, _: &str) -> Result<()> {
        self.refuse("purge_topic")
    }

    fn delete_topic(&self, _: &str) -> Result<bool> {
        self.refuse("delete_topic")
    }
}

impl Maintaining for Cluster {
    fn preset(&self) -> Preset {
        self.client().options.preset
    }

    fn remove_expired(&self) -> Result<RemovedFiles> {
        self.refuse("remove_expired")
    }

    fn remove_consumed(&self) -> Result<RemovedFiles> {
        self.refuse("remove_consumed")
    }

    fn remove_before(&self, _: PhysicalOffset) -> Result<RemovedFiles> {
        self.refuse("remove_before")
    }

    fn replication_status(&self) -> ReplicationStatus {
        ReplicationStatus::alone(Role::None, PhysicalOffset::new(0))
    }

    fn promote_to(&self, _: Role) -> Result<()> {
        self.refuse("promote")
    }

    fn settings_for_broker(&self) -> Result<BrokerSettings> {
        self.refuse("handover")
    }
}
