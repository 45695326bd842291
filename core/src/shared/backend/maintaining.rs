//! Retention. A shared store has no role in replication, and refuses those calls.

use cairnlog_log::RemovedFiles;

use super::Shared;
use crate::backend::Maintaining;
use crate::options::{Preset, Role, StoreOptions};
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::runtime::error::{Error, Result};
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::settings;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl Shared {
    /// After a failover, the beginning of the log tells how many files were removed.
    fn remove(
        &self,
        remove: impl Fn(Asking<'_>) -> Result<Outcome<RemovedFiles>>,
    ) -> Result<RemovedFiles> {
        let ask = self.ask_about_groups()?;
        let reader = &self.view.reader;
        let before = ask.min_offset()?.get();
        let removed = remove(ask).and_then(|outcome| {
            if let Outcome::Answered(removed) = outcome {
                return Ok(removed);
            }
            while let Outcome::Lost = remove(ask)? {}
            let bytes = ask.min_offset()?.get().saturating_sub(before);
            Ok(RemovedFiles { files: bytes / reader.segment_size_bytes(), bytes })
        });
        reader.watched.list_now();
        removed
    }

    fn refuse<T>(&self, call: &str) -> Result<T> {
        self.check_open()?;
        let what = format!("a store that was opened with `shared` does not have {call}");
        Err(Error::new(Status::InvalidArgument, what))
    }
}

impl Shared {
    /// Reads the options as they are now, because another process may have changed a setting.
    fn with_present_options<T>(&self, read: impl Fn(&StoreOptions) -> T) -> T {
        let election = self.election();
        let stored = election.directory().path().ok().and_then(|path| settings::read(&path).ok());
        let options = stored.and_then(|stored| election.own.in_effect(&stored).ok());
        options.as_ref().map_or_else(|| read(self.options_at_opening()), &read)
    }
}

impl Maintaining for Shared {
    fn preset(&self) -> Preset {
        self.with_present_options(|options| options.preset)
    }

    fn remove_expired(&self) -> Result<RemovedFiles> {
        self.remove(|ask| ask.remove_expired())
    }

    fn remove_consumed(&self) -> Result<RemovedFiles> {
        self.remove(|ask| ask.remove_consumed())
    }

    fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles> {
        self.remove(|ask| ask.remove_before(offset))
    }

    fn replication_status(&self) -> ReplicationStatus {
        ReplicationStatus::alone(Role::None, self.view.reader.max_offset())
    }

    fn promote_to(&self, _: Role) -> Result<()> {
        self.refuse("promote")
    }

    fn settings_for_broker(&self) -> Result<BrokerSettings> {
        self.refuse("settings for a broker")
    }
}
