//! The fence. After the first failed write or sync of records, the store refuses all writes until
//! it is opened again. The processes that share a store do this by themselves.
//! A failure in the queues raises no fence: they follow from the log.

use std::sync::{Arc, OnceLock};

use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Recorder;
use crate::types::status::Status;

/// Has the first error that makes later writes unsafe. It is never cleared, because the kernel may
/// drop pages after a failed sync. Only recovery can find out what is on the disk.
#[derive(Debug, Default)]
pub struct Fence {
    cause: OnceLock<Error>,
    /// Where other processes see that it is raised.
    metrics: Option<Arc<Recorder>>,
}

impl Fence {
    pub(crate) fn shown_in(metrics: &Arc<Recorder>) -> Self {
        Self { cause: OnceLock::new(), metrics: Some(Arc::clone(metrics)) }
    }

    /// Refuses all writes from now on. If the fence was raised before, the first cause stays.
    pub fn raise(&self, cause: &Error) {
        if self.cause.set(cause.clone()).is_ok() {
            self.metrics.iter().for_each(|metrics| metrics.fenced(cause.status()));
            tracing::error!(%cause, "the store refuses writes until it is opened again");
        }
    }

    /// Raises the fence because a thread of the store panicked.
    pub fn raise_after_panic(&self, thread: &str, message: &str) {
        self.raise(&Error::new(Status::Internal, format!("{thread} panicked: {message}")));
    }

    /// The error that raised the fence.
    pub fn cause(&self) -> Option<&Error> {
        self.cause.get()
    }

    /// Fails with [`Status::Fenced`] when the fence is raised.
    #[inline(always)]
    pub fn check(&self) -> Result<()> {
        self.cause().map_or(Ok(()), |cause| Err(fenced(cause)))
    }
}

#[cold]
fn fenced(cause: &Error) -> Error {
    let what = format!("the store refuses writes after a failure; open it again ({cause})");
    Error::new(Status::Fenced, what)
}
