//! How several processes write to one store.
//!
//! 1. The process that has the lock of the store is its *writer*. It listens on a socket in the
//!    directory of the store. The others are *members*: they read the files themselves, and send
//!    everything else to the writer.
//! 2. A member sends one request on a connection, and waits for the answer. It keeps connections
//!    that it does not use at the moment, so several threads can send at the same time. The writer
//!    has a thread for each connection, but one for all with appends that wait for their sync.
//!    On Linux, these appends go through [shared memory](ring).
//! 3. If the connection ends, or if nobody has the lock any more, the writer has gone. The member
//!    then looks for the next one, or opens the store and becomes the writer itself.
//! 4. Each message of a member has a property with the *session* of the member and a number. So the
//!    member finds out which of its messages the last writer has stored, and sends only the others
//!    again.
//! 5. A request or an answer is a frame: its length (4 bytes) and its fields. A malformed frame
//!    ends its connection, and harms nobody else.

mod appends;
mod connection;
mod errors;
mod gather;
mod link;
mod ring;
mod server;
mod session;
mod wire;

pub(crate) use appends::{
    AnswerWhen, Appended, Appends, Positions, Sender, encoded_message, with_appends, with_message,
};
pub(crate) use connection::Line;
pub(crate) use gather::Gather;
pub(crate) use link::Link;
pub(crate) use server::{Reply, Serve, Server};
pub(crate) use session::{Lost, Session, new_id};
pub(crate) use wire::{Fields, Frame, Wire, choices, malformed, structs};

/// The version of the frames. A member and a writer with different ones do not work together.
pub(crate) const PROTOCOL: u32 = 5;
/// The number of the first request on each connection.
pub(crate) const HELLO: u8 = 0;
/// The number of the request to send only appends on a connection from now on, which wait for their
/// sync. Its answer is one byte, with the memory of the [ring].
pub(crate) const GATHER: u8 = 4;
