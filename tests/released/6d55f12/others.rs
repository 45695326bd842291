//! Calls the documented functions of the engine that no test, example or binding of this release
//! calls, and all those that a macro defines. It is only compiled.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use cairnlog::*;

pub const NAMES: [&str; 13] = [
    PROPERTY_CHECK_IMMUNITY_TIME,
    PROPERTY_DELAY,
    PROPERTY_ERROR,
    PROPERTY_INNER_BASE,
    PROPERTY_INNER_NUM,
    PROPERTY_KEYS,
    PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC,
    PROPERTY_RECORD_CRC,
    PROPERTY_TAGS,
    PROPERTY_TRANSACTION_CHECK_TIMES,
    PROPERTY_UNIQUE_KEY,
    PROPERTY_WAIT,
];

pub fn records(record: &RecordView<'_>) {
    let _: Option<QueueOffset> = record.queue_offset_in("topic", 0_i32);
    let _: bool = record.may_be_stored_within(0_i64, 0_i64, 0_i64);
    let _: [Result<Cow<'_, [u8]>>; 2] = [record.content(), record.content_prefix(0_usize)];
    let _: Result<Cow<'_, str>> = record.text();
    let _: &[u8] = record.properties_raw();
    let _: [Option<Cow<'_, str>>; 2] = [record.property("name"), record.tag()];
    let _: Option<(SocketAddr, PhysicalOffset)> = decode_offset_message_id("id");
}

pub fn messages(view: &MessageView) {
    let _: [&[u8]; 3] = [view.bytes(), view.body(), view.topic_bytes()];
    let _: [&[u8]; 2] = [view.properties_raw(), view.own_properties_raw()];
    let _: [u32; 2] = [view.size_bytes(), view.body_crc()];
    let _: [i32; 4] = [view.magic(), view.queue_id(), view.flag(), view.sys_flag()];
    let _: (i32, i64) = (view.reconsume_times(), view.prepared_transaction_offset());
    let _: (QueueOffset, Cow<'_, str>) = (view.queue_offset(), view.topic());
    let _: [PhysicalOffset; 2] = [view.physical_offset(), view.end_offset()];
    let _: [i64; 2] = [view.born_timestamp_ms(), view.store_timestamp_ms()];
    let _: [SocketAddr; 2] = [view.born_host(), view.store_host()];
}

/// Calls by path, because that does not deref.
macro_rules! reads {
    ($($function:ident: $type:ident),+) => {$(
        pub fn $function(it: &$type, request: &ReadRequest<'_>, boundary: TimeBoundary) {
            let at = PhysicalOffset::new(0);
            let offset = QueueOffset::new(0);
            let time = Duration::ZERO;
            let _: (&Path, bool) = ($type::path(it), $type::is_closed(it));
            let _: u64 = $type::segment_size_bytes(it);
            let _: [PhysicalOffset; 2] = [$type::min_offset(it), $type::max_offset(it)];
            let _: Result<MessageView> = $type::read_at(it, at);
            let _: Result<Batch> = $type::read_log(it, at, 0_usize, 0_usize);
            let _: Result<Scan> = $type::scan(it, at);
            let _: Result<bool> = $type::wait_readable(it, at, time);
            let _: Result<WaitFuture> = $type::wait_readable_async(it, at);
            let _: Result<QueueBatch> = $type::read(it, request);
            let _: Result<Option<Range<QueueOffset>>> = $type::queue_range(it, "t", 0_i32);
            let _: Result<Option<QueueOffset>> = $type::offset_at_time(it, "t", 0, 0_i64, boundary);
            let _: Result<Vec<String>> = $type::topics(it);
            let _: Result<Vec<i32>> = $type::queues_of(it, "t");
            let _: Result<bool> = $type::wait_message(it, "t", 0_i32, offset, time);
            let _: Result<WaitFuture> = $type::wait_message_async(it, "t", 0_i32, offset);
            let _: Result<Tail> = $type::tail(it, "t", 0_i32, offset, Filter::all());
            let _: Result<Vec<MessageView>> = $type::query_key(it, "t", "k", 0_i64, 0_i64, 0_usize);
            let _: Result<Option<MessageView>> = $type::find_by_message_id(it, "t", "id");
        }
    )+};
}

reads!(of_store: Store, of_reader: StoreReader, of_both: ReadableStore);

pub fn readers(reader: &StoreReader, scan: &Scan, filter: &Filter) {
    let _: Result<String> = reader.backlogs_to_prometheus("store");
    let _: Result<Option<ReplicationStatus>> = reader.replication_status();
    let _: (PhysicalOffset, bool) = (scan.offset(), filter.is_all());
}

pub fn logs(log: &LogReader, entries: &Entries<'_>, options: &StoreOptions) {
    let _: Result<LogReader> = LogReader::open_with("store", options);
    let _: Result<Vec<LogReader>> = LogReader::open_parts("store", options);
    let _: (&[LogFile], u64) = (log.files(), log.segment_size_bytes());
    let _: Result<PhysicalOffset> = log.dispatched_offset();
    let _: Result<BTreeMap<String, u64>> = log.waiting_retries();
    let _: Result<DelayedMessages> = log.delays(&DelayQuery::default());
    let _: PhysicalOffset = entries.offset();
}

pub fn options(options: &StoreOptions) {
    let _: Result<(StoreOptions, Vec<String>)> = StoreOptions::from_file("broker.conf");
    let _: Result<()> = options.check_store(Path::new("store"));
    let _: Result<Vec<Duration>> = options.delays();
    let _: Result<BackupReport> = backup_with_progress("store", "backup", options, |_, _| ());
}

pub fn writing(queue: &QueueAppender, pending: &Pending, future: &AppendFuture, it: &Transaction) {
    let _: (&str, i32) = (queue.topic(), queue.queue_id());
    let _: Result<AppendFuture> = queue.append_async(&Message::new("topic", b""));
    let _: Option<Result<()>> = pending.wait_for(Duration::ZERO);
    let _: AppendResult = future.placed();
    let _: Result<()> = it.commit_if_open();
}

pub fn consuming(consumer: &Consumer, wait: &ConsumerWait) {
    let _: (&str, Vec<(String, i32)>) = (consumer.group(), consumer.assigned());
    let _: Result<Polled> = consumer.poll_async(0_usize);
    let _: Result<()> = consumer.commit();
    let _: bool = consumer.seek("topic", 0_i32, QueueOffset::new(0));
    let _: [(); 2] = [consumer.interrupt(), consumer.close()];
    let _: [bool; 2] = [consumer.is_closed(), consumer.is_at_end()];
    let _: Option<Instant> = wait.due();
    let _: Rate = Rate::new(0_usize, Duration::ZERO);
}

pub fn state(offsets: &ConsumerOffsets, delays: &DelayOffsets, all: &Topics, one: &TopicConfig) {
    let _: (Result<ConsumerOffsets>, Result<Topics>) =
        (ConsumerOffsets::read("store"), Topics::read("store"));
    let _: Result<DelayOffsets> = DelayOffsets::read("store");
    let _: [Option<&Error>; 3] = [offsets.damage(), delays.damage(), all.damage()];
    let queues = |_: &str| Ok(Vec::<(i32, Range<QueueOffset>)>::new());
    let _: Result<Vec<GroupProgress>> = offsets.progress("group", 0_u64, queues);
    let _: Vec<(String, i32, QueueOffset)> = offsets.queues_of("group");
    let _: Vec<(i32, QueueOffset)> = delays.levels();
    let _: (Option<QueueKind>, QueueKind) = (all.kind_of("topic"), one.queue_kind());
}

pub fn reports(progress: &RecoveryProgress, status: &ReplicationStatus, histogram: &Histogram) {
    let _: bool = progress.is_complete();
    let _: String = status.to_json();
    let _: Histogram = histogram.since(histogram);
}

pub fn errors(source: std::io::Error, placed: AppendResult) -> Error {
    Error::io("what", source).at_path("file").with_appended(placed).with_status(Status::Internal)
}
