//! Closes stores that the program has not closed: when the interpreter exits, and when the last
//! reference to a store is dropped.

use std::cell::RefCell;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError, Weak};

use pyo3::exceptions::PyException;
use pyo3::prelude::*;

use crate::blocking;
use crate::diagnostics;
use crate::threads::{begin_exit, is_completing};

/// An open store, and the process that opened it. A child made by `fork()` has another process id,
/// so it does not close the exclusive stores of its parent.
struct Registered {
    process: u32,
    is_shared: bool,
    store: Weak<cairnlog::Store>,
    /// Those that the program polls itself.
    consumers: Vec<Weak<cairnlog::Consumer>>,
}

static OPEN_STORES: Mutex<Vec<Registered>> = Mutex::new(Vec::new());

/// The locks of this module that do not belong to a store.
type Held = (MutexGuard<'static, Vec<Registered>>, diagnostics::Held);

thread_local! {
    static HELD: RefCell<Option<Held>> = const { RefCell::new(None) };
}

/// Locks the list of stores for a thread that is attached to the interpreter. A thread that forks
/// has this lock, and can need the interpreter before it releases it.
fn lock_stores(py: Python<'_>) -> MutexGuard<'static, Vec<Registered>> {
    loop {
        match OPEN_STORES.try_lock() {
            Ok(stores) => return stores,
            Err(TryLockError::Poisoned(poisoned)) => return poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => py.detach(|| drop(OPEN_STORES.lock())),
        }
    }
}

/// Takes the locks of this module before a `fork()`. Otherwise another thread could hold one of
/// them in the child, where that thread does not exist.
#[pyfunction]
pub(crate) fn hold_locks(py: Python<'_>) {
    let stores = lock_stores(py);
    HELD.set(Some((stores, diagnostics::hold())));
}

/// Releases these locks after a `fork()`, in the parent.
#[pyfunction]
pub(crate) fn release_locks() {
    HELD.set(None);
}

/// Releases these locks after a `fork()`, in the child.
#[pyfunction]
pub(crate) fn begin_child() {
    let Some((stores, diagnostics)) = HELD.take() else { return };
    let shared = stores.iter().filter(|known| known.is_shared);
    let mut shared = shared.filter_map(|known| known.store.upgrade());
    // Dropping the last reference here would wait for threads that do not exist in this process.
    diagnostics.begin_child(shared.any(|store| !std::mem::ManuallyDrop::new(store).is_closed()));
}

/// Whether this thread has run the hooks of Python for a fork that is not finished yet.
pub(crate) fn is_in_fork() -> bool {
    HELD.with_borrow(Option::is_some)
}

/// Lets this process call `_uwsgi.before_fork` before each fork that runs no hooks of Python.
#[pyfunction]
pub(crate) fn watch_forks() -> PyResult<()> {
    static WATCHED_PROCESS: AtomicU32 = AtomicU32::new(0);

    extern "C" fn before_fork() {
        if WATCHED_PROCESS.load(Ordering::Relaxed) != std::process::id() || is_in_fork() {
            return;
        }
        Python::try_attach(|py| {
            let module = py.import("cairnlog._uwsgi");
            if let Err(error) = module.and_then(|module| module.call_method0("before_fork")) {
                error.write_unraisable(py, None);
            }
        });
    }

    WATCHED_PROCESS.store(std::process::id(), Ordering::Relaxed);
    Ok(cairnlog::bindings::Origin::call_before_forks(before_fork)?)
}

/// The stores that the program has not dropped. Some can be closed.
pub(crate) fn all_stores(py: Python<'_>) -> Vec<Arc<cairnlog::Store>> {
    lock_stores(py).iter().filter_map(|known| known.store.upgrade()).collect()
}

/// Closes each idle shared store until its next call. No other thread may use one meanwhile.
#[pyfunction]
pub(crate) fn suspend_all(py: Python<'_>) {
    let stores = all_stores(py);
    blocking::run_to_end(py, || {
        for error in stores.into_iter().filter_map(|store| store.suspend().err()) {
            tracing::error!(%error, "closing a store before a fork failed");
        }
    });
}

/// Remembers an open store, so that the exit can close it.
pub(crate) fn register(store: &Arc<cairnlog::Store>, is_shared: bool) {
    let mut stores = OPEN_STORES.lock().unwrap_or_else(PoisonError::into_inner);
    stores.retain(|known| known.store.strong_count() > 0);
    stores.push(Registered {
        process: std::process::id(),
        is_shared,
        store: Arc::downgrade(store),
        consumers: Vec::new(),
    });
}

/// Remembers a consumer for [`abandon_consumers`].
pub(crate) fn register_consumer(
    py: Python<'_>,
    store: &cairnlog::Store,
    consumer: &Arc<cairnlog::Consumer>,
) {
    let mut stores = lock_stores(py);
    if let Some(known) = stores.iter_mut().find(|known| std::ptr::eq(known.store.as_ptr(), store)) {
        known.consumers.retain(|consumer| consumer.strong_count() > 0);
        known.consumers.push(Arc::downgrade(consumer));
    }
}

/// Counts a crash for the unacknowledged jobs of a store, or of all stores, because an exception
/// closes it.
pub(crate) fn abandon_consumers(py: Python<'_>, store: Option<&cairnlog::Store>) {
    let stores = lock_stores(py);
    let is_it = |known: &&Registered| store.is_none_or(|it| std::ptr::eq(known.store.as_ptr(), it));
    let consumers: Vec<_> =
        stores.iter().filter(is_it).flat_map(|it| it.consumers.clone()).collect();
    drop(stores);
    blocking::run_to_end(py, || {
        consumers.iter().filter_map(Weak::upgrade).for_each(|consumer| consumer.abandon());
    });
}

/// Closes every open store of this process. The package calls it at exit, while Python still runs,
/// so that no thread of a store outlives the interpreter.
#[pyfunction]
pub(crate) fn close_all(py: Python<'_>) {
    let uncaught = py.import("sys").and_then(|sys| sys.getattr("last_exc"));
    if uncaught.is_ok_and(|exception| exception.is_instance_of::<PyException>()) {
        abandon_consumers(py, None);
    }
    blocking::run_to_end(py, || {
        let _closing = begin_exit();
        let stores = {
            let mut stores = OPEN_STORES.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::take(&mut *stores)
        };
        for known in
            stores.iter().filter(|known| known.is_shared || known.process == std::process::id())
        {
            if let Some(store) = known.store.upgrade() {
                close_and_log(&store);
            }
        }
    });
}

/// Closes a store after Python has dropped the last reference to it. Releases the interpreter's
/// lock, because the completion thread may need it to finish.
pub(crate) fn close_dropped(store: Arc<cairnlog::Store>) {
    if store.is_closed() {
        return;
    }
    if is_completing() {
        // The completion thread would wait for itself, so another thread closes the store.
        let handed = Arc::clone(&store);
        let spawned = std::thread::Builder::new()
            .name("cairnlog-close".to_owned())
            .spawn(move || close_and_log(&handed));
        if let Err(error) = spawned {
            tracing::error!(%error, "cannot start the thread that closes a dropped store");
        }
        return;
    }
    let closed = Python::try_attach(|py| blocking::run_to_end(py, || close_and_log(&store)));
    if closed.is_none() {
        close_and_log(&store);
    }
}

fn close_and_log(store: &Arc<cairnlog::Store>) {
    match store.close() {
        Ok(()) => {}
        // The store's threads belong to the parent process, so the store is never dropped here.
        Err(error) if error.status() == cairnlog::Status::Forked => {
            std::mem::forget(Arc::clone(store));
        }
        Err(error) => {
            tracing::error!(path = %store.path().display(), %error, "closing the store failed");
        }
    }
}
