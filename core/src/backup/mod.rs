//! Copies a store, also while a program writes to it.
//!
//! A copy is a store of its own. The backup reads the checkpoint and the state files first, then
//! queues and index, then the log. So nothing in the copy is ahead of its log. At the end, the
//! backup opens the copy and closes it. This dispatches the rest of the log to queues and index,
//! and leaves the files of a clean shutdown.
//!
//! An older copy is continued in place, first the log, then the state files. If the backup is
//! killed, the next open recovers the copy. A new copy is made in its own directory inside the
//! destination. When it is complete, it is synced ([`deferred_syncs`]), and moved to its place.
//!
//! The copy never has hard links to files of the store, because a program that opens the copy would
//! write into the store. Full log files share their blocks with it, where the file system can do
//! that.

pub(crate) mod copy;
mod damage;
pub(crate) mod deferred_syncs;
mod destination;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::StoreCheckpoint;
use cairnlog_log::internals::{
    Beginning, Checkpoint, CheckpointFile, LastShutdown, Notes, SavedOffsets,
    TOPIC_QUEUE_TABLE_FILE, UNTRUSTED_CACHE, check_none_lost, has_queues, open_listed, paths_of,
    raise_durable_offset, read_checkpoint, read_followers,
};

use damage::Damage;
use deferred_syncs::DeferredSyncs;
use destination::{Destination, Target};

use crate::delivery::delay::DelayQuery;
use crate::delivery::group::moves::Bookmark;
use crate::files::clock::KnownClock;
use crate::files::lock::{AbortMarker, is_locked};
use crate::files::mapped::{MappedFileQueue, QueuePaths};
use crate::indexes::index::{Index, IndexSettings};
use crate::opening::Environment;
use crate::options::{DamagePolicy, FlushMode, Preset, RetentionRule, StoreOptions, WhenFull};
use crate::readable::StoreReader;
use crate::retention::fit_to_limit;
use crate::runtime::error::{Error, Result};
use crate::runtime::paths;
use crate::state::{ConsumerOffsets, Topics};
use crate::store::Store;
use crate::sys::disk::{Disk, OsDisk};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The directories that a new copy gets first. Everything in them follows from the log.
const DERIVED: [&str; 3] = ["consumequeue", "batchconsumequeue", "index"];

const RECOVER_THE_STORE: &str = "recover the store, or close it and copy its files";

#[cfg(test)]
thread_local! {
    /// What a test does when the next backup has read the offsets, and has not read the log.
    pub(crate) static AFTER_STATE: std::cell::Cell<Option<Box<dyn FnOnce()>>> =
        const { std::cell::Cell::new(None) };
}

/// The result of [`backup`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupReport {
    /// The physical offset at which the log of the copy begins.
    pub min_offset: PhysicalOffset,
    /// The physical offset at which the log of the copy ends. The copy has all messages before it.
    pub end_offset: PhysicalOffset,
    /// The number of bytes that were copied. An older copy needs only what is new.
    pub bytes_copied: u64,
    /// The number of log files that were removed from an older copy, because the store has removed
    /// them.
    pub files_removed: u64,
    /// How long the backup took.
    pub duration: Duration,
}

/// Copies the store in a directory to another directory, also while a program writes to it.
///
/// The copy is a store of its own, and everything in it is synced. It has all messages whose append
/// had returned when the call began, and perhaps later ones, with topics, and the positions of
/// groups and of named scans. If the destination has an older copy of the store, only what is new
/// is copied.
///
/// If a record that it copies is damaged, the copy gets the damaged bytes and all intact messages,
/// and this call and each later one log a warning. After a repair of the store, the next call
/// copies the log again from there. A record that is intact in the older copy stays so.
///
/// If the store has lost its oldest log file, this call logs a warning, and an older copy keeps
/// that file. It moves it to `backup-dropped/` once a gap would arise or the loss is accepted. So
/// it does with each file of which the store no longer knows whether it was removed or lost.
///
/// If the call fails, or the process is killed, an older copy stays usable. Call again to resume.
///
/// Of the options, those matter that name the directories of the log, and those of queues and
/// index. In the copy, the log is in `commitlog`.
///
/// ```
/// # let directory = tempfile::tempdir()?;
/// # let data = directory.path().join("data");
/// # let copy = directory.path().join("copy");
/// use cairnlog::{Message, Store, StoreOptions};
///
/// let mut options = StoreOptions::default();
/// # options.segment_size_bytes = 1 << 20;
/// let store = Store::open(&data, &options)?;
/// store.append(&Message::new("orders", b"20 pears"))?;
/// let report = cairnlog::backup(&data, &copy, &options)?;
/// println!("copied {} bytes, up to {}", report.bytes_copied, report.end_offset);
/// # assert_eq!(report.end_offset, store.max_offset());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
///
/// - [`Status::StoreNotFound`]: there is no store to copy.
/// - [`Status::InvalidArgument`]: an option is outside its limits; or the destination has other
///   files, another store, or messages that the store does not have; or one of the two directories
///   is inside the other.
/// - [`Status::StoreLocked`]: the copy is open, or another backup is writing to it.
/// - [`Status::Corruption`]: a state file is damaged, or a record in a store without a checkpoint
///   of cairnlog. The error names the file of the store or of the older copy, which stays usable.
/// - [`Status::MissingFile`]: a log file is missing.
/// - [`Status::Io`], [`Status::DiskFull`], [`Status::PermissionDenied`] and the others of
///   [`Store::open`]: a file cannot be read or written.
pub fn backup(
    store: impl AsRef<Path>,
    destination: impl AsRef<Path>,
    options: &StoreOptions,
) -> Result<BackupReport> {
    backup_with_progress(store, destination, options, |_, _| {})
}

/// Copies a store as [`backup`] does, and calls `progress` with the number of bytes of the log that
/// are copied, and the number to copy.
///
/// # Errors
///
/// - Those of [`backup`].
pub fn backup_with_progress(
    store: impl AsRef<Path>,
    destination: impl AsRef<Path>,
    options: &StoreOptions,
    mut progress: impl FnMut(u64, u64),
) -> Result<BackupReport> {
    let environment = Environment::of_this_machine();
    copy_store(store.as_ref(), destination.as_ref(), options, &environment, &mut progress)
}

/// Does the work of [`backup_with_progress`]. Writes and opens the copy in `environment`.
pub(crate) fn copy_store(
    store: &Path,
    destination: &Path,
    options: &StoreOptions,
    environment: &Environment,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<BackupReport> {
    let started = Instant::now();
    let without_index = options.clone().with(|it| it.message_index_enable = false);
    let reader = Store::open_reader(store, &without_index)?;
    let store = &paths::real(store);
    let paths = paths_of(store, options);
    let destination = Destination::take(destination, store, paths.writable())?;
    let needs_new_copy = false;
    let mut backup =
        Backup { store, options, environment, reader, paths, destination, started, needs_new_copy };
    let (target, mut damage) = backup.target()?;
    let mut copied = backup.copy(target, &mut damage, progress);
    if backup.needs_new_copy {
        let target = backup.destination.renewed(&backup.log()?)?;
        damage = Damage::default();
        copied = backup.copy(target, &mut damage, progress);
    }
    if copied.as_ref().is_err_and(|error| error.status() == Status::DiskFull) {
        backup.destination.make_room_for_older_copy();
    }
    if let (Ok(_), Damage { first: Some(first), places }) = (&copied, damage) {
        let what = "the store is damaged: the backup has the same damage, and all intact messages, \
                    also those that it has copied before the damage";
        tracing::warn!(places = places.len(), %first, "{what}");
    }
    if let (Ok(_), Err(error)) = (&copied, check_none_lost(&backup.reader.log, 0)) {
        let what = "the store is damaged: the backup has its lost file only if it had it before";
        tracing::warn!(%error, "{what}");
    }
    copied
}

/// One call of [`backup`].
struct Backup<'a> {
    store: &'a Path,
    options: &'a StoreOptions,
    environment: &'a Environment,
    /// Finds the end of the log.
    reader: StoreReader,
    paths: QueuePaths,
    destination: Destination,
    started: Instant,
    /// Whether the log has new damage with which the older copy cannot be continued.
    needs_new_copy: bool,
}

impl Backup<'_> {
    /// The log files that the store has now.
    fn log(&self) -> Result<MappedFileQueue> {
        open_listed(&self.paths).map(|(_, log)| log)
    }

    /// Where the log is copied to, and the damage that is there already.
    fn target(&self) -> Result<(Target, Damage)> {
        let Self { store, destination, .. } = self;
        let log = self.log()?;
        let older_end = destination.durable_offset()?;
        // A copy that was never opened can have damage with which it cannot be continued.
        let was_opened = destination.was_opened()?;
        let unchanged = Damage::find_again(&log, &destination.damaged_places())
            .filter(|it| it.places.is_empty() || was_opened && !it.reaches(older_end));
        let lacks_beginning = destination.begins_after(&log)?;
        if lacks_beginning {
            destination.check_ends_by(self.log_and_end()?.1)?;
        }
        let has_old_queues = destination.has_queues() && Store::is_log_alone(store)?;
        let Some(damage) = unchanged.filter(|_| !has_old_queues && !lacks_beginning) else {
            return Ok((destination.renewed(&log)?, Damage::default()));
        };
        let target = destination.target(&log)?;
        let damage = if target.is_older_copy { damage } else { Damage::default() };
        Ok((target, damage))
    }

    /// The log of the store, and its end.
    fn log_and_end(&self) -> Result<(MappedFileQueue, u64)> {
        // Retention appends what it keeps of a file, and then removes the file. If it does that
        // after the end was read, the backup would have neither of them.
        let mut min = self.log()?.min_offset();
        loop {
            // Retention can have removed each file that the reader knows.
            self.reader.watched.list_now();
            let end = self.reader.max_offset().get();
            let log = self.log()?;
            if std::mem::replace(&mut min, log.min_offset()) == min {
                self.reader.log.check_has_file(end.saturating_sub(1))?;
                return Ok((log, end));
            }
        }
    }

    /// Offsets that are read after this call know all moves before the physical offset that it
    /// returns. Retention saves them before it deletes the file of a move. The log had this `end`.
    fn first_unsaved_move(&self, end: u64) -> Result<u64> {
        let last = Bookmark::read_in(&(Arc::new(OsDisk) as _), self.store);
        let min = self.log()?.min_offset();
        Ok(last.filter(|it| it.moved_before > min).map_or(end, |it| it.copies_from.min(end)))
    }

    /// Copies the store, and adds the damage that it finds. Fails, and sets `needs_new_copy`,
    /// before an older copy gets damage with which it would not open, or its queues would lack
    /// messages.
    fn copy(
        &mut self,
        mut target: Target,
        damage: &mut Damage,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<BackupReport> {
        let Self { store, options, environment, .. } = *self;
        let mut known = read_checkpoint(&OsDisk, store)?.unwrap_or_default();
        let saved = SavedOffsets::read(&OsDisk, store).unwrap_or_default();
        let first_end = self.reader.max_offset().get();
        let moves_from = self.first_unsaved_move(first_end)?;
        let state = copy::read_state(store, environment.boot_id, first_end)?;
        #[cfg(test)]
        AFTER_STATE.take().into_iter().for_each(|step| step());
        let deferred = Arc::new(DeferredSyncs::new(&environment.disk));
        // An older copy must stay usable, so each step in it is durable before the next one.
        let disk_of = |target: &Target| -> Arc<dyn Disk> {
            if target.is_older_copy {
                Arc::clone(&environment.disk)
            } else {
                Arc::clone(&deferred) as _
            }
        };
        let mut bytes_copied = 0;
        if !target.is_older_copy && known.notes.is_some() {
            bytes_copied += copy::directories(&*deferred, store, &target.directory, &DERIVED)?;
            if has_running_writer(store, &known, environment)? {
                keep_copied_index(&mut known.fields, &target.directory, options);
            }
        }
        let place = self.destination.empty_place(&target)?;
        bytes_copied += copy::timer(&*disk_of(&target), store, &place)?;
        let (log, end) = self.log_and_end()?;
        if target.from.is_some_and(|from| from < log.min_offset()) {
            // In the meantime, retention removed log files that the copy still needed.
            target = self.destination.target(&log)?;
        }
        let from = target.from.unwrap_or(log.min_offset());
        if target.is_older_copy || end < from {
            self.destination.check_ends_by(end)?;
        }
        // Retention waits for them, so they are not before this log. Opening the copy lowers those
        // that are after its end.
        let followers = read_followers(&self.reader.log)?;
        let has_queues = options.consume_queue_enable && has_queues(&OsDisk, store);
        if has_queues && target.is_older_copy {
            // With damaged state files, the older copy would not open any more.
            ConsumerOffsets::read(store).and(Topics::read(store))?;
        }
        let saved = raise_durable_offset(&mut known, saved, store, &log)?.map(|it| it.saved);
        let has_notes = known.notes.is_some();
        let beginning = beginning_for_copy(store, &known, &log)?;
        let checkpoint = if target.is_older_copy {
            let own = read_checkpoint(&OsDisk, &target.directory)?.unwrap_or_default();
            let retention = known.notes.unwrap_or_default().retention;
            let notes = own.notes.map(|notes| Notes { retention, ..notes });
            Checkpoint { clock: known.clock, notes, ..own }
        } else {
            known
        };
        self.destination.save_source()?;
        let disk = disk_of(&target);
        let file_bytes = log.file_size_bytes();
        let copy = Copy::begin(&disk, &target.directory, checkpoint, file_bytes, Some(beginning))?;
        let needs_new_copy = &mut self.needs_new_copy;
        let mut check = |part: Range<u64>| {
            // A call that resumes this one checks only the newest log file of the copy.
            if part.start > from {
                deferred.sync(copy.path)?;
            }
            damage.find(&log, part.clone())?;
            let Some(first) = damage.first.clone() else { return Ok(()) };
            if !has_notes && options.check_crc_on_recover {
                return Err(first.advise(RECOVER_THE_STORE));
            }
            // A new copy gets the queues of the store, which know the damaged messages.
            *needs_new_copy = target.is_older_copy
                && (damage.reaches(end) || has_queues && damage.hides_messages(&log, part.start));
            if *needs_new_copy { Err(first) } else { Ok(()) }
        };
        let mut progress = |done| progress(done, end - from);
        bytes_copied += copy::log(&*disk, &log, from..end, copy.path, &mut check, &mut progress)
            .inspect_err(|error| {
                // An older copy needs some free space to be opened, so the new part of its log is
                // removed.
                if error.status() == Status::DiskFull && target.is_older_copy {
                    copy::cut_log(copy.path, from);
                }
            })?;
        self.destination.keep_intact(&target, &damage.places)?;
        let is_newer = |position| position <= end && (!target.is_older_copy || position > from);
        if let Some(saved) = saved.filter(|saved| is_newer(saved.start.position)) {
            copy::replace(&*disk, &copy.path.join(TOPIC_QUEUE_TABLE_FILE), saved.bytes())?;
        }
        copy::write_state(&*disk, copy.path, &state)?;
        copy::write_followers(&*disk, store, copy.path, &followers)?;
        if end > moves_from && Bookmark::exists(store) {
            let offsets = ConsumerOffsets::load(Arc::clone(&disk), copy.path)?;
            let earlier = offsets.replay_from().unwrap_or(u64::MAX);
            offsets.set_replay_from(Some(earlier.min(moves_from)));
            offsets.persist()?;
        }
        self.destination.install_timer(&target)?;
        let log_min = log.min_offset();
        // Its pages need not stay mapped while the copy is opened.
        drop(log);
        let beginning = beginning.found_at(log_min);
        let kept_from = self.destination.keep_lost(&target, beginning)?;
        let files_removed = copy::remove_log_before(copy.path, kept_from)?;
        if target.is_older_copy {
            self.destination.unlock()?;
        }
        let options = options_of_copy(store, options, has_queues);
        let finished = copy.finish(end, kept_from, &options, environment);
        let is_refused = finished.as_ref().is_err_and(Error::is_damage);
        let is_of_store = |error: &Error| {
            let is_damaged = |at| beginning.lost().contains(&at) || damage.has(at);
            damage.reaches(end) || error.offset().is_some_and(is_damaged)
        };
        let min_offset = match finished {
            // Its files are complete. The checkpoint tells readers and a repair where the log ends.
            Err(error) if is_refused && has_notes && is_of_store(&error) => {
                PhysicalOffset::new(log_min)
            }
            finished => finished.map_err(|error| name_damage(error, store, &target, from))?,
        };
        if !target.is_older_copy {
            deferred.sync(&target.directory)?;
        }
        if damage.first.is_some() {
            self.destination.save_damaged_places(&damage.places)?;
        }
        self.destination.set_aside_dropped(&target, from)?;
        self.forget_older_queues(&target, end, file_bytes)?;
        self.destination.install(&target)?;
        if damage.first.is_none() {
            self.destination.save_damaged_places(&[])?;
        }
        if is_refused {
            self.destination.keep_unrecovered(store)?;
        }
        let end_offset = PhysicalOffset::new(end);
        let duration = self.started.elapsed();
        Ok(BackupReport { min_offset, end_offset, bytes_copied, files_removed, duration })
    }

    /// Gives an older copy a checkpoint that is true for its log and for the new one, which ends at
    /// `end`. So whichever log a kill leaves there, an opening passes its old damage.
    fn forget_older_queues(&self, target: &Target, end: u64, file_bytes: u64) -> Result<()> {
        if target.is_older_copy {
            return Ok(());
        }
        let durable_offset = self.destination.durable_offset()?.min(end);
        if durable_offset == 0 {
            return self.destination.remove_checkpoint();
        }
        let notes = Some(Notes { durable_offset, ..Notes::of_log(file_bytes) });
        let checkpoint = Checkpoint { notes, ..Checkpoint::default() };
        Copy::begin(&self.environment.disk, self.destination.path(), checkpoint, file_bytes, None)
            .map(drop)
    }
}

/// Whether a process has the store open, and no write to its files can have been lost.
fn has_running_writer(store: &Path, known: &Checkpoint, environment: &Environment) -> Result<bool> {
    let last = LastShutdown::examine(&OsDisk, store, known, false, environment.boot_id)?;
    Ok(last.same_boot() && is_locked(store))
}

/// Lets the checkpoint of a new copy cover all keys that were copied from a running writer.
/// Otherwise opening the copy would build the newest file of the index again.
///
/// The writer writes entries, slots and header, and the backup reads them in the opposite order. So
/// the copy is like a file after a kill. Opening still checks all its chains, and builds it again
/// if one is broken.
fn keep_copied_index(fields: &mut StoreCheckpoint, copy: &Path, options: &StoreOptions) {
    let settings =
        IndexSettings { slots: options.max_hash_slot_num, entries: options.max_index_num };
    // Opening the copy reports an index that cannot be read.
    let index = Index::open(Arc::new(OsDisk), copy, settings).ok();
    if let Some(end_ms) = index.and_then(|index| index.end_ms()) {
        fields.index_msg_timestamp_ms = fields.index_msg_timestamp_ms.max(end_ms);
    }
}

/// The note on the beginning of the log with which a copy opens as its store does.
fn beginning_for_copy(
    store: &Path,
    known: &Checkpoint,
    log: &MappedFileQueue,
) -> Result<Beginning> {
    let first_file = log.min_offset();
    let recorded = Beginning::read(&OsDisk, store, first_file)?;
    // Of queues, an opening demands the counts of lost messages only if these were durable. In a
    // copy, all are.
    let was_durable = known.notes.is_some_and(|notes| notes.durable_offset >= first_file);
    let needs_counts = was_durable || !has_queues(&OsDisk, store);
    Ok(if needs_counts { recorded } else { recorded.found_at(first_file) })
}

/// Lets an error about a damaged file of the copy name the store, if this call has copied the
/// damage from there. It has copied the log from the physical offset `from` on.
fn name_damage(error: Error, store: &Path, target: &Target, from: u64) -> Error {
    if error.status() != Status::Corruption {
        return error;
    }
    let name = error.path().and_then(|path| path.strip_prefix(&target.directory).ok());
    let is_in = |directory: &&str| name.is_some_and(|name| name.starts_with(directory));
    let is_of_older_copy = if is_in(&copy::LOG_DIRECTORY) {
        error.offset().is_some_and(|offset| offset < from)
    } else {
        target.is_older_copy && DERIVED.iter().any(is_in)
    };
    if is_of_older_copy {
        return error.advise("the backup is damaged: make a new one in another directory");
    }
    let path = name.map(|name| store.join(name)).filter(|path| path.exists());
    error.at_path(path.as_deref().unwrap_or(store)).advise(RECOVER_THE_STORE)
}

/// The options with which the backup opens a copy. They ensure that nothing is appended to it.
fn options_of_copy(store: &Path, options: &StoreOptions, has_queues: bool) -> StoreOptions {
    // New files of queues and index get the sizes of the store's preset.
    let of_preset = Store::options_in_effect(store, options).ok();
    let options = of_preset.as_ref().filter(|it| it.preset != Preset::None).unwrap_or(options);
    fit_to_limit(options).with(|it| {
        it.create_if_missing = false;
        it.shared = false;
        it.commit_log_paths = Vec::new();
        it.read_only_commit_log_paths = Vec::new();
        it.flush_mode = FlushMode::Async;
        it.transient_store_pool_enable = false;
        it.warm_mapped_file_enable = false;
        it.reserve_ahead_bytes = 1 << 20;
        it.damage_policy = DamagePolicy::Refuse;
        it.consume_queue_enable = has_queues;
        it.schedule_enable = false;
        it.retention_enable = false;
        it.preset = Preset::None;
        it.retention_rule = RetentionRule::Age;
        it.max_total_bytes = 0;
        it.when_full = WhenFull::Delete;
        it.accepts_old_damage = false;
        it.is_of_backup = true;
    })
}

/// A copy that is being written. Until it is finished, it looks like a store after a power failure.
struct Copy<'a> {
    disk: &'a Arc<dyn Disk>,
    path: &'a Path,
    fields: StoreCheckpoint,
    notes: Notes,
    clock: KnownClock,
}

impl<'a> Copy<'a> {
    fn begin(
        disk: &'a Arc<dyn Disk>,
        path: &'a Path,
        checkpoint: Checkpoint,
        segment_size_bytes: u64,
        beginning: Option<Beginning>,
    ) -> Result<Self> {
        let notes = checkpoint.notes.unwrap_or(Notes::of_log(segment_size_bytes));
        let notes = Notes { beginning, ..notes };
        let copy = Self { disk, path, fields: checkpoint.fields, notes, clock: checkpoint.clock };
        AbortMarker::set(&**disk, path)?;
        copy.save_checkpoint(copy.notes.durable_offset, None)?;
        Ok(copy)
    }

    fn save_checkpoint(&self, durable_offset: u64, write_limit: Option<u64>) -> Result<()> {
        let notes = Notes { durable_offset, boot_id: UNTRUSTED_CACHE, write_limit, ..self.notes };
        let disk = Arc::clone(self.disk);
        let clock = self.clock.clone();
        CheckpointFile::new(disk, self.path, self.fields, notes, clock).update(|_, _| {})
    }

    /// Opens the copy, whose log ends at `end`, and closes it. Returns where its log begins.
    fn finish(
        self,
        end: u64,
        min: u64,
        options: &StoreOptions,
        environment: &Environment,
    ) -> Result<PhysicalOffset> {
        self.save_checkpoint(end, Some(end))?;
        let environment = Environment { disk: Arc::clone(self.disk), ..environment.clone() };
        let copy = Store::open_as_given_in(self.path, options, &environment)?;
        let begins = copy.min_offset();
        let ends = copy.max_offset().get();
        // Removes the units that point to removed log files.
        let removed = copy.remove_before(PhysicalOffset::new(min.min(ends)));
        // Makes the files of the timer fit the log.
        let fitted = copy.delays(&DelayQuery { limit: 0, ..DelayQuery::default() });
        copy.close().and(fitted.map(|_| ())).and(removed.map(|_| ()))?;
        if ends != end {
            let what = "the log of the copy has another end than the store";
            return Err(Error::new(Status::Internal, what).at_path(self.path).expected(end, ends));
        }
        copy::free_reserved(&**self.disk, self.path, end)?;
        Ok(begins)
    }
}
