//! What finds messages in the log: the consume queues and the key index.

pub(crate) mod consume_queue;
pub(crate) mod index;
