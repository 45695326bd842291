//! The settings with which a broker runs now. An operator can change them at any time.

use super::{Answer, Call, Client, Peer};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;

/// Lines as in `broker.conf`.
#[derive(Debug)]
pub(super) struct BrokerSettings(pub(super) String);

impl BrokerSettings {
    pub(super) fn of(client: &Client, broker: &Peer) -> Result<Self> {
        client.call(broker, &Call::new(Request::Configuration)).and_then(Self::in_answer)
    }

    pub(super) fn in_answer(answer: Answer) -> Result<Self> {
        Ok(Self(String::from_utf8_lossy_owned(answer.accepted()?.take_body())))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    }

    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.get(name) == Some(value)
    }

    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }
}
