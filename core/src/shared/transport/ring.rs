//! The ring: shared memory through which clients send appends that wait for their sync.
//!
//! Each connection has a *slot* for one request or its answer. The [gatherer](super::gather) goes
//! round the slots, and after the sync it wakes all clients with one system call. The socket then
//! carries only an empty frame, to wake a gatherer that sleeps.
//!
//! Only its own client maps a slot, and the leader copies a request before it looks at it. All
//! clients map the *bell*, but a wrong value there only delays the others by [`WAKE_AGAIN_AFTER`].

use std::io;
use std::sync::atomic::Ordering::{Acquire, SeqCst};
use std::time::{Duration, Instant};

use super::link::{CHECK_EVERY, Link};
use super::slot::{SLOT_WORDS, copy_fields, put_fields};
use super::wire::Frame;
use crate::runtime::error::Result;
use crate::sys::words::Words;
use crate::sys::{Own, SharedMemory};

/// How long a client waits before it wakes the leader again. This fails if the leader has gone.
const WAKE_AGAIN_AFTER: Duration = Duration::from_millis(5);

/// The first word of a slot has one of these, and the length of the fields that follow it.
const ASKED: u64 = 1 << 32;
const ANSWERED: u64 = 2 << 32;

/// The words of the bell: the signal for which clients wait, and whether the gatherer sleeps.
const ANSWERS: usize = 0;
const SLEEPS: usize = 1;
type Bell = Words<2>;

/// The leader's side.
#[derive(Debug)]
pub(super) struct Ring {
    memory: Own<SharedMemory>,
    bell: Bell,
    /// The number of the last slot. Numbers only choose whom to wake, so they may repeat.
    last: u8,
}

/// The slot of a connection.
#[derive(Debug)]
pub(super) struct Slot {
    words: Words<SLOT_WORDS>,
    number: u8,
}

/// A client's side.
#[derive(Debug)]
pub(super) struct RingClient {
    slot: Slot,
    bell: Bell,
}

impl Ring {
    pub(super) fn new() -> io::Result<Self> {
        let (bell, memory) = Words::new_shared()?;
        Ok(Self { bell, memory: Own::new(memory)?, last: 0 })
    }

    /// Makes a slot, and hands it to the client of a connection.
    pub(super) fn add(&mut self, link: &Link) -> io::Result<Slot> {
        let (words, memory) = Words::new_shared()?;
        self.last = self.last.wrapping_add(1);
        let slot = Slot { words, number: self.last };
        link.send_files(slot.number, &[&memory, self.memory.get()?])?;
        Ok(slot)
    }

    /// Tells the clients whether they must wake the gatherer.
    pub(super) fn set_sleeps(&self, sleeps: bool) {
        self.bell[SLEEPS].store(sleeps.into(), SeqCst);
    }

    /// Wakes the clients that have one of these [bits](Slot::bit).
    pub(super) fn wake(&self, bits: u32) {
        self.bell.signal_to(ANSWERS, bits);
    }
}

impl Slot {
    pub(super) fn bit(&self) -> u32 {
        1 << (self.number % 32)
    }

    pub(super) fn has_request(&self) -> bool {
        self.words[0].load(SeqCst) & ASKED != 0
    }

    /// Returns false if the answer is too long. The client then expects it on the socket.
    pub(super) fn answer(&self, fields: &[u8]) -> bool {
        let fits = self.put(ANSWERED, fields);
        if !fits {
            self.put(ANSWERED, &[]);
        }
        fits
    }

    /// Returns false if the fields are too long.
    fn put(&self, kind: u64, fields: &[u8]) -> bool {
        let [head, words @ ..] = &*self.words;
        let fits = put_fields(words, fields);
        if fits {
            head.store(kind | fields.len() as u64, SeqCst);
        }
        fits
    }

    /// Copies the fields. Fails if their length is wrong.
    pub(super) fn copy_to(&self, fields: &mut Vec<u8>) -> Result<()> {
        let [head, words @ ..] = &*self.words;
        copy_fields(words, head.load(Acquire), fields)
    }
}

impl RingClient {
    /// Takes what [`Ring::add`] has sent. `None` if one of the processes cannot share memory.
    pub(super) fn new(number: u8, files: &[SharedMemory]) -> Option<Self> {
        let [slot, bell] = files else { return None };
        let slot = Slot { words: Words::map(slot).ok()?, number };
        Some(Self { slot, bell: Words::map(bell).ok()? })
    }

    /// Puts a request into the slot. Returns false if it is too long.
    pub(super) fn ask(&self, request: &Frame) -> bool {
        self.slot.put(ASKED, request.fields())
    }

    /// Waits for the answer to the request, and copies it. Returns false if it comes on the socket.
    pub(super) fn answer(
        &self,
        link: &Link,
        answer: &mut Vec<u8>,
        goes_on: impl Fn() -> bool,
    ) -> io::Result<bool> {
        let wake_leader = || link.send(Frame::new().bytes(), &goes_on);
        if self.bell[SLEEPS].swap(0, SeqCst) != 0 {
            wake_leader()?;
        }
        let is_answered = || self.slot.words[0].load(Acquire) & ANSWERED != 0;
        let mut first_look = None;
        while !self.bell.wait_as(ANSWERS, self.slot.bit(), WAKE_AGAIN_AFTER, is_answered) {
            let is_late = first_look.get_or_insert_with(Instant::now).elapsed() >= CHECK_EVERY;
            let lives = wake_leader().is_ok() && (!is_late || goes_on());
            if !lives && !is_answered() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
        }
        self.slot.copy_to(answer).map_err(|_| io::ErrorKind::InvalidData)?;
        Ok(!answer.is_empty())
    }
}

#[cfg(test)]
impl RingClient {
    /// Does what no client does: asks with any length, and says that the gatherer is awake.
    pub(super) fn scribble(&self, length: u32) {
        self.slot.words[0].store(ASKED | u64::from(length), SeqCst);
        self.bell[SLEEPS].store(0, SeqCst);
    }
}
