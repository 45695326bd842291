//! The arguments of the commands that show, steer and run jobs.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use cairnlog::JobSet;
use clap::Args;

use super::groups::Member;
use super::{LockTimeout, PresetArgument, parse_expires};

#[derive(Debug, Args)]
pub(crate) struct Jobs {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Only this group
    #[arg(short, long)]
    pub(crate) group: Option<String>,
    /// Only this topic
    #[arg(short, long)]
    pub(crate) topic: Option<String>,
    /// List the jobs that are ready, running, scheduled, retrying or dead
    ///
    /// Without --group, these are the ready or scheduled jobs that wait for a group.
    #[arg(short, long, group = "which", value_parser = parse_state)]
    pub(crate) state: Option<JobSet>,
    /// List, retry or delete only the jobs of --state that have this key
    #[arg(short, long, requires = "state",
          conflicts_with_all = ["id", "series", "workers", "filters", "run_series",
                                "forget_filter"])]
    pub(crate) key: Option<String>,
    /// List at most N jobs
    #[arg(long, value_name = "N", requires = "state",
          conflicts_with_all = ["change", "id", "series", "workers", "filters"])]
    pub(crate) max: Option<u64>,
    /// Show one job, with its outcome, body, result and errors
    ///
    /// The state "finished" does not say that a job has run. Its outcome does: acknowledged, dead,
    /// cancelled, expired, deleted, dead_letter_deleted or maybe_skipped. A job that was deleted
    /// while it was scheduled counts as cancelled. Once retention has deleted a job, only its
    /// result is shown, for as long as that is kept.
    ///
    /// A job without a result is maybe_skipped if a filter, the start of its group or a new offset
    /// can have skipped it, or if an earlier group has finished it. So is a job before the last 256
    /// runs of deleted or of expired jobs in its queue, if it can be one of them.
    #[arg(long, group = "which")]
    pub(crate) id: Option<String>,
    /// List the recurring jobs
    #[arg(long, group = "which", conflicts_with = "change")]
    pub(crate) series: bool,
    /// List the present workers
    #[arg(long, group = "which", conflicts_with = "change")]
    pub(crate) workers: bool,
    /// List the filters that groups have had, with the jobs that wait for them
    ///
    /// "ready" counts the ready jobs that a filter wants, and "exclusive" those of them that no
    /// other filter of the group wants. The command reads all ready jobs.
    #[arg(long, group = "which", conflicts_with = "change")]
    pub(crate) filters: bool,
    /// Make the jobs of --state or --id ready now: dead, retrying or scheduled ones
    ///
    /// The exit status is 1 if the job with this id is neither dead nor scheduled.
    #[arg(long, group = "change", visible_alias = "run-now")]
    pub(crate) retry: bool,
    /// Delete the jobs of --state, or the dead letter of --id
    ///
    /// Without --group, this deletes the jobs of --topic that wait for a group. No later group gets
    /// them, and their unique keys are free.
    #[arg(long, group = "change")]
    pub(crate) delete: bool,
    /// Cancel the job of --id in all groups, also if it is running, or those of --state scheduled
    ///
    /// If the job of --id is the next run of a series, the series ends. At a terminal, the command
    /// asks first. With --state, series stay, and a retry ends only for its group.
    #[arg(long, group = "change", requires = "which")]
    pub(crate) cancel: bool,
    /// Skip the run of --id, and let its series continue
    #[arg(long, group = "change", requires = "id", conflicts_with = "state")]
    pub(crate) skip: bool,
    /// Give the recurring job with this key one extra run now
    #[arg(
        long,
        value_name = "KEY",
        group = "change",
        requires = "topic",
        conflicts_with = "which"
    )]
    pub(crate) run_series: Option<String>,
    /// Drop a filter that no worker has any more, and skip the jobs that only it wants
    ///
    /// Their retries go to any worker of the topic. If the group has no other filter, all jobs wait
    /// for its next worker.
    #[arg(long, value_name = "FILTER", group = "change", requires_all = ["group", "topic"],
          conflicts_with = "which")]
    pub(crate) forget_filter: Option<String>,
    /// Do not ask before jobs are deleted, or a series ends
    #[arg(short, long, requires = "change")]
    pub(crate) yes: bool,
    /// Print one JSON object per line; a job then has its body and its errors
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

impl Jobs {
    /// Whether the command changes jobs.
    pub(crate) fn writes(&self) -> bool {
        self.retry
            || self.delete
            || self.cancel
            || self.skip
            || self.run_series.is_some()
            || self.forget_filter.is_some()
    }
}

fn parse_state(text: &str) -> Result<JobSet, String> {
    text.parse().map_err(|_| "expected ready, running, scheduled, retrying or dead".to_owned())
}

#[derive(Debug, Args)]
pub(crate) struct Pause {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Consumer group
    #[arg(short, long)]
    pub(crate) group: String,
    /// Only this topic
    #[arg(short, long)]
    pub(crate) topic: Option<String>,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

#[derive(Debug, Args)]
#[command(override_usage = "cairnlog work [OPTIONS] -g <GROUP> -t <TOPIC> <DIR> -- <COMMAND>...")]
pub(crate) struct Work {
    #[command(flatten)]
    pub(crate) member: Member,
    /// Run up to N commands at a time
    #[arg(short, long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) parallel: u16,
    /// End a command after this time, for example 90s; its job is retried
    #[arg(long, value_name = "TIME", value_parser = parse_limit)]
    pub(crate) time_limit: Option<Duration>,
    /// After a signal, end running commands after this time; their jobs are redelivered
    #[arg(long, value_name = "TIME", value_parser = parse_expires)]
    pub(crate) grace: Option<Duration>,
    /// Stop when there was no job for this time, for example 0 or 5m
    ///
    /// Without this option, the worker waits for jobs until Ctrl-C.
    #[arg(long, value_name = "TIME", value_parser = parse_expires)]
    pub(crate) idle: Option<Duration>,
    /// Store the standard output of each command as the result of its job
    ///
    /// `cairnlog result` prints it. The output of a command that fails is dropped. As with $(...)
    /// in a shell, the command runs until all its processes have closed that output.
    #[arg(long)]
    pub(crate) result: bool,
    /// Snooze the job for this time if its command exits with 75; that is no failed attempt
    #[arg(long, value_name = "TIME", value_parser = parse_expires)]
    pub(crate) snooze: Option<Duration>,
    #[command(flatten)]
    pub(crate) preset: PresetArgument,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct JobResult {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Id of the job
    pub(crate) id: String,
    /// Consumer group
    #[arg(short, long)]
    pub(crate) group: String,
    /// Fail if the job is unfinished after this time, for example 0 or 30s
    #[arg(long, value_name = "TIME", value_parser = parse_expires)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

fn parse_limit(text: &str) -> Result<Duration, String> {
    let limit = parse_expires(text)?;
    if limit.is_zero() { Err("expected more than 0".to_owned()) } else { Ok(limit) }
}
