//! How a relay in the background ends. The bindings have only its thread or its task.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::store::Store;

/// The stop of one relay in the background.
///
/// The relay makes a pass with [`Relay::until`](crate::Relay::until) as long as
/// [`RelayStop::begin_pass`] allows it. The pass that begins after a request is the last one.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct RelayStop(Arc<State>);

#[derive(Debug)]
struct State {
    sends_for: Duration,
    ends_after: Duration,
    requested_at: OnceLock<Instant>,
    is_in_last_pass: AtomicBool,
    is_abandoned: AtomicBool,
}

impl RelayStop {
    /// For how long a relay usually sends further rows after the request.
    pub const SENDING: Duration = Duration::from_secs(5);
    /// For how long it then usually waits for a cluster. A broker syncs every 10 seconds. Without
    /// this wait, the next relay would append the jobs again.
    pub const SYNCING: Duration = Duration::from_secs(25);

    /// `syncing` counts only if the store with this path is a cluster.
    #[must_use]
    pub fn new(store: &Path, sending: Duration, syncing: Duration) -> Self {
        let syncing = if Store::is_cluster(store) { syncing } else { Duration::ZERO };
        Self(Arc::new(State {
            sends_for: sending,
            ends_after: sending.saturating_add(syncing),
            requested_at: OnceLock::new(),
            is_in_last_pass: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
        }))
    }

    /// Asks for a last pass. Wake the relay, and wait for it for at most the returned time.
    #[must_use]
    pub fn request(&self) -> Duration {
        self.0.ends_after.saturating_sub(self.0.requested_at.get_or_init(Instant::now).elapsed())
    }

    /// Ends the relay before its next statement.
    pub fn abandon(&self) {
        self.0.is_abandoned.store(true, Ordering::SeqCst);
    }

    /// If so, the relay must not pause.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.0.requested_at.get().is_some()
    }

    /// Whether the relay may run no further statement.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.0.is_abandoned.load(Ordering::SeqCst) || self.has_passed(self.0.ends_after)
    }

    /// Returns false if the relay must end. A pass counts even if it gets no connection.
    #[must_use]
    pub fn begin_pass(&self) -> bool {
        !self.is_over() && !self.0.is_in_last_pass.swap(self.is_requested(), Ordering::SeqCst)
    }

    pub(super) fn is_in_last_pass(&self) -> bool {
        self.0.is_in_last_pass.load(Ordering::SeqCst)
    }

    pub(super) fn has_ended_sending(&self) -> bool {
        self.has_passed(self.0.sends_for)
    }

    fn has_passed(&self, time: Duration) -> bool {
        self.0.requested_at.get().is_some_and(|at| at.elapsed() >= time)
    }
}
