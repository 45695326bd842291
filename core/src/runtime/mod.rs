//! What every service needs: errors, threads, metrics, and positions to wait for.

pub(crate) mod error;
pub(crate) mod fence;
pub(crate) mod metrics;
pub(crate) mod paths;
pub(crate) mod periodic;
pub(crate) mod progress;
pub(crate) mod replica_acks;
pub(crate) mod running_time;
pub(crate) mod service;
pub(crate) mod watermark;
