//! The leader's engine, as all processes of the store use it, including the leader itself.
//!
//! `calls.rs` lists the calls. Each goes to one of the parts that the methods of [`Service`]
//! return, or to one in `log_calls.rs` or `job_calls.rs`.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use super::configuration::Configuration;
use super::members::ClientMembers;
use super::offers::Pause;
use crate::engine::Engine;
use crate::runtime::error::Result;
use crate::runtime::service::Signal;
use crate::shared::transport::GathererWaker;
use crate::sys::sync::Mutex;
use crate::types::offset::AppendResult;

/// The appends of the leader's own process, as the gatherer knows them.
#[derive(Debug, Default)]
pub(super) struct OwnAppends {
    pub(super) gatherer: OnceLock<GathererWaker>,
    /// Whether clients wait for syncs at present, and this process does so, too.
    pub(super) are_gathered: AtomicBool,
    /// The last one that waits for the gatherer.
    pub(super) last: Mutex<Option<AppendResult>>,
}

#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) engine: Arc<Engine>,
    pub(crate) configuration: Configuration,
    members: ClientMembers,
    pub(super) own_appends: OwnAppends,
    has_resigned: AtomicBool,
    /// Wakes the thread that makes the leader resign.
    keepalive: Arc<Signal>,
}

/// The engine, while no job is prefetched.
#[derive(Debug)]
pub(crate) struct WithoutOffers<'s> {
    engine: &'s Engine,
    _pause: Pause<'s>,
}

impl Deref for WithoutOffers<'_> {
    type Target = Engine;

    fn deref(&self) -> &Engine {
        self.engine
    }
}

impl Service {
    /// `session` is that of this process.
    pub(super) fn new(
        engine: Engine,
        configuration: Configuration,
        session: u64,
        keepalive: Arc<Signal>,
    ) -> Self {
        let engine = Arc::new(engine);
        Self {
            members: ClientMembers::new(&engine, session),
            engine,
            configuration,
            own_appends: OwnAppends::default(),
            has_resigned: AtomicBool::new(false),
            keepalive,
        }
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The engine, when it knows which jobs are running. After a failover, it does so only when the
    /// consumers have joined again.
    pub(crate) fn settled(&self) -> WithoutOffers<'_> {
        self.members.wait_for_others(None, || false);
        self.without_offers()
    }

    /// For a call that reads or changes which jobs are ready.
    pub(crate) fn without_offers(&self) -> WithoutOffers<'_> {
        WithoutOffers { engine: &self.engine, _pause: self.members.offers.pause() }
    }

    pub(crate) fn members(&self) -> &ClientMembers {
        &self.members
    }

    pub(crate) fn has_resigned(&self) -> bool {
        self.has_resigned.load(Ordering::SeqCst)
    }

    pub(super) fn resign(&self) {
        self.has_resigned.store(true, Ordering::SeqCst);
    }

    /// Whether the store needs another engine: for new settings, or to find out what is on the disk
    /// after a failed write.
    pub(crate) fn must_resign(&self) -> bool {
        self.configuration.is_outdated() || self.engine.writer.fence.cause().is_some()
    }

    /// Fails after a failed write. A client then gets no answer, and asks the next leader.
    pub(super) fn check_writes(&self) -> Result<()> {
        self.engine.writer.fence.check().inspect_err(|_| self.keepalive.wakeup())
    }
}
