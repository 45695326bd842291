//! Where a store and its log were when the store was last open.
//!
//! With these notes, the next open can distinguish a missing log from an empty one, and a copy of a
//! store from a store whose disk lost data.
//!
//! The notes have their own sectors and a checksum. They change only when a store is opened or
//! closed. If they cannot be read, they count as unknown.
//!
//! A copy has another checkpoint file than the one that the notes name. If an operator copies a
//! backup over its own store, the file stays the same, so the store does not count as a copy.

use std::path::{Path, PathBuf};

use crate::sys::disk::Disk;
use crate::sys::path_from_bytes;

const MAGIC: &[u8; 8] = b"CAIRNLP1";
/// The magic number, and the length of everything that the checksum covers.
const HEAD_BYTES: usize = 12;
const CRC_BYTES: usize = 4;
/// The flag of a directory on which a file system was mounted.
const MOUNTED: u8 = 1;

/// The inode number and creation time of a file. They distinguish it from its copies.
pub(crate) type Identity = (u64, u64);

/// Where a store and its log were.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogLocations {
    /// The identity of the checkpoint file to which these notes were written. Zeros if unknown.
    pub identity: Identity,
    /// When the machine was started, in seconds since the Unix epoch; 0 if unknown.
    pub(crate) boot_time_s: i64,
    /// The physical offset at which the log began.
    pub first_offset: u64,
    /// The directories of the log, as many as fit.
    pub directories: Vec<LogDirectory>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDirectory {
    pub path: PathBuf,
    /// Whether a file system was mounted there.
    pub(crate) is_mounted: bool,
}

impl LogDirectory {
    /// The present state of a directory.
    pub fn examine(disk: &dyn Disk, path: &Path) -> Self {
        let own = disk.device(path);
        let above = path.parent().map(|above| disk.device(above));
        let is_mounted = own.is_some() && above.is_some_and(|above| above != own);
        Self { path: path.to_owned(), is_mounted }
    }
}

impl LogLocations {
    /// Encodes the notes in at most `room` bytes. Paths inside the store are stored relative to it,
    /// so that the store can be moved.
    pub(super) fn encode(&self, store_path: &Path, room: usize) -> Vec<u8> {
        let mut content = Vec::new();
        for number in [self.identity.0, self.identity.1, self.boot_time_s.cast_unsigned()] {
            content.extend_from_slice(&number.to_be_bytes());
        }
        content.extend_from_slice(&self.first_offset.to_be_bytes());
        for directory in &self.directories {
            let path = directory.path.strip_prefix(store_path).unwrap_or(&directory.path);
            let bytes = path.as_os_str().as_encoded_bytes();
            let used = HEAD_BYTES + content.len() + CRC_BYTES;
            if let Ok(length) = u16::try_from(bytes.len())
                && used + 3 + bytes.len() <= room
            {
                content.push(if directory.is_mounted { MOUNTED } else { 0 });
                content.extend_from_slice(&length.to_be_bytes());
                content.extend_from_slice(bytes);
            }
        }
        let length = u32::try_from(HEAD_BYTES + content.len()).unwrap_or(0);
        let mut block = MAGIC.to_vec();
        block.extend_from_slice(&length.to_be_bytes());
        block.extend_from_slice(&content);
        block.extend_from_slice(&crc32fast::hash(&block).to_be_bytes());
        block
    }

    pub(super) fn decode(store_path: &Path, block: &[u8]) -> Option<Self> {
        let length = block.strip_prefix(MAGIC)?.first_chunk().copied().map(u32::from_be_bytes)?;
        let (covered, rest) = block.split_at_checked(usize::try_from(length).ok()?)?;
        let crc = rest.first_chunk().copied().map(u32::from_be_bytes)?;
        let mut content = covered.get(HEAD_BYTES..)?;
        if crc != crc32fast::hash(covered) {
            return None;
        }
        let mut number = || {
            let (number, rest) = content.split_first_chunk()?;
            content = rest;
            Some(u64::from_be_bytes(*number))
        };
        let identity = (number()?, number()?);
        let boot_time_s = number()?.cast_signed();
        let first_offset = number()?;
        let mut directories = Vec::new();
        while let Some((&[flags, high, low], rest)) = content.split_first_chunk() {
            let (path, rest) = rest.split_at_checked(u16::from_be_bytes([high, low]).into())?;
            content = rest;
            let path = store_path.join(path_from_bytes(path));
            directories.push(LogDirectory { path, is_mounted: flags & MOUNTED != 0 });
        }
        Some(Self { identity, boot_time_s, first_offset, directories })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_come_back_and_move_with_their_store() {
        let directory = |path: &str, is_mounted| LogDirectory { path: path.into(), is_mounted };
        let mut locations = LogLocations {
            identity: (1, 2),
            boot_time_s: 3,
            first_offset: 4,
            directories: vec![directory("/store/commitlog", false), directory("/disk", true)],
        };
        let block = locations.encode(Path::new("/store"), 1000);
        assert_eq!(LogLocations::decode(Path::new("/store"), &block).as_ref(), Some(&locations));
        locations.directories[0].path = "/moved/commitlog".into();
        assert_eq!(LogLocations::decode(Path::new("/moved"), &block).as_ref(), Some(&locations));
        for index in 0..block.len() {
            let mut damaged = block.clone();
            damaged[index] ^= 1;
            assert_eq!(LogLocations::decode(Path::new("/store"), &damaged), None, "{index}");
        }
        // A path that does not fit is left out.
        let little = locations.encode(Path::new("/moved"), block.len() - 1);
        let kept = LogLocations::decode(Path::new("/moved"), &little).unwrap().directories;
        assert_eq!(kept, [directory("/moved/commitlog", false)]);
    }
}
