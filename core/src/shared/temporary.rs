//! The settings that commands name in a store that no program has shared.
//!
//! They are in the file of the settings, so that each leader finds them. Their names there are
//! `temporary.START.NUMBER.OPTION`. They count while the command with this number has its
//! [mark](mark_command), so they also end if it is killed. The time of its start orders the
//! commands: the latest one counts.

use std::path::Path;
use std::time::UNIX_EPOCH;

use super::transport::new_id;
use crate::files::lock::{COMMANDS, has_command, mark_command};
use crate::options::Settings;
use crate::runtime::error::Result;
use crate::sys::FileLock;
use crate::sys::sync::Mutex;

const PREFIX: &str = "temporary.";

/// A command with temporary settings.
#[derive(Debug)]
pub(super) struct Command {
    id: u64,
    mark: Mutex<Option<FileLock>>,
}

impl Command {
    /// Also returns the settings with their names in the file.
    pub(super) fn new(named: Settings) -> (Self, Settings) {
        let id = COMMANDS.start + new_id() % (COMMANDS.end - COMMANDS.start);
        let start_us = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        let rename = |(name, value)| (format!("{PREFIX}{start_us:020}.{id}.{name}"), value);
        (Self { id, mark: Mutex::default() }, named.into_iter().map(rename).collect())
    }

    /// Makes its settings count. Call this before they are stored.
    pub(super) fn begin(&self, store: &Path) -> Result<()> {
        let mut mark = self.mark.lock();
        if mark.is_none() {
            *mark = Some(mark_command(store, self.id)?);
        }
        Ok(())
    }

    pub(super) fn end(&self) {
        *self.mark.lock() = None;
    }
}

/// The number of the command and the name of the option, if a setting is temporary.
pub(super) fn parse(name: &str) -> Option<(u64, &str)> {
    let (_start, rest) = name.strip_prefix(PREFIX)?.split_once('.')?;
    let (id, option) = rest.split_once('.')?;
    Some((id.parse().ok()?, option))
}

/// Removes the settings of commands that have ended. Returns whether there were any.
pub(super) fn remove_ended(store: &Path, stored: &mut Settings) -> bool {
    let before = stored.len();
    stored.retain(|name, _| parse(name).is_none_or(|(id, _)| has_command(store, id)));
    stored.len() < before
}
