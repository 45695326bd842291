//! Removing old files on request.

use cairnlog_log::RemovedFiles;

use super::Store;
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// Removes old commit log files now: those older than `file_reserved_time_hours`, and the
    /// oldest ones while the log is larger than `max_total_bytes`. Then removes their entries from
    /// the queues.
    ///
    /// It does so at any hour, and also when `retention_enable` is off. An age applies if you have
    /// named one. With `retention_enable` and without a size, it is 72 hours by default. With
    /// `when_full=refuse`, the size deletes nothing that is unfinished.
    ///
    /// With [`RetentionRule::Jobs`](crate::RetentionRule::Jobs), age and size do not count. The
    /// call then removes the files whose jobs are finished, and moves single unfinished ones. If
    /// only `when_full` has chosen that rule, it removes them only if their room is needed.
    ///
    /// The documentation of the option `retention_rule` says how messages move. With that rule, a
    /// log that is larger than `max_total_bytes` only causes a warning. A master keeps the files
    /// that a slave has not copied, for up to an hour after the slave has disconnected. A slave
    /// deletes a file after its master has.
    ///
    /// First syncs the log, because only durable files can be removed. Only whole files are
    /// removed, the oldest first. These files stay, and so do all after them: the newest file, and
    /// files that are not dispatched or in a read-only directory. A
    /// [`MessageView`](crate::MessageView) into a removed file stays valid and keeps the space on
    /// the disk.
    ///
    /// If a store has queues and is opened with `consume_queue_enable` off, a file with a record of
    /// a transaction or a scheduled message stays, too, and the store logs a warning.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the options have no rule: no age, size, preset,
    ///   `retention_enable`, rule `jobs` or `when_full=refuse`.
    /// - [`Status::Io`], [`Status::PermissionDenied`], [`Status::DiskFull`]: a file cannot be
    ///   removed. It stays, and so do all after it. Call again.
    /// - Those of [`Store::flush`].
    pub fn remove_expired(&self) -> Result<RemovedFiles> {
        self.backend().remove_expired()
    }

    /// Removes the commit log files whose messages all groups have consumed. A file stays if it has
    /// a message of a topic that no group consumes, or of a queue in which a group of the topic has
    /// no offset. The same files stay as with [`Store::remove_expired`].
    ///
    /// Unacknowledged messages do not count as consumed. Neither do those that wait for a filter
    /// without a consumer, and a warning names that filter. A file also stays until each scan with
    /// a name has committed it.
    ///
    /// # Errors
    ///
    /// Those of [`Store::remove_before`] and [`crate::ReadableStore::read`].
    pub fn remove_consumed(&self) -> Result<RemovedFiles> {
        self.backend().remove_consumed()
    }

    /// Removes the commit log files that end at or before a physical offset. The same files stay as
    /// with [`Store::remove_expired`]. This call also removes unfinished jobs, whatever the
    /// retention rule is.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the offset is after the end of the log.
    /// - Those of [`Store::remove_expired`], except that this call needs no rule.
    pub fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles> {
        self.backend().remove_before(offset)
    }
}
