//! Decides when a waiting append is acknowledged.

use std::sync::Arc;

use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::Error;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::types::status::Status;

/// Knows the position up to which waiting appends are acknowledged.
#[derive(Debug, Clone)]
pub struct Acknowledged {
    pub log: Arc<MappedFileQueue>,
    /// Whether an append waits until it is durable here.
    pub waits_for_sync: bool,
    /// How far the slaves have copied the log.
    pub copies: Arc<ReplicaAcks>,
}

impl Acknowledged {
    pub fn get(&self) -> u64 {
        let durable = if self.waits_for_sync { self.log.durable().get() } else { u64::MAX };
        if self.copies.are_needed() { durable.min(self.copies.copied().get()) } else { durable }
    }

    /// The error of an append that ends at `end` and was not acknowledged in time.
    pub(crate) fn too_late(&self, end: u64) -> Error {
        // Without slaves, the sync was late even if it has ended since.
        if self.waits_for_sync && (!self.copies.are_needed() || self.log.durable().get() < end) {
            return sync_too_late();
        }
        let what = "the record is in the log, but the slaves did not have it in time";
        Error::new(Status::ReplicaTimeout, what)
    }
}

/// The error of an append whose sync took too long.
pub fn sync_too_late() -> Error {
    Error::new(
        Status::FlushTimeout,
        "the record is in the log, but its sync did not finish in time",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::disk::OsDisk;

    #[test]
    fn a_sync_that_ends_just_after_the_deadline_is_not_blamed_on_slaves() {
        let log = Arc::new(MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new()));
        log.set_end(100);
        let acknowledged = Acknowledged { log, waits_for_sync: true, copies: Arc::default() };
        assert_eq!(acknowledged.too_late(100).status(), Status::FlushTimeout);
    }
}
