//! The log, RocketMQ's `CommitLog`: `writer` appends, `flush` syncs, and `commit_log` has the
//! records and recovers them.

pub(crate) mod checkpoint;
pub(crate) mod commit_log;
pub(crate) mod flush;
pub(crate) mod writer;
