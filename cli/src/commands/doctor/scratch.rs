//! The scratch directory, in which all checks work.
//!
//! It may be in the top directory of a store, where the engine looks only for its own names. It may
//! not be deeper in a store: in `consumequeue`, for example, it would count as a topic.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::units::size;
use crate::failure::{Failure, Outcome};
use crate::sys::machine::{self, Volume};

/// The name of a scratch directory begins with this.
pub(super) const PREFIX: &str = "cairnlog-doctor-";
/// About twice what the largest check takes, so that the checks do not fill a disk that is in use.
const MIN_FREE_BYTES: u64 = 128 << 20;

/// A new directory that only this run uses. Dropping it removes it, also after a panic.
pub(super) struct Scratch {
    path: PathBuf,
    volume: Volume,
}

impl Scratch {
    /// Creates the directory inside `parent`, which must exist.
    pub(super) fn create(parent: &Path) -> Result<Self, Failure> {
        let refused = |why| Failure::failed(format!("cannot check {}", parent.display()), why);
        let absolute = fs::canonicalize(parent).map_err(|error| match error.kind() {
            ErrorKind::NotFound => refused("the directory does not exist".to_owned()),
            _ => refused(error.to_string()),
        })?;
        if !absolute.is_dir() {
            return Err(refused("it is not a directory".to_owned()));
        }
        if let Some(store) = absolute.ancestors().skip(1).find(|path| is_store(path)) {
            let store = store.display();
            return Err(refused(format!("it is inside the store {store}; give that directory")));
        }
        let volume = machine::volume(&absolute).map_err(|error| refused(error.to_string()))?;
        // Process ids would not be unique, because containers can share a volume.
        let number = getrandom::u32().map_err(|error| refused(error.to_string()))?;
        let path = absolute.join(format!("{PREFIX}{number:08x}"));
        fs::create_dir(&path)
            .map_err(|error| refused(format!("cannot create a directory in it: {error}")))?;
        let scratch = Self { path, volume };
        if scratch.volume.free_bytes < MIN_FREE_BYTES {
            let free = size(scratch.volume.free_bytes);
            let needed = size(MIN_FREE_BYTES);
            return Err(refused(format!("the disk has {free} free, and the checks need {needed}")));
        }
        Ok(scratch)
    }

    /// The absolute path, without symbolic links.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn volume(&self) -> &Volume {
        &self.volume
    }

    pub(super) fn remove(self) -> Outcome {
        fs::remove_dir_all(&self.path).map_err(|error| {
            Failure::failed(format!("cannot remove {}", self.path.display()), error)
        })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

fn is_store(path: &Path) -> bool {
    let has_part = ["commitlog", "consumequeue"].iter().any(|name| path.join(name).is_dir());
    has_part && path.join("checkpoint").is_file()
}
