//! The service that frees a log without the engine behind its names. With the engine, retention
//! does that.

use std::sync::Arc;
use std::time::Duration;

use super::{Removal, Remover};
use crate::files::mapped::MappedFile;
use crate::followers::{CATCH_UP_OR_DELETE, FollowerProgress, followed_before};
use crate::runtime::error::Result;
use crate::runtime::periodic::PAUSE_AFTER_ERROR;
use crate::runtime::pool::{Needs, Next, Service};
use crate::types::status::Status;

impl Remover {
    /// Whether the store has names, and all have passed a file. Warns of one that has not, if the
    /// room of the file is needed.
    pub fn is_behind_followers(&self, file: &MappedFile) -> Result<bool> {
        let followed = followed_before(self.appender.commit_log.files(), file.end())?;
        if let FollowerProgress::Needed(keeper) = &followed
            && (self.appender.is_log_full() || !self.appender.space.has_spare_room())
        {
            self.warn_of_kept(file, &format!("{keeper}; {CATCH_UP_OR_DELETE}"));
        }
        Ok(matches!(followed, FollowerProgress::Passed))
    }

    /// Returns why a file must stay, if a name has not passed it.
    pub fn wait_for_followers(&self, file: &MappedFile) -> Result<Removal> {
        Ok(match followed_before(self.appender.commit_log.files(), file.end())? {
            FollowerProgress::Needed(keeper) => {
                Removal::Blocked(format!("{keeper}; {CATCH_UP_OR_DELETE}"))
            }
            FollowerProgress::ByNobody | FollowerProgress::Passed => Removal::Allowed,
        })
    }

    /// The service looks at once, at each interval, and when an append needs room.
    pub(crate) fn start_freeing(self: &Arc<Self>) -> Result<Service> {
        let remover = Arc::clone(self);
        let signal = Arc::clone(&self.appender.space.cleaner);
        let interval = Duration::from_millis(self.appender.options.clean_resource_interval_ms);
        let mut rests = false;
        let step = move |_| {
            if !remover.appender.space.cleaner.is_stopped()
                && !std::mem::take(&mut rests)
                && let Err(error) = remover.remove_while(&|it| remover.is_behind_followers(it))
                && ![Status::StoreClosed, Status::Fenced].contains(&error.status())
            {
                tracing::error!(%error, "old files cannot be removed");
                rests = true;
                return Next::Rest(PAUSE_AFTER_ERROR);
            }
            Next::Wait(Some(interval))
        };
        let on_panic = |message: String| tracing::error!(message, "retention panicked");
        Service::start(signal, Needs::OtherServices, Next::Rest(Duration::ZERO), step, on_panic)
    }
}
