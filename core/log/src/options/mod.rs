//! The options of a store in one table, with the default, unit and limits of each.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use self::broker_conf::Origin;
pub use self::modes::{AppendLockKind, DamagePolicy, FlushMode, RetentionRule, Role, WhenFull};
pub use self::preset::Preset;
pub use self::properties_file::PropertiesFile;
pub use self::secret::Secret;
use self::settings::Named;
pub use self::settings::Settings;
pub(crate) use self::spelling::nearest_name;
pub use self::values::delete_hours;
pub use self::values::parse_duration;
use self::values::{self as value, Parsed};
use crate::files::codec::record::CrcCheck;
use crate::files::codec::{BATCH_UNIT_BYTES, UNIT_BYTES};
use crate::files::lock::LockWait;
use crate::files::mapped::MAX_SEGMENT_SIZE_BYTES;
use crate::options::delay_levels::{DEFAULT_DELAY_LEVELS, DelayLevels};
use crate::runtime::error::{Error, Result};
use crate::runtime::progress::{Callback, RecoveryListener, RecoveryProgress};
use crate::types::status::Status;

mod ages;
mod broker_conf;
pub mod choices;
pub mod delay_levels;
mod limits;
mod modes;
mod preset;
mod properties_file;
mod secret;
mod settings;
pub mod size_limit;
mod spelling;
pub mod stored;
pub mod values;

/// File sizes are multiples of this.
pub(crate) const SEGMENT_SIZE_UNIT_BYTES: u64 = 4096;

/// An option whose number has limits.
pub(crate) struct Limited {
    pub name: &'static str,
    pub limits: RangeInclusive<u64>,
    pub get: fn(&StoreOptions) -> u64,
    pub set: fn(&mut StoreOptions, u64),
}

impl Limited {
    fn text(&self, write: impl Fn(u64) -> String) -> String {
        match (*self.limits.start(), *self.limits.end()) {
            (least, u64::MAX) => format!("at least {}", write(least)),
            (0, max) => format!("at most {}", write(max)),
            (least, max) => format!("{} to {}", write(least), write(max)),
        }
    }
}

/// An option in words, for the lists that `make generated` writes.
#[doc(hidden)]
#[derive(Debug)]
pub struct OptionInfo {
    pub name: &'static str,
    /// RocketMQ's name; empty if it has none.
    pub rocketmq: &'static str,
    /// The type of the field in Rust.
    pub kind: &'static str,
    /// The description of the option, in Markdown, as one line. Two spaces end a paragraph.
    pub text: String,
    /// A value that [`StoreOptions::set`] takes.
    pub default: String,
    /// Empty if there are none, or if `text` has them.
    pub limits: String,
}

impl OptionInfo {
    /// The paragraphs of the description. The first is a summary, and the others have rare cases.
    #[must_use]
    pub fn paragraphs(&self) -> Vec<&str> {
        self.text.split("  ").collect()
    }
}

/// Each entry has the text for all languages, the field with its type and default, RocketMQ's name,
/// the function that reads it from text, and the limits of a number. The store reads a field once,
/// when it is opened. The first paragraph of a text becomes a table cell, and
/// further ones stand below the table. They cannot have lists. After a change, run
/// `make generated`.
macro_rules! options {
    ($($(#[doc = $doc:literal])+ $field:ident: $type:ty = $default:expr, $rocketmq:literal,
       $parse:expr $(, from $least:literal $(to $max:literal)?)?;)+) => {
        /// The options of a store. They take effect when the store is opened.
        ///
        /// Build them from [`StoreOptions::default`] and set fields, because later versions can add
        /// more.
        ///
        /// A shared store keeps the settings that concern all its processes, such as retention. A
        /// field that has its default inherits the stored value, unless [`StoreOptions::set`] has
        /// named it. The same holds for the defaults of a [`Preset`].
        ///
        /// ```
        /// use cairnlog_log::{FlushMode, StoreOptions};
        ///
        /// let mut options = StoreOptions::default();
        /// options.flush_mode = FlushMode::Sync;
        /// options.set("segment_size_bytes", "64M")?;
        /// options.set("syncFlushTimeout", "3000")?; // RocketMQ's own name
        /// # Ok::<(), cairnlog_log::Error>(())
        /// ```
        #[derive(Debug, Clone, PartialEq)]
        #[non_exhaustive]
        pub struct StoreOptions {
            $(
                $(#[doc = $doc])+
                #[doc = concat!("\n\nDefault `", stringify!($default), "`"
                    $(, "; at least ", $least $(, " and at most ", $max)?)?, ".")]
                pub $field: $type,
            )+
            #[doc(hidden)]
            pub recovery_listener: RecoveryListener,
            #[doc(hidden)]
            pub lock_wait: Callback<LockWait>,
            #[doc(hidden)]
            pub leader_wait: Callback<LockWait>,
            pub(crate) named: Named,
            /// See [`StoreOptions::for_maintenance`].
            #[doc(hidden)]
            pub is_maintenance: bool,
            /// Whether a store that has only its log gets no queues, unless a setting or another
            /// process that shares it asks for them. A store that has queues keeps them up to date.
            #[doc(hidden)]
            pub keeps_log_alone: bool,
            /// Whether a backup opens its copy, whose new records it has checked.
            #[doc(hidden)]
            pub is_of_backup: bool,
            /// Whether recovery passes all damage in the durable part of the log that an intact
            /// record follows, whatever `damage_policy` is.
            #[doc(hidden)]
            pub accepts_old_damage: bool,
            /// The `keep_unconsumed_hours` that a release up to 0.6.0 has stored. A framework may
            /// have set it, so it applies only to results and broadcasts.
            #[doc(hidden)]
            pub keep_results_hours: u64,
            /// A store without queues saves its queue offsets after so many bytes. Tests lower it.
            #[doc(hidden)]
            pub save_offsets_every_bytes: u64,
            /// Whether the size of log files was set by name. Then 1 GiB is chosen, and not the
            /// default.
            #[doc(hidden)]
            pub segment_size_is_set: bool,
            /// Whether log files can have a size that is not a multiple of 4096, as a broker
            /// allows.
            #[doc(hidden)]
            pub any_segment_size: bool,
            pub(crate) origin: Option<Origin>,
        }

        impl Default for StoreOptions {
            fn default() -> Self {
                Self {
                    $($field: $default,)+
                    recovery_listener: RecoveryListener::default(),
                    lock_wait: Callback::default(),
                    leader_wait: Callback::default(),
                    named: Named::default(),
                    is_maintenance: false,
                    keeps_log_alone: false,
                    is_of_backup: false,
                    accepts_old_damage: false,
                    keep_results_hours: Self::UNNAMED_HOURS,
                    save_offsets_every_bytes: 16 << 20,
                    segment_size_is_set: false,
                    any_segment_size: false,
                    origin: None,
                }
            }
        }

        impl StoreOptions {
            /// The names that [`StoreOptions::set`] takes: cairnlog's, and RocketMQ's (empty if it
            /// has none).
            pub const NAMES: &'static [(&'static str, &'static str)] =
                &[$((stringify!($field), $rocketmq),)+];

            pub(crate) const LIMITED: &'static [Limited] = &[$($(Limited {
                name: stringify!($field),
                limits: $least..=[$($max,)? u64::MAX][0],
                get: |options| options.$field as u64,
                set: |options, value| options.$field = value as $type,
            },)?)+];

            #[doc(hidden)]
            #[must_use]
            pub fn table() -> Vec<OptionInfo> {
                let defaults = Self::shown_defaults();
                let values = [$(value::show(stringify!($field), &defaults.$field),)+];
                let texts: &[(&str, &[&str])] = &[$((stringify!($type), &[$($doc),+]),)+];
                let choices = [$(<$type as choices::Choices>::in_words(),)+];
                let rows = Self::NAMES.iter().zip(texts).zip(values).zip(choices);
                rows.map(|(((&(name, rocketmq), &(kind, lines)), default), choices)| {
                    let lines: Vec<_> = lines.iter().map(|line| line.trim()).collect();
                    let text = settings::with_setting_remark(name, &lines.join(" "));
                    let limits = Self::limits(name).unwrap_or(choices);
                    OptionInfo { name, rocketmq, kind, text, default, limits }
                })
                .collect()
            }

            fn assign(&mut self, name: &str, value: &str) -> Option<Parsed<()>> {
                $(
                    if name == stringify!($field) || (!$rocketmq.is_empty() && name == $rocketmq) {
                        let parse: fn(&str) -> Parsed<$type> = $parse;
                        return Some(parse(value).map(|parsed| {
                            self.$field = parsed;
                            self.named.add(stringify!($field));
                        }));
                    }
                )+
                None
            }
        }
    };
}

options! {
    /// Creates the store if there is none. With `false`, opening then fails with `STORE_NOT_FOUND`.
    ///
    /// A new store's directory has mode 0750, so the members of its group can read it. New files
    /// get owner, group and permissions from the directory around them, also if root creates them,
    /// but never write permission for others. Replaced files keep their own.
    ///
    /// Users outside owner and group cannot read a new store, also if its directory existed with
    /// mode 0755. `chmod -R o+rX` lets them. New files follow that, because they are open to others
    /// only if the file `checkpoint` is.
    create_if_missing: bool = true, "", value::switch;
    /// How long opening waits while the store is in use. Then it fails with `STORE_LOCKED`. With 0
    /// it does not wait.
    lock_timeout_ms: u64 = 0, "", value::ms;
    /// With `jobs`, the store and its consumers get the defaults of a job queue: it is shared, has
    /// small files, and deletes finished jobs. Later openings inherit it, until one names `none`.
    ///
    /// With `jobs`, `shared` and `retention_enable` are `true`, and `retention_rule` is `jobs`. A
    /// store with a `role` is not shared. Neither is one on a network file system, and opening logs
    /// a warning. An option that you name keeps your value. In Rust, use `StoreOptions::set` to
    /// name a value that is the default without the preset.
    ///
    /// Retention deletes up to 100 files each second, 10 ms apart. A log file has 16 MiB, or at
    /// least 4 times `max_message_size_bytes`, and a batch must fit into one. `reserve_ahead_bytes`
    /// is 1 MiB. A queue file has room for 30,000 messages or batches, and an index file has 25,000
    /// slots and 100,000 entries.
    ///
    /// Consumers get other defaults for `competing`, `max_per_poll` and `prefetch`, unless their
    /// mode is `broadcasting`.
    ///
    /// A store with the preset keeps its settings, also when it is not shared. If an existing store
    /// gets the preset, its files keep their sizes. To remove the preset while other processes have
    /// the store open, name `none` together with `shared`.
    preset: Preset = Preset::None, "", value::choice;
    /// Lets other processes write to the store and consume from it, too. Each of them must open it
    /// with this option, unless the store has the preset `jobs`.
    ///
    /// All processes must run on one machine, and a shared store cannot have a `role`. The store
    /// keeps the settings that concern all processes, and a process that names another value
    /// changes it for all. `docs/reference/shared-stores.md` has the rules for settings, failovers
    /// and forks.
    shared: bool = false, "", value::switch;
    /// The directories of the log, which take new files in turn, as long as their disk is not full.
    /// Without this option it is `commitlog` in the store's directory. Relative paths begin at the
    /// current directory of the process.
    ///
    /// Give these paths to every opening and every backup, and to the tool with `--conf`. If you
    /// move the directories, set their new paths. If a part of the log is not where the options
    /// say, opening fails and changes nothing.
    ///
    /// After "this directory of the log is missing", mount its disk. If its messages are lost for
    /// good, create the empty directory: the store then opens, if only the oldest files are
    /// missing. After "the options leave out this directory", add it here. After "this is a part of
    /// the store DIR", open DIR, not the directory of the log.
    commit_log_paths: Vec<PathBuf> = Vec::new(), "storePathCommitLog", value::paths;
    /// More directories with files of the log. The store reads these files, but never writes or
    /// deletes them.
    read_only_commit_log_paths: Vec<PathBuf> = Vec::new(),
        "readOnlyCommitLogStorePaths", value::paths;
    /// The size of a log file in a new store, a multiple of 4096 from 64 KiB to 1 GiB. With
    /// `max_total_bytes` below 8 GiB, the default is about an eighth of that, and at least 8 times
    /// `max_message_size_bytes`.
    ///
    /// A file system without sparse files, such as FAT, needs room for a whole log file. A log of
    /// very many small files can need more mappings than `vm.max_map_count` allows, which gives
    /// `OUT_OF_MEMORY`.
    segment_size_bytes: u64 = MAX_SEGMENT_SIZE_BYTES, "mappedFileSizeCommitLog", value::size;
    /// When an append returns: with `async`, when the message is in the page cache; with `sync`,
    /// when it is durable. RocketMQ's `ASYNC_FLUSH` and `SYNC_FLUSH` work, too.
    flush_mode: FlushMode = FlushMode::Async, "flushDiskType", value::flush_mode;
    /// How long an append waits for its sync. Then it fails with `FLUSH_TIMEOUT`, although the
    /// message is in the log and can still become durable.
    ///
    /// If no sync is running, an append runs the sync on its own thread. It then returns only when
    /// the system call does, which can be later.
    sync_flush_timeout_ms: u64 = 5000, "syncFlushTimeout", value::positive_ms, from 1;
    /// With async flush: how often the store checks if there is enough to sync.
    flush_interval_ms: u64 = 500, "flushIntervalCommitLog", value::positive_ms, from 1;
    /// With async flush: how many new pages of 4096 bytes are enough for a sync.
    flush_least_pages: u64 = 4, "flushCommitLogLeastPages", value::size;
    /// With async flush: after this time the store syncs even a single message.
    flush_thorough_interval_ms: u64 = 10_000, "flushCommitLogThoroughInterval", value::ms;
    /// Keeps `flush_interval_ms` even if appends ask for a sync. `flush` and `wait_durable` never
    /// wait for it.
    flush_timed: bool = true, "flushCommitLogTimed", value::switch;
    /// Without `flush_timed`, each append asks for a sync. With it, this has no effect.
    wake_flush_when_append: bool = false, "wakeFlushWhenPutMessage", value::switch;
    /// Appends first go to locked private buffers. With async flush, a crash of the process then
    /// loses the messages that are not yet copied to the page cache.
    transient_store_pool_enable: bool = false, "transientStorePoolEnable", value::switch;
    /// The number of these buffers, with `fast_fail_if_no_buffer` at least 2. Each is as large as a
    /// log file. The store locks them in memory as they fill: with the defaults up to 5 GiB.
    transient_store_pool_size: usize = 5, "transientStorePoolSize", value::small, from 1 to 64;
    /// If no buffer is free, an append fails with `POOL_EXHAUSTED`. With `false` it writes to the
    /// mapped file.
    fast_fail_if_no_buffer: bool = false, "fastFailIfNoBufferInStorePool", value::switch;
    /// How often the store copies messages from the buffers to the page cache.
    commit_interval_ms: u64 = 200, "commitIntervalCommitLog", value::positive_ms, from 1;
    /// How many new pages of 4096 bytes are enough to copy them to the page cache.
    commit_least_pages: u64 = 4, "commitCommitLogLeastPages", value::size;
    /// After this time the store copies even a single message to the page cache.
    commit_thorough_interval_ms: u64 = 200, "commitCommitLogThoroughInterval", value::ms;
    /// Each append wakes the thread that copies messages to the page cache.
    wake_commit_when_append: bool = true, "wakeCommitWhenPutMessage", value::switch;
    /// The size of the largest body. Header, topic and properties may add 64 KiB. The message must
    /// also fit into a log file.
    max_message_size_bytes: u32 = 4 * 1024 * 1024, "maxMessageSize", value::small, from 1;
    /// How threads wait for each other: busy (`spin`), asleep (`mutex`), or first busy and then
    /// asleep (`adaptive`). RocketMQ's switches `useReentrantLockWhenPutMessage` and `useABSLock`
    /// set it, too.
    append_lock: AppendLockKind = AppendLockKind::Mutex, "", value::choice;
    /// If one append blocks the others for longer than this, new appends fail with
    /// `PAGE_CACHE_BUSY`.
    page_cache_busy_timeout_ms: u64 = 1000, "osPageCacheBusyTimeOutMills", value::ms;
    /// Prepares each new log file as a whole and locks it in memory, until six seconds after it is
    /// full. The disk must have room for such a reserve.
    warm_mapped_file_enable: bool = false, "warmMapedFileEnable", value::switch;
    /// How much disk space the store reserves for the next messages, so that appends do not wait.
    /// It prepares up to this much memory, too. As a log file fills, the store reserves up to four
    /// times as much. While it gets more than 64 MiB each second, it may reserve the rest of the
    /// file and the next one.
    ///
    /// Unless you set this option, the reserve begins at 256 KiB after each opening, and grows to
    /// four times what the store has appended since. With the retention rule `jobs` or with warm
    /// files, it has its full size at once.
    ///
    /// The reserve counts as free space. It takes the disk over none of the three ratios of
    /// retention, and the store gives it back within a second if other files do.
    ///
    /// Closing the store frees the space. With the retention rule `jobs`, the reserve can grow to
    /// 16 MiB in any case, and up to that much stays. So workers can finish their jobs on a disk
    /// that has filled in the meantime.
    reserve_ahead_bytes: u64 = 32 * 1024 * 1024,
        "", value::positive, from 1_048_576 to 1_073_741_824;
    /// Installs a handler for `SIGBUS`, so that a call fails, and the process lives, if another
    /// program shortens a log file. The handler stays, and passes on all other signals. Set this to
    /// `false` to keep your own handler.
    ///
    /// The protection ends if your program replaces the handler without calling it. The threads of
    /// a store block your program's signals, and its connections raise no `SIGPIPE`.
    sigbus_guard_enable: bool = true, "", value::switch;
    /// Adds a CRC of the whole record, in the property `__CRC32#`. Without it, only the body has a
    /// CRC. RocketMQ shows this property to its consumers.
    append_record_crc: bool = true, "enabledAppendPropCRC", value::switch;
    /// Marks the records of `append_batch`, so that a power failure leaves all of a batch or none.
    /// After a crash of the process, this is so in any case. A master always marks its batches, so
    /// that a slave has none in part.
    ///
    /// The mark is in the field `prepared_transaction_offset`, which must be 0 in a batch. This
    /// version reads it as 0. RocketMQ and earlier versions ignore the mark, but show it there.
    append_batch_mark: bool = true, "", value::switch;
    /// Verifies the CRCs of the records that recovery reads.
    check_crc_on_recover: bool = true, "checkCRCOnRecover", value::switch;
    /// Verifies the CRC of each message that the store returns. `read_at` verifies it in any case.
    check_crc_on_read: bool = true, "", value::switch;
    /// How many microseconds a scan spins before it sleeps, while it waits for another process. It
    /// then gets a message sooner, and keeps a processor busy.
    ///
    /// A scan that polls or spins needs no system call, except to look at the log files once a
    /// second, and sees a new message within microseconds. One that sleeps gets it within 0.2 ms,
    /// on macOS or from a RocketMQ broker within 50 ms. The tail of a queue reads the queue's file,
    /// which gets a message within 20 ms.
    reader_spin_us: usize = 0, "", value::count, from 0 to 60_000_000;
    /// Lets a tail fail with `OFFSET_OUT_OF_RANGE` if messages that it has not returned are gone,
    /// or if it begins after the end of its queue. With `false` it continues with the oldest one
    /// that is left, or begins at the end of a queue that is not empty.
    ///
    /// With queues, only the tail's own messages count, and not those that have moved to the end of
    /// their queue. Without queues, each removed message counts. A tail that begins at 0 always
    /// opens.
    ///
    /// With `false`, the tail of a topic logs a warning if it may have missed messages. It still
    /// does not open at an offset after which the queues show removed messages of its topic.
    strict_tail: bool = true, "", value::switch;
    /// How opening treats a damaged record that has good records after it. `refuse` leaves it to
    /// the read that meets it, if the log is known to be durable beyond it. Otherwise it fails with
    /// `CORRUPTION` and changes nothing. `truncate` ends the log at the first damage that opening
    /// meets, or before its marked batch, and keeps the removed bytes in `lost+found/`.
    damage_policy: DamagePolicy = DamagePolicy::Refuse, "", value::choice;
    /// Keeps queues; without them there are no reads by queue, groups, delays, transactions or
    /// search by key.
    consume_queue_enable: bool = true, "", value::switch;
    /// The size of a queue file, rounded up to a multiple of 20. Existing queues keep theirs.
    consume_queue_file_size_bytes: u64 = 6_000_000,
        "mappedFileSizeConsumeQueue", value::size, from 20 to 1_073_741_824;
    /// The size of a file of a queue with inner batches, rounded up to a multiple of 46. Existing
    /// queues keep theirs.
    batch_consume_queue_file_size_bytes: u64 = 13_800_000,
        "mapperFileSizeBatchConsumeQueue", value::size, from 46 to 1_073_741_824;
    /// How many queue files the store keeps open at most. All stores and readers of a process
    /// together keep up to half of its descriptors (`ulimit -n`).
    ///
    /// If calls fail with `TOO_MANY_OPEN_FILES`, raise that limit or lower this option.
    max_open_queue_files: usize = 512, "", value::small, from 1;
    /// How often the store syncs the queues and records in `checkpoint` how far they are durable.
    /// Crash recovery resumes there.
    flush_consume_queue_interval_ms: u64 = 1000,
        "flushIntervalConsumeQueue", value::positive_ms, from 1;
    /// Keeps the index, which finds messages by key.
    message_index_enable: bool = true, "messageIndexEnable", value::switch;
    /// Hash slots of a new index file, from 1 to 2147483647. Existing files keep theirs.
    max_hash_slot_num: u32 = 5_000_000, "maxHashSlotNum", value::small;
    /// Entries of a new index file, from 2 to 2147483647. One of them stays unused. Existing files
    /// keep theirs.
    max_index_num: u32 = 20_000_000, "maxIndexNum", value::small;
    /// How soon the store writes the positions of groups, and new topics, to their files.
    flush_consumer_offset_interval_ms: u64 = 5000,
        "flushConsumerOffsetInterval", value::positive_ms, from 1;
    /// Lets tails return messages before they are durable, so that they ask for no sync. With sync
    /// flush, consumers and reads get them, too. A reader needs it in its own options. In this
    /// name, "uncommitted" means "not yet durable".
    read_uncommitted: bool = false, "readUnCommitted", value::switch;
    /// The delay of each level, as numbers with `s`, `m`, `h` or `d`. The first is level 1. A
    /// change does not affect scheduled messages.
    ///
    /// For another delay, add it at the end: with `1d` after the default list, level 19 means one
    /// day. Pass the same list at each opening. Do not change levels 3 to 18, because they are the
    /// default backoff.
    message_delay_level: String = DEFAULT_DELAY_LEVELS.to_owned(),
        "messageDelayLevel", value::text;
    /// Deduplication window: how long a unique key blocks duplicates in a topic.
    dedup_window_ms: u64 = 3_600_000, "", value::ms;
    /// Delivers delayed messages when they are due. With `false` they wait until a program opens
    /// the store with `true`.
    ///
    /// After a restart of the machine, the store cannot know how long it was off. It then delivers
    /// by the clock, even by a wrong one. But a message with a delay level waits at most its delay,
    /// counted from when the store opens.
    schedule_enable: bool = true, "", value::switch;
    /// How soon the store records for a broker which messages with a delay level it has delivered.
    flush_delay_offset_interval_ms: u64 = 10_000,
        "flushDelayOffsetInterval", value::positive_ms, from 1;
    /// The age at which the store first asks the transaction checker about an open transaction.
    transaction_timeout_ms: u64 = 6000, "transactionTimeOut", value::positive_ms, from 1;
    /// How many checks one transaction gets, by default without a limit. After the last one, the
    /// store moves its message to the topic `TRANS_CHECK_MAX_TIME_TOPIC`.
    ///
    /// To count a check, the store appends the message again. Without a limit it does so only 15
    /// times, and after a restart the count continues from at most 15.
    transaction_check_max: u32 = u32::MAX, "transactionCheckMax", value::small, from 1;
    /// The time between two checks of one transaction.
    transaction_check_interval_ms: u64 = 30_000,
        "transactionCheckInterval", value::positive_ms, from 1;
    /// Deletes old log files while the store is open, and refuses appends when the disk is too
    /// full.
    ///
    /// Scheduled messages, unique keys and open transactions are appended again before their file
    /// is deleted, if they fill at most half of it, or of it and the next files that are due. So
    /// the log has at most twice their size more than the rules allow, plus one file. A warning
    /// says why a file stays. If `file_reserved_time_hours` applies, older transactions
    /// are deleted, each with a warning.
    ///
    /// A group skips deleted messages, and the store logs their number. In `group_progress`,
    /// `committed` is then below `min_offset`. A message that your program holds keeps its deleted
    /// file, and the disk space, until you drop it.
    retention_enable: bool = false, "", value::switch;
    /// `age` deletes log files by their age and by the size of the log. `jobs` deletes them when
    /// their jobs are finished: no age, size or full disk deletes an unfinished job.
    ///
    /// With `jobs`, the store appends a copy of an old unfinished job, so that it can delete the
    /// job's log file. `docs/reference/retention.md` has the rules for these moves, and for the
    /// disk space that they need.
    retention_rule: RetentionRule = RetentionRule::Age, "", value::choice;
    /// With the rule `jobs`: how long the store keeps the messages that wait for a group, by
    /// default without a limit for jobs.
    ///
    /// A job also goes when its TTL has passed. `docs/reference/retention.md` says how long results
    /// and broadcasts stay unless you name this option.
    keep_unconsumed_hours: u64 = StoreOptions::UNNAMED_HOURS,
        "", value::hours, from 0 to 8_760_000;
    /// With the rule `jobs`: how long the store keeps a dead letter that is not retried or deleted.
    ///
    /// If only `when_full` has chosen that rule, it stays unless you name this option. Otherwise it
    /// stays for 720 hours by default.
    keep_dead_letters_hours: u64 = StoreOptions::UNNAMED_HOURS,
        "", value::hours, from 0 to 8_760_000;
    /// The age at which a log file expires, by default only with `retention_enable` and without a
    /// size. Its newest message counts, so a copy of the store does not become younger.
    ///
    /// Unless you name it, the age is 72 hours with `retention_enable`, the rule `age` and no
    /// `max_total_bytes`. With all other options, no age applies.
    ///
    /// Files can be deleted too early if the store was closed with a clock that was behind, and the
    /// machine was started again before the clock was right.
    file_reserved_time_hours: u64 = StoreOptions::UNNAMED_HOURS,
        "fileReservedTime", value::hours, from 0 to 8_760_000;
    /// The hours of the day, in local time, in which the store deletes files that are old enough: 0
    /// to 23, separated by `;`. Empty means never.
    ///
    /// In containers, local time is mostly UTC.
    delete_when: String = "04".to_owned(), "deleteWhen", value::text;
    /// The log's size limit, or 0 for none. It needs `retention_enable` or `when_full`. Above it
    /// the oldest files are deleted at any hour, but never the newest. With the rule `jobs`, the
    /// store only logs a warning, unless `when_full` is `refuse`.
    ///
    /// On the disk, the log can take two log files more than this: the rest of the newest one, and
    /// the next one. Queues and index come on top. Opening warns if the limit cannot hold, because
    /// retention is off or a log file has more than half of it.
    ///
    /// In a new store, a file of the index has about an eighth of the limit, and one of a queue a
    /// hundredth, unless you name their sizes. An existing store keeps the size of its queues. If
    /// its index takes more than the limit, opening builds it again in smaller files. An open store
    /// continues with such files until retention deletes the large one.
    max_total_bytes: u64 = 0, "", value::size;
    /// What happens at `max_total_bytes`. With `delete`, retention follows its rule. With `refuse`,
    /// appends fail with `DISK_USAGE_HIGH` until workers and followers have caught up.
    ///
    /// With `refuse`, `retention_enable` is `true` unless you name it, `retention_rule` is `jobs`,
    /// and `clean_resource_interval_ms` is 1 second by default. So no size or age deletes an
    /// unfinished job.
    ///
    /// Unless you name the preset or `retention_rule=jobs`, finished messages stay until their room
    /// is needed. That is two log files before the limit, but at least an eighth and at most a
    /// quarter of it. On a disk, it is 5% or at most 1 GiB before appends would fail. An append
    /// that reaches the limit sooner waits for retention, up to `page_cache_busy_timeout_ms`.
    ///
    /// The log can always have two files. Dead letters count towards the limit. Retries and appends
    /// that finish jobs are not refused. Each retry is a copy, so while many jobs fail quickly, the
    /// log can take several times the limit. An orderly group makes no such copies.
    ///
    /// A store without queues has no jobs. With `refuse`, it deletes files only if you also set
    /// `retention_enable`: those that all its named scans have committed, and none while it has no
    /// name. This also works in the small library.
    when_full: WhenFull = WhenFull::Delete, "", value::choice;
    /// How many files the store deletes at most each time.
    delete_file_batch_max: u64 = 10, "deleteFileBatchMax", value::positive, from 1;
    /// The delay between two deletions.
    delete_commit_log_files_interval_ms: u64 = 100, "deleteCommitLogFilesInterval", value::ms;
    /// How often the store measures the disk and deletes files. It also does so when a log file
    /// begins and when it closes, unless this is more than 10 seconds.
    ///
    /// In these extra passes, neither `delete_file_batch_max` nor a delay holds back the files
    /// beyond `max_total_bytes`, but a file stays that a slave has not copied. Closing waits for
    /// its pass, which a slave leaves out.
    clean_resource_interval_ms: u64 = 10_000, "cleanResourceInterval", value::positive_ms, from 1;
    /// Lets a full disk delete log files of any age. Without it, appends fail there, and young
    /// files stay.
    clean_file_forcibly_enable: bool = false, "cleanFileForciblyEnable", value::switch;
    /// If the disk is fuller than this, expired files are deleted at any hour.
    disk_max_used_space_ratio: u32 = 75, "diskMaxUsedSpaceRatio", value::percent, from 10 to 95;
    /// With `clean_file_forcibly_enable`: if the disk is fuller than this, the oldest files are
    /// deleted at any age, if this can bring it below the limit.
    disk_space_clean_forcibly_ratio: u32 = 85,
        "diskSpaceCleanForciblyRatio", value::percent, from 30 to 85;
    /// If the disk is fuller than this, appends and new transactions fail with `DISK_USAGE_HIGH`.
    /// Open transactions can still end. With the rule `jobs`, appends work while 1 GiB is free.
    ///
    /// The rest of the disk is for finishing jobs. Retries, dead letters, due jobs, cancellations,
    /// purges, unchanged series and retention use it. So does an append with the property
    /// `CAIRN_FINISHES`, with any value. The store does not keep this property.
    ///
    /// If the disk has no room for the retry of a listener's job, or for the dead letter of a
    /// poison message, the job is ready again after its `retry_delays` or 10 seconds. This is no
    /// attempt. Other jobs pass it, except in an orderly queue.
    disk_space_warning_ratio: u32 = 90,
        "diskSpaceWarningLevelRatio", value::percent, from 35 to 90;
    /// The address in the field "store host" of each record, and so in its message id, or
    /// `0.0.0.0:0` to draw one at each opening.
    ///
    /// A drawn address is a random one of 127.0.0.0/8, with the port 10911. Each failover draws
    /// one, too. So if the log loses its end, new messages do not get the ids of lost ones. Two
    /// draws are equal with a chance of 1 in 16 million. A named address is never changed.
    store_host: SocketAddr = crate::types::offset::host::UNNAMED_HOST,
        "", value::address;
    /// Copies the log to other machines or from one. Without a role, the other options for
    /// replication have no effect, even if a `broker.conf` sets them.
    ///
    /// A `sync_master` counts a slave that lags by at most 256 MiB. `docs/replication.md` has the
    /// rules for masters and slaves.
    role: Role = Role::None, "", value::choice;
    /// For a slave: host and port on which its master sends the log, as in `10.0.0.1:10912`.
    /// Without this option, the slave asks its master on `master_address`.
    ha_master_address: String = String::new(), "haMasterAddress", value::text;
    /// For a slave: host and port on which its master answers about topics and groups, as in
    /// `10.0.0.1:10911`. Without this option it is the port before that of `ha_master_address`.
    master_address: String = String::new(), "", value::text;
    /// For a master: the IP address on which it listens for slaves. They need no password, so let
    /// only your own machines reach it.
    ha_listen_address: String = "127.0.0.1".to_owned(), "", value::text;
    /// For a master: the port on which it sends its log. On the port before, it answers about
    /// topics and groups. 0 stands for 10912.
    ha_listen_port: u32 = 10912, "haListenPort", value::port, from 0 to 65_535;
    /// For a master: the IP addresses that may connect, separated by commas. `readers` admits only
    /// the users of this machine who may read the store, from 127.0.0.1.
    replication_peers: String = limits::READERS.to_owned(), "", value::text;
    /// For a master: host and port of a slave broker that serves the store to RocketMQ's consumers,
    /// as in `127.0.0.1:10921`. The store tells it of new topics, and takes back failed messages.
    ///
    /// Without this option, the slave serves only the topics that it had at first, a failed message
    /// blocks its group, and you must repeat `cairnlog stock-slave` after each start of the slave.
    /// With it, the store sends topics and offsets every 2 seconds, and consumers get the messages
    /// of a new topic within a minute. The store only moves an offset forward there, and only while
    /// its group has no consumer at the slave.
    ///
    /// A consumer sends a failed message to the store, which appends a retry or a dead letter. Each
    /// time, RocketMQ's client logs that the slave did not accept the message. For this, the store
    /// registers at the slave's name server, with the name of the slave and `-retries`. The
    /// machines of the consumers must be in `replication_peers`.
    stock_slave_address: String = String::new(), "", value::text;
    /// For a `sync_master`: how many machines must have a message before its append returns, with
    /// this one.
    in_sync_replicas: u32 = 2, "inSyncReplicas", value::small, from 1 to 16;
    /// For a `sync_master`: how long an append waits for slaves and for its own sync. Then it fails
    /// with `REPLICA_TIMEOUT` or `FLUSH_TIMEOUT`, although the message is in the log.
    replica_timeout_ms: u64 = 3000, "slaveTimeout", value::positive_ms, from 1;
    /// For a cluster: how long a call waits for a broker that is down, busy or silent.
    ///
    /// For this long, a request that a broker has certainly not carried out is sent again. A
    /// message without a key and a queue id goes to another master meanwhile. An append that a
    /// broker may have stored is never sent twice.
    cluster_timeout_ms: u64 = 10_000, "", value::positive_ms, from 100 to 3_600_000;
    /// For a cluster: how soon the jobs of a dead worker are redelivered. A living worker renews
    /// this time for its jobs.
    ///
    /// Workers wait through a restart of a broker, a paused group and a deleted topic, and log a
    /// warning. If a retry cannot be stored, the call fails, and the consumer tries again until the
    /// lease ends.
    ///
    /// A retry, a dead letter, a run of a series or a transaction counts as stored when the master
    /// has it, also if its slave is late. While a synchronous slave is away, its master takes each
    /// poll and each acknowledgement slowly, so leases can end and jobs can run again.
    cluster_lease_ms: u64 = 30_000, "", value::positive_ms, from 2000 to 3_600_000;
    /// For a cluster: the name of the programs that answer for each other's transactions.
    /// Transactions need one.
    producer_group: String = String::new(), "", value::text;
    /// For a cluster: the name of the user. If it is empty, `ROCKETMQ_ACCESS_KEY` in the
    /// environment counts.
    access_key: String = String::new(), "", value::text;
    /// For a cluster: the password of the user. If it is empty, `ROCKETMQ_SECRET_KEY` in the
    /// environment counts.
    secret_key: Secret = Secret::default(), "", |text| Ok(text.into());
}

impl StoreOptions {
    /// These options with a change. Another crate cannot write that as a struct literal.
    #[doc(hidden)]
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// The producer group that requests to a cluster name.
    #[doc(hidden)]
    pub fn producer_group_or_default(&self) -> &str {
        if self.producer_group.is_empty() { "cairnlog" } else { &self.producer_group }
    }

    /// Calls `listen` with the progress of opening: at most ten times a second, and at the end of
    /// each [`RecoveryPhase`](crate::RecoveryPhase). Replaces an earlier listener.
    ///
    /// The thread that opens the store makes the calls. Opening continues when `listen` returns. If
    /// it panics, opening continues without it.
    ///
    /// ```
    /// use cairnlog_log::StoreOptions;
    ///
    /// let mut options = StoreOptions::default();
    /// options.on_recovery_progress(|progress| {
    ///     let done = progress.bytes_done;
    ///     let total = progress.bytes_total;
    ///     println!("{}: {done} of {total} bytes", progress.phase.name());
    /// });
    /// ```
    pub fn on_recovery_progress(
        &mut self,
        listen: impl Fn(RecoveryProgress) + Send + Sync + 'static,
    ) {
        self.recovery_listener = RecoveryListener::new(listen);
    }

    /// Lets a program end the wait of `lock_timeout_ms`, for example after Ctrl-C. Replaces an
    /// earlier function.
    ///
    /// While opening waits, it calls `goes_on` many times a second, on its own thread. After
    /// `false` or a panic, it fails at once with [`Status::StoreLocked`].
    ///
    /// ```
    /// use std::sync::atomic::{AtomicBool, Ordering};
    /// use cairnlog_log::StoreOptions;
    ///
    /// static STOPPED: AtomicBool = AtomicBool::new(false);
    ///
    /// let mut options = StoreOptions::default();
    /// options.lock_timeout_ms = 30_000;
    /// options.wait_for_lock_while(|| !STOPPED.load(Ordering::Relaxed));
    /// ```
    pub fn wait_for_lock_while(&mut self, goes_on: impl Fn() -> bool + Send + Sync + 'static) {
        self.lock_wait = Callback(Some(Arc::new(goes_on)));
    }

    /// Sets an option by its name, cairnlog's or RocketMQ's, from text.
    ///
    /// - Sizes and counts are decimal numbers. They can end in `K`, `M`, `G` or `T`, also written
    ///   as `MB` or `MiB`. These are powers of 1024.
    /// - Times are numbers in the unit that the option's name ends with. They can have another one:
    ///   `ms`, `s`, `min`, `h` or `d`.
    /// - Switches are `true` or `false`.
    /// - Modes have the names of [`FlushMode`], [`AppendLockKind`], [`DamagePolicy`], [`Preset`],
    ///   [`RetentionRule`], [`WhenFull`] and [`Role`]. RocketMQ's `ASYNC_FLUSH` and `SYNC_FLUSH`
    ///   work, too.
    /// - Several paths are separated by commas.
    ///
    /// Units, switches and modes can be in any case. Only a time cannot have the unit `M`, which
    /// could mean months.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: there is no such option, or it cannot have this value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let value = value.trim();
        let set = match name {
            _ if LOCK_SWITCHES.contains(&name) => Some(self.set_lock(name, value)),
            _ => self.assign(name, value),
        };
        match set {
            Some(Ok(())) => {
                self.segment_size_is_set |=
                    matches!(name, "segment_size_bytes" | "mappedFileSizeCommitLog");
                Ok(())
            }
            Some(Err(expected)) => Err(Error::new(
                Status::InvalidArgument,
                format!("option {name} cannot have this value"),
            )
            .expected(expected, format!("{value:?}"))),
            None => {
                let near = nearest_name(name).filter(|near| *near != name);
                let advice = near.map(|near| format!("; do you mean {near}?"));
                let what = format!("there is no option {name}{}", advice.unwrap_or_default());
                Err(Error::new(Status::InvalidArgument, what))
            }
        }
    }

    /// The limits of an option with a number, in words.
    fn limits(name: &str) -> Option<String> {
        let limited = Self::LIMITED.iter().find(|limited| limited.name == name)?;
        Some(limited.text(|number| value::show(name, &number)))
    }

    /// Whether [`StoreOptions::set`] accepts a name.
    #[doc(hidden)]
    pub fn is_name(name: &str) -> bool {
        LOCK_SWITCHES.contains(&name)
            || Self::NAMES.iter().any(|(ours, theirs)| *ours == name || *theirs == name)
    }

    /// Sets `append_lock` from one of the two switches that RocketMQ has for it.
    fn set_lock(&mut self, name: &str, value: &str) -> Parsed<()> {
        match (name, value::switch(value)?) {
            ("useABSLock", true) => self.append_lock = AppendLockKind::Adaptive,
            ("useABSLock", false) => {}
            (_, true) => self.append_lock = AppendLockKind::Mutex,
            (_, false) => self.append_lock = AppendLockKind::Spin,
        }
        Ok(())
    }

    /// Whether reading verifies the CRC of messages.
    #[doc(hidden)]
    pub fn crc_check_on_read(&self) -> CrcCheck {
        if self.check_crc_on_read { CrcCheck::Verify } else { CrcCheck::Skip }
    }

    /// Whether consumers and tails get a message only when it is durable.
    #[doc(hidden)]
    pub fn reads_only_durable(&self) -> bool {
        self.flush_mode == FlushMode::Sync && !self.read_uncommitted
    }

    /// The size of a new consume queue file, rounded up to whole units.
    #[doc(hidden)]
    pub fn consume_queue_file_bytes(&self) -> u64 {
        self.consume_queue_file_size_bytes.next_multiple_of(UNIT_BYTES)
    }

    /// The size of a new file of a batch consume queue, rounded up to whole units.
    #[doc(hidden)]
    pub fn batch_consume_queue_file_bytes(&self) -> u64 {
        self.batch_consume_queue_file_size_bytes.next_multiple_of(BATCH_UNIT_BYTES)
    }

    /// The delays of `message_delay_level`. The first is that of level 1.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the option cannot have this value.
    pub fn delays(&self) -> Result<Vec<Duration>> {
        let levels = DelayLevels::parse(&self.message_delay_level).map_err(|error| {
            let what = format!("option message_delay_level cannot have this value: {error}");
            Error::new(Status::InvalidArgument, what)
        })?;
        Ok(levels.0)
    }

    /// How many slaves must have a message before a store with this role acknowledges it.
    #[doc(hidden)]
    pub fn needed_slaves(&self, role: Role) -> usize {
        if role == Role::SyncMaster { self.in_sync_replicas as usize - 1 } else { 0 }
    }
}

/// RocketMQ's two switches that together choose an [`AppendLockKind`].
const LOCK_SWITCHES: [&str; 2] = ["useReentrantLockWhenPutMessage", "useABSLock"];
