//! Keeps `fork` out of work that takes locks which the child may need.
#![allow(unsafe_code, reason = "fork handlers are C calls")]

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Whether a thread forks, or does such work.
static IS_TAKEN: AtomicBool = AtomicBool::new(false);

fn try_take() -> bool {
    !IS_TAKEN.swap(true, Ordering::Acquire)
}

extern "C" fn take() {
    while !try_take() {
        std::thread::sleep(Duration::from_micros(100));
    }
}

extern "C" fn release() {
    IS_TAKEN.store(false, Ordering::Release);
}

/// While this exists, `fork` waits. So its holder must not call the program, also not to log.
#[derive(Debug)]
pub(crate) struct NoFork(());

impl NoFork {
    /// Installs the handlers. Returns false if there is no memory for them.
    pub(crate) fn install() -> bool {
        static IS_INSTALLED: OnceLock<bool> = OnceLock::new();
        // SAFETY: the handlers are safe functions, and that of the child only stores to an atomic.
        let install = || unsafe { libc::pthread_atfork(Some(take), Some(release), Some(release)) };
        *IS_INSTALLED.get_or_init(|| install() == 0)
    }

    /// `None` while another thread forks.
    pub(crate) fn begin() -> Option<Self> {
        try_take().then(|| Self(()))
    }
}

impl Drop for NoFork {
    fn drop(&mut self) {
        release();
    }
}
