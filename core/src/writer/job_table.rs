//! Connects appends with the job table.
//!
//! The table follows from the log, but it does not read every record. So each append that concerns
//! a job must *track* its record, which tells the table where to read.
//!
//! The table has due times by the wall clock, which an operator can set. So a caller that compares
//! or appends due times gets the table together with a time that fits them.

use super::Writer;
use crate::files::clock::HeldClock;
use crate::indexes::consume_queue::without_queues;
use crate::jobs::{Jobs, KIND_CLOCK, KIND_FILE, Table};
use crate::runtime::error::Result;
use crate::types::offset::AppendResult;

/// The table and the time.
impl Writer {
    /// Fails in a store without queues.
    pub(crate) fn jobs(&self) -> Result<&Jobs> {
        self.jobs.as_deref().ok_or_else(without_queues)
    }

    /// Locks the job table, and calls `work` with it and the present time. The due times in the
    /// table, and those that `work` appends, are by the same clock as this time, even if the clock
    /// is set.
    pub(crate) fn with_job_table_and_time<T>(
        &self,
        mut work: impl FnMut(&mut Table, i64) -> Result<T>,
    ) -> Result<T> {
        self.with_job_table_and_clock(|table, clock| work(table, clock.now_ms))
    }

    /// Like [`Self::with_job_table_and_time`], but `work` also learns when the clock was set.
    pub(crate) fn with_job_table_and_clock<T>(
        &self,
        mut work: impl FnMut(&mut Table, &HeldClock<'_>) -> Result<T>,
    ) -> Result<T> {
        self.jobs()?.with(|table| {
            let clock = self.clock_steps.hold();
            self.apply_clock_steps(table, &clock)?;
            work(table, &clock)
        })
    }

    /// Corrects the due times in the job table, if the clock was set since they were written.
    pub(crate) fn correct_due_times(&self) -> Result<()> {
        self.with_job_table_and_clock(|_, _| Ok(()))
    }

    /// Corrects the due times in a table that the caller has locked. Each step of the clock that
    /// the table lacks goes into a control record, so that readers and slaves do the same.
    fn apply_clock_steps(&self, table: &mut Table, clock: &HeldClock<'_>) -> Result<()> {
        // A slave gets these records from its master.
        if self.log.is_copy() {
            return Ok(());
        }
        if table.lacks(clock.clock_steps()) {
            let jobs = self.jobs()?;
            jobs.read_new_records(table)?;
            if let Some(steps) = table.missing_steps(clock.clock_steps())? {
                self.write_control(KIND_CLOCK, &steps, clock.now_ms)?;
                jobs.read_new_records(table)?;
            }
        }
        table.limit_waits(clock)
    }
}

/// Which records the table reads.
impl Writer {
    /// Calls `write`, and tracks its record. The next caller that needs the table reads the record,
    /// and builds the table if there is none.
    pub(crate) fn track_job_record(
        &self,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        match &self.jobs {
            Some(jobs) => jobs.track(write),
            None => write(),
        }
    }

    /// Calls `write`, and tracks its record, which is a retry, a dead letter or a moved job. Such a
    /// copy is no reason to build a table, so a store whose jobs never wait needs none.
    pub(crate) fn track_job_copy(
        &self,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        match &self.jobs {
            Some(jobs) => jobs.track_copy(write),
            None => write(),
        }
    }

    /// Makes sure that a rebuild of the table reads a record in a topic of the program, however old
    /// it is by then. A rebuild reads all files with a record of the timer. So if the file of this
    /// record has none, it gets an empty control record.
    pub(crate) fn keep_file_in_rebuilds(
        &self,
        table: &mut Table,
        appended: AppendResult,
        now_ms: i64,
    ) -> Result<()> {
        self.jobs()?.read_new_records(table)?;
        let file_of = |offset| offset / self.log.files().file_size_bytes();
        match table.summary.newest.map(|newest| file_of(newest.offset)) {
            Some(file) if file >= file_of(appended.physical_offset.get()) => Ok(()),
            _ => self.write_control(KIND_FILE, b"[]", now_ms),
        }
    }
}
