//! Looks at the files of a store, takes its lock, and recovers its log.
//!
//! 1. *Look* at the log files, the checkpoint and `abort`, without changing anything. Refuse a
//!    store whose log is missing, or whose data cairnlog cannot use. Then take the lock, and look
//!    again, because another writer may have changed the files.
//! 2. *Choose where to begin*. If the queues match the checkpoint, recovery reads only the records
//!    after them. Otherwise, and in a copy of an open store, it reads the whole log.
//! 3. *Read the log* to its last good record, and decide what the bytes after it mean. Decide which
//!    files of the index stay. Nothing is changed until here, so an opening that refuses damage
//!    leaves the store as it was.
//! 4. *Write `abort`*. From now on, a crash counts as one. Choose the [store host](store_host).
//! 5. *Cut* what is after the end of the log. After a crash, sync the log above the durable offset.
//!    Repair the index. Only then write the checkpoint of this opening.
//! 6. *Dispatch* the rest of the log to queues and index, and set back the offsets of groups that
//!    are after the end of their queue, because new messages get these queue offsets again.
//!    [`QueueServices::start`] does this.

mod condition;
mod created;
mod dispatched;
mod dispatching;
mod queue_services;
mod queues;
mod recovered;
mod store_host;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub use condition::Condition;
use created::CreatedPaths;
pub(crate) use dispatched::schedule_of;
pub(crate) use dispatching::Dispatching;
pub(crate) use queue_services::QueueServices;
use queues::{DerivedFiles, FoundQueues, raise_next_offsets};
pub(crate) use recovered::StateFiles;
pub(crate) use recovered::{Buffers, Environment, Opening, Recovered};

use crate::files::clock::{ClockSteps, KeepClock};
use crate::files::lock::{ABORT_FILE, AbortMarker, LOCK_FILE, LockDeadline, StoreLock, is_locked};
use crate::files::mapped::{FoundFile, MappedFileQueue, QueuePaths, open_files};
use crate::files::space::ballast::Ballast;
use crate::files::space::{SpaceAccount, SpaceSettings, Thresholds};
use crate::indexes::consume_queue::{DiscardedQueues, has_queues};
use crate::log::checkpoint::{
    self, Checkpoint, CheckpointFile, LogDirectory, LogLocations, Notes, RetentionNote,
};
use crate::log::commit_log::foreign::check_owner;
use crate::log::commit_log::last_shutdown::LastShutdown;
use crate::log::commit_log::presence::{
    check_is_no_part, find_files, has_store, log_directories, not_found,
};
use crate::log::commit_log::recover::{self, Plan, RecoveryReport};
use crate::log::commit_log::{TopicTable, check_locations, next_offsets, open_read_only, paths_of};
use crate::options::{DamagePolicy, RetentionRule, Role, StoreOptions};
use crate::replication::adopt_options;
use crate::retention::{new_file_bytes, restore_queue_ends, warn_of_new_retention};
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::runtime::paths;
use crate::runtime::progress::Reporter;
use crate::sys::disk::{Access, Disk, Entry, OsDisk, missing_directories};
use crate::sys::{FINDS_HOLES, boot_time_s, guard};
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
    checkpoint: Checkpoint,
    before: LastShutdown,
}

impl StoreFiles {
    fn look(path: &Path, options: &StoreOptions, environment: &Environment) -> Result<Self> {
        let disk = &*environment.disk;
        check_is_no_part(disk, path)?;
        check_locations(path, options)?;
        let paths = paths_of(path, options);
        let checkpoint = checkpoint::read(disk, path)?;
        check_owner(disk, path, checkpoint.as_ref())?;
        let checkpoint = checkpoint.unwrap_or_default();
        let notes = checkpoint.notes;
        let files = find_files(disk, path, options, &checkpoint)?;
        if let (Some(notes), Some(first)) = (notes, files.first())
            && notes.segment_size_bytes != first.size_bytes
        {
            return Err(Error::new(Status::WrongFileSize, "the file has a wrong size")
                .at_path(&first.path)
                .expected(format!("{} bytes", notes.segment_size_bytes), first.size_bytes));
        }
        let clean_stop = !AbortMarker::exists(disk, path)?;
        let boot_id = environment.boot_id.filter(|boot_id| {
            // Some containers show the same id after each boot.
            let noted = checkpoint.locations.as_ref().map_or(0, |locations| locations.boot_time_s);
            let same_id = notes.is_some_and(|notes| notes.boot_id == *boot_id);
            !same_id || noted == 0 || (noted - boot_time_s()).abs() < CLOCK_CHANGE_S
        });
        let before = LastShutdown { created: files.is_empty(), clean_stop, notes, boot_id };
        Ok(Self { paths, files, checkpoint, before })
    }

    /// Warns if the oldest log files were removed while the store was closed.
    fn warn_of_missing_beginning(&self) {
        let noted = self.checkpoint.locations.as_ref().map(|locations| locations.first_offset);
        if let (Some(noted), Some(first)) = (noted, self.files.first())
            && self.before.clean_stop
            && first.start > noted
        {
            let what = "the oldest log files were removed since cairnlog closed the store";
            tracing::warn!(path = %first.path.display(), from = noted, to = first.start, "{what}");
        }
    }

    fn file_size_bytes(&self, options: &StoreOptions) -> u64 {
        let found = self.files.first().map(|file| file.size_bytes);
        let noted = self.before.notes.map(|notes| notes.segment_size_bytes);
        found.or(noted).unwrap_or_else(|| new_file_bytes(options))
    }
}

/// Opens a store: `start` makes it of the recovered parts. If that fails, removes again what this
/// call has created. Calls `when_locked` as soon as it has the lock, and the function that this
/// returns if opening fails later.
pub(crate) fn open<S, U: FnOnce()>(
    path: &Path,
    options: &StoreOptions,
    environment: &Environment,
    when_locked: impl FnOnce() -> Result<U>,
    start: impl FnOnce(Opening) -> Result<S>,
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
    let found = StoreFiles::look(&path, options, environment)?;
    let own_size = found.files.first().map(|file| file.size_bytes);
    let adopted =
        (options.role == Role::Slave).then(|| adopt_options(options, own_size)).transpose()?;
    let options = adopted.as_ref().unwrap_or(options);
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
        recover(&path, options, environment).and_then(start)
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

fn recover(path: &Path, options: &StoreOptions, environment: &Environment) -> Result<Opening> {
    let disk = &environment.disk;
    let found = StoreFiles::look(path, options, environment)?;

    let size = found.file_size_bytes(options);
    let files = open_files(disk, &found.files)?;
    let log = Arc::new(MappedFileQueue::new(Arc::clone(disk), size, files));
    let mut reporter = Reporter::new(&options.recovery_listener);
    let derived = DerivedFiles { disk, path, options, access: Access::Write };
    let (queues, topics, mut plan) = decide(derived, &log, &found, &mut reporter)?;
    let mut behind = DiscardedQueues::default();
    if !options.consume_queue_enable {
        behind.empty = queues.queues.load(log.min_offset(), plan.end)?.empty;
        restore_queue_ends(disk, path, &topics);
    }
    raise_next_offsets(&queues.queues, &topics);
    if options.consume_queue_enable && disk.ignores_case(&path.join(LOCK_FILE)) {
        topics.ignore_case().map_err(|error| error.at_path(path))?;
    }
    check_last_is_writable(&found.files, plan.end)?;
    let state = StateFiles::load(disk, path, options)?;
    let buffers = Buffers::new(options, size)?;
    found.warn_of_missing_beginning();
    Ballast(&**disk, path).release_if_full();
    let abort = AbortMarker::set(&**disk, path)?;
    let host = store_host::choose(&**disk, path, options, &found, &plan)?;
    next_offsets::remove(&**disk, path)?;
    remove_empty_last_files(&**disk, &found)?;
    log.unshare_from(plan.end)?;
    recover::apply(&mut plan, found.before, &log, path)?;
    // Once the checkpoint has the present boot id and location, the next opening cannot tell that
    // the power had failed or that the store is a copy. So what follows from that is done first.
    queues.index.repair(&queues.index_repairs)?;
    if let Some((offsets, _)) = &state.groups
        && found.before.may_have_lost_writes()
    {
        offsets.note_untracked(plan.end);
        offsets.persist()?;
    }
    let boot_id = environment.boot_id.unwrap_or(0);
    let before = found.before.notes.unwrap_or_default();
    let deletes_finished =
        options.retention_enable && options.retention_rule == RetentionRule::Jobs;
    if deletes_finished && !before.retention.has_deleted_finished && plan.end > 0 {
        warn_of_new_retention(path, options);
    }
    let retention = RetentionNote {
        removed_ends: before.retention.removed_ends.before(log.min_offset()),
        has_deleted_finished: before.retention.has_deleted_finished || deletes_finished,
    };
    log.set_removed_ends(retention.removed_ends);
    let mut notes = Notes {
        segment_size_bytes: size,
        durable_offset: plan.end,
        boot_id,
        write_limit: (!FINDS_HOLES).then_some(plan.end),
        host: Some(host),
        retention,
        ..before
    };
    if found.before.created && queues.uses_index {
        notes.index_files = Some(queues.index.fingerprint(notes.index_end));
    }
    let mut fields = found.checkpoint.fields;
    if options.consume_queue_enable && !queues.trusted {
        // The queues are about to be built again. If the process crashes meanwhile, the next
        // opening must not trust them either.
        fields.logics_msg_timestamp_ms = 0;
        notes.dispatched_offset = queues.start.position;
        notes.queues = queues.queues.summary();
    }
    let clock = &environment.clock;
    let known = found.checkpoint.clock.at_opening(&**clock, environment.boot_id, plan.end);
    let checkpoint = CheckpointFile::new(Arc::clone(disk), path, fields, notes, known.clone());
    let checkpoint = Arc::new(checkpoint);
    checkpoint.write_locations(LogLocations {
        boot_time_s: boot_time_s(),
        first_offset: log.min_offset(),
        directories: log_directories(&**disk, path, options),
        ..LogLocations::default()
    })?;
    let keeper: Arc<dyn KeepClock> = Arc::clone(&checkpoint) as _;
    let clock_steps = Arc::new(ClockSteps::new(clock, &log, known, Some(keeper)));
    let mut keep_abort = false;
    if !options.consume_queue_enable {
        queues.queues.cut(&behind)?;
        keep_abort = has_queues(&**disk, path);
    }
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
        clock_steps,
        fence: Arc::new(Fence::shown_in(&metrics)),
        metrics,
        starter: Arc::default(),
        space,
    };
    Ok(Opening { recovered, queues, state, buffers, abort, keep_abort, reporter })
}

fn space_settings(options: &StoreOptions) -> SpaceSettings {
    SpaceSettings {
        thresholds: Thresholds::new(
            options.disk_max_used_space_ratio,
            options.disk_space_clean_forcibly_ratio,
            options.disk_space_warning_ratio,
        ),
        keeps_jobs: options.retention_rule == RetentionRule::Jobs,
        reserve_ahead_bytes: options.reserve_ahead_bytes,
    }
}

/// Decides what `open` would do, and changes nothing.
pub(crate) fn plan(path: &Path, options: &StoreOptions) -> Result<RecoveryReport> {
    options.validate()?;
    guard::install_if(options.sigbus_guard_enable);
    options.check_store(path)?;
    let found = StoreFiles::look(path, options, &Environment::of_this_machine())?;
    if !found.paths.writable().iter().any(|directory| directory.is_dir()) {
        return Err(not_found(path));
    }
    let queue = open_read_only(&found.files)?;
    let disk: Arc<dyn Disk> = Arc::new(OsDisk);
    let mut reporter = Reporter::new(&options.recovery_listener);
    let derived = DerivedFiles { disk: &disk, path, options, access: Access::Read };
    let (_, _, plan) = decide(derived, &queue, &found, &mut reporter)?;
    Ok(plan.report)
}

/// Reads queues and log, and decides how to recover them. Changes nothing.
fn decide(
    derived: DerivedFiles<'_>,
    log: &MappedFileQueue,
    found: &StoreFiles,
    reporter: &mut Reporter,
) -> Result<(FoundQueues, TopicTable, Plan)> {
    let DerivedFiles { disk, path, options, .. } = derived;
    let before = found.before;
    let mut counted = if options.consume_queue_enable {
        None
    } else {
        next_offsets::read(&**disk, path, log, before)?
    };
    if before.is_copy_of_open()
        && let Some(decided) = decide_of_copy(derived, log, found, reporter)?
    {
        return Ok(decided);
    }
    let mut notes = before.notes;
    loop {
        let mut queues = FoundQueues::look(derived, log, notes)?;
        let from_queues = || (TopicTable::default(), queues.walk);
        let (topics, walk) = counted.take().unwrap_or_else(from_queues);
        let plan = recover::plan(log, options, before, walk, &topics, reporter)?;
        check_newest(&found.checkpoint, log, before, options, &plan)?;
        queues.plan_index(log, plan.end, &found.checkpoint, before)?;
        let can_dispatch = || options.is_of_backup || queues.can_dispatch(log);
        if queues.are_within(plan.end) && can_dispatch() && !plan.cuts_batch(log) {
            return Ok((queues, topics, plan));
        }
        // The checkpoint says that the queues are complete up to a position that recovery will cut
        // off the log, or there is damage before that position, or a damaged batch begins before
        // it. So look at the queues again, without the checkpoint.
        notes = None;
    }
}

/// Decides how to recover a copy that was made while the store was open. Its files were copied at
/// different times, so queues and index may have gaps. Recovery therefore reads the whole log and
/// builds them again. Returns `None` if the log has damage that does not come from copying.
fn decide_of_copy(
    derived: DerivedFiles<'_>,
    log: &MappedFileQueue,
    found: &StoreFiles,
    reporter: &mut Reporter,
) -> Result<Option<(FoundQueues, TopicTable, Plan)>> {
    let options = StoreOptions { damage_policy: DamagePolicy::Refuse, ..derived.options.clone() };
    let mut queues = FoundQueues::look(derived, log, None)?;
    let topics = TopicTable::default();
    match recover::plan(log, &options, found.before, queues.walk, &topics, reporter) {
        Ok(plan) => {
            queues.plan_index(log, plan.end, &found.checkpoint, found.before)?;
            Ok(Some((queues, topics, plan)))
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
        let created = if is_inside {
            disk.create_inside(directory)
        } else {
            disk.create_directory(directory)
        };
        let sync = |()| missing.iter().try_for_each(|one| sync_entry(disk, one));
        created.and_then(sync).or_fail("cannot create", directory)?;
    }
    Ok(())
}

/// Makes a directory durable in its parent. A parent that this process may not read, or that is on
/// another file system, is left to its owner.
fn sync_entry(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    if LogDirectory::look(disk, directory).is_mounted {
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
