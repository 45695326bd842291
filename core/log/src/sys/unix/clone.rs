//! Calls that help to copy a store, and that only some file systems support: cloning a file, and
//! exchanging two names in one step.

use std::io;
use std::path::Path;

use rustix::fs::{CWD, OFlags, RenameFlags, renameat_with};

use super::at::At;
use super::{Kernel, Os};

/// Makes `target` share the blocks of `source` until one of them is written to. Returns false if
/// the file system cannot do that.
pub fn clone_file(source: &Path, target: &Path) -> bool {
    let from = At::named(source).open_file(OFlags::RDONLY);
    let to = At::named(target).open_file(OFlags::RDWR);
    from.is_ok_and(|from| to.is_ok_and(|to| Os::clone_file(&from, &to)))
}

pub fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}
