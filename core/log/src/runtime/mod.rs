//! What every service needs: errors, threads, metrics, and positions to wait for.

pub mod diagnostics;
pub mod error;
pub mod fence;
pub mod metrics;
pub mod opaque;
pub mod paths;
pub mod periodic;
pub mod pool;
pub mod progress;
pub mod replica_acks;
pub mod running_time;
pub mod service;
pub mod step;
pub mod wait;
pub mod watermark;
