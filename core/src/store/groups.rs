//! Consumer groups of a store.

use std::sync::Arc;

use super::Store;
use crate::delivery::group::{
    Consumer, ConsumerOptions, GroupProgress, ListenerLoop, MessageListener, PushConsumer,
    PushOptions,
};
use crate::options::Preset;
use crate::runtime::error::Result;
use crate::types::offset::QueueOffset;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// Adds a consumer to a group. The program polls it for messages with [`Consumer::poll`].
    /// RocketMQ calls this a pull consumer.
    ///
    /// ```
    /// use std::time::Duration;
    /// use cairnlog::{ConsumerOptions, Message, Store, StoreOptions};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// let store = Store::open(directory.path(), &options)?;
    /// store.append(&Message::new("orders", b"20 pears"))?;
    /// let consumer = store.consumer("billing", ConsumerOptions::of_topic("orders"))?;
    /// for delivery in consumer.poll(32, Duration::from_secs(1))? {
    ///     assert_eq!(delivery.message().body(), b"20 pears");
    ///     consumer.acknowledge(&delivery);
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`]: the group name is empty, too long or has an illegal character.
    /// - [`Status::InvalidArgument`]: an option is outside its limits, or there is no subscription.
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::Io`], [`Status::TooManyOpenFiles`]: a queue file cannot be read.
    /// - Those of [`Store::persist_offsets`], if a new filter gets messages that the group has
    ///   skipped.
    pub fn consumer(&self, group: &str, options: ConsumerOptions) -> Result<Consumer> {
        self.join(group, options, false)
    }

    /// Adds a consumer to a group, for a program that calls a listener with the messages on its own
    /// threads. If a listener takes longer than `consume_timeout_ms`, its message goes to the retry
    /// topic. [`Store::close`] waits up to 10 seconds for listeners.
    #[doc(hidden)]
    pub fn consumer_for_listener(&self, group: &str, options: ConsumerOptions) -> Result<Consumer> {
        self.join(group, options, true)
    }

    /// Like [`Store::push_consumer`], for a binding that has its own threads.
    #[doc(hidden)]
    pub fn listener_loop(
        &self,
        group: &str,
        options: ConsumerOptions,
        push: PushOptions,
    ) -> Result<ListenerLoop> {
        push.check()?;
        let timeout = if options.auto_extend { None } else { options.timeout_of_listener() };
        let consumer = self.consumer_for_listener(group, options)?;
        Ok(ListenerLoop::new(consumer, push, timeout, !self.was_opened_shared()))
    }

    fn join(&self, group: &str, options: ConsumerOptions, is_listener: bool) -> Result<Consumer> {
        let options = match self.backend().preset() {
            Preset::None => options,
            Preset::Jobs => options.with_job_defaults(is_listener),
        };
        self.backend().join(group, options, is_listener)
    }

    /// Adds a consumer to a group and calls `listener` with its messages, on threads of the
    /// consumer. RocketMQ calls this a push consumer.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::consumer`].
    /// - [`Status::InvalidArgument`]: `push` is outside its limits.
    /// - [`Status::OutOfMemory`]: a thread cannot be started.
    #[expect(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn push_consumer(
        &self,
        group: &str,
        options: ConsumerOptions,
        push: PushOptions,
        listener: Arc<dyn MessageListener>,
    ) -> Result<PushConsumer> {
        PushConsumer::start(self.listener_loop(group, options, push)?, &listener, push.threads)
    }

    /// The groups that have a committed queue offset, or have begun with a topic, sorted.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn groups(&self) -> Result<Vec<String>> {
        self.backend().groups()
    }

    /// How far a group has consumed each queue.
    ///
    /// The lag counts the messages from the oldest unacknowledged one on, also if some of them are
    /// finished. The group's retry topic has a lag, too, which includes the scheduled retries.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        self.backend().group_progress(group)
    }

    /// The queue offset at which a group resumes. `None` if it has committed none for this queue.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn consumer_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> Result<Option<QueueOffset>> {
        self.backend().consumer_offset(group, topic, queue_id)
    }

    /// Sets the queue offset at which a group resumes. For programs that read queues themselves.
    ///
    /// It is durable within `flush_consumer_offset_interval_ms`, or when [`Store::persist_offsets`]
    /// returns. If the group has consumers, and the offset is before that of the group, they rewind
    /// to it: the messages from there on are redelivered.
    ///
    /// Jobs that retention has moved count as the beginning of their queue. A group that begins
    /// there or goes back there gets those that another group has not finished, and a later offset
    /// skips them. If the queue is empty, 0 is its beginning, and `cairnlog groups --reset-to last`
    /// skips them.
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`], [`Status::TopicEmpty`], [`Status::TopicTooLong`],
    ///   [`Status::TopicIllegal`], [`Status::QueueIdIllegal`]: there can be no such group or queue.
    /// - [`Status::OffsetOutOfRange`]: the offset is after the end of the queue.
    pub fn commit_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<()> {
        self.backend().commit_offset(group, topic, queue_id, offset)
    }

    /// Redelivers the dead letters of a group, each with all its retries. Other groups do not get
    /// them. Returns their number. One whose unique key an unfinished job has stays a dead letter.
    ///
    /// If the call fails or the power does before it returns, some of them can be redelivered
    /// twice.
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`]: there can be no such group.
    /// - Those of [`crate::ReadableStore::read`], [`Store::append`] and [`Store::persist_offsets`].
    pub fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        self.backend().retry_dead_letters(group)
    }

    /// Forgets a group. Its dead letters stay. If a group with this name joins later, it is new.
    /// Returns whether there was such a group.
    ///
    /// In a job queue, its unfinished jobs wait for the next group, as after
    /// [`Store::unsubscribe`]. In other stores, its retries are deleted.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the group has consumers. Close them first.
    /// - Those of [`Store::persist_offsets`].
    pub fn delete_group(&self, group: &str) -> Result<bool> {
        self.backend().delete_group(group)
    }

    /// Writes the committed queue offsets of all groups, and the list of topics, and syncs them.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`]: a file cannot be written.
    pub fn persist_offsets(&self) -> Result<()> {
        self.backend().persist_offsets()
    }
}
