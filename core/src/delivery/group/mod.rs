//! Consumer groups: which member gets which message, how far a group has consumed its queues, and
//! what happens to messages that failed.
//!
//! One engine serves three styles. *Pull*: the application reads queues itself and keeps or commits
//! offsets ([`crate::ReadableStore::read`], [`crate::Store::commit_offset`]). *Poll*: a
//! [`Consumer`] delivers messages of its queues and waits for more. *Push*: a [`PushConsumer`]
//! polls on threads of its own and calls a listener.
//!
//! A group lives in the engine. In a shared store, each consumer has a member there, and both speak
//! of messages by receipts. Delivery is at least once.
//!
//! Each part uses only those before it in this table. `tests/project/test_architecture.py` checks
//! that.
//!
//! | Part | Duty |
//! |---|---|
//! | `rules/` | which member gets which message, and what a record says of its job, without I/O |
//! | `warnings.rs` | the warnings of long jobs, and of those that block an orderly queue |
//! | `options.rs` | the options of a consumer |
//! | `retries/` | appends the copies of jobs to retry and dead-letter topics |
//! | `registry/` | all groups of a store, and their saved offsets |
//! | `backlog/` | counts and lists jobs, also in a reader; retries and deletes dead letters |
//! | `moves/` | jobs that retention has appended again |
//! | `consumers/` | what a program holds, and the traits that a member implements for it |
//! | `members/` | one member in the engine: reads its messages, and ends its deliveries |

pub(crate) mod backlog;
mod consumers;
mod members;
pub(crate) mod moves;
mod options;
mod registry;
mod retries;
pub(crate) mod rules;
mod warnings;

pub use backlog::{JobInfo, JobPage};
pub use consumers::consumer::Consumer;
pub(crate) use consumers::consumer::Member;
pub use consumers::delivery::Delivery;
pub(crate) use consumers::delivery::{DeliveryOwner, Receipt, Receiver};
pub(crate) use consumers::interrupts::Interrupts;
pub use consumers::listener::{
    ConsumeStatus, ListenerLoop, ListenerState, OverdueCall, PushOptions,
};
pub use consumers::push::{MessageListener, PushConsumer};
pub use consumers::wake::{ConsumerWait, Polled};
#[cfg(test)]
pub(crate) use members::local_consumer::BUSY_QUEUE_WAIT;
pub(crate) use members::local_consumer::{LocalConsumer, Origin, QueueResumePoint};
pub(crate) use members::prefetch::Used;
pub(crate) use moves::copies::RetryInDoubt;
pub(crate) use options::MAX_PREFETCH;
pub use options::{ConsumeMode, ConsumerOptions, StartFrom};
pub use registry::groups::GroupProgress;
pub(crate) use registry::groups::log_start;
pub(crate) use registry::groups::{ConfigService, Groups};
pub(crate) use registry::popped::{Popped, PoppedSource};
pub(crate) use retries::backoff::{Backoff, Failure, Outcome};
#[cfg(test)]
pub(crate) use retries::retry::Deliveries;
pub(crate) use retries::retry::{CopyLog, Retry, SentBack};
pub(crate) use rules::errors::Reason;
pub use rules::errors::errors_of;
pub(crate) use rules::history::{EXCUSED_PER_CRASH, TIMED_OUT};
pub use rules::order::ConsumeOrder;
pub(crate) use rules::position::MessageState;
pub use rules::rate::Rate;
pub(crate) use rules::rate::Window;
pub(crate) use rules::record::{first_id, first_topic, has_failed_jobs_of};
pub use warnings::LONG_JOB;
pub(crate) use warnings::{warn_of_blocking_job, warn_of_long_job};
