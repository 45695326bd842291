//! The leader's side: a thread for each connection answers the requests of a client, except for
//! [appends that wait for their sync](super::gather).

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::sleep;
use std::time::Duration;

use super::connection::{GATHER, Line, MAILBOX};
use super::gather::{Gather, Gatherer, GathererWaker, panicked};
use super::greeting::Greeting;
use super::link::{CHECK_EVERY, Inbox, Link};
use super::mailbox::{Mailbox, Side};
use super::wire::{Fields, Frame};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::sync::Mutex;
use crate::sys::words::Words;
use crate::sys::{SharedMemory, StoreSocket};

/// The delay after a connection could not be taken, for example because there are too many open
/// files.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// The delay after a request without an answer. The next ones then come together, and the client
/// does not have to wake the thread for each.
const PAUSE_WITHOUT_ANSWER: Duration = Duration::from_millis(1);

/// Answers the requests of one connection. It is dropped when the client has gone.
pub(crate) trait Serve: Send {
    /// Fails if the request is malformed.
    fn answer(&mut self, request: Fields<'_>) -> Result<Reply>;
    /// Undoes a request, such as a join or a poll, because the client did not take the answer.
    fn take_back(&mut self, request: Fields<'_>, answer: Fields<'_>) -> Result<()>;
}

/// What the client gets for a request.
pub(crate) enum Reply {
    Answer(Frame),
    /// `None` if the leader cannot share memory.
    Memory(Option<SharedMemory>),
    Nothing,
}

/// A link belongs to the thread that serves it, so its descriptor is free when it has ended.
type Connections = Mutex<Vec<(Weak<Link>, ServiceThread)>>;

/// Takes the connections of clients, until it is stopped.
pub(crate) struct Server {
    listener: Mutex<Option<Listener>>,
    shared: Arc<Served>,
}

/// The socket, and the thread that takes its connections.
struct Listener {
    socket: Arc<StoreSocket>,
    thread: ServiceThread,
}

/// What all connections share.
struct Served {
    begin: Box<dyn Fn() -> Box<dyn Serve> + Send + Sync>,
    ends: AtomicBool,
    connections: Connections,
    gatherer: Gatherer,
}

impl Server {
    /// Calls `begin` for each new connection.
    pub(crate) fn new(
        gather: impl Gather + 'static,
        begin: impl Fn() -> Box<dyn Serve> + Send + Sync + 'static,
    ) -> Result<Self> {
        let begin = Box::new(begin);
        let gatherer = Gatherer::start(gather)?;
        let ends = Default::default();
        let connections = Default::default();
        let shared = Arc::new(Served { begin, ends, connections, gatherer });
        Ok(Self { listener: Mutex::default(), shared })
    }

    /// Takes the connections of a socket, in place of those of an earlier one.
    pub(crate) fn listen(&self, socket: StoreSocket) -> Result<()> {
        let socket = Arc::new(socket);
        let listening = Arc::clone(&socket);
        let shared = Arc::clone(&self.shared);
        let accept = move |signal: &Signal| {
            while !signal.is_stopped() {
                // A client that does not read its answers must not keep the store from closing.
                let link = listening.accept(CHECK_EVERY).map(Link::to_client);
                let link = link.map_err(|source| Error::io("cannot connect", source));
                if let Err(error) = link.and_then(|link| shared.add(link))
                    && !signal.is_stopped()
                {
                    tracing::warn!(%error, "a process that shares the store cannot be served");
                    signal.rest(PAUSE_AFTER_ERROR);
                }
            }
        };
        let thread = ServiceThread::start("cairn-accept", Arc::default(), accept, panicked)?;
        *self.listener.lock() = Some(Listener { socket, thread });
        Ok(())
    }

    pub(crate) fn gatherer(&self) -> GathererWaker {
        self.shared.gatherer.waker()
    }

    /// Whether new clients cannot find the socket in the store's directory.
    pub(crate) fn lacks_socket(&self, directory: &Path) -> bool {
        self.listener.lock().as_ref().is_none_or(|it| it.socket.is_removed_from(directory))
    }

    /// Takes no more connections. Those that it has are still served.
    pub(crate) fn stop_listening(&self) {
        self.listener.lock().take();
    }

    /// Takes no more requests, and waits until those that have arrived are answered.
    pub(crate) fn stop(&self) {
        let Served { ends, connections, gatherer, .. } = &*self.shared;
        ends.store(true, Ordering::Release);
        self.stop_listening();
        let connections = std::mem::take(&mut *connections.lock());
        let links: Vec<_> = connections.iter().filter_map(|(link, _)| link.upgrade()).collect();
        links.iter().for_each(|link| link.close_requests());
        connections.iter().for_each(|(_, thread)| thread.stop_and_join());
        gatherer.stop();
        links.iter().for_each(|link| link.close());
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.thread.stop();
        self.socket.close();
        self.thread.stop_and_join();
    }
}

impl Served {
    /// Starts the thread of a new connection.
    fn add(self: &Arc<Self>, link: Link) -> Result<()> {
        let own = Arc::new(link);
        let link = Arc::downgrade(&own);
        let shared = Arc::clone(self);
        let body = move |_: &Signal| match shared.serve(&own, &mut *(shared.begin)()) {
            Ok(Line::Appends) => {}
            Ok(Line::Calls) => own.close(),
            Err(error) => {
                tracing::debug!(%error, "a connection of a shared store was ended");
                own.close();
            }
        };
        let thread = ServiceThread::start("cairn-client", Arc::default(), body, panicked)?;
        let mut connections = self.connections.lock();
        connections.retain(|(link, _)| link.strong_count() > 0);
        connections.push((link, thread));
        Ok(())
    }

    /// Answers requests until the connection ends, or until the gatherer takes it over.
    fn serve(&self, link: &Arc<Link>, client: &mut dyn Serve) -> Result<Line> {
        let stays = || !self.ends.load(Ordering::Acquire);
        let unsent = |source| Error::io("the answer cannot be sent", source);
        let mut inbox = Inbox::default();
        // Without a request, the client has gone.
        let Ok(Some(greeting)) = link.receive(&mut inbox, || true) else { return Ok(Line::Calls) };
        let (mut answer, has_agreed) = Greeting::answer(Fields(greeting))?;
        link.send(answer.bytes(), stays).map_err(unsent)?;
        if !has_agreed {
            return Ok(Line::Calls);
        }
        let mut mailbox = None::<Mailbox>;
        let mut copy = Vec::new();
        loop {
            let request = match mailbox.as_mut().map(|it| it.receive(&mut copy)).transpose()? {
                Some(true) => &copy,
                _ => match link.receive(&mut inbox, || true) {
                    Ok(Some(request)) => request,
                    _ => break,
                },
            };
            let is_busy = mailbox.as_ref().is_some_and(Mailbox::is_busy);
            let reply = match request {
                [GATHER] => {
                    let taken = self.gatherer.take(Arc::clone(link)).map(|()| Line::Appends);
                    return taken.map_err(|source| Error::io("appends cannot be gathered", source));
                }
                [MAILBOX] => {
                    let (words, memory) = Words::new_shared().ok().unzip();
                    mailbox = words.map(|words| Mailbox::new(words, Side::Leader));
                    Reply::Memory(memory)
                }
                _ => client.answer(Fields(request))?,
            };
            match reply {
                Reply::Answer(mut answer) => {
                    // The end of the server shows only on the socket.
                    let send = |it: &mut Mailbox| it.send(answer.fields(), is_busy && stays());
                    if !mailbox.as_mut().is_some_and(send)
                        && let Err(source) = link.send(answer.bytes(), stays)
                    {
                        client.take_back(Fields(request), Fields(answer.fields()))?;
                        return Err(unsent(source));
                    }
                }
                Reply::Memory(memory) => {
                    link.send_files(0, &Vec::from_iter(&memory)).map_err(unsent)?;
                }
                Reply::Nothing if inbox.has_frame() => {}
                Reply::Nothing => sleep(PAUSE_WITHOUT_ANSWER),
            }
        }
        Ok(Line::Calls)
    }
}
