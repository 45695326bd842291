//! Appends each row of an outbox once, whatever its relays do and however long they take.
//!
//! A *mark* is a physical offset. With it, a relay gets all unconfirmed rows before it, and deletes
//! them before it reads the table. So if a row that it reads has been relayed, the record of that
//! is after the mark. The store finds the record as long as its log reaches back to the mark.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use super::Engine;
use crate::backend::{OutboxRow, Relayed, Relaying, RowJob, Waiting};
use crate::collections::OrderedSet;
use crate::files::codec::properties::PROPERTY_OUTBOX;
use crate::log::jobs::{OutboxNote, RelayedRow};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::PhysicalOffset;
use crate::types::row_id::RowId;

impl Relaying for Engine {
    fn check_job(&self, message: &Message<'_>) -> Result<i64> {
        let (writer, builder) = (&self.writer, &self.writer.builder);
        writer.check_readable().and(self.check_has_jobs())?;
        writer.check_new(message)?;
        Ok(builder.wait_ms(builder.level(message, message.topic)?))
    }

    fn add_outbox(&self) -> Result<String> {
        self.check_steering()?;
        // Such a number is exact in any reader of JSON.
        let outbox = RandomState::new().hash_one(self.writer.clock.wall_ms()) >> 11;
        let note = OutboxNote { outbox, ..OutboxNote::default() };
        self.writer.with_jobs(|_, now_ms| self.writer.write_outbox_note(&note, now_ms))?;
        self.make_safe(self.writer.log.queue().published()).map(|()| outbox.to_string())
    }

    fn relay(&self, outbox: &str, mark: Option<u64>, rows: Vec<OutboxRow<'_>>) -> Result<Relayed> {
        self.writer.check().and(self.writer.log.check_open()).and(self.check_has_jobs())?;
        let number = outbox.parse().map_err(|_| Relayed::of_another_store())?;
        let (mut relayed, mut jobs) = (Relayed::default(), Vec::new());
        for (index, row) in rows.into_iter().enumerate() {
            match row.decode() {
                Ok(job) => jobs.push((index, job)),
                Err(error) => drop(relayed.note_error(index, error)),
            }
        }
        let turn = self.relaying.lock();
        let (mut done, is_recent) = self.confirm_and_look_up(number, mark, &jobs)?;
        if is_recent {
            self.append_rows((outbox, number), &jobs, &mut done, &mut relayed)?;
        }
        let (unconfirmed, end) = self
            .writer
            .jobs()?
            .with(|table| Ok((table.unconfirmed(number)?, table.summary.position)))?;
        drop(turn);
        done.extend(unconfirmed.iter().map(|row| row.id));
        if !done.is_empty() {
            self.make_safe(end)?;
        }
        // A later leader has the same log only as far as it is durable.
        let mark = end.min(self.writer.log.queue().durable().get());
        Ok(Relayed { done: done.iter().map(RowId::to_string).collect(), mark, ..relayed })
    }
}

impl Engine {
    /// Notes that the rows before a mark are deleted. Returns those of the jobs that have been
    /// relayed, and whether all others are sure to be new.
    fn confirm_and_look_up(
        &self,
        outbox: u64,
        mark: Option<u64>,
        jobs: &[(usize, RowJob<'_>)],
    ) -> Result<(OrderedSet<RowId>, bool)> {
        let (writer, log) = (&self.writer, self.writer.log.queue());
        let mark = mark.filter(|mark| *mark <= log.published());
        writer.with_jobs(|table, now_ms| {
            if !table.has_outbox(outbox)? {
                return Err(Relayed::of_another_store());
            }
            let Some(confirmed) = mark else { return Ok((OrderedSet::new(), false)) };
            if table.unconfirmed_records(outbox)?.first().is_some_and(|first| *first < confirmed) {
                let note = OutboxNote { outbox, confirmed, rows: Vec::new() };
                writer.write_outbox_note(&note, now_ms)?;
            }
            let known = jobs.iter().filter_map(|(_, job)| table.relayed(job.id).transpose());
            let known = known.map(|row| row.map(|row| row.id)).collect::<Result<_>>()?;
            Ok((known, log.min_offset() <= confirmed))
        })
    }

    /// Appends the jobs that are not `done`, and adds them there.
    fn append_rows(
        &self,
        (name, outbox): (&str, u64),
        jobs: &[(usize, RowJob<'_>)],
        done: &mut OrderedSet<RowId>,
        relayed: &mut Relayed,
    ) -> Result<()> {
        let (writer, mut duplicates) = (&self.writer, Vec::new());
        let replaced = self.replaced_rows(jobs, done);
        relayed.count += replaced.len() as u32;
        done.extend(replaced.iter().map(|row| row.id));
        self.note_rows(outbox, replaced)?;
        for (index, job) in jobs {
            if done.contains(&job.id) {
                continue;
            }
            match job.with_message(&[(PROPERTY_OUTBOX, name)], |it| writer.write_relayed(it)) {
                Ok(placed) => {
                    let row = RelayedRow { id: job.id, job: placed.physical_offset.get() };
                    duplicates.extend(placed.is_repeated.then_some(row));
                    done.insert(job.id);
                    relayed.count += 1;
                }
                Err(error) => {
                    if !relayed.note_error(*index, error) {
                        break;
                    }
                }
            }
        }
        self.note_rows(outbox, duplicates)?;
        writer.after_async_append()
    }

    /// The rows that a later one replaces by its debounce key, and whose time has passed in the
    /// table. Their jobs would be ready at once, and so stay.
    fn replaced_rows(
        &self,
        jobs: &[(usize, RowJob<'_>)],
        done: &OrderedSet<RowId>,
    ) -> Vec<RelayedRow> {
        let (now_ms, mut later, mut replaced) =
            (self.writer.clock.wall_ms(), OrderedSet::new(), Vec::new());
        for (_, job) in jobs.iter().rev().filter(|(_, job)| !done.contains(&job.id)) {
            let Some(key) = job.debounce_key() else { continue };
            let is_due = |message: &Message<'_>| {
                self.writer.check_new(message).map(|()| message.due.at_ms(now_ms) <= now_ms)
            };
            if job.with_message(&[], is_due).is_ok_and(|is_due| !later.insert(key) && is_due) {
                replaced.push(RelayedRow { id: job.id, job: u64::MAX });
            }
        }
        replaced
    }

    /// Remembers rows that have no record of their own.
    fn note_rows(&self, outbox: u64, rows: Vec<RelayedRow>) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let note = OutboxNote { outbox, confirmed: 0, rows };
        self.writer.with_jobs(|_, now_ms| self.writer.write_outbox_note(&note, now_ms))
    }

    /// Waits until the log is durable, and on the slaves for which appends wait.
    fn make_safe(&self, end: u64) -> Result<()> {
        let timeout = Duration::from_millis(self.writer.options.replica_timeout_ms);
        self.flush().and_then(|()| self.wait_durable(PhysicalOffset::new(end), timeout))
    }
}
