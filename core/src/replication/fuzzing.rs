//! Decodes frames without a connection, for the fuzz targets.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::ops::Range;

use super::incoming::Incoming;
use crate::protocol::link::{Link, receive_frame};
use crate::sys::sync::Mutex;

/// A connection on which the other side has sent everything.
#[derive(Debug)]
pub(crate) struct Sent(Mutex<VecDeque<u8>>);

impl Sent {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        Self(Mutex::new(bytes.to_vec().into()))
    }
}

impl Link for Sent {
    fn receive(&self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.lock().read(bytes)
    }

    fn send(&self, _: &[u8], _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn close(&self) {}
}

/// The pieces of a log that an empty slave takes from these frames, with their physical offsets.
/// Ends at the first frame or record that is malformed.
#[must_use]
pub fn copied(frames: &[u8], file_size_bytes: u64) -> Vec<(Range<u64>, Vec<u8>)> {
    let link = Sent::new(frames);
    let mut incoming = Incoming::new(0, file_size_bytes, None);
    let mut pieces = Vec::new();
    loop {
        let expected = incoming.end();
        match receive_frame(&link, incoming.buffer()) {
            Ok(Some(offset)) if offset == expected => {}
            _ => return pieces,
        }
        loop {
            match incoming.take(u64::MAX) {
                Ok(Some((range, piece))) => pieces.push((range, piece.bytes().to_vec())),
                Ok(None) => break,
                Err(_) => return pieces,
            }
        }
    }
}
