//! Starts threads. If the system has none, the command fails. `thread::spawn` would panic.

use std::thread::{Builder, JoinHandle, Scope, ScopedJoinHandle};

use crate::failure::Failure;

pub(crate) fn start<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, Failure> {
    Builder::new().spawn(work).map_err(|error| Failure::no_thread(&error))
}

/// Starts a thread that ends before its scope.
pub(crate) fn start_in<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: impl FnOnce() -> T + Send + 'scope,
) -> Result<ScopedJoinHandle<'scope, T>, Failure> {
    Builder::new().spawn_scoped(scope, work).map_err(|error| Failure::no_thread(&error))
}
