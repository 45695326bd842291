//! Ends the originals of the copies that a killed process has appended: of retries, dead letters
//! and moved messages. Otherwise a group would get both.

use super::copies::{RetryInDoubt, find_originals};
use super::groups::Groups;
use super::moves::record::is_copy_in_own_queue;
use super::moves::{Bookmark, queue_offsets};
use super::position::MessageState;
use crate::files::codec::properties::PROPERTY_REPLACES;
use crate::files::mapped::MappedFileQueue;
use crate::log::commit_log::MessageView;
use crate::types::names::group_of_failed;

impl Groups {
    /// Call this at opening, before the offsets are saved.
    pub(crate) fn end_copied_originals(&self, log: &MappedFileQueue) {
        let mut noted = Vec::new();
        for (group, topic, queue_id, note) in self.offsets.interrupted_retries() {
            if let Some(message) = self.message_at(log, &topic, queue_id, note.offset) {
                noted.push(InterruptedRetry {
                    group,
                    topic,
                    queue_id,
                    offset: note.offset,
                    log_end: note.log_end,
                    message,
                });
            }
        }
        let last_move =
            Bookmark::read(&self.queues).filter(|it| it.moved_before > log.min_offset());
        let starts = noted.iter().map(|it| it.log_end).chain(last_move.map(|it| it.copies_from));
        let Some(from) = starts.min() else { return };

        let mut retries: Vec<_> = noted
            .iter()
            .map(|it| RetryInDoubt::new(&it.group, &it.topic, &it.message, it.log_end))
            .collect();
        find_originals(log, from, &mut retries, &|original, copy| self.end_moved(original, copy));
        for (it, _) in noted.iter().zip(&retries).filter(|(_, retry)| retry.is_stored()) {
            let end = it.offset + u64::from(it.message.record().message_count_in(&it.topic));
            self.with_queue(&it.group, &it.topic, it.queue_id, |queue| {
                queue.finish(it.offset..end)
            });
        }
    }

    fn end_moved(&self, original: &MessageView, copy: &MessageView) {
        let topic = original.topic();
        let queue_id = original.queue_id();
        let offsets = queue_offsets(&original.record().append_result());
        let appended = copy.record().append_result();
        let is_in_own_queue = is_copy_in_own_queue(copy);
        let topic_of_group = if is_in_own_queue { original.topic() } else { copy.topic() };
        let group = group_of_failed(&topic_of_group).filter(|it| self.still_has(it, &topic, copy));
        if let Some(group) = group {
            self.with_queue(group, &topic, queue_id, |queue| {
                if copy.property(PROPERTY_REPLACES).is_none() {
                    queue.finish(offsets.clone());
                } else if queue.state(offsets.start) != MessageState::Done {
                    // Later jobs of this orderly queue may have no copy.
                    queue.finish(queue_offsets(&appended));
                }
            });
        }
        if !is_in_own_queue {
            return;
        }
        self.pass_repeats(&copy.topic(), &[appended]);
        if copy.topic() == topic
            && let Some(queue) = self.queues.find(&topic, queue_id)
        {
            queue.begin_at(offsets.end);
            self.offsets.move_leftover(&topic, queue_id, offsets, queue_offsets(&appended));
        }
    }

    /// Whether a group has had a topic ever since a copy was appended.
    fn still_has(&self, group: &str, topic: &str, copy: &MessageView) -> bool {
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
