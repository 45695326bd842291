//! A call that reads a scan or a tail is a series of *steps*, of which none waits. Between them,
//! the caller waits in its own way: on a thread, in an event loop, or on a virtual thread.
//!
//! [`Call::at_end`] has the rules for a step that has found no message:
//!
//! 1. If the store is closed, the call ends. It fails if messages are left.
//! 2. If a reader lacks a part of the log that it can get, the call waits for that.
//! 3. If a wanted message waits for a sync, the call asks for it and waits.
//! 4. While the call has time, it waits for new messages.
//!
//! The timeout ends only the last of these waits, and that for a sync which is overdue. So a call
//! finds each message that was appended before it. After the timeout, it asks for only one more
//! sync, because a stalled leader makes none.

use std::time::{Duration, Instant};

use super::wait::{Awaited, Wait};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The result of a step.
#[derive(Debug)]
#[must_use]
pub enum Step {
    /// It has passed messages to its sink, or found one that the sink has refused.
    Read {
        /// Whether it has seen no further one.
        is_at_end: bool,
    },
    /// It has searched a part of the log in vain. The caller can check for an interrupt, and then
    /// takes the next step.
    Pause,
    /// The caller waits for this, and then takes the next step.
    Wait(Wait),
    /// The call is over without a message. A later one can find some.
    TimedOut,
    /// There will never be another message.
    End,
}

/// What a step needs to know about a scan or a tail that has found no message.
pub trait ReadEnd {
    /// Whether the store or the reader was closed.
    fn is_closed(&self) -> bool;

    /// Whether a close takes messages that it may want. If the call `has_waited` for new ones,
    /// only those count of which it knows.
    fn has_messages_left(&self, has_waited: bool) -> bool;

    /// What must happen before it can tell where the log ends.
    fn catch_up(&self) -> Option<Box<dyn Awaited>>;

    /// Asks for the sync that it needs, if there is one.
    fn begin_sync(&self) -> Option<Result<Box<dyn Awaited>>>;

    /// The next message that it has not examined.
    fn arrival(&self) -> Result<Box<dyn Awaited>>;
}

const IS_BEGUN: u8 = 1;
const MAY_WAIT: u8 = 2;
const IS_FURTHER: u8 = 4;
const HAS_WAITED: u8 = 8;
const HAS_LAST_SYNC: u8 = 16;

/// One call of a program, from its first step to its last.
#[derive(Debug, Clone, Copy)]
pub struct Call {
    /// `None` if it does not wait, or has no limit.
    deadline: Option<Instant>,
    flags: u8,
}

impl Call {
    /// A call that waits for at most this time. One that is too long for the clock is no limit.
    #[must_use]
    #[inline]
    pub fn new(timeout: Duration) -> Self {
        if timeout.is_zero() {
            return Self { deadline: None, flags: IS_BEGUN };
        }
        Self { deadline: Instant::now().checked_add(timeout), flags: IS_BEGUN | MAY_WAIT }
    }

    /// A call for more messages, after the first one that the program has asked for. It takes what
    /// is near, skips no damage, and neither waits nor fails. The next call meets what stopped it.
    #[must_use]
    pub fn further() -> Self {
        Self { deadline: None, flags: IS_BEGUN | IS_FURTHER }
    }

    /// For a binding that keeps a call as numbers: its time and its [state](Self::state). The state
    /// of a new call is 0.
    #[must_use]
    pub fn resume(time_left: Duration, state: u8) -> Self {
        if state == 0 {
            return Self::new(time_left);
        }
        Self { deadline: Instant::now().checked_add(time_left), flags: state }
    }

    /// All of the call but its time. Only a step that returns a wait changes it.
    #[must_use]
    pub fn state(self) -> u8 {
        self.flags
    }

    /// Takes steps and waits on this thread, until the call is over. Returns whether it has read.
    #[inline]
    pub fn run(mut self, mut step: impl FnMut(&mut Self) -> Result<Step>) -> Result<bool> {
        loop {
            match step(&mut self)? {
                Step::Read { .. } => return Ok(true),
                Step::Pause => {}
                Step::Wait(wait) => wait.block()?,
                Step::TimedOut | Step::End => return Ok(false),
            }
        }
    }

    /// Whether it is a call for [further](Self::further) messages.
    #[must_use]
    #[inline]
    pub fn is_further(self) -> bool {
        self.has(IS_FURTHER)
    }

    /// Whether its timeout is more than zero.
    #[inline]
    pub(crate) fn may_wait(self) -> bool {
        self.has(MAY_WAIT)
    }

    /// Whether it can still wait for new messages.
    #[must_use]
    pub fn has_time(self) -> bool {
        self.may_wait() && self.deadline.is_none_or(|deadline| Instant::now() < deadline)
    }

    /// Waits for new messages, for the time that is left.
    pub fn wait_for(&mut self, arrival: Box<dyn Awaited>) -> Step {
        self.flags |= HAS_WAITED;
        Step::Wait(Wait::optional(arrival, self.deadline))
    }

    /// Decides how the call continues after a step that has found no message.
    pub fn at_end(&mut self, end: &dyn ReadEnd) -> Result<Step> {
        if end.is_closed() {
            return self.end_by_close(end);
        }
        if let Some(awaited) = end.catch_up() {
            return Ok(Step::Wait(Wait::required(awaited, false)));
        }
        let has_time = self.has_time();
        let sync = if self.has(HAS_LAST_SYNC) { None } else { end.begin_sync() };
        let step = match sync {
            Some(Ok(sync)) if sync.is_overdue() => {
                Ok(if has_time { self.wait_for(sync) } else { Step::TimedOut })
            }
            Some(sync) => sync.map(|sync| {
                self.flags |= if has_time { 0 } else { HAS_LAST_SYNC };
                Step::Wait(Wait::required(sync, end.has_messages_left(true)))
            }),
            None if has_time => end.arrival().map(|arrival| self.wait_for(arrival)),
            None => Ok(Step::TimedOut),
        };
        match step {
            Err(error) if error.status() == Status::StoreClosed => self.end_by_close(end),
            step => step,
        }
    }

    fn end_by_close(self, end: &dyn ReadEnd) -> Result<Step> {
        if end.has_messages_left(self.has(HAS_WAITED)) {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        Ok(Step::End)
    }

    #[inline]
    fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}
