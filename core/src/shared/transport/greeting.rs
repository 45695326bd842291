//! The first request on each connection, which checks that both processes speak one protocol.
//!
//! The layout of the greeting never changes, so that each version can name the other one in its
//! error. It has room for a range of protocols, but a process names only its own.

use super::wire::{Fields, Frame, Wire, malformed, structs};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The number of the request.
const HELLO: u8 = 0;
/// After a release, the first change of a call, of a frame or of an option's default begins a new
/// protocol. Defaults count, because a client sends only the options that differ from them.
const PROTOCOL: u32 = 11;

/// What a process says about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Greeting {
    oldest: u32,
    newest: u32,
    version: String,
}

structs! {
    Greeting { oldest, newest, version }
}

impl Greeting {
    pub(super) fn own() -> Self {
        Self { oldest: PROTOCOL, newest: PROTOCOL, version: env!("CARGO_PKG_VERSION").to_owned() }
    }

    fn has_own_protocol(&self) -> bool {
        self.newest == PROTOCOL
    }

    pub(super) fn request() -> Frame {
        Frame::of(&(HELLO, Self::own()))
    }

    /// Answers the first request of a client. Also returns whether the connection can be used.
    pub(super) fn answer(mut request: Fields<'_>) -> Result<(Frame, bool)> {
        let (HELLO, client): (u8, Self) = request.take()? else { return Err(malformed()) };
        Ok((Frame::of(&Ok(Self::own())), client.has_own_protocol()))
    }

    /// Fails if the leader with this greeting has another protocol. `process` names it.
    pub(super) fn check_leader(&self, process: impl Fn() -> String) -> Result<()> {
        if self.has_own_protocol() {
            return Ok(());
        }
        let process = process();
        let own = Self::own();
        let what =
            format!("{process} leads the store with cairnlog {self}, and this process has {own}");
        Err(Error::new(Status::StoreLocked, what)
            .advise("end the processes of the older version; lock_timeout_ms waits for that"))
    }
}

impl std::fmt::Display for Greeting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "version {} (protocol {})", self.version, self.newest)
    }
}
