//! A descriptor that a program can wait for, and that the store makes readable.

use std::io::{self, Read};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;

use super::own::Own;
use super::socket::{send_at_once, socket_pair};

/// Calls of [`Self::set`] and [`Self::clear`] must take turns.
#[derive(Debug)]
pub(crate) struct Event {
    receiver: Own<UnixStream>,
    sender: Own<UnixStream>,
}

impl Event {
    pub(crate) fn new() -> io::Result<Self> {
        let (receiver, sender) = socket_pair()?;
        receiver.get()?.set_nonblocking(true)?;
        Ok(Self { receiver, sender })
    }

    pub(crate) fn number(&self) -> RawFd {
        self.receiver.unchecked().as_raw_fd()
    }

    /// Makes the descriptor readable.
    pub(crate) fn set(&self) -> io::Result<()> {
        send_at_once(self.sender.get()?, &[1]).map(drop)
    }

    /// Makes the descriptor unreadable.
    pub(crate) fn clear(&self) -> io::Result<()> {
        self.receiver.get()?.read_exact(&mut [0])
    }
}
