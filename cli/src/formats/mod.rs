//! Reads the files beside the log: consume queues, the key index and the block index. `verify` and
//! `inspect` do not use the library for this, so that they can find its faults.
//!
//! This code never writes, locks or maps a file. Another process may extend or replace a file at
//! any time. The code then sees the content of that moment.

pub(crate) mod block_index;
pub(crate) mod consume_queue;
pub(crate) mod index;

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A file whose name is the byte offset of its beginning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NamedFile {
    pub(crate) path: PathBuf,
    /// The number in its name.
    pub(crate) start: u64,
    /// Its length in bytes.
    pub(crate) size: u64,
}

/// The paths in a directory, sorted by name. Empty if the directory does not exist.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(at_path(directory, &error)),
    };
    let mut paths =
        entries.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort_unstable_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    Ok(paths)
}

/// Whether the path is a directory. Fails if that cannot be found out.
pub(crate) fn is_directory(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(metadata.is_dir()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(at_path(path, &error)),
    }
}

/// `None` if a file does not exist. Retention can remove each one after it was listed.
pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn at_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The file name as text. Bytes that are not UTF-8 are replaced.
pub(crate) fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// The number in a file name of 20 digits.
pub(crate) fn number_of(path: &Path) -> Option<u64> {
    let name = name(path);
    if name.len() != 20 || !name.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    name.parse().ok()
}

/// Reads up to `buffer.len()` bytes, fewer only at the end of the file.
pub(crate) fn read_full(file: &mut File, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = buffer.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read(rest) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// The first number in a range for which `is_before` is false, or the end of the range. All numbers
/// before that one must fulfil it, and all later ones must not.
pub(crate) fn partition_point<E>(
    mut range: Range<u64>,
    mut is_before: impl FnMut(u64) -> Result<bool, E>,
) -> Result<u64, E> {
    while range.start < range.end {
        let middle = range.start + (range.end - range.start) / 2;
        if is_before(middle)? { range.start = middle + 1 } else { range.end = middle }
    }
    Ok(range.start)
}

/// The big-endian i32 at `at`; 0 beyond the end.
pub(crate) fn i32_at(bytes: &[u8], at: usize) -> i32 {
    bytes.get(at..at + 4).and_then(|field| field.try_into().ok()).map_or(0, i32::from_be_bytes)
}

/// The big-endian i64 at `at`; 0 beyond the end.
pub(crate) fn i64_at(bytes: &[u8], at: usize) -> i64 {
    bytes.get(at..at + 8).and_then(|field| field.try_into().ok()).map_or(0, i64::from_be_bytes)
}

/// Java's `String.hashCode`, over UTF-16 code units.
pub(crate) fn java_hash(text: &str) -> i32 {
    continue_java_hash(0, text)
}

/// The [`java_hash`] of a text that follows one with this hash.
pub(crate) fn continue_java_hash(hash: i32, text: &str) -> i32 {
    text.encode_utf16().fold(hash, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_java_s() {
        assert_eq!(java_hash("TagA"), 2_598_919);
        assert_eq!(java_hash("polygenelubricants"), i32::MIN);
        assert_eq!(java_hash("TopicTest#k1"), 2_746_024);
        // A character outside the basic plane is two UTF-16 units.
        assert_eq!(java_hash("\u{1F680}"), 0xD83D * 31 + 0xDE80);
    }

    #[test]
    fn file_names_are_twenty_digits() {
        assert_eq!(number_of(Path::new("a/00000000000000002000")), Some(2000));
        assert_eq!(number_of(Path::new("a/2000")), None);
        assert_eq!(number_of(Path::new("a/0000000000000000200x")), None);
    }
}
