//! The options that have one of a few values.

use std::fmt;

/// When an append is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushMode {
    /// When the message is in the page cache. It then survives a crash of the process, and after
    /// the next sync a power failure. RocketMQ's `ASYNC_FLUSH`.
    Async,
    /// When the message is synced to the device. It then survives a power failure. RocketMQ's
    /// `SYNC_FLUSH`.
    Sync,
}

/// How appending threads wait for each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendLockKind {
    /// They never sleep. For machines with more cores than appending threads.
    Spin,
    /// They sleep while another thread has the lock.
    Mutex,
    /// They spin for a while, then sleep. The store adapts the time to how long the lock is held.
    Adaptive,
}

/// How opening a store treats a damaged record that has good records after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamagePolicy {
    /// It fails with [`Status::Corruption`](crate::Status::Corruption) and changes nothing. If the
    /// log is known to be durable beyond the record, only the reads that meet it fail.
    Refuse,
    /// It cuts the log at the damaged record. The removed bytes are copied to `lost+found/`.
    Truncate,
}

/// Which log files retention deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetentionRule {
    /// Those that are old, or beyond the size limit. It does not wait for groups.
    Age,
    /// Those whose jobs are finished. It never deletes a job that a group has not finished.
    Jobs,
}

impl fmt::Display for RetentionRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Age => "age",
            Self::Jobs => "jobs",
        })
    }
}

/// What a store does when its log has reached `max_total_bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhenFull {
    /// Retention follows its rule. With [`RetentionRule::Age`], it deletes the oldest messages.
    Delete,
    /// It refuses appends until jobs are finished, and deletes no unfinished job.
    Refuse,
}

impl fmt::Display for WhenFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Delete => "delete",
            Self::Refuse => "refuse",
        })
    }
}

/// Whether a store is copied to other machines, or from one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It is not copied.
    None,
    /// Slaves can copy it. Appends do not wait for them.
    AsyncMaster,
    /// Slaves can copy it. An append waits until enough of them have the message.
    SyncMaster,
    /// It is a copy of its master, and takes no appends.
    Slave,
}

impl Role {
    /// The name, as the option `role` has it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::AsyncMaster => "async_master",
            Self::SyncMaster => "sync_master",
            Self::Slave => "slave",
        }
    }
}
