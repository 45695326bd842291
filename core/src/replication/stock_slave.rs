//! Lets a slave of RocketMQ serve the messages of this store to RocketMQ's consumers. The option
//! `stock_slave_address` names it.
//!
//! The name server knows no master for that slave, so the slave acts as one for consumers. It keeps
//! their offsets, and never asks this store for anything but the log. Three things it cannot do by
//! itself:
//!
//! 1. *Learn topics.* This store creates them in the slave, as an administrator would.
//! 2. *Learn how far the groups of this program are.* This store moves their offsets forward in
//!    the slave, unless the group has consumers there.
//! 3. *Store a message that a consumer sends back.* The consumer then sends the message to any
//!    broker that takes messages for the group's retry topic. So this store registers at the name
//!    server under a name of its own, with only these topics and only for writing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::parts::ReplicationParts;
use crate::collections::{OrderedMap, OrderedSet, json_fields};
use crate::delivery::group::{Retry, SentBack};
use crate::protocol::listener::panicked;
use crate::protocol::remoting::{Command, Peer, Request, SUCCESS};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal};
use crate::state::{self, TopicConfig};
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// How often the store compares its topics and offsets with the slave's.
const INTERVAL: Duration = Duration::from_secs(2);
/// The permission to write, and not to read.
const WRITE_ONLY: i32 = 2;
/// The code of an answer about a group that a broker does not know.
const NO_SUCH_GROUP: i64 = 26;

/// The connections to a slave and its name servers.
pub(super) struct StockSlave {
    slave: Peer,
    name_servers: Vec<Peer>,
    /// The fields with which this store registers.
    registration: Value,
    /// The topics that the slave did not take, such as its own system topics.
    refused: OrderedSet<String>,
}

impl StockSlave {
    /// Starts the thread that looks after the slave, if the options name one. `own` is where this
    /// store sends its log.
    pub(super) fn start(
        parts: &ReplicationParts,
        own: SocketAddr,
    ) -> Result<Option<ServiceThread>> {
        let parts = parts.clone();
        let address = parts.writer.options.stock_slave_address.clone();
        if address.is_empty() {
            return Ok(None);
        }
        let body = move |signal: &Signal| {
            let mut last_failure = String::new();
            loop {
                let served = Self::connect(&address, own).and_then(|mut slave| {
                    loop {
                        slave.tell_topics(&parts, signal)?;
                        slave.tell_offsets(&parts, signal)?;
                        last_failure.clear();
                        if signal.rest(INTERVAL) {
                            return Ok(());
                        }
                    }
                });
                if let Some(error) = served.err().map(|error| error.to_string())
                    && error != last_failure
                    && !parts.writer.log.is_closed()
                {
                    tracing::warn!(error, "the stock slave gets no topics, and sends no retries");
                    last_failure = error;
                }
                if signal.rest(INTERVAL) {
                    return;
                }
            }
        };
        ServiceThread::start("cairn-ha-stock", Arc::default(), body, panicked).map(Some)
    }

    /// Tells the slave where its master is, and connects to its name servers.
    fn connect(address: &str, mut own: SocketAddr) -> Result<Self> {
        let slave = Peer::connect(address)?;
        let settings = slave.ask(Request::Configuration, &Value::Null, Vec::new())?;
        let settings = String::from_utf8_lossy(&settings);
        let settings: OrderedMap<_, _> =
            settings.lines().filter_map(|it| it.split_once('=')).collect();
        let setting = |name| settings.get(name).copied().unwrap_or_default();
        if setting("brokerRole") != "SLAVE" {
            let what = format!("the broker at {address} is no slave");
            return Err(Error::new(Status::InvalidArgument, what)
                .expected("brokerRole=SLAVE", setting("brokerRole")));
        }
        if own.ip().is_unspecified() {
            own.set_ip(slave.own_ip()?);
        }
        slave.attach(&own.to_string())?;
        let registration = json!({
            "clusterName": setting("brokerClusterName"),
            "brokerName": format!("{}-retries", setting("brokerName")),
            "brokerId": "0", "brokerAddr": SocketAddr::new(own.ip(), own.port() - 1).to_string(),
            "haServerAddr": own.to_string(), "compressed": "false", "bodyCrc32": "0",
        });
        // One name server is enough for consumers.
        let names =
            setting("namesrvAddr").split(';').filter(|it| !it.is_empty()).map(Peer::connect);
        let (connected, failed): (Vec<_>, Vec<_>) = names.partition(Result::is_ok);
        let usable = if connected.is_empty() { failed } else { connected };
        let name_servers = usable.into_iter().collect::<Result<_>>()?;
        let connected = Self { slave, name_servers, registration, refused: OrderedSet::new() };
        // A name server ignores a first registration that has exactly one topic.
        connected.register(&Map::new())?;
        Ok(connected)
    }

    /// Tells the slave of new topics and queues, and the name servers of new groups.
    fn tell_topics(&mut self, parts: &ReplicationParts, signal: &Signal) -> Result<()> {
        let known = self.slave.ask(Request::Topics, &Value::Null, Vec::new())?;
        let known = state::parse(&known).unwrap_or_default();
        let known = &known["topicConfigTable"];
        let retry_topics = known.as_object().into_iter().flat_map(Map::keys);
        let retry_topics = retry_topics.filter(|name| name.starts_with(RETRY_TOPIC_PREFIX));
        let written = |name: &String| {
            let topic = json!({
                "topicName": name, "readQueueNums": 0, "writeQueueNums": 1, "perm": WRITE_ONLY,
            });
            (name.clone(), topic)
        };
        self.register(&json_fields(retry_topics.map(written)))?;
        let topics = parts.groups()?.topics();
        for topic in topics.names().iter().filter_map(|name| topics.get(name)) {
            let queues = known[&topic.topic]["readQueueNums"].as_i64();
            let lacks = queues.is_none_or(|queues| queues < topic.read_queue_nums.into());
            if lacks && !self.refused.contains(&topic.topic) {
                self.create(topic, queues.is_none())?;
                if signal.is_stopped() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Creates a topic in the slave, or gives it more queues.
    fn create(&mut self, topic: TopicConfig, is_new: bool) -> Result<()> {
        // A broker refuses attributes that it does not know, and a change of this one.
        let kind = if is_new { topic.attributes.get("queue.type") } else { None };
        let fields = json!({
            "topic": topic.topic, "defaultTopic": "TBW102", "perm": topic.perm.to_string(),
            "readQueueNums": topic.read_queue_nums.to_string(),
            "writeQueueNums": topic.write_queue_nums.to_string(),
            "topicFilterType": topic.topic_filter_type, "order": topic.order.to_string(),
            "attributes": kind.map(|kind| format!("+queue.type={kind}")),
        });
        let answer = self.slave.exchange(Request::CreateTopic, &fields, Vec::new())?;
        if let Err(error) = answer.into_body(Request::CreateTopic) {
            tracing::info!(%error, topic.topic, "the stock slave does not serve a topic");
            self.refused.insert(topic.topic);
        }
        Ok(())
    }

    /// Moves the offsets of groups forward that are further in this store than in the slave.
    fn tell_offsets(&self, parts: &ReplicationParts, signal: &Signal) -> Result<()> {
        let known = self.slave.ask(Request::GroupOffsets, &Value::Null, Vec::new())?;
        let known = state::parse(&known).unwrap_or_default();
        let groups = parts.groups()?;
        groups.collect();
        for group in groups.names().into_iter().take_while(|_| !signal.is_stopped()) {
            let there = |topic: &str, queue_id: i32| {
                known["offsetTable"][format!("{topic}@{group}")][queue_id.to_string()].as_u64()
            };
            let mut ahead = groups.offsets.queues_of(&group);
            ahead.retain(|(topic, queue_id, offset)| {
                there(topic, *queue_id) < Some(offset.get()) && !self.refused.contains(topic)
            });
            // A member there could commit an offset between the question and the change.
            if ahead.is_empty() || self.has_members(&group)? {
                continue;
            }
            for (topic, queue_id, offset) in ahead {
                self.set_offset(&group, &topic, queue_id, offset)?;
            }
        }
        Ok(())
    }

    fn has_members(&self, group: &str) -> Result<bool> {
        let fields = json!({ "consumerGroup": group });
        Ok(self.slave.exchange(Request::Members, &fields, Vec::new())?.code() == Some(SUCCESS))
    }

    /// Sets an offset in the slave. If the slave refuses it, the next round tries again.
    fn set_offset(&self, group: &str, topic: &str, queue_id: i32, to: QueueOffset) -> Result<()> {
        let fields = json!({
            "consumerGroup": group, "topic": topic, "queueId": queue_id.to_string(),
            "commitOffset": to.to_string(),
        });
        let set = || self.slave.exchange(Request::SetOffset, &fields, Vec::new());
        if set()?.code() == Some(NO_SUCH_GROUP) {
            let settings = json!({ "groupName": group }).to_string().into_bytes();
            self.slave.exchange(Request::CreateGroup, &Value::Null, settings)?;
            set()?;
        }
        Ok(())
    }

    /// Registers this store. A name server forgets it when the connection ends.
    fn register(&self, topics: &Map<String, Value>) -> Result<()> {
        let version = json!({ "counter": topics.len(), "timestamp": 0 });
        let topics = json!({ "topicConfigTable": topics, "dataVersion": version });
        let body = json!({ "topicConfigSerializeWrapper": topics, "filterServerList": [] });
        for names in &self.name_servers {
            names.ask(Request::Register, &self.registration, body.to_string().into_bytes())?;
        }
        Ok(())
    }
}

/// Answers a client of RocketMQ that has found this store at the name server. `None` for other
/// requests, and in a store without the option `stock_slave_address`.
pub(super) fn answer_client(
    parts: &ReplicationParts,
    request: Request,
    asked: &Command,
) -> Result<Option<Command>> {
    let slave = &parts.writer.options.stock_slave_address;
    let fields = asked.fields();
    Ok(Some(match request {
        _ if slave.is_empty() => return Ok(None),
        Request::Heartbeat | Request::Unregister => Command::success(Vec::new()),
        // A consumer asks any broker of the retry topic. Only the slave knows the members.
        Request::Members => Peer::connect(slave)?.exchange(request, fields, Vec::new())?,
        Request::Send => take_back(parts, asked)?,
        _ => return Ok(None),
    }))
}

/// Stores a message that a consumer could not process.
fn take_back(parts: &ReplicationParts, asked: &Command) -> Result<Command> {
    // This request has one letter for the name of each field.
    let text = |letter| asked.fields()[letter].as_str().unwrap_or_default();
    let number = |letter| text(letter).parse().ok();
    let group = if text("m") == "true" { None } else { text("b").strip_prefix(RETRY_TOPIC_PREFIX) };
    let group = group.ok_or_else(|| {
        let what = "this store takes only single messages that consumers send back";
        Error::new(Status::TopicIllegal, what).expected("a retry topic", text("b"))
    })?;
    let sent = SentBack {
        body: &asked.body,
        properties: text("i"),
        flag: number("h").unwrap_or(0),
        sys_flag: number("f").unwrap_or(0),
        attempts: number("j").unwrap_or(0),
        max_retries: number("l"),
    };
    let appended = Retry { group }.take_sent(&parts.writer, &sent)?;
    let mut answer = Command::success(Vec::new());
    answer.header["extFields"] = json!({
        "msgId": appended.offset_message_id(), "queueId": "0",
        "queueOffset": appended.queue_offset.to_string(),
    });
    Ok(answer)
}
