//! A store that several processes have open.
//!
//! 1. The process that has the lock of the store is its *leader*. It has the engine, and listens on
//!    a socket in the store's directory. The others are *clients*.
//! 2. Every process reads the files itself, and asks the leader for everything else. The leader
//!    asks itself by direct calls, so a program cannot tell which role its process has.
//! 3. When the leader has gone, a client takes over. This is a *failover*.
//! 4. Each message of a client has a mark with its *session* and a number. So after a failover, the
//!    client finds out which of its messages were stored, and sends only the others again.
//!
//! | Part | Job |
//! |---|---|
//! | `backend/`, `fork` | the operations of a store; the same store in a forked child |
//! | `client/` | what each process keeps: its view of the log, its consumers, its threads |
//! | `election` | finds the leader, or takes over |
//! | `leader/` | what the leader answers, and how |
//! | `offer` | messages that a consumer has prefetched |
//! | `settings`, `temporary` | the options that belong to the store; those of commands |
//! | `transport/` | frames between processes |

mod backend;
mod client;
mod election;
mod fork;
mod leader;
mod offer;
mod settings;
mod temporary;
#[cfg(test)]
mod tests;
mod transport;

pub(crate) use backend::is_shared;
pub(crate) use fork::SharedHandle;
pub(crate) use settings::{
    Opener, open_exclusive, options_in_effect, options_without_sharing, preset_in_effect,
};
#[cfg(test)]
pub(crate) use {
    leader::calls::{APPEND, Call},
    transport::losses::NEXT_LOSS,
};
