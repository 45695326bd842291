//! Recovery: finds the end of the log and the next queue offset of each queue, and repairs the part
//! after the end.
//!
//! Recovery reads the log from its first record, or from a later one if everything before is known
//! to be good and dispatched. Several threads read at once ([`super::walk_files`]). After the last
//! good record there must be only zeros. If there are other bytes, one of these things happened:
//!
//! - A crash cut the last record short (a *torn tail*). Recovery copies its bytes to `lost+found/`
//!   if there is room, and zeroes them in the log.
//! - A crash cut a batch short. Its first record is then pending, or its last good record has the
//!   batch mark ([`atomic_batch`](crate::files::codec::atomic_batch)). Recovery cuts the log before
//!   the batch, as for a torn tail. After a kill, a pending batch gets no copy.
//! - A record is damaged, and good records follow it. In the durable part of the log, recovery
//!   continues after it ([`super::old_damage`]). Otherwise the store does not open, and neither
//!   does it if the last durable records are damaged. `damage_policy` can ask recovery to cut the
//!   log at the first damage instead, or before the record's marked batch.
//! - A power failure left holes. This can happen only after the part of the log that was known to
//!   be durable, and only if the machine may have been rebooted since. Recovery then cuts the log
//!   as for a torn tail.
//!
//! A failed sync can leave holes, too, and so can copying a store while it is open. So both are
//! treated like a power failure. After a failed sync, recovery also writes the part of the log
//! again that was not known to be durable.
//!
//! [`Case`] lists the cases in the order in which recovery tests them. [`plan_with`] says what it
//! does in each.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::damage::record_after_damage;
use super::durable::check_has_next_file;
use super::gap_of_copy::is_gap_of_copy;
use super::last_shutdown::{LastShutdown, PROPERTIES_LENGTH_BYTES};
use super::lookup::record_before;
use super::message_view::MessageView;
use super::old_damage::{OldDamage, Rules};
use super::topics::TopicTable;
use super::used::{data_ranges, used_range};
use super::walk::damage_in_log;
use super::walk_files::{WalkStart, Walked, useful_threads, walk_files};
use crate::files::codec::atomic_batch::SIZE_AND_MAGIC_BYTES;
use crate::files::codec::read_i32;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::files::space::ballast::STATE_BYTES;
use crate::options::{DamagePolicy, StoreOptions};
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::progress::Reporter;
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::types::offset::PhysicalOffset;
use crate::types::status::{RecoveryPhase, Status};

/// How many bytes of the log recovery writes at a time.
const WRITTEN_AT_ONCE: u64 = 1 << 20;

/// The advice for [`Case::Refused`].
const TRUNCATE: &str = "`cairnlog recover --truncate`, or opening with damage_policy = truncate, \
    cuts the log here and keeps the rest in lost+found";

/// The directory of the store for bytes that were cut off the log.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";
/// Used instead if the store may not write there. In the root directory of a volume, `lost+found`
/// belongs to the file system, and only the administrator may enter it.
const LOST_AND_FOUND_OF_ROOT: &str = "lost+found.log";

/// The findings and actions of recovery, when a store was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Whether there was no log file before.
    pub created: bool,
    /// Whether the store had been closed. False after a crash.
    pub clean_stop: bool,
    /// The number of commit log files.
    pub files: u64,
    /// The physical offset at which the check of the log began. All records before it were known to
    /// be good and, in a store with queues, dispatched.
    pub walked_from: PhysicalOffset,
    /// The number of records that were checked.
    pub records: u64,
    /// The physical offset at which the log begins.
    pub min_offset: PhysicalOffset,
    /// The physical offset at which the log ends. The next record begins there.
    pub end_offset: PhysicalOffset,
    /// The damage at the end of the log, if there are bytes after it, or if the store is a copy
    /// that was made while the store was open and lacks the newest messages. Otherwise the first
    /// damage in the durable part of the log that recovery has met, and has left where it is,
    /// or a lost oldest file.
    pub damage: Option<String>,
    /// How many bytes after the end were copied to `lost+found/` and then zeroed. A batch that a
    /// kill has interrupted gets no copy. Neither does a part of a record if the disk is full.
    pub bytes_set_aside: u64,
    /// The file with these bytes.
    pub set_aside: Option<PathBuf>,
    /// How many log files after the end were removed.
    pub files_removed: u64,
    /// How long the recovery took.
    pub duration: Duration,
}

impl RecoveryReport {
    /// For a store that another process has open.
    #[doc(hidden)]
    pub fn of_open(min_offset: PhysicalOffset, end_offset: PhysicalOffset) -> Self {
        Self {
            created: false,
            clean_stop: true,
            files: 0,
            walked_from: end_offset,
            records: 0,
            min_offset,
            end_offset,
            damage: None,
            bytes_set_aside: 0,
            set_aside: None,
            files_removed: 0,
            duration: Duration::ZERO,
        }
    }
}

/// The decisions of recovery, before it changes anything.
#[derive(Debug)]
pub struct Plan {
    /// The physical offset at which the log ends.
    pub end: u64,
    /// The store time of the newest record.
    pub last_timestamp_ms: i64,
    /// The range after the end with bytes that are not zero.
    tail: Option<Range<u64>>,
    copy: CopyOfTail,
    pub old_damage: OldDamage,
    pub report: RecoveryReport,
}

/// What other files know about the beginning of the log.
#[derive(Debug, Clone, Copy)]
pub struct KnownPart {
    /// Recovery need not read the log before this.
    pub start: WalkStart,
    /// The queue offsets of all messages before this physical offset are counted.
    pub counted_to: u64,
}

/// Whether recovery copies the bytes after the end of the log to `lost+found/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CopyOfTail {
    /// They are a write that a kill has interrupted, and no append has returned for them.
    None,
    /// They are a part of a record or of a batch, which can be of use only for a diagnosis.
    IfRoom,
    /// They can have messages that were acknowledged.
    Must,
}

/// Where the log ends, and what is wrong after that.
struct LogEnd {
    /// The physical offset after the last good record.
    offset: u64,
    /// The range after it with bytes that are not zero.
    tail: Option<Range<u64>>,
    /// Whether the log is known to have been longer, from the checkpoint or from a lost file.
    was_longer: bool,
    /// `None` if there is no tail, and the log was not longer.
    damage: Option<Error>,
}

/// Why the log ends where it does. The first case that fits counts.
enum Case {
    /// Only zeros follow, and nothing is missing.
    Intact,
    /// A crash or a copy has interrupted a write whose first record is still pending.
    PendingWrite,
    /// A crash has left a part of one record.
    TornRecord,
    /// A power failure can have lost any bytes from here on.
    Holes,
    /// `damage_policy` asks to cut the log at any damage.
    Truncated,
    /// The store was copied while it was open, and the copy lacks the newest records or a gap
    /// hides them.
    CopyOfOpenStore,
    /// No good record follows the damage, and none is known to be missing.
    DamagedLastRecord,
    /// Good records follow the damage, or durable ones are missing. The store does not open.
    Refused(Error),
}

impl LogEnd {
    /// Examines the log after the `offset` at which a walk has stopped, with this error.
    fn examine(rules: &Rules<'_>, offset: u64, walk_error: Option<Error>) -> Result<Self> {
        let Rules { log, options, before, .. } = *rules;
        let tail = used_range(log, offset, before.notes)?;
        let lost_file = check_has_next_file(log, offset, before, options).err();
        let missing = durable_end_after(before, offset)
            .map(|durable| durable_is_missing(log, offset, durable))
            .or(lost_file);
        let was_longer = missing.is_some();
        let damage = match &tail {
            Some(tail) => Some(walk_error.unwrap_or_else(|| free_space_is_used(log, offset, tail))),
            None => missing,
        };
        Ok(Self { offset, tail, was_longer, damage })
    }

    fn case(&self, rules: &Rules<'_>) -> Result<Case> {
        let Rules { log, options, before, .. } = *rules;
        let Some(damage) = &self.damage else { return Ok(Case::Intact) };
        let end = self.offset;
        let tail_end = self.tail.as_ref().map_or(end, |tail| tail.end);
        let is_copy = before.is_copy_of_open();

        if self.tail.is_some() && (before.may_be_torn_at(end) || is_copy) && log.is_pending_at(end)
        {
            return Ok(Case::PendingWrite);
        }
        if !self.was_longer && !before.clean_stop && !has_whole_record(log, end..tail_end)? {
            return Ok(Case::TornRecord);
        }
        if before.may_have_holes_at(end) {
            return Ok(Case::Holes);
        }
        if options.damage_policy != DamagePolicy::Refuse {
            return Ok(Case::Truncated);
        }
        let is_in_newest_file = log.find(end).is_some_and(|file| tail_end <= file.end());
        Ok(match record_after_damage(log, end..tail_end)? {
            None if is_copy => Case::CopyOfOpenStore,
            Some(next) if is_copy && is_in_newest_file && is_gap_of_copy(log, end..next) => {
                Case::CopyOfOpenStore
            }
            None if !self.was_longer => Case::DamagedLastRecord,
            None | Some(_) => Case::Refused(damage.clone()),
        })
    }

    /// Moves the end back to `start`. The records from there on become a part of the tail.
    fn cut_at(&mut self, start: u64) {
        self.tail = Some(start..self.tail.as_ref().map_or(self.offset, |tail| tail.end));
        self.offset = start;
    }

    /// Moves the end back to the `start` of a batch that a crash has interrupted.
    fn cut_torn_batch(&mut self, log: &MappedFileQueue, start: u64) {
        self.cut_at(start);
        self.damage = Some(damage_in_log(log, start, "a batch was written in part"));
    }
}

impl Plan {
    /// Whether it cuts records that may have been synced, and so have been read as durable.
    pub(crate) fn may_cut_durable(&self, before: LastShutdown) -> bool {
        self.tail.is_some() && self.copy == CopyOfTail::Must
            || durable_end_after(before, self.end).is_some()
    }

    /// Whether it cuts the log inside a marked batch, because it did not read its beginning.
    pub(crate) fn cuts_batch(&self, queue: &MappedFileQueue) -> bool {
        let is_continued = |last: MessageView| {
            last.end_offset().get() == self.end && last.record().has_batch_mark()
        };
        self.report.damage.is_some()
            && self.report.walked_from.get() == self.end
            && record_before(queue, self.end).is_some_and(is_continued)
    }
}

/// Reads the log and decides how to recover it. Changes only `topics`.
pub(crate) fn plan(
    queue: &MappedFileQueue,
    options: &StoreOptions,
    before: LastShutdown,
    known: KnownPart,
    topics: &TopicTable,
    reporter: &mut Reporter,
) -> Result<Plan> {
    plan_with(useful_threads(queue), queue, options, before, known, topics, reporter)
}

/// Does the work of `plan` with this number of threads.
pub fn plan_with(
    threads: usize,
    queue: &MappedFileQueue,
    options: &StoreOptions,
    before: LastShutdown,
    known: KnownPart,
    topics: &TopicTable,
    reporter: &mut Reporter,
) -> Result<Plan> {
    let started = Instant::now();
    let KnownPart { start, counted_to } = known;
    let rules = Rules { log: queue, options, before, counted_to };
    let (mut walked, old_damage) = walk_log(threads, &rules, start, topics, reporter)?;
    let mut found = LogEnd::examine(&rules, walked.end, walked.damage.take())?;
    let case = found.case(&rules)?;
    let copy = match case {
        Case::Intact | Case::TornRecord => CopyOfTail::IfRoom,
        Case::PendingWrite if before.has_acknowledged_only_whole_writes() => CopyOfTail::None,
        Case::PendingWrite
        | Case::Holes
        | Case::Truncated
        | Case::CopyOfOpenStore
        | Case::DamagedLastRecord => CopyOfTail::Must,
        Case::Refused(error) => return Err(error.advise(TRUNCATE)),
    };

    // The last good records can be the beginning of a batch. The log keeps all of a batch or none.
    let batch_start = walked.open_batch.first().map(|first| first.physical_offset().get());
    match (&case, batch_start) {
        (Case::PendingWrite, start) => found.cut_torn_batch(queue, start.unwrap_or(walked.end)),
        (_, Some(start)) if before.may_be_torn_at(start) => found.cut_torn_batch(queue, start),
        (Case::Intact, _) | (_, None) => walked.count_open_batch(topics),
        (_, Some(start)) => found.cut_at(start),
    }

    let LogEnd { offset: end, tail, damage, .. } = found;
    let damage = match durable_end_after(before, walked.end) {
        Some(durable) if before.is_copy_of_open() => Some(copy_lacks_end(end, durable)),
        _ => damage.as_ref().map(Error::to_string),
    };
    let files = queue.files();
    for file in &files {
        file.check(file.start()..file.end())?;
    }
    let report = RecoveryReport {
        created: before.created,
        clean_stop: before.clean_stop,
        files: files.len() as u64,
        walked_from: PhysicalOffset::new(start.position),
        records: walked.records,
        min_offset: PhysicalOffset::new(queue.min_offset()),
        end_offset: PhysicalOffset::new(end),
        damage: damage.or_else(|| old_damage.first.as_ref().map(Error::to_string)),
        bytes_set_aside: match (&tail, copy) {
            (None, _) | (_, CopyOfTail::None) => 0,
            (Some(tail), _) => tail.end - end,
        },
        set_aside: None,
        files_removed: files.iter().filter(|file| file.start() > end).count() as u64,
        duration: started.elapsed(),
    };
    let last_timestamp_ms = walked.last_timestamp_ms;
    Ok(Plan { end, last_timestamp_ms, tail, copy, old_damage, report })
}

/// Reads the log from `start` to its last good record.
fn walk_log(
    threads: usize,
    rules: &Rules<'_>,
    start: WalkStart,
    topics: &TopicTable,
    reporter: &mut Reporter,
) -> Result<(Walked, OldDamage)> {
    let Rules { log, options, before, .. } = *rules;
    let crc = if options.check_crc_on_recover { CrcCheck::Verify } else { CrcCheck::Skip };
    // The empty files at the end are left out, because on a full tmpfs they cannot be read.
    let used_end = log.last_used().map_or(0, |last| last.end()).max(start.position);
    reporter.begin(RecoveryPhase::Log, used_end - start.position);
    let (walked, old_damage) = rules.walk(start, topics, &mut |from, topics| {
        let mut progress = |bytes| reporter.advance(from.position - start.position + bytes);
        // A file whose first record is damaged can look empty.
        let entered = log.find(from.position).filter(|file| file.start() < from.position);
        let until = entered.map_or(used_end, |file| file.end().max(used_end));
        walk_files(log, before, (from, until), crc, threads, topics, &mut progress)
    })?;
    reporter.end(walked.end - start.position);
    Ok((walked, old_damage))
}

/// How far the checkpoint says that the log was durable, if that is after `end`.
fn durable_end_after(before: LastShutdown, end: u64) -> Option<u64> {
    before.notes.map(|notes| notes.durable_offset).filter(|durable| *durable > end)
}

/// Whether the used bytes after the end of the log have a record that was written to its end. The
/// first one is damaged.
fn has_whole_record(queue: &MappedFileQueue, tail: Range<u64>) -> Result<bool> {
    let size = queue.pin(tail.start).and_then(|pin| read_i32(pin.bytes(), 0)).unwrap_or(0);
    // A record without properties ends with their length, which is zero.
    let written = tail.end - tail.start + PROPERTIES_LENGTH_BYTES as u64;
    let is_first_whole = size != 0 && i64::from(size) <= written.cast_signed();
    Ok(is_first_whole || record_after_damage(queue, tail)?.is_some())
}

fn free_space_is_used(queue: &MappedFileQueue, end: u64, tail: &Range<u64>) -> Error {
    let error = damage_in_log(queue, end, "there are bytes after the end of the log");
    error.expected("zeros", format!("bytes up to {}", tail.end))
}

/// The error for a log that ends before an offset up to which it was durable.
pub fn durable_is_missing(queue: &MappedFileQueue, end: u64, durable: u64) -> Error {
    let error = damage_in_log(queue, end, "durable records are missing");
    error.expected(format!("records up to {durable}"), "none")
}

/// The text for a copy whose checkpoint was copied after its log, so that the log lacks its end.
pub(super) fn copy_lacks_end(end: u64, durable: u64) -> String {
    format!(
        "this is a copy that was made while the store was open: the log ends at {end}, and the \
         checkpoint was copied when the log was durable up to {durable}"
    )
}

/// Carries out the plan: copies the bytes after the end of the log to `lost+found/`, zeroes them,
/// removes the files after the end, and syncs everything.
pub(crate) fn apply(
    plan: &mut Plan,
    before: LastShutdown,
    queue: &MappedFileQueue,
    store_path: &Path,
) -> Result<()> {
    let started = Instant::now();
    if let Some(tail) = plan.tail.clone() {
        let range = plan.end..tail.end;
        plan.report.set_aside = match plan.copy {
            CopyOfTail::None => None,
            CopyOfTail::IfRoom => set_aside_if_room(queue, store_path, range.clone())?,
            CopyOfTail::Must => Some(set_aside(queue, store_path, range.clone())?),
        };
        let used = data_ranges(queue, range.start..u64::MAX)?;
        // A pending magic goes last. Without it, the records after it would look like damage to the
        // next recovery.
        let pending = if queue.is_pending_at(plan.end) { SIZE_AND_MAGIC_BYTES as u64 } else { 0 };
        let mut rest = plan.end + pending..range.end;
        if plan.report.set_aside.is_none() {
            plan.report.bytes_set_aside = 0;
            // If a sync fails, only the last byte tells the next recovery what to zero again.
            rest.end = (range.end - 1).max(rest.start);
        }
        zero(queue, used.iter().map(|data| data.start.max(rest.start)..data.end.min(rest.end)))?;
        zero(queue, std::iter::once(rest.end..range.end))?;
        zero(queue, std::iter::once(plan.end..rest.start))?;
    } else if !plan.report.clean_stop && before.cache_may_differ() {
        // An earlier recovery may have zeroed these bytes, but only in the page cache. So zero them
        // again.
        let size = size_set_aside(queue.disk(), store_path, plan.end)?;
        zero(queue, std::iter::once(plan.end..plan.end.saturating_add(size)))?;
    }
    while queue.last().is_some_and(|last| last.start() > plan.end) {
        queue.remove_last()?;
    }
    // Programs that copy files do not sync them.
    let copied = before.notes.is_some_and(|notes| notes.copied);
    if !plan.report.clean_stop || copied {
        let durable = before.notes.map_or(0, |notes| notes.durable_offset);
        let mut doubtful = durable.max(queue.min_offset())..plan.end;
        if !plan.report.clean_stop && before.cache_may_differ() {
            write_again(queue, doubtful.clone())?;
        }
        if copied {
            doubtful.start = queue.min_offset();
        }
        // Sync the records that survived the crash, because they can be in the page cache only.
        // Leave out files without such records, because a failed sync must not be retried on the
        // same pages.
        for file in queue.files() {
            let start = doubtful.start.max(file.start());
            let end = doubtful.end.min(file.end());
            if start < end {
                file.sync(start..end)?;
            }
            file.release_handle();
        }
    }
    queue.set_end(plan.end);
    if let Some(last) = queue.last() {
        if last.start() == plan.end && !plan.report.clean_stop {
            // The crash can have come between the creation of this file and the sync of its name.
            queue
                .disk()
                .sync_parent(last.path())
                .or_fail("cannot sync the directory of", last.path())?;
        }
        last.assume_reserved(plan.end);
    }
    plan.report.duration += started.elapsed();
    Ok(())
}

/// Writes a range of the log again, unchanged, so that the next sync writes it to the disk. After a
/// failed sync, the kernel takes its pages for clean. Another sync would skip them and succeed.
fn write_again(queue: &MappedFileQueue, range: Range<u64>) -> Result<()> {
    // Copy the bytes first, because they come from a mapping of the file that is written.
    let mut copy = Vec::new();
    for (position, pin) in pieces(queue, range) {
        copy.clear();
        copy.extend_from_slice(pin.bytes());
        let file = pin.file();
        file.handle()?.write_all_at(&copy, position - file.start()).map_err(|source| {
            Error::io("cannot write", source).at_path(file.path()).at_offset(position)
        })?;
    }
    Ok(())
}

/// Divides a range of the log into pieces to write, each with its physical offset. Unmaps those
/// that are done.
fn pieces(queue: &MappedFileQueue, range: Range<u64>) -> impl Iterator<Item = (u64, Pin)> {
    let piece_at =
        move |at: u64| Some((at, queue.pin(at)?.before(range.end.min(at + WRITTEN_AT_ONCE))?));
    std::iter::successors(piece_at(range.start), move |(at, pin)| {
        queue.passed_forwards(*at..pin.end());
        piece_at(pin.end())
    })
}

/// Like [`set_aside`], but makes no copy if that would take the room which the store needs to open.
fn set_aside_if_room(
    queue: &MappedFileQueue,
    store_path: &Path,
    range: Range<u64>,
) -> Result<Option<PathBuf>> {
    let needed_bytes = range.end - range.start + STATE_BYTES;
    let usage = queue.disk().usage(store_path);
    if usage.is_ok_and(|usage| usage.total_bytes > 0 && usage.available_bytes < needed_bytes) {
        return Ok(None);
    }
    match set_aside(queue, store_path, range) {
        // A quota may allow less than the free space.
        Err(error) if error.status() == Status::DiskFull => Ok(None),
        copied => copied.map(Some),
    }
}

/// Copies a range of the log to a new file in `lost+found/`. Returns its path.
fn set_aside(queue: &MappedFileQueue, store_path: &Path, range: Range<u64>) -> Result<PathBuf> {
    let disk = queue.disk();
    let failed = "cannot copy the bytes after the end of the log";
    let create = |name| {
        let directory = store_path.join(name);
        disk.create_directory(&directory)
            .and_then(|()| disk.sync_directory(store_path))
            .or_fail(failed, &directory)?;
        create_unused(disk, &directory, range.start)
    };
    let (path, file) = match create(LOST_AND_FOUND) {
        Err(error) if error.status() == Status::PermissionDenied => create(LOST_AND_FOUND_OF_ROOT)?,
        other => other?,
    };
    let copy = || {
        for (position, pin) in pieces(queue, range.clone()) {
            file.write_all_at(pin.bytes(), position - range.start)?;
        }
        file.sync_all().and_then(|()| disk.sync_parent(&path))
    };
    copy().or_fail(failed, &path).inspect_err(|_| {
        // The log still has the bytes, and this part of a copy would keep the disk full.
        let _ = disk.remove(&path);
    })?;
    tracing::warn!(
        path = %path.display(), from = range.start, bytes = range.end - range.start,
        "bytes after the end of the log were copied to lost+found"
    );
    Ok(path)
}

fn create_unused(
    disk: &dyn Disk,
    directory: &Path,
    offset: u64,
) -> Result<(PathBuf, Box<dyn DiskFile>)> {
    let mut attempt = 0u32;
    loop {
        let path = directory.join(format!("{}{attempt}", aside_prefix(offset)));
        match disk.create(&path, 0) {
            Ok(file) => return Ok((path, file)),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => attempt += 1,
            Err(error) => return Err(Error::io("cannot create", error).at_path(&path)),
        }
    }
}

/// How many bytes from `start` on an earlier recovery copied to `lost+found/`. 0 if none.
fn size_set_aside(disk: &dyn Disk, store_path: &Path, start: u64) -> Result<u64> {
    let prefix = aside_prefix(start);
    let mut size_bytes = 0;
    for directory in [LOST_AND_FOUND, LOST_AND_FOUND_OF_ROOT].map(|name| store_path.join(name)) {
        let entries = match disk.list(&directory).if_exists() {
            // The store never had access to this directory, so it has no bytes of the log.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => continue,
            found => found.or_fail("cannot list", &directory)?.unwrap_or_default(),
        };
        let of_start = entries.iter().filter(|entry| {
            entry.is_file && entry.name.to_str().is_some_and(|name| name.starts_with(&prefix))
        });
        size_bytes = of_start.map(|entry| entry.size_bytes).max().unwrap_or(0).max(size_bytes);
    }
    Ok(size_bytes)
}

/// The beginning of the name of a file with the bytes of the log from `start` on.
fn aside_prefix(start: u64) -> String {
    format!("commitlog-{start:020}.")
}

/// Zeroes ranges of the log, and syncs them.
fn zero(queue: &MappedFileQueue, ranges: impl Iterator<Item = Range<u64>>) -> Result<()> {
    for range in ranges.filter(|range| !range.is_empty()) {
        let Some(file) = queue.find(range.start) else {
            continue;
        };
        let begin = range.start - file.start();
        let end = range.end.min(file.end()) - file.start();
        let handle = queue.disk().open(file.path(), Access::Write);
        handle
            .and_then(|handle| {
                handle.write_zeros(begin, end - begin)?;
                handle.sync_all()
            })
            .or_fail("cannot zero", file.path())?;
    }
    Ok(())
}
