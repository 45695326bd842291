//! Lists jobs and series, and looks up one job.
//!
//! Jobs in queues are listed in the order of the log, and scheduled ones in the order of their
//! times. A job that changes its place gets a later one. So a list can have it twice, but does not
//! miss it while it keeps its state.

use std::fmt;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{check_topic, find_at, read_at};

use super::selection::Selection;
use super::{JobSource, Located, LocatedPage, Positions};
use crate::collections::{OrderedSet, Sort};
use crate::delivery::group::rules::position::Attempts;
use crate::delivery::group::rules::record::{first_id, first_topic, queued_ms};
use crate::files::codec::properties::PROPERTY_REAL_TOPIC;
use crate::job_types::jobs::{JobSet, JobState, SeriesInfo};
use crate::jobs::{Job, JobProperties, RecordState, Rule, Table};
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::check_group;
use crate::sys::disk::Access;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

const MAX_PAGE_JOBS: u32 = 10_000;
/// A page ends after the record with which it has this many bytes.
const MAX_PAGE_BYTES: u64 = 8 << 20;
/// A page also ends when it has passed this many jobs of other topics, groups or keys.
const MAX_PASSED: usize = if cfg!(test) { 5 } else { 10_000 };

/// Where a page begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cursor {
    /// In the queues, at a physical offset.
    Queued(u64),
    /// In the job table, at a due time and a physical offset.
    Scheduled(i64, u64),
}

impl Cursor {
    const FIRST_SCHEDULED: Self = Self::Scheduled(i64::MIN, 0);

    fn new(text: Option<&str>, set: JobSet) -> Result<Self> {
        let Some(text) = text else {
            return Ok(if set == JobSet::Scheduled {
                Self::FIRST_SCHEDULED
            } else {
                Self::Queued(0)
            });
        };
        let cursor = || match (text.split_once('.'), set) {
            (None, JobSet::Scheduled) => None,
            (None, _) => Some(Self::Queued(text.parse().ok()?)),
            (Some((offset, due_ms)), JobSet::Scheduled | JobSet::Retrying) => {
                Some(Self::Scheduled(due_ms.parse().ok()?, offset.parse().ok()?))
            }
            (Some(_), _) => None,
        };
        cursor().ok_or_else(|| {
            Error::new(Status::InvalidArgument, "the cursor is not from this list of jobs")
                .expected("that of an earlier page", format!("{text:?}"))
        })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Queued(offset) => write!(f, "{offset}"),
            Self::Scheduled(due_ms, offset) => write!(f, "{offset}.{due_ms}"),
        }
    }
}

/// The physical offsets of some jobs, in ascending order.
type Offsets<'a> = Box<dyn Iterator<Item = Result<u64>> + 'a>;

/// A page that is being filled.
struct Filling {
    jobs: Vec<Located>,
    limit: usize,
    bytes: u64,
    passed: usize,
}

impl Filling {
    fn is_full(&self) -> bool {
        self.jobs.len() >= self.limit || self.bytes >= MAX_PAGE_BYTES || self.passed >= MAX_PASSED
    }

    /// Takes a job with the size of its record, or passes one.
    fn take(&mut self, found: Option<(Located, u32)>) {
        self.passed += usize::from(found.is_none());
        self.bytes += found.as_ref().map_or(0, |(_, size_bytes)| u64::from(*size_bytes));
        self.jobs.extend(found.map(|(job, _)| job));
    }
}

impl JobSource<'_> {
    /// Reads a record, and checks its CRC. `None` if retention has deleted it.
    pub(crate) fn read(&self, offset: PhysicalOffset) -> Result<Option<MessageView>> {
        match read_at(self.log, offset) {
            Err(_) if offset.get() < self.log.min_offset() => Ok(None),
            read => read.map(Some),
        }
    }

    /// Calls `work` with the job table. In a writer, that has the changes of the clock already.
    pub(crate) fn with_table<T>(&self, mut work: impl FnMut(&mut Table) -> Result<T>) -> Result<T> {
        self.jobs.with(|table| {
            if self.jobs.parts.access == Access::Read {
                table.follow_clock_in_memory(&self.jobs.parts.clock_steps.hold())?;
            }
            work(table)
        })
    }

    pub(crate) fn page(
        &self,
        selection: Selection<'_>,
        positions: &dyn Positions,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<LocatedPage> {
        if !(1..=MAX_PAGE_JOBS).contains(&limit) {
            return Err(Error::new(Status::InvalidArgument, "the limit of a page is wrong")
                .expected(format!("1 to {MAX_PAGE_JOBS}"), limit));
        }
        let mut page = Filling { jobs: Vec::new(), limit: limit as usize, bytes: 0, passed: 0 };
        let mut next = Some(Cursor::new(cursor, selection.set)?);
        if let Some(Cursor::Queued(from)) = next {
            next = self.fill_from_queues(selection, positions, from, &mut page)?;
            next = next.or((selection.set == JobSet::Retrying).then_some(Cursor::FIRST_SCHEDULED));
        }
        if let Some(Cursor::Scheduled(due_ms, offset)) = next {
            next = self.fill_from_table(selection, (due_ms, offset), &mut page)?;
        }
        Ok(LocatedPage { jobs: page.jobs, cursor: next.map(|cursor| cursor.to_string()) })
    }

    /// Returns where to continue, unless the queues have no more jobs.
    fn fill_from_queues(
        &self,
        selection: Selection<'_>,
        positions: &dyn Positions,
        from: u64,
        page: &mut Filling,
    ) -> Result<Option<Cursor>> {
        let (contents, parts) = selection.parts(*self, positions)?;
        let mut queues = Vec::new();
        for part in &parts {
            let Some((first, last)) = part.ranges.first().zip(part.ranges.last()) else { continue };
            let start = match from {
                0 => 0,
                _ => {
                    contents.first_from(&part.topic, part.queue_id, first.start..last.end, from)?
                }
            };
            let later = part.ranges.iter().map(|range| range.start.max(start)..range.end).collect();
            let offsets: Offsets<'_> =
                Box::new(contents.physical_offsets(&part.topic, part.queue_id, later));
            queues.push((Some(part), offsets.peekable()));
        }
        if selection.set == JobSet::Ready && selection.has_group() {
            let adopted = self.moved_for_new_group(positions, selection.group, selection.topic)?;
            let copies: OrderedSet<_> = adopted.iter().map(|job| job.copy.get()).collect();
            let offsets: Offsets<'_> =
                Box::new(copies.into_iter().filter(|at| *at >= from).map(Ok));
            queues.push((None, offsets.peekable()));
        }
        let state = match selection.set {
            JobSet::Running => JobState::Running,
            JobSet::Dead => JobState::Dead,
            _ => JobState::Ready,
        };
        loop {
            // An error comes first.
            let heads = queues.iter_mut().filter_map(|(part, offsets)| {
                Some((offsets.peek()?.as_ref().ok().copied(), *part, offsets))
            });
            let Some((_, part, offsets)) = heads.min_by_key(|(offset, ..)| *offset) else {
                return Ok(None);
            };
            let offset = offsets.next().transpose()?.unwrap_or_default();
            if page.is_full() {
                return Ok(Some(Cursor::Queued(offset)));
            }
            let message = contents.message_at(offset)?.filter(|it| match part {
                Some(part) => selection.has(part, it),
                None => selection.has_key_of(it),
            });
            let locate = |message: MessageView| -> Result<_> {
                let is_revoked = self.jobs.is_revoked(&message.record())?;
                let is_retried = selection.set == JobSet::Retrying
                    && part.is_some_and(|part| part.is_running(&message));
                let own = if is_retried { JobState::Running } else { state };
                let job = self.locate(positions, selection.group, &message, own, is_revoked);
                let job = Located { topic: selection.topic.to_owned(), ..job };
                // A job that is revoked while it runs still finishes.
                Ok((!is_revoked || state == JobState::Running).then(|| (job, message.size_bytes())))
            };
            page.take(message.map(locate).transpose()?.flatten());
        }
    }

    /// Returns where to continue, unless the table has no more jobs.
    fn fill_from_table(
        &self,
        selection: Selection<'_>,
        from: (i64, u64),
        page: &mut Filling,
    ) -> Result<Option<Cursor>> {
        if !self.jobs.may_have_jobs() {
            return Ok(None);
        }
        let before = page.jobs.len();
        let passed = page.passed;
        self.with_table(|table| {
            // The table can call this again.
            page.jobs.truncate(before);
            page.passed = passed;
            let topics = &table.summary.topics;
            let counts = topics.all().filter(|(topic, _)| selection.can_wait_for(topic));
            let mut left: u64 = counts.map(|(_, count)| count).sum();
            for row in table.by_due_from(from) {
                let row = row?;
                if left == 0 {
                    break;
                }
                if page.is_full() {
                    return Ok(Some(Cursor::Scheduled(row.due_ms, row.offset)));
                }
                left -= u64::from(selection.can_wait_for(topics.name(row.topic)));
                let message = selection.record_of(*self, table, row)?;
                let job = message.map(|it| locate_row(table, selection.group, row, &it));
                page.take(job.transpose()?.map(|job| (job, row.size_bytes)));
            }
            Ok(None)
        })
    }

    /// A job whose record is in a queue.
    fn locate(
        &self,
        positions: &dyn Positions,
        group: &str,
        message: &MessageView,
        state: JobState,
        is_revoked: bool,
    ) -> Located {
        let topic = message.topic();
        let offset = message.queue_offset().get();
        let Attempts { failed_attempts, errors, crashes, running } =
            positions.attempts(group, &topic, message.queue_id(), offset);
        let running = if state == JobState::Running { running } else { None };
        let clock_steps = &self.jobs.parts.clock_steps;
        Located {
            is_revoked,
            failed_attempts,
            errors,
            crashes: crashes.into(),
            running: running.map(|(process, since)| (process, clock_steps.wall_ms_at(since))),
            ..plain(group, &topic, message, state)
        }
    }

    /// The job with an id in a group, unless it is unknown. The table must know the groups.
    pub(crate) fn job(
        &self,
        positions: &dyn Positions,
        group: &str,
        id: &str,
    ) -> Result<Option<Located>> {
        check_group(group)?;
        self.with_table(|table| {
            let Some(found) = self.jobs.state_in_group(table, id, group)? else { return Ok(None) };
            let is_delayed = found.is_delayed();
            let RecordState { message, state, .. } = found;
            Ok(Some(match table.at(message.physical_offset().get())? {
                Some(row) if state == JobState::Scheduled => {
                    locate_row(table, group, row, &message)?
                }
                _ if is_delayed => {
                    let goes_to = message.property(PROPERTY_REAL_TOPIC).unwrap_or_default();
                    plain(group, &goes_to, &message, state)
                }
                _ => {
                    let is_revoked = table.is_revoked(&message.record())?;
                    self.locate(positions, group, &message, state, is_revoked)
                }
            }))
        })
    }

    /// The series of one topic or of all, sorted by topic and key.
    pub(crate) fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        topic.map_or(Ok(()), check_topic)?;
        if !self.jobs.may_have_jobs() {
            return Ok(Vec::new());
        }
        let mut all = self.with_table(|table| {
            let mut runs = table.runs()?;
            runs.retain(|run| topic.is_none_or(|it| it == table.summary.topics.name(run.topic)));
            let found =
                runs.into_iter().filter_map(|run| Some((run, find_at(self.log, run.offset)?)));
            found.map(|(run, message)| series_of(table, run, &message)).collect::<Result<Vec<_>>>()
        })?;
        all.order_with(|one, other| {
            let by_name = (&one.topic, &one.key).cmp(&(&other.topic, &other.key));
            by_name.then(one.next_run_ms.cmp(&other.next_run_ms))
        });
        // A series has two runs while the first one is delivered.
        all.dedup_by(|later, first| (&later.topic, &later.key) == (&first.topic, &first.key));
        Ok(all)
    }
}

/// What the record of a job tells. `topic` is the one that it is in, or that it goes to.
fn plain(group: &str, topic: &str, message: &MessageView, state: JobState) -> Located {
    Located {
        offset: message.physical_offset(),
        id: first_id(topic, message),
        topic: first_topic(group, topic, message),
        state,
        due_ms: queued_ms(message),
        is_revoked: false,
        failed_attempts: 0,
        errors: Vec::new(),
        crashes: 0,
        running: None,
    }
}

fn locate_row(table: &Table, group: &str, row: Job, message: &MessageView) -> Result<Located> {
    let record = message.record();
    let goes_to = table.summary.topics.name(row.topic);
    let id = table.id_of(row, &record, &JobProperties::of(&record))?;
    Ok(Located { id, due_ms: row.due_ms, ..plain(group, goes_to, message, JobState::Scheduled) })
}

fn series_of(table: &Table, run: Job, message: &MessageView) -> Result<SeriesInfo> {
    let record = message.record();
    let properties = JobProperties::of(&message.record());
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into();
    Ok(SeriesInfo {
        topic: properties.topic().into(),
        key: text(properties.series()),
        schedule: text(properties.every),
        next_run_ms: run.due_ms,
        id: table.id_of(run, &record, &properties)?,
        overlap: properties.rule != Some(Rule::NoOverlap),
    })
}
