//! The records of the log that are no messages for a program.
//!
//! - Records that no queue lists, and those of [internal topics](is_hidden_topic). A delayed or
//!   committed message is appended again to its own topic, and a scan returns that record.
//! - Retries and dead letters, which are copies of a message for one group.
//! - The messages of [deleted topics](DeletedTopics).

use std::sync::Arc;

use super::Scan;
use crate::files::codec::RecordView;
use crate::files::codec::record::{RecordLayout, sys_flag};
use crate::files::config::deleted::{DeletedTopics, length_bit};
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::types::names::{FAILED_TOPIC_INITIAL, LEAST_INTERNAL_TOPIC_BYTES, is_hidden_topic};

/// The system flag that the transaction types "prepared" and "rollback" have, and no other.
const UNQUEUED: i32 = sys_flag::TRANSACTION_ROLLBACK & !sys_flag::TRANSACTION_COMMIT;

/// Knows which topics of a store are deleted.
pub trait Deletions: Send + Sync {
    /// Includes each deletion that has returned.
    fn now(&self) -> Arc<DeletedTopics>;

    /// Can be a second old, if that saves system calls.
    fn recent(&self) -> Arc<DeletedTopics> {
        self.now()
    }
}

opaque_debug!(Deletions);

/// Fails unless a tail at a physical offset may leave out the messages of the deleted topics.
type CheckDeleted = dyn FnMut(&DeletedTopics, u64) -> Result<()> + Send + Sync;

pub(super) struct MayPassDeleted(Box<CheckDeleted>);

impl std::fmt::Debug for MayPassDeleted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MayPassDeleted")
    }
}

/// The records that a scan passes over, whatever else it selects. By default there are none.
#[derive(Debug, Clone, Default)]
pub(super) struct Hidden {
    /// A hidden record has one of these system flags, a topic with one of these lengths, or that of
    /// a group.
    flags: i32,
    length_bits: u64,
    has_internal: bool,
    deleted: Option<Arc<DeletedTopics>>,
}

impl Hidden {
    fn new(has_internal: bool, deleted: Option<Arc<DeletedTopics>>) -> Self {
        let of_deleted = deleted.as_ref().map_or(0, |deleted| deleted.length_bits());
        let deleted = deleted.filter(|_| of_deleted != 0);
        if !has_internal {
            return Self { flags: 0, length_bits: of_deleted, has_internal, deleted };
        }
        let of_internal = u64::MAX << LEAST_INTERNAL_TOPIC_BYTES;
        Self { flags: UNQUEUED, length_bits: of_deleted | of_internal, has_internal, deleted }
    }

    /// False for most records that are not hidden. It reads one byte of the record.
    #[inline(always)]
    pub(super) fn may_have(&self, record: &[u8], layout: RecordLayout) -> bool {
        layout.sys_flag & self.flags != 0
            || self.length_bits & length_bit(layout.topic_bytes.into()) != 0
            || record.get(layout.topic_start as usize) == Some(&FAILED_TOPIC_INITIAL)
    }

    #[inline(never)]
    pub(super) fn has(&self, record: &RecordView<'_>) -> bool {
        self.has_internal && (!record.is_queued() || is_hidden_topic(record.topic_bytes()))
            || self.deleted.as_ref().is_some_and(|deleted| deleted.has_record(record))
    }
}

impl Scan {
    /// Makes a new scan leave out the records that are no messages for a program.
    pub(crate) fn hiding(mut self, deletions: &Arc<dyn Deletions>) -> Self {
        self.hidden = Hidden::new(true, Some(deletions.now()));
        self.deletions = Some(Arc::clone(deletions));
        self
    }

    /// Lets a scan return the records of internal topics, because it selects one topic by name.
    pub(crate) fn show_internal_topics(&mut self) {
        self.hidden = Hidden::new(false, self.hidden.deleted.take());
    }

    /// Makes a new tail ask before it leaves out the messages of deleted topics. It asks now, too.
    #[doc(hidden)]
    pub fn checking_deletions(mut self, may_pass: Box<CheckDeleted>) -> Result<Self> {
        self.may_pass_deleted = Some(MayPassDeleted(may_pass));
        self.hide_deleted().map(|()| self)
    }

    /// Also hides the topics that were deleted since the scan began, or fails.
    #[inline]
    pub(super) fn hide_deleted(&mut self) -> Result<()> {
        let Some(deletions) = &self.deletions else { return Ok(()) };
        let deleted = deletions.recent();
        if let Some(MayPassDeleted(may_pass)) = &mut self.may_pass_deleted {
            may_pass(
                &deleted,
                self.unpacking.offset(self.cursor.position, self.reverse.is_some()),
            )?;
        }
        self.hidden = Hidden::new(self.hidden.has_internal, Some(deleted));
        Ok(())
    }

    /// Like [`Self::hide_deleted`], but leaves it to the next step to fail.
    #[inline]
    pub(super) fn refresh_deletions(&mut self) {
        if self.hide_deleted().is_err() {
            self.allowed_to = 0;
        }
    }
}
