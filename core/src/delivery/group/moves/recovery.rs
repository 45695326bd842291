//! Ends the originals of copies that the log has and the offsets do not know. Otherwise a group
//! would get both.
//!
//! | After | The copies | Where they begin |
//! |---|---|---|
//! | a kill | retries and dead letters | an entry in the live file |
//! | any opening | the last move, if its log file is still there | the [`Bookmark`] |
//! | a backup, a promotion | all moves since the offsets were read | an entry in the offsets |
//! | these, a power failure | all retries and dead letters since then | another such entry |
//!
//! The last row is in `failures.rs`. It needs the job table, so it comes after the others.

use std::cell::{Cell, RefCell};

use cairnlog_log::MessageView;

use super::Bookmark;
use super::copies::{RetryInDoubt, find_originals};
use crate::collections::OrderedSet;
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::position::MessageState;
use crate::delivery::group::rules::record::{is_copy_in_own_queue, queue_offsets};
use crate::files::codec::properties::PROPERTY_REPLACES;
use crate::files::mapped::MappedFileQueue;
use crate::options::{RetentionRule, Role};
use crate::runtime::error::Result;
use crate::types::names::group_of_failed;
use crate::types::offset::PhysicalOffset;

impl Groups {
    /// Call this at an opening and at a promotion, before the offsets are saved.
    pub(crate) fn end_copied_originals(
        &self,
        log: &MappedFileQueue,
        role: Role,
        rule: RetentionRule,
    ) -> Result<()> {
        let mut interrupted = Vec::new();
        for (group, topic, queue_id, pending) in self.offsets.interrupted_retries() {
            if let Some(message) = self.message_at(log, &topic, queue_id, pending.offset) {
                interrupted.push(InterruptedRetry {
                    group,
                    topic,
                    queue_id,
                    offset: pending.offset,
                    log_end: pending.log_end,
                    message,
                });
            }
        }
        let last_move =
            Bookmark::read(&self.queues).filter(|it| it.moved_before > log.min_offset());
        let replayed = if role == Role::Slave { None } else { self.offsets.replay_from() };
        let starts =
            interrupted.iter().map(|it| it.log_end).chain(last_move.map(|it| it.copies_from));
        let Some(unknown_from) = starts.chain(replayed).min() else { return Ok(()) };
        // A slave has no bookmark, and keeps a file for a while after its messages have moved.
        let reads_all = replayed.is_some() && rule == RetentionRule::Jobs;
        let from = if reads_all { log.min_offset() } else { unknown_from };

        let mut retries: Vec<_> = interrupted
            .iter()
            .map(|it| RetryInDoubt::new(&it.group, &it.topic, &it.message, it.log_end))
            .collect();
        let hidden = Cell::new(None);
        let undone = RefCell::default();
        find_originals(log, from, &mut retries, &|original, copy| {
            if copy.physical_offset().get() >= unknown_from {
                self.end_moved(original, copy, &mut undone.borrow_mut());
            }
            if self.begin_queue_after(original, copy) {
                let copies_from = copy.physical_offset().get();
                let own = Bookmark { moved_before: original.file().end(), copies_from };
                hidden.set(Some(own.and(hidden.get())));
            }
        })?;
        for (it, _) in interrupted.iter().zip(&retries).filter(|(_, retry)| retry.is_stored()) {
            let end = it.offset + u64::from(it.message.record().message_count_in(&it.topic));
            self.with_queue(&it.group, &it.topic, it.queue_id, |queue| {
                queue.finish(it.offset..end)
            });
        }
        if replayed.is_some() {
            // No file has the start of a queue, so the next opening must find these copies, too.
            hidden.get().map_or(Ok(()), |bookmark| bookmark.save(&self.queues))?;
            self.offsets.set_replay_from(None);
        }
        Ok(())
    }

    /// `undone` has the copies that were ended in place of their originals. So are their copies.
    fn end_moved(
        &self,
        original: &MessageView,
        copy: &MessageView,
        undone: &mut OrderedSet<PhysicalOffset>,
    ) {
        let topic = original.topic();
        let queue_id = original.queue_id();
        let offsets = queue_offsets(&original.record().append_result());
        let appended = copy.record().append_result();
        let is_in_own_queue = is_copy_in_own_queue(copy);
        let topic_of_group = if is_in_own_queue { original.topic() } else { copy.topic() };
        let group = group_of_failed(&topic_of_group).filter(|it| self.still_has(it, &topic, copy));
        // By offsets from before a group has left, it would pass the job that it has returned.
        let group = group.filter(|it| !self.is_repeat(it, copy));
        if let Some(group) = group {
            self.with_queue(group, &topic, queue_id, |queue| {
                if copy.property(PROPERTY_REPLACES).is_none() {
                    queue.finish(offsets.clone());
                } else if queue.state(offsets.start) != MessageState::Done
                    || undone.contains(&original.physical_offset())
                {
                    // Later jobs of this orderly queue may have no copy.
                    queue.finish(queue_offsets(&appended));
                    undone.insert(copy.physical_offset());
                }
            });
        }
        if !is_in_own_queue {
            return;
        }
        self.pass_repeats(&copy.topic(), &[appended]);
        if copy.topic() == topic {
            self.offsets.move_leftover(&topic, queue_id, offsets, queue_offsets(&appended));
        }
    }

    /// Lets a queue begin after a message whose copy is at its end. Returns false for other copies.
    fn begin_queue_after(&self, original: &MessageView, copy: &MessageView) -> bool {
        if !is_copy_in_own_queue(copy) || copy.topic() != original.topic() {
            return false;
        }
        let end = queue_offsets(&original.record().append_result()).end;
        let queue = self.queues.find(&original.topic(), original.queue_id());
        queue.inspect(|queue| queue.begin_at(end)).is_some()
    }

    /// Whether a group has had a topic ever since a copy was appended.
    pub(super) fn still_has(&self, group: &str, topic: &str, copy: &MessageView) -> bool {
        if group_of_failed(topic) == Some(group) {
            return self.names().iter().any(|known| known == group);
        }
        let start = self.offsets.start(group, topic).unwrap_or_default();
        self.offsets.consumes(group, topic) && start.log_end <= copy.physical_offset().get()
    }
}

/// A message of which the live file says that its copy was being appended.
struct InterruptedRetry {
    group: String,
    topic: String,
    queue_id: i32,
    offset: u64,
    /// The end of the log before the append.
    log_end: u64,
    message: MessageView,
}
