//! The consumers that this process has in the groups of a shared store.
//!
//! While another process writes to the store, one connection to it stays open. When it ends, the
//! consumers join again with the next writer at once, before it hands out their messages.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::office::Election;
use crate::files::lock::mark_consumer;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};
use crate::sharing::{Frame, Link};
use crate::sys::FileLock;
use crate::types::status::Status;

/// The pause after consumers could not join again.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);
/// While this process writes to the store, how often it looks whether it still does.
const LOOK_FOR_WRITER: Duration = Duration::from_secs(1);
/// How often a store that is closed looks whether its listeners are done.
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// A consumer, as the connection to the writer needs it.
pub(in crate::store) trait CrewMember: std::fmt::Debug + Send + Sync {
    /// Joins the group with the present writer, unless that is done.
    fn join_next_writer(&self) -> Result<()>;
    /// Ends a poll that waits. Unless the store is being closed, the caller polls again.
    fn interrupt(&self);
    /// Whether a listener works on a message on another thread than this one.
    fn is_busy(&self) -> bool;
    /// Returns when the writer knows which messages are done.
    fn tell_done(&self) -> Result<()>;
}

#[derive(Debug)]
pub(in crate::store) struct ClientConsumers {
    watch: Arc<Watch>,
    thread: OnDemandThread,
    is_ending: AtomicBool,
}

/// A consumer, and the lock by which the next writer knows that it will join.
type Listed = (Weak<dyn CrewMember>, Option<FileLock>);

#[derive(Debug)]
struct Watch {
    office: Arc<Election>,
    consumers: Mutex<HashMap<u64, Listed>>,
    /// The connection that stays open. `None` while this process writes to the store.
    home: Mutex<Option<Arc<Link>>>,
}

impl ClientConsumers {
    pub(in crate::store) fn new(office: Arc<Election>) -> Self {
        let watch = Watch { office, consumers: Mutex::default(), home: Mutex::default() };
        Self {
            watch: Arc::new(watch),
            thread: OnDemandThread::default(),
            is_ending: AtomicBool::new(false),
        }
    }

    pub(in crate::store) fn add(&self, id: u64, consumer: Weak<dyn CrewMember>) {
        let lives = mark_consumer(&self.watch.office.path, id);
        self.watch.consumers.lock().insert(id, (consumer, lives));
    }

    pub(in crate::store) fn remove(&self, id: u64) {
        self.watch.consumers.lock().remove(&id);
    }

    /// Makes sure that the writer notices when this process goes, and then calls `join`. Repeats
    /// both if that returns `None`, because the connection led to an earlier writer.
    pub(in crate::store) fn join<T>(&self, join: impl Fn() -> Result<Option<T>>) -> Result<T> {
        loop {
            let home = self.watch.be_known()?;
            self.wakeup()?;
            if let Some(joined) = join()? {
                return Ok(joined);
            }
            home.inspect(|home| self.watch.forget(home));
        }
    }

    fn wakeup(&self) -> Result<()> {
        self.thread.wakeup(|signal| {
            let watch = Arc::clone(&self.watch);
            let on_panic = |message: String| tracing::error!(message, "watching a writer panicked");
            ServiceThread::start("cairn-crew", signal, move |signal| watch.serve(signal), on_panic)
        })
    }

    /// Sends a request that has no answer on the connection that stays open. The writer receives
    /// it before it notices that this process has gone. Returns false if there is no such
    /// connection.
    pub(in crate::store) fn tell(&self, request: &mut Frame) -> bool {
        let home = self.watch.home.lock();
        home.as_ref().is_some_and(|home| self.watch.office.session.tell(home, request))
    }

    /// Returns when the writer knows which messages are done.
    pub(in crate::store) fn tell_done(&self) {
        for consumer in self.watch.consumers() {
            if let Err(error) = consumer.tell_done() {
                tracing::debug!(%error, "the writer of a shared store does not know what is done");
            }
        }
    }

    /// Whether consumers get no more messages, because the store is being closed.
    pub(in crate::store) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Ends all polls, and waits until listeners are done, at most for `grace`.
    pub(in crate::store) fn finish(&self, grace: Duration) {
        self.is_ending.store(true, Ordering::Release);
        let consumers = self.watch.consumers();
        consumers.iter().for_each(|consumer| consumer.interrupt());
        let begin = Instant::now();
        while begin.elapsed() < grace && consumers.iter().any(|consumer| consumer.is_busy()) {
            std::thread::sleep(LOOK_AGAIN);
        }
        self.tell_done();
        // They do not join with the next writer.
        self.watch.consumers.lock().clear();
    }

    pub(in crate::store) fn stop(&self) {
        if let Some(home) = self.watch.home.lock().take() {
            home.close();
        }
        self.thread.stop_and_join();
    }
}

impl Watch {
    fn consumers(&self) -> Vec<Arc<dyn CrewMember>> {
        self.consumers.lock().values().filter_map(|(consumer, _)| consumer.upgrade()).collect()
    }

    fn be_known(&self) -> Result<Option<Arc<Link>>> {
        let mut home = self.home.lock();
        if home.is_none() {
            *home = self.office.stay_connected()?.map(Arc::new);
        }
        Ok(home.clone())
    }

    /// Ends a connection to a writer that has gone.
    fn forget(&self, home: &Arc<Link>) {
        home.close();
        self.home.lock().take_if(|last| Arc::ptr_eq(last, home));
    }

    fn serve(&self, signal: &Signal) {
        loop {
            let home = self.home.lock().clone();
            if let Some(home) = home {
                self.office.wait_for_end(&home);
                self.forget(&home);
            } else if signal.wait(Some(LOOK_FOR_WRITER)) == Wake::Stopped {
                return;
            } else if self.home.lock().is_some() || self.office.here().is_some() {
                continue;
            }
            while !signal.is_stopped() {
                let joined = self.consumers().iter().try_for_each(|consumer| {
                    self.be_known()?;
                    consumer.join_next_writer()
                });
                let is_closing = |error: &Error| error.status() == Status::StoreClosed;
                let Some(error) = joined.err().filter(|error| !is_closing(error)) else { break };
                tracing::warn!(%error, "consumers of a shared store cannot go on yet");
                signal.rest(PAUSE_AFTER_ERROR);
            }
            if signal.is_stopped() {
                return;
            }
        }
    }
}
