//! What a batch knows of the messages that a consumer received.

use std::sync::{OnceLock, Weak};

use engine::{ConsumeOrder, Consumer, Delivery};

use crate::fence::Fence;
use crate::sanitizer::Order;

/// The consumer that received the messages of a batch.
pub(crate) struct Recipient {
    /// `None` for a callback, which has no consumer object.
    pub(crate) consumer: Option<Weak<Consumer>>,
    /// The fence of its store.
    pub(crate) fence: Fence,
    pub(crate) order: ConsumeOrder,
}

/// A message that a consumer received, with the texts that C gets as pointers.
pub(crate) struct Delivered {
    pub(crate) delivery: Delivery,
    /// The topic to which the message was first appended.
    pub(crate) topic: String,
    id: OnceLock<String>,
}

impl Delivered {
    pub(crate) fn new(delivery: Delivery) -> Self {
        Self { topic: delivery.topic(), delivery, id: OnceLock::new() }
    }

    /// The id that each attempt of the message has. It is made when a program first asks for it.
    pub(crate) fn id(&self) -> &str {
        self.id.get_or_init(|| self.delivery.id())
    }

    /// What orders the work on this message with the work before and after it.
    pub(crate) fn order(&self, recipient: &Recipient) -> Order<'_> {
        if recipient.order == ConsumeOrder::Orderly {
            return Order::Queue(&self.topic, self.delivery.message().record().queue_id());
        }
        Order::Job(self.id())
    }
}
