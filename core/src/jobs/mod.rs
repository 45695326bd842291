//! The job table: which jobs wait for their time, which unique keys are taken, where the records of
//! a job are, which jobs are revoked or have a result, and which rows of outboxes are relayed.
//!
//! 1. *The table follows from the log.* It changes by applying records in their order (`apply.rs`),
//!    in a writer, a slave, a reader and after a crash alike. The exceptions are a job whose
//!    record cannot be delivered, and those that a broker says it has passed.
//! 2. *Each end of a wait is one record*, which names the record that waited: a delivery, a marker,
//!    a copy or a replacement. It is newer than that one, and files are deleted oldest first. So no
//!    part at the end of the log revives a job.
//! 3. *One lock covers a look-up and the appends that depend on it*, and a thread that takes the
//!    lock first reads the new records. So of a delivery and a cancellation, exactly one finds the
//!    job.
//! 4. *The files never pass the durable log.* If they are missing, damaged or of another log, the
//!    table is rebuilt.
//!
//! An append of a job does not take the lock. It only records where its record is, so that the
//! table does not have to read the plain messages between jobs.

mod apply;
mod endings;
pub(crate) mod handover_records;
mod level_queues;
mod levels;
mod manifest;
mod outboxes;
mod own_deliveries;
mod record;
mod replay;
mod results;
mod revoked;
mod row_sizes;
mod states;
mod table;
mod tracking;
mod unique_keys;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, Weak};

use cairnlog_log::internals::Flusher;

pub(crate) use endings::{ANY_JOB, Endings};
pub(crate) use level_queues::{Levels, level_of};
pub(crate) use outboxes::{OutboxRecord, RelayedRow};
pub(crate) use own_deliveries::OwnDelivery;
pub(crate) use record::{
    Identity, JobProperties, KIND_CLOCK, KIND_FILE, KIND_KEYS, KIND_OUTBOX, KIND_REVOCATION, Rule,
    SECOND_MARKER,
};
pub(crate) use results::result_key;
pub(crate) use revoked::Revocation;
pub(crate) use states::{GroupStates, RecordState, check_id};
use table::Summary;
pub(crate) use table::{Job, Table, TableSnapshot};
pub(crate) use tracking::check_names_no_packed;

use crate::files::clock::ClockSteps;
use crate::files::mapped::MappedFileQueue;
use crate::files::space::SpaceAccount;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues};
use crate::indexes::sorted_set::{RunId, SortedSet};
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::watermark::Watermark;
use crate::state::{DelayOffsets, TimerCheck};
use crate::sys::disk::Access;
use crate::sys::sync::Mutex;
use crate::types::names::{JOB_TABLE_DIRECTORY, RESULT_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// The table is saved again after this many bytes of log, which an opening would have to read.
const SAVE_AFTER_BYTES: u64 = if cfg!(test) { 64 << 10 } else { 64 << 20 };
/// The same for a store that closes. Reading less is faster than saving.
const CLOSE_AFTER_BYTES: u64 = if cfg!(test) { 1 << 10 } else { 64 << 10 };
/// Unread records that are this close count as one range.
const GAP_BYTES: u64 = 64 << 10;

#[derive(Debug)]
pub(crate) struct JobsParts {
    pub(crate) log: Arc<MappedFileQueue>,
    /// `None` in a reader.
    pub(crate) flusher: Option<Flusher>,
    /// `None` in a reader.
    pub(crate) space: Option<Arc<SpaceAccount>>,
    pub(crate) queues: Arc<ConsumeQueues>,
    pub(crate) levels: Levels,
    /// All records before this physical offset are in their queues.
    pub(crate) dispatched: Arc<Watermark>,
    /// The log has records up to this physical offset, so what cannot be read before it is damage.
    /// A reader does not know where the log ends: after this offset, a writer may be at work.
    pub(crate) known_end: u64,
    pub(crate) clock_steps: Arc<ClockSteps>,
    /// For how long a unique key counts. `None` if keys are of no interest.
    pub(crate) window_ms: Option<i64>,
    /// Whether retention keeps little but unfinished jobs, so that a rebuild can read all.
    pub(crate) keeps_jobs: bool,
    /// Whether a rebuild must lead from each job to all its retries and dead letters.
    pub(crate) rebuilds_retry_links: bool,
    pub(crate) access: Access,
}

impl JobsParts {
    /// Makes the records readable that are still in a buffer.
    pub(crate) fn commit(&self) -> Result<()> {
        self.flusher.as_ref().map_or(Ok(()), Flusher::commit)
    }

    fn timer_queue(&self) -> Option<Arc<ConsumeQueue>> {
        self.queues.find(TIMER_TOPIC, 0).filter(|queue| queue.exists())
    }

    fn result_queue(&self) -> Option<Arc<ConsumeQueue>> {
        self.queues.find(RESULT_TOPIC, 0).filter(|queue| queue.exists())
    }
}

/// The job table of a store. It is opened on first use.
#[derive(Debug)]
pub(crate) struct Jobs {
    pub(crate) parts: JobsParts,
    directory: PathBuf,
    /// Whether the store had a manifest when it was opened.
    had_files: bool,
    state: Mutex<State>,
    unread: Mutex<Unread>,
    groups: OnceLock<Weak<dyn GroupStates>>,
    /// No job with this or a later physical offset in its id is revoked. It changes only under
    /// the lock of `state`, and is `u64::MAX` while only the table knows.
    revoked_before: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    open: Option<OpenTable>,
    /// Whether the files must not be used.
    is_damaged: bool,
    is_closed: bool,
}

#[derive(Debug)]
struct OpenTable {
    table: Table,
    /// The beginning of the log when rows were last forgotten.
    log_min: u64,
    /// The position and the runs in the manifest. `None` if there is no good one.
    saved: Option<(u64, Vec<RunId>)>,
    /// The next content of the files, which waits until the log is durable up to its position.
    staged: Option<TableSnapshot>,
}

/// The parts of the log that the table has to read.
#[derive(Debug)]
struct Unread {
    /// All records before this physical offset can concern jobs. They are from earlier openings, or
    /// from a master.
    all_before: u64,
    /// The store time of the newest of them, or an earlier time.
    newest_ms: i64,
    /// Where later records can concern jobs.
    ranges: Vec<Range<u64>>,
    /// Whether a table has read the log since the store was opened.
    has_table: bool,
}

impl Unread {
    fn add(&mut self, appended: &AppendResult) {
        let start = appended.physical_offset.get();
        let end = appended.end_offset().get();
        match self.ranges.last_mut() {
            Some(last) if start <= last.end + GAP_BYTES => last.end = end,
            _ => self.ranges.push(start..end),
        }
    }
}

impl Jobs {
    /// The table of a log that ends at `end` with a record of the time `newest_ms`. If the log
    /// grows by other means than [`Self::track`], `end` is `u64::MAX`.
    pub(crate) fn new(parts: JobsParts, end: u64, newest_ms: i64) -> Self {
        let (disk, store) = parts.queues.disk_and_path();
        let directory = store.join(JOB_TABLE_DIRECTORY);
        let had_files = !disk.find(&manifest::path_in(&directory)).is_ok_and(|it| it.is_none());
        let unread = Unread { all_before: end, newest_ms, ranges: Vec::new(), has_table: false };
        let may_have_control_records =
            had_files || end == u64::MAX || parts.timer_queue().is_some();
        Self {
            parts,
            directory,
            had_files,
            state: Mutex::default(),
            unread: Mutex::new(unread),
            groups: OnceLock::new(),
            revoked_before: AtomicU64::new(if may_have_control_records { u64::MAX } else { 0 }),
        }
    }

    /// Says that a slave has copied its last record, which has the time `newest_ms`.
    pub(crate) fn end_copying(&self, newest_ms: i64) {
        let mut unread = self.unread.lock();
        unread.all_before = self.parts.log.published();
        unread.newest_ms = newest_ms;
    }

    /// Calls `write`, whose records concern jobs.
    pub(crate) fn track(
        &self,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        let mut unread = self.unread.lock();
        write().inspect(|appended| unread.add(appended))
    }

    /// Like [`Self::track`], for a `write` that gives the result of each append to its argument.
    pub(crate) fn track_each<T>(
        &self,
        write: impl FnOnce(&mut dyn FnMut(&AppendResult)) -> T,
    ) -> T {
        let mut unread = self.unread.lock();
        write(&mut |appended| unread.add(appended))
    }

    /// Calls `write`, which appends a copy of a job, such as a retry. Unlike
    /// [`Self::track`], this is no reason to build a table.
    pub(crate) fn track_copy(
        &self,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        let mut unread = self.unread.lock();
        write().inspect(|appended| {
            if unread.has_table {
                unread.add(appended)
            } else {
                unread.all_before = unread.all_before.max(appended.end_offset().get());
            }
        })
    }

    /// Whether a job may wait. If not, there is no need to open the table.
    pub(crate) fn may_have_jobs(&self) -> bool {
        let parts = &self.parts;
        let has_unqueued = parts.access == Access::Read && parts.dispatched.get() != u64::MAX;
        let has_levels = || !parts.levels.used().is_empty();
        parts.timer_queue().is_some() || has_unqueued || self.is_used() || has_levels()
    }

    pub(crate) fn levels(&self) -> &Levels {
        &self.parts.levels
    }

    /// Lets a table that is open follow `delayOffset.json`, which a master has replaced. Any other
    /// table does that when it is opened.
    pub(crate) fn take_delay_offsets(&self) -> Result<()> {
        let mut state = self.state.lock();
        if state.open.is_none() {
            return Ok(());
        }
        let Some(offsets) = self.delay_offsets()? else { return Ok(()) };
        self.with_open(&mut state, &mut |open| open.table.take_offsets(&offsets))
    }

    /// What `delayOffset.json` says about this log. `None` if the log has had no delay level.
    fn delay_offsets(&self) -> Result<Option<DelayOffsets>> {
        let JobsParts { levels, log, .. } = &self.parts;
        let newest_ms = self.unread.lock().newest_ms;
        (!levels.used().is_empty()).then(|| levels.offsets(log, newest_ms)).transpose()
    }

    /// Whether a job, a result or a unique key may be in the log before a physical offset.
    pub(crate) fn may_have_before(&self, offset: u64) -> bool {
        self.may_have_jobs()
            || self.parts.result_queue().is_some()
            || self.parts.window_start() < offset
    }

    /// Whether the store has had a table of jobs or keys, or has got one since it was opened.
    pub(crate) fn is_used(&self) -> bool {
        self.had_files
            || !self.unread.lock().ranges.is_empty()
            || self.state.try_lock().is_none_or(|state| state.open.is_some())
    }

    /// Calls `work` under the lock, when the table has all records of the log. If the files turn
    /// out to be damaged, calls it again with a rebuilt table.
    pub(crate) fn with<T>(&self, mut work: impl FnMut(&mut Table) -> Result<T>) -> Result<T> {
        let mut outcome = None;
        self.with_table(&mut |table| work(table).map(|value| outcome = Some(value)))?;
        outcome.ok_or_else(no_outcome)
    }

    /// This is not generic, so that it is compiled once.
    fn with_table(&self, work: &mut dyn FnMut(&mut Table) -> Result<()>) -> Result<()> {
        self.with_open(&mut self.state.lock(), &mut |open| work(&mut open.table))
    }

    fn with_open(
        &self,
        state: &mut State,
        work: &mut dyn FnMut(&mut OpenTable) -> Result<()>,
    ) -> Result<()> {
        if state.is_closed {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        let mut attempt = |state: &mut State| {
            let outcome = self.opened(state).and_then(&mut *work);
            let is_damaged = outcome.as_ref().is_err_and(|error| self.is_damage(error));
            // After a failure, a record may be applied in part.
            if is_damaged || state.open.as_ref().is_none_or(|open| open.table.is_incomplete) {
                self.drop_table(state);
            }
            state.is_damaged = is_damaged || state.is_damaged && state.open.is_none();
            outcome
        };
        match attempt(state) {
            Err(error) if self.is_damage(&error) => {
                // A reader also gets here if the writer has just replaced the files.
                if self.parts.access != Access::Read {
                    tracing::warn!(%error, "the job table is rebuilt from the log");
                }
                attempt(state)
            }
            outcome => outcome,
        }
    }

    /// Whether an error is about the files of the table.
    pub(crate) fn is_damage(&self, error: &Error) -> bool {
        error.status() == Status::Corruption
            && error.path().is_some_and(|path| path.starts_with(&self.directory))
    }

    /// Forgets the table in memory. The next one must read what this one has read.
    fn drop_table(&self, state: &mut State) {
        state.open = None;
        let mut unread = self.unread.lock();
        unread.all_before = unread.all_before.max(self.parts.log.published());
    }

    fn opened<'s>(&self, state: &'s mut State) -> Result<&'s mut OpenTable> {
        let mut open = state.open.take().map_or_else(|| self.open(state.is_damaged), Ok)?;
        self.catch_up(&mut open)?;
        Ok(state.open.insert(open))
    }

    fn open(&self, is_damaged: bool) -> Result<OpenTable> {
        let offsets = self.delay_offsets()?;
        let mut open = self.load_or_build(is_damaged, offsets.as_ref())?;
        if let Some(offsets) = offsets {
            self.catch_up(&mut open)?;
            open.table.take_offsets(&offsets)?;
            open.table.summary.level_change = open.table.summary.level_change.max(1);
        }
        Ok(open)
    }

    fn load_or_build(&self, is_damaged: bool, offsets: Option<&DelayOffsets>) -> Result<OpenTable> {
        let parts = &self.parts;
        let (disk, store) = self.parts.queues.disk_and_path();
        let table_of = |summary, runs: &[RunId]| {
            let set = SortedSet::open(disk, self.directory.clone(), runs)?;
            Ok(Table::new(parts, set, summary))
        };
        if !is_damaged
            && let Some((summary, runs)) = manifest::read(&**disk, &self.directory, &parts.log)?
            && !parts.lacks_levels(&summary)?
        {
            let saved = Some((summary.position, runs.clone()));
            return Ok(OpenTable {
                table: table_of(summary, &runs)?,
                log_min: 0,
                saved,
                staged: None,
            });
        }
        let Unread { all_before, newest_ms, .. } = *self.unread.lock();
        let log_min = parts.log.min_offset();
        let end = all_before.min(parts.log.published());
        parts.commit()?;
        let build = |delivered| {
            let empty = Summary { position: log_min, last_change: log_min, ..Summary::default() };
            let mut table: Table = table_of(empty, &[])?;
            parts.build(&mut table, end, delivered, offsets).map(|()| table)
        };
        let delivered = TimerCheck::read(&**disk, store)?.delivered(newest_ms);
        let mut table = build(delivered)?;
        if delivered.is_some() && table.summary.clock_end > 0 {
            // A broker does not know that the times of some jobs have moved.
            table = build(None)?;
        }
        Ok(OpenTable { table, log_min: 0, saved: None, staged: None })
    }

    fn catch_up(&self, open: &mut OpenTable) -> Result<()> {
        self.read_new_records(&mut open.table)?;
        let log_min = self.parts.log.min_offset();
        if open.log_min < log_min {
            let lost = open.table.forget(open.log_min..log_min)?;
            open.log_min = log_min;
            if lost > 0 && open.table.writes {
                tracing::warn!("{lost} delayed messages were removed with their log files");
            }
        }
        Ok(())
    }

    /// Applies the records that were appended since the table was last used. Only for a caller that
    /// [has the lock](Self::with).
    pub(crate) fn read_new_records(&self, table: &mut Table) -> Result<()> {
        let log = &self.parts.log;
        let (all_before, ranges, end) = {
            let mut unread = self.unread.lock();
            let end = log.published();
            unread.has_table = true;
            // The list keeps its memory, so that an append allocates none.
            (unread.all_before.min(end), Vec::from_iter(unread.ranges.drain(..)), end)
        };
        if table.summary.position < all_before || !ranges.is_empty() {
            let mut all = std::iter::once(0..all_before).chain(ranges);
            let read = self
                .parts
                .commit()
                .and_then(|()| all.try_for_each(|range| self.parts.replay(table, range, None)));
            table.is_incomplete = read.is_err();
            read?;
        }
        if self.parts.access != Access::Read {
            table.summary.position = end;
        }
        Ok(())
    }

    /// Saves the table if an opening would have to read much of the log. Does nothing while another
    /// thread uses it. Returns whether to call this again, also if the log does not grow.
    pub(crate) fn save_in_time(&self) -> Result<bool> {
        let is_slave = self.unread.lock().all_before == u64::MAX;
        if !self.is_used() {
            return Ok(false);
        }
        let Some(mut state) = self.state.try_lock() else { return Ok(true) };
        if state.is_closed || is_slave && state.open.is_none() {
            return Ok(false);
        }
        let mut is_unfinished = false;
        self.with_open(&mut state, &mut |open| {
            self.save(open, SAVE_AFTER_BYTES).map(|again| is_unfinished = again)
        })?;
        Ok(is_unfinished)
    }

    /// Saves the table, and then calls `last` with it. Call this when the log is durable to its
    /// end. The table cannot be used after that.
    pub(crate) fn close(&self, mut last: impl FnMut(&mut Table) -> Result<()>) -> Result<()> {
        let is_slave = self.unread.lock().all_before == u64::MAX;
        let is_used = self.is_used();
        let mut state = self.state.lock();
        if !is_used || is_slave && state.open.is_none() {
            return Ok(());
        }
        self.with_open(&mut state, &mut |open| {
            open.staged = None;
            let log_min = open.log_min;
            let steps = if open.table.has_room_to_flush() { usize::MAX } else { 0 };
            let merged = open.table.set.merge(steps, &|it| table::is_garbage(it, log_min));
            match merged.and_then(|()| self.save(open, CLOSE_AFTER_BYTES)) {
                Err(error) if self.is_damage(&error) => return Err(error),
                Err(error) => {
                    tracing::warn!(%error, "the next opening reads more of the log")
                }
                Ok(_) => {}
            }
            last(&mut open.table)
        })
    }

    /// Closes the files, also if the store could not be saved.
    pub(crate) fn release(&self) {
        *self.state.lock() = State { is_closed: true, ..State::default() };
    }

    /// Saves the table if it has new runs, or the log has grown by this much. Returns whether a
    /// snapshot waits for the log.
    fn save(&self, open: &mut OpenTable, after_bytes: u64) -> Result<bool> {
        let OpenTable { table, saved, staged, log_min } = open;
        let log = &self.parts.log;
        let is_due = match saved {
            Some((position, runs)) => {
                table.summary.position > *position + after_bytes
                    || table.set.content().run_ids() != *runs
            }
            // A store with plain messages gets no directory.
            None => self.had_files || !table.is_blank()?,
        };
        if staged.is_none() && is_due && table.writes && table.flush_to_save(*log_min)? {
            *staged = Some(table.snapshot());
        }
        let is_durable = |it: &mut TableSnapshot| it.summary.position <= log.durable().get();
        if let Some(snapshot) = staged.take_if(is_durable) {
            table.set.make_directory()?;
            table.set.sync(&snapshot.content)?;
            let (disk, store) = self.parts.queues.disk_and_path();
            manifest::write(&**disk, &self.directory, log, &snapshot)?;
            if saved.is_none() {
                disk.sync_directory(store).or_fail("cannot sync", store)?;
            }
            *saved = Some((snapshot.summary.position, snapshot.content.run_ids()));
            table.set.remove_unused()?;
        }
        Ok(staged.is_some())
    }
}

fn no_outcome() -> Error {
    Error::new(Status::Internal, "work on the job table has no result")
}
