//! Finds the reader of a pipe on Linux.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

/// Whether the parent process has the reading end of standard output.
pub(super) fn is_reader() -> bool {
    let parent = std::os::unix::process::parent_id();
    let found = (fs::metadata("/dev/stdout"), fs::read_dir(format!("/proc/{parent}/fd")));
    let (Ok(output), Ok(files)) = found else { return false };
    let is_output = |pipe: fs::Metadata| (pipe.dev(), pipe.ino()) == (output.dev(), output.ino());
    files.flatten().map(|file| file.path()).any(|file| {
        // The permissions of the link are those of the descriptor.
        let link = file.symlink_metadata();
        link.is_ok_and(|link| link.permissions().mode() & 0o400 != 0)
            && file.metadata().is_ok_and(is_output)
    })
}
