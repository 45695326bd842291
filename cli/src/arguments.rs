//! The command line, as the user types it.
//!
//! Doc comments are the text of `--help`, and so the reference of the tool. `-h` prints only the
//! first paragraph of each. Clap wraps it at 80 columns, or at the width of a narrower terminal.
//! The description of a command is at its variant of [`Command`]. A struct of arguments has no doc
//! comment, because that would replace the description.

mod brokers;
mod command;
mod doctor;
mod groups;
mod help;
mod jobs;
mod later;
mod names;
mod usage;
mod values;
mod web;

use std::path::PathBuf;
use std::time::Duration;

use cairnlog::{Compression, Due, Filter, StoreOptions};
use clap::{ArgAction, Args, Parser, ValueEnum};

pub(crate) use self::brokers::{
    DEFAULT_BROKER, DEFAULT_NAME_SERVER, FollowBroker, Handover, StockSlave,
};
pub(crate) use self::command::Command;
pub(crate) use self::doctor::Doctor;
pub(crate) use self::groups::{Consume, Groups, Member, TopicList};
pub(crate) use self::jobs::{JobResult, Jobs, Pause, Work};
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
/// A store is a directory of messages in the file format of Apache RocketMQ. The tool also works
/// with the store of a broker. `cairnlog help COMMAND` explains a command with its options and
/// limits.
#[derive(Debug, Parser)]
#[command(name = "cairnlog", version, disable_help_flag = true, max_term_width = 80)]
#[command(after_long_help = help::RULES)]
pub(crate) struct Arguments {
    /// Read store options from a broker.conf of RocketMQ
    #[arg(long, global = true, value_name = "FILE", display_order = 100)]
    pub(crate) conf: Option<PathBuf>,
    /// Print the help; -h prints a summary
    #[arg(short, long, global = true, display_order = 101, action = ArgAction::Help)]
    help: Option<bool>,
    #[command(subcommand)]
    pub(crate) command: Command,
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
    UntilFinished,
}

// For commands that can create a store.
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
    ///
    /// It also takes 9:00 (the next time it is nine), "monday 9:00" and 2026-12-31T18:30+01:00.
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
    /// Append only if the first line gets this queue offset, and each further one the next
    ///
    /// If another message was appended to the queue, the command stops with exit status 1, and
    /// names the next queue offset. The lines before that stay.
    #[arg(long, value_name = "N", conflicts_with_all = ["queues", "delay", "deliver_at",
          "delay_level", "every", "inflight", "threads", "format"])]
    pub(crate) if_queue_offset: Option<u64>,
    /// Compress each message, if that makes it smaller
    #[arg(long, value_name = "lz4|zstd")]
    pub(crate) compression: Option<Compression>,
    /// Store many lines as one compressed message; `cat` prints them one by one
    ///
    /// A pack has the lines that were read together, so those of a slow pipe do not wait. A line
    /// that comes alone is stored as an ordinary message, which is smaller. Consumers get a pack as
    /// one message. With --acks and --ids, each line has its own physical offset and id.
    #[arg(long, value_name = "lz4|zstd", conflicts_with_all = ["compression", "format", "queues",
          "key_separator", "every", "unique_key", "debounce_key", "if_queue_offset", "inflight"])]
    pub(crate) pack: Option<Compression>,
    /// When an append is acknowledged; default async, or as in --conf
    #[arg(long, ignore_case = true)]
    pub(crate) flush: Option<Flush>,
    /// Append to locked private buffers first (transient store pool)
    #[arg(long)]
    pub(crate) pool: bool,
    /// Appends per thread that can wait for acknowledgement at a time
    ///
    /// Durable appends are faster with more of them, or with more threads, because one sync then
    /// serves many messages.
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
    /// Size of the log files of a new store, from 64K to 1G; default 1G, or as in the preset
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) segment_size: Option<usize>,
    /// Format of the input
    ///
    /// With jsonl, each line is a JSON object with "body", or "body_base64" for bytes that are not
    /// text. It can also have "topic", "queue_id", "tags", "keys", "properties", "delay",
    /// "deliver_at", "delay_level", "unique_key", "debounce_key", "expires", "priority", "flag",
    /// "sys_flag", "born_timestamp", "born_host", "reconsume_times", "prepared_transaction_offset"
    /// and "wait_store_ok". The other fields that cat prints in JSON are ignored.
    ///
    /// Such a line has at most six times max_message_size_bytes and 1 MiB. Each field except
    /// the body has at most 256 KiB. The scheduled messages of an input have at most 2 GiB
    /// together.
    #[arg(long, default_value = "lines", ignore_case = true)]
    pub(crate) format: Format,
    /// Write a line to this file for each acknowledged message
    ///
    /// The line has four numbers: input line, physical offset, queue id, queue offset. If the file
    /// has such lines of an earlier run, they are first moved to FILE.1, FILE.2 and so on. Any
    /// other file that is not empty is refused.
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
    /// Only messages with this key, or with this unique key of a RocketMQ client
    #[arg(long)]
    pub(crate) key: Option<String>,
    /// Start at this physical offset, where a message must begin
    ///
    /// If none begins there, the command starts at the next one, and ends with exit status 1. With
    /// --reverse, it prints the messages before this offset.
    #[arg(long, value_name = "PHYS")]
    pub(crate) from_offset: Option<u64>,
    /// Continue after the message with this physical offset, also with --reverse
    ///
    /// For the next page, give the physical_offset of the last message that was printed.
    #[arg(long, value_name = "PHYS", conflicts_with = "from_offset")]
    pub(crate) after_offset: Option<u64>,
    /// Start at this queue offset; needs -t and -q
    ///
    /// If messages from there on were removed, the command says so, and ends with exit status 1. 0
    /// is the oldest message. With --reverse, the command prints the messages before the offset.
    #[arg(long, value_name = "N", requires = "queue")]
    pub(crate) from_queue_offset: Option<u64>,
    /// Leave out messages with an earlier store time, for example 2026-12-18 or "1h ago"
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    pub(crate) from_time: Option<i64>,
    /// Leave out messages with a later store time; 14:39 includes that minute, and a date that day
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_end_time,
          conflicts_with = "follow")]
    pub(crate) to_time: Option<i64>,
    #[command(flatten)]
    pub(crate) filter: FilterArguments,
    /// Print at most N messages
    #[arg(long, value_name = "N")]
    pub(crate) max: Option<u64>,
    /// Print only the last N messages; with --follow, 0 prints only new ones
    ///
    /// These are the newest of the messages that the other options choose.
    #[arg(long, value_name = "N")]
    pub(crate) last: Option<u64>,
    /// Print the newest message first
    #[arg(long)]
    pub(crate) reverse: bool,
    /// Only messages that are synced to the device
    ///
    /// If no writer lives, the command syncs the files itself.
    /// Fails while RocketMQ has the store open, because it does not show how far it has synced.
    #[arg(long)]
    pub(crate) durable: bool,
    /// Wait for new messages until Ctrl-C
    ///
    /// Ends with exit status 1 if retention removes messages that it has not printed.
    #[arg(long)]
    pub(crate) follow: bool,
    /// Continue where the last command with this name has stopped, and save the new position
    ///
    /// A new name begins with the oldest message, and --from-offset sets its position. Without that
    /// option, the command fails if the name has had another topic, queue, key or filter.
    ///
    /// Only durable messages are printed, also with --json. A pipe or a Unix socket gets each when
    /// its reader has read the one before. After a kill, the messages of the last 200 ms can be
    /// printed again. On macOS, pipes have the same limits as for consume.
    #[arg(long, conflicts_with_all = ["reverse", "last", "after_offset", "from_queue_offset"])]
    pub(crate) name: Option<String>,
    /// Let a new name begin at the end of the log; this does not move a name that has a position
    #[arg(long, requires = "name", conflicts_with = "from_offset")]
    pub(crate) new_at_end: bool,
    /// With --json, also print the messages of a pack or an inner batch one by one, and none
    /// compressed
    #[arg(long)]
    pub(crate) unpack: bool,
    #[command(flatten)]
    pub(crate) shape: MessageShape,
}

#[derive(Debug, Args)]
pub(crate) struct Followers {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Delete this name, so that it no longer keeps log files
    #[arg(long, value_name = "NAME")]
    pub(crate) delete: Option<String>,
    /// Print one JSON object per name
    #[arg(long, conflicts_with = "delete")]
    pub(crate) json: bool,
}

// For commands that open a store for writing.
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

// How a message is printed. Without an option, only its body.
#[derive(Debug, Args)]
pub(crate) struct MessageShape {
    /// Print one JSON object per message; append --format jsonl reads it
    ///
    /// cat prints a copy of the record, so a pack stays whole and a compressed body compressed,
    /// unless you add --unpack. The other commands print messages as they were appended.
    #[arg(long)]
    pub(crate) json: bool,
    /// Print these fields, for example '{keys}: {body}'; the names are those of --json
    ///
    /// {properties.NAME} is a property.
    #[arg(long, value_name = "TEMPLATE", conflicts_with = "json", value_parser = parse_template)]
    pub(crate) format: Option<Template>,
}

// Which messages are wanted.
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
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    pub(crate) begin: Option<i64>,
    /// Latest store time; 14:39 includes that minute, and a date that day
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_end_time)]
    pub(crate) end: Option<i64>,
    /// Print only the newest N messages
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) max: Option<u32>,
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
    /// Delete files whose messages all groups have consumed; has no dry run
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

// The arguments of `replication`.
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
    /// Print all metrics in the text format of Prometheus, also the gauges of jobs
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
    /// Files of the block index, or their blocks with --entries
    Blocks,
    /// Fields of the checkpoint file
    Checkpoint,
    /// Records and bytes in the log per topic and queue
    Topics,
}

// The sizes of index files. If they are not given, the command finds them from the file.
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
    /// With queues, index or blocks: show every unit or entry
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
    ///
    /// All messages after it are lost, but lost+found/ has their bytes. Open all readers again
    /// afterwards.
    ///
    /// Damage in the durable part of the log is only reported if a good record follows it, because
    /// all other messages can still be read. After a clean shutdown, that part is the whole log.
    ///
    /// This also accepts that the oldest log files are lost, and cuts nothing for that.
    #[arg(long)]
    pub(crate) truncate: bool,
    /// Also check the block index, and build what it lacks
    ///
    /// The block index lets scans jump. A store that stays open builds it in the background, so
    /// this is for one that is only read, such as a backup.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) reindex: bool,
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
    /// Append in bursts of so many bytes, for example 20M, with pauses that are not measured
    ///
    /// A burst has at most 192M. The measurement ends after --seconds, or after 10 bursts.
    #[arg(long, value_name = "N", value_parser = parse_size)]
    pub(crate) burst: Option<usize>,
    /// Measure a baseline of the machine, too
    ///
    /// The baseline does the least work with the same result. Durable appends that wait at the same
    /// time share one write and one sync. Other appends take one copy and one CRC of the body.
    #[arg(long)]
    pub(crate) floor: bool,
    /// With --mode sync, also measure a baseline that prepares its file while it is measured
    ///
    /// That of --floor writes over zeros that it has written before. A log that grows cannot.
    #[arg(long)]
    pub(crate) growing_floor: bool,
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
    fn no_struct_of_arguments_replaces_the_description_of_its_command() {
        let mut built = Arguments::command();
        built.build();
        for listed in Arguments::command().get_subcommands() {
            let built = built.find_subcommand(listed.get_name()).unwrap();
            assert_eq!(built.get_about(), listed.get_about());
            assert_eq!(built.get_long_about(), listed.get_long_about());
        }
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
