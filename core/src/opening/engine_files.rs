//! Recovers queues, index and state files together with the log.

use std::path::Path;
use std::sync::Arc;

use cairnlog_log::StoreCheckpoint;
use cairnlog_log::internals::{
    CompleteFrom, DerivedFiles, FoundLog, Notes, TopicTable, WalkStart, check_has_only_log,
};

use super::fit_to_log_alone;
use super::queues::{FoundQueues, raise_next_offsets};
use super::state_files::StateFiles;
use crate::files::lock::LOCK_FILE;
use crate::indexes::consume_queue::DiscardedQueues;
use crate::options::{Role, StoreOptions};
use crate::replication::adopt_options;
use crate::runtime::error::Result;
use crate::state::ConsumerOffsets;
use crate::sys::disk::Disk;

/// The files that the engine keeps beside the log.
pub(crate) struct EngineFiles {
    pub(crate) queues: FoundQueues,
    pub(crate) state: StateFiles,
    /// If `consume_queue_enable` is off: the queues of which no message is left in the log.
    pub(crate) emptied: DiscardedQueues,
}

impl DerivedFiles for EngineFiles {
    fn options_in_effect(
        _disk: &dyn Disk,
        path: &Path,
        options: &StoreOptions,
        file_bytes: Option<u64>,
    ) -> Result<StoreOptions> {
        match options.role {
            Role::Slave => adopt_options(options, file_bytes),
            _ => Ok(fit_to_log_alone(path, options.clone())),
        }
    }

    fn examine(found: FoundLog<'_>, notes: Option<Notes>) -> Result<(Self, WalkStart)> {
        let queues = FoundQueues::examine(found, notes)?;
        let start = queues.walk;
        Ok((Self { queues, state: Default::default(), emptied: Default::default() }, start))
    }

    fn count(&self, topics: &TopicTable) -> u64 {
        if self.queues.trusted {
            raise_next_offsets(&self.queues.queues, topics);
        }
        self.queues.counted_to
    }

    fn plan(&mut self, found: FoundLog<'_>, log_end: u64) -> Result<bool> {
        let queues = &mut self.queues;
        queues.plan_index(found.log, log_end, found.checkpoint, found.before)?;
        let must_cut = || found.options.cuts_at_old_damage() && !queues.can_dispatch(found.log);
        Ok(queues.are_within(log_end) && !must_cut())
    }

    fn load(&mut self, found: FoundLog<'_>, log_end: u64, topics: &TopicTable) -> Result<()> {
        let FoundLog { disk, path, options, log, .. } = found;
        let queues = &self.queues.queues;
        if !options.consume_queue_enable {
            self.emptied.empty = queues.load(log.min_offset(), log_end)?.empty;
        }
        raise_next_offsets(queues, topics);
        if options.consume_queue_enable && disk.ignores_case(&path.join(LOCK_FILE)) {
            topics.ignore_case().map_err(|error| error.at_path(path))?;
        }
        self.state = StateFiles::load(disk, path, options)?;
        Ok(())
    }

    fn repair(
        &self,
        found: FoundLog<'_>,
        log_end: u64,
        fields: &mut StoreCheckpoint,
        notes: &mut Notes,
    ) -> Result<()> {
        let FoundLog { options, before, .. } = found;
        let queues = &self.queues;
        queues.index.repair(&queues.index_repairs)?;
        if let Some((offsets, _)) = &self.state.groups
            && before.may_have_lost_writes()
        {
            if let Some(notes) = before.notes.filter(|notes| !notes.copied) {
                offsets.take_sealed(notes.boot_id, log_end)?;
            }
            offsets.mark_untracked(log_end);
            offsets.persist()?;
        }
        // A backup is what its store is.
        if !options.consume_queue_enable && !options.is_of_backup {
            notes.retention.is_log_alone = notes.retention.is_log_alone || has_only_log(found);
        }
        if before.created && queues.uses_index {
            notes.index_files = Some(queues.index.fingerprint(notes.index_end));
        }
        if options.consume_queue_enable && !queues.trusted {
            // The queues are about to be built again. If the process crashes meanwhile, the next
            // opening must not trust them either.
            fields.logics_msg_timestamp_ms = 0;
            notes.dispatched_offset = queues.start.position;
            notes.queues = queues.queues.summary();
            notes.complete_from = before.created.then(CompleteFrom::default);
        }
        Ok(())
    }
}

/// Whether a store has no queues, and nothing that shows that it has lost them.
fn has_only_log(FoundLog { disk, path, .. }: FoundLog<'_>) -> bool {
    check_has_only_log(&**disk, path).is_ok()
        && ConsumerOffsets::load(Arc::clone(disk), path).is_ok_and(|it| it.groups().is_empty())
}
