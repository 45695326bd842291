//! The types that describe jobs, and have no logic.

pub(crate) mod handover;
pub(crate) mod item_id;
pub(crate) mod jobs;
pub(crate) mod metrics;
pub(crate) mod row_id;
