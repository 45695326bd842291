//! Reads and replaces the JSON files in a store's directory `config/`.

pub mod file;
pub mod json;

use std::path::Path;
use std::sync::Arc;

use serde_json::{Map, Value};

use self::file::StateFile;

use crate::runtime::error::{Error, Result};
use crate::sys::disk::Disk;
use crate::types::names::CONFIG_DIRECTORY;
use crate::types::status::Status;

/// The fields of a file in `config/`. Empty if there is no such file. Fails
/// if the file is damaged, also if it has a good `.bak`.
pub fn read_file(disk: &Arc<dyn Disk>, store: &Path, name: &str) -> Result<Map<String, Value>> {
    let path = store.join(CONFIG_DIRECTORY).join(name);
    let (file, fields) = StateFile::load(Arc::clone(disk), path, Ok)?;
    match file.damage().filter(|damage| damage.status() != Status::PathNotFound) {
        Some(damage) => Err(damage.clone()),
        None => Ok(fields.unwrap_or_default()),
    }
}

/// Replaces a file in `config/`.
pub fn replace_file(disk: &Arc<dyn Disk>, store: &Path, name: &str, text: &[u8]) -> Result<()> {
    let wrong = |error| Error::new(Status::Corruption, error);
    let fields = json::parse(text).map_err(wrong)?.unwrap_or_default();
    let path = store.join(CONFIG_DIRECTORY).join(name);
    let (mut file, _) = StateFile::load(Arc::clone(disk), path, |_| Ok(()))?;
    file.write(fields, |_| ())
}
