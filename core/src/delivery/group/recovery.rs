//! Ends the attempts whose retry or dead letter a killed process has appended.
//!
//! Otherwise the group would get both the retry and the redelivery. The same holds for a dead
//! letter that was being retried.

use super::groups::Groups;
use super::retry::is_made_of;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::files::state::Return;
use crate::log::commit_log::{LogItem, Walk, find_at};

impl Groups {
    /// Call this at opening, before the offsets are saved.
    pub(crate) fn complete_returns(&self, log: &MappedFileQueue) {
        for (group, topic, queue_id, Return { offset, log_end }) in self.offsets.left_returns() {
            let queue = self.queues.find(&topic, queue_id);
            let unit = queue.and_then(|it| it.units(offset..offset.saturating_add(1)).next()?.ok());
            let Some(unit) = unit else { continue };
            let Some(message) = find_at(log, unit.physical_offset) else { continue };
            let mut walk = Walk::new(log, log_end.max(log.min_offset()), CrcCheck::Skip);
            let mut missing = unit.messages;
            while missing > 0 && walk.position() < log.published() {
                match walk.visit(|record| is_made_of(record, (&group, &topic), &message)) {
                    LogItem::Record(true) => missing -= 1,
                    LogItem::Record(false) | LogItem::Blank(..) => {}
                    LogItem::Free | LogItem::Damaged(_) => break,
                }
            }
            if missing == 0 {
                self.with_queue(&group, &topic, queue_id, |it| it.finish(offset..unit.index_end()));
            }
        }
    }
}
