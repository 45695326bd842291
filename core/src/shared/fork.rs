//! A shared store that stays usable in a child made by `fork`.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::backend::{Shared, Sharing};
use super::settings::{Opener, OwnOptions, warn_of_inherited_retention};
use crate::backend::Backend;
use crate::opening::Environment;
use crate::options::{Settings, StoreOptions};
use crate::runtime::error::{OrFail, Result};
use crate::runtime::paths;
use crate::sys::HeldDirectory;

/// A shared store as a process has opened it, and as its child has.
pub(crate) struct SharedHandle {
    shared: Arc<Shared>,
    child: OnceLock<Box<Self>>,
}

impl SharedHandle {
    pub(crate) fn open(
        path: &Path,
        options: &StoreOptions,
        opener: Opener,
        environment: Environment,
    ) -> Result<Sharing<Self>> {
        options.validate()?;
        let directory = HeldDirectory::new(paths::absolute(path)?);
        let own = OwnOptions::of_sharer(directory.name(), options, opener)?;
        let shared = Shared::open(directory, own, environment)?;
        if let (Ok(shared), Opener::Program) = (&shared, opener) {
            let path = shared.readable().path();
            let used = shared.options_at_opening();
            warn_of_inherited_retention(path, options, used);
        }
        Ok(shared.map(|shared| Self { shared, child: OnceLock::new() }))
    }

    /// The store as this process has it open. A child opens it at its first call, unless it was
    /// closed. If that fails, the call fails with [`Status::Forked`](crate::Status::Forked).
    #[inline]
    pub(crate) fn of_this_process(&self) -> &Shared {
        if self.shared.is_of_parent() || is_suspended(&self.shared) {
            self.reopened()
        } else {
            &self.shared
        }
    }

    #[cold]
    fn reopened(&self) -> &Shared {
        if self.child.get().is_none() && !self.is_closed() {
            match self.open_again().map(|child| self.child.set(Box::new(child))) {
                Ok(Ok(())) => {}
                // Another thread was quicker.
                Ok(Err(second)) => drop(second.shared.close(Duration::ZERO)),
                Err(error) => tracing::error!(%error, "a forked child cannot open a store again"),
            }
        }
        self.child.get().map_or(&self.shared, |child| child.of_this_process())
    }

    fn open_again(&self) -> Result<Self> {
        let election = self.shared.election();
        let directory = election.directory();
        let directory = directory.for_child().or_fail("cannot open", directory.name())?;
        // The settings may have changed since the parent named them.
        let own = OwnOptions::new(election.options(), Settings::new());
        let shared = Shared::open(directory, own, election.environment.renewed())??;
        Ok(Self { shared, child: OnceLock::new() })
    }

    /// See [`Store::suspend`](crate::Store::suspend).
    pub(crate) fn suspend(&self) -> Result<()> {
        let shared = self.last_opened();
        if !shared.is_idle() {
            return Ok(());
        }
        let closed = shared.close(Duration::ZERO);
        shared.is_suspended.store(true, Ordering::Release);
        closed
    }

    /// Whether the program has closed the store.
    pub(crate) fn is_closed(&self) -> bool {
        let shared = self.last_opened();
        shared.readable().is_closed() && !is_suspended(shared)
    }

    /// Like [`SharedHandle::of_this_process`], but does not open the store in a child.
    pub(crate) fn last_opened(&self) -> &Shared {
        self.child.get().map_or(&self.shared, |child| child.last_opened())
    }
}

#[inline]
fn is_suspended(shared: &Shared) -> bool {
    shared.is_suspended.load(Ordering::Acquire)
}

impl Drop for SharedHandle {
    fn drop(&mut self) {
        // The threads are in the parent, so this process cannot stop them.
        if self.shared.is_of_parent() {
            std::mem::forget(Arc::clone(&self.shared));
        }
    }
}
