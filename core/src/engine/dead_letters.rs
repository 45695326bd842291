//! Retries and deletes dead letters, also those of a group that was replaced or deleted.
//!
//! A retried job goes to the group that has the place of its own in the topic. Without one, it
//! returns to its topic, and waits there for the next group like the other leftovers.

use cairnlog_log::MessageView;
use cairnlog_log::internals::read_at;

use super::Engine;
use super::steering::Change;
use super::succession::is_single;
use crate::delivery::group::backlog::dead_letters::Which;
use crate::delivery::group::moves::return_to_topic;
use crate::delivery::group::rules::record::queue_offsets;
use crate::runtime::error::Result;
use crate::types::names::DEAD_LETTER_TOPIC_PREFIX;

impl Engine {
    /// Changes the letters that were dead when the log ended at `before`, and returns their number.
    /// The caller keeps retention from moving jobs.
    pub(super) fn change_letters(
        &self,
        group: &str,
        which: Which<'_>,
        change: Change,
        before: u64,
    ) -> Result<u64> {
        let groups = self.all_groups()?;
        let letters = self.dead_letters(group)?.before(before);
        let topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
        // A broker leaves dead letters of groups without offsets, and needs the offset among them.
        let was_deleted = (self.keeps_jobs() || groups.offsets.has_left(group, &topic))
            && !groups.names().iter().any(|name| name == group);
        let count = match change {
            Change::Retry => letters
                .retry(groups, &self.writer, which, |jobs| self.leave_letters(group, jobs))?,
            Change::Delete | Change::Cancel => letters.delete(groups, which)?,
        };
        self.save_change()?;
        // Its offset among the dead letters must not bring the group back.
        if was_deleted && groups.offsets.has(group, &topic) {
            self.keep_dead_letters(group)?;
            groups.forget_if_only_in(group, &topic);
            self.save_change()?;
        }
        Ok(count)
    }

    /// Adds the jobs of dead letters to what a group has left in their topics, and saves that.
    fn leave_letters(&self, group: &str, jobs: &[(String, MessageView)]) -> Result<()> {
        let writer = &self.writer;
        let groups = self.all_groups()?;
        self.dispatch_appended()?;
        let source = self.job_source()?;
        for of_topic in jobs.chunk_by(|one, next| one.0 == next.0) {
            let topic = of_topic.first().map_or("", |(topic, _)| topic);
            groups.expect_copies(topic, None, writer.log.files().published())?;
            for (_, letter) in of_topic {
                let record = source.jobs.with(|table| {
                    if let Some(it) =
                        source.record_in_topic(table, topic, letter)?.filter(is_single)
                    {
                        return Ok(it.record().append_result());
                    }
                    // This checks the CRC. Otherwise a damaged body would get a CRC that fits.
                    let letter = read_at(source.log, letter.physical_offset())?;
                    let queue_id = self.moved_jobs(group, topic)?.queue_id_of(&letter);
                    let clock = writer.clock_steps.hold();
                    let copy = return_to_topic(writer, &clock, &letter, topic, queue_id)?;
                    writer.keep_file_in_rebuilds(table, copy, clock.now_ms)?;
                    groups.pass_repeats(topic, &[copy]);
                    Ok(copy)
                })?;
                groups.offsets.change_leftovers(group, topic, record.queue_id, |leftovers| {
                    leftovers.finished.remove(queue_offsets(&record));
                    leftovers.waiting.insert(queue_offsets(&record));
                    leftovers.taken.insert(queue_offsets(&record));
                });
            }
        }
        groups.persist()
    }
}
