//! The engine's way into the log. The [`Log`] writes each message. This module adds the steps of
//! jobs, and the records that the store itself writes.
//!
//! - A job of a program: `job_options` begins, `deduplicator` and `rules` test its key, and
//!   `delays` writes the record in which it waits. `unique_key` makes keys, and `queues` knows the
//!   topics.
//! - The store's own records: `control_records`, `cancellation` and `results`.
//! - `job_table` lends the job table, and tells it which records to read.
//! - `steering` keeps a full disk from interrupting a change of several jobs.

mod cancellation;
mod control_records;
mod deduplicator;
mod delays;
mod job_options;
mod job_table;
mod queues;
mod results;
mod rules;
mod steering;
mod unique_key;

use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::Log;
use cairnlog_log::internals::{Finish, JobWriter, Limits, RecordWriter, TopicTable, check_topic};

pub(crate) use deduplicator::{Deduplicator, repeated};
pub(crate) use job_options::{Extras, check_message, nothing_can_wait};
pub(crate) use queues::priorities_of;
pub(crate) use unique_key::KeyGenerator;

use crate::collections::OrderedMap;
use crate::files::clock::{Clock, ClockSteps};
use crate::files::space::SpaceAccount;
use crate::jobs::{Endings, Jobs};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::runtime::service::Signal;
use crate::state::Topics;
use crate::sys::sync::Mutex;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// The log, with what its queues and jobs need at an append. All services of a store share it.
pub(crate) struct Writer {
    pub(crate) log: Log,
    pub(crate) options: StoreOptions,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) clock_steps: Arc<ClockSteps>,
    pub(crate) space: Arc<SpaceAccount>,
    pub(crate) fence: Arc<Fence>,
    pub(crate) metrics: Arc<Recorder>,
    /// The next queue offset of each queue.
    pub(crate) topics: Arc<TopicTable>,
    /// Finds the earlier message with the same unique key.
    pub(crate) deduplicator: Deduplicator,
    pub(crate) keys: KeyGenerator,
    /// The job table. `None` in a store without queues.
    pub(crate) jobs: Option<Arc<Jobs>>,
    pub(crate) endings: Endings,
    /// `None` in a store without queues.
    pub(crate) registry: Option<Registry>,
    /// For each topic and queue id, the last queue offsets that have all moved to its end.
    pub(crate) moved_spans: Mutex<OrderedMap<(String, i32), Range<u64>>>,
}

/// The file `config/topics.json`. RocketMQ serves only the topics in it.
#[derive(Debug)]
pub(crate) struct Registry {
    pub(crate) topics: Arc<Topics>,
    /// Wakes the service that saves the file.
    pub(crate) changed: Arc<Signal>,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Writer({})", self.space.store_path.display())
    }
}

impl JobWriter for Writer {
    fn write_job(&self, records: &RecordWriter<'_>, message: Message<'_>) -> Result<AppendResult> {
        self.write_without_inherited(records, message)
    }

    fn write_level_from_now(
        &self,
        records: &RecordWriter<'_>,
        message: &Message<'_>,
        topic: &str,
        real_queue_id: i32,
        level: u32,
    ) -> Result<AppendResult> {
        let clock = self.clock_steps.hold();
        self.write_level(records, message, topic, real_queue_id, level, clock.now_ms)
    }

    fn track_waiting_jobs(&self, write: &dyn Fn() -> Result<AppendResult>) -> Result<AppendResult> {
        self.track_job_record(write)
    }
}

impl Writer {
    /// From now on, the log passes jobs to this writer.
    pub(crate) fn attach(self) -> Arc<Self> {
        let writer = Arc::new(self);
        writer.log.set_job_writer(Arc::downgrade(&writer) as _);
        writer
    }

    /// Appends a message that was in the store before, for example one that a consumer sends back.
    /// Unlike [`Log::append`], it does not apply the limits for new messages, and can use the
    /// space that these leave.
    pub(crate) fn reappend(&self, message: &Message<'_>) -> Result<AppendResult> {
        let limits = Limits::OfOutcome(message.body.len() as u64);
        self.log.timed(|| self.append_as_it_is(message, limits, Finish::Acknowledge(message)))
    }

    /// Appends a copy that retention makes, without the limits for new messages. Does not wait for
    /// its sync.
    pub(crate) fn write_moved(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.append_as_it_is(message, Limits::None, Finish::Commit)
    }

    /// Appends the job of a row of an outbox. The caller has chosen its properties, and waits for
    /// the sync.
    pub(crate) fn write_relayed(&self, message: &Message<'_>) -> Result<AppendResult> {
        let limits = Limits::OfNewMessage(message);
        self.log.timed(|| self.append_as_it_is(message, limits, Finish::CallerWaits))
    }

    /// Appends a message with all its properties, also those that a program cannot set.
    fn append_as_it_is(
        &self,
        message: &Message<'_>,
        limits: Limits<'_>,
        finish: Finish<'_>,
    ) -> Result<AppendResult> {
        self.log.append_internal(limits, finish, |records| {
            self.write_without_inherited(records, self.with_queue(message)?)
        })
    }

    /// Checks the topic of a message, and chooses its queue if it names none.
    pub(crate) fn with_queue<'m>(&self, message: &Message<'m>) -> Result<Message<'m>> {
        check_topic(message.topic)?;
        Ok(Message { queue_id: self.log.queue_id_of(message)?, ..*message })
    }
}
