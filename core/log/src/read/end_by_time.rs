//! Ends a scan with `until_time` for good, once no later message can be within that time.
//!
//! cairnlog gives no record an earlier store time than the one before it. RocketMQ can, so a scan
//! of a log that it writes keeps waiting. The clock proves nothing, because it can be set back.

use std::path::PathBuf;
use std::sync::Arc;

use crate::commit_log::{TimeLimit, open_reverse};
use crate::files::codec::record::CrcCheck;
use crate::files::lock::LockMark;
use crate::files::mapped::MappedFileQueue;

#[derive(Debug)]
pub(super) struct EndByTime {
    pub(super) files: Arc<MappedFileQueue>,
    pub(super) limit: Arc<TimeLimit>,
    /// The path of the store, if another process writes it.
    pub(super) followed_store: Option<PathBuf>,
}

impl EndByTime {
    /// Whether each message that is appended at a border or later will be too late.
    pub(super) fn is_reached(&self, border: u64) -> bool {
        let last = open_reverse(&self.files, 0..border, CrcCheck::Verify).next();
        let is_of_cairnlog = |path: &PathBuf| LockMark::is_set(self.files.disk(), path);
        matches!(last, Some(Ok(last)) if self.limit.is_too_late(&last.record()))
            && self.followed_store.as_ref().is_none_or(|it| is_of_cairnlog(it).unwrap_or(false))
    }
}
