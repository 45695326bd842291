//! A connection between master and slave, and RocketMQ's two kinds of frames on it.
//!
//! A slave sends reports: 8 bytes with the end of its log. A master sends bytes of the log, after
//! 12 bytes with their physical offset and their number. Frames without bytes keep the connection
//! alive. All numbers are big-endian.

use std::fmt::Debug;
use std::io::{self, BufWriter, Read, Write};
use std::net::{Shutdown, TcpStream};

use crate::files::codec::{read_i32, read_i64};
use crate::runtime::error::{Error, Result};
use crate::sys::{Own, Socket};
use crate::types::status::Status;

/// The most bytes of the log that a master may send in a frame. The buffer of a RocketMQ slave has
/// 4 MiB.
pub(crate) const MAX_FRAME_BYTES: usize = (4 << 20) - HEAD_BYTES;
const HEAD_BYTES: usize = 12;
const REPORT_BYTES: usize = 8;
/// A head and a body that are shorter than this go to the system in one call.
const TOGETHER_BYTES: usize = 8 << 10;

/// A connected stream socket.
pub(crate) trait Link: Debug + Send + Sync {
    /// Receives some bytes. 0 if the other side has closed the connection.
    fn receive(&self, bytes: &mut [u8]) -> io::Result<usize>;
    /// Sends all bytes of both parts.
    fn send(&self, head: &[u8], body: &[u8]) -> io::Result<()>;
    /// Ends the calls of all threads that use the link.
    fn close(&self);
}

macro_rules! link {
    ($Stream:ty) => {
        impl Link for $Stream {
            fn receive(&self, bytes: &mut [u8]) -> io::Result<usize> {
                (&*self).read(bytes)
            }

            fn send(&self, head: &[u8], body: &[u8]) -> io::Result<()> {
                // Small parts go together. `write_vectored` would send them without a buffer, but
                // on a closed connection it raises SIGPIPE, which can end the program. `write` of a
                // socket does not.
                let mut buffer = BufWriter::with_capacity(TOGETHER_BYTES, self);
                buffer.write_all(head)?;
                buffer.write_all(body)?;
                buffer.flush()
            }

            fn close(&self) {
                // It fails if the other side has closed the connection, which is as good.
                let _ = self.shutdown(Shutdown::Both);
            }
        }
    };
}
link!(TcpStream);

/// If another part of the program has closed the socket, its number may belong to another one.
impl<S: Link + Socket> Link for Own<S> {
    fn receive(&self, bytes: &mut [u8]) -> io::Result<usize> {
        self.get()?.receive(bytes)
    }

    fn send(&self, head: &[u8], body: &[u8]) -> io::Result<()> {
        self.get()?.send(head, body)
    }

    fn close(&self) {
        if let Ok(socket) = self.get() {
            socket.close();
        }
    }
}

#[cfg(test)]
link!(crate::sys::Connection);

/// Fills a buffer. False if the other side has closed the connection before the first byte.
pub(crate) fn receive_all(link: &dyn Link, bytes: &mut [u8]) -> io::Result<bool> {
    let mut filled = 0;
    while let Some(rest) = bytes.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match link.receive(rest) {
            Ok(0) if filled == 0 => return Ok(false),
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

pub(crate) fn send_report(link: &dyn Link, end: u64) -> io::Result<()> {
    link.send(&end.to_be_bytes(), &[])
}

/// Receives the next report. `None` at the end of the connection.
pub(crate) fn receive_report(link: &dyn Link) -> Result<Option<u64>> {
    let mut bytes = [0; REPORT_BYTES];
    if !receive_all(link, &mut bytes).map_err(broken)? {
        return Ok(None);
    }
    let end = i64::from_be_bytes(bytes);
    u64::try_from(end).map(Some).map_err(|_| nonsense("the end of a log", end))
}

pub(crate) fn send_frame(link: &dyn Link, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let mut head = [0; HEAD_BYTES];
    head[..8].copy_from_slice(&offset.to_be_bytes());
    // A frame has at most `MAX_FRAME_BYTES`.
    head[8..].copy_from_slice(&(bytes.len() as u32).to_be_bytes());
    link.send(&head, bytes)
}

/// Receives the next frame, and adds its bytes to `into`. Returns their physical offset, or `None`
/// at the end of the connection.
pub(crate) fn receive_frame(link: &dyn Link, into: &mut Vec<u8>) -> Result<Option<u64>> {
    let mut head = [0; HEAD_BYTES];
    if !receive_all(link, &mut head).map_err(broken)? {
        return Ok(None);
    }
    let offset = read_i64(&head, 0).unwrap_or(-1);
    let size = read_i32(&head, 8).unwrap_or(-1);
    let offset = u64::try_from(offset).map_err(|_| nonsense("a physical offset", offset))?;
    let allowed = usize::try_from(size).ok().filter(|size| *size <= MAX_FRAME_BYTES);
    let size = allowed.ok_or_else(|| nonsense("the size of a frame", i64::from(size)))?;
    let before = into.len();
    into.resize(before + size, 0);
    if size > 0 && !receive_all(link, into.get_mut(before..).unwrap_or_default()).map_err(broken)? {
        return Err(broken(io::ErrorKind::UnexpectedEof.into()));
    }
    Ok(Some(offset))
}

fn broken(source: io::Error) -> Error {
    match source.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
            Error::new(Status::Io, "the other side has been silent for too long")
        }
        _ => Error::io("the connection broke", source),
    }
}

/// The error for something that is not RocketMQ's replication protocol.
fn nonsense(expected: &'static str, found: i64) -> Error {
    let what = "the other side does not speak RocketMQ's replication protocol";
    Error::new(Status::Corruption, what).expected(expected, found)
}
