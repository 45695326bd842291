//! Requests of clients and answers of the leader, on a socket or in shared memory.
//!
//! 1. A request or an answer is a frame: its length (4 bytes) and its fields. A malformed frame
//!    ends its connection, and harms no other connection.
//! 2. Each connection begins with a [greeting], which checks that both sides speak one protocol.
//! 3. A client sends one request on a connection, and waits for the answer. It keeps connections
//!    that it does not use at the moment, so several threads can send at the same time. The leader
//!    has a thread for each connection, but one for all with appends that wait for their sync.
//!    On Linux, these appends go through [shared memory](ring), and so do the frames of any
//!    [busy connection](mailbox).
//! 4. If the connection ends, the leader has gone. If the leader is stalled, a call can give up;
//!    see [leader_wait].

mod appends;
mod connection;
mod errors;
mod gather;
mod greeting;
mod leader_wait;
mod link;
#[cfg(test)]
pub(super) mod losses;
mod mailbox;
mod ring;
mod server;
mod session;
mod slot;
mod spin;
mod values;
mod wire;

pub(super) use appends::{AnswerWhen, Appended, MessageBytes, Sender, put_appends, with_appends};
pub(super) use connection::Line;
pub(super) use gather::{Gather, GathererWaker};
pub(super) use leader_wait::{Limit, milliseconds};
pub(super) use link::{CHECK_EVERY, Link};
pub(super) use server::{Reply, Serve, Server};
pub(super) use session::{NoAnswer, Session, new_id};
pub(super) use wire::{EncodedAnswer, Fields, Frame, Wire, malformed, structs};
