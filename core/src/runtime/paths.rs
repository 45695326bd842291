//! Makes paths absolute, because the working directory of the process can change.

use std::path::{Path, PathBuf};

use crate::runtime::error::{OrFail, Result};

/// The absolute path. Fails for an empty path.
pub(crate) fn absolute(path: &Path) -> Result<PathBuf> {
    std::path::absolute(path).or_fail("cannot resolve the path", path)
}

/// The absolute path. Resolves symbolic links in the part that exists.
pub(crate) fn real(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let found = path.ancestors().find_map(|above| {
        let mut real = above.canonicalize().ok()?;
        real.extend(path.strip_prefix(above).ok()?);
        Some(real)
    });
    found.unwrap_or(path)
}
