//! The arguments of `web`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Web {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Port, IP address, or both; default 127.0.0.1:10980, or a free port if that is in use
    ///
    /// With 0.0.0.0, other machines can connect, without encryption.
    #[arg(long, value_name = "ADDRESS", value_parser = parse_listen)]
    pub(crate) listen: Option<SocketAddr>,
    /// A name by which browsers reach this machine; IP addresses and localhost need none
    #[arg(long = "host", value_name = "NAME")]
    pub(crate) hosts: Vec<String>,
    /// Print a second address, whose page can pause, retry, cancel and delete in a shared store
    ///
    /// This address has a token of its own. Its page can also run a job now and set the position of
    /// a group, and first says what a change will do. A program must have the store open with
    /// `shared`, or the store must be closed and have the preset jobs.
    #[arg(long)]
    pub(crate) allow_changes: bool,
}

impl Web {
    pub(crate) const USUAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 10980);
}

fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    let text = text.replace("localhost", "127.0.0.1");
    let with_ip = |ip| SocketAddr::new(ip, Web::USUAL.port());
    let with_port = |port| SocketAddr::new(Web::USUAL.ip(), port);
    let port = || text.trim_start_matches(':').parse().map(with_port);
    let address = text.parse().or_else(|_| text.parse().map(with_ip)).or_else(|_| port());
    address.map_err(|_| "expected a port, an IP address, or both, such as 0.0.0.0:8080".to_owned())
}
