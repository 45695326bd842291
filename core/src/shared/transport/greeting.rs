//! The first request on each connection, by which two versions of cairnlog agree on a protocol.
//!
//! Each side names the oldest and the newest protocol that it speaks, and both use the newest one
//! that they have in common. The greeting itself never changes, except that fields may follow it.
//! A version that adds a protocol must keep the one before, so that an upgrade can overlap.

use super::wire::{Fields, Frame, Wire, malformed, structs};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The number of the request.
const HELLO: u8 = 0;
/// From this protocol on, a leader knows temporary settings. Version 0.1.0 speaks protocol 6.
pub(crate) const WITH_TEMPORARY_SETTINGS: u32 = 7;
/// From this protocol on, the error of a retry can have a traceback.
pub(crate) const WITH_TRACEBACKS: u32 = 7;
/// From this protocol on, a leader knows which jobs were finished by groups that have left.
pub(crate) const WITH_LEFTOVERS: u32 = 8;
/// The options of a consumer that a leader knows only from a protocol on.
pub(crate) const LATER_OPTIONS: [(&str, u32); 4] = [
    ("continues", 9),
    ("key_max_in_flight", 9),
    ("topic_key_max_in_flight", 9),
    ("result_ttl_ms", 9),
];

/// From this protocol on, a leader knows the setting `when_full`.
pub(crate) const WITH_WHEN_FULL: u32 = 9;

/// The first protocol that has the request with a number.
pub(super) fn protocol_of(request: u8) -> u32 {
    match request {
        ..75 => 6,
        75..110 => 7,
        110..130 => 8,
        130..140 => 9,
        140.. => 10,
    }
}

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
        Self { oldest: 6, newest: 10, version: env!("CARGO_PKG_VERSION").to_owned() }
    }

    /// Version 0.0.3 speaks only this protocol. As a client it sends only its number, and as the
    /// leader it answers any other one with an error.
    fn first() -> Self {
        Self { oldest: 5, newest: 5, version: "0.0.3".to_owned() }
    }

    /// The protocol that both use. `None` if they have none in common.
    fn agree(&self, other: &Self) -> Option<u32> {
        Some(self.newest.min(other.newest)).filter(|both| *both >= self.oldest.max(other.oldest))
    }

    pub(super) fn request(&self) -> Frame {
        let mut frame = Frame::new();
        frame.put(&HELLO);
        self.put(&mut frame);
        frame
    }

    /// Answers the first request of a client. Also returns whether the connection can be used.
    pub(super) fn answer(&self, mut request: Fields<'_>) -> Result<(Frame, bool)> {
        if request.take::<u8>()? != HELLO {
            return Err(malformed());
        }
        let mut answer = Frame::new();
        if request.0 == Self::first().oldest.to_le_bytes() {
            let error = mismatch(&format!("process {}", std::process::id()), self, &Self::first());
            answer.put(&Err::<(), _>(error));
            return Ok((answer, false));
        }
        let client = request.take()?;
        answer.put(&Ok(self.clone()));
        Ok((answer, self.agree(&client).is_some()))
    }

    /// The protocol of the connection after this answer. `leader` names its process.
    pub(super) fn check(&self, answer: Result<Self>, leader: impl Fn() -> String) -> Result<u32> {
        let other = answer.unwrap_or_else(|_| Self::first());
        self.agree(&other).ok_or_else(|| mismatch(&leader(), &other, self))
    }
}

impl std::fmt::Display for Greeting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { oldest, newest, version } = self;
        if oldest == newest {
            write!(f, "version {version} (protocol {newest})")
        } else {
            write!(f, "version {version} (protocols {oldest} to {newest})")
        }
    }
}

/// The error for a call or an option that the leader does not know.
pub(crate) fn leader_lacks(what: &str) -> Error {
    let what =
        format!("the leader of the store has an earlier version of cairnlog, without {what}");
    Error::new(Status::Unsupported, what).advise("upgrade all processes")
}

fn mismatch(process: &str, leader: &Greeting, client: &Greeting) -> Error {
    let what =
        format!("{process} leads the store with cairnlog {leader}, and this process has {client}");
    Error::new(Status::StoreLocked, what)
        .advise("end the processes of the older version; lock_timeout_ms waits for that")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speaks(oldest: u32, newest: u32) -> Greeting {
        Greeting { oldest, newest, version: format!("0.{newest}.0") }
    }

    /// Returns whether the leader continues, and what the client makes of its answer.
    fn meet(client: &Greeting, leader: &Greeting) -> (bool, Result<()>) {
        let (answer, goes_on) = leader.answer(Fields(client.request().fields())).unwrap();
        let answer = Fields(answer.fields()).take().unwrap();
        (goes_on, client.check(answer, || "process 7".to_owned()).map(drop))
    }

    #[test]
    fn versions_with_a_common_protocol_work_together() {
        for (one, other, both) in [((6, 6), (6, 7), 6), ((6, 8), (7, 9), 8), ((6, 6), (6, 6), 6)] {
            let one = speaks(one.0, one.1);
            let other = speaks(other.0, other.1);
            for (client, leader) in [(&one, &other), (&other, &one)] {
                assert_eq!(client.agree(leader), Some(both));
                assert!(matches!(meet(client, leader), (true, Ok(()))));
            }
        }
    }

    /// Version 0.3.0 speaks protocol 8, and closes the connection for a request that it lacks.
    #[test]
    fn a_later_call_needs_a_later_protocol() {
        assert_eq!([81, 124, 130, 140].map(protocol_of), [7, 8, 9, 10]);
        assert_eq!(Greeting::own().newest, protocol_of(u8::MAX));
    }

    #[test]
    fn both_sides_refuse_without_one_and_the_error_names_them() {
        let (goes_on, outcome) = meet(&speaks(6, 6), &speaks(7, 8));
        assert!(!goes_on);
        let said = outcome.unwrap_err().to_string();
        let named = "process 7 leads the store with cairnlog version 0.8.0 (protocols 7 to 8), \
                     and this process has version 0.6.0 (protocol 6)";
        assert!(said.starts_with(named), "{said}");
    }
}
