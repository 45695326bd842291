//! Reads and replaces the JSON files in a store's directory `config/`.

pub mod deleted;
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

/// cairnlog's own field in a file. RocketMQ ignores and drops it.
pub const NOTES: &str = "cairnlog";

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

/// Replaces a file in `config/`. Fails if it is damaged, and has no good `.bak`.
pub fn replace_file(disk: &Arc<dyn Disk>, store: &Path, name: &str, text: &[u8]) -> Result<()> {
    let path = store.join(CONFIG_DIRECTORY).join(name);
    let (file, _) = StateFile::load(Arc::clone(disk), path, |_| Ok(()))?;
    write(file, text)
}

/// Like [`replace_file`], but also replaces a damaged file.
pub(crate) fn overwrite_file(
    disk: &Arc<dyn Disk>,
    store: &Path,
    name: &str,
    text: &[u8],
) -> Result<()> {
    let path = store.join(CONFIG_DIRECTORY).join(name);
    match StateFile::load(Arc::clone(disk), path.clone(), |_| Ok(())) {
        Err(error) if error.is_damage() => write(StateFile::unread(Arc::clone(disk), path), text),
        loaded => write(loaded?.0, text),
    }
}

fn write(mut file: StateFile, text: &[u8]) -> Result<()> {
    let wrong = |error| Error::new(Status::Corruption, error);
    file.write(json::parse(text).map_err(wrong)?.unwrap_or_default(), |_| ())
}
