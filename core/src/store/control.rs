//! Finds and revokes jobs in any state.

use super::Store;
use crate::job_types::item_id::job_id_of;
use crate::job_types::jobs::JobState;
use crate::runtime::error::Result;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// The state of a job in a group.
    ///
    /// `id` is the message id that the append returned, or that of a delivery. A job has the same
    /// id in all its attempts. The group need not have a consumer yet: a job in its queue is then
    /// ready. A job that waits for a retry is scheduled. A running job ends as cancelled after
    /// [`Store::cancel_job`]. After another cancellation or a purge, it ends as finished if its
    /// worker acknowledges it, and otherwise as cancelled.
    ///
    /// Once retention has deleted all records of the job, it is finished for as long as its
    /// [result](Store::result) is kept. Otherwise its state is unknown then.
    ///
    /// ```
    /// use cairnlog::{JobState, Message, Store, StoreOptions};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// let store = Store::open(directory.path(), &options)?;
    /// let id = store.append(&Message::new("mails", b"remind Ada"))?.offset_message_id();
    /// assert_eq!(store.job_state("senders", &id)?, JobState::Ready);
    /// assert_eq!(store.cancel_ready("mails", &id)?, 1);
    /// assert_eq!(store.job_state("senders", &id)?, JobState::Cancelled);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: `id` is no message id, or the store was opened with
    ///   `consume_queue_enable` off.
    /// - [`Status::GroupIllegal`]: there can be no group with this name.
    pub fn job_state(&self, group: &str, id: &str) -> Result<JobState> {
        self.backend().job_state(group, job_id_of(id))
    }

    /// Cancels the jobs of a topic that have a key or an id and are not running: those that are
    /// ready, and those that are scheduled with a due time, with a delay level or for a retry.
    /// Returns their number. [`Store::cancel`] cancels only those with a due time or a delay level.
    ///
    /// No group gets a cancelled job from then on, and neither does a group that begins later. Its
    /// unique key is free again. A job that is running in any group does not count. Its worker can
    /// finish it, or ask [`Delivery::is_cancelled`](crate::Delivery::is_cancelled) and stop. It is
    /// not retried, and its key is free when the attempt ends. Dead letters stay, and can be
    /// retried. Reads that belong to no group still return the message.
    ///
    /// A running job ends as finished if its worker acknowledges it, and otherwise as cancelled.
    ///
    /// With a key, the call reads all messages of the topic that have this key. The id of a run
    /// that is no longer scheduled cancels only that run, and its series continues.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::append`], because each cancellation is a record in the log.
    /// - [`Status::InvalidArgument`]: `key` is no id, and the store was opened with
    ///   `message_index_enable` off; or it was opened with `consume_queue_enable` off.
    /// - [`Status::DispatchBlocked`]: the store cannot write messages to their queues at present.
    pub fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64> {
        self.backend().cancel_ready(topic, key)
    }

    /// Cancels the job with an id in all groups, also if it is running. Returns whether it was
    /// unfinished. Otherwise like [`Store::cancel_ready`].
    ///
    /// Nothing interrupts its worker, which can ask
    /// [`Delivery::is_cancelled`](crate::Delivery::is_cancelled). The job is neither retried nor
    /// redelivered. It ends as cancelled, also if its worker acknowledges it.
    ///
    /// If it is the next run of a series, the series ends. [`Store::skip_run`] lets it continue.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: `id` is no message id.
    /// - Those of [`Store::cancel_ready`].
    pub fn cancel_job(&self, id: &str) -> Result<bool> {
        self.backend().cancel_job(job_id_of(id))
    }

    /// Removes all jobs that were appended to a topic before this call, for all groups: scheduled
    /// jobs, recurring jobs, ready jobs, retries and dead letters. Their unique keys are free
    /// again. A running job is not retried. Its worker can finish it, or ask
    /// [`Delivery::is_cancelled`](crate::Delivery::is_cancelled) and stop. The purge is durable
    /// when this returns.
    ///
    /// A running job ends as finished if its worker acknowledges it, and otherwise as cancelled. If
    /// its unique key counts until it is finished, the key is free only when the attempt ends.
    ///
    /// The messages stay in the log until retention deletes their files. Until then, reads that
    /// belong to no group still return them. Open transactions are not affected.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::append`], because the purge is a record in the log.
    /// - [`Status::TopicIllegal`]: the topic belongs to the store, as those of retries and dead
    ///   letters do.
    /// - [`Status::InvalidArgument`]: the store was opened with `consume_queue_enable` off.
    pub fn purge_topic(&self, topic: &str) -> Result<()> {
        self.backend().purge_topic(topic)
    }

    /// [Purges](Store::purge_topic) a topic, and forgets it. Returns whether there was one.
    ///
    /// The topic leaves [`topics`](crate::ReadableStore::topics), and loses its number of queues,
    /// its priorities and its pauses. It also leaves the progress of each group, unless a consumer
    /// of the group subscribes to it. A later append creates the topic anew. Its queues begin where
    /// the deleted ones ended.
    ///
    /// No read, scan or look-up returns the messages of the deleted topic. Their records stay in
    /// the log until retention removes them, where only `read_log` and `read_at` show them. Their
    /// retries, dead letters and moved jobs are messages of a group's topics, and stay visible
    /// there. An open scan or tail still returns what it has read ahead.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::purge_topic`].
    /// - [`Status::DispatchBlocked`]: the store cannot write messages to their queues at present.
    pub fn delete_topic(&self, topic: &str) -> Result<bool> {
        self.backend().delete_topic(topic)
    }
}
