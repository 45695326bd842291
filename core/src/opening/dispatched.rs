//! The state of a store's queues, as a [`LogReader`] sees it: how far they have the messages of the
//! log, and which messages wait for a retry.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use cairnlog_log::internals::{Notes, durable_is_missing};

use super::queues::trusted_start;
use crate::delivery::delay::{ScheduleReader, Scheduled};
use crate::delivery::dispatch::{first_without_keys, lost_keys};
use crate::delivery::group::{Popped, PoppedSource};
use crate::files::clock::ClockSteps;
use crate::files::lock::AbortMarker;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::indexes::index::{Index, IndexSettings};
use crate::jobs::{Jobs, JobsParts, Levels};
use crate::log_reader::LogReader;
use crate::options::StoreOptions;
use crate::options::delay_levels::{DEFAULT_DELAY_LEVELS, DelayLevels};
use crate::runtime::error::Result;
use crate::state::{ConsumerOffsets, Topics};
use crate::sys::disk::{Access, OsDisk};
use crate::types::names::{RETRY_TOPIC_PREFIX, group_of_retries};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl LogReader {
    /// The physical offset up to which the queues have all messages of the log.
    ///
    /// Later messages may be only in the log: the store is in use, crashed, or was open without
    /// queues. If files of queues are missing or damaged, this is the beginning of the log. If
    /// RocketMQ wrote the store last, a queue that is missing as a whole is not noticed. The call
    /// reads the ends of all queues.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`](crate::Status::Io),
    ///   [`Status::PermissionDenied`](crate::Status::PermissionDenied): a queue cannot be read.
    pub fn dispatched_offset(&self) -> Result<PhysicalOffset> {
        Ok(self.dispatch_progress()?.0)
    }

    /// Like [`LogReader::dispatched_offset`], and also tells whether the checkpoint confirms that
    /// no queue is missing. It does not if RocketMQ wrote the store last.
    ///
    /// # Errors
    ///
    /// Those of [`LogReader::dispatched_offset`].
    #[doc(hidden)]
    pub fn dispatch_progress(&self) -> Result<(PhysicalOffset, bool)> {
        let (path, log, known) = self.parts();
        let queues = read_only_queues(path);
        let min = log.min_offset();
        let found = match known.notes.map(|notes| trusted_start(&queues, log, notes)).transpose() {
            Ok(Some(None)) => return Ok((PhysicalOffset::new(min), false)),
            Ok(Some(Some((start, _))))
                if known.fields.logics_msg_timestamp_ms <= start.timestamp_ms =>
            {
                return Ok((PhysicalOffset::new(start.position), true));
            }
            // RocketMQ wrote the store last.
            Ok(_) => queues.load_last_message(min, log.committed().get()),
            Err(error) => Err(error),
        };
        let last = match found {
            Ok(last) => last,
            // RocketMQ keeps the queues in RocksDB, which cairnlog does not read.
            Err(error) if error.status() == Status::ForeignFile => None,
            Err(error) => return Err(error),
        };
        Ok((PhysicalOffset::new(last.unwrap_or(min).max(min)), false))
    }

    /// The physical offset of the first record whose keys were in an index file that is missing.
    /// `None` if there is none, or if the checkpoint does not say which files the index had.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`](crate::Status::Io),
    ///   [`Status::PermissionDenied`](crate::Status::PermissionDenied): a file cannot be read.
    #[doc(hidden)]
    pub fn first_lost_key(&self) -> Result<Option<PhysicalOffset>> {
        let (path, log, known) = self.parts();
        let index = Index::open(Arc::new(OsDisk), path, IndexSettings::default())?;
        let has_other_files = |notes: &Notes| {
            notes.index_files.is_some_and(|files| !index.has_files(files, notes.index_end))
        };
        let Some(notes) = known.notes.filter(has_other_files) else { return Ok(None) };
        let mut lost = lost_keys(&index, log, Some(notes))?.first().map(|part| part.start);
        // After a crash, the newest file need not have been written.
        if lost.is_none() && !AbortMarker::exists(&OsDisk, path)? {
            let from = index.end_offset().unwrap_or(0).max(log.min_offset());
            lost = first_without_keys(&index, log, from..notes.index_end + 1)?;
        }
        Ok(lost.map(PhysicalOffset::new))
    }

    /// The physical offset at which the newest file ends. Fails if later files are missing.
    pub(crate) fn files_end(&self) -> Result<u64> {
        let (_, log, known) = self.parts();
        let end = log.last().map_or(0, |file| file.end());
        match known.notes.filter(|notes| !notes.copied && notes.durable_offset > end) {
            Some(notes) => Err(durable_is_missing(log, end, notes.durable_offset)),
            None => Ok(end),
        }
    }

    /// [`LogReader::dispatched_offset`] according to the checkpoint, without a look at the queues.
    /// `u64::MAX` if RocketMQ wrote the store last.
    pub(crate) fn dispatched_in_checkpoint(&self) -> u64 {
        self.parts().2.notes.map_or(u64::MAX, |notes| notes.dispatched_offset)
    }

    /// The number of messages that consumer groups sent back and that wait for a retry, by retry
    /// topic: `%RETRY%` and the name of the group. Messages that POP consumers had not yet
    /// acknowledged when a RocketMQ broker stopped count, too.
    ///
    /// # Errors
    ///
    /// - [`Status::Corruption`](crate::Status::Corruption): a file in `config/` is damaged.
    /// - [`Status::Io`](crate::Status::Io),
    ///   [`Status::PermissionDenied`](crate::Status::PermissionDenied): a file cannot be read.
    pub fn waiting_retries(&self) -> Result<BTreeMap<String, u64>> {
        let schedule = schedule_of(self, self.dispatched_offset()?.get(), |_| true)?;
        let path = self.parts().0;
        let parts = &schedule.jobs.parts;
        let scheduled = schedule.jobs.with(|table| Ok(table.summary.topics.clone()))?;
        let mut counts = BTreeMap::<_, u64>::new();
        let mut add = |group: &str, count| {
            *counts.entry(format!("{RETRY_TOPIC_PREFIX}{group}")).or_default() += count;
        };
        for (topic, count) in scheduled.all() {
            group_of_retries(topic).into_iter().for_each(|group| add(group, count));
        }
        let topics = Topics::read(path)?;
        let offsets = ConsumerOffsets::read(path)?;
        let source = PoppedSource {
            log: &parts.log,
            queues: &parts.queues,
            topics: &topics,
            offsets: &offsets,
        };
        for (group, count) in Popped::find(source, |topic| schedule.waiting_for(topic))?.counts() {
            add(group, count);
        }
        Ok(counts)
    }
}

/// The scheduled jobs of a store, to look at them. Reads the queues of the wanted topics, which
/// have all records before the physical offset `dispatched`.
pub(crate) fn schedule_of(
    reader: &LogReader,
    dispatched: u64,
    is_wanted: fn(&str) -> bool,
) -> Result<ScheduleReader> {
    let (path, log, known) = reader.parts();
    let queues = read_only_queues(path);
    match queues.load_topics(log.min_offset(), log.committed().get(), is_wanted) {
        Err(error) if error.status() != Status::ForeignFile => return Err(error),
        _ => {}
    }
    let log = Arc::new(log.with_all_readable());
    // The checkpoint of a copy can be ahead of its log.
    let notes = known.notes.filter(|notes| !notes.copied);
    let known_end = notes.map_or(0, |notes| notes.durable_offset).max(dispatched);
    let known_end = known_end.min(log.committed().get());
    let clock = Arc::clone(&reader.clock);
    let clock_steps = Arc::new(ClockSteps::of_reader(&clock, reader.boot_id, &log, &known.clock));
    let queues = Arc::new(queues);
    let delays = Arc::new(DelayLevels::parse(DEFAULT_DELAY_LEVELS)?);
    let parts = JobsParts {
        log,
        flusher: None,
        space: None,
        levels: Levels { queues: Arc::clone(&queues), delays },
        queues,
        dispatched: Arc::default(),
        known_end,
        clock_steps: Arc::clone(&clock_steps),
        window_ms: None,
        keeps_jobs: false,
        rebuilds_retry_links: false,
        access: Access::Read,
    };
    parts.dispatched.reset(dispatched);
    Ok(ScheduleReader { jobs: Jobs::new(parts, u64::MAX, clock.wall_ms()), clock_steps })
}

/// The queues of a store, before they are loaded.
fn read_only_queues(store_path: &Path) -> ConsumeQueues {
    ConsumeQueues::new(Arc::new(OsDisk), store_path, &StoreOptions::default(), Access::Read)
}
