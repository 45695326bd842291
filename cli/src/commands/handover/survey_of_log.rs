//! The [`Survey`] of a store of the log alone, for `--check`: what it would show with queues.

use std::collections::{BTreeMap, BTreeSet};

use cairnlog::bindings::{BrokerSettings, Difference};
use cairnlog::{ConsumerOffsets, DelayQuery, RecordView, StoreOptions};

use super::cluster::Feature;
use super::steps::Differences;
use super::survey::{Files, Survey};
use crate::command_store::CommandStore;
use crate::failure::Failure;
use crate::formats::index::Geometry;
use crate::open;
use crate::rocketmq::{INNER_BATCH, SCHEDULE_TOPIC, TIMER_TOPIC, is_in_queue};
use crate::snapshot::Wanted;

/// The size of a file in `timerlog/`, unless a broker has chosen another.
const TIMER_LOG_BYTES: u64 = 100 << 20;

/// Asks the store, and closes it.
pub(super) fn take(store: &CommandStore, options: &StoreOptions) -> Result<Survey, Failure> {
    let dir = store.path();
    let mut files = Files::read(dir, options)?;
    let mut queues = BTreeMap::<String, BTreeSet<i32>>::new();
    store.search().snapshot()?.first(&Wanted::default(), &mut |record| {
        if is_in_queue(record) {
            queues.entry(record.topic().into_owned()).or_default().insert(record.queue_id());
            add_files(&mut files, record, options);
        }
        false
    })?;
    let all = DelayQuery { limit: usize::MAX, ..DelayQuery::default() };
    let delayed = open::log(dir, options)?.map(|log| log.delays(&all)).transpose()?;
    let delayed = delayed.map(|delayed| delayed.first).unwrap_or_default();
    let mut differences = Differences::new();
    for job in delayed.iter().filter(|job| job.message.topic() == SCHEDULE_TOPIC) {
        differences.entry(Difference::DelayLevels).or_default().insert(job.topic.clone());
        let latest = files.latest_due_ms.entry(job.message.queue_id()).or_insert(i64::MIN);
        *latest = job.deliver_at_ms.max(*latest);
    }
    let offsets = ConsumerOffsets::read(dir)?;
    let in_first_queue = queues.iter().filter(|(_, ids)| ids.iter().all(|id| *id == 0));
    let survey = Survey {
        settings: BrokerSettings {
            groups: String::new(),
            has_light_offsets: false,
            progress: Vec::new(),
        },
        waiting: delayed.len() as u64,
        open_transactions: 0,
        features: Feature::all_of(store, &offsets.groups())?,
        differences,
        in_first_queue: in_first_queue.map(|(topic, _)| topic.clone()).collect(),
        topics: queues.into_keys().collect(),
        topics_with_priorities: Vec::new(),
        paused_groups: offsets.paused_groups(),
        log_file_bytes: store.segment_size_bytes(),
        files,
    };
    store.close()?;
    Ok(survey)
}

/// Adds the files that a store with queues would have for a record.
fn add_files(files: &mut Files, record: &RecordView<'_>, options: &StoreOptions) {
    files.largest_record_bytes = files.largest_record_bytes.max(record.bytes().len() as u64);
    let (sizes, size) = if record.sys_flag() & INNER_BATCH == 0 {
        (&mut files.queue_bytes, options.consume_queue_file_size_bytes.next_multiple_of(20))
    } else {
        let size = options.batch_consume_queue_file_size_bytes.next_multiple_of(46);
        (&mut files.batch_queue_bytes, size)
    };
    if sizes.is_empty() {
        sizes.push(size);
    }
    let has_key = || !record.keys().is_empty() || record.property("UNIQ_KEY").is_some();
    if files.index.is_empty() && options.message_index_enable && has_key() {
        let geometry = Geometry { slots: options.max_hash_slot_num, items: options.max_index_num };
        files.index.push(Some(geometry));
    }
    if files.timer_log_bytes.is_empty() && record.topic() == TIMER_TOPIC {
        files.timer_log_bytes.push(TIMER_LOG_BYTES);
    }
}
