//! Turns a missing page of a mapping into an error instead of a signal that ends the process.
//!
//! If another program shortens a file, or its device fails, the first access to a missing page
//! through a mapping raises SIGBUS. By default, this ends the process. If the page belongs to one
//! of our mappings, the handler in this module puts a page of zeros in its place and records the
//! loss for that mapping. After each access, the code that used the mapping checks this record
//! (`Guard::lost`) and discards what it read or wrote. Every other SIGBUS goes to the handler
//! that was installed before.
//!
//! The handler runs on any thread, between any two instructions. So it takes no lock, allocates no
//! memory, and calls nothing but `mmap`. It finds the mappings in blocks of slots that are never
//! freed. Each slot has a version, as in a sequence lock, so that the handler never sees half of
//! one mapping and half of another.
//!
//! The page in whose middle a shortened file ends is not missing: its rest reads as zeros, which
//! only the CRC of a record shows.
#![allow(unsafe_code, reason = "signal handlers and mapping over a page are C calls")]

use std::io;
use std::ops::Range;
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicUsize, Ordering, compiler_fence};
use std::sync::{Once, OnceLock};

use libc::{c_int, c_void, siginfo_t};

use super::process::ProcessLocal;
use crate::sys::Access;
use crate::sys::slot::Slot;
use crate::sys::sync::Mutex;

const SLOTS_PER_BLOCK: usize = 64;

/// A slot without a mapping. Same as the default, but also usable in constants.
const fn free_slot() -> Slot {
    Slot {
        version: AtomicUsize::new(0),
        start: AtomicUsize::new(0),
        end: AtomicUsize::new(0),
        writeable: AtomicBool::new(false),
        lost_from: AtomicUsize::new(0),
        lost_to: AtomicUsize::new(0),
    }
}

#[derive(Debug)]
struct Block {
    slots: [Slot; SLOTS_PER_BLOCK],
    next: AtomicPtr<Block>,
}

impl Block {
    const fn free() -> Self {
        Self {
            slots: [const { free_slot() }; SLOTS_PER_BLOCK],
            next: AtomicPtr::new(ptr::null_mut()),
        }
    }

    fn next(&self) -> Option<&'static Block> {
        // SAFETY: the pointer is null, or points to a block that is never freed.
        unsafe { self.next.load(Ordering::Acquire).as_ref() }
    }
}

static FIRST_BLOCK: Block = Block::free();
static FIRST_BLOCK_IS_USED: AtomicBool = AtomicBool::new(false);
/// Slots without a mapping. A forked child does not use those of its parent.
static FREE_SLOTS: ProcessLocal<Mutex<Vec<&'static Slot>>> = ProcessLocal::new();
static PAGE_BYTES: AtomicUsize = AtomicUsize::new(0);
/// The handler for signals that do not come from our mappings.
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();

fn take_slot() -> &'static Slot {
    let mut free = FREE_SLOTS.get().lock();
    if !FIRST_BLOCK_IS_USED.swap(true, Ordering::Relaxed) {
        free.extend(&FIRST_BLOCK.slots);
    }
    if let Some(slot) = free.pop() {
        return slot;
    }
    let block: &'static Block = Box::leak(Box::new(Block::free()));
    // Inserts the new block after the first one. The order of blocks does not matter.
    block.next.store(FIRST_BLOCK.next.load(Ordering::Relaxed), Ordering::Relaxed);
    FIRST_BLOCK.next.store(ptr::from_ref(block).cast_mut(), Ordering::Release);
    let [first, others @ ..] = &block.slots;
    free.extend(others);
    first
}

/// Watches one mapping. Must be dropped before the mapping is removed.
#[derive(Debug)]
pub(in crate::sys) struct Guard {
    slot: &'static Slot,
    start: usize,
}

impl Guard {
    /// Starts to watch `length` bytes of a mapping.
    pub(in crate::sys) fn new(base: NonNull<u8>, length: usize, access: Access) -> Self {
        let slot = take_slot();
        let start = base.addr().get();
        slot.set(start..start.saturating_add(length), access == Access::Write);
        Self { slot, start }
    }

    /// Whether some bytes of a range were lost. Lost bytes read as zeros, and writes to them have
    /// no effect. Call this after an access, not before.
    #[inline(always)]
    pub(in crate::sys) fn lost(&self, range: Range<usize>) -> bool {
        // Keeps the check after the access. The fault may happen on this thread or on another one.
        // In both cases, the handler records the loss before it maps the page of zeros.
        compiler_fence(Ordering::SeqCst);
        self.slot.lost(self.start, range)
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.slot.set(0..0, false);
        FREE_SLOTS.get().lock().push(self.slot);
    }
}

/// Installs the handler if `wanted` is true, once per process. If that fails, the process continues
/// without it.
pub fn install_if(wanted: bool) {
    static ONCE: Once = Once::new();
    if !wanted {
        return;
    }
    ONCE.call_once(|| {
        if let Err(error) = try_install() {
            tracing::warn!(%error, "no handler for SIGBUS: shortened files end the process");
        }
    });
}

fn try_install() -> io::Result<()> {
    // Uses `sysconf`, because the kernel's auxiliary vector cannot be read under valgrind.
    // SAFETY: the call takes a number and returns one.
    let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
    let page_bytes = usize::try_from(page_bytes).map_err(|_| io::Error::last_os_error())?;
    PAGE_BYTES.store(page_bytes, Ordering::Relaxed);
    stay_loaded();
    // SAFETY: sigaction is a C struct of integers and pointers, for which zero is a valid value.
    let mut previous: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: with a null action, the call only reads the current one. `previous` is writable.
    let asked = unsafe { libc::sigaction(libc::SIGBUS, ptr::null(), &raw mut previous) };
    if asked != 0 {
        return Err(io::Error::last_os_error());
    }
    // Stored first, because the handler may run as soon as it is installed.
    let _ = PREVIOUS.set(previous);
    let handler: extern "C" fn(c_int, *mut siginfo_t, *mut c_void) = on_bus_error;
    let mut action = previous;
    action.sa_sigaction = handler as libc::sighandler_t;
    // `SA_ONSTACK`, because some programs give their threads small stacks and a separate one for
    // signals. `SA_RESTART` as in the previous handler, which decides whether interrupted system
    // calls continue.
    action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | previous.sa_flags & libc::SA_RESTART;
    // SAFETY: `action` is complete, and its handler may run at any time.
    let set = unsafe { libc::sigaction(libc::SIGBUS, &raw const action, ptr::null_mut()) };
    if set != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

/// Keeps the library that contains the handler from being unloaded. A JVM unloads the libraries of
/// a class loader that is gone. A program that contains the handler itself is never unloaded.
fn stay_loaded() {
    // SAFETY: Dl_info is a C struct of pointers, for which zero is a valid value.
    let mut found: libc::Dl_info = unsafe { std::mem::zeroed() };
    let here = ptr::from_ref(&FIRST_BLOCK).cast::<c_void>();
    // SAFETY: the call accepts any address, and `found` is writable.
    let known = unsafe { libc::dladdr(here, &raw mut found) };
    if known != 0 && !found.dli_fname.is_null() {
        let flags = libc::RTLD_NOW | libc::RTLD_NOLOAD | libc::RTLD_NODELETE;
        // SAFETY: the name is a string that belongs to the loader. The flags load no new library.
        let _ = unsafe { libc::dlopen(found.dli_fname, flags) };
    }
}

extern "C" fn on_bus_error(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the system passes a valid pointer to the signal's information.
    let known = unsafe { &*info };
    // The codes of faults are small. Those of senders are below 1 or, on macOS, above 0x10000.
    let sent = !(1..=0x1_0000).contains(&known.si_code);
    // SAFETY: if no process sent the signal, this is the address of the failed access. Otherwise it
    // is not used.
    let address = unsafe { known.si_addr() }.addr();
    if sent || !replace_page(address) {
        pass_on(signal, sent, info, context);
    }
}

/// Puts a page of zeros in the place of a missing page. Returns false if the address is not in one
/// of our mappings.
fn replace_page(address: usize) -> bool {
    let mut block = Some(&FIRST_BLOCK);
    while let Some(known) = block {
        for slot in &known.slots {
            if let Some(access) = slot.holds(address) {
                return replace_page_of(slot, access, address);
            }
        }
        block = known.next();
    }
    false
}

fn replace_page_of(slot: &Slot, access: Access, address: usize) -> bool {
    let page_bytes = PAGE_BYTES.load(Ordering::Relaxed);
    let page = address & !page_bytes.wrapping_sub(1);
    slot.lose(page..page.saturating_add(page_bytes));
    // The file's page is missing, so no data is replaced.
    map_zeros(page, page_bytes, access)
}

/// Maps zeroed private memory over a part of one of our mappings.
pub(in crate::sys) fn map_zeros(start: usize, length: usize, access: Access) -> bool {
    let protection = match access {
        Access::Read => libc::PROT_READ,
        Access::Write | Access::WriteShared => libc::PROT_READ | libc::PROT_WRITE,
    };
    let flags = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let target = ptr::without_provenance_mut::<c_void>(start);
    // SAFETY: the range begins in one of our mappings, which consist of whole pages. The mapping
    // cannot be removed while a thread uses it.
    let mapped = unsafe { libc::mmap(target, length, protection, flags, -1, 0) };
    mapped != libc::MAP_FAILED
}

/// Does what would happen without our handler.
fn pass_on(signal: c_int, sent: bool, info: *mut siginfo_t, context: *mut c_void) {
    let handler = PREVIOUS.get().map_or(libc::SIG_DFL, |previous| previous.sa_sigaction);
    match (handler, PREVIOUS.get()) {
        // Like the system, ignores only a signal that was sent, and not a failed access.
        (libc::SIG_IGN, _) if sent => {}
        (libc::SIG_DFL | libc::SIG_IGN, _) | (_, None) => end_process(signal, sent),
        (handler, Some(previous)) => {
            // SAFETY: a signal set is a C struct of integers, for which zero is a valid value.
            let mut mask: libc::sigset_t = unsafe { std::mem::zeroed() };
            // SAFETY: both sets are initialised.
            unsafe {
                libc::pthread_sigmask(libc::SIG_BLOCK, &raw const previous.sa_mask, &raw mut mask)
            };
            if previous.sa_flags & libc::SA_SIGINFO != 0 {
                type Told = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);
                // SAFETY: the flag says that the handler has this type.
                let handler = unsafe { std::mem::transmute::<libc::sighandler_t, Told>(handler) };
                handler(signal, info, context);
            } else {
                type UnreportedFacts = extern "C" fn(c_int);
                // SAFETY: without the flag, the handler has this type.
                let handler =
                    unsafe { std::mem::transmute::<libc::sighandler_t, UnreportedFacts>(handler) };
                handler(signal);
            }
            // SAFETY: the set was filled in above.
            unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const mask, ptr::null_mut()) };
        }
    }
}

/// Lets the signal end the process. A failed access is repeated when the handler returns, and
/// raises the signal again. A signal that was sent is raised again here.
fn end_process(signal: c_int, sent: bool) {
    // SAFETY: the default action may be set at any time.
    unsafe { libc::signal(signal, libc::SIG_DFL) };
    if sent {
        // SAFETY: the signal is blocked here, and arrives after the handler has returned.
        unsafe { libc::raise(signal) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn base(address: usize) -> NonNull<u8> {
        NonNull::new(ptr::without_provenance_mut(address)).unwrap()
    }

    fn known(address: usize) -> bool {
        let mut block = Some(&FIRST_BLOCK);
        while let Some(blocks) = block {
            if blocks.slots.iter().any(|slot| slot.holds(address).is_some()) {
                return true;
            }
            block = blocks.next();
        }
        false
    }

    #[test]
    fn mappings_are_found_while_they_are_watched() {
        // No mapping of another test has these addresses.
        let first = usize::MAX / 2 + 1;
        let guards: Vec<_> = (0..3 * SLOTS_PER_BLOCK)
            .map(|number| Guard::new(base(first + number * 100), 50, Access::Read))
            .collect();
        for number in 0..guards.len() {
            assert!(known(first + number * 100) && known(first + number * 100 + 49));
            assert!(!known(first + number * 100 + 50));
        }
        drop(guards);
        assert!(!known(first));
        let again = Guard::new(base(first), 50, Access::Write);
        assert_eq!(again.slot.holds(first + 1), Some(Access::Write));
        assert!(FREE_SLOTS.get().lock().len() >= 2 * SLOTS_PER_BLOCK);
    }

    #[test]
    fn what_was_lost_is_told_by_range() {
        let first = usize::MAX / 4 * 3;
        let guard = Guard::new(base(first), 1000, Access::Read);
        assert!(!guard.lost(0..1000));
        guard.slot.lose(first + 400..first + 500);
        assert!(guard.lost(0..1000) && guard.lost(499..600) && guard.lost(0..401));
        assert!(!guard.lost(500..600) && !guard.lost(0..400));
    }
}
