//! Scans with options. The engine adds its queues and its key index to the scan of the log, and the
//! jobs that a key finds although their records lack it.

use std::ops::Range;

use cairnlog_log::internals::{Direction, Selection};
use cairnlog_log::{FollowerInfo, MessageView, OnDamage, ReadableLog, Scan, ScanOptions};

use super::ReadableStore;
use crate::collections::Sort;
use crate::jobs::Identity;
use crate::runtime::error::Result;
use crate::types::names::TIMER_TOPIC;
#[cfg(doc)]
use crate::types::status::Status;

/// Searches for the *stand-ins* of a scan by key: the records that `query_key` returns although
/// they lack the topic or the key.
struct StandInSearch<'a> {
    store: &'a ReadableStore,
    key: &'a str,
    is_durable: bool,
    /// The damage in which a stand-in can be. The scan reports it when it gets there.
    damaged: Vec<Range<u64>>,
}

impl ReadableStore {
    /// Like [`Self::scan`], with options: for one topic or key, between offsets or times,
    /// backwards, only durable messages, or past damage.
    ///
    /// The scan jumps over the messages that it does not want, as far as the block index, the
    /// queues and the key index show them. If these are missing or damaged, it reads more, and
    /// returns the same messages.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the scan would begin after the end of the log, or forwards
    ///   at a message that was removed. Or a reverse scan would end after the end of the log.
    /// - [`Status::InvalidArgument`]: a reverse scan would end after the offset at which it begins,
    ///   or its `from_time` is after its `until_time`. Or the key is empty or has a space, or a
    ///   time can only be in seconds.
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::MissingFile`]: the oldest log file is lost, and the scan would need it.
    /// - [`Status::Corruption`]: the log before its bookmark or its name has changed.
    pub fn scan_with(&self, options: &ScanOptions<'_>) -> Result<Scan> {
        let mut scan = self.log_for("scan")?.scan_unselected(options)?;
        let mut selection = Selection::of(options);
        if let Some(key) =
            options.key.filter(|_| options.queue_id.is_none() && !options.is_only_opened)
        {
            let is_durable = options.durable || options.name.is_some();
            let mut search = StandInSearch { store: self, key, is_durable, damaged: Vec::new() };
            let stand_ins = search.run(options)?;
            selection.stand_ins = stand_ins.iter().map(|record| record.start).collect();
            scan = scan.including(&stand_ins).including(&search.damaged);
        }
        self.select(scan, selection)
    }

    /// Lists the [names](ScanOptions::name) under which programs scan the log, in their order.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::PermissionDenied`]: their directory cannot be read.
    pub fn followers(&self) -> Result<Vec<FollowerInfo>> {
        self.log_for("scan")?.followers()
    }

    /// Deletes a name, so that it no longer keeps log files. Returns false if there is none. This
    /// also works in a reader.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: no scan can have this name.
    /// - [`Status::StoreLocked`]: a scan holds it.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: its file cannot be deleted.
    pub fn delete_follower(&self, name: &str) -> Result<bool> {
        self.log_for("scan")?.delete_follower(name)
    }

    /// Lets other scans have the names that the scans of this store or reader hold.
    pub(crate) fn release_names(&self) {
        self.local.iter().for_each(ReadableLog::release_names);
    }

    /// Makes a new scan return only the selected messages, and jump to them.
    pub(super) fn select(&self, scan: Scan, selection: Selection) -> Result<Scan> {
        let direction = if scan.is_reverse() { Direction::Backwards } else { Direction::Forwards };
        let locator = self.reading.as_ref().and_then(|it| it.locator(&selection, direction));
        let scan = self.log_for("scan")?.select(scan, selection);
        Ok(locator.into_iter().fold(scan, Scan::locating))
    }
}

impl StandInSearch<'_> {
    /// The ranges of the stand-ins of a scan, in the order of the log.
    fn run(&mut self, options: &ScanOptions<'_>) -> Result<Vec<Range<u64>>> {
        let found = match options.topic {
            None if !options.all_records => Vec::new(),
            None | Some(TIMER_TOPIC) => self.scheduled()?,
            Some(topic) => self.moved(topic)?,
        };
        let range = |it: &MessageView| it.physical_offset().get()..it.end_offset().get();
        let mut ranges: Vec<_> = found.iter().map(range).collect();
        ranges.order_by(|range| range.start);
        Ok(ranges)
    }

    /// The scheduled jobs with the key as their unique key.
    fn scheduled(&mut self) -> Result<Vec<MessageView>> {
        if self.store.reading.is_none() {
            return Ok(Vec::new());
        }
        self.store.scheduled_with(self.key).or_else(|error| {
            tracing::debug!(%error, "a scan searches the log in place of the job table");
            let mut found = Vec::new();
            let key = self.key;
            self.for_each(ScanOptions::new().topic(TIMER_TOPIC), &mut |job| {
                found.extend(job.record().has_unique_key(key).then_some(job));
            })?;
            Ok(found)
        })
    }

    /// The newest record of each job with the key that is left only in the groups of a topic.
    fn moved(&mut self, topic: &str) -> Result<Vec<MessageView>> {
        let key = self.key;
        let mut jobs = self.store.jobs_in_groups(topic, &mut |searched| {
            let mut found = if searched == TIMER_TOPIC { self.scheduled()? } else { Vec::new() };
            self.for_each(ScanOptions::new().topic(searched).key(key), &mut |it| found.push(it))?;
            Ok(found)
        })?;
        if !jobs.is_empty() {
            self.for_each(ScanOptions::new().topic(topic).key(key), &mut |message| {
                jobs.remove(&Identity::of(&message.record()).id);
            })?;
        }
        Ok(jobs.into_values().collect())
    }

    /// Scans stored records, without stand-ins. It reads backwards, because retention cannot
    /// overtake that.
    fn for_each(
        &mut self,
        wanted: ScanOptions<'_>,
        take: &mut dyn FnMut(MessageView),
    ) -> Result<()> {
        let options = ScanOptions::new().reverse(true).durable(self.is_durable).unpack(false);
        let scan =
            self.store.log_for("scan")?.scan_unselected(&options.on_damage(OnDamage::Skip))?;
        let mut scan = self.store.select(scan.keeping_damage(), Selection::of(&wanted))?;
        scan.by_ref().try_for_each(|message| message.map(&mut *take))?;
        self.damaged.extend(scan.skipped().iter().map(|it| it.start.get()..it.end.get()));
        Ok(())
    }
}
