//! What the files of a store show. This does not depend on options, which a store without `shared`
//! does not keep.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cairnlog::bindings::BrokerSettings;
use cairnlog::{ConsumerOffsets, DelayQuery, QueueKind, Store, StoreOptions, Topics};

use super::cluster::Feature;
use super::spreading;
use super::steps::{self, Differences};
use crate::failure::{Failure, cannot_read};
use crate::formats::consume_queue::ConsumeQueues;
use crate::formats::index::{self, Geometry, IndexFile};
use crate::formats::{self, is_directory};
use crate::rocketmq::SCHEDULE_TOPIC;
use crate::sys::interrupt;

/// The sizes that files of one kind have, without repetitions. The last file's size comes last.
pub(super) type Sizes<T = u64> = Vec<T>;

#[derive(Debug)]
pub(super) struct Survey {
    pub(super) settings: BrokerSettings,
    /// The number of delayed messages that wait.
    pub(super) waiting: u64,
    pub(super) open_transactions: usize,
    pub(super) features: BTreeSet<Feature>,
    pub(super) differences: Differences,
    pub(super) topics: BTreeSet<String>,
    pub(super) in_first_queue: BTreeSet<String>,
    pub(super) topics_with_priorities: Vec<String>,
    pub(super) paused_groups: Vec<String>,
    pub(super) log_file_bytes: u64,
    pub(super) files: Files,
}

/// What the queues, the index and the timer log show.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub(super) largest_record_bytes: u64,
    /// For each queue of delay levels, the time at which its last message is due.
    pub(super) latest_due_ms: BTreeMap<i32, i64>,
    pub(super) queue_bytes: Sizes,
    pub(super) batch_queue_bytes: Sizes,
    /// Of the files that a broker with `enableConsumeQueueExt` has written.
    pub(super) queue_extension_bytes: Sizes,
    pub(super) timer_log_bytes: Sizes,
    /// `None` stands for index files whose numbers of slots and entries are unknown.
    pub(super) index: Sizes<Option<Geometry>>,
}

impl Survey {
    /// Asks the store, closes it, and reads its files.
    pub(super) fn take(store: &Store, options: &StoreOptions) -> Result<Self, Failure> {
        let dir = &store.path().to_owned();
        let settings = store.settings_for_broker()?;
        let waiting = store.delays(&DelayQuery { limit: 0, ..DelayQuery::default() })?.count;
        let open_transactions = store.open_transactions()?.len();
        let topics = store.topics()?;
        let log_file_bytes = store.segment_size_bytes();
        let features = Feature::all_of(store, &store.groups()?)?;
        let differences = steps::differences_of(store)?;
        let in_first_queue = spreading::in_first_queue(store)?;
        // From now on, the files say what a broker needs to know.
        store.close()?;

        let listed = Topics::read(dir)?;
        let topics: BTreeSet<_> = topics.into_iter().chain(listed.names()).collect();
        let has_priorities = |name: &&String| {
            let kind = listed.get(name).and_then(|mut it| it.attributes.remove("message.type"));
            kind.is_some_and(|kind| kind == "PRIORITY")
        };
        let topics_with_priorities = topics.iter().filter(has_priorities).cloned().collect();
        let files = Files::read(dir, options)?;
        Ok(Self {
            settings,
            waiting,
            open_transactions,
            features,
            differences,
            topics,
            in_first_queue,
            topics_with_priorities,
            paused_groups: ConsumerOffsets::read(store.path())?.paused_groups(),
            log_file_bytes,
            files,
        })
    }
}

impl Files {
    pub(super) fn read(dir: &Path, options: &StoreOptions) -> Result<Self, Failure> {
        let mut files = Self::default();
        files.read_queues(dir)?;
        files.read_index(dir, options)?;
        add_sizes(&mut files.timer_log_bytes, &dir.join("timerlog"), 0)?;
        add_sizes(&mut files.queue_extension_bytes, &dir.join("consumequeue_ext"), 2)?;
        Ok(files)
    }

    fn read_queues(&mut self, dir: &Path) -> Result<(), Failure> {
        for mut queue in ConsumeQueues::open(dir).map_err(cannot_read(dir))?.queues {
            interrupt::check()?;
            let sizes = match queue.kind {
                QueueKind::Batch => &mut self.batch_queue_bytes,
                _ => &mut self.queue_bytes,
            };
            queue.files.iter().for_each(|file| add(sizes, file.size));
            let mut largest = 0;
            let mut latest = i64::MIN;
            let walked = queue.walk(|unit| {
                if unit.is_message() {
                    (largest, latest) = (largest.max(unit.size), latest.max(unit.tags_code));
                }
            });
            walked.map_err(cannot_read(&queue.path))?;
            self.largest_record_bytes =
                self.largest_record_bytes.max(largest.unsigned_abs().into());
            if queue.topic == SCHEDULE_TOPIC {
                self.latest_due_ms.insert(queue.queue_id, latest);
            }
        }
        Ok(())
    }

    fn read_index(&mut self, dir: &Path, options: &StoreOptions) -> Result<(), Failure> {
        let of_options =
            Geometry { slots: options.max_hash_slot_num, items: options.max_index_num };
        let mut last: Option<Geometry> = None;
        for path in index::files(dir).map_err(cannot_read(dir))?.0 {
            let open = |given| IndexFile::open(&path, given).map_err(cannot_read(&path));
            // Finding out a geometry reads the whole file, so files of one size share the result.
            let known = last.map_or(Ok(None), |last| open(Some(last)).map(|it| it.geometry))?;
            last = match known {
                None => open(None)?.geometry.or(open(Some(of_options))?.geometry),
                known => known,
            };
            add(&mut self.index, last);
        }
        Ok(())
    }
}

fn add<T: PartialEq>(sizes: &mut Sizes<T>, size: T) {
    sizes.retain(|known| *known != size);
    sizes.push(size);
}

/// Adds the sizes of the numbered files that are `depth` directories below this one.
fn add_sizes(sizes: &mut Sizes, directory: &Path, depth: u32) -> Result<(), Failure> {
    for path in formats::list(directory).map_err(cannot_read(directory))? {
        if depth > 0 {
            if is_directory(&path).map_err(cannot_read(&path))? {
                add_sizes(sizes, &path, depth - 1)?;
            }
        } else if formats::number_of(&path).is_some() {
            // A crash can leave an empty file, which a broker deletes.
            match path.metadata().map_err(cannot_read(&path))?.len() {
                0 => {}
                size => add(sizes, size),
            }
        }
    }
    Ok(())
}
