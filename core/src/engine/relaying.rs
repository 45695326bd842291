//! Appends each row of an outbox once, whatever its relays do and however long they take.
//!
//! The store remembers a row until a relay *confirms* it: that relay has read the row from its
//! database, and deleted it there. Only retention forgets confirmed rows. A *mark* is the beginning
//! of the log before a relay reads its table. While the log still begins there, the store has
//! forgotten none of the rows that the relay has read.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use super::Engine;
use crate::backend::{OutboxRow, Relayed, Relaying, RowJob, SentRow, Waiting};
use crate::collections::OrderedSet;
use crate::files::codec::properties::PROPERTY_OUTBOX;
use crate::job_types::row_id::RowId;
use crate::jobs::{OutboxRecord, RelayedRow};
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl Relaying for Engine {
    fn check_job(&self, message: &Message<'_>) -> Result<i64> {
        let writer = &self.writer;
        let builder = self.writer.log.builder();
        writer.log.check_readable().and(self.check_has_jobs())?;
        writer.check_new(message)?;
        Ok(builder.wait_ms(builder.level(message, message.topic)?))
    }

    fn add_outbox(&self) -> Result<String> {
        self.check_steering()?;
        // Such a number is exact in any reader of JSON.
        let outbox = RandomState::new().hash_one(self.writer.clock.wall_ms()) >> 11;
        let control = OutboxRecord { outbox, ..OutboxRecord::default() };
        self.writer.with_job_table_and_time(|_, now_ms| {
            self.writer.write_outbox_record(&control, now_ms)
        })?;
        self.make_safe(self.writer.log.files().published()).map(|()| outbox.to_string())
    }

    fn has_outbox(&self, outbox: &str) -> Result<bool> {
        self.writer
            .log
            .check_usable()
            .and(self.writer.log.check_open())
            .and(self.check_has_jobs())?;
        let Ok(number) = outbox.parse() else { return Ok(false) };
        self.writer.jobs()?.with(|table| table.has_outbox(number))
    }

    fn awaits_priorities(&self, topic: &str) -> Result<bool> {
        Ok(!self.all_groups()?.is_declared(topic))
    }

    fn outbox_mark(&self, outbox: &str) -> Result<u64> {
        self.outbox_number(outbox).map(|_| self.writer.log.files().min_offset())
    }

    fn append_rows(&self, outbox: &str, mark: u64, rows: Vec<OutboxRow<'_>>) -> Result<Relayed> {
        let number = self.outbox_number(outbox)?;
        let log = self.writer.log.files();
        let mut relayed = Relayed::default();
        let mut jobs = Vec::new();
        for (index, row) in rows.into_iter().enumerate() {
            match row.decode() {
                Ok(job) => jobs.push((index, job)),
                Err(error) => drop(relayed.set_error(index, error)),
            }
        }
        let guard = self.relaying.lock();
        let mut done: OrderedSet<RowId> = self.writer.jobs()?.with(|table| {
            let known = jobs.iter().filter_map(|(_, job)| table.relayed(job.id).transpose());
            known.map(|row| row.map(|row| row.id)).collect()
        })?;
        if log.min_offset() <= mark {
            self.append_jobs(number, &jobs, &mut done, &mut relayed)?;
        }
        drop(guard);
        if !done.is_empty() {
            self.make_safe(log.published())?;
        }
        Ok(Relayed { done: done.iter().map(RowId::to_string).collect(), ..relayed })
    }

    fn send_rows(&self, _: &[(OutboxRow<'_>, Arc<SentRow>)], _: &[String]) -> Result<()> {
        Err(Error::new(Status::Unsupported, "only a cluster takes rows without a wait"))
    }

    fn confirm_rows(&self, outbox: &str, relayed: Relayed) -> Result<()> {
        let outbox = self.outbox_number(outbox)?;
        let deleted = relayed.done.iter().filter_map(|id| RowId::parse(id.as_bytes())).collect();
        self.writer.with_job_table_and_time(|table, now_ms| {
            table.confirm(outbox, &deleted, &|kind, body| {
                self.writer.write_control(kind, body, now_ms)
            })
        })
    }
}

impl Engine {
    /// Fails if the outbox belongs to another store.
    fn outbox_number(&self, name: &str) -> Result<u64> {
        let number = if self.has_outbox(name)? { name.parse().ok() } else { None };
        number.ok_or_else(Relayed::of_another_store)
    }

    /// Appends the jobs that are not `done`, and adds them there. The caller waits for the sync.
    fn append_jobs(
        &self,
        outbox: u64,
        jobs: &[(usize, RowJob<'_>)],
        done: &mut OrderedSet<RowId>,
        relayed: &mut Relayed,
    ) -> Result<()> {
        let writer = &self.writer;
        let name = outbox.to_string();
        let mut duplicates = Vec::new();
        let replaced = self.replaced_rows(jobs, done);
        relayed.count += replaced.len() as u32;
        done.extend(replaced.iter().map(|row| row.id));
        self.remember_rows(outbox, replaced)?;
        for (index, job) in jobs {
            if done.contains(&job.id) {
                continue;
            }
            match job.with_message(&[(PROPERTY_OUTBOX, &name)], |it| writer.write_relayed(it)) {
                Ok(appended) => {
                    let row = RelayedRow { id: job.id, job: appended.physical_offset.get() };
                    duplicates.extend(appended.is_repeated.then_some(row));
                    done.insert(job.id);
                    relayed.count += 1;
                }
                Err(error) => {
                    if !relayed.set_error(*index, error) {
                        break;
                    }
                }
            }
        }
        self.remember_rows(outbox, duplicates)
    }

    /// The rows that a later one replaces by its debounce key, and whose time has passed in the
    /// table. Their jobs would be ready at once, and so stay.
    fn replaced_rows(
        &self,
        jobs: &[(usize, RowJob<'_>)],
        done: &OrderedSet<RowId>,
    ) -> Vec<RelayedRow> {
        let now_ms = self.writer.clock.wall_ms();
        let mut later = OrderedSet::new();
        let mut replaced = Vec::new();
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
    fn remember_rows(&self, outbox: u64, rows: Vec<RelayedRow>) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let control = OutboxRecord { outbox, confirmed: 0, rows };
        self.writer
            .with_job_table_and_time(|_, now_ms| self.writer.write_outbox_record(&control, now_ms))
    }

    /// Waits until the log is durable, and on the slaves for which appends wait.
    fn make_safe(&self, end: u64) -> Result<()> {
        let timeout = Duration::from_millis(self.writer.options.replica_timeout_ms);
        self.flush().and_then(|()| self.wait_durable(PhysicalOffset::new(end), timeout))
    }
}
