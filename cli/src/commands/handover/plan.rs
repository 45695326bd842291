//! The `broker.conf` that `handover` will write, and what it has to tell the operator.
//!
//! The plan begins with the file that exists. Its comments and settings stay, unless the store or
//! the command line requires another value.

use std::fmt::Display;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use cairnlog::bindings::PropertiesFile;

use crate::failure::{Failure, Outcome, cannot_read};
use crate::output::Output;

/// The size of the largest `broker.conf`. One with all settings of RocketMQ has 20 KB.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The most names in one warning.
const MAX_NAMES: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Plan {
    file: PropertiesFile,
    /// The settings that get another value than the file had.
    changes: Vec<String>,
    differences: Vec<String>,
    warnings: Vec<String>,
}

impl Plan {
    /// Begins with the content of a file, if it exists.
    pub(super) fn begin(path: &Path) -> Result<Self, Failure> {
        let mut plan = Self::default();
        let unusable = |why: &dyn Display| {
            Failure::failed(path.display(), format!("{why}: correct the file, or move it away"))
        };
        match path.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(cannot_read(path)(error)),
            // A link in a foreign store must not bring another file's content into the store.
            Ok(found) if !found.is_file() => {
                plan.warn(
                    "broker.conf is no regular file, so the new one has none of its settings",
                );
            }
            Ok(found) if found.len() > MAX_FILE_BYTES => {
                return Err(unusable(&"it is larger than 1 MiB"));
            }
            Ok(_) => {
                let bytes = fs::read(path).map_err(cannot_read(path))?;
                plan.file = PropertiesFile::parse(&bytes).map_err(|error| unusable(&error))?;
            }
        }
        Ok(plan)
    }

    /// The value that a setting has so far.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.file.get(name)
    }

    /// The value of a setting, if a broker reads it as a number.
    pub(super) fn number(&self, name: &str) -> Option<i32> {
        self.get(name)?.parse().ok()
    }

    /// Sets a value, whatever the file has.
    pub(super) fn require(&mut self, name: &str, value: impl Display) {
        let value = value.to_string();
        match self.get(name) {
            Some(old) if old == value => return,
            Some(old) => self.changes.push(format!("{name} changes from {old:?} to {value:?}.")),
            None => {}
        }
        self.file.set(name, &value);
    }

    /// Sets a value, unless the file has one.
    pub(super) fn offer(&mut self, name: &str, value: impl Display) {
        if self.get(name).is_none() {
            self.require(name, value);
        }
    }

    /// Sets a value as [`Self::require`] does if the user has chosen it, otherwise as
    /// [`Self::offer`] does.
    pub(super) fn set(&mut self, name: &str, value: impl Display, is_chosen: bool) {
        if is_chosen { self.require(name, value) } else { self.offer(name, value) }
    }

    /// Sets a value, unless the file has one. Warns of the `effect` if that is another value.
    pub(super) fn recommend(&mut self, name: &str, value: impl Display, effect: &str) {
        self.offer(name, &value);
        self.expect(name, value, effect);
    }

    /// Warns of the `effect` if the file has another value than this one.
    pub(super) fn expect(&mut self, name: &str, value: impl Display, effect: &str) {
        let value = value.to_string();
        if let Some(old) = self.get(name).filter(|old| !old.eq_ignore_ascii_case(&value)) {
            self.warn(format!("broker.conf keeps {name}={old} instead of {value}, so {effect}"));
        }
    }

    /// Records a danger that this store or these options have.
    pub(super) fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }

    /// Records a danger for some topics, groups or settings, if there are any.
    pub(super) fn warn_of<T: Display>(&mut self, text: &str, names: impl IntoIterator<Item = T>) {
        self.warnings.extend(with_names(text, names));
    }

    /// Records a behaviour of every broker that no setting can change. The text begins with a verb.
    pub(super) fn differs(&mut self, text: impl Into<String>) {
        self.differences.push(text.into());
    }

    pub(super) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        self.file.to_bytes()
    }

    pub(super) fn print_differences(&self, output: &mut Output) -> Outcome {
        output.line("Unlike the store, the broker")?;
        self.differences.iter().try_for_each(|text| output.line(format!("  * {text}.")))
    }

    pub(super) fn print_changes(&self, output: &mut Output) -> Outcome {
        self.changes.iter().try_for_each(|text| output.line(text))
    }
}

/// A text with the first of some names. `None` if there is no name.
pub(super) fn with_names<T: Display>(
    text: &str,
    names: impl IntoIterator<Item = T>,
) -> Option<String> {
    let mut names = names.into_iter();
    let first: Vec<_> = names.by_ref().take(MAX_NAMES).map(|name| name.to_string()).collect();
    let first = first.join(", ");
    match names.count() {
        _ if first.is_empty() => None,
        0 => Some(format!("{text}: {first}")),
        more => Some(format!("{text}: {first} and {more} more")),
    }
}
