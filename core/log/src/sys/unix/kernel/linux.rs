//! Linux, which has every call.
#![allow(unsafe_code, reason = "advice on mappings takes raw addresses")]

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{Shutdown, SocketAddr};
use std::num::{NonZeroU32, NonZeroU64};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use memmap2::{Advice, MmapMut, MmapRaw, RemapOptions, UncheckedAdvice};
use rustix::fs::{
    AtFlags, CWD, FallocateFlags, MemfdFlags, OFlags, SealFlags, SeekFrom, StatxFlags, fallocate,
    fcntl_add_seals, fstatfs, linkat, makedev, memfd_create, seek, statx,
};
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, socket_with};
use rustix::thread::futex::{self, Flags};
use rustix::time::{ClockId, clock_gettime};

use super::{Kernel, page_cache, procfs, sysfs, users};
use crate::sys::open_directory;

/// The least space to reserve in one call after a signal interrupted a longer one.
const LEAST_RESERVED_BYTES: u64 = 1 << 20;
/// The kernel cuts a request to read ahead at the device's limit, which is seldom lower than this.
const READ_AHEAD_BYTES: usize = 128 << 10;
const ALL_THREADS: u32 = i32::MAX.cast_unsigned();
/// The number of tmpfs in `linux/magic.h`.
const TMPFS_MAGIC: u32 = 0x0102_1994;

pub(in crate::sys) struct Linux;

impl Kernel for Linux {
    const HAS_LARGE_FOLIOS: bool = true;
    const SYNC_COVERS_MAPPINGS: bool = true;
    const SYNCS_IN_TWO_STEPS: bool = false;
    const MAX_RESERVED_AT_ONCE: u64 = u64::MAX;
    const UNUSABLE: OFlags = OFlags::PATH;

    fn sync(file: &File, metadata: bool) -> io::Result<()> {
        if metadata { file.sync_all() } else { file.sync_data() }
    }

    fn sync_to_device(file: &File, metadata: bool) -> io::Result<()> {
        Self::sync(file, metadata)
    }

    /// This advice starts the writeback of dirty pages, and leaves them in the cache. Unlike
    /// `sync_file_range`, it is a call that each filter of system calls for a store allows.
    fn start_writeback(file: &File, range: Range<u64>) {
        // The kernel takes a signed length.
        let length = NonZeroU64::new(range.end.min(u64::MAX / 2).saturating_sub(range.start));
        if length.is_some() {
            let _ = rustix::fs::fadvise(file, range.start, length, rustix::fs::Advice::DontNeed);
        }
    }

    /// `syncfs` reports failures since Linux 5.8.
    fn can_sync_file_system() -> bool {
        let system = rustix::system::uname();
        let release = system.release().to_string_lossy();
        let mut numbers = release.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) >= (5, 8)
    }

    fn sync_file_system(directory: BorrowedFd<'_>) -> io::Result<()> {
        Ok(rustix::fs::syncfs(directory)?)
    }

    fn reserve(file: &File, offset: u64, length: u64) -> io::Result<bool> {
        let mut reserved = 0;
        let mut step = length;
        while reserved < length {
            let part = step.min(length - reserved);
            match fallocate(file, FallocateFlags::KEEP_SIZE, offset + reserved, part) {
                Ok(()) => reserved += part,
                // Some file systems undo all of an interrupted call. If signals arrive regularly,
                // only short calls can finish.
                Err(Errno::INTR) => step = (part / 2).max(LEAST_RESERVED_BYTES),
                Err(Errno::OPNOTSUPP | Errno::NOSYS) => return Ok(false),
                Err(error) => {
                    // On a full disk, ext4 keeps what it has reserved until then. Other files need
                    // this space.
                    let _ = Self::punch_hole(file, offset..offset + length);
                    return Err(error.into());
                }
            }
        }
        Ok(true)
    }

    fn punch_hole(file: &File, range: Range<u64>) -> io::Result<()> {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        Ok(fallocate(file, flags, range.start, range.end.saturating_sub(range.start))?)
    }

    fn data_ranges(file: &File, range: Range<u64>) -> Vec<Range<u64>> {
        let mut ranges = Vec::new();
        let mut position = range.start;
        while position < range.end {
            let start = match seek(file, SeekFrom::Data(position)) {
                Ok(start) => start,
                Err(Errno::NXIO) => break,
                Err(_) => return vec![range],
            };
            let Ok(end) = seek(file, SeekFrom::Hole(start)) else { return vec![range] };
            if start < range.end {
                ranges.push(start..end.min(range.end));
            }
            position = end.max(start + 1);
        }
        ranges
    }

    fn clone_file(source: &File, target: &File) -> bool {
        rustix::fs::ioctl_ficlone(target, source).is_ok()
    }

    const UNNAMED: Option<OFlags> = Some(OFlags::TMPFILE);

    fn name_file(file: &File, directory: BorrowedFd<'_>, path: &Path) -> io::Result<bool> {
        match linkat(CWD, procfs::path_of(file), directory, path, AtFlags::SYMLINK_FOLLOW) {
            Ok(()) => Ok(true),
            Err(error @ Errno::EXIST) => Err(error.into()),
            Err(_) => Ok(false),
        }
    }

    /// Does not ask for times. Otherwise the next write would change the inode's time again, and
    /// the sync after it would also have to write the inode (Linux since 6.13, which keeps exact
    /// times only if they are read).
    #[inline]
    fn identify(file: BorrowedFd<'_>, length: bool) -> Option<io::Result<((u64, u64), u64)>> {
        // `AT_STATX_DONT_SYNC`, for which rustix has no name with musl. It does not ask the server
        // of a shared folder, because the inode number stays the same.
        const DONT_SYNC: AtFlags = AtFlags::from_bits_retain(0x4000);
        let (flags, fields) = if length {
            (AtFlags::empty(), StatxFlags::INO | StatxFlags::SIZE)
        } else {
            (DONT_SYNC, StatxFlags::INO)
        };
        match statx(file, c"", AtFlags::EMPTY_PATH | flags, fields) {
            Ok(found) => {
                let device = makedev(found.stx_dev_major, found.stx_dev_minor);
                Some(Ok(((device, found.stx_ino), found.stx_size)))
            }
            // Old systems lack the call, and some containers forbid it.
            Err(Errno::NOSYS | Errno::PERM) => None,
            Err(error) => Some(Err(error.into())),
        }
    }

    fn present_path(directory: &File) -> io::Result<PathBuf> {
        procfs::present_path(directory)
    }

    fn is_in_memory(file: &File) -> bool {
        fstatfs(file).is_ok_and(|found| found.f_type as u32 == TMPFS_MAGIC)
    }

    fn superblock_id(directory: &Path, device: u64) -> Option<u64> {
        sysfs::superblock_id(directory, device)
    }

    fn network_file_system(path: &Path) -> io::Result<Option<&'static str>> {
        procfs::network_file_system(path)
    }

    /// After `mlockall` with `MCL_FUTURE`, a new mapping would be read into memory as a whole, or
    /// fail at the limit for locked memory. A mapping that grows keeps its own state (mremap(2)).
    fn map_unlocked(
        length: usize,
        map: &dyn Fn(usize) -> io::Result<MmapRaw>,
    ) -> io::Result<MmapRaw> {
        if !locks_new_mappings() {
            return map(length);
        }
        let mut mapping = map(1)?;
        mapping.unlock()?;
        // SAFETY: nothing points into the mapping yet. It gets the length that the caller would
        // have mapped.
        unsafe { mapping.remap(length, RemapOptions::new().may_move(true)) }?;
        Ok(mapping)
    }

    unsafe fn replace_mapping(mapping: &MmapRaw, mut copy: MmapMut) -> io::Result<()> {
        let from = copy.as_mut_ptr().cast();
        let to = mapping.as_mut_ptr().cast::<libc::c_void>();
        // Through the C library, `rustix::mm::mremap_fixed` passes a wrong flag.
        let flags = libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED;
        // SAFETY: both are whole mappings, and the caller guarantees that no reader sees a change.
        if unsafe { libc::mremap(from, copy.len(), mapping.len(), flags, to) } == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        // Its pages now belong to `mapping`.
        std::mem::forget(copy);
        Ok(())
    }

    fn lock_on_fault(mapping: &MmapRaw) -> io::Result<()> {
        let address = mapping.as_mut_ptr().cast();
        let on_fault = rustix::mm::MlockFlags::ONFAULT;
        // SAFETY: the range is the mapping.
        Ok(unsafe { rustix::mm::mlock_with(address, mapping.len(), on_fault) }?)
    }

    /// Kernels before 5.14 do not know this advice, which only costs time.
    fn populate(mapping: &MmapRaw, range: Range<usize>) {
        let _ = mapping.advise_range(Advice::PopulateWrite, range.start, range.len());
    }

    fn is_write_protected(mapping: &MmapRaw, index: usize) -> bool {
        page_cache::takes_write_fault(mapping, index).unwrap_or(false)
    }

    /// Before the kernel writes back a page that is mapped for writing, it must protect the page
    /// from writes. For each such page, it interrupts all processors that run this process. Without
    /// the unmapping, a writer after the range was interrupted 250 times per MiB.
    fn unmap_pages(mapping: &MmapRaw, range: Range<usize>) {
        let advice = UncheckedAdvice::DontNeed;
        // SAFETY: this is a shared mapping of a file. Its content is in the page cache, where the
        // next access finds it again (madvise(2)). The call fails for locked pages, which only
        // costs time.
        let _ = unsafe { mapping.unchecked_advise_range(advice, range.start, range.len()) };
    }

    /// The kernel takes large folios only if it reads ahead by itself, and not if it is asked to.
    fn make_folios_small(file: &File, mapping: &MmapRaw, range: Range<usize>) -> usize {
        let advise = |part: Range<usize>, advice| {
            // Without a length, the advice would apply to the rest of the file.
            let length = NonZeroU64::new(part.len() as u64);
            length.is_some() && rustix::fs::fadvise(file, part.start as u64, length, advice).is_ok()
        };
        Self::unmap_pages(mapping, range.clone());
        advise(range.clone(), rustix::fs::Advice::DontNeed);
        let first = page_cache::end_of_cached(file, range.clone()).unwrap_or(range.end);
        let is_read = (first..range.end).step_by(READ_AHEAD_BYTES).all(|start| {
            advise(start..range.end.min(start + READ_AHEAD_BYTES), rustix::fs::Advice::WillNeed)
        });
        if is_read { first } else { range.end }
    }

    fn new_memory(bytes: u64) -> io::Result<File> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let memory = File::from(memfd_create(c"cairnlog", flags)?);
        memory.set_len(bytes)?;
        fcntl_add_seals(&memory, SealFlags::SHRINK | SealFlags::GROW | SealFlags::SEAL)?;
        Ok(memory)
    }

    fn reached_mapping_limit() -> Option<usize> {
        /// An allocation or a new thread may need several mappings at once.
        const SPARE: usize = 16;
        let max = fs::read_to_string("/proc/sys/vm/max_map_count").ok()?;
        let max: usize = max.trim().parse().ok()?;
        let mut maps = File::open("/proc/self/maps").ok()?;
        // A small buffer, because there may be no memory for a large one.
        let mut buffer = [0; 4096];
        let mut used = 0;
        loop {
            match maps.read(&mut buffer).ok()? {
                0 => return (used + SPARE >= max).then_some(max),
                count => {
                    let lines = buffer.iter().take(count).filter(|byte| **byte == b'\n');
                    used += lines.count();
                }
            }
        }
    }

    fn wait_shared(word: &AtomicU32, bits: NonZeroU32, seen: u32, limit: Duration) {
        let now = clock_gettime(ClockId::Monotonic);
        let end = limit.try_into().ok().and_then(|limit| now.checked_add(limit));
        let _ = futex::wait_bitset(word, Flags::empty(), seen, end.as_ref(), bits);
    }

    fn wake_shared(word: &AtomicU32, bits: NonZeroU32) -> bool {
        futex::wake_bitset(word, Flags::empty(), ALL_THREADS, bits).is_ok_and(|woken| woken > 0)
    }

    const STEADY_CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
    const COARSE_CLOCK: Option<libc::clockid_t> = Some(libc::CLOCK_MONOTONIC_COARSE);
    const PARKS_AFTER_FORK: bool = true;

    fn boot_uuid() -> Option<String> {
        procfs::boot_uuid()
    }

    fn is_stopped(process: u32) -> bool {
        procfs::is_stopped(process)
    }

    fn open_files(process: i32) -> Option<Vec<PathBuf>> {
        let descriptors = fs::read_dir(format!("/proc/{process}/fd")).ok()?;
        Some(descriptors.flatten().map(|one| one.path()).collect())
    }

    const MAX_ADDRESS_BYTES: usize = 107;
    const SEND_FLAGS: SendFlags = SendFlags::NOSIGNAL;
    const RECEIVE_FLAGS: RecvFlags = RecvFlags::CMSG_CLOEXEC;

    fn with_short_path<T>(
        directory: &Path,
        call: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<T> {
        let opened = open_directory(directory)?;
        call(&procfs::path_of(&opened))
    }

    fn new_socket() -> io::Result<UnixStream> {
        Ok(socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?.into())
    }

    fn send_at_once(socket: &UnixStream, bytes: &[u8]) -> io::Result<usize> {
        Ok(rustix::net::send(socket, bytes, Self::SEND_FLAGS | SendFlags::DONTWAIT)?)
    }

    fn stop_reading(socket: &UnixStream) -> io::Result<()> {
        socket.shutdown(Shutdown::Read)
    }

    fn peer_process(socket: &UnixStream) -> Option<u32> {
        procfs::peer_process(socket)
    }

    fn tcp_user(from: SocketAddr, to: SocketAddr) -> io::Result<u32> {
        users::tcp_user(from, to)
    }

    fn groups_of_processes(user: u32) -> Vec<Vec<u32>> {
        users::groups_of_processes(user)
    }

    fn access_control_list(path: &Path) -> io::Result<Vec<u8>> {
        users::access_control_list(path)
    }
}

/// Whether the program has called `mlockall` with `MCL_FUTURE`. No call tells that, but the kernel
/// refuses to discard a locked page.
fn locks_new_mappings() -> bool {
    MmapMut::map_anon(1).is_ok_and(|page| {
        // SAFETY: nothing uses the content of the page.
        let discarded = unsafe { page.unchecked_advise(UncheckedAdvice::DontNeed) };
        discarded.is_err_and(|error| error.kind() == io::ErrorKind::InvalidInput)
    })
}

/// The threads that wait for a word of this process. The kernel knows them (a futex).
#[derive(Debug, Default)]
pub(in crate::sys) struct Waiters;

impl Waiters {
    pub(in crate::sys) const fn new() -> Self {
        Self
    }

    /// Waits while the word is `seen`, at most for `limit`. May return earlier.
    pub(in crate::sys) fn wait(&self, word: &AtomicU32, seen: u32, limit: Option<Duration>) {
        let limit = limit.and_then(|limit| limit.try_into().ok());
        let _ = futex::wait(word, Flags::PRIVATE, seen, limit.as_ref());
    }

    /// Wakes one thread, after the word was changed.
    pub(in crate::sys) fn wake_one(&self, word: &AtomicU32) {
        let _ = futex::wake(word, Flags::PRIVATE, 1);
    }

    pub(in crate::sys) fn wake_all(&self, word: &AtomicU32) {
        let _ = futex::wake(word, Flags::PRIVATE, ALL_THREADS);
    }
}
