//! Consumer groups: which member gets which message, how far a group has consumed its queues, and
//! what happens to messages that failed.
//!
//! One engine serves three styles. *Pull*: the application reads queues itself and keeps or commits
//! offsets ([`crate::Store::read`], [`crate::Store::commit_offset`]). *Poll*: a [`Consumer`]
//! delivers messages of its queues and waits for more. *Push*: a [`PushConsumer`] polls on threads
//! of its own and calls a listener.
//!
//! A group lives in the engine. In a shared store, each consumer has a member there, and both speak
//! of messages by receipts. Delivery is at least once. `state.rs` and `position.rs` decide which
//! member gets a message. The other files read messages, end failed attempts, count crashes and
//! jobs, save offsets and wake members.

mod access;
mod allocate;
pub(crate) mod backlog;
mod backoff;
mod by_offset;
mod causes;
mod consumer;
mod copies;
pub(crate) mod dead_letters;
mod delivery;
mod errors;
mod failures;
mod filters;
mod groups;
mod history;
mod interrupts;
mod isolation;
mod limits;
mod listener;
mod local_consumer;
mod membership;
#[cfg(test)]
mod model;
pub(crate) mod moves;
mod options;
mod pauses;
mod popped;
mod position;
mod prefetch;
mod progress;
mod push;
mod rate;
mod readiness;
mod recovery;
mod retry;
mod state;
mod steering;
mod wake;

pub use backlog::{JobInfo, JobPage};
pub(crate) use backoff::{Backoff, Failure, Outcome};
pub use consumer::Consumer;
pub(crate) use consumer::Member;
pub(crate) use copies::RetryInDoubt;
pub use delivery::Delivery;
pub(crate) use delivery::{DeliveryOwner, Receipt, Receiver};
pub(crate) use errors::Reason;
pub use groups::GroupProgress;
pub(crate) use groups::{ConfigService, Groups, LogSync};
pub(crate) use history::TIMED_OUT;
pub(crate) use interrupts::Interrupts;
pub use listener::{ConsumeStatus, ListenerLoop, ListenerState, OverdueCall, PushOptions};
#[cfg(test)]
pub(crate) use local_consumer::BUSY_QUEUE_WAIT;
pub(crate) use local_consumer::{LocalConsumer, Origin, QueueResumePoint};
pub(crate) use options::MAX_PREFETCH;
pub use options::{ConsumeMode, ConsumeOrder, ConsumerOptions, StartFrom};
pub(crate) use popped::{Popped, PoppedSource};
pub(crate) use position::MessageState;
pub(crate) use prefetch::Used;
pub use push::{MessageListener, PushConsumer};
pub use rate::Rate;
pub(crate) use rate::Window;
#[cfg(test)]
pub(crate) use retry::Deliveries;
pub(crate) use retry::{CopyLog, Retry, SentBack, first_id, first_topic, has_failed_jobs_of};
pub use wake::{ConsumerWait, Polled};
