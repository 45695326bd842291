//! Finds out which pages of a file Linux has cached, and which it has written back.
//!
//! `mincore` and `cachestat` would tell that, but systemd's usual filter kills a process that calls
//! them. So this accesses single pages through a mapping, and counts the page faults of its thread.
//! The kernel calls a fault *major* if its page was not cached.
#![allow(unsafe_code, reason = "the kernel reads the mapping, and fills a struct")]

use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use memmap2::{Advice, MmapOptions, MmapRaw};

use super::{Kernel, Os, Waiters};

/// One page is read in each piece of this size. Smaller folios cost a sync too little to matter.
/// It is a multiple of the page size on every machine.
const PIECE_BYTES: usize = 64 << 10;

/// The end of the last piece of a range that begins with a cached page, or the range's start if
/// none does. The range begins at a page. Afterwards, the later pieces begin with a small folio.
///
/// A sandbox that counts no page faults seems to have all pages cached.
pub(super) fn end_of_cached(file: &File, range: Range<usize>) -> io::Result<usize> {
    let mapping = Os::map_unlocked(range.len(), &|length| {
        MmapOptions::new().offset(range.start as u64).len(length).map_raw_read_only(file)
    })?;
    // Otherwise a fault would read ahead, in large folios.
    mapping.advise(Advice::Random)?;
    let mut faults = thread_usage()?.ru_majflt;
    for index in (0..mapping.len()).step_by(PIECE_BYTES).rev() {
        read_page(&mapping, index);
        let before = std::mem::replace(&mut faults, thread_usage()?.ru_majflt);
        if faults == before {
            return Ok(range.end.min(range.start + index + PIECE_BYTES));
        }
    }
    Ok(range.start)
}

/// Takes the fault that a write to a page would take, and returns whether there was one.
pub(super) fn takes_write_fault(mapping: &MmapRaw, index: usize) -> io::Result<bool> {
    let faults = || thread_usage().map(|usage| usage.ru_minflt + usage.ru_majflt);
    let before = faults()?;
    mapping.advise_range(Advice::PopulateWrite, index, 1)?;
    Ok(faults()? != before)
}

/// Lets the kernel read the word at the beginning of a page, by waiting no time for it. If the page
/// cannot be read, that call fails, whereas a load would raise SIGBUS.
fn read_page(mapping: &MmapRaw, index: usize) {
    let address = mapping.as_mut_ptr().wrapping_add(index);
    // SAFETY: the address begins a page of the mapping, which outlives the reference. Only the
    // kernel accesses the word, and it only reads.
    let word = unsafe { AtomicU32::from_ptr(address.cast()) };
    Waiters.wait(word, u32::MAX, Some(Duration::ZERO));
}

/// The counters of this thread.
fn thread_usage() -> io::Result<libc::rusage> {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: the call writes only to the struct.
    if unsafe { libc::getrusage(libc::RUSAGE_THREAD, usage.as_mut_ptr()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the struct has only numbers, and was zeroed.
    Ok(unsafe { usage.assume_init() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// A file of holes beside this program. The usual temporary directory may be in memory, where
    /// no fault is major.
    fn file_on_disk() -> File {
        let program = std::env::current_exe().unwrap();
        let file = tempfile::tempfile_in(program.parent().unwrap()).unwrap();
        file.set_len(16 * MIB as u64).unwrap();
        file
    }

    #[test]
    fn the_last_cached_piece_is_found() {
        let file = file_on_disk();
        let mapping = MmapRaw::map_raw(&file).unwrap();
        mapping.advise(Advice::Random).unwrap();
        let mapped = 5 * MIB;
        read_page(&mapping, mapped);
        let found = end_of_cached(&file, 4 * MIB..8 * MIB).unwrap();
        // Nothing is known about a file in memory.
        let expected = if Os::is_in_memory(&file) { 8 * MIB } else { mapped + PIECE_BYTES };
        assert_eq!(found, expected);
    }

    #[test]
    fn a_page_that_was_written_back_takes_a_fault_again() {
        let file = file_on_disk();
        let mapping = MmapRaw::map_raw(&file).unwrap();
        let takes_fault = || takes_write_fault(&mapping, MIB).unwrap();
        assert!(takes_fault());
        // The thread can take other faults, and the kernel can write the page back by itself.
        assert!((0..1000).any(|_| !takes_fault()));
        file.sync_data().unwrap();
        assert!(takes_fault() || Os::is_in_memory(&file));
    }

    #[test]
    fn a_file_that_was_shortened_raises_no_signal() {
        let file = file_on_disk();
        file.set_len(0).unwrap();
        assert_eq!(end_of_cached(&file, 0..2 * MIB).unwrap(), 2 * MIB);
    }
}
