//! Shared stores whose leader and clients are in one process.

mod busy;
mod lost_answers;
mod settings;
mod versions;

use std::path::Path;

use super::backend::Shared;
use crate::engine::Engine;
use crate::tests::eventually;
use crate::{Store, StoreOptions};

impl Shared {
    /// Waits until this process has taken over, and returns its engine.
    pub(crate) fn wait_until_leading(&self) -> &Engine {
        eventually("this process leads", || self.election().service().is_some());
        self.election().service().unwrap().engine()
    }

    pub(crate) fn hold_back_election(&self) -> impl Sized {
        self.election().hold_back()
    }
}

fn options() -> StoreOptions {
    StoreOptions::default().with(|it| {
        it.shared = true;
        it.segment_size_bytes = 1 << 20;
    })
}

/// With these options, an append does not time out on a slow machine.
fn patient_options() -> StoreOptions {
    options().with(|it| {
        it.sync_flush_timeout_ms = 60_000;
        it.page_cache_busy_timeout_ms = 60_000;
    })
}

/// Opens a store with some options by name.
fn open(path: &Path, named: &[(&str, &str)]) -> Store {
    let mut options = patient_options();
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    Store::open(path, &options).unwrap()
}
