//! The settings of the store, which its processes can change while the leader runs. An engine
//! cannot change its options, so the leader then resigns, and the next one opens a new engine.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::backend::Backend;
use crate::engine::Engine;
use crate::opening::fit_to_log_alone;
use crate::options::Settings;
use crate::runtime::error::Result;
use crate::runtime::service::Signal;
use crate::shared::settings::{self, OwnOptions};
use crate::shared::temporary;
use crate::sys::sync::Mutex;

#[derive(Debug)]
pub(crate) struct Configuration {
    own: Arc<OwnOptions>,
    /// The settings of the store.
    stored: Mutex<Settings>,
    is_outdated: AtomicBool,
    /// Wakes the thread that makes the leader resign.
    keepalive: Arc<Signal>,
}

impl Configuration {
    pub(super) fn new(own: Arc<OwnOptions>, stored: Settings, keepalive: Arc<Signal>) -> Self {
        Self { own, stored: Mutex::new(stored), is_outdated: AtomicBool::new(false), keepalive }
    }

    /// Whether the engine has other options than the processes want.
    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Acquire)
    }

    /// Adopts the settings of a client. Returns false if the leader resigns for that.
    pub(super) fn configure(
        &self,
        engine: &Engine,
        process: u32,
        named: &Settings,
        is_worker: bool,
    ) -> Result<bool> {
        let mut stored = self.stored.lock();
        let path = engine.readable().path();
        temporary::remove_ended(path, &mut stored);
        let merged = settings::merged(&stored, named);
        self.own.serve(named, is_worker);
        let wanted = fit_to_log_alone(path, self.own.of_leader(&merged)?);
        let used = &engine.writer.options;
        let host = engine.writer.log.store_host();
        let changes_settings = wanted.settings() != used.settings()
            || wanted.named_store_host().is_some_and(|named| named != host);
        if merged != *stored {
            match settings::write(engine.writer.log.files().disk(), path, &merged) {
                Err(error) if changes_settings => return Err(error),
                // A process must be able to join on a full disk, so that it can free it.
                Err(error) => tracing::warn!(%error, "the next leader may not have these settings"),
                Ok(()) => settings::log_changes(path, &stored, named, process),
            }
            *stored = merged;
        }
        if changes_settings || wanted.schedule_enable != used.schedule_enable {
            self.is_outdated.store(true, Ordering::Release);
            self.keepalive.wakeup();
        }
        Ok(!self.is_outdated())
    }

    /// Makes the leader resign if it has the temporary settings of commands that have ended.
    pub(crate) fn drop_ended_settings(&self, engine: &Engine) -> Result<()> {
        if temporary::remove_ended(engine.readable().path(), &mut self.stored.lock()) {
            self.configure(engine, std::process::id(), &Settings::new(), false)?;
        }
        Ok(())
    }
}
