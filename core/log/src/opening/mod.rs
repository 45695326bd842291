//! Looks at the files of a store, takes its lock, and recovers its log.
//!
//! 1. *Look* at the log files, the checkpoint and `abort`, without changing anything. Refuse a
//!    store whose log is missing, or whose data cairnlog cannot use. Then take the lock, and look
//!    again, because another writer may have changed the files.
//! 2. *Choose where to begin*. Recovery must know the next offset of each queue. If these are saved
//!    for a durable position, in `topicqueuetable` or in consume queues, it reads only the records
//!    after that. Otherwise, and in a copy of an open store, it reads the whole log.
//! 3. *Read the log* to its last good record, and decide what the bytes after it mean. Nothing is
//!    changed until here, so an opening that refuses damage leaves the store as it was.
//! 4. *Write `abort`*. From now on, a crash counts as one. Choose the store host.
//! 5. *Cut* what is after the end of the log. After a crash, sync the log above the durable offset.
//!    Lower the names of scans to that end. Only then write the checkpoint of this opening.
//! 6. *Start* the services that create log files and sync them.
//!
//! The engine's queues and index take part in these steps as [`DerivedFiles`].

mod created;
mod derived;
mod lost_files;
mod recovered;
mod saved_offsets;
mod store_host;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use created::CreatedPaths;
pub(crate) use derived::NoDerivedFiles;
pub use derived::{DerivedFiles, FoundLog, check_has_only_log, is_log_alone};
use lost_files::LostFiles;
use recovered::Buffers;
pub(crate) use recovered::LogServices;
pub use recovered::{Environment, Opening, Recovered};
use saved_offsets::FoundOffsets;

use crate::checkpoint::{
    self, Checkpoint, CheckpointFile, LogDirectory, LogLocations, Notes, RetentionNote, mounts,
};
use crate::commit_log::foreign::check_owner;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::next_offsets::SavedOffsets;
use crate::commit_log::old_damage::ACCEPT_POSSIBLE_GAP;
use crate::commit_log::presence::{
    check_is_no_part, find_files, has_store, log_directories, not_found,
};
use crate::commit_log::recover::{self, KnownPart, Plan, RecoveryReport};
use crate::commit_log::used_range;
use crate::commit_log::{
    TopicTable, check_locations, open_read_only, paths_of, remove_block_index,
};
use crate::files::clock::{ClockSteps, KeepClock};
use crate::files::lock::{ABORT_FILE, AbortMarker, LockDeadline, LockMark, StoreLock, is_locked};
use crate::files::mapped::list_parts;
use crate::files::mapped::{FoundFile, MappedFileQueue, QueuePaths, open_files};
use crate::files::space::ballast::Ballast;
use crate::files::space::{SpaceAccount, SpaceSettings, Thresholds};
use crate::followers;
use crate::options::size_limit::{new_file_bytes, warn_of_limit};
use crate::options::{DamagePolicy, RetentionRule, StoreOptions};
use crate::removal::restore_queue_ends;
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::runtime::paths;
use crate::runtime::progress::Reporter;
use crate::sys::disk::{Access, Disk, Entry, OsDisk, missing_directories};
use crate::sys::{boot_time_s, guard};
use crate::types::names::CHECKPOINT_FILE;
use crate::types::offset::host::own_host;
use crate::types::status::Status;

/// If the boot time of the machine differs from the saved one by more than this, the machine may
/// have been rebooted. In seconds.
const CLOCK_CHANGE_S: i64 = 30;

/// The files of a store as they are before `open` changes anything.
struct StoreFiles {
    paths: QueuePaths,
    files: Vec<FoundFile>,
    /// The file that a repair removes, because it has only zeros and follows a lost one.
    unused: Option<FoundFile>,
    checkpoint: Checkpoint,
    before: LastShutdown,
}

impl StoreFiles {
    fn examine(path: &Path, options: &StoreOptions, environment: &Environment) -> Result<Self> {
        let disk = &*environment.disk;
        check_is_no_part(disk, path)?;
        check_locations(path, options)?;
        let paths = paths_of(path, options);
        let checkpoint = checkpoint::read(disk, path)?;
        check_owner(disk, path, checkpoint.as_ref())?;
        let checkpoint = checkpoint.unwrap_or_default();
        let notes = checkpoint.notes;
        let (files, unused) = match find_files(disk, path, options, &checkpoint) {
            Err(error) if options.is_repair() => split_off_unused(disk, &paths, error)?,
            found => (found?, None),
        };
        if let (Some(notes), Some(first)) = (notes, files.first())
            && notes.segment_size_bytes != first.size_bytes
        {
            return Err(Error::new(Status::WrongFileSize, "the file has a wrong size")
                .at_path(&first.path)
                .expected(format!("{} bytes", notes.segment_size_bytes), first.size_bytes));
        }
        let boot_id = environment.boot_id.filter(|boot_id| {
            // Some containers show the same id after each boot.
            let recorded =
                checkpoint.locations.as_ref().map_or(0, |locations| locations.boot_time_s);
            let same_id = notes.is_some_and(|notes| notes.boot_id == *boot_id);
            !same_id || recorded == 0 || (recorded - boot_time_s()).abs() < CLOCK_CHANGE_S
        });
        let before = LastShutdown::examine(disk, path, &checkpoint, files.is_empty(), boot_id)?;
        Ok(Self { paths, files, unused, checkpoint, before })
    }

    /// Compares the saved queue offsets with the log. They can prove that more of it is durable.
    fn fit_saved_offsets(
        &mut self,
        saved: Option<SavedOffsets>,
        path: &Path,
        log: &MappedFileQueue,
    ) -> Result<FoundOffsets> {
        let offsets = FoundOffsets::fit(saved, &mut self.checkpoint, path, log)?;
        self.before.notes = self.checkpoint.notes;
        Ok(offsets)
    }

    fn file_size_bytes(&self, options: &StoreOptions) -> u64 {
        let found = self.files.first().map(|file| file.size_bytes);
        let recorded = self.before.notes.map(|notes| notes.segment_size_bytes);
        found.or(recorded).unwrap_or_else(|| new_file_bytes(options))
    }
}

/// Opens a store: `start` makes it of the recovered parts. If that fails, removes again what this
/// call has created. Calls `when_locked` as soon as it has the lock, and the function that this
/// returns if opening fails later.
pub(crate) fn open<D: DerivedFiles, S, U: FnOnce()>(
    path: &Path,
    options: &StoreOptions,
    environment: &Environment,
    when_locked: impl FnOnce() -> Result<U>,
    start: impl FnOnce(Opening<D>) -> Result<S>,
) -> Result<(S, StoreLock)> {
    options.validate()?;
    guard::install_if(options.sigbus_guard_enable);
    let path = paths::absolute(path)?;
    let disk = &environment.disk;
    options.check_store(&path)?;
    let timeout = Duration::from_millis(options.lock_timeout_ms);
    let lock_deadline = LockDeadline::new(timeout, options.lock_wait.0.as_deref());
    // Wait before trying to lock, because a writer changes the files at which this looks next.
    while is_locked(&path) && lock_deadline.pause() {}
    // Look before creating any directory, so that nothing changes if there is no store to open.
    let found = StoreFiles::examine(&path, options, environment)?;
    let own_size = found.files.first().map(|file| file.size_bytes);
    let options = &D::options_in_effect(&**disk, &path, options, own_size)?;
    let mut made = CreatedPaths::default();
    let mut take = || {
        // Another opening that failed may have removed the directories.
        make_directories(&path, &found, options, &**disk, &mut made)?;
        StoreLock::take(&**disk, &path, found.paths.writable(), options.shared)
    };
    let lock = loop {
        match take() {
            Err(error) if error.status() == Status::StoreLocked && lock_deadline.pause() => {}
            taken => break taken,
        }
    };
    let lock = lock.inspect_err(|error| {
        // If another process has the store open, it uses these directories, although this call
        // created them.
        if error.status() != Status::StoreLocked {
            made.remove_directories();
        }
    })?;
    // Before this call took the lock, another process may have created a store here and closed it.
    let is_missing = |name: &&str| disk.find(&path.join(name)).is_ok_and(|found| found.is_none());
    made.is_new &= [CHECKPOINT_FILE, ABORT_FILE].iter().all(is_missing);
    let ballast = Ballast(&**disk, &path);
    let ballast_bytes = ballast.bytes();
    // If this fails, the lock is held until the new files are removed again.
    let mut undo = None;
    let opened = when_locked().and_then(|function| {
        undo = Some(function);
        recover(&path, options, environment, &lock.mark).and_then(start)
    });
    match opened {
        Ok(store) => Ok((store, lock)),
        Err(error) => {
            if let Some(undo) = undo {
                undo();
            }
            ballast.restore(ballast_bytes);
            made.remove(&**disk, &path, found.paths.writable());
            Err(error)
        }
    }
}

fn recover<D: DerivedFiles>(
    path: &Path,
    options: &StoreOptions,
    environment: &Environment,
    lock_mark: &LockMark,
) -> Result<Opening<D>> {
    let disk = &environment.disk;
    let saved = saved_offsets::read(&**disk, path, options);
    let mut found = StoreFiles::examine(path, options, environment)?;

    let size = found.file_size_bytes(options);
    let files = open_files(disk, &found.files)?;
    let log = Arc::new(MappedFileQueue::new(Arc::clone(disk), size, files).of_store(path));
    let lost = LostFiles::find(&log, path, found.before)?;
    let mut reporter = Reporter::new(&options.recovery_listener);
    let saved = found.fit_saved_offsets(saved, path, &log)?;
    let checkpoint = &found.checkpoint;
    let before = found.before;
    let access = Access::Write;
    let found_log = FoundLog { disk, path, options, access, log: &log, checkpoint, before };
    let (mut derived, topics, mut plan) = decide::<D>(found_log, &saved, &lost, &mut reporter)?;
    // These come first, because they can be newer than the table, and raise only empty queues.
    if !options.consume_queue_enable {
        restore_queue_ends(disk, path, &topics);
    }
    saved.add_to(&topics, &plan, options, &lost);
    check_last_is_writable(&found.files, plan.end)?;
    derived.load(found_log, plan.end, &topics)?;
    let buffers = Buffers::new(options, size)?;
    let ballast = Ballast(&**disk, path);
    if ballast.is_needed() {
        ballast.release();
    }
    let abort = AbortMarker::set(&**disk, path)?;
    let host = store_host::choose(options, found.before, plan.end);
    lost.save_queue_ends(found_log, &topics)?;
    saved.remove_if_outdated(&**disk, path, &plan, options)?;
    remove_empty_last_files(&**disk, &found)?;
    log.unshare_from(plan.end)?;
    recover::apply(&mut plan, found.before, &log, path)?;
    let boot_id = environment.boot_id.unwrap_or(0);
    let before = found.before.notes.unwrap_or_default();
    followers::fit_to_log(&log, plan.end, plan.may_cut_durable(found.before))?;
    let retention = RetentionNote {
        removed_ends: before.retention.removed_ends.before(log.min_offset()),
        is_log_alone: before.retention.is_log_alone && !options.consume_queue_enable,
    };
    log.set_removed_ends(retention.removed_ends);
    let hides_holes = log.last().is_some_and(|last| last.hides_holes_after(plan.end));
    let directories = log_directories(&**disk, path, options);
    let mut notes = Notes {
        segment_size_bytes: size,
        durable_offset: plan.end,
        boot_id,
        mounts: mounts::fingerprint(&**disk, path, &directories),
        write_limit: hides_holes.then_some(plan.end),
        host: Some(host),
        retention,
        beginning: Some(lost.accept_or_warn(options)),
        ..before
    };
    let mut fields = found.checkpoint.fields;
    // Once the checkpoint has the present boot id and location, the next opening cannot tell that
    // the power had failed or that the store is a copy. So what follows from that is done first.
    derived.repair(found_log, plan.end, &mut fields, &mut notes)?;
    let clock = &environment.clock;
    let known = found.checkpoint.clock.at_opening(&**clock, environment.boot_id, plan.end);
    let checkpoint = CheckpointFile::new(Arc::clone(disk), path, fields, notes, known.clone());
    let checkpoint = Arc::new(checkpoint);
    checkpoint.write_locations(LogLocations {
        boot_time_s: boot_time_s(),
        first_offset: log.min_offset(),
        directories,
        ..LogLocations::default()
    })?;
    forget_index_of_rocketmq(&**disk, path)?;
    lock_mark.set()?;
    lost.add_to(&mut plan.report);
    let keeper: Arc<dyn KeepClock> = Arc::clone(&checkpoint) as _;
    let clock_steps = Arc::new(ClockSteps::new(clock, &log, known, Some(keeper)));
    let metrics = Arc::new(Recorder::new(&**disk, path)?);
    let space =
        Arc::new(SpaceAccount::new(path, space_settings(options), &found.paths, &log, &metrics));
    let recovered = Recovered {
        path: path.to_owned(),
        options: options.clone(),
        store_host: options.named_store_host().unwrap_or(own_host(host.address)),
        environment: environment.clone(),
        before: found.before,
        plan,
        paths: found.paths,
        log,
        topics: Arc::new(topics),
        checkpoint,
        lock_mark: lock_mark.clone(),
        clock_steps,
        fence: Arc::new(Fence::shown_in(&metrics)),
        metrics,
        space,
    };
    recovered.say_opened();
    warn_of_limit(path, options, size);
    let services = recovered.start_services(buffers)?;
    Ok(Opening { recovered, services, abort, derived, reporter })
}

/// Removes the block index if RocketMQ has had the store, which the lock's mark shows until it is
/// set again.
fn forget_index_of_rocketmq(disk: &dyn Disk, path: &Path) -> Result<()> {
    if !LockMark::is_set(disk, path)?
        && let Err(error) = remove_block_index(disk, path)
    {
        tracing::warn!(%error, "the block index stays, although RocketMQ has had the store");
    }
    Ok(())
}

fn space_settings(options: &StoreOptions) -> SpaceSettings {
    SpaceSettings {
        thresholds: Thresholds::new(
            options.disk_max_used_space_ratio,
            options.disk_space_clean_forcibly_ratio,
            options.disk_space_warning_ratio,
        ),
        keeps_jobs: options.retention_rule == RetentionRule::Jobs,
        deletes_only_for_room: options.deletes_only_for_room(),
        reserve_ahead_bytes: options.reserve_ahead_bytes,
    }
}

/// Decides what `open` would do, and changes nothing.
pub fn plan<D: DerivedFiles>(path: &Path, options: &StoreOptions) -> Result<RecoveryReport> {
    options.validate()?;
    guard::install_if(options.sigbus_guard_enable);
    options.check_store(path)?;
    let saved = saved_offsets::read(&OsDisk, path, options);
    let mut found = StoreFiles::examine(path, options, &Environment::of_this_machine())?;
    if !found.paths.writable().iter().any(|directory| directory.is_dir()) {
        return Err(not_found(path));
    }
    let queue = open_read_only(&found.files)?;
    let disk: Arc<dyn Disk> = Arc::new(OsDisk);
    let mut reporter = Reporter::new(&options.recovery_listener);
    let saved = found.fit_saved_offsets(saved, path, &queue)?;
    let found_log = FoundLog {
        disk: &disk,
        path,
        options,
        access: Access::Read,
        log: &queue,
        checkpoint: &found.checkpoint,
        before: found.before,
    };
    let lost = LostFiles::find(&queue, path, found.before)?;
    let (_, _, mut plan) = decide::<D>(found_log, &saved, &lost, &mut reporter)?;
    lost.add_to(&mut plan.report);
    Ok(plan.report)
}

/// Reads the log and the derived files, and decides how to recover them. Changes nothing.
fn decide<D: DerivedFiles>(
    found: FoundLog<'_>,
    saved: &FoundOffsets,
    lost: &LostFiles,
    reporter: &mut Reporter,
) -> Result<(D, TopicTable, Plan)> {
    let FoundLog { options, log, checkpoint, before, .. } = found;
    if before.is_copy_of_open()
        && let Some(decided) = decide_of_copy(found, saved, reporter)?
    {
        return Ok(decided);
    }
    let mut notes = before.notes;
    let mut skipped = saved.skipped_part(found);
    loop {
        let (mut derived, start) = D::examine(found, notes)?;
        let (topics, start) = skipped.take().unwrap_or_else(|| (TopicTable::default(), start));
        let known = KnownPart { start, counted_to: derived.count(&topics).max(saved.counted_to()) };
        lost.check_counted(found, known.counted_to)?;
        let plan = recover::plan(log, options, before, known, &topics, reporter)?;
        check_newest(checkpoint, log, before, options, &plan)?;
        if derived.plan(found, plan.end)? && !plan.cuts_batch(log) {
            return Ok((derived, topics, plan));
        }
        // Recovery would cut the log before the position at which it began, or has met damage that
        // begins before it. So read the whole log.
        notes = None;
    }
}

/// Decides how to recover a copy that was made while the store was open. Its files were copied at
/// different times, so the derived files may have gaps. Recovery therefore reads the whole log.
/// Returns `None` if the log has damage that it cannot pass without them.
fn decide_of_copy<D: DerivedFiles>(
    found: FoundLog<'_>,
    saved: &FoundOffsets,
    reporter: &mut Reporter,
) -> Result<Option<(D, TopicTable, Plan)>> {
    let mut options = found.options.clone();
    options.damage_policy = DamagePolicy::Refuse;
    options.accepts_old_damage = true;
    let (mut derived, start) = D::examine(found, None)?;
    let topics = TopicTable::default();
    let known = KnownPart { start, counted_to: saved.counted_to() };
    match recover::plan(found.log, &options, found.before, known, &topics, reporter) {
        Ok(plan) => {
            if let Some(error) = &plan.old_damage.possible_gap
                && found.options.damage_policy == DamagePolicy::Refuse
            {
                return Err(error.clone().advise(ACCEPT_POSSIBLE_GAP));
            }
            if plan.old_damage.is_uncounted {
                return Ok(None);
            }
            derived.plan(found, plan.end)?;
            Ok(Some((derived, topics, plan)))
        }
        Err(error) if error.status() == Status::Corruption => Ok(None),
        Err(error) => Err(error),
    }
}

/// Fails if RocketMQ closed the store, but the log lacks its newest messages. RocketMQ's checkpoint
/// has the store time of the newest message.
fn check_newest(
    checkpoint: &Checkpoint,
    log: &MappedFileQueue,
    before: LastShutdown,
    options: &StoreOptions,
    plan: &Plan,
) -> Result<()> {
    let newest_ms = checkpoint.fields.physic_msg_timestamp_ms;
    if checkpoint.notes.is_some()
        || !before.clean_stop
        || options.damage_policy == DamagePolicy::Truncate
        || plan.last_timestamp_ms >= newest_ms
    {
        return Ok(());
    }
    let what = "the newest messages are missing at the end of the log";
    let mut error = Error::new(Status::Corruption, what).at_offset(plan.end);
    if let Some(last) = log.last() {
        error = error.at_path(last.path());
    }
    let time = |ms| format!("a message of {ms} ms since 1970");
    Err(error.expected(time(newest_ms), time(plan.last_timestamp_ms)).advise(
        "`cairnlog recover --truncate`, or opening with damage_policy = truncate, accepts that",
    ))
}

fn make_directories(
    path: &Path,
    StoreFiles { paths, files, .. }: &StoreFiles,
    options: &StoreOptions,
    disk: &dyn Disk,
    made: &mut CreatedPaths,
) -> Result<()> {
    made.is_new = files.is_empty() && !has_store(disk, path);
    for directory in std::iter::once(path).chain(paths.writable().iter().map(PathBuf::as_path)) {
        // If there is a file in its place, or the path cannot be read, creating the directory fails
        // and says so.
        if disk.has_directory(directory) {
            if made.is_new {
                sync_entry(disk, &paths::real(directory)).or_fail("cannot sync", directory)?;
            }
            continue;
        }
        if !options.create_if_missing {
            return Err(not_found(path));
        }
        let missing = missing_directories(directory);
        made.directories.extend(missing.iter().rev().map(|one| one.to_path_buf()));
        let is_inside = directory != path && directory.starts_with(path);
        let created = match (is_inside, made.is_new) {
            (true, true) => disk.create_in_new_store(directory),
            (true, false) => disk.create_inside(directory),
            (false, _) => disk.create_directory(directory),
        };
        let sync = |()| missing.iter().try_for_each(|one| sync_entry(disk, one));
        created.and_then(sync).or_fail("cannot create", directory)?;
    }
    Ok(())
}

/// Makes a directory durable in its parent. A parent that this process may not read, or that is on
/// another file system, is left to its owner.
fn sync_entry(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    if LogDirectory::examine(disk, directory).is_mounted {
        return Ok(());
    }
    match disk.sync_parent(directory) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// Fails if the next append would go to a file in a read-only directory.
fn check_last_is_writable(files: &[FoundFile], end: u64) -> Result<()> {
    match files.iter().find(|file| (file.start..file.start + file.size_bytes).contains(&end)) {
        Some(last) if last.access == Access::Read => Err(Error::new(
            Status::InvalidArgument,
            "the log ends in this file, but its directory is read-only",
        )
        .at_path(&last.path)),
        _ => Ok(()),
    }
}

/// Removes the next log file if it is empty. A crash can leave such a file when the store has just
/// created it.
fn remove_empty_last_files(disk: &dyn Disk, found: &StoreFiles) -> Result<()> {
    if let Some(FoundFile { path, .. }) = &found.unused {
        disk.remove_durably(path).or_fail("cannot remove", path)?;
    }
    let next = found.files.last().map_or(0, |last| last.start + last.size_bytes);
    for directory in found.paths.writable() {
        let path = directory.join(format!("{next:020}"));
        let is_empty = |found: Entry| found.is_file && found.size_bytes == 0;
        if disk.find(&path).is_ok_and(|found| found.is_some_and(is_empty)) {
            disk.remove_durably(&path).or_fail("cannot remove", &path)?;
        }
    }
    Ok(())
}

/// The log files before a gap, and the one after it, if that was created in advance and has only
/// zeros. Otherwise returns the `error` of the listing.
fn split_off_unused(
    disk: &dyn Disk,
    paths: &QueuePaths,
    error: Error,
) -> Result<(Vec<FoundFile>, Option<FoundFile>)> {
    let parts = list_parts(disk, paths).unwrap_or_default();
    if let [before, after] = &parts[..]
        && let [file] = &after[..]
        && error.path() == Some(&file.path)
        && used_range(&open_read_only(after)?, file.start, None)?.is_none()
    {
        return Ok((before.clone(), Some(file.clone())));
    }
    Err(error)
}
