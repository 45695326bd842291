//! A descriptor that a program can wait for, and that the store makes readable.

use std::io::{self, Read};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;

use super::own::Own;
use super::socket::{send_at_once, socket_pair};

/// The number of a descriptor.
pub type Descriptor = RawFd;

/// Calls of [`Self::set`] and [`Self::clear`] must take turns.
#[derive(Debug)]
pub struct Event {
    receiver: Own<UnixStream>,
    sender: Own<UnixStream>,
}

impl Event {
    /// An event whose descriptor is not readable.
    pub fn new() -> io::Result<Self> {
        let (receiver, sender) = socket_pair()?;
        receiver.get()?.set_nonblocking(true)?;
        Ok(Self { receiver, sender })
    }

    /// The descriptor to wait for.
    pub fn number(&self) -> Descriptor {
        self.receiver.unchecked().as_raw_fd()
    }

    /// Makes the descriptor readable.
    pub fn set(&self) -> io::Result<()> {
        send_at_once(self.sender.get()?, &[1]).map(drop)
    }

    /// Makes the descriptor unreadable.
    pub fn clear(&self) -> io::Result<()> {
        self.receiver.get()?.read_exact(&mut [0])
    }
}
