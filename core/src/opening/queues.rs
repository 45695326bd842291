//! The files that are built from the log: consume queues and key index. Finds out up to where they
//! are complete.

use std::sync::Arc;

use cairnlog_log::internals::{
    Checkpoint, FoundLog, LastShutdown, LogItem, Notes, QueueEnd, Records, Recovered, TopicTable,
    WalkStart, read_queue_ends,
};

use crate::delivery::dispatch::{index_start, lost_keys};
use crate::files::codec::MAX_INDEX;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::{ConsumeQueues, DiscardedQueues};
use crate::indexes::index::{Index, IndexRepairs, IndexSettings, LastStop};
use crate::options::Role;
use crate::retention::fit_to_limit;
use crate::runtime::error::Result;

/// The queues and the index as they are before `open` changes anything.
pub(crate) struct FoundQueues {
    pub(crate) queues: Arc<ConsumeQueues>,
    /// Recovery repairs it even if this opening does not use it, because a later one may.
    pub(crate) index: Arc<Index>,
    pub(crate) uses_index: bool,
    pub(crate) index_repairs: IndexRepairs,
    pub(crate) left_out: DiscardedQueues,
    /// Where recovery begins to read the log.
    pub(crate) walk: WalkStart,
    /// The position from which the log must be dispatched to the queues.
    pub(crate) start: WalkStart,
    /// Where dispatching begins. This is before `start` if the index lacks keys.
    pub(crate) dispatch_from: u64,
    /// Whether the queues are used as they are. If not, they are all built again, and `start` is
    /// the beginning of the log.
    pub(crate) trusted: bool,
    /// Where the queues ended, if they are built again although they match the checkpoint.
    pub(crate) former_ends: Vec<QueueEnd>,
    /// The queues, or their former ends, count all messages before this physical offset.
    pub(crate) counted_to: u64,
}

impl FoundQueues {
    /// Looks at the queues, and decides whether to trust the checkpoint.
    ///
    /// The checkpoint is trusted if the queues match its summary, and the log is undamaged from the
    /// last message in a queue up to the position in the checkpoint. Recovery then reads the log
    /// only from that position, or from an earlier one if the index lacks keys. Otherwise it reads
    /// the whole log.
    pub(crate) fn examine(found: FoundLog<'_>, notes: Option<Notes>) -> Result<Self> {
        let FoundLog { disk, path, options, access, log, .. } = found;
        let options = &fit_to_limit(options);
        let queues = Arc::new(ConsumeQueues::new(Arc::clone(disk), path, options, access));
        let settings =
            IndexSettings { slots: options.max_hash_slot_num, entries: options.max_index_num };
        let index = Index::open(Arc::clone(disk), path, settings)?;
        let index = Arc::new(index.with_size_limit(options.max_total_bytes, settings));
        let uses_index = options.consume_queue_enable && options.message_index_enable;
        // Also an opening without queues needs their counts.
        if let Some(notes) = notes
            && let Some((start, left_out)) = trusted_start(&queues, log, notes)?
            && options.consume_queue_enable
        {
            let from = uses_index.then(|| index_start(&index, log, notes.index_end, start));
            let from = from.transpose()?;
            let walk = match from.filter(|from| *from < start.position) {
                Some(position) => WalkStart { position, timestamp_ms: 0 },
                None => start,
            };
            return Ok(Self {
                queues,
                index,
                uses_index,
                index_repairs: IndexRepairs::default(),
                left_out,
                walk,
                start,
                dispatch_from: walk.position,
                trusted: true,
                former_ends: Vec::new(),
                counted_to: start.position,
            });
        }
        let are_whole = notes.is_some_and(|notes| notes.queues == queues.summary());
        let former_ends = if are_whole { ends_of(&queues) } else { Vec::new() };
        let counting = notes.filter(|_| !former_ends.is_empty());
        let counted_to = counting.map_or(0, |notes| notes.dispatched_offset);
        let min = log.min_offset();
        let left_out = queues.load(min, min)?;
        let start = WalkStart { position: min, timestamp_ms: 0 };
        Ok(Self {
            queues,
            index,
            uses_index,
            index_repairs: IndexRepairs::default(),
            left_out,
            walk: start,
            start,
            dispatch_from: min,
            trusted: false,
            former_ends,
            counted_to,
        })
    }

    /// Decides which files of the index stay if the log ends at `log_end`, and so where dispatching
    /// begins.
    pub(crate) fn plan_index(
        &mut self,
        log: &MappedFileQueue,
        log_end: u64,
        checkpoint: &Checkpoint,
        before: LastShutdown,
    ) -> Result<()> {
        let stop = last_stop(before, checkpoint, self.trusted);
        let lost =
            self.uses_index.then(|| lost_keys(&self.index, log, before.notes)).transpose()?;
        let lost_from = lost.and_then(|parts| parts.first().map(|part| part.start));
        if let Some(from) = lost_from.filter(|from| *from < log_end) {
            tracing::warn!(from, "an index file is missing, so the index is made again from there");
        }
        // Keys can only be added at the end of the index, so the files after a gap go, too.
        let mut kept_end = lost_from.unwrap_or(log_end).min(log_end);
        if self.uses_index && self.index.needs_smaller_files() {
            tracing::info!("the index has outgrown max_total_bytes, and gets smaller files");
            kept_end = 0;
        }
        self.index_repairs = self.index.plan_repairs(kept_end, stop)?;
        if self.uses_index
            && self.trusted
            && let Some(notes) = before.notes
        {
            self.dispatch_from = index_start(&self.index, log, notes.index_end, self.start)?;
        }
        Ok(())
    }

    /// Whether the dispatcher can read the records that it needs before those that recovery has
    /// read. It checks no CRC, because these records go only to the index. A read reports a damaged
    /// one.
    pub(crate) fn can_dispatch(&self, log: &MappedFileQueue) -> bool {
        let unchecked = self.dispatch_from..self.walk.position;
        let mut records = Records::new(log, unchecked, CrcCheck::Skip).until_damage();
        while let Ok(Some(_)) = records.visit(|_| ()) {}
        records.offset() >= self.walk.position
    }

    /// Whether a log that ends at `log_end` has all messages that the queues are trusted to have.
    pub(crate) fn are_within(&self, log_end: u64) -> bool {
        self.start.position <= log_end
    }
}

fn ends_of(queues: &ConsumeQueues) -> Vec<QueueEnd> {
    let all = queues.all();
    let ends = all.iter().map(|queue| QueueEnd {
        topic: queue.topic().to_owned(),
        queue_id: queue.queue_id(),
        next_offset: queue.range().end,
        kind: Some(queue.kind()),
    });
    ends.filter(|end| end.next_offset > 0).collect()
}

/// How the last use of the index ended.
fn last_stop(before: LastShutdown, checkpoint: &Checkpoint, trusted: bool) -> LastStop {
    let index_timestamp_ms = if before.is_copy_of_open() && !trusted {
        // The index files were copied at different times, so none of them can be trusted.
        i64::MIN
    } else {
        checkpoint.fields.index_msg_timestamp_ms
    };
    if before.clean_stop {
        LastStop::Clean
    } else if before.same_boot() {
        LastStop::Killed
    } else {
        LastStop::PowerLost { index_timestamp_ms }
    }
}

/// Makes sure that no queue offset is given to a second message, and that topics keep the kind of
/// their queues.
pub(crate) fn raise_next_offsets(queues: &ConsumeQueues, topics: &TopicTable) {
    for queue in queues.all() {
        let next = queue.range().end;
        if next > 0 {
            let state = topics.queue(queue.topic(), queue.queue_id());
            state.topic.set_kind(queue.kind());
            state.raise_next_offset(next);
        }
    }
}

/// Completes the queues whose newest messages are too damaged to be read. The whole log must be
/// dispatched.
pub(crate) fn restore_unreadable(
    queues: &ConsumeQueues,
    former_ends: &[QueueEnd],
    recovered: &Recovered,
) -> Result<()> {
    if recovered.plan.old_damage.unreadable.is_empty() {
        return Ok(());
    }
    // After a cut, they count messages that are gone.
    if recovered.before.notes.is_some_and(|notes| notes.dispatched_offset <= recovered.plan.end) {
        for QueueEnd { topic, queue_id, next_offset, kind } in former_ends {
            let state = recovered.topics.queue(topic, *queue_id);
            kind.iter().for_each(|kind| state.topic.set_kind(*kind));
            state.raise_next_offset(*next_offset);
        }
    }
    let log_min = recovered.log.min_offset();
    for counted in recovered.topics.queues() {
        let end = counted.next_offset();
        let kind = counted.topic.kind().filter(|_| end > 0);
        let queue = kind.and_then(|it| queues.queue(counted.topic_name(), counted.queue_id, it));
        match queue {
            // Retention may have removed all its messages.
            Some(queue) if !queue.exists() && log_min > 0 => queue.skip_to(end, log_min)?,
            Some(queue) => queue.end_in_damage(end)?,
            None => {}
        }
    }
    Ok(())
}

/// Continues the queues whose last messages were removed while the store had no consume queues.
/// Changes their files only if the whole log `is_dispatched`. Returns whether it has changed any.
pub(crate) fn restore_emptied(
    queues: &ConsumeQueues,
    recovered: &Recovered,
    is_dispatched: bool,
) -> bool {
    let Recovered { path, options, log, topics, environment, .. } = recovered;
    // A slave gets its queue offsets from its master.
    if log.min_offset() == 0 || options.role == Role::Slave {
        return false;
    }
    let mut has_changed = false;
    for QueueEnd { topic, queue_id, next_offset, kind } in read_queue_ends(&environment.disk, path)
    {
        let range = queues.find(&topic, queue_id).map(|queue| queue.range()).unwrap_or_default();
        let has_messages = !range.is_empty() || topics.end_of(&topic, queue_id) > range.end;
        if has_messages || next_offset <= range.end || next_offset > MAX_INDEX {
            continue;
        }
        let state = topics.queue(&topic, queue_id);
        // With a queue of the wrong kind, the topic would refuse the appends of its program.
        let kind = state.topic.kind().or(kind).filter(|kind| state.topic.check_kind(*kind).is_ok());
        let Some(queue) = kind.and_then(|kind| queues.queue(&topic, queue_id, kind)) else {
            continue;
        };
        state.topic.set_kind(queue.kind());
        state.raise_next_offset(next_offset);
        if is_dispatched {
            match queue.skip_to(next_offset, log.min_offset()) {
                Ok(()) => has_changed = true,
                // A store on a full disk must open. The next append or opening writes the queue.
                Err(error) => tracing::warn!(%error, "the end of an empty queue is not written"),
            }
        }
    }
    has_changed
}

/// Checks that the queues have all messages before the position in the checkpoint, and that a
/// record ends there. Returns that position, or `None` if the checkpoint cannot be trusted.
pub(crate) fn trusted_start(
    queues: &ConsumeQueues,
    log: &MappedFileQueue,
    notes: Notes,
) -> Result<Option<(WalkStart, DiscardedQueues)>> {
    let min = log.min_offset();
    let position = notes.dispatched_offset;
    if !(min..=log.committed().get()).contains(&position) {
        return Ok(None);
    }
    let left_out = queues.load(min, position)?;
    if !left_out.damaged.is_empty() || queues.summary() != notes.queues {
        return Ok(None);
    }
    let last = queues.last_message().filter(|last| *last >= min);
    let mut records =
        Records::new(log, last.unwrap_or(min)..position, CrcCheck::Verify).until_damage();
    let mut timestamp_ms = 0;
    while let Ok(Some(item)) = records.visit(|record| record.store_timestamp_ms()) {
        if let LogItem::Record(stored_ms) = item {
            timestamp_ms = stored_ms;
        }
    }
    let reached = records.offset() == position;
    Ok(reached.then_some((WalkStart { position, timestamp_ms }, left_out)))
}
