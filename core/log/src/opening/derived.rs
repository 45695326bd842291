//! The files that are built from the log, such as the engine's queues. They must be recovered
//! together with it.

use std::path::Path;
use std::sync::Arc;

use crate::checkpoint::{self, Checkpoint, Notes, StoreCheckpoint};
use crate::commit_log::TopicTable;
use crate::commit_log::dledger::refuse_dledger;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::presence::has_queues;
use crate::commit_log::walk_files::WalkStart;
use crate::files::mapped::MappedFileQueue;
use crate::options::size_limit::check_limit_of_log;
use crate::options::stored::stored_preset;
use crate::options::{Preset, StoreOptions};
use crate::runtime::error::{Result, needs_engine};
use crate::sys::disk::{Access, Disk, OsDisk};
use crate::types::names::INDEX_DIRECTORY;

const WAY_BACK: &str = "use the full library, cairnlog; or, if no program needs the queues, \
    delete consumequeue/, batchconsumequeue/ and index/ in the closed store";

/// A store as it is before its opening changes anything.
#[derive(Clone, Copy)]
pub struct FoundLog<'a> {
    pub disk: &'a Arc<dyn Disk>,
    /// The directory of the store.
    pub path: &'a Path,
    pub options: &'a StoreOptions,
    /// [`Access::Read`] if the recovery is only planned.
    pub access: Access,
    pub log: &'a MappedFileQueue,
    pub checkpoint: &'a Checkpoint,
    pub before: LastShutdown,
}

/// An opening calls these functions in their order. Only the last one may change a file.
pub trait DerivedFiles: Sized {
    /// The options with which the store is opened. It is not locked yet. `file_bytes` is the size
    /// of its log files, if it has any.
    fn options_in_effect(
        disk: &dyn Disk,
        path: &Path,
        options: &StoreOptions,
        file_bytes: Option<u64>,
    ) -> Result<StoreOptions>;

    /// Looks at the files, and returns from where on they need the log to be read. Without the
    /// `notes` of the checkpoint, that is its beginning.
    fn examine(found: FoundLog<'_>, notes: Option<Notes>) -> Result<(Self, WalkStart)>;

    /// Adds the queue offsets that the files have counted. Returns the physical offset before which
    /// they have counted all messages.
    fn count(&self, _topics: &TopicTable) -> u64 {
        0
    }

    /// Plans for a log that ends at `log_end`. Returns false if the whole log must be read for it.
    fn plan(&mut self, _found: FoundLog<'_>, _log_end: u64) -> Result<bool> {
        Ok(true)
    }

    /// Reads all else that can fail an opening. Adds the queue offsets that only these files know.
    fn load(&mut self, _found: FoundLog<'_>, _log_end: u64, _topics: &TopicTable) -> Result<()> {
        Ok(())
    }

    /// Fits the files to the log, which is cut now, and completes the checkpoint of this opening.
    fn repair(
        &self,
        _found: FoundLog<'_>,
        _log_end: u64,
        _fields: &mut StoreCheckpoint,
        _notes: &mut Notes,
    ) -> Result<()> {
        Ok(())
    }
}

/// For a log without the engine. It refuses a store with derived files, because it could not fit
/// them to a log that recovery has cut.
pub(crate) struct NoDerivedFiles;

impl DerivedFiles for NoDerivedFiles {
    fn options_in_effect(
        disk: &dyn Disk,
        path: &Path,
        options: &StoreOptions,
        file_bytes: Option<u64>,
    ) -> Result<StoreOptions> {
        check_has_only_log(disk, path)?;
        check_limit_of_log(options, file_bytes)?;
        Ok(options.clone())
    }

    fn examine(found: FoundLog<'_>, _notes: Option<Notes>) -> Result<(Self, WalkStart)> {
        if found.access == Access::Write {
            check_has_only_log(&**found.disk, found.path)?;
        }
        Ok((Self, WalkStart { position: found.log.min_offset(), timestamp_ms: 0 }))
    }

    fn repair(
        &self,
        _found: FoundLog<'_>,
        _log_end: u64,
        _fields: &mut StoreCheckpoint,
        notes: &mut Notes,
    ) -> Result<()> {
        notes.retention.is_log_alone = true;
        Ok(())
    }
}

/// Whether a store is a log without queues by the choice of its program, and has not lost them.
pub fn is_log_alone(store: &Path) -> Result<bool> {
    let notes = checkpoint::read_if_possible(&OsDisk, store)?.and_then(|found| found.notes);
    // RocketMQ builds queues, and does not clear the flag.
    Ok(notes.is_some_and(|notes| notes.retention.is_log_alone) && !has_queues(&OsDisk, store))
}

/// Fails if a store has more than a log, or needs more.
pub fn check_has_only_log(disk: &dyn Disk, store: &Path) -> Result<()> {
    refuse_dledger(disk, store, None)?;
    // This comes first, because a job queue has no way back.
    if stored_preset(disk, store)? == Preset::Jobs {
        return Err(needs_engine("writing to a store with the preset jobs").at_path(store));
    }
    if has_queues(disk, store) || disk.has_directory(&store.join(INDEX_DIRECTORY)) {
        let error = needs_engine("writing to a store that has queues or a key index");
        return Err(error.at_path(store).advise(WAY_BACK));
    }
    Ok(())
}
