//! Reports the progress of opening a store to a function of the program.

use std::ffi::c_void;
use std::sync::Weak;

use engine::RecoveryProgress;

use crate::callbacks::cairn_release_callback;

/// The phases of opening a store, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_recovery_phase {
    /// It reads and checks the records, to find the end of the log.
    Log = 0,
    /// It copies the positions of records to the queues and the key index.
    Queues = 1,
}

/// The progress of opening a store. A newer library can add fields at the end.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_recovery_progress {
    /// The size of this struct in the library, at least as large as in your header.
    pub struct_size: u32,
    /// A `cairn_recovery_phase`.
    pub phase: i32,
    /// The bytes of the log that are done in this phase.
    pub bytes_done: u64,
    /// The bytes of the log in this phase. It equals `bytes_done` in the last call of a phase, and
    /// is larger before. In the last call of `CAIRN_RECOVERY_PHASE_LOG` it can be smaller than
    /// before, because free space at the end of the log counts until then.
    pub bytes_total: u64,
}

/// Gets the progress of opening a store: at most ten times a second, and at the end of each phase.
///
/// It runs on the thread that opens the store, and opening waits for it. It must not change or free
/// the options with which the store is opened.
pub type cairn_recovery_progress_callback =
    Option<unsafe extern "C" fn(progress: *const cairn_recovery_progress, user_data: *mut c_void)>;

type ProgressFunction = unsafe extern "C" fn(*const cairn_recovery_progress, *mut c_void);

/// The function that receives the progress. Only the options own it. A store keeps a copy of its
/// options, but must not keep this function alive after it was opened.
pub(crate) struct Listener {
    pub(crate) function: ProgressFunction,
    pub(crate) release: cairn_release_callback,
    pub(crate) user_data: *mut c_void,
}

// SAFETY: the caller of `cairn_options_set_recovery_progress` guarantees that both functions may be
// called with `user_data` on any thread that uses the options.
unsafe impl Send for Listener {}
// SAFETY: the same holds here, and only one thread at a time uses the options.
unsafe impl Sync for Listener {}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Some(release) = self.release {
            // SAFETY: the caller of `cairn_options_set_recovery_progress` guaranteed that the
            // function may be called like this. The listener is not called after this.
            unsafe { release(self.user_data) };
        }
    }
}

impl Listener {
    fn tell(&self, progress: RecoveryProgress) {
        let given = cairn_recovery_progress {
            struct_size: size_of::<cairn_recovery_progress>() as u32,
            phase: progress.phase.code(),
            bytes_done: progress.bytes_done,
            bytes_total: progress.bytes_total,
        };
        // SAFETY: the caller of `cairn_options_set_recovery_progress` guaranteed that the function
        // may be called like this. Its argument lives until it returns.
        unsafe { (self.function)(&given, self.user_data) };
    }
}

/// Makes the function that the engine calls. It does nothing when the options have dropped the
/// listener.
pub(crate) fn forward(listener: Weak<Listener>) -> impl Fn(RecoveryProgress) + Send + Sync {
    move |progress| {
        if let Some(listener) = listener.upgrade() {
            listener.tell(progress);
        }
    }
}
