//! Opens the store of a task framework, which gives it the preset `jobs` without being asked to.

use std::path::Path;

use super::Store;
use crate::options::stored::{PRESET, stored_preset};
use crate::options::{Preset, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::sys::disk::OsDisk;
use crate::types::status::Status;

impl Store {
    /// Like [`Store::open`], with [`Preset::Jobs`] unless the options choose a preset.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the options choose no preset, and the store has messages and
    ///   no preset. Nothing is changed.
    #[doc(hidden)]
    pub fn open_for_jobs(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        let path = path.as_ref();
        let mut options = options.clone();
        if options.chosen_preset().is_none() {
            if !Self::is_cluster(path) {
                check_preset_deletes_nothing(path, &options)?;
            }
            options.set(PRESET, &Preset::Jobs.to_string())?;
        }
        Self::open(path, &options)
    }
}

fn check_preset_deletes_nothing(store: &Path, options: &StoreOptions) -> Result<()> {
    let has_preset = || stored_preset(&OsDisk, store).map(|preset| preset == Preset::Jobs);
    if has_preset()? {
        return Ok(());
    }
    let has_messages = has_messages(store, options);
    // Another process can have created the store meanwhile. It stores the preset before a job.
    if has_preset()? || !has_messages? {
        return Ok(());
    }
    let what = "the store has messages and no preset, and tasks would give it the preset jobs, \
                which deletes each message that its groups have finished, for all programs of the \
                store";
    Err(Error::new(Status::InvalidArgument, what).at_path(store).advise(
        "give the tasks a directory of their own, or name the option preset: jobs to delete these \
         messages, or none to keep them",
    ))
}

fn has_messages(store: &Path, options: &StoreOptions) -> Result<bool> {
    match Store::open_reader(store, options) {
        Ok(reader) => Ok(reader.min_offset() < reader.max_offset()),
        Err(error) if error.status() == Status::StoreNotFound => Ok(false),
        Err(error) => Err(error),
    }
}
