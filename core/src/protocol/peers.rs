//! Decides who may connect to a master.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::files::mapped::MappedFileQueue;
use crate::sys::LocalUser;
use crate::types::names::CHECKPOINT_FILE;

/// The peers that `replication_peers` admits.
#[derive(Debug, Clone)]
pub(crate) enum Peers {
    /// Each program on a machine with one of these addresses.
    Named(Vec<IpAddr>),
    /// The users of this machine who may read a store.
    Readers { store_path: PathBuf, log: Arc<MappedFileQueue> },
}

impl Peers {
    /// Returns why a connection is refused.
    pub(super) fn admit(&self, stream: &TcpStream, peer: SocketAddr) -> Result<(), String> {
        let host = peer.ip().to_canonical();
        match self {
            Self::Named(hosts) if hosts.contains(&host) => Ok(()),
            Self::Readers { store_path, log } if host == Ipv4Addr::LOCALHOST => {
                admit_reader(stream, peer, store_path, log).map_err(|why| {
                    format!("{why}. replication_peers=127.0.0.1 admits all users of this machine")
                })
            }
            _ => Err("replication_peers does not have it".to_owned()),
        }
    }
}

fn admit_reader(
    stream: &TcpStream,
    peer: SocketAddr,
    store_path: &Path,
    log: &MappedFileQueue,
) -> Result<(), String> {
    let user = stream.local_addr().and_then(|own| LocalUser::of_connection(peer, own));
    let user = user.map_err(|error| format!("its user is not known: {error}"))?;
    // The directory alone says little, because it often has mode 0755 with closed files in it.
    let checkpoint = store_path.join(CHECKPOINT_FILE);
    let newest = log.last();
    let mut paths = vec![store_path, checkpoint.as_path()];
    paths.extend(newest.as_ref().map(|file| file.path()));
    let id = user.id;
    let store = store_path.display();
    match user.may_read(&paths) {
        Ok(true) => Ok(()),
        Ok(false) => Err(format!("the user with uid {id} may not read {store}")),
        Err(error) => Err(format!("the user with uid {id} is not known to read {store}: {error}")),
    }
}
