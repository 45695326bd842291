//! RocketMQ's requests, as far as master, slave and the client of a cluster need them.
//!
//! A request and its answer have the same form: the length of what follows, the format and the
//! length of the header, the header, and a body. cairnlog writes headers in JSON, and also reads
//! [binary ones](super::binary_header).

use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::Arc;

use serde_json::{Value, json};

use super::binary_header;
pub(crate) use super::link::Link;
use super::link::receive_all;
pub(crate) use super::listener::connect;
use super::listener::{Listener, Socket};
use super::peers::Peers;
use crate::files::codec::read_i32;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The numbers of RocketMQ's requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Request {
    Pull = 11,
    Search = 12,
    Offset = 14,
    SetOffset = 15,
    CreateTopic = 17,
    Topics = 21,
    Configuration = 26,
    State = 28,
    OffsetAtTime = 29,
    MaxOffset = 30,
    MinOffset = 31,
    /// Asks for the message at a physical offset.
    View = 33,
    Heartbeat = 34,
    Unregister = 35,
    EndTransaction = 37,
    /// Asks for the members of a group.
    Members = 38,
    /// A broker asks a producer.
    CheckTransaction = 39,
    Lock = 41,
    Unlock = 42,
    GroupOffsets = 43,
    DelayOffsets = 45,
    Timer = 60,
    /// Writes and reads the key-value table of a name server.
    SetValue = 100,
    Value = 101,
    /// Tells a name server of a broker.
    Register = 103,
    Route = 105,
    Brokers = 106,
    CreateGroup = 200,
    Groups = 201,
    TopicNames = 206,
    /// Lists a namespace of the key-value table of a name server.
    Values = 219,
    Send = 310,
    SendBatch = 320,
    Topic = 351,
    Group = 352,
    /// Cancels a message in the timer.
    Recall = 370,
    /// Tells a slave of RocketMQ who its master is.
    SetMaster = 906,
    /// Asks a master how far its slaves are.
    Slaves = 907,
    Pop = 200_050,
    /// Changes the time for which a popped message is invisible.
    Hide = 200_053,
    Notify = 200_054,
    /// Acknowledges several popped messages.
    Acknowledge = 200_151,
}

impl Request {
    /// The requests that a master may answer.
    const ANSWERED: [Self; 11] = [
        Self::Topics,
        Self::Configuration,
        Self::State,
        Self::Heartbeat,
        Self::Unregister,
        Self::Members,
        Self::GroupOffsets,
        Self::DelayOffsets,
        Self::Timer,
        Self::Groups,
        Self::Send,
    ];
}

/// The most bytes of a request or an answer.
const MAX_BYTES: usize = 128 << 20;
/// The formats of a header.
const JSON_HEADER: u8 = 0;
const BINARY_HEADER: u8 = 1;
/// The code of an answer to a request that the other side does not know.
const NOT_SUPPORTED: i64 = 3;
/// The codes of answers to a request that has succeeded, and to one that has failed.
pub(crate) const SUCCESS: i64 = 0;
const FAILED: i64 = 1;
/// The version 5.3.3 as RocketMQ counts it. A name server reads the registration of a much older
/// broker in another way.
pub(crate) const VERSION: i32 = 479;

/// One request or answer.
#[derive(Debug)]
pub(crate) struct Command {
    /// Always an object.
    pub(crate) header: Value,
    pub(crate) body: Vec<u8>,
}

impl Command {
    pub(crate) fn success(body: Vec<u8>) -> Self {
        Self { header: json!({ "code": SUCCESS }), body }
    }

    fn refusal(code: i64, remark: &str) -> Self {
        Self { header: json!({ "code": code, "remark": remark }), body: Vec::new() }
    }

    pub(crate) fn code(&self) -> Option<i64> {
        self.header["code"].as_i64()
    }

    pub(crate) fn fields(&self) -> &Value {
        &self.header["extFields"]
    }

    /// The body of the answer to a request. Fails if the request was refused.
    pub(crate) fn into_body(self, request: Request) -> Result<Vec<u8>> {
        if self.code() == Some(SUCCESS) {
            return Ok(self.body);
        }
        let remark = self.header["remark"].as_str().unwrap_or_default();
        // The first line says what is wrong. A stack trace can follow.
        let remark = remark.lines().next().unwrap_or_default();
        Err(Error::new(Status::Io, format!("the broker refused a request ({request:?}): {remark}")))
    }
}

pub(crate) fn receive(link: &dyn Link) -> Result<Option<Command>> {
    let broken = |source| Error::io("the connection broke", source);
    let mut lengths = [0; 8];
    if !receive_all(link, &mut lengths).map_err(broken)? {
        return Ok(None);
    }
    let nonsense = || Error::new(Status::Corruption, "the other side is no RocketMQ broker");
    // The highest byte of the header's length is its format.
    let format = std::mem::take(&mut lengths[4]);
    let decode: fn(&[u8]) -> Option<Value> = match format {
        JSON_HEADER => |bytes| serde_json::from_slice(bytes).ok().filter(Value::is_object),
        BINARY_HEADER => binary_header::decode,
        _ => return Err(nonsense()),
    };
    let length = |at| read_i32(&lengths, at).and_then(|length| usize::try_from(length).ok());
    let (all, header) = length(0).zip(length(4)).ok_or_else(nonsense)?;
    let body = all.checked_sub(4).and_then(|rest| rest.checked_sub(header));
    if all > MAX_BYTES {
        return Err(nonsense());
    }
    let body = body.ok_or_else(nonsense)?;
    let mut bytes = vec![0; header + body];
    if !receive_all(link, &mut bytes).map_err(broken)? && !bytes.is_empty() {
        return Err(nonsense());
    }
    let body = bytes.split_off(header);
    Ok(Some(Command { header: decode(&bytes).ok_or_else(nonsense)?, body }))
}

pub(crate) fn send(link: &dyn Link, header: &Value, body: &[u8]) -> Result<()> {
    let header = header.to_string();
    let all = 4 + header.len() + body.len();
    let mut head = Vec::with_capacity(8 + header.len());
    for length in [all, header.len()] {
        let length = i32::try_from(length).map_err(|_| {
            Error::new(Status::Internal, "a frame is too long for RocketMQ's protocol")
        })?;
        head.extend(length.to_be_bytes());
    }
    head.extend(header.as_bytes());
    let sent = link.send(&head, body);
    sent.map_err(|source| Error::io("the connection broke", source))
}

/// Where the master of a slave answers requests. If the options do not say otherwise, this is the
/// port before the one on which it sends its log, as with RocketMQ's brokers.
pub(crate) fn info_address(options: &StoreOptions) -> Result<String> {
    if !options.master_address.is_empty() {
        return Ok(options.master_address.clone());
    }
    let (host, port) = host_and_port(&options.ha_master_address)?;
    Ok(format!("{host}:{}", port - 1))
}

/// Splits the address of a master.
pub(crate) fn host_and_port(address: &str) -> Result<(&str, u16)> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts.filter(|(_, port)| (2..u16::MAX).contains(port)).ok_or_else(|| {
        Error::new(Status::InvalidArgument, "this is no address of a master")
            .expected("a host and a port, as in 10.0.0.1:10912", format!("{address:?}"))
    })
}

/// A connection to a broker or a name server, for one request after the other.
pub(crate) struct Peer(Socket);

impl Peer {
    pub(crate) fn connect(address: &str) -> Result<Self> {
        let failed = |source| Error::io(format!("cannot connect to {address}"), source);
        connect(address).map(Self).map_err(failed)
    }

    /// The address of this machine on this connection.
    pub(crate) fn own_ip(&self) -> Result<IpAddr> {
        let address = self.0.get().and_then(TcpStream::local_addr);
        address.map(|own| own.ip()).map_err(|source| Error::io("the connection broke", source))
    }

    /// Sends a request, and returns the answer, also if it is a refusal.
    pub(crate) fn exchange(
        &self,
        request: Request,
        fields: &Value,
        body: Vec<u8>,
    ) -> Result<Command> {
        let header = json!({
            "code": request as i32, "language": "JAVA", "version": VERSION, "opaque": 1, "flag": 0,
            "extFields": fields,
        });
        send(&self.0, &header, &body)?;
        let ended = || Error::new(Status::Io, "the broker closed the connection without an answer");
        receive(&self.0)?.ok_or_else(ended)
    }

    /// Sends a request, and returns the body of the answer.
    pub(crate) fn ask(&self, request: Request, fields: &Value, body: Vec<u8>) -> Result<Vec<u8>> {
        self.exchange(request, fields, body)?.into_body(request)
    }

    /// Tells this slave from which master it copies. `master` is where that sends its log.
    pub(crate) fn attach(&self, master: &str) -> Result<()> {
        let (host, port) = host_and_port(master)?;
        let fields = json!({
            "masterHaAddress": master, "masterAddress": format!("{host}:{}", port - 1),
            "masterFlushOffset": "0",
        });
        self.ask(Request::SetMaster, &fields, Vec::new()).map(|_| ())
    }
}

/// Sends a request with these fields, and returns the body of the answer.
pub(crate) fn ask(address: &str, request: Request, fields: &Value) -> Result<Vec<u8>> {
    Peer::connect(address)?.ask(request, fields, Vec::new())
}

/// Tells a slave of RocketMQ from which master it copies. `master` is where that sends its log.
///
/// # Errors
///
/// - [`Status::Io`]: the slave does not listen yet, or it refuses the request.
pub fn attach_slave(slave: &str, master: &str) -> Result<()> {
    host_and_port(master)?;
    Peer::connect(slave)?.attach(master)
}

/// The files `topics.json` and `subscriptionGroup.json` for a slave of this master.
///
/// # Errors
///
/// - [`Status::Io`]: the master cannot be asked.
pub fn broker_settings(master: &str) -> Result<[Vec<u8>; 2]> {
    let (host, port) = host_and_port(master)?;
    let ask = |request| ask(&format!("{host}:{}", port - 1), request, &Value::Null);
    Ok([ask(Request::Topics)?, ask(Request::Groups)?])
}

/// Answers the requests of slaves.
#[derive(Debug)]
pub(crate) struct Answering(Listener);

impl Answering {
    /// Listens on an address for slaves that are among these peers. `answer` returns `None` for
    /// a request that it does not know.
    pub(crate) fn start(
        answer: impl Fn(Request, &Command) -> Result<Option<Command>> + Send + Sync + 'static,
        address: SocketAddr,
        peers: Peers,
    ) -> Result<Self> {
        let serve = move |link: Arc<Socket>, peer| {
            if let Err(error) = serve(&*link, &answer) {
                tracing::debug!(%error, %peer, "a connection for requests ended");
            }
        };
        Listener::start(address, peers, serve).map(Self)
    }

    pub(crate) fn stop(&self) {
        self.0.stop();
    }
}

fn serve(
    link: &dyn Link,
    answer: &impl Fn(Request, &Command) -> Result<Option<Command>>,
) -> Result<()> {
    while let Some(asked) = receive(link)? {
        let code = asked.code();
        let known = Request::ANSWERED.into_iter().find(|known| Some(*known as i64) == code);
        let mut answer = match known.map_or(Ok(None), |request| answer(request, &asked)) {
            Ok(Some(answer)) => answer,
            Ok(None) => Command::refusal(NOT_SUPPORTED, "cairnlog does not answer this"),
            Err(error) => Command::refusal(FAILED, &error.to_string()),
        };
        let header = &mut answer.header;
        for same in ["version", "opaque"] {
            header[same] = asked.header[same].clone();
        }
        header["flag"] = 1.into();
        header["language"] = "JAVA".into();
        header["serializeTypeCurrentRPC"] = "JSON".into();
        send(link, &answer.header, &answer.body)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_malformed_request_ends_only_its_connection() {
        let home = IpAddr::from(Ipv4Addr::LOCALHOST);
        let nothing = |_, _: &Command| Ok(Some(Command::success(b"{}".to_vec())));
        let peers = Peers::Named(vec![home]);
        let answering = Answering::start(nothing, (home, 0).into(), peers).unwrap();
        let address = answering.0.address.to_string();
        let peer = Peer::connect(&address).unwrap();
        let ask = |request| peer.ask(request, &Value::Null, Vec::new());
        // The length of what follows, and that of the header.
        for lengths in [[MAX_BYTES as i32 + 1, 4], [3, 0], [8, 5], [8, -1], [-1, 0], [8, 4]] {
            let other = connect(&address).unwrap();
            let mut other = other.get().unwrap();
            let lengths_bytes = lengths.map(i32::to_be_bytes).concat();
            other.write_all(&[&lengths_bytes[..], b"{[}]"].concat()).unwrap();
            // It may answer with a reset, because it has not read everything.
            assert_eq!(other.read(&mut [0; 8]).unwrap_or(0), 0, "{lengths:?}");
            assert_eq!(ask(Request::State).unwrap(), b"{}");
        }
        let refused = ask(Request::SetMaster).unwrap_err().to_string();
        assert!(refused.contains("does not answer this"), "{refused}");
        assert_eq!(ask(Request::Topics).unwrap(), b"{}");
        answering.stop();
    }
}
