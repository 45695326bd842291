//! Reads the settings that a store keeps in `config/settings.json`.

use std::path::{Path, PathBuf};

use super::{Preset, Settings, StoreOptions, decode_text};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::Disk;
use crate::types::names::CONFIG_DIRECTORY;
use crate::types::status::Status;

const FILE: &str = "settings.json";

pub const PRESET: &str = "preset";

const MAX_FILE_BYTES: usize = 1 << 20;

pub fn path_in(store: &Path) -> PathBuf {
    store.join(CONFIG_DIRECTORY).join(FILE)
}

pub fn read_text(disk: &dyn Disk, store: &Path) -> Result<Option<String>> {
    use std::io::ErrorKind::{NotADirectory, NotFound};
    let path = path_in(store);
    match disk.read_whole(&path, MAX_FILE_BYTES) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        bytes => Ok(Some(decode_text(&bytes.or_fail("cannot read", &path)?).to_string())),
    }
}

pub fn parse(text: &str, store: &Path) -> Result<Settings> {
    let damaged = |why: &dyn std::fmt::Display| {
        Error::new(Status::Corruption, format!("the settings of the store cannot be read: {why}"))
            .at_path(path_in(store))
            .advise("correct the file, or remove it and name the settings again")
    };
    let text = text.trim_start_matches('\u{feff}');
    let values: serde_json::Map<_, _> = serde_json::from_str(text).map_err(|why| damaged(&why))?;
    let as_text = |(name, value): (String, serde_json::Value)| {
        (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let settings = values.into_iter().map(as_text).collect();
    StoreOptions::default().with_settings(&settings).map_err(|why| damaged(&why))?;
    Ok(settings)
}

/// The preset that a store remembers. An exclusive store without one needs no settings, so their
/// damage does not matter there.
pub fn stored_preset(disk: &dyn Disk, store: &Path) -> Result<Preset> {
    let Some(text) = read_text(disk, store)?.filter(|text| text.contains(PRESET)) else {
        return Ok(Preset::None);
    };
    Ok(StoreOptions::default().with_settings(&parse(&text, store)?)?.preset)
}
