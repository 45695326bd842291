//! What a process of a shared store can ask its leader to append.

use cairnlog_log::internals::Appends;

use crate::types::message::Message;

#[derive(Debug, Clone, Copy)]
#[expect(clippy::large_enum_variant, reason = "it lives on the stack for one call")]
pub(crate) enum Submission<'a> {
    Messages(Appends<'a>),
    /// The message of a new transaction.
    Half(&'a Message<'a>),
}

impl Submission<'_> {
    /// The number of results if all goes well.
    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Messages(appends) => appends.count(),
            Self::Half(_) => 1,
        }
    }

    /// Whether one of the messages waits for its sync in a sync store.
    pub(crate) fn wait(&self) -> bool {
        match self {
            Self::Messages(appends) => appends.wait(),
            Self::Half(message) => message.wait_store_ok,
        }
    }
}
