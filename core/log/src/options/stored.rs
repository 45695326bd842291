//! Reads the settings that a store keeps in `config/settings.json`.

use std::path::{Path, PathBuf};

use super::settings::{KEEP_RESULTS, KEEP_UNCONSUMED, RETENTION_RULE};
use super::{Preset, Settings, StoreOptions};
use crate::files::text;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::Disk;
use crate::types::names::CONFIG_DIRECTORY;
use crate::types::status::Status;

const FILE: &str = "settings.json";

pub const PRESET: &str = "preset";

/// Says that a program has named the rule `jobs` beside `when_full=refuse`. Releases up to 0.6.0
/// have stored that rule there by themselves.
const RULE_IS_NAMED: &str = "retention_rule_is_named";
/// Repeats the `keep_unconsumed_hours` that a program has named. The frameworks of releases up to
/// 0.6.0 have stored that age for their results.
const NAMED_UNCONSUMED: &str = "named_keep_unconsumed_hours";

const MAX_FILE_BYTES: usize = 1 << 20;

pub fn path_in(store: &Path) -> PathBuf {
    store.join(CONFIG_DIRECTORY).join(FILE)
}

pub fn read_text(disk: &dyn Disk, store: &Path) -> Result<Option<Vec<u8>>> {
    use std::io::ErrorKind::{NotADirectory, NotFound};
    let path = path_in(store);
    match disk.read_whole(&path, MAX_FILE_BYTES) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        bytes => Ok(Some(text::decode(&bytes.or_fail("cannot read", &path)?).into_owned())),
    }
}

pub fn parse(text: &[u8], store: &Path) -> Result<Settings> {
    let damaged = |why: &dyn std::fmt::Display| {
        Error::new(Status::Corruption, format!("the settings of the store cannot be read: {why}"))
            .at_path(path_in(store))
            .advise("correct the file, or remove it and name the settings again")
    };
    if text.contains(&0) {
        return Err(damaged(&"this is not a text file in UTF-8"));
    }
    let values: serde_json::Map<_, _> =
        serde_json::from_slice(text).map_err(|why| damaged(&why))?;
    let as_text = |(name, value): (String, serde_json::Value)| {
        (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let mut settings: Settings = values.into_iter().map(as_text).collect();
    if settings.remove(RULE_IS_NAMED).is_none() && refuses_with_rule_jobs(&settings) {
        settings.remove(RETENTION_RULE);
    }
    if settings.remove(NAMED_UNCONSUMED).as_ref() != settings.get(KEEP_UNCONSUMED)
        && let Some(hours) = settings.remove(KEEP_UNCONSUMED)
    {
        settings.insert(KEEP_RESULTS.to_owned(), hours);
    }
    let options = StoreOptions::default().with_settings(&settings).map_err(|why| damaged(&why))?;
    // Callers compare this text, which a person may have typed in another case.
    if let Some(preset) = settings.get_mut(PRESET) {
        *preset = options.preset.to_string();
    }
    Ok(settings)
}

/// The text from which [`parse`] reads these settings.
pub fn to_text(settings: &Settings) -> String {
    let mut settings = settings.clone();
    if refuses_with_rule_jobs(&settings) {
        settings.insert(RULE_IS_NAMED.to_owned(), true.to_string());
    }
    let of_results = settings.remove(KEEP_RESULTS);
    if let Some(hours) = settings.get(KEEP_UNCONSUMED).cloned() {
        settings.insert(NAMED_UNCONSUMED.to_owned(), hours);
    } else {
        settings.extend(of_results.map(|hours| (KEEP_UNCONSUMED.to_owned(), hours)));
    }
    format!("{:#}\n", serde_json::json!(settings))
}

fn refuses_with_rule_jobs(settings: &Settings) -> bool {
    let has = |name: &str, value: &str| settings.get(name).is_some_and(|it| it == value);
    has("when_full", "refuse") && has(RETENTION_RULE, "jobs")
}

/// The preset that a store remembers. An exclusive store without one needs no settings, so their
/// damage does not matter there.
pub fn stored_preset(disk: &dyn Disk, store: &Path) -> Result<Preset> {
    // In a wider encoding than UTF-8, the name has zero bytes between its letters.
    let has_preset =
        |text: &Vec<u8>| String::from_utf8_lossy(text).replace('\0', "").contains(PRESET);
    let Some(text) = read_text(disk, store)?.filter(has_preset) else {
        return Ok(Preset::None);
    };
    Ok(StoreOptions::default().with_settings(&parse(&text, store)?)?.preset)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::sys::disk::OsDisk;

    #[test]
    fn a_typed_preset_gets_the_spelling_that_the_store_writes() {
        let settings = parse(br#"{"preset": " JOBS "}"#, Path::new("store")).unwrap();
        assert_eq!(settings.get(PRESET).unwrap(), "jobs");
    }

    #[test]
    fn an_age_applies_to_jobs_without_a_group_only_if_a_program_has_named_it() {
        let read = |text: &str| parse(text.as_bytes(), Path::new("store")).unwrap();
        let ages = |settings: &Settings| {
            let options = StoreOptions::default().with_only_settings(settings).unwrap();
            (options.max_unconsumed_hours(), options.max_result_hours())
        };
        let mut settings = read(r#"{"preset": "jobs", "keep_unconsumed_hours": "24"}"#);
        assert_eq!(ages(&settings), (None, Some(24)));
        assert_eq!(read(&to_text(&settings)), settings);
        settings.insert(KEEP_UNCONSUMED.to_owned(), "24".to_owned());
        let named = to_text(&settings);
        assert_eq!(ages(&read(&named)), (Some(24), Some(24)));
        // Version 0.6.0 changes the age, and keeps the name that it does not know.
        assert_eq!(ages(&read(&named.replacen("24", "168", 1))), (None, Some(168)));
    }

    #[test]
    fn a_preset_in_another_encoding_is_read_or_refused_but_never_lost() {
        let store = tempfile::tempdir().unwrap();
        fs::create_dir(store.path().join(CONFIG_DIRECTORY)).unwrap();
        let read = |bytes: &[u8]| {
            fs::write(path_in(store.path()), bytes).unwrap();
            stored_preset(&OsDisk, store.path()).map_err(|error| error.to_string())
        };
        let text = "\u{feff}{\"preset\": \"jobs\"}";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&utf16), Ok(Preset::Jobs));
        assert!(read(&utf16[2..]).unwrap_err().contains("UTF-8"));
        assert!(read(b"{\n\"preset\": \"j\xF6bs\"}").unwrap_err().contains("line 2"));
    }
}
