//! Requests to brokers and name servers, their signature, and their answers.

use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Map, Value, json};
use sha1::Sha1;

use crate::collections::OrderedMap;
use crate::options::{Secret, StoreOptions};
use crate::protocol::remoting::{Command, Request, VERSION};
use crate::runtime::error::{Error, Result};
use crate::state::parse_json;
use crate::types::status::Status;

/// The codes of RocketMQ's answers.
pub(in crate::cluster) mod code {
    pub(in crate::cluster) const SUCCESS: i64 = 0;
    pub(in crate::cluster) const SYSTEM_ERROR: i64 = 1;
    pub(in crate::cluster) const BUSY: i64 = 2;
    pub(in crate::cluster) const FLUSH_DISK_TIMEOUT: i64 = 10;
    pub(in crate::cluster) const SLAVE_NOT_AVAILABLE: i64 = 11;
    pub(in crate::cluster) const FLUSH_SLAVE_TIMEOUT: i64 = 12;
    pub(in crate::cluster) const NOT_AVAILABLE: i64 = 14;
    pub(in crate::cluster) const NO_PERMISSION: i64 = 16;
    pub(in crate::cluster) const NO_TOPIC: i64 = 17;
    pub(in crate::cluster) const PULL_NOT_FOUND: i64 = 19;
    pub(in crate::cluster) const PULL_OFFSET_MOVED: i64 = 21;
    pub(in crate::cluster) const NOT_FOUND: i64 = 22;
    pub(in crate::cluster) const NO_GROUP: i64 = 26;
    pub(in crate::cluster) const POLLING_FULL: i64 = 209;
    pub(in crate::cluster) const POLLING_TIMEOUT: i64 = 210;
    pub(in crate::cluster) const GO_AWAY: i64 = 1500;
}

/// A request with its fields.
#[derive(Debug, Clone)]
pub(in crate::cluster) struct Call {
    pub(super) request: Request,
    /// Sorted, as the signature needs them.
    fields: OrderedMap<&'static str, String>,
    pub(super) body: Vec<u8>,
    /// How long the broker may wait before it answers.
    pub(super) wait: Duration,
}

impl Call {
    pub(in crate::cluster) fn new(request: Request) -> Self {
        Self { request, fields: OrderedMap::new(), body: Vec::new(), wait: Duration::ZERO }
    }

    pub(in crate::cluster) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.fields.insert(name, value.to_string());
        self
    }

    /// Adds the fields that name a queue of a broker.
    pub(in crate::cluster) fn on(self, topic: &str, queue_id: i32) -> Self {
        self.with("topic", topic).with("queueId", queue_id)
    }

    pub(in crate::cluster) fn body(self, body: impl Into<Vec<u8>>) -> Self {
        Self { body: body.into(), ..self }
    }

    pub(in crate::cluster) fn waiting(self, wait: Duration) -> Self {
        Self { wait, ..self }
    }

    pub(super) fn header(&self, opaque: i32, keys: Option<&Keys>) -> Value {
        let mut fields: OrderedMap<_, _> = self.fields.iter().map(|(n, v)| (*n, &**v)).collect();
        let signature;
        if let Some(keys) = keys {
            fields.insert("AccessKey", &keys.access);
            signature = keys.sign(fields.values().map(|value| value.as_bytes()), &self.body);
            fields.insert("Signature", &signature);
        }
        json!({
            "code": self.request as i32, "language": "OTHER", "version": VERSION, "opaque": opaque,
            "flag": 0, "extFields": fields,
        })
    }
}

/// The user's name and password.
#[derive(Debug, Clone)]
pub(super) struct Keys {
    access: String,
    secret: Secret,
}

impl Keys {
    /// Takes each key from its option, or else from the environment.
    pub(super) fn of(options: &StoreOptions) -> Result<Option<Self>> {
        let choose = |given: &str, variable| match given {
            "" => std::env::var(variable).unwrap_or_default().trim().to_owned(),
            _ => given.to_owned(),
        };
        let access = choose(&options.access_key, "ROCKETMQ_ACCESS_KEY");
        let secret = choose(options.secret_key.reveal(), "ROCKETMQ_SECRET_KEY");
        if access.is_empty() != secret.is_empty() {
            let what = "a cluster needs both access_key and secret_key, or neither";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        Ok((!access.is_empty()).then(|| Self { access, secret: secret.into() }))
    }

    fn sign<'v>(&self, values: impl Iterator<Item = &'v [u8]>, body: &[u8]) -> String {
        // A key can have any length.
        let Ok(mut mac) = Hmac::<Sha1>::new_from_slice(self.secret.reveal().as_bytes()) else {
            return String::new();
        };
        values.for_each(|value| mac.update(value));
        mac.update(body);
        BASE64_STANDARD.encode(mac.finalize().into_bytes())
    }
}

/// The answer to a request, which may be a refusal. Also a request that a broker has sent.
#[derive(Debug)]
pub(in crate::cluster) struct Answer {
    pub(super) request: Request,
    pub(super) command: Command,
    /// The address of the server.
    pub(super) from: Arc<str>,
    pub(in crate::cluster) connection: ConnectionId,
}

/// Tells the connections of a process apart. A server has not restarted between two answers that
/// have the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cluster) struct ConnectionId(u64);

impl ConnectionId {
    pub(super) fn new() -> Self {
        static IDS: AtomicU64 = AtomicU64::new(0);
        Self(IDS.fetch_add(1, Ordering::Relaxed))
    }
}

impl Answer {
    pub(in crate::cluster) fn code(&self) -> i64 {
        self.command.code().unwrap_or(code::SYSTEM_ERROR)
    }

    /// Whether the broker did nothing, and may accept the same request later.
    pub(in crate::cluster) fn is_busy(&self) -> bool {
        // In its first second, a broker has no statistics.
        [code::BUSY, code::NOT_AVAILABLE, code::GO_AWAY].contains(&self.code())
            || (self.request, self.code()) == (Request::State, code::SYSTEM_ERROR)
    }

    /// Whether the broker does not have the topic, or not so many queues of it.
    pub(in crate::cluster) fn lacks_queue(&self) -> bool {
        let remark = self.remark();
        self.code() == code::NO_TOPIC || remark.contains("queueId[") && remark.contains("illegal")
    }

    /// The first line of the remark says what is wrong. A stack trace can follow.
    pub(in crate::cluster) fn remark(&self) -> &str {
        self.command.header["remark"].as_str().and_then(|it| it.lines().next()).unwrap_or_default()
    }

    /// Fails unless the request has succeeded.
    pub(in crate::cluster) fn accepted(self) -> Result<Self> {
        if self.code() == code::SUCCESS { Ok(self) } else { Err(self.refusal()) }
    }

    /// Like [`Answer::accepted`], but `None` for this code.
    pub(in crate::cluster) fn unless(self, missing: i64) -> Result<Option<Self>> {
        (self.code() != missing).then(|| self.accepted()).transpose()
    }

    pub(in crate::cluster) fn refusal(&self) -> Error {
        let status = match self.code() {
            _ if self.is_busy() => Status::BrokerUnavailable,
            code::NO_PERMISSION => Status::PermissionDenied,
            _ => Status::BrokerRefused,
        };
        let request = self.request;
        let code = self.code();
        let remark = self.remark();
        Error::new(status, format!("{} refused {request:?} with code {code}: {remark}", self.from))
    }

    pub(in crate::cluster) fn text(&self, name: &str) -> &str {
        self.command.fields()[name].as_str().unwrap_or_default()
    }

    pub(in crate::cluster) fn number<T: FromStr>(&self, name: &str) -> Result<T> {
        self.text(name).parse().map_err(|_| self.malformed(name))
    }

    pub(in crate::cluster) fn json(&self) -> Result<Map<String, Value>> {
        parse_json(&self.command.body).ok().flatten().ok_or_else(|| self.malformed("its body"))
    }

    pub(in crate::cluster) fn take_body(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.command.body)
    }

    pub(in crate::cluster) fn malformed(&self, part: &str) -> Error {
        let what =
            format!("the answer of {} to {:?} is malformed in {part}", self.from, self.request);
        Error::new(Status::Corruption, what)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value is that of `hmac.digest(b"pears", b"adatbody", "sha1")` in Python.
    #[test]
    fn the_signature_covers_the_sorted_fields_and_the_body() {
        let keys = Keys { access: "ada".to_owned(), secret: "pears".into() };
        let header =
            Call::new(Request::Route).with("topic", "t").body("body").header(1, Some(&keys));
        assert_eq!(header["extFields"]["Signature"], "OwhQegzQQqnTwprruJ5SwcVYXLk=");
        assert!(!format!("{header} {keys:?}").contains("pears"));
    }
}
