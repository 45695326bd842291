//! A whole [`Log`](crate::Log) on a disk that fails, waits or is full.
//!
//! The comment above a test can begin with a defect of RocketMQ's Java implementation (F1 to F16),
//! and then describes it.

mod block_index;
mod disk_full;
mod failed_sync;
mod fast_path;
mod flushes;
mod followers;
mod footprint;
mod group_commit;
mod many;
mod new_packs;
mod next_offsets;
mod packs;
mod pool;
mod readers;
mod scans;
mod scene;
mod staging;
mod unwaited;
