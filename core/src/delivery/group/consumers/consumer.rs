//! Consumers of a group.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::delivery::Delivery;
use super::readiness::Readiness;
use super::wake::Polled;
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::sys::Descriptor;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// A consumer of a group, which the program polls for messages.
///
/// Several threads can use it. Dropping it leaves the group, as [`Consumer::close`] does. During a
/// panic, this counts as a crash for [`max_crashes`](crate::ConsumerOptions::max_crashes).
#[derive(Debug)]
pub struct Consumer {
    /// Made when the program asks for the descriptor.
    readiness: OnceLock<Readiness>,
    member: Arc<dyn Member>,
}

impl Drop for Consumer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.abandon();
        }
    }
}

/// Declares the methods of a consumer once: those that programs call, and those of the member.
macro_rules! methods {
    ($($(#[$attribute:meta])* $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        impl Consumer {$(
            $(#[$attribute])*
            pub fn $name(&self, $($argument: $type),*) -> $result {
                self.member.$name($($argument),*)
            }
        )*}

        /// A member of a group, in the engine or through the leader of a shared store.
        pub(crate) trait Member: Send + Sync {
            $(fn $name(&self, $($argument: $type),*) -> $result;)*
            fn poll(&self, max_messages: usize, timeout: Duration) -> Result<Vec<Delivery>>;
            /// Like [`Consumer::is_drained`].
            fn is_drained(&self) -> bool {
                true
            }
            fn acknowledge(&self, delivery: &Delivery) -> bool;
            fn retry_later(&self, delivery: &Delivery) -> Result<bool>;
            fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()>;
            fn give_back(&self, delivery: &Delivery) -> bool;
            /// Like [`Consumer::unpark`].
            fn unpark(&self, delivery: &Delivery) -> bool {
                self.give_back(delivery)
            }
            /// Ends all polls, also later ones. Delivered messages can still be acknowledged.
            fn stop_polls(&self);
            /// Like [`Consumer::keeps_leases`].
            fn keeps_leases(&self) -> bool;
            /// Like [`Consumer::note_stop`].
            fn note_stop(&self) {}
            /// Records an explicit stop, and ends all polls.
            fn stop(&self) {
                self.note_stop();
                self.stop_polls();
            }
            /// Like [`Consumer::defer_endings`].
            fn defer_endings(&self) {}
        }

        opaque_debug!(Member);
    };
}

impl Consumer {
    pub(crate) fn new(member: Arc<dyn Member>) -> Self {
        Self { readiness: OnceLock::new(), member }
    }

    /// For a consumer in an event loop. On a cluster, a retry, a dead letter and giving back then
    /// return before the broker knows, as an acknowledgement does.
    #[doc(hidden)]
    pub fn defer_endings(&self) {
        self.member.defer_endings();
    }

    /// Ends all polls, also later ones. Delivered messages can still be acknowledged.
    pub(in crate::delivery::group) fn stop_polls(&self) {
        self.member.stop_polls();
    }

    /// Records that the program was told to stop, so that a kill is no crash of the consumer's
    /// messages. The consumer works as before. Does nothing on a cluster.
    #[doc(hidden)]
    pub fn note_stop(&self) {
        self.member.note_stop();
    }

    /// Whether its jobs have no visibility timeout while they are being worked on.
    pub(super) fn keeps_leases(&self) -> bool {
        self.member.keeps_leases()
    }

    /// Records an explicit stop, and ends all polls.
    pub(super) fn stop(&self) {
        self.member.stop();
    }

    /// Whether this is a copy in a child made by `fork`.
    pub(super) fn is_in_child(&self) -> bool {
        self.check_store().is_err_and(|error| error.status() == Status::Forked)
    }

    /// After a poll without messages: whether the group has none for this consumer. In a failover,
    /// the time of a poll can run out before a leader can tell that.
    #[doc(hidden)]
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.member.is_drained()
    }

    /// Returns messages of one of the consumer's queues, at most `max_messages`. Waits if there are
    /// none. Empty if the time runs out, or if the consumer or the store is closed meanwhile.
    ///
    /// # Errors
    ///
    /// A queue that cannot be read does not block the other queues. The call returns its error when
    /// they have no messages.
    ///
    /// - [`Status::StoreClosed`], [`Status::Forked`]: the store was closed, or it belongs to the
    ///   parent of this process.
    /// - [`Status::Corruption`]: a message is damaged, or the queue points to something else.
    /// - [`Status::DispatchBlocked`]: new messages do not get to their queues.
    /// - [`Status::Io`], [`Status::TooManyOpenFiles`]: a queue file cannot be read.
    /// - [`Status::WrongFileSize`], [`Status::Io`]: another program shortened the log file, or its
    ///   device fails.
    /// - [`Status::Interrupted`]: the program has called [`Consumer::interrupt`].
    pub fn poll(&self, max_messages: usize, timeout: Duration) -> Result<Vec<Delivery>> {
        let found = self.member.poll(max_messages, timeout);
        let Some(readiness) = self.readiness.get() else { return found };
        if self.is_in_child() {
            return found;
        }
        let (found, wait) = match found {
            Ok(found) if found.is_empty() => match self.poll_async(max_messages) {
                Ok(Polled::Messages(found)) => (Ok(found), None),
                Ok(Polled::Nothing(wait)) => (Ok(found), Some(wait)),
                Err(_) if self.is_at_end() => (Ok(found), None),
                Err(error) => (Err(error), None),
            },
            found => (found, None),
        };
        readiness.follow(wait);
        found
    }

    /// A descriptor for `select`, `poll` or `epoll`. It is readable when a poll may find messages,
    /// and when the consumer or its store is closed. Then call [`Consumer::poll`] with a timeout of
    /// zero. A poll that finds nothing makes the descriptor unreadable.
    ///
    /// Do not read or close it. It is valid until the consumer is dropped.
    ///
    /// # Errors
    ///
    /// - [`Status::TooManyOpenFiles`], [`Status::OutOfMemory`]: the descriptor or its thread cannot
    ///   be created.
    /// - [`Status::StoreClosed`], [`Status::Forked`]: as for [`Consumer::poll`].
    pub fn descriptor(&self) -> Result<Descriptor> {
        if self.readiness.get().is_none() || self.is_in_child() {
            self.check_store()?;
        }
        let readiness = match self.readiness.get() {
            Some(readiness) => readiness,
            None => Readiness::start().map(|started| self.readiness.get_or_init(|| started))?,
        };
        Ok(readiness.descriptor())
    }

    /// Acknowledges a message: marks it as done. Returns false if the consumer no longer holds it,
    /// because it timed out or was acknowledged before, or if the store was closed.
    pub fn acknowledge(&self, delivery: &Delivery) -> bool {
        delivery.mark_ended(self.member.acknowledge(delivery))
    }

    /// Schedules a redelivery of a message that could not be processed now.
    ///
    /// - With [`ConsumeOrder::Concurrent`](crate::ConsumeOrder::Concurrent), it goes to the retry
    ///   topic of the group. It is redelivered after the backoff: `retry_delays`, or by default a
    ///   delay that grows with each attempt.
    /// - With [`ConsumeOrder::Orderly`](crate::ConsumeOrder::Orderly), its queue pauses for the
    ///   backoff (`retry_delays`, or by default `suspend_queue_ms`) and then resumes with this
    ///   message.
    /// - After `max_reconsume_times` retries, it goes to the dead-letter topic of the group.
    /// - With [`ConsumeMode::Broadcasting`](crate::ConsumeMode::Broadcasting), it is dropped.
    ///
    /// Returns false if the consumer no longer holds the message.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`](crate::Store::append): the message cannot be appended to the
    /// retry or dead-letter topic. It stays unacknowledged.
    pub fn retry_later(&self, delivery: &Delivery) -> Result<bool> {
        delivery.finish_outcome(self.member.retry_later(delivery))
    }

    /// Like [`Consumer::retry_later`], for the messages of one call of a listener. If a message
    /// cannot be appended, it is redelivered after a delay.
    #[doc(hidden)]
    pub fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()> {
        self.member.retry_all_later(deliveries)
    }

    /// Releases a message for immediate redelivery, as if this consumer had never had it. Use this
    /// if the program is stopped while it works on the message: this does not count as a failed
    /// attempt. If all consumers give a message back, it circles without a pause.
    ///
    /// With [`ConsumeOrder::Orderly`](crate::ConsumeOrder::Orderly), this consumer's later
    /// unacknowledged messages of the queue are redelivered, too.
    ///
    /// Returns false if the consumer no longer holds the message.
    pub fn give_back(&self, delivery: &Delivery) -> bool {
        delivery.mark_ended(self.member.give_back(delivery))
    }

    /// Redelivers a message that the program has not seen. That never uses up an attempt.
    pub(super) fn unpark(&self, delivery: &Delivery) -> bool {
        delivery.mark_ended(self.member.unpark(delivery))
    }
}

methods! {
    /// The name of the group.
    #[must_use]
    group() -> &str;

    /// The queues that this consumer has at present: topic and queue id.
    #[must_use]
    assigned() -> Vec<(String, i32)>;

    /// Returns messages as [`Consumer::poll`] does. If there are none, returns a future to wait for
    /// them without a thread. The call itself waits only for reads of other threads, and in a
    /// shared store for the answer of the leader.
    ///
    /// # Errors
    ///
    /// Those of [`Consumer::poll`], and [`Status::StoreClosed`]: the consumer was closed, or the
    /// store is about to close.
    poll_async(max_messages: usize) -> Result<Polled>;

    /// Ends the polls that wait, or else the next one, with [`Status::Interrupted`]. The consumer
    /// keeps its messages, and can poll again. Any thread can call this, but no signal handler.
    ///
    /// If several threads share the consumer, one that is busy with a message can miss the call.
    interrupt() -> ();

    /// Writes the committed queue offsets of all groups, and syncs them. The store does this by
    /// itself within `flush_consumer_offset_interval_ms`. Messages that were appended before are
    /// durable then, too.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`]: the file cannot be written.
    /// - [`Status::StoreClosed`], [`Status::Forked`]: the store was closed, or it belongs to the
    ///   parent of this process.
    commit() -> Result<()>;

    /// Continues at another queue offset, before or after the present one. Returns false if this
    /// consumer does not have the queue, or if the offset is after the end of the queue.
    seek(topic: &str, queue_id: i32, offset: QueueOffset) -> bool;

    /// Leaves the group and ends all polls. Its unacknowledged messages are redelivered to other
    /// consumers. That has a [limit](crate::ConsumerOptions::max_crashes).
    close() -> ();

    /// Like [`Consumer::close`], for a program that ends because of an error. This is a crash of
    /// the unacknowledged messages. Does nothing if `max_crashes` is 0.
    #[doc(hidden)]
    abandon() -> ();

    /// Whether the consumer was closed.
    #[must_use]
    is_closed() -> bool;

    /// Whether the consumer gets no more messages. While the store closes, delivered messages can
    /// still be acknowledged.
    #[must_use]
    is_at_end() -> bool;

    /// Whether the store of the consumer can be used, for calls that do not tell.
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`](crate::Store).
    #[doc(hidden)]
    check_store() -> Result<()>;
}
