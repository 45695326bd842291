//! The writer's side: a thread for each connection answers the requests of a member, except for
//! [appends that wait for their sync](super::gather).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

use parking_lot::Mutex;

use super::gather::{Gather, Gatherer, panicked};
use super::link::{Inbox, Link};
use super::wire::{Fields, Frame};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::StoreSocket;

/// The pause after a connection could not be taken, for example because there are too many open
/// files.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// The pause after a request without an answer. The next ones then come together, and the member
/// does not have to wake the thread for each.
const PAUSE_WITHOUT_ANSWER: Duration = Duration::from_millis(1);

/// Answers the requests of one connection. It is dropped when the member has gone.
pub(crate) trait Serve: Send {
    /// Fails if the request is malformed.
    fn answer(&mut self, request: Fields<'_>) -> Result<Reply>;
}

/// What the member gets for a request.
pub(crate) enum Reply {
    Answer(Frame),
    Nothing,
    /// The gatherer answers, and the connection has only appends from now on.
    Gathers,
}

type Connections = Mutex<Vec<(Arc<Link>, ServiceThread)>>;

/// Takes the connections of members, until [`Server::end_requests`].
#[derive(Debug)]
pub(crate) struct Server {
    socket: Arc<StoreSocket>,
    ends: Arc<AtomicBool>,
    accepting: ServiceThread,
    connections: Arc<Connections>,
    gatherer: Arc<Gatherer>,
}

impl Server {
    /// Calls `begin` for each new connection.
    pub(crate) fn start<S: Serve + 'static>(
        socket: StoreSocket,
        gather: impl Gather + 'static,
        begin: impl Fn() -> S + Send + 'static,
    ) -> Result<Self> {
        let gatherer = Arc::new(Gatherer::start(gather)?);
        let gathers = Arc::clone(&gatherer);
        let (socket, ends) = (Arc::new(socket), Arc::<AtomicBool>::default());
        let connections = Arc::<Connections>::default();
        let (listening, stopped) = (Arc::clone(&socket), Arc::clone(&ends));
        let shared = Arc::clone(&connections);
        let accept = move |signal: &Signal| {
            while !stopped.load(Ordering::Acquire) {
                let link = listening.accept().and_then(Link::to_member);
                let link = link.map_err(|source| Error::io("cannot connect", source));
                let begun = link.and_then(|link| serve(link, begin(), &shared, &gathers, &stopped));
                if let Err(error) = begun
                    && !stopped.load(Ordering::Acquire)
                {
                    tracing::warn!(%error, "a process that shares the store cannot be served");
                    signal.rest(PAUSE_AFTER_ERROR);
                }
            }
        };
        let accepting = ServiceThread::start("cairn-share", Arc::default(), accept, panicked)?;
        Ok(Self { socket, ends, accepting, connections, gatherer })
    }

    /// Takes no more requests. Those that have arrived are still answered. Returns whether there
    /// are members.
    pub(crate) fn end_requests(&self) -> bool {
        self.ends.store(true, Ordering::Release);
        self.socket.close();
        self.accepting.stop_and_join();
        self.socket.end_waiting();
        let mut connections = self.connections.lock();
        connections.retain(is_open);
        connections.iter().for_each(|(link, _)| link.close_requests());
        !connections.is_empty()
    }

    /// Waits until all requests are answered. Call [`Server::end_requests`] before.
    pub(crate) fn stop(&self) {
        let connections = std::mem::take(&mut *self.connections.lock());
        connections.iter().for_each(|(_, thread)| thread.stop_and_join());
        self.gatherer.stop();
        connections.iter().for_each(|(link, _)| link.close());
    }
}

fn serve(
    link: Link,
    mut member: impl Serve + 'static,
    connections: &Connections,
    gatherer: &Arc<Gatherer>,
    ends: &Arc<AtomicBool>,
) -> Result<()> {
    let link = Arc::new(link);
    let (own, gatherer, ends) = (Arc::clone(&link), Arc::clone(gatherer), Arc::clone(ends));
    let body = move |_: &Signal| {
        let mut inbox = Inbox::default();
        // Without a request, the member has gone.
        while let Ok(Some(request)) = own.receive(&mut inbox, || true) {
            let answered = member.answer(Fields(request)).and_then(|reply| match reply {
                Reply::Answer(mut answer) => {
                    let sent = own.send(answer.bytes(), || !ends.load(Ordering::Acquire));
                    let sent = sent.map(|()| true);
                    sent.map_err(|source| Error::io("the answer cannot be sent", source))
                }
                Reply::Gathers => {
                    let taken = gatherer.take(Arc::clone(&own)).map(|()| false);
                    taken.map_err(|source| Error::io("appends cannot be gathered", source))
                }
                Reply::Nothing => {
                    if !inbox.has_frame() {
                        sleep(PAUSE_WITHOUT_ANSWER);
                    }
                    Ok(true)
                }
            });
            match answered {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => {
                    tracing::debug!(%error, "a connection of a shared store was ended");
                    break;
                }
            }
        }
        own.close();
    };
    let thread = ServiceThread::start("cairn-member", Arc::default(), body, panicked)?;
    let mut connections = connections.lock();
    connections.retain(is_open);
    connections.push((link, thread));
    Ok(())
}

/// The thread of an ended connection has dropped its link.
fn is_open((link, _): &(Arc<Link>, ServiceThread)) -> bool {
    Arc::strong_count(link) > 1
}
