//! Runs retention, and checks that it deletes neither too much nor too little.

use super::failure::{Checked, ensure};
use super::lists::ALL;
use super::model::{Done, Ready};
use super::plan::{Group, Rule, Span};
use super::run::Run;
use crate::tests::scene::SEGMENT;
use crate::tests::warnings_of;
use crate::{PhysicalOffset, RemovedFiles, Store};

/// How much larger than its original a copy may be.
const GROWTH_BYTES: u64 = 100;
/// How much space a unique key may need.
const KEY_BYTES: u64 = 256;

/// The physical offset at a percentage of the log.
fn offset_at(store: &Store, percent: u64) -> u64 {
    let (start, end) = (store.min_offset().get(), store.max_offset().get());
    start + (end - start) * percent / 100
}

pub(super) fn remove(store: &Store, rule: Rule) -> crate::Result<RemovedFiles> {
    match rule {
        Rule::Before(percent) => {
            store.remove_before(PhysicalOffset::new(offset_at(store, percent)))
        }
        Rule::Consumed => store.remove_consumed(),
        Rule::Expired => store.remove_expired(),
        Rule::Round => {
            // The cleaner's thread removes only what the other threads have synced and dispatched.
            store.flush()?;
            store.dispatch_all()?;
            store.cleaner().round(|| false)
        }
    }
}

impl Run {
    pub(super) fn retain(&mut self, rule: Rule) -> Checked {
        let (start, end) = (self.store().min_offset().get(), self.end());
        let (least, mut most) = self.released(rule)?;
        let dead_letters = [Group::Levels, Group::Delays].map(|group| {
            self.unfinished(group, &[group.dead_letter_topic()]).first().map(|(offset, _)| *offset)
        });
        let (removed, warnings) = warnings_of(|| remove(self.store(), rule));
        let (removed, min) = (removed?, self.store().min_offset().get());
        ensure!(
            removed.bytes == min - start,
            "retention counts wrong",
            "{removed:?}, {start}..{min}"
        );
        if matches!(rule, Rule::Expired | Rule::Round) {
            // Copies make the log larger, which can release more files.
            most = most.max(self.released_by_size());
        }
        let kind = match rule {
            Rule::Consumed => "remove_consumed deletes an unread message",
            _ => "retention deletes a file too early",
        };
        ensure!(min <= most, kind, "up to {min}, but only {most} is released");
        self.check_transactions()?;
        self.check_copies(end, removed.bytes)?;
        self.check_kept(least.min(end.saturating_sub(1)) / SEGMENT * SEGMENT)?;
        let deletes_dead_letters = dead_letters.iter().flatten().any(|offset| *offset < min);
        let is_silent = deletes_dead_letters && !warnings.concat().contains("dead letter");
        ensure!(!is_silent, "retention deletes dead letters without a warning", "{warnings:?}");
        Ok(())
    }

    /// The physical offsets up to which a rule surely releases the log, and up to which it may.
    fn released(&self, rule: Rule) -> Checked<(u64, u64)> {
        let (store, end) = (self.store(), self.end());
        Ok(match rule {
            Rule::Before(percent) => (offset_at(store, percent), offset_at(store, percent)),
            Rule::Consumed => {
                let first = |stays: fn(&Self, &Ready) -> bool| {
                    let mut ready = self.model.ready.range(store.min_offset().get()..);
                    ready.find(|(_, ready)| stays(self, ready)).map_or(end, |(offset, _)| *offset)
                };
                (first(Self::may_be_unread), first(Self::is_unread))
            }
            // The model does not know the age of files then.
            Rule::Expired | Rule::Round if self.model.clock_was_set => {
                (self.released_by_size(), end)
            }
            Rule::Expired | Rule::Round => {
                let released = self.released_by_size().max(self.released_by_age()?);
                (released, released)
            }
        })
    }

    /// The beginning of the first file from which on the log is within `max_total_bytes`.
    fn released_by_size(&self) -> u64 {
        match self.setup.max_files {
            0 => 0,
            files => self.end().saturating_sub(files * SEGMENT).next_multiple_of(SEGMENT),
        }
    }

    /// The physical offset of the first record that is not old enough.
    fn released_by_age(&self) -> Checked<u64> {
        let old_ms = self.now_ms() - Span::Hours(self.setup.reserved_hours.cast_signed()).ms();
        for message in self.store().scan(self.store().min_offset())? {
            let message = message?;
            if message.store_timestamp_ms() > old_ms {
                return Ok(message.physical_offset().get());
            }
        }
        Ok(self.end())
    }

    /// What the groups that have a position in the topic of a message have done with it, and
    /// whether this position counts for its queue.
    fn readers<'a>(&'a self, ready: &'a Ready) -> impl Iterator<Item = (Done, bool)> + 'a {
        let positions = self.model.positions.iter().filter(|(_, topic, _)| *topic == ready.topic);
        positions.map(|(group, _, queue)| {
            (ready.done[*group as usize], queue.is_none_or(|queue| queue == ready.queue))
        })
    }

    fn is_unread(&self, ready: &Ready) -> bool {
        ready.done == [Done::No; 4] || self.readers(ready).any(|reader| reader == (Done::No, true))
    }

    fn may_be_unread(&self, ready: &Ready) -> bool {
        // A dead letter is also needed until its own group has retried it.
        let is_kept = |group: Group| {
            ready.topic == group.dead_letter_topic() && ready.done[group as usize] != Done::Yes
        };
        !ready.done.contains(&Done::Yes)
            || self.readers(ready).any(|(done, _)| done != Done::Yes)
            || is_kept(Group::Levels)
            || is_kept(Group::Delays)
    }

    /// Checks that retention has appended no more than it has deleted. The log ended at `end`.
    fn check_copies(&self, end: u64, deleted: u64) -> Checked {
        let (from, mut copied) = (self.store().min_offset().max(PhysicalOffset::new(end)), 0);
        for message in self.store().scan(from)? {
            copied += u64::from(message?.size_bytes()).saturating_sub(GROWTH_BYTES);
        }
        // The store may also note that the clock was set.
        let is_within = copied <= deleted + 1024;
        ensure!(is_within, "retention copies more than it deletes", "{copied} for {deleted} bytes");
        Ok(())
    }

    /// Checks that each prefix of the files that stay before `released` is more than half live. One
    /// file of slack is allowed.
    fn check_kept(&self, released: u64) -> Checked {
        let min = self.store().min_offset().get();
        if released <= min + SEGMENT {
            return Ok(());
        }
        let mut live = self.halves()?;
        live.extend(self.store().delays(&ALL)?.first.into_iter().map(|listed| listed.message));
        let keys = self.model.claims.iter().filter(|claim| !claim.end.has_come(self.now_ms()));
        let key_bytes = keys.count() as u64 * KEY_BYTES;
        for end in (min + SEGMENT..=released).step_by(SEGMENT as usize) {
            let inside = live.iter().filter(|message| message.physical_offset().get() < end);
            let sizes = inside.map(|message| u64::from(message.size_bytes()) + GROWTH_BYTES);
            let bytes = sizes.sum::<u64>() + key_bytes;
            let is_dense = 2 * bytes + SEGMENT >= end - min;
            ensure!(
                is_dense,
                "retention keeps sparse files",
                "{min}..{end} has {bytes} live bytes"
            );
        }
        Ok(())
    }
}
