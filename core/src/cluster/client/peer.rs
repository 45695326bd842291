//! A broker or a name server, which is connected again whenever its connection has ended.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::connection::{Callback, Connection};
use super::request::{Answer, Call, Keys};
use super::tls::Tls;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::Signal;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// For so long, the error of an attempt to connect also counts for other threads.
const RECONNECT_AFTER: Duration = Duration::from_millis(200);
/// Brokers ask again, so more checks than this are dropped.
const MAX_CHECKS: usize = 1024;

/// What all peers of a client share.
#[derive(Debug)]
pub(in crate::cluster) struct Settings {
    pub(super) keys: Option<Keys>,
    pub(super) tls: Option<Tls>,
    pub(super) is_closed: AtomicBool,
    /// Wakes the thread that looks for new routes.
    pub(super) doubt: Arc<Signal>,
    /// The questions about transactions, with the names of their brokers.
    pub(in crate::cluster) checks: Mutex<VecDeque<(String, Answer)>>,
    pub(in crate::cluster) check_arrived: Arc<Signal>,
}

#[derive(Debug)]
pub(in crate::cluster) struct Peer {
    pub(in crate::cluster) name: String,
    /// The `brokerClusterName` of a broker.
    pub(in crate::cluster) cluster: String,
    timeout: Duration,
    settings: Arc<Settings>,
    /// Of a broker, that of its master. Empty if none is known.
    address: Mutex<String>,
    attempt: Mutex<Attempt>,
    /// Whether it has no address, or the last request to that has failed for lack of an answer.
    is_down: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
enum Attempt {
    #[default]
    None,
    Connected(String, Arc<Connection>),
    Failed(Instant, Error),
}

impl Peer {
    pub(super) fn new(
        name: &str,
        cluster: &str,
        timeout: Duration,
        settings: &Arc<Settings>,
    ) -> Self {
        let name = name.to_owned();
        let cluster = cluster.to_owned();
        let settings = Arc::clone(settings);
        let address = Mutex::default();
        let attempt = Mutex::default();
        let is_down = Arc::new(true.into());
        Self { name, cluster, timeout, settings, address, attempt, is_down }
    }

    pub(in crate::cluster) fn address(&self) -> String {
        self.address.lock().clone()
    }

    pub(super) fn set_address(&self, address: &str) {
        address.clone_into(&mut self.address.lock());
        self.is_down.store(false, Ordering::Relaxed);
    }

    pub(in crate::cluster) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    /// Sends a request once. `callback` is called exactly once, perhaps before this returns.
    pub(in crate::cluster) fn send(
        &self,
        call: &Call,
        callback: impl FnOnce(Result<Answer>) + Send + 'static,
    ) {
        let is_down = Arc::clone(&self.is_down);
        let doubt = Arc::clone(&self.settings.doubt);
        let callback: Callback = Box::new(move |answer| {
            if !is_down.swap(answer.is_err(), Ordering::Relaxed) && answer.is_err() {
                doubt.wakeup();
            }
            callback(answer);
        });
        match self.connection() {
            Ok(open) => open.send(call, self.settings.keys.as_ref(), self.timeout, callback),
            Err(error) => callback(Err(error)),
        }
    }

    fn connection(&self) -> Result<Arc<Connection>> {
        let address = self.address();
        let mut attempt = self.attempt.lock();
        match &*attempt {
            _ if self.settings.is_closed.load(Ordering::Acquire) => {
                return Err(Error::new(Status::StoreClosed, "the store was closed"));
            }
            _ if address.is_empty() => {
                let what = format!("the name servers list no master of the broker {}", self.name);
                return Err(Error::new(Status::BrokerUnavailable, what));
            }
            Attempt::Connected(to, open) if *to == address && open.is_open() => {
                return Ok(Arc::clone(open));
            }
            Attempt::Failed(at, error) if at.elapsed() < RECONNECT_AFTER => {
                return Err(error.clone());
            }
            _ => {}
        }
        let name = self.name.clone();
        let settings = Arc::clone(&self.settings);
        let asked = move |check| {
            let mut checks = settings.checks.lock();
            checks.truncate(MAX_CHECKS);
            checks.push_back((name.clone(), check));
            settings.check_arrived.wakeup();
        };
        let tls = self.settings.tls.as_ref();
        let opened = Connection::open(&address, tls, self.timeout, asked).map(Arc::new);
        *attempt = match &opened {
            Ok(open) => Attempt::Connected(address, Arc::clone(open)),
            Err(error) => Attempt::Failed(Instant::now(), error.clone()),
        };
        opened
    }

    pub(super) fn disconnect(&self) {
        let attempt = std::mem::take(&mut *self.attempt.lock());
        if let Attempt::Connected(_, open) = attempt {
            open.close();
        }
    }
}
