//! Checks that a reader, which has only the files, counts and lists the jobs as the store does.

use super::failure::{Checked, ensure};
use super::plan::{GROUPS, SUBSCRIPTIONS, Set, TAGS, TOPICS};
use super::run::Run;
use crate::{JobInfo, PhysicalOffset, StoreReader};

impl Run {
    pub(super) fn check_reader_counts(&self) -> Checked {
        let reader = self.machine.open_store_reader()?;
        let rows = reader.backlogs()?;
        let own = self.caller().backlogs()?;
        if rows != own && self.is_freeing_file()? {
            return Ok(());
        }
        ensure!(rows == own, "a reader has other counts", "{rows:?} for {own:?}");
        for row in &rows {
            let Some(group) = &row.group else { continue };
            let own = self.caller().backlog(group, &row.topic)?;
            let is_equal = own == row.counts && own.paused == row.counts.paused;
            ensure!(is_equal, "a reader has other counts", "{row:?} for {own:?}");
            // A reader learns of a change of the clock when the store has saved it.
            let is_as_old = own.oldest_ready_age == row.counts.oldest_ready_age
                || self.model.time.clock_was_set();
            ensure!(is_as_old, "a reader has another age", "{row:?} for {own:?}");
            if own.running > 0 {
                let id = |job: crate::Result<JobInfo>| job.map(|job| job.id).ok();
                let read = reader.jobs(group, &row.topic, Set::Running).map(id);
                let is_equal = read.eq(self.caller().jobs(group, &row.topic, Set::Running).map(id));
                ensure!(is_equal, "a reader lists other running jobs", "{row:?}");
            }
        }
        self.check_attendance(&reader)
    }

    /// Whether retention has let a queue begin after a record whose file it has not deleted yet.
    fn is_freeing_file(&self) -> Checked<bool> {
        for message in self.store().scan_records(PhysicalOffset::new(self.start()))? {
            let message = message?;
            let start =
                self.store().group_states().queue_start(&message.topic(), message.queue_id());
            if message.record().is_queued() && message.queue_offset().get() < start {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn check_attendance(&self, reader: &StoreReader) -> Checked {
        for shown in reader.filters()? {
            let Some(group) = GROUPS.iter().position(|name| *name == shown.group) else { continue };
            let text_of = |worker| self.setup.tag_of(worker).map_or("*", |tag| TAGS[tag]);
            let has_consumer = SUBSCRIPTIONS[group].iter().any(|it| TOPICS[*it] == shown.topic)
                && self.members(group).any(|worker| text_of(worker) == shown.filter.to_string());
            ensure!(shown.has_consumer == has_consumer, "a filter is shown wrong", "{shown:?}");
        }
        Ok(())
    }
}
