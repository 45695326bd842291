//! From the log to consumers: dispatch, reading, groups, delays and transactions.

pub(crate) mod delay;
pub(crate) mod dispatch;
pub(crate) mod group;
pub(crate) mod read;
pub(crate) mod transaction;
