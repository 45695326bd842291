//! Tells whether a file system was mounted again.
//!
//! ext4, XFS, F2FS and Btrfs add a directory below `/sys/fs` when they are mounted for the first
//! time, and remove it with their last mount. Linux gives each such directory a new inode number.
//! The id of a mount would not do, because each start of a container has a new one.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{major, minor, statfs, statvfs};

/// The file systems whose directory has the name of their device.
const NAMED_BY_DEVICE: [&str; 3] = ["ext4", "xfs", "f2fs"];
const BTRFS_MAGIC: u32 = 0x9123_683e;

pub(super) fn superblock_id(directory: &Path, device: u64) -> Option<u64> {
    let inode = |path: PathBuf| fs::metadata(path).ok().map(|found| found.ino());
    if major(device) == 0 {
        return inode(btrfs_directory(directory)?);
    }
    let link = fs::read_link(format!("/sys/dev/block/{}:{}", major(device), minor(device))).ok()?;
    let name = link.file_name()?;
    NAMED_BY_DEVICE.iter().find_map(|kind| inode(Path::new("/sys/fs").join(kind).join(name)))
}

/// Btrfs names its directory by its UUID. The lower half of its id in `statvfs` is the exclusive or
/// of the first and third word of that.
fn btrfs_directory(directory: &Path) -> Option<PathBuf> {
    statfs(directory).ok().filter(|found| found.f_type as u32 == BTRFS_MAGIC)?;
    let id = statvfs(directory).ok()?.f_fsid as u32;
    let is_it = |entry: &fs::DirEntry| {
        let digits = entry.file_name().to_string_lossy().replace('-', "");
        u128::from_str_radix(&digits, 16).is_ok_and(|uuid| (uuid >> 96 ^ uuid >> 32) as u32 == id)
    };
    fs::read_dir("/sys/fs/btrfs").ok()?.flatten().find(is_it).map(|entry| entry.path())
}
