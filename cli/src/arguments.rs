//! The command line, as the user types it.
//!
//! Doc comments are the text of `--help`. Clap wraps it at 80 columns, or at the width of a
//! narrower terminal. The description of a command is at its variant of [`Command`], because clap
//! ignores the one at the struct if both have one.

mod brokers;
mod doctor;
mod groups;
mod jobs;
mod later;
mod usage;
mod values;
mod web;

use std::path::PathBuf;
use std::time::Duration;

use cairnlog::{Due, Filter, StoreOptions};
use clap::{ArgAction, Args, Parser, Subcommand, ValueEnum};

pub(crate) use self::brokers::{
    DEFAULT_BROKER, DEFAULT_NAME_SERVER, FollowBroker, Handover, StockSlave,
};
pub(crate) use self::doctor::Doctor;
pub(crate) use self::groups::{Consume, Groups, TopicList};
pub(crate) use self::jobs::{Jobs, Pause, Work};
pub(crate) use self::later::{Cancel, Delays, parse_delay, parse_deliver_at, parse_expires};
pub(crate) use self::usage::parse;
pub(crate) use self::values::ResetTo;
use self::values::{parse_delay_level, parse_hours, parse_milliseconds, parse_seconds, parse_size};
pub(crate) use self::values::{parse_end_time, parse_reset, parse_time};
pub(crate) use self::web::Web;
use crate::failure::Failure;
use crate::formats::index::Geometry;
use crate::template::{Template, parse_template};

/// Write, read, check and repair cairnlog stores
///
/// A store is a directory of messages in the file format of Apache RocketMQ.
///
/// Exit status: 0 success, 1 failure or damage, 2 wrong usage, 130 after a signal.
///
/// Sizes can have a unit: 64K, 64MiB, "1 GB". All units are powers of 1024.
///
/// Times can be a date (2026-12-18), a date with the time of day ("2026-12-18 12:00" or
/// 20261218120000), a relative time ("1h ago"), or seconds or milliseconds since 1970. They are
/// local times unless they name a time zone (2026-12-18T12:00Z).
#[derive(Debug, Parser)]
#[command(name = "cairnlog", version, disable_help_flag = true, max_term_width = 80)]
pub(crate) struct Arguments {
    /// Read store options from a broker.conf of RocketMQ
    #[arg(long, global = true, value_name = "FILE", display_order = 100)]
    pub(crate) conf: Option<PathBuf>,
    /// Print this help
    #[arg(short, long, global = true, display_order = 101, action = ArgAction::HelpLong)]
    help: Option<bool>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Append one message per input line
    ///
    /// Creates the store if it does not exist. Programs can use it at the same time if
    /// they open it with `shared`. While the command runs, the store delivers delayed
    /// messages that are due, also those of earlier runs.
    ///
    /// With --format jsonl, each line is a JSON object with "body" or "body_base64".
    /// It can also have "topic", "queue_id", "tags", "keys", "properties",
    /// "delay", "deliver_at", "delay_level", "unique_key", "debounce_key", "expires",
    /// "priority", "flag", "sys_flag", "born_timestamp", "born_host", "reconsume_times",
    /// "prepared_transaction_offset" and "wait_store_ok". The other fields that
    /// cat --json prints are ignored. If the input has the records in which delayed
    /// messages and transactions waited, those that have ended are left out.
    ///
    /// Input files can have a byte-order mark, UTF-16, and the line ends CR LF or CR.
    ///
    /// With --acks, each acknowledged message gives one line of four numbers: input
    /// line, physical offset, queue id, queue offset. If the file has such lines of an
    /// earlier run, they are first moved to FILE.1, FILE.2 and so on. Any other file
    /// that is not empty is refused.
    Append(Append),
    /// Print message bodies, one per line
    ///
    /// Prints in the order of the log. With -t and -q it prints a queue in the order
    /// of its queue offsets. Changes nothing; the store may be in use.
    Cat(Cat),
    /// Find messages by key or id
    ///
    /// Prints the bodies, one per line, in the order of the log. Reads the key index.
    /// Changes nothing; the store may be in use.
    Query(Query),
    /// Print the messages that a consumer group has not consumed yet
    ///
    /// Prints the bodies, one per line. A message is consumed when it is printed, and
    /// the group resumes after it next time. If the output is a pipe, the message must also be read
    /// from it: messages that are unread when the reader ends are redelivered next time. A crash
    /// can also cause redeliveries.
    ///
    /// Other programs can use the store at the same time if they open it with `shared`.
    /// Delayed messages that are due are delivered meanwhile.
    Consume(Consume),
    /// Run a command for each job
    ///
    /// The command gets the body as its input, and CAIRNLOG_JOB_ID, CAIRNLOG_TOPIC,
    /// CAIRNLOG_GROUP and CAIRNLOG_ATTEMPT in its environment. No shell interprets them. Exit
    /// status 0 acknowledges the job. Otherwise the job is retried, and the end of the command's
    /// error output is its error.
    ///
    /// Each command has a process group of its own, which ends with it, and with this worker. To
    /// end a command, the worker sends SIGTERM to that group, and SIGKILL after 5 seconds. It does
    /// so after --time-limit, after --grace, and when the job is cancelled.
    ///
    /// After Ctrl-C or SIGTERM, the worker takes no more jobs, and waits for running commands. A
    /// second signal kills them. With --preset, it creates the store if that does not exist.
    Work(Work),
    /// Count, list, retry, delete and cancel jobs
    ///
    /// Prints one line per group and topic: the number of jobs in each state, the age of the
    /// oldest ready job, and whether it is paused. With --state, one line per job: id, topic,
    /// state, failed attempts, since when it is ready or when it is due, process, and last error.
    /// Retrying jobs have failed, and are scheduled or ready. Unknown values are "-", in JSON null.
    ///
    /// With the options that change something, programs can use the store at the same time only if
    /// they open it with `shared`. Without them the command changes nothing.
    Jobs(Jobs),
    /// Let a group get no more jobs, of one topic or of any
    ///
    /// Its workers stay, and running jobs finish. The pause holds for all processes, and after
    /// restarts, until `cairnlog resume`.
    Pause(Pause),
    /// End the pause of one topic, or all pauses of a group
    ///
    /// Workers that wait get jobs at once, in all processes.
    Resume(Pause),
    /// Keep a store open for other programs
    ///
    /// The first process that opens a store with `shared` is its leader, and the others are its
    /// clients. Start this command first to make it the leader. It ends with Ctrl-C. While the
    /// command runs, delayed messages are delivered, and old ones deleted if retention is on.
    Serve(Serve),
    /// List topics and their queues, or purge or delete one
    ///
    /// Prints one line per queue: topic, queue id, first queue offset, next queue
    /// offset, number of messages, store time of the last message in milliseconds
    /// since 1970. Then follow the topic's permission (4 read, 2 write), number of
    /// read queues and number of write queues from config/topics.json. Unknown values
    /// are "-", in JSON null.
    ///
    /// With --purge and --delete, the command asks first at a terminal, and programs can
    /// use the store at the same time only if they open it with `shared`. Without them it
    /// changes nothing, and the store may be in use.
    Topics(TopicList),
    /// Show or change the positions, jobs and dead letters of groups
    ///
    /// Prints one line per group and queue: group, topic, queue id, queue offset that
    /// the group consumes next, first and next queue offset of the queue, and the lag: the number
    /// of messages that the group has not consumed. Unknown values are "-", in JSON null.
    ///
    /// With --backlog, it prints one line per group and topic, with the number of jobs in
    /// each state. A topic that has jobs but no group has the group "-". A terminal
    /// gets both tables.
    ///
    /// With --job and the options that change something, programs can use the store at
    /// the same time only if they open it with `shared`. Without them the command changes
    /// nothing, and the store may be in use.
    Groups(Groups),
    /// Show delayed messages that are not delivered yet
    ///
    /// Prints one line per level: level, delay in milliseconds, queue offset that is
    /// delivered next, number of scheduled messages, and the time when the next one is due in
    /// milliseconds since 1970. Unknown values are "-", in JSON null. The levels are those of
    /// --conf, or else RocketMQ's.
    ///
    /// Changes nothing; the store may be in use.
    Delays(Delays),
    /// Cancel delayed messages before their delivery
    ///
    /// Consumers never get them. The exit status is 1 if no undelivered delayed message has this
    /// key. With --ready, a job that is running is not counted: it finishes, but is not retried.
    Cancel(Cancel),
    /// Show the append and sync metrics of a running program
    ///
    /// Prints one line per metric, with count, p50, p99 and maximum since the program opened the
    /// store. With --follow, one line per second.
    ///
    /// Changes nothing, and costs the program nothing.
    Stats(Stats),
    /// Show a store in the browser
    ///
    /// Prints an address, and serves a page there until Ctrl-C: jobs, problems, throughput,
    /// latency, groups, topics and messages. The address gives access to all messages.
    ///
    /// Without --allow-changes the command changes nothing. The store may be in use or
    /// damaged.
    Web(Web),
    /// Show the replication status and lag of a store
    ///
    /// Prints one line per connected slave, or one about the master of a slave: the role of
    /// the store, the end of its log, address and end of the other machine, and the lag of the
    /// slave, in bytes and milliseconds. Unknown values are "-", in JSON null.
    ///
    /// Changes nothing. A program must have the store open with the option role.
    Replication(List),
    /// Keep a copy of the store of a running RocketMQ broker
    ///
    /// Copies the whole log, then what is new, until you press Ctrl-C. If you start it again,
    /// it resumes where it stopped. All commands can read the copy meanwhile.
    FollowBroker(FollowBroker),
    /// Prepare a store so that a RocketMQ broker can continue with it
    ///
    /// Writes broker.conf to the store, with the sizes of its files, and the settings of
    /// its topics and groups. Prints how to start the broker. The way back needs no command.
    Handover(Handover),
    /// Let a broker of RocketMQ copy a store, and serve its messages to consumers
    ///
    /// Writes the configuration of a name server and of a slave to TARGET, and prints how to start
    /// them. When the slave runs, the command tells it where its master is. Do this again
    /// after each start of the slave.
    ///
    /// A program must have the store open with the option role = async_master.
    StockSlave(StockSlave),
    /// Delete old messages
    ///
    /// Deletes whole log files, oldest first, but never the newest. The rules are
    /// --max-age, --max-bytes, --before and --consumed; a file is deleted if one of them applies.
    /// Without a rule, files older than 72 hours are deleted, or what --conf says; at a terminal,
    /// the command then asks first. Try it with --dry-run first.
    ///
    /// Programs can use the store at the same time if they open it with `shared`. With
    /// --dry-run, the command changes nothing, and the store may be in use.
    Retain(Retain),
    /// Show the contents of a store's files
    ///
    /// Changes nothing; the store may be in use or damaged.
    Inspect(Inspect),
    /// Check all files of a store
    ///
    /// Prints one line per finding, then a summary. The exit status is 1 if there is a
    /// finding. Changes nothing; the store may be in use.
    Verify(Verify),
    /// Copy a store, also while a program writes to it
    ///
    /// DEST becomes a store of its own, with all messages whose append had returned when the
    /// copying began, with topics and the positions of groups. If DEST has an older copy, only what
    /// is new is copied. If the command fails or is stopped, an older copy stays usable; run it
    /// again to resume.
    ///
    /// Changes nothing in DIR; the store may be in use. To restore, copy the copy back to a path
    /// that does not exist.
    Backup(Backup),
    /// Recover a store after a crash, and report what was done
    ///
    /// Opening a store does the same, so that this command is needed only to see the
    /// report, or to cut a damaged log with --truncate. No other process may have the
    /// store open for writing, except with --dry-run.
    Recover(Recover),
    /// Measure appends per second and their latency
    ///
    /// Measures in a new directory inside DIR, and deletes it at the end.
    Bench(Bench),
    /// Check that a disk and its system can hold a store
    ///
    /// Tries locks, syncs, mappings, sparse files, sharing and recovery after a kill. Prints one
    /// line per check, in a report that can go into a bug report. The exit status is 1 if a check
    /// has failed. The command cannot test power failures.
    ///
    /// Works in a new directory inside DIR, and deletes it at the end. Changes nothing else.
    Doctor(Doctor),
    /// List all options of a store, as a file for --conf
    ///
    /// Each option has its default. To change one, remove the # before its name.
    Options,
    /// Print what a shell needs to complete commands and options
    ///
    /// For bash, save it as ~/.local/share/bash-completion/completions/cairnlog
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page of a command, or of the whole tool
    ///
    /// To read it: cairnlog man cat | man -l -
    Man {
        /// The command
        command: Option<String>,
    },
}

/// When an append is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Flush {
    /// When the message is synced to the device
    Sync,
    /// When the message is in the page cache
    Async,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// The line is the body
    Lines,
    /// The line is a JSON object
    Jsonl,
}

/// How long a unique key counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Unique {
    /// For one hour, or as in --conf
    Window,
    /// Until its job is finished, dead or cancelled
    #[value(alias = "until_finished")]
    UntilFinished,
}

/// For commands that can create a store.
#[derive(Debug, Args)]
pub(crate) struct PresetArgument {
    /// With jobs, the store has the defaults of a job queue; it remembers this
    #[arg(long, value_parser = ["none", "jobs"], ignore_case = true)]
    preset: Option<String>,
}

impl PresetArgument {
    pub(crate) fn is_given(&self) -> bool {
        self.preset.is_some()
    }

    /// The options with this preset. Without one, that of `--conf` or of the store stays.
    pub(crate) fn add_to(&self, mut options: StoreOptions) -> Result<StoreOptions, Failure> {
        self.preset.iter().try_for_each(|preset| options.set("preset", preset))?;
        Ok(options)
    }
}

#[derive(Debug, Args)]
pub(crate) struct Append {
    /// Directory of the store, which is created if necessary, or rocketmq://HOST:PORT
    pub(crate) dir: PathBuf,
    /// Topic; with --format jsonl, the topic of objects without one
    #[arg(short, long, required_unless_present = "format")]
    pub(crate) topic: Option<String>,
    /// Queue id in the topic; default 0, or all queues of a topic with a fixed number
    #[arg(short, long, value_name = "N", conflicts_with = "queues",
          value_parser = clap::value_parser!(i32).range(0..))]
    pub(crate) queue: Option<i32>,
    /// Use the queues 0 to N-1 in turn
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    pub(crate) queues: Option<u32>,
    /// Tag of every message
    #[arg(long)]
    pub(crate) tag: Option<String>,
    /// Keys of every message; another option or -- ends the list, so that FILE is no key
    #[arg(long, value_name = "K", num_args = 1..)]
    pub(crate) keys: Vec<String>,
    /// Each line is a key, then this text, then the body
    #[arg(long, value_name = "TEXT", conflicts_with = "format")]
    pub(crate) key_separator: Option<String>,
    /// Deliver after this time, for example 90s or "1h 30m"
    #[arg(long, value_name = "TIME", value_parser = parse_delay,
          conflicts_with_all = ["deliver_at", "delay_level"])]
    pub(crate) delay: Option<Due>,
    /// Deliver at this time, for example "tomorrow 9:00" or "2026-12-31 18:30"
    #[arg(long, value_name = "TIME", value_parser = parse_deliver_at,
          conflicts_with = "delay_level")]
    pub(crate) deliver_at: Option<Due>,
    /// Deliver after the delay of a level: 0 at once, 1 after 1s, 18 after 2h
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = parse_delay_level)]
    pub(crate) delay_level: u32,
    /// Make it a recurring job (cron or interval): "0 9 * * mon-fri", "@daily Europe/Berlin" or 10m
    ///
    /// The first of --keys names the job. The command is idempotent, and another schedule or
    /// message replaces the job. `cairnlog cancel` ends it.
    #[arg(long, value_name = "SCHEDULE",
          conflicts_with_all = ["delay", "deliver_at", "delay_level", "unique_key"])]
    pub(crate) every: Option<String>,
    /// With --every: skip a run while the last one is unfinished
    #[arg(long, requires = "every", conflicts_with_all =
          ["delay", "deliver_at", "delay_level", "unique_key", "unique", "debounce_key"])]
    pub(crate) no_overlap: bool,
    /// Deduplicate: append nothing if the topic got a message with this key in the last hour
    #[arg(long, value_name = "K")]
    pub(crate) unique_key: Option<String>,
    /// How long a unique key counts; default window
    #[arg(long, ignore_case = true, conflicts_with_all = ["every", "debounce_key"])]
    pub(crate) unique: Option<Unique>,
    /// Replace the scheduled job of the topic that was appended with this key
    #[arg(long, value_name = "K", conflicts_with_all = ["every", "unique_key"])]
    pub(crate) debounce_key: Option<String>,
    /// TTL: consumers skip a message this long after it is due, for example 1h
    #[arg(long, value_name = "TIME", value_parser = parse_expires)]
    pub(crate) expires: Option<Duration>,
    /// Priority: consumers get messages with a higher number first
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["queue", "queues"])]
    pub(crate) priority: u32,
    /// First give the topic the priorities 0 to N-1
    #[arg(long, value_name = "N", requires = "topic",
          value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) priorities: Option<u32>,
    /// When an append is acknowledged; default async, or as in --conf
    #[arg(long, ignore_case = true)]
    pub(crate) flush: Option<Flush>,
    /// Append to locked private buffers first (transient store pool)
    #[arg(long)]
    pub(crate) pool: bool,
    /// Appends per thread that can wait for acknowledgement at a time
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    pub(crate) inflight: u32,
    /// Appending threads; several do not keep the order of lines
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) threads: u32,
    /// Do not wait for the sync of a store with --flush sync
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// Size of the log files of a new store, for example 64M; default 1G, or as in the preset
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) segment_size: Option<usize>,
    /// Format of the input
    #[arg(long, default_value = "lines", ignore_case = true)]
    pub(crate) format: Format,
    /// Write a line to this file for each acknowledged message
    #[arg(long, value_name = "FILE|-")]
    pub(crate) acks: Option<PathBuf>,
    /// Print the id of each acknowledged message, for cancel, query --id and groups --job
    #[arg(long, conflicts_with_all = ["acks", "json"])]
    pub(crate) ids: bool,
    /// Print the summary as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Input files; standard input without FILE, or for -
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) preset: PresetArgument,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

#[derive(Debug, Args)]
pub(crate) struct Cat {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Only this topic
    #[arg(short, long)]
    pub(crate) topic: Option<String>,
    /// Only this queue, in the order of its queue offsets
    #[arg(short, long, value_name = "N", requires = "topic")]
    pub(crate) queue: Option<i32>,
    /// Start at this physical offset, where a record must begin
    #[arg(long, value_name = "PHYS")]
    pub(crate) from_offset: Option<u64>,
    /// Start at this queue offset
    #[arg(long, value_name = "N", requires = "queue")]
    pub(crate) from_queue_offset: Option<u64>,
    /// Start at this store time, for example 2026-12-18 or "1h ago"
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    pub(crate) from_time: Option<i64>,
    /// Leave out messages with a later store time; a date includes the whole day
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_end_time,
          conflicts_with = "follow")]
    pub(crate) to_time: Option<i64>,
    #[command(flatten)]
    pub(crate) filter: FilterArguments,
    /// Print at most N messages
    #[arg(long, value_name = "N")]
    pub(crate) max: Option<u64>,
    /// Print only the last N messages; with --follow, 0 prints only new ones
    #[arg(long, value_name = "N", conflicts_with_all = ["from_offset", "from_queue_offset"])]
    pub(crate) last: Option<usize>,
    /// Wait for new messages until Ctrl-C
    #[arg(long)]
    pub(crate) follow: bool,
    #[command(flatten)]
    pub(crate) shape: MessageShape,
}

/// For commands that open a store for writing.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct LockTimeout {
    /// Wait this long while another program has the store open, for example 5s
    #[arg(long, value_name = "MS", value_parser = parse_milliseconds)]
    lock_timeout: Option<u64>,
}

impl LockTimeout {
    /// The options with this time. Without one, that of `--conf` stays.
    pub(crate) fn add_to(self, mut options: StoreOptions) -> StoreOptions {
        options.lock_timeout_ms = self.lock_timeout.unwrap_or(options.lock_timeout_ms);
        options
    }
}

/// How a message is printed. Without an option, only its body.
#[derive(Debug, Args)]
pub(crate) struct MessageShape {
    /// Print one JSON object per message; append --format jsonl reads it
    #[arg(long)]
    pub(crate) json: bool,
    /// Print these fields, for example '{keys}: {body}'; the names are those of --json
    #[arg(long, value_name = "TEMPLATE", conflicts_with = "json", value_parser = parse_template)]
    pub(crate) format: Option<Template>,
}

/// Which messages are wanted.
#[derive(Debug, Args)]
pub(crate) struct FilterArguments {
    /// Only messages with one of these tags, for example 'new || paid'
    #[arg(long, value_name = "EXPR", conflicts_with = "sql")]
    pub(crate) tag: Option<String>,
    /// Only with these properties: "price > 5 AND region = 'x'"
    #[arg(long, value_name = "EXPR")]
    pub(crate) sql: Option<String>,
}

impl FilterArguments {
    /// The filter; a malformed expression is wrong usage.
    pub(crate) fn filter(&self) -> Result<Filter, Failure> {
        let parsed = match (&self.tag, &self.sql) {
            (Some(tags), _) => Filter::tags(tags),
            (None, Some(condition)) => Filter::sql(condition),
            (None, None) => Ok(Filter::all()),
        };
        parsed.map_err(|error| Failure::Usage(format!("wrong usage: {error}")))
    }
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("wanted").required(true))]
pub(crate) struct Query {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Topic; optional with --id
    #[arg(short, long, required_unless_present = "id")]
    pub(crate) topic: Option<String>,
    /// Key of the messages, or unique key of a RocketMQ client
    #[arg(long, group = "wanted")]
    pub(crate) key: Option<String>,
    /// Offset message id or unique key; exit status 1 if not found
    #[arg(long, value_name = "MESSAGE_ID", group = "wanted",
          conflicts_with_all = ["begin", "end", "max"])]
    pub(crate) id: Option<String>,
    /// Earliest store time, for example 2026-12-18 or "1h ago"
    #[arg(long, value_name = "TIME", default_value_t = 0, hide_default_value = true,
          allow_hyphen_values = true, value_parser = parse_time)]
    pub(crate) begin: i64,
    /// Latest store time; a date includes the whole day
    #[arg(long, value_name = "TIME", default_value_t = i64::MAX, hide_default_value = true,
          allow_hyphen_values = true, value_parser = parse_end_time)]
    pub(crate) end: i64,
    /// Print only the newest N messages
    #[arg(long, value_name = "N", default_value_t = 32,
          value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) max: u32,
    #[command(flatten)]
    pub(crate) shape: MessageShape,
}

#[derive(Debug, Args)]
pub(crate) struct Serve {
    /// Directory of the store; it is created if there is none
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    pub(crate) preset: PresetArgument,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

#[derive(Debug, Args)]
pub(crate) struct Retain {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Delete files whose newest message is at least HOURS old; also 3d
    #[arg(long, value_name = "HOURS", value_parser = parse_hours)]
    pub(crate) max_age: Option<u64>,
    /// Delete files until the log has at most SIZE bytes, for example 64M
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) max_bytes: Option<usize>,
    /// Delete files that end at or before this physical offset
    #[arg(long, value_name = "OFFSET")]
    pub(crate) before: Option<u64>,
    /// Delete files whose messages all groups have consumed
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) consumed: bool,
    /// Only report; change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask before files are deleted
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Print the report as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

/// The largest age that a store accepts.
pub(crate) const MAX_HOURS: u64 = 8_760_000;

/// The arguments of `replication`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Stats {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Print a line per second until Ctrl-C, or until the store is closed
    #[arg(long, conflicts_with = "prometheus")]
    pub(crate) follow: bool,
    /// Print all metrics in the text format of Prometheus
    #[arg(long, conflicts_with = "json")]
    pub(crate) prometheus: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
}

/// The part of a store that `inspect` shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum View {
    /// Every record of the log, and unused ends of log files
    Records,
    /// Log files
    Files,
    /// Consume queues, or their units with --entries
    Queues,
    /// Key index files, or their entries with --entries
    Index,
    /// Fields of the checkpoint file
    Checkpoint,
    /// Records and bytes in the log per topic and queue
    Topics,
}

/// The sizes of index files. If they are not given, the command finds them from the file.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct IndexSizes {
    /// Hash slots of an index file (RocketMQ: maxHashSlotNum)
    #[arg(long, value_name = "N", requires = "index_items",
          value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) index_slots: Option<u32>,
    /// Entries of an index file (RocketMQ: maxIndexNum)
    #[arg(long, value_name = "N", requires = "index_slots",
          value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) index_items: Option<u32>,
}

impl IndexSizes {
    /// The sizes if both are given.
    pub(crate) fn geometry(self) -> Option<Geometry> {
        let (slots, items) = self.index_slots.zip(self.index_items)?;
        Some(Geometry { slots, items })
    }
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Part of the store to show
    #[arg(ignore_case = true)]
    pub(crate) view: View,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// With queues or index: show every unit or entry
    #[arg(long)]
    pub(crate) entries: bool,
    #[command(flatten)]
    pub(crate) index_sizes: IndexSizes,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Print one JSON object per finding, and one for the summary
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) index_sizes: IndexSizes,
}

#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// New or empty directory for the copy, or an older copy of this store
    #[arg(value_name = "DEST")]
    pub(crate) destination: PathBuf,
    /// Print the summary as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Only report; change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Cut the log at a damaged record, also if good ones follow
    #[arg(long)]
    pub(crate) truncate: bool,
    /// Print the report as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// Directory to measure in; default is the current directory
    pub(crate) dir: Option<PathBuf>,
    /// When an append is acknowledged
    #[arg(long, default_value = "async", ignore_case = true)]
    pub(crate) mode: Flush,
    /// Bytes of a body, for example 100 or 4K
    #[arg(long, value_name = "N", default_value = "1024", value_parser = parse_size)]
    pub(crate) size: usize,
    /// Appending threads
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) threads: u32,
    /// Appends per thread that can wait for acknowledgement at a time
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    pub(crate) inflight: u32,
    /// Time to measure, in seconds
    #[arg(long, value_name = "N", default_value_t = 5.0, value_parser = parse_seconds)]
    pub(crate) seconds: f64,
    /// Measure the limit of the machine, too, in turns with the appends
    #[arg(long)]
    pub(crate) floor: bool,
    /// Print the result as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

#[cfg(test)]
mod tests {
    use super::usage::one_line;
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_definition_is_sound() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn help_fits_a_terminal() {
        let mut arguments = Arguments::command();
        arguments.build();
        let mut texts = vec![arguments.render_long_help().to_string()];
        for command in arguments.get_subcommands_mut().filter(|c| c.get_name() != "help") {
            let help = command.render_long_help().to_string();
            let description = command.get_long_about().unwrap().to_string();
            let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(words(&help).starts_with(&words(&description)), "{help}");
            texts.push(help);
        }
        for line in texts.iter().flat_map(|text| text.lines()) {
            assert!(line.len() <= 80, "{line}");
        }
    }

    #[test]
    fn a_usage_error_is_one_line() {
        let error = Arguments::try_parse_from(["cairnlog", "append"]).unwrap_err();
        let line = one_line(&error.render().to_string());
        assert!(!line.contains('\n'));
        assert!(line.starts_with("wrong usage: "), "{line}");
        assert!(line.contains("<DIR>"), "{line}");
    }

    #[test]
    fn sizes_and_seconds_have_limits() {
        assert_eq!(parse_size("4K"), Ok(4096));
        assert!(parse_size("0").is_err());
        assert!(parse_size("x").is_err());
        assert_eq!(parse_seconds("0.5"), Ok(0.5));
        assert!(parse_seconds("0").is_err());
        assert!(parse_seconds("NaN").is_err());
    }
}
