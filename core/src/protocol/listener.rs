//! Takes connections from the peers that may connect, each on a thread of its own.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::link::Link;
use super::peers::Peers;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::sync::Mutex;
use crate::sys::{Own, avoiding_stdio};

/// A connection without any data for this long is closed. RocketMQ's `haHousekeepingInterval`.
const SILENCE: Duration = Duration::from_secs(20);
/// How long it may take to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 60 } else { 3 });
/// How often to look for new connections.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(50);

/// A connection. Its socket belongs to the store.
pub(crate) type Socket = Own<TcpStream>;

/// A socket belongs to the thread that serves it, so its descriptor is free when it has ended.
type Connections = Mutex<Vec<(Weak<Socket>, ServiceThread)>>;

/// A listening socket and its connections.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) address: SocketAddr,
    accepting: ServiceThread,
    connections: Arc<Connections>,
}

impl Listener {
    /// Calls `serve` with each connection that comes from one of the peers.
    pub(crate) fn start(
        address: SocketAddr,
        peers: Peers,
        serve: impl Fn(Arc<Socket>, SocketAddr) + Send + Sync + 'static,
    ) -> Result<Self> {
        let bound = avoiding_stdio(|| TcpListener::bind(address));
        let bound = bound.and_then(|listener| {
            listener.set_nonblocking(true)?;
            Ok((listener.local_addr()?, Own::new(listener)?))
        });
        let (address, listener) =
            bound.map_err(|source| Error::io(format!("cannot listen on {address}"), source))?;
        let connections = Arc::<Connections>::default();
        let serve = Arc::new(serve);
        let shared = Arc::clone(&connections);
        let accept = move |signal: &Signal| {
            loop {
                match avoiding_stdio(|| listener.get()?.accept()) {
                    Ok((stream, peer)) => {
                        if let Err(why) = peers.admit(&stream, peer) {
                            tracing::warn!(%peer, "refused: {why}");
                            // Connections can come faster than they are refused.
                            if signal.rest(Duration::ZERO) {
                                return;
                            }
                            continue;
                        }
                        let serve = Arc::clone(&serve);
                        let begun = begin(stream, peer, &shared, move |link| serve(link, peer));
                        if let Err(error) = begun {
                            tracing::warn!(%error, %peer, "a connection cannot be served");
                        }
                    }
                    Err(_) if signal.rest(ACCEPT_INTERVAL) => return,
                    Err(_) => {}
                }
            }
        };
        let accepting = ServiceThread::start("cairn-ha-listen", Arc::default(), accept, panicked)?;
        Ok(Self { address, accepting, connections })
    }

    /// Takes no more connections.
    pub(crate) fn close(&self) {
        self.accepting.stop_and_join();
    }

    /// Closes the socket and all connections, and waits for their threads.
    pub(crate) fn stop(&self) {
        self.close();
        for (link, thread) in self.connections.lock().drain(..) {
            link.upgrade().inspect(|link| link.close());
            thread.stop_and_join();
        }
    }
}

fn begin(
    stream: TcpStream,
    peer: SocketAddr,
    connections: &Connections,
    serve: impl FnOnce(Arc<Socket>) + Send + 'static,
) -> Result<()> {
    let stream = prepare(stream).map_err(|source| Error::io("the connection broke", source))?;
    let own = Arc::new(stream);
    let stream = Arc::downgrade(&own);
    let body = move |_: &Signal| {
        tracing::info!(%peer, "connected");
        serve(Arc::clone(&own));
        own.close();
    };
    let thread = ServiceThread::start("cairn-ha-peer", Arc::default(), body, panicked)?;
    let mut connections = connections.lock();
    connections.retain(|(stream, _)| stream.strong_count() > 0);
    connections.push((stream, thread));
    Ok(())
}

/// Connects to a host and a port.
pub(crate) fn connect(address: &str) -> io::Result<Socket> {
    let mut last = io::ErrorKind::NotFound.into();
    for address in address.to_socket_addrs()? {
        let connect = || TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
        match avoiding_stdio(connect).and_then(prepare) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Sets the options of a connected socket.
fn prepare(stream: TcpStream) -> io::Result<Socket> {
    stream.set_nonblocking(false)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(SILENCE))?;
    stream.set_write_timeout(Some(SILENCE))?;
    Own::new(stream)
}

/// Reports the panic of a thread.
pub(crate) fn panicked(message: String) {
    tracing::error!(message, "a thread for replication panicked");
}
