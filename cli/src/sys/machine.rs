//! All that `doctor` needs from the operating system beyond the portable standard library.
#![allow(unsafe_code, reason = "mapped memory, locks and the page size need it")]

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use memmap2::MmapRaw;
use rustix::fs::StatFs;
use rustix::process::{Resource, getrlimit};

/// The operating system, without the name of the host.
pub(crate) struct Kernel {
    pub(crate) name: String,
    pub(crate) release: String,
    pub(crate) processor: String,
}

pub(crate) fn kernel() -> Kernel {
    let names = rustix::system::uname();
    Kernel {
        name: names.sysname().to_string_lossy().into_owned(),
        release: names.release().to_string_lossy().into_owned(),
        processor: names.machine().to_string_lossy().into_owned(),
    }
}

pub(crate) fn page_size_bytes() -> u64 {
    // SAFETY: the call only returns a number.
    u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or_default()
}

/// How many files this process may have open. `None` if there is no limit.
pub(crate) fn descriptor_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// The file system of a directory.
pub(crate) struct Volume {
    pub(crate) file_system: String,
    /// The space that a user without privileges can take.
    pub(crate) free_bytes: u64,
    pub(crate) is_in_memory: bool,
}

pub(crate) fn volume(directory: &Path) -> io::Result<Volume> {
    let found = rustix::fs::statfs(directory)?;
    let file_system = file_system_name(&found);
    Ok(Volume {
        is_in_memory: matches!(&*file_system, "tmpfs" | "ramfs"),
        file_system,
        free_bytes: found.f_bavail.saturating_mul(block_bytes(&found)),
    })
}

#[cfg(target_os = "linux")]
fn block_bytes(found: &StatFs) -> u64 {
    found.f_frsize as u64
}

#[cfg(not(target_os = "linux"))]
fn block_bytes(found: &StatFs) -> u64 {
    u64::from(found.f_bsize)
}

/// The name for a number of `linux/magic.h`, or else the number.
#[cfg(target_os = "linux")]
fn file_system_name(found: &StatFs) -> String {
    let name = match found.f_type as u32 {
        0xef53 => "ext2/ext3/ext4",
        0x5846_5342 => "xfs",
        0x9123_683e => "btrfs",
        0x2fc1_2fc1 => "zfs",
        0xf2f5_2010 => "f2fs",
        0xca45_1a4e => "bcachefs",
        0x0102_1994 => "tmpfs",
        0x8584_58f6 => "ramfs",
        0x794c_7630 => "overlayfs",
        0x6573_5546 => "fuse",
        0xf15f => "ecryptfs",
        0x4d44 => "fat",
        0x2011_bab0 => "exfat",
        0x5346_544e | 0x7366_746e => "ntfs",
        0x6969 => "nfs",
        0x517b | 0xff53_4d42 | 0xfe53_4d42 => "smb",
        0x0102_1997 => "9p",
        0x00c3_6400 => "ceph",
        other => return format!("type {other:#x}"),
    };
    name.to_owned()
}

#[cfg(not(target_os = "linux"))]
fn file_system_name(found: &StatFs) -> String {
    let name = found.f_fstypename.iter().take_while(|byte| **byte != 0);
    name.map(|byte| char::from(*byte as u8)).collect()
}

/// The space that a file takes on the disk.
pub(crate) fn allocated_bytes(file: &Metadata) -> u64 {
    file.blocks() * 512
}

/// Syncs a directory. Returns false if the file system does not support that.
pub(crate) fn sync_directory(path: &Path) -> io::Result<bool> {
    let unsupported = [libc::EINVAL, libc::ENOTSUP, libc::EOPNOTSUPP, libc::ENOSYS, libc::EBADF];
    match File::open(path)?.sync_all() {
        Err(error) if unsupported.map(Some).contains(&error.raw_os_error()) => Ok(false),
        other => other.map(|()| true),
    }
}

/// Whether another process has locked the first byte of a file.
pub(crate) fn is_first_byte_locked(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    // SAFETY: flock is a C struct of integers, for which zero is a value.
    let mut lock: libc::flock = unsafe { std::mem::zeroed() };
    lock.l_type = libc::F_WRLCK as libc::c_short;
    lock.l_whence = libc::SEEK_SET as libc::c_short;
    lock.l_len = 1;
    // SAFETY: the descriptor is open while `file` lives, and `lock` is a whole flock.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLK, &raw mut lock) } == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(lock.l_type != libc::F_UNLCK as libc::c_short)
}

/// A file with a shared mapping of all its bytes.
pub(crate) struct MappedFile {
    file: File,
    mapping: MmapRaw,
}

impl MappedFile {
    /// Creates the file if it does not exist.
    pub(crate) fn open(path: &Path, length_bytes: usize) -> io::Result<Self> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        file.set_len(length_bytes as u64)?;
        Ok(Self { mapping: MmapRaw::map_raw(&file)?, file })
    }

    pub(crate) fn pwrite(&self, at: usize, value: u8) -> io::Result<()> {
        self.file.write_all_at(&[value], at as u64)
    }

    pub(crate) fn pread(&self, at: usize) -> io::Result<u8> {
        let mut byte = [0];
        self.file.read_exact_at(&mut byte, at as u64).map(|()| byte[0])
    }

    /// Writes a byte through the mapping.
    pub(crate) fn store(&self, at: usize, value: u8) -> io::Result<()> {
        let address = self.address(at)?;
        // SAFETY: the address is in the writable mapping, to which there is no reference.
        unsafe { address.write_volatile(value) };
        Ok(())
    }

    /// Reads a byte through the mapping.
    pub(crate) fn load(&self, at: usize) -> io::Result<u8> {
        let address = self.address(at)?;
        // SAFETY: the address is in the mapping, to which there is no reference.
        Ok(unsafe { address.read_volatile() })
    }

    fn address(&self, at: usize) -> io::Result<*mut u8> {
        if at < self.mapping.len() {
            Ok(self.mapping.as_mut_ptr().wrapping_add(at))
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }
}
