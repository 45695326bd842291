//! Decides for each option of the store what a broker gets: a setting, a warning, or nothing.
//!
//! A new option needs an entry in [`DECISIONS`]. A test fails until it has one.

use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use cairnlog::{
    AppendLockKind, DamagePolicy, FlushMode, MAX_SEGMENT_SIZE_BYTES, Preset, RetentionRule, Role,
    StoreOptions,
};

use self::Decision::{Code, Irrelevant, Retention, Same, With};
use super::plan::Plan;
use super::survey::Survey;
use crate::broker;
use crate::failure::Failure;

/// What a record can have besides its body.
const RECORD_OVERHEAD_BYTES: u64 = 64 * 1024;
/// Room for the properties that a broker adds when it appends a waiting message again.
const ADDED_BY_BROKER_BYTES: u64 = 4096;
/// The largest request or answer of RocketMQ, unless a system property of Java says otherwise.
const MAX_FRAME_BYTES: u64 = 16 << 20;
/// A broker has no setting for "for ever".
const TEN_YEARS_HOURS: u64 = 87_600;
/// The settings that a broker reads with 64 bits. It ignores other numbers above `i32::MAX`.
const LONG_NUMBERS: [&str; 4] = [
    "flushDelayOffsetInterval",
    "osPageCacheBusyTimeOutMills",
    "transactionCheckInterval",
    "transactionTimeOut",
];

enum Decision {
    /// The broker has this option with the same default. It gets any other value.
    Same(fn(&StoreOptions) -> String),
    /// Like `Same`, but only if the store has retention with the rule `age`, as a broker has.
    Retention(fn(&StoreOptions) -> String),
    /// A function writes settings or warnings.
    Code(fn(&mut Plan, &Facts<'_>)),
    /// The code for the named option, or for `--address`, also decides this one.
    With(#[cfg_attr(not(test), expect(dead_code, reason = "a test checks it"))] &'static str),
    /// The option does not concern a broker, for this reason.
    Irrelevant(
        #[cfg_attr(not(test), expect(dead_code, reason = "it is for readers"))] &'static str,
    ),
}

/// The entry of an option whose value has the same text for a broker.
macro_rules! plain {
    ($Kind:ident, $option:ident) => {
        (stringify!($option), $Kind(|options| options.$option.to_string()))
    };
}

const ADDRESS: &str = "--address";
const OF_OPENING: &str = "it says how a program opens the store";
const OF_PROCESS: &str = "it tunes cairnlog's own process, and changes no message";
const OF_CLIENT: &str = "it is for a program that uses the broker";
const OF_SLAVE: &str = "the broker is a master";

/// The decision for each option, in the order of their table.
const DECISIONS: &[(&str, Decision)] = &[
    ("create_if_missing", Irrelevant(OF_OPENING)),
    ("lock_timeout_ms", Irrelevant(OF_OPENING)),
    ("preset", Code(preset)),
    ("shared", Irrelevant(OF_OPENING)),
    ("commit_log_paths", Code(log_directories)),
    ("read_only_commit_log_paths", With("commit_log_paths")),
    ("segment_size_bytes", Code(log_file_size)),
    ("flush_mode", Same(flush_mode)),
    plain!(Same, sync_flush_timeout_ms),
    plain!(Same, flush_interval_ms),
    plain!(Same, flush_least_pages),
    plain!(Same, flush_thorough_interval_ms),
    plain!(Same, flush_timed),
    plain!(Same, wake_flush_when_append),
    plain!(Same, transient_store_pool_enable),
    plain!(Same, transient_store_pool_size),
    plain!(Same, fast_fail_if_no_buffer),
    plain!(Same, commit_interval_ms),
    plain!(Same, commit_least_pages),
    plain!(Same, commit_thorough_interval_ms),
    plain!(Same, wake_commit_when_append),
    ("max_message_size_bytes", Code(message_size)),
    ("append_lock", Code(append_lock)),
    plain!(Same, page_cache_busy_timeout_ms),
    plain!(Same, warm_mapped_file_enable),
    ("reserve_ahead_bytes", Irrelevant(OF_PROCESS)),
    ("sigbus_guard_enable", Irrelevant(OF_PROCESS)),
    ("append_record_crc", Code(record_crc)),
    ("append_batch_mark", Irrelevant("RocketMQ has no atomic batches, and ignores the mark")),
    plain!(Same, check_crc_on_recover),
    ("check_crc_on_read", Irrelevant("RocketMQ's consumers verify the CRC themselves")),
    ("reader_spin_us", Irrelevant("it concerns only the process that reads")),
    ("strict_tail", Irrelevant("it concerns only the process that reads")),
    ("damage_policy", Code(damage_policy)),
    ("consume_queue_enable", Irrelevant("the command refuses a store without queues")),
    ("consume_queue_file_size_bytes", Code(queue_file_sizes)),
    ("batch_consume_queue_file_size_bytes", With("consume_queue_file_size_bytes")),
    ("max_open_queue_files", Irrelevant(OF_PROCESS)),
    plain!(Same, flush_consume_queue_interval_ms),
    plain!(Same, message_index_enable),
    ("max_hash_slot_num", Code(index_sizes)),
    ("max_index_num", With("max_hash_slot_num")),
    plain!(Same, flush_consumer_offset_interval_ms),
    plain!(Same, read_uncommitted),
    ("message_delay_level", Code(delay_levels)),
    ("dedup_window_ms", Code(unique_keys)),
    ("schedule_enable", Code(schedule)),
    plain!(Same, flush_delay_offset_interval_ms),
    plain!(Same, transaction_timeout_ms),
    ("transaction_check_max", Code(transaction_checks)),
    plain!(Same, transaction_check_interval_ms),
    ("retention_enable", Code(retention)),
    ("retention_rule", With("retention_enable")),
    ("when_full", With("retention_enable")),
    ("keep_unconsumed_hours", With("retention_enable")),
    ("keep_dead_letters_hours", With("retention_enable")),
    ("file_reserved_time_hours", With("retention_enable")),
    ("delete_when", Retention(delete_when)),
    ("max_total_bytes", With("retention_enable")),
    plain!(Retention, delete_file_batch_max),
    plain!(Retention, delete_commit_log_files_interval_ms),
    plain!(Retention, clean_resource_interval_ms),
    ("clean_file_forcibly_enable", With("retention_enable")),
    plain!(Retention, disk_max_used_space_ratio),
    plain!(Retention, disk_space_clean_forcibly_ratio),
    plain!(Retention, disk_space_warning_ratio),
    ("store_host", With(ADDRESS)),
    ("role", Code(role)),
    ("ha_master_address", Irrelevant(OF_SLAVE)),
    ("master_address", Irrelevant(OF_SLAVE)),
    ("ha_listen_address", With("role")),
    ("ha_listen_port", With(ADDRESS)),
    ("replication_peers", With("role")),
    ("stock_slave_address", With("role")),
    ("in_sync_replicas", With("role")),
    ("replica_timeout_ms", With("role")),
    ("cluster_timeout_ms", Irrelevant(OF_CLIENT)),
    ("cluster_lease_ms", Irrelevant(OF_CLIENT)),
    ("producer_group", Irrelevant(OF_CLIENT)),
    ("access_key", Irrelevant(OF_CLIENT)),
    ("secret_key", Irrelevant(OF_CLIENT)),
];

/// The directories of the log, as a broker gets them.
pub(super) struct Paths {
    log: Vec<String>,
    read_only: Vec<String>,
    /// Whether these and the store's directory are ASCII.
    pub(super) are_ascii: bool,
}

impl Paths {
    /// Fails if a broker cannot use one of the directories.
    pub(super) fn new(root: &str, options: &StoreOptions) -> Result<Self, Failure> {
        let texts = |paths: &[PathBuf]| {
            paths.iter().map(|path| broker::path_text(path)).collect::<Result<Vec<_>, _>>()
        };
        let mut log = texts(&options.commit_log_paths)?;
        if log.is_empty() {
            log.push(format!("{root}/commitlog"));
        }
        let read_only = texts(&options.read_only_commit_log_paths)?;
        let are_ascii = root.is_ascii() && log.iter().chain(&read_only).all(|it| it.is_ascii());
        Ok(Self { log, read_only, are_ascii })
    }
}

/// What the decisions depend on.
struct Facts<'a> {
    options: &'a StoreOptions,
    defaults: &'a StoreOptions,
    paths: &'a Paths,
    survey: &'a Survey,
}

pub(super) fn decide(plan: &mut Plan, options: &StoreOptions, paths: &Paths, survey: &Survey) {
    let defaults = &StoreOptions::default();
    for (option, decision) in DECISIONS {
        match decision {
            Retention(_) if !deletes_by_age(options) => {}
            Same(value) | Retention(value) if value(options) != value(defaults) => {
                pass_on(plan, option, &value(options));
            }
            Code(decide) => decide(plan, &Facts { options, defaults, paths, survey }),
            Same(_) | Retention(_) | With(_) | Irrelevant(_) => {}
        }
    }
}

/// RocketMQ's name of an option. Empty if it has none.
fn name_for_broker(option: &str) -> &'static str {
    StoreOptions::NAMES.iter().find(|(ours, _)| *ours == option).map_or("", |(_, theirs)| theirs)
}

/// Writes the value of an option under RocketMQ's name.
fn pass_on(plan: &mut Plan, option: &str, value: &str) {
    let name = name_for_broker(option);
    let max = if LONG_NUMBERS.contains(&name) { i64::MAX } else { i32::MAX.into() };
    if value.parse::<u64>().is_ok_and(|number| number > max.unsigned_abs()) {
        plan.warn(format!("{name} is {max}, because a broker cannot read {value}"));
        plan.require(name, max);
    } else {
        plan.require(name, value);
    }
}

fn log_directories(plan: &mut Plan, Facts { paths, .. }: &Facts<'_>) {
    let mut log = paths.log.join(",");
    // A broker ignores the read-only directories unless this setting has a comma.
    if !paths.read_only.is_empty() && paths.log.len() == 1 {
        log.push(',');
    }
    plan.require("storePathCommitLog", log);
    let name = "readOnlyCommitLogStorePaths";
    if !paths.read_only.is_empty() || plan.get(name).is_some() {
        plan.require(name, paths.read_only.join(","));
    }
}

fn log_file_size(plan: &mut Plan, facts: &Facts<'_>) {
    plan.require("mappedFileSizeCommitLog", facts.survey.log_file_bytes);
}

fn flush_mode(options: &StoreOptions) -> String {
    match options.flush_mode {
        FlushMode::Async => "ASYNC_FLUSH".to_owned(),
        FlushMode::Sync => "SYNC_FLUSH".to_owned(),
    }
}

/// A broker's timer reads each whole record into a buffer of `maxMessageSize`, and a retry appends
/// a stored body again. So the limit must cover all records, whatever the option says now.
fn message_size(plan: &mut Plan, Facts { options, survey, .. }: &Facts<'_>) {
    let body = u64::from(options.max_message_size_bytes);
    let stored = survey.files.largest_record_bytes + ADDED_BY_BROKER_BYTES;
    let earlier = plan.number("maxMessageSize").and_then(|bytes| u64::try_from(bytes).ok());
    // If `--conf` names this file, the limit must not grow with each call.
    if earlier.is_none_or(|earlier| earlier < body.max(stored)) {
        let record = body.min(MAX_SEGMENT_SIZE_BYTES) + RECORD_OVERHEAD_BYTES;
        plan.require("maxMessageSize", record.max(stored));
    }
    if body.max(stored) > MAX_FRAME_BYTES {
        plan.warn(
            "for messages of more than 16 MiB, start the broker and its clients with a larger \
             -Dcom.rocketmq.remoting.frameMaxLength",
        );
    }
}

fn append_lock(plan: &mut Plan, facts: &Facts<'_>) {
    match facts.options.append_lock {
        AppendLockKind::Mutex => {}
        AppendLockKind::Spin => plan.require("useReentrantLockWhenPutMessage", false),
        AppendLockKind::Adaptive => plan.require("useABSLock", true),
    }
}

fn record_crc(plan: &mut Plan, Facts { options, defaults, .. }: &Facts<'_>) {
    let is_chosen = options.append_record_crc != defaults.append_record_crc;
    plan.set("enabledAppendPropCRC", options.append_record_crc, is_chosen);
}

fn damage_policy(plan: &mut Plan, facts: &Facts<'_>) {
    if facts.options.damage_policy == DamagePolicy::Refuse {
        plan.differs("cuts its log at a damaged record without asking");
    }
}

fn queue_file_sizes(plan: &mut Plan, Facts { options, defaults, survey, .. }: &Facts<'_>) {
    type Size = fn(&StoreOptions) -> u64;
    let simple: Size = |options| options.consume_queue_file_size_bytes.next_multiple_of(20);
    let batch: Size = |options| options.batch_consume_queue_file_size_bytes.next_multiple_of(46);
    for (name, directory, found, size) in [
        ("mappedFileSizeConsumeQueue", "consumequeue", &survey.files.queue_bytes, simple),
        (
            "mapperFileSizeBatchConsumeQueue",
            "batchconsumequeue",
            &survey.files.batch_queue_bytes,
            batch,
        ),
    ] {
        let chosen = Some(size(options)).filter(|chosen| *chosen != size(defaults));
        if let Some(bytes) = found.last().copied().or(chosen) {
            plan.require(name, bytes);
        }
        if found.len() > 1 {
            plan.warn(format!(
                "the broker will not start, because the queue files differ in size: delete \
                 {directory}/, and repeat this command, which builds the queues again"
            ));
        }
    }
}

fn index_sizes(plan: &mut Plan, Facts { options, defaults, survey, .. }: &Facts<'_>) {
    let of = |options: &StoreOptions| (options.max_hash_slot_num, options.max_index_num);
    let found = &survey.files.index;
    let newest = found.iter().flatten().last().map(|geometry| (geometry.slots, geometry.items));
    if let Some((slots, items)) = newest.or(Some(of(options)).filter(|it| *it != of(defaults))) {
        plan.require("maxHashSlotNum", slots);
        plan.require("maxIndexNum", items);
    }
    if found.len() > 1 || found.contains(&None) {
        plan.warn(
            "the broker will not find all messages by key, because index files have different or \
             unknown sizes: delete index/, and repeat this command, which builds the index again",
        );
    }
}

/// A broker delivers a message at once if it would wait longer than its level says, and never if
/// its level does not exist.
fn delay_levels(plan: &mut Plan, Facts { options, defaults, survey, .. }: &Facts<'_>) {
    let name = "messageDelayLevel";
    let levels = &options.message_delay_level;
    // A broker splits the text at each single space.
    let text = levels.split_whitespace().collect::<Vec<_>>().join(" ");
    plan.set(name, text, *levels != defaults.message_delay_level);
    let mut of_broker = StoreOptions::default();
    let delays = of_broker.set(name, plan.get(name).unwrap_or_default());
    let delays = delays.and_then(|()| of_broker.delays()).unwrap_or_default();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let is_too_short = |(queue_id, due_ms): &(&i32, &i64)| {
        let delay = usize::try_from(**queue_id).ok().and_then(|index| delays.get(index));
        let latest = now.saturating_add(delay.copied().unwrap_or_default());
        u128::try_from(**due_ms).is_ok_and(|due_ms| due_ms > latest.as_millis() + 1)
    };
    let too_short = survey.files.latest_due_ms.iter().filter(is_too_short);
    plan.warn_of(
        "the broker would deliver waiting messages early or never: pass your program's \
         message_delay_level with --conf. These levels are too short or missing",
        too_short.map(|(queue_id, _)| i64::from(*queue_id) + 1),
    );
}

fn unique_keys(plan: &mut Plan, facts: &Facts<'_>) {
    if facts.options.dedup_window_ms > 0 {
        plan.differs("stores a message again whose unique key it has seen");
    }
}

fn schedule(plan: &mut Plan, facts: &Facts<'_>) {
    if !facts.options.schedule_enable {
        plan.warn("the broker delivers delayed messages, although schedule_enable is false");
    }
}

/// A broker has no setting for "without a limit", and its default is 15.
fn transaction_checks(plan: &mut Plan, Facts { options, defaults, .. }: &Facts<'_>) {
    if options.transaction_check_max == defaults.transaction_check_max {
        let effect = "the broker gives up an open transaction after that many checks";
        plan.recommend("transactionCheckMax", i32::MAX, effect);
    } else {
        pass_on(plan, "transaction_check_max", &options.transaction_check_max.to_string());
    }
}

fn preset(plan: &mut Plan, facts: &Facts<'_>) {
    if facts.options.preset == Preset::Jobs {
        plan.differs("has no preset, and leaves it to its consumers where a new group begins");
    }
}

fn deletes_by_age(options: &StoreOptions) -> bool {
    options.retention_enable && options.retention_rule == RetentionRule::Age
}

fn retention(plan: &mut Plan, Facts { options, paths, survey, .. }: &Facts<'_>) {
    if options.retention_rule == RetentionRule::Jobs {
        plan.warn(
            "a broker cannot delete only finished jobs, so the log grows: lower fileReservedTime \
             to an age at which all jobs are finished",
        );
    }
    if let Some(hours) = options.max_age_hours().filter(|_| deletes_by_age(options)) {
        plan.require("fileReservedTime", hours);
    } else {
        let effect = "the broker deletes messages after that many hours";
        plan.recommend("fileReservedTime", TEN_YEARS_HOURS, effect);
    }
    if deletes_by_age(options) {
        plan.require("cleanFileForciblyEnable", options.clean_file_forcibly_enable);
        if options.max_total_bytes > 0 {
            plan.warn(format!(
                "a broker has no max_total_bytes, so the log can grow beyond {} bytes",
                options.max_total_bytes
            ));
        }
    } else {
        let effect = "the broker deletes messages of any age when the disk is 85% full";
        plan.recommend("cleanFileForciblyEnable", false, effect);
        plan.differs("refuses messages when the disk is 90% full");
    }
    let hours = plan.number("fileReservedTime").and_then(|hours| u64::try_from(hours).ok());
    let hours = hours.unwrap_or(0);
    // A broker appends a waiting message again after this many seconds, by default after 2 days.
    // That must happen before its log file goes.
    if deletes_by_age(options) && hours < 72 {
        plan.offer("timerRollWindowSlot", hours.max(1) * 1800);
    }
    if hours >= TEN_YEARS_HOURS && plan.get("cleanFileForciblyEnable") == Some("false") {
        return;
    }
    if survey.waiting > 0 || survey.open_transactions > 0 {
        plan.warn(
            "the broker deletes a log file even if a delayed message or an open transaction in it \
             waits: raise fileReservedTime until those of this store have ended",
        );
    }
    plan.warn_of("the broker also deletes log files in read-only directories", &paths.read_only);
}

/// A broker fails on an empty list. It accepts the hour 24, which never comes.
fn delete_when(options: &StoreOptions) -> String {
    let hours = options.delete_when.split(';').map(str::trim).filter(|hour| !hour.is_empty());
    Some(hours.collect::<Vec<_>>().join(";")).filter(|it| !it.is_empty()).unwrap_or("24".into())
}

fn role(plan: &mut Plan, Facts { options, defaults, .. }: &Facts<'_>) {
    let was_slave = plan.get("brokerRole").is_some_and(|role| role.trim() == "SLAVE");
    if options.role == Role::SyncMaster {
        plan.require("brokerRole", "SYNC_MASTER");
        plan.require("inSyncReplicas", options.in_sync_replicas);
        let total = plan.number("totalReplicas").and_then(|total| u32::try_from(total).ok());
        plan.require("totalReplicas", options.in_sync_replicas.max(total.unwrap_or(0)));
        if options.replica_timeout_ms != defaults.replica_timeout_ms {
            pass_on(plan, "replica_timeout_ms", &options.replica_timeout_ms.to_string());
        }
    } else {
        plan.set("brokerRole", "ASYNC_MASTER", was_slave || options.role == Role::AsyncMaster);
    }
    if was_slave || options.role == Role::Slave {
        plan.warn("the store was a slave, and the broker is a master: stop the old master first");
    }
    if matches!(options.role, Role::AsyncMaster | Role::SyncMaster) {
        plan.warn(
            "a broker has no ha_listen_address and no replication_peers, and sends its log to any \
             machine that asks: use a firewall",
        );
        if !options.stock_slave_address.is_empty() {
            plan.warn(format!(
                "the slave {} follows the broker only with the same brokerName, \
                 brokerClusterName and namesrvAddr",
                options.stock_slave_address
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_option_of_the_store_has_a_decision() {
        let decided: BTreeSet<_> = DECISIONS.iter().map(|(option, _)| *option).collect();
        let all: BTreeSet<_> = StoreOptions::NAMES.iter().map(|(option, _)| *option).collect();
        let differing: Vec<_> = all.symmetric_difference(&decided).collect();
        assert!(differing.is_empty(), "add these to DECISIONS, or remove them: {differing:?}");
        assert_eq!(decided.len(), DECISIONS.len(), "an option has two decisions");
        for (option, decision) in DECISIONS {
            let is_complete = match decision {
                Same(_) | Retention(_) => !name_for_broker(option).is_empty(),
                Code(_) => true,
                With(other) => {
                    *other == ADDRESS
                        || DECISIONS.iter().any(|it| it.0 == *other && matches!(it.1, Code(_)))
                }
                Irrelevant(reason) => !reason.is_empty(),
            };
            assert!(is_complete, "{option}");
        }
    }
}
