//! Who writes the log that a caller reads.

use std::sync::Arc;

use super::{DurableHere, DurableThere, WatchedLog};
use crate::append::Appender;
use crate::commit_log::ScanEnd;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

#[derive(Debug, Clone)]
pub(super) enum WrittenBy {
    ThisProcess(Arc<Appender>),
    OtherProcess(Arc<WatchedLog>),
}

impl WrittenBy {
    /// Fails if the store or reader was closed, or belongs to the parent process.
    #[inline]
    pub(super) fn check(&self) -> Result<()> {
        match self {
            Self::ThisProcess(appender) => appender.check_readable(),
            Self::OtherProcess(watched) if watched.is_closed() => {
                let what = if watched.has_leader() { "store" } else { "reader" };
                Err(Error::new(Status::StoreClosed, format!("the {what} was closed")))
            }
            Self::OtherProcess(_) => Ok(()),
        }
    }

    /// The end of the log for scans with the option `durable`.
    pub(super) fn durable_end(&self) -> Arc<dyn ScanEnd> {
        match self {
            Self::ThisProcess(appender) => {
                Arc::new(DurableHere(appender.commit_log.files().durable().clone()))
            }
            Self::OtherProcess(watched) => Arc::new(DurableThere(Arc::clone(watched))),
        }
    }

    /// `None` in the writer and its clients.
    pub(super) fn of_reader(&self) -> Option<&Arc<WatchedLog>> {
        match self {
            Self::OtherProcess(watched) if !watched.has_leader() => Some(watched),
            _ => None,
        }
    }
}
