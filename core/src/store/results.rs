//! Waits for the results of jobs.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::Store;
use crate::backend::ResultLookup;
use crate::delivery::read::WaitFuture;
use crate::job_types::item_id::job_id_of;
use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Watermark;
use crate::types::status::Status;

/// The pause before a stalled leader is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// The answer of [`Store::poll_result`].
#[derive(Debug)]
pub enum PolledResult {
    /// The job is finished, with this result or without any.
    Finished(Option<Vec<u8>>),
    /// The job is scheduled, ready or running.
    Unfinished(ResultWait),
}

/// A future that is ready when a job may have ended. Call [`Store::poll_result`] again then, and
/// also at [`ResultWait::due`].
///
/// It works with every runtime and without one, and it has no thread. The waker must neither block
/// nor use the store.
#[derive(Debug)]
#[must_use = "a future does nothing unless it is polled"]
pub struct ResultWait {
    mark: Arc<Watermark>,
    future: WaitFuture,
    due: Instant,
}

impl ResultWait {
    fn new(mark: Arc<Watermark>, look_again_in: Duration) -> Self {
        let due = Instant::now() + look_again_in;
        Self { future: WaitFuture::new(Arc::clone(&mark), 1), mark, due }
    }

    /// When to look again in any case. A future has no clock, so it is not ready then.
    #[must_use]
    pub fn due(&self) -> Instant {
        self.due
    }

    /// Waits on this thread until it is time to look again. Returns false if `timeout` ends first.
    #[must_use]
    pub fn wait_for(&self, timeout: Duration) -> bool {
        let end = Instant::now().checked_add(timeout).map_or(self.due, |end| end.min(self.due));
        self.mark.wait_past(0, Some(end)) || end == self.due
    }
}

impl Future for ResultWait {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.get_mut().future).poll(context).map(drop)
    }
}

impl Store {
    /// Waits until a group has finished a job, and returns the result that its worker has given to
    /// [`Delivery::acknowledge_with_result`](crate::Delivery::acknowledge_with_result). `None` if
    /// the job has finished without a result. So has one that a filter or a new offset has skipped.
    ///
    /// `id` is the one that the append has returned, that of a delivery, or that of a row of an
    /// outbox. All callers get the same result, also if the job runs twice. A result outlasts its
    /// job in the log, for [`result_ttl_ms`](crate::ConsumerOptions::result_ttl_ms).
    ///
    /// For each queue, a group remembers the last 256 runs of neighbouring jobs that have expired,
    /// and as many that were deleted. An earlier job that can be one of them is unknown. If a group
    /// has replaced another one, both names get the same answer while the job is in the log. So
    /// does the id of a row that was a duplicate.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use cairnlog::{ConsumerOptions, Message, Store, StoreOptions};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// let store = Store::open(directory.path(), &options)?;
    /// let worker = store.consumer("senders", ConsumerOptions::of_topic("mails"))?;
    /// let id = store.append(&Message::new("mails", b"remind Ada"))?.offset_message_id();
    /// for job in worker.poll(1, Duration::from_secs(60))? {
    ///     job.acknowledge_with_result(b"sent")?;
    /// }
    /// assert_eq!(store.result("senders", &id, Duration::from_secs(60))?, Some(b"sent".to_vec()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::WaitTimeout`]: the job is still unfinished after `timeout`.
    /// - [`Status::JobDead`], [`Status::JobCancelled`], [`Status::JobExpired`]: the job has ended
    ///   in this way. The call does not wait then.
    /// - [`Status::JobUnknown`]: the store has neither the job nor a result of it.
    /// - [`Status::Corruption`]: the result is damaged.
    /// - Those of [`Store::job_state`].
    pub fn result(&self, group: &str, id: &str, timeout: Duration) -> Result<Option<Vec<u8>>> {
        let begin = Instant::now();
        let left = || timeout.saturating_sub(begin.elapsed());
        loop {
            match self.poll_result_within(group, id, left())? {
                PolledResult::Finished(result) => return Ok(result),
                PolledResult::Unfinished(wait) if !left().is_zero() && wait.wait_for(left()) => {}
                PolledResult::Unfinished(_) => return Err(Self::unfinished_in_time(id)),
            }
        }
    }

    /// Returns the result of a job as [`Store::result`] does. If the job is unfinished, returns a
    /// future to wait for it without a thread. In a shared store, the call itself waits briefly for
    /// the answer of the leader. Without one, the job counts as unfinished.
    ///
    /// # Errors
    ///
    /// Those of [`Store::result`], except [`Status::WaitTimeout`].
    pub fn poll_result(&self, group: &str, id: &str) -> Result<PolledResult> {
        match self.poll_result_within(group, id, Duration::ZERO) {
            Err(error) if error.status() == Status::WaitTimeout => {
                Ok(PolledResult::Unfinished(ResultWait::new(Arc::default(), ASK_AGAIN)))
            }
            polled => polled,
        }
    }

    /// The error of [`Store::result`] when its time is over, for bindings that wait by themselves.
    #[doc(hidden)]
    #[must_use]
    pub fn unfinished_in_time(id: &str) -> Error {
        Error::new(Status::WaitTimeout, format!("the time ran out before job {id} was finished"))
    }

    fn poll_result_within(&self, group: &str, id: &str, timeout: Duration) -> Result<PolledResult> {
        let backend = self.backend();
        let id = job_id_of(id);
        let mut watched = None;
        loop {
            let (job, look_again_in) = match backend.look_up_result(group, id, timeout)? {
                ResultLookup::Finished(result) => return Ok(PolledResult::Finished(result)),
                ResultLookup::Unfinished { job, look_again_in } => (job, look_again_in),
            };
            match watched {
                Some((known, mark)) if known == job => {
                    return Ok(PolledResult::Unfinished(ResultWait::new(mark, look_again_in)));
                }
                // Look again, because the watch does not notice what happened before it began.
                _ => watched = Some((job, backend.watch_job(job)?)),
            }
        }
    }
}
