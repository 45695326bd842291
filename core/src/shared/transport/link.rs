//! Frames on a connection between two processes.

use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::path::Path;
use std::time::Duration;

use super::wire::Frame;
use crate::sys::{
    Connection, Own, SharedMemory, connect, peer_process, receive_files, send_at_once, send_files,
    stop_reading, uninterrupted,
};

/// How often a process that waits for another one checks whether to keep waiting.
pub(crate) const CHECK_EVERY: Duration = Duration::from_millis(100);
const LEAST_BUFFER_BYTES: usize = 16 << 10;
/// The most memory that a connection keeps for the next frame.
const MAX_IDLE_BYTES: usize = 1 << 20;
/// The longest frame. A request has at most one message that is longer than its share.
const MAX_FRAME_BYTES: usize = 1 << 30;

/// A connection between a client and the leader.
#[derive(Debug)]
pub(crate) struct Link {
    socket: Own<Connection>,
    /// In a client: the process of the leader, if it can be seen from here.
    process: Option<u32>,
}

impl Link {
    /// Connects to the leader of the store in a directory.
    pub(super) fn to_leader(directory: &Path) -> io::Result<Self> {
        let socket = connect(directory, CHECK_EVERY)?;
        Ok(Self { process: peer_process(socket.get()?), socket })
    }

    pub(super) fn process(&self) -> Option<u32> {
        self.process
    }

    /// The leader's end of a connection.
    pub(super) fn to_client(socket: Own<Connection>) -> Self {
        Self { socket, process: None }
    }

    /// From now on, calls on this end do not wait.
    pub(super) fn stop_waiting(&self) -> io::Result<()> {
        self.socket.get()?.set_nonblocking(true)
    }

    pub(super) fn socket(&self) -> &Own<Connection> {
        &self.socket
    }

    /// Sends a frame. While the other side takes nothing, `goes_on` decides whether to wait.
    pub(super) fn send(&self, frame: &[u8], goes_on: impl Fn() -> bool) -> io::Result<()> {
        let mut stream = self.socket.get()?;
        let mut rest = frame;
        while !rest.is_empty() {
            match stream.write(rest) {
                Ok(sent) => rest = rest.get(sent..).unwrap_or_default(),
                Err(error) => wait_after(error, &goes_on)?,
            }
        }
        Ok(())
    }

    /// Sends a short request that has no answer, unless that would take a wait. Returns whether it
    /// was sent.
    pub(crate) fn notify(&self, request: &mut Frame) -> bool {
        let frame = request.bytes();
        let sent = self.socket.get().and_then(|stream| send_at_once(stream, frame));
        if sent.as_ref().is_ok_and(|sent| *sent < frame.len()) {
            // Nothing can follow half a frame.
            self.close();
        }
        sent.is_ok_and(|sent| sent == frame.len())
    }

    /// Waits at most `timeout` for the end of a connection on which nothing arrives.
    pub(crate) fn has_ended_after(&self, timeout: Duration) -> bool {
        let read = self.socket.get().and_then(|mut stream| {
            stream.set_read_timeout(Some(timeout))?;
            stream.read(&mut [0])
        });
        read.map_or_else(|error| wait_after(error, &|| true).is_err(), |_| true)
    }

    /// Receives a frame and returns its fields. `None` if the other side has closed the connection.
    pub(super) fn receive<'i>(
        &self,
        inbox: &'i mut Inbox,
        goes_on: impl Fn() -> bool,
    ) -> io::Result<Option<&'i [u8]>> {
        let mut stream = self.socket.get()?;
        inbox.forget_last();
        let end = loop {
            match end_of_frame(inbox.bytes.get(..inbox.filled).unwrap_or_default()) {
                Some(end) if end > MAX_FRAME_BYTES => return Err(ErrorKind::InvalidData.into()),
                Some(end) if end <= inbox.filled => break end,
                _ => {}
            }
            match stream.read(inbox.room()) {
                Ok(0) if inbox.filled == 0 => return Ok(None),
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => inbox.filled += count,
                Err(error) => wait_after(error, &goes_on)?,
            }
        };
        inbox.used = end;
        Ok(inbox.bytes.get(4..end))
    }

    /// Sends one byte and open files, in the place of an answer.
    pub(super) fn send_files(&self, byte: u8, files: &[&SharedMemory]) -> io::Result<()> {
        uninterrupted(|| send_files(self.socket.get()?, byte, files))
    }

    pub(super) fn receive_files(
        &self,
        goes_on: impl Fn() -> bool,
    ) -> io::Result<(u8, Vec<SharedMemory>)> {
        loop {
            match receive_files(self.socket.get()?) {
                Err(error) => wait_after(error, &goes_on)?,
                received => return received,
            }
        }
    }

    /// Ends all calls on this connection.
    pub(crate) fn close(&self) {
        if let Ok(stream) = self.socket.get() {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// Takes no more requests. An answer can still be sent.
    pub(super) fn close_requests(&self) {
        if let Ok(stream) = self.socket.get() {
            let _ = stop_reading(stream);
        }
    }
}

/// The bytes that have arrived on a connection. It keeps its memory for the next frame, and grows
/// only with the bytes that arrive. So a wrong length costs nothing.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    bytes: Vec<u8>,
    filled: usize,
    /// The end of the last frame that was returned.
    used: usize,
}

impl Inbox {
    fn forget_last(&mut self) {
        self.bytes.copy_within(self.used..self.filled, 0);
        self.filled -= std::mem::take(&mut self.used);
        if self.filled == 0 && self.bytes.len() > MAX_IDLE_BYTES {
            *self = Self::default();
        }
    }

    /// Whether another frame has arrived after the last one that was returned.
    pub(super) fn has_frame(&self) -> bool {
        let rest = self.bytes.get(self.used..self.filled).unwrap_or_default();
        end_of_frame(rest).is_some_and(|end| end <= rest.len())
    }

    fn room(&mut self) -> &mut [u8] {
        if self.filled == self.bytes.len() {
            self.bytes.resize((2 * self.filled).max(LEAST_BUFFER_BYTES), 0);
        }
        self.bytes.get_mut(self.filled..).unwrap_or_default()
    }
}

/// Where the first frame ends, if its length has arrived.
fn end_of_frame(bytes: &[u8]) -> Option<usize> {
    let length = bytes.first_chunk()?;
    Some(4 + u32::from_le_bytes(*length) as usize)
}

/// Returns if the call is to be repeated.
fn wait_after(error: io::Error, goes_on: &impl Fn() -> bool) -> io::Result<()> {
    match error.kind() {
        // Each signal starts the timeout of the socket anew.
        ErrorKind::Interrupted | ErrorKind::WouldBlock | ErrorKind::TimedOut if goes_on() => Ok(()),
        _ => Err(error),
    }
}
