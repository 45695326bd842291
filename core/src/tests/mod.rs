//! The store on failing disks, with damaged directories, and with clock steps.
//!
//! The name of a test can begin with a defect of RocketMQ's Java implementation (F1 to F16, R1 to
//! R12). The comment above the test describes the defect.

mod acknowledged;
mod atomic_batches;
mod blocked_queues;
mod clocks;
mod closing;
mod crashes;
mod delay;
mod disk_full;
mod dispatching_reader;
mod durable_end;
mod failed_sync;
mod fast_path;
mod fault_disk;
mod faults;
mod finishing;
mod flushes;
mod following;
mod foreign_files;
mod group_attempts;
mod group_commit;
mod group_stalls;
mod group_timeouts;
mod groups;
mod impossible;
mod index;
mod job_backlog;
mod job_batches;
mod job_control;
mod job_copies;
mod job_counts;
mod job_filters;
mod job_ids;
mod job_moves;
mod job_retention;
mod job_rollback;
mod job_succession;
mod job_table;
mod key_limits;
mod lag;
mod letter_case;
mod limits;
mod long_jobs;
mod many;
mod many_queues;
mod next_offsets;
mod old_damage;
mod panics;
mod parallel_recovery;
mod pending_keys;
mod pins;
mod places;
mod pool;
mod popped;
mod powercut;
mod prefetch;
mod recovery;
mod reencode;
mod retention;
mod retention_rounds;
mod retention_waiting;
mod scene;
mod series;
mod signals;
mod simulation;
mod space;
mod staging;
mod state_crashes;
mod state_files;
mod steering;
mod time;
mod timer;
mod timer_export;
mod transaction_checks;
mod transactions;
mod tried_again;
mod unwaited;
mod warnings;
mod ways_to_read;
mod write_limit;

pub(crate) use warnings::warnings_of;

pub(crate) use scene::eventually;

/// How long a test waits for something that must happen. Only a hang takes so long.
pub(crate) const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);
