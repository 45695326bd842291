//! The calls on jobs and groups that the engine has in another form.

use std::time::{Duration, Instant};

use super::service::Service;
use crate::backend::{Consuming, Relaying, Scheduling, Waiting};
use crate::delivery::delay::{Cancellation, DelayQuery, Recurrence};
use crate::engine::Engine;
use crate::runtime::error::Result;
use crate::shared::transport::{MessageBytes, Sender};
use crate::types::offset::AppendResult;

/// The number of waiting messages, and the time and the physical offset of the first ones.
pub(crate) type DelayedOffsets = (u64, Vec<(i64, u64)>);

pub(super) struct JobCalls<'s> {
    service: &'s Service,
    engine: &'s Engine,
}

impl Service {
    pub(super) fn jobs(&self) -> JobCalls<'_> {
        JobCalls { service: self, engine: &self.engine }
    }
}

impl JobCalls<'_> {
    pub(super) fn has_group(&self, group: &str) -> Result<bool> {
        Ok(self.engine.groups()?.iter().any(|known| known == group))
    }

    /// See [`Endings::since`](crate::jobs::Endings::since).
    pub(super) fn endings(&self, count: u64, wait_ms: u64) -> Result<(u64, Vec<u64>)> {
        let deadline = Instant::now() + Duration::from_millis(wait_ms.min(u32::MAX.into()));
        Ok(self.engine.writer.endings.since(count, deadline))
    }

    pub(super) fn delays(
        &self,
        topic: Option<&str>,
        key: Option<&str>,
        limit: u64,
    ) -> Result<DelayedOffsets> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        // With `flush_mode=sync`, the leader finds only durable jobs. But the appends of clients
        // with async flush have returned.
        self.engine.sync_for_readers(self.engine.positions().end.get())?;
        let found = self.engine.delays(&DelayQuery { topic, key, limit })?;
        let first = found.first.iter();
        Ok((
            found.count,
            first.map(|one| (one.deliver_at_ms, one.message.physical_offset().get())).collect(),
        ))
    }

    pub(super) fn cancel(
        &self,
        sender: Sender,
        topic: &str,
        key: &str,
        also_ready: bool,
        began: u64,
    ) -> Result<u64> {
        let mark = sender.value();
        let call = Cancellation { topic, key, sender: Some(&mark), before: began };
        if also_ready {
            self.service.settled().cancel_waiting(call)
        } else {
            self.engine.cancel_scheduled(call)
        }
    }

    pub(super) fn purge(&self, topic: &str, began: Option<u64>) -> Result<()> {
        self.service.settled().purge(topic, began).map(drop)
    }

    pub(super) fn skip_run(&self, sender: Sender, id: &str) -> Result<bool> {
        self.engine.skip_run_for(Some(&sender.value()), id)
    }

    pub(super) fn cancel_job(&self, sender: Sender, id: &str) -> Result<u64> {
        self.service.settled().cancel_job_for(Some(&sender.value()), id)
    }

    pub(super) fn run_now(&self, sender: Sender, group: &str, id: &str) -> Result<bool> {
        self.service.settled().run_now_for(Some(&sender.value()), group, id)
    }

    pub(super) fn run_series_now(&self, sender: Sender, topic: &str, key: &str) -> Result<bool> {
        self.service.settled().run_series_now_for(Some(&sender.value()), topic, key)
    }

    pub(super) fn check_job(&self, message: MessageBytes) -> Result<i64> {
        message.read(|message| self.engine.check_job(message))
    }

    pub(super) fn every(
        &self,
        schedule: &str,
        key: &str,
        message: MessageBytes,
    ) -> Result<AppendResult> {
        let recurrence = Recurrence::new(&schedule.into())?;
        message.read(|message| self.engine.every(&recurrence, key, message))
    }
}
