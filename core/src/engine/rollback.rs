//! Decides whether a group replaces another one a second time.
//!
//! The option `replaces` stays in a program after its rename. If the old name returns, that is
//! either a rollback, or a new group that works beside the successor. It is a rollback only if the
//! successor has finished no job that came since. In doubt both groups stay, because a repeated job
//! is better than a lost one.

use super::Engine;
use super::merging::id_of;
use super::peer::Peer;
use crate::collections::OrderedSet;
use crate::delivery::group::backlog::Snapshot;
use crate::delivery::group::moves::record::came_at;
use crate::files::state::consumer_offsets::Return;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

impl Engine {
    /// Call this when a group begins with a topic.
    pub(super) fn note_return(&self, group: &str, topic: &str) -> Result<()> {
        let groups = self.all_groups()?;
        let ranges = groups.ranges_of(&self.writer, topic).into_iter();
        let queue_ends = ranges.map(|(queue_id, range)| (queue_id, range.end.get())).collect();
        let log_end = self.writer.log.queue().published();
        groups.offsets.note_return(group, topic, Return { log_end, queue_ends, is_merging: false });
        Ok(())
    }

    /// Fails if `group` has replaced `other` before, unless that has returned in a rollback. Returns
    /// this return then. The caller keeps retention from moving jobs.
    pub(super) fn check_rollback(
        &self,
        group: &str,
        other: &str,
        topic: &str,
    ) -> Result<Option<Return>> {
        let offsets = &self.all_groups()?.offsets;
        let departure = offsets.departure(other, topic).filter(|it| it.was_replaced_by(group));
        let Some(departure) = departure else { return Ok(None) };
        let returned = departure.returned.unwrap_or_else(|| Return {
            log_end: offsets.start(other, topic).unwrap_or_default().log_end,
            ..Return::default()
        });
        if !returned.is_merging && self.may_have_finished_since(group, other, topic, &returned)? {
            let what = "this group has replaced the other one before, and may have worked beside \
                        it since its return";
            return Err(Error::new(Status::Unsupported, what)
                .advise("remove the option, or delete the other group if no worker runs it"));
        }
        Ok(Some(returned))
    }

    /// Saves the decision, because the merge itself finishes jobs, and a crash may interrupt it.
    pub(super) fn end_rollback(&self, other: &str, topic: &str, returned: Return) -> Result<()> {
        let groups = self.all_groups()?;
        groups.offsets.note_return(other, topic, Return { is_merging: true, ..returned });
        groups.persist()
    }

    fn may_have_finished_since(
        &self,
        group: &str,
        other: &str,
        topic: &str,
        returned: &Return,
    ) -> Result<bool> {
        let groups = &**self.all_groups()?;
        let log = self.writer.log.queue();
        let deleted_part = returned.log_end..log.min_offset();
        let itself = Peer::new(groups, group.to_owned(), other, topic);
        let positions = Snapshot::take(&self.writer, groups, group, topic)?;

        // A job that has moved or failed is done in its topic, too.
        let mut unfinished = OrderedSet::new();
        let mut moved = 0;
        self.for_each_unfinished_copy(&positions, group, topic, &mut |_, job| {
            unfinished.insert(id_of(job));
            moved += u64::from(deleted_part.contains(&came_at(job)));
            Ok(())
        })?;
        let mut deleted = 0;
        for (queue_id, range) in groups.ranges_of(&self.writer, topic) {
            let first = returned.queue_ends.get(&queue_id).copied().unwrap_or(0);
            deleted += range.start.get().saturating_sub(first);
            let done = positions.done(topic, queue_id);
            for offset in done.runs_in(first.max(range.start.get())..range.end.get()).flatten() {
                let Some(job) = groups.message_at(log, topic, queue_id, offset) else {
                    return Ok(true);
                };
                if came_at(&job) >= returned.log_end
                    && itself.wants(&job)
                    && !unfinished.contains(&id_of(&job))
                    && !self.writer.jobs()?.with(|table| table.is_revoked(&job.record()))?
                {
                    return Ok(true);
                }
            }
        }
        Ok(!deleted_part.is_empty() && deleted > moved)
    }
}
