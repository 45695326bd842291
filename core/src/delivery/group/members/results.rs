//! Acknowledges a job together with its result.

use super::membership::Membership;
use crate::delivery::group::consumers::delivery::Receipt;
use crate::jobs::result_key;
use crate::runtime::error::Result;
use crate::runtime::metrics::AttemptEnd;

impl Membership {
    /// Stores a result under each id of its job, and then marks the job as done. So no offsets have
    /// the job as done while the log lacks its result. Returns whether the member held the job.
    pub(super) fn finish_with_result(
        &self,
        receipt: &Receipt,
        ids: &[String],
        result: &[u8],
    ) -> Result<bool> {
        let writer = &self.writer;
        writer.check_result(result)?;
        let keys: Vec<_> = ids.iter().map(|id| result_key(&self.group.name, id)).collect();
        let ttl_ms = i64::try_from(self.options.result_ttl_ms).unwrap_or(i64::MAX);
        // Under this lock, no cancellation and no look-up comes between the two steps.
        let (was_held, stored) = writer.with_job_table_and_time(|table, now_ms| {
            if !self.group.state.lock().holds(self.id, receipt.address()) {
                return Ok((false, None));
            }
            let stored = match table.delivered(receipt.physical_offset, receipt.job)? {
                Some(job) if table.must_stop(&job.record())? => None,
                _ => writer.write_result_once(table, &keys, result, (now_ms, ttl_ms))?,
            };
            Ok((self.finish_all([receipt.address()], Some(AttemptEnd::Acknowledged)), stored))
        })?;
        writer.endings.notify(|| receipt.job);
        stored.map_or(Ok(()), |stored| writer.wait_for_result(stored)).map(|()| was_held)
    }
}
