//! Decides whether users outside the owner and the group of a directory may read its new files.
//!
//! The mode of a directory does not say so, because `mkdir`, systemd and volumes give it 0755
//! unasked. So a store creates its first file without permissions for others, and that file decides
//! for all later ones. `chmod -R` changes it, too.

use rustix::fs::{FileType, Mode};

use super::at::{At, Others};

/// The first of these files that exists decides. A copy of a store can lack either one.
const DECIDING_FILES: [&str; 2] = ["checkpoint", "lock"];

impl Others {
    /// Asks the files in a store's directory. A directory further inside has none of them, and has
    /// got its own mode by this rule.
    pub(super) fn of(directory: At<'_>) -> Self {
        if are_admitted(directory) == Some(false) { Self::Excluded } else { Self::AsInDirectory }
    }
}

/// Whether other users may read the deciding file in a directory. `None` if it has none.
fn are_admitted(directory: At<'_>) -> Option<bool> {
    DECIDING_FILES.into_iter().find_map(|name| {
        let found = At { path: &directory.path.join(name), ..directory }.metadata().ok()?;
        let is_file = FileType::from_raw_mode(found.st_mode).is_file();
        is_file.then(|| Mode::from_raw_mode(found.st_mode).contains(Mode::ROTH))
    })
}
