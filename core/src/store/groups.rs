//! Consumer groups of a store.

use std::ops::Range;
use std::sync::Arc;

use super::shared::calls::Calls;
use super::shared::far_consumer::ClientConsumer;
use super::{Inner, Store};
use crate::delivery::filter::Filter;
use crate::delivery::group::{
    Consumer, ConsumerOptions, GroupProgress, Groups, LocalConsumer, MessageListener, PushConsumer,
    PushOptions, Retry,
};
use crate::files::state::consumer_offsets::check_group;
use crate::runtime::error::{Error, Result};
use crate::types::names::DEAD_LETTER_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

impl Store {
    /// Adds a consumer to a group. The program asks it for messages with [`Consumer::poll`].
    /// RocketMQ calls this a pull consumer.
    ///
    /// ```
    /// use std::time::Duration;
    /// use cairnlog::{ConsumerOptions, Message, StartFrom, Store, StoreOptions};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// let store = Store::open(directory.path(), &options)?;
    /// store.append(&Message::new("orders", b"20 pears"))?;
    /// let mut options = ConsumerOptions::of_topic("orders");
    /// options.start_from = StartFrom::First;
    /// let consumer = store.consumer("billing", options)?;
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
    pub fn consumer(&self, group: &str, options: ConsumerOptions) -> Result<Consumer> {
        self.join_group(group, options, false)
    }

    /// Adds a consumer to a group, for a program that calls a listener with the messages on its own
    /// threads. If a listener takes longer than `consume_timeout_ms`, its message goes to the retry
    /// topic. [`Store::close`] waits up to 10 seconds for listeners.
    #[doc(hidden)]
    pub fn consumer_for_listener(&self, group: &str, options: ConsumerOptions) -> Result<Consumer> {
        self.join_group(group, options, true)
    }

    fn join_group(&self, group: &str, options: ConsumerOptions, listens: bool) -> Result<Consumer> {
        if let Some(shared) = self.shared() {
            let member = ClientConsumer::join(shared, group, options, listens)?;
            return Ok(Consumer::new(member));
        }
        Ok(Consumer::new(Arc::new(self.join_here(group, options, std::process::id(), listens)?)))
    }

    /// Adds a member to a group of this process, for a consumer in `process`.
    pub(super) fn join_here(
        &self,
        group: &str,
        options: ConsumerOptions,
        process: u32,
        listens: bool,
    ) -> Result<LocalConsumer> {
        self.own()?.writer.log.check_open()?;
        let reading = self.reading_now()?.clone();
        let dispatcher = Arc::clone(&self.own()?.dispatching()?.dispatcher);
        let writer = Arc::clone(&self.own()?.writer);
        let groups = self.own()?.groups()?;
        LocalConsumer::join(writer, reading, dispatcher, groups, group, options, (process, listens))
    }

    /// Adds a consumer to a group and calls `listener` with its messages, on threads of the
    /// consumer. RocketMQ calls this a push consumer.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::consumer`].
    /// - [`Status::InvalidArgument`]: `push` is outside its limits.
    /// - [`Status::OutOfMemory`]: a thread cannot be started.
    pub fn push_consumer(
        &self,
        group: &str,
        options: ConsumerOptions,
        push: PushOptions,
        listener: Arc<dyn MessageListener>,
    ) -> Result<PushConsumer> {
        PushConsumer::start(self.consumer_for_listener(group, options)?, listener, push)
    }

    /// The groups that have a committed queue offset, or have begun with a topic, sorted.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn groups(&self) -> Result<Vec<String>> {
        if let Some(office) = self.office() {
            return office.groups();
        }
        Ok(self.own()?.groups()?.names())
    }

    /// How far a group has consumed each queue.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        if let Some(office) = self.office() {
            return office.group_progress(group);
        }
        self.own()?.group_progress(group)
    }

    /// The queue offset at which a group goes on. `None` if it has committed none for this queue.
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
        if let Some(office) = self.office() {
            return office.consumer_offset(group, topic, queue_id);
        }
        Ok(self.own()?.groups()?.offset(group, topic, queue_id))
    }

    /// Sets the queue offset at which a group goes on. For programs that read queues themselves.
    ///
    /// It is durable within `flush_consumer_offset_interval_ms`, or when [`Store::persist_offsets`]
    /// returns. If the group has consumers, and the offset is before that of the group, they go
    /// back to it: they get the messages from there on again.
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
        if let Some(office) = self.office() {
            return office.commit_offset(group, topic, queue_id, offset);
        }
        let groups = self.own()?.groups()?;
        self.own()?.writer.log.check_open()?;
        check_group(group)?;
        crate::log::commit_log::check_topic(topic)?;
        crate::log::commit_log::check_queue_id(queue_id)?;
        let end = QueueOffset::new(self.reading_now()?.end(topic, queue_id)?);
        if offset > end {
            let what = format!("the queue ends at {end}: there is nothing");
            return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()));
        }
        groups.set_offset(group, topic, queue_id, offset);
        self.own()?.dispatching()?.dispatcher.interrupt();
        Ok(())
    }

    /// Lets a group try its dead letters again, each with all its retries. Other groups do not get
    /// them. Returns how many there were since the last call.
    ///
    /// If the call fails or the program ends before it returns, the group can get some of them
    /// twice.
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`]: there can be no such group.
    /// - Those of [`Store::read`], [`Store::append`] and [`Store::persist_offsets`].
    pub fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        if let Some(office) = self.office() {
            return office.retry_dead_letters(group);
        }
        check_group(group)?;
        let groups = self.own()?.groups()?;
        let topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
        let mut count = 0;
        for queue_id in self.queues_of(&topic)? {
            let next = groups.offset(group, &topic, queue_id).unwrap_or_default();
            let mut letters = self.tail(&topic, queue_id, next, Filter::all())?;
            while let Some(letter) = letters.next() {
                Retry { group }.revive(&self.own()?.writer, &letter?)?;
                groups.set_offset(group, &topic, queue_id, letters.offset());
                count += 1;
            }
        }
        groups.persist()?;
        Ok(count)
    }

    /// Forgets a group and its positions. If a group with this name joins later, it is new. Returns
    /// whether there was such a group.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the group has consumers. Close them first.
    /// - Those of [`Store::persist_offsets`].
    pub fn delete_group(&self, group: &str) -> Result<bool> {
        if let Some(office) = self.office() {
            return office.delete_group(group);
        }
        self.own()?.writer.log.check_open()?;
        self.own()?.groups()?.delete(group)
    }

    /// Writes the committed queue offsets of all groups, and the list of topics, and syncs them.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`]: a file cannot be written.
    pub fn persist_offsets(&self) -> Result<()> {
        if let Some(office) = self.office() {
            return office.persist_offsets();
        }
        self.own()?.groups()?.persist()
    }
}

impl Inner {
    pub(super) fn groups(&self) -> Result<&Arc<Groups>> {
        Ok(self.queues()?.config.groups())
    }

    /// How far a group has consumed each queue. Messages that are not in their queue yet count.
    pub(super) fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        let groups = self.groups()?;
        // Count waiting messages first. One that becomes due meanwhile is then counted twice.
        // Otherwise it could be missed.
        let waiting = self.waiting_retries(group)?;
        groups.collect();
        groups.offsets.progress(group, waiting, |topic| self.ranges_of(topic))
    }

    /// The queues of a topic. Their ranges include messages that are not dispatched yet.
    pub(super) fn ranges_of(&self, topic: &str) -> Result<Vec<(i32, Range<QueueOffset>)>> {
        Ok(self.groups()?.ranges_of(&self.writer, topic))
    }

    /// The number of messages that a group sent back and that wait for their next try.
    fn waiting_retries(&self, group: &str) -> Result<u64> {
        let log = self.writer.log.queue();
        if log.committed().get() < log.published() {
            // Messages that are only in the transient pool cannot be read. If the commit fails, it
            // fences the store.
            let _ = self.writer.log.commit();
        }
        let dispatched = self.dispatching()?.dispatcher.dispatched().get();
        self.delays.as_ref().map_or(Ok(0), |delays| delays.count_retries(group, dispatched))
    }
}
