//! Makes paths absolute, because the working directory of the process can change.

use std::path::{Path, PathBuf};

use crate::runtime::error::{OrFail, Result, unsupported};

/// How the address of a cluster begins. Paths of Java and Python leave out the second slash.
pub const CLUSTER_SCHEME: &str = "rocketmq:/";

/// Whether a path is the address of a cluster.
pub fn is_cluster(path: &Path) -> bool {
    let start = path.as_os_str().as_encoded_bytes().trim_ascii_start().get(..CLUSTER_SCHEME.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(CLUSTER_SCHEME.as_bytes()))
}

/// Fails for the address of a cluster, so that it is never taken for a directory.
pub(crate) fn check_is_directory(path: &Path) -> Result<()> {
    if is_cluster(path) {
        Err(unsupported("open_reader, backup, and other work on the files of a store"))
    } else {
        Ok(())
    }
}

/// The absolute path. Fails for an empty path.
pub fn absolute(path: &Path) -> Result<PathBuf> {
    check_is_directory(path)?;
    std::path::absolute(path).or_fail("cannot resolve the path", path)
}

/// The absolute path. Resolves symbolic links in the part that exists.
pub fn real(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let found = path.ancestors().find_map(|above| {
        let mut real = above.canonicalize().ok()?;
        real.extend(path.strip_prefix(above).ok()?);
        Some(real)
    });
    found.unwrap_or(path)
}
