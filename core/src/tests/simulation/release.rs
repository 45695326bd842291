//! Checks that the default rule of retention deletes neither too much nor too little.

use super::failure::{Checked, ensure};
use super::lists::ALL;
use super::model::{Attempt, Done, Source, State};
use super::plan::{Rule, Span};
use super::retention::offset_at;
use super::run::Run;
use crate::PhysicalOffset;
use crate::tests::scene::SEGMENT;

/// How much larger than its original a copy may be.
const GROWTH_BYTES: u64 = 100;
/// How much space a unique key may need.
const KEY_BYTES: u64 = 256;

impl Run {
    /// Checks a call that has deleted so many bytes. Before it, the log ended at `end`.
    pub(super) fn check_released(
        &self,
        rule: Rule,
        min: u64,
        mut max: u64,
        end: u64,
        deleted: u64,
    ) -> Checked {
        if matches!(rule, Rule::Expired | Rule::Round) {
            // Copies make the log larger, which can release more files.
            max = max.max(self.released_by_size());
        }
        let kind = match rule {
            Rule::Consumed => "remove_consumed deletes an unread message",
            _ => "retention deletes a file too early",
        };
        let start = self.start();
        ensure!(
            start <= max.max(start - deleted),
            kind,
            "up to {start}, but only {max} is released"
        );
        self.check_copies(end, deleted)?;
        self.check_dense(min.min(end.saturating_sub(1)) / SEGMENT * SEGMENT)
    }

    /// The physical offsets up to which a rule surely releases the log, and up to which it may.
    pub(super) fn released(&self, rule: Rule) -> Checked<(u64, u64)> {
        let store = self.store();
        let start = self.start();
        let end = self.end();
        Ok(match rule {
            Rule::Before(percent) => (offset_at(store, percent), offset_at(store, percent)),
            Rule::Consumed => {
                // A power failure can have made the group of the fillers forget them.
                self.fill(0)?;
                let first = |stays: fn(&Self, &Attempt) -> bool| {
                    let kept = self.model.attempts.iter().filter(|it| !it.is_before(start));
                    let positions = kept.filter(|it| stays(self, it)).filter_map(|it| it.position);
                    positions.map(|position| position.offset).min().unwrap_or(end)
                };
                (first(Self::may_be_unread), first(Self::is_unread))
            }
            // The model does not know the age of files then.
            Rule::Expired | Rule::Round if self.model.time.clock_was_set() => {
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
        for message in self.store().scan_records(PhysicalOffset::new(self.start()))? {
            let message = message?;
            if message.store_timestamp_ms() > old_ms {
                return Ok(message.physical_offset().get());
            }
        }
        Ok(self.end())
    }

    /// Whether the group of an attempt has a position in the queue of its record.
    fn has_position(&self, attempt: &Attempt) -> bool {
        let model = &self.model;
        let queue = attempt.position.map(|position| position.queue);
        let own = (attempt.group, model.jobs[attempt.job].topic);
        let mut committed = model.committed.iter().filter(|it| (it.0, it.1) == own).peekable();
        model.begun.contains(&own)
            && (committed.peek().is_none() || committed.any(|it| Some(it.2) == queue))
    }

    fn is_unread(&self, attempt: &Attempt) -> bool {
        let model = &self.model;
        let waits = |it: &Attempt| it.is_live() && !it.is_revoked && !it.may_be_expired;
        let mut first = model.attempts_of(attempt.job).filter(|it| it.source == Source::Topic);
        match attempt.source {
            Source::Topic => waits(attempt) && (self.has_position(attempt) || first.all(waits)),
            Source::Retries => waits(attempt),
            Source::DeadLetters => attempt.needs_alert() && (model.has_alerts || waits(attempt)),
        }
    }

    /// Whether a delivered job of the same queue was deleted with its file. While a worker holds
    /// that job, the committed offset of the group stays before this attempt.
    fn follows_dropped_delivery(&self, attempt: &Attempt) -> bool {
        let queue = |it: &Attempt| {
            let topic = self.model.jobs[it.job].topic;
            (it.group, it.source, topic, it.position.map(|position| position.queue))
        };
        let mut dropped = self.model.attempts.iter().filter(|it| it.is_before(self.dropped_before));
        dropped.any(|it| {
            it.state == State::Gone && it.deliveries.max > 0 && queue(it) == queue(attempt)
        })
    }

    fn may_be_unread(&self, attempt: &Attempt) -> bool {
        let model = &self.model;
        let is_open = attempt.state != State::Finished || self.follows_dropped_delivery(attempt);
        let topic = model.jobs[attempt.job].topic;
        match attempt.source {
            Source::Topic => {
                !model.has_group(topic) || is_open && model.begun.contains(&(attempt.group, topic))
            }
            Source::Retries => is_open,
            Source::DeadLetters => {
                is_open || model.has_alerts && matches!(attempt.alerted, Done::No | Done::Maybe)
            }
        }
    }

    /// Checks that retention has appended no more than it has deleted. The log ended at `end`.
    fn check_copies(&self, end: u64, deleted: u64) -> Checked {
        let from = PhysicalOffset::new(self.start().max(end));
        let mut copied = 0;
        for message in self.store().scan_records(from)? {
            copied += u64::from(message?.size_bytes()).saturating_sub(GROWTH_BYTES);
        }
        // The store may also record that the clock was set.
        let is_within = copied <= deleted + 1024;
        ensure!(is_within, "retention copies more than it deletes", "{copied} for {deleted} bytes");
        Ok(())
    }

    /// Checks that each prefix of the files that stay before `released` is more than half live. One
    /// file of slack is allowed.
    fn check_dense(&self, released: u64) -> Checked {
        let min = self.start();
        if released <= min + SEGMENT {
            return Ok(());
        }
        let mut live = self.halves()?;
        live.extend(self.store().delays(&ALL)?.first.into_iter().map(|listed| listed.message));
        let key_bytes = self.model.claims().count() as u64 * KEY_BYTES + self.model.result_bytes();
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
