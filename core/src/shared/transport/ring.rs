//! The ring: shared memory through which clients send appends that wait for their sync.
//!
//! Each connection has a *slot* for one request or its answer. The [gatherer](super::gather) goes
//! round the slots, and after the sync it wakes all clients with one system call. The socket then
//! carries only an empty frame, to wake a gatherer that sleeps.
//!
//! Only its own client maps a slot, and the leader copies a request before it looks at it. All
//! clients map the *bell*, but a wrong value there only delays the others by [`LOOK_AFTER`].

use std::io;
use std::sync::atomic::Ordering::{Acquire, Relaxed, SeqCst};
use std::time::{Duration, Instant};

use super::link::{CHECK_EVERY, Link};
use super::wire::{Frame, malformed};
use crate::runtime::error::Result;
use crate::sys::region::Region;
use crate::sys::words::Words;
use crate::sys::{Access, Own, SharedMemory, new_memory};

/// How long a client waits before it wakes the leader again. This fails if the leader has gone.
const LOOK_AFTER: Duration = Duration::from_millis(5);

/// 64 KiB. Only the pages that frames have touched take memory.
const SLOT_WORDS: usize = 8 << 10;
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
pub(super) struct Seat {
    slot: Slot,
    bell: Bell,
}

impl Ring {
    pub(super) fn new() -> io::Result<Self> {
        let memory = new_memory(size_of::<[u64; 2]>())?;
        Ok(Self { bell: map(&memory)?, memory: Own::new(memory)?, last: 0 })
    }

    /// Makes a slot, and hands it to the client of a connection.
    pub(super) fn add(&mut self, link: &Link) -> io::Result<Slot> {
        let memory = new_memory(size_of::<[u64; SLOT_WORDS]>())?;
        self.last = self.last.wrapping_add(1);
        let slot = Slot { words: map(&memory)?, number: self.last };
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
        let (whole, rest) = fields.as_chunks();
        if whole.len() >= words.len() {
            return false;
        }
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        for (word, bytes) in words.iter().zip(whole.iter().chain([&last])) {
            word.store(u64::from_ne_bytes(*bytes), Relaxed);
        }
        head.store(kind | fields.len() as u64, SeqCst);
        true
    }

    /// Copies the fields. Fails if their length is wrong.
    pub(super) fn copy_to(&self, fields: &mut Vec<u8>) -> Result<()> {
        let [head, words @ ..] = &*self.words;
        let length = head.load(Acquire) as u32 as usize;
        let words = words.get(..length.div_ceil(8)).ok_or_else(malformed)?;
        fields.clear();
        fields.extend(words.iter().flat_map(|word| word.load(Relaxed).to_ne_bytes()));
        fields.truncate(length);
        Ok(())
    }
}

impl Seat {
    /// Takes what [`Ring::add`] has sent. `None` if one of the processes cannot share memory.
    pub(super) fn new(number: u8, files: &[SharedMemory]) -> Option<Self> {
        let [slot, bell] = files else { return None };
        Some(Self { slot: Slot { words: map(slot).ok()?, number }, bell: map(bell).ok()? })
    }

    /// Puts a request into the slot. Returns false if it is too long.
    pub(super) fn ask(&self, link: &Link, request: &Frame) -> io::Result<bool> {
        // If the program has closed the socket, the request goes on a new connection. The leader
        // must not find it here, too.
        link.socket().get()?;
        Ok(self.slot.put(ASKED, request.fields()))
    }

    /// Waits for the answer to the request. `None` if it comes on the socket.
    pub(super) fn answer(
        &self,
        link: &Link,
        goes_on: impl Fn() -> bool,
    ) -> io::Result<Option<Vec<u8>>> {
        let wake_leader = || link.send(Frame::new().bytes(), &goes_on);
        if self.bell[SLEEPS].swap(0, SeqCst) != 0 {
            wake_leader()?;
        }
        let is_answered = || self.slot.words[0].load(Acquire) & ANSWERED != 0;
        let mut first_look = None;
        while !self.bell.wait_as(ANSWERS, self.slot.bit(), LOOK_AFTER, is_answered) {
            let is_late = first_look.get_or_insert_with(Instant::now).elapsed() >= CHECK_EVERY;
            let lives = wake_leader().is_ok() && (!is_late || goes_on());
            if !lives && !is_answered() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
        }
        let mut answer = Vec::new();
        self.slot.copy_to(&mut answer).map_err(|_| io::ErrorKind::InvalidData)?;
        Ok(Some(answer).filter(|answer| !answer.is_empty()))
    }
}

fn map<const N: usize>(memory: &SharedMemory) -> io::Result<Words<N>> {
    let region = Region::map(memory, size_of::<[u64; N]>(), Access::Write)?;
    Words::new(region).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
#[cfg(target_os = "linux")]
impl Seat {
    /// Does what no client does: asks with any length, and says that the gatherer is awake.
    pub(super) fn scribble(&self, length: u32) {
        self.slot.words[0].store(ASKED | u64::from(length), SeqCst);
        self.bell[SLEEPS].store(0, SeqCst);
    }
}
