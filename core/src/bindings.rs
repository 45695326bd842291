//! All that only the bindings and the tool may use, by purpose. Any version can change it.
//!
//! They also call the hidden methods of public types. A test in `tests/project/` fails if the names
//! here or those methods become more.

pub use cairnlog_log::bindings::*;

// Holds a store or a reader, and checks a message before it is appended.
pub use crate::store::{MessageCheck, StoreHandle};

// Reads all queues of a topic as they grow.
pub use crate::delivery::read::TopicTail;

// Runs listeners and relays on the threads of another language.
pub use crate::delivery::group::{ListenerLoop, OverdueCall, errors_of};
pub use crate::outbox::RelayStop;

// Lists and changes jobs, in the tool and on its page.
pub use crate::delivery::delay::check_local_time_zone;
pub use crate::delivery::group::LONG_JOB;
pub use crate::delivery::group::backlog::{FilterBacklog, GroupFilter, is_of_program};
pub use crate::job_types::jobs::{JobChange, JobOutcome, JobQuery};
pub use crate::readable::job_report::JobReport;

// Examines a store that may be damaged.
pub use crate::opening::Condition;
pub use crate::readable::LogSnapshot;

// Hands a store to a broker, or copies the store of one.
pub use crate::job_types::handover::Difference;
pub use crate::protocol::remoting::{attach_slave, broker_settings};
pub use crate::replication::{BrokerSettings, HiddenProgress};
