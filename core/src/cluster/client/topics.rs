//! Creates topics and groups on brokers. Settings that an operator has made stay as they are.

use std::sync::Arc;
use std::time::Instant;

use serde_json::{Value, json};

use super::routes::Share;
use super::{Call, Client, Peer, Route, code};
use crate::files::codec::java_hash;
use crate::log::commit_log::check_topic;
use crate::replication::remoting::Request;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// A broker takes no longer topics from its clients, except those of groups.
const MAX_TOPIC_BYTES: usize = 127;
/// The queues of a topic that an append creates. They do not grow on demand, because of two clients
/// the slower one could lower their number again.
const NEW_QUEUES: i32 = 8;
const READ_AND_WRITE: i64 = 6;
/// A bit of `topicSysFlag` that RocketMQ does not use. It marks a topic with priorities, because
/// brokers before 5.4 refuse the attribute for that.
const PRIORITIES_FLAG: i64 = 1 << 16;

fn has_priorities(settings: &Value) -> bool {
    settings["attributes"]["message.type"] == "PRIORITY"
        || settings["topicSysFlag"].as_i64().unwrap_or(0) & PRIORITIES_FLAG != 0
}

impl Client {
    /// The settings of a topic on a broker. `None` if it does not have the topic.
    fn topic_settings(&self, broker: &Peer, topic: &str) -> Result<Option<Value>> {
        let call = Call::new(Request::Topic).with("topic", topic).with("lo", true);
        let answer = self.call(broker, &call)?.unless(code::NO_TOPIC)?;
        answer.map(|answer| answer.json().map(Value::Object)).transpose()
    }

    pub(super) fn has_priorities(&self, topic: &str, shares: &[Share]) -> Result<bool> {
        let mut failure = None;
        for share in shares.iter().filter(|share| !share.broker.is_down()) {
            let call = Call::new(Request::Topic).with("topic", topic).with("lo", true);
            match self.exchange(&share.broker, &call) {
                // A user may have the right to append, but not to see the settings.
                Ok(answer) => return Ok(answer.json().is_ok_and(|it| has_priorities(&it.into()))),
                Err(error) => failure = Some(error),
            }
        }
        let Some(first) = shares.first() else { return Ok(false) };
        tracing::debug!(?failure, topic, "waits for a broker of the topic");
        Ok(self.topic_settings(&first.broker, topic)?.is_some_and(|it| has_priorities(&it)))
    }

    /// The route of a topic. A new topic is on one broker, and messages without a queue id get its
    /// first queue. So they keep their order, as in a directory.
    pub(in crate::cluster) fn ensure_topic(&self, topic: &str) -> Result<Arc<Route>> {
        if let Some(route) = self.route(topic)? {
            return Ok(route);
        }
        // The name server may not know yet what the brokers have.
        let brokers = self.brokers_for(topic)?;
        for broker in &brokers {
            if let Some(settings) = self.topic_settings(broker, topic)? {
                let share = Share::of(Arc::clone(broker), &settings);
                self.note_route(topic, vec![share], has_priorities(&settings), false);
            }
        }
        let home = brokers.get(java_hash(topic).unsigned_abs() as usize % brokers.len());
        if let (None, Some(home)) = (self.known_route(topic), home) {
            let share = self.write_topic(home, topic, None, (NEW_QUEUES, 1), false)?;
            self.note_route(topic, vec![share], false, false);
        }
        self.known_route(topic).ok_or_else(|| {
            Error::new(Status::BrokerRefused, format!("the topic {topic} has no queues"))
        })
    }

    /// Lets a topic have at least so many queues on a broker.
    pub(in crate::cluster) fn ensure_queues(
        &self,
        broker: &Arc<Peer>,
        topic: &str,
        count: i32,
    ) -> Result<()> {
        if self.known_route(topic).is_some_and(|it| it.number_of(broker, count - 1).is_some()) {
            return Ok(());
        }
        self.restore_queues(broker, topic, count)
    }

    /// Like [`Client::ensure_queues`], but asks the broker even if the route has the queues.
    pub(in crate::cluster) fn restore_queues(
        &self,
        broker: &Arc<Peer>,
        topic: &str,
        count: i32,
    ) -> Result<()> {
        let old = self.topic_settings(broker, topic)?;
        let priorities = old.as_ref().is_some_and(has_priorities);
        let share = match old.as_ref().map(|old| Share::of(Arc::clone(broker), old)) {
            Some(share) if share.readable >= count => share,
            _ => self.write_topic(broker, topic, old.as_ref(), (count, count), priorities)?,
        };
        self.note_route(topic, vec![share], priorities, false);
        Ok(())
    }

    /// Gives a topic so many queues on each broker.
    pub(in crate::cluster) fn create_topic(
        &self,
        topic: &str,
        count: u32,
        priorities: bool,
    ) -> Result<()> {
        self.check()?;
        if !(1..=1024).contains(&count) {
            let what = if priorities { "priorities" } else { "queues" };
            let what = format!("the number of {what} is outside its limits");
            return Err(Error::new(Status::InvalidArgument, what).expected("1 to 1024", count));
        }
        let count = count.cast_signed();
        for broker in self.brokers_for(topic)? {
            let old = self.topic_settings(&broker, topic)?;
            // As in a directory, a topic keeps its priorities.
            let priorities = priorities || old.as_ref().is_some_and(has_priorities);
            let same = old
                .as_ref()
                .filter(|old| old["writeQueueNums"] == count && has_priorities(old) == priorities);
            let share = match same {
                Some(old) => Share::of(Arc::clone(&broker), old),
                None => {
                    self.write_topic(&broker, topic, old.as_ref(), (count, count), priorities)?
                }
            };
            self.note_route(topic, vec![share], priorities, false);
        }
        self.sort_route(topic);
        Ok(())
    }

    /// The brokers on which a topic can be created: at least one.
    fn brokers_for(&self, topic: &str) -> Result<Vec<Arc<Peer>>> {
        check_topic(topic)?;
        if topic.len() > MAX_TOPIC_BYTES && !topic.starts_with('%') {
            return Err(Error::new(Status::TopicTooLong, "the topic is too long for a cluster")
                .expected(format!("at most {MAX_TOPIC_BYTES} bytes"), topic.len()));
        }
        let (probe, begin) = (Call::new(Request::MaxOffset).on(topic, 0), Instant::now());
        loop {
            self.present_brokers()?;
            let mut brokers = self.brokers();
            brokers.retain(|broker| !broker.is_down() && self.exchange(broker, &probe).is_ok());
            if !brokers.is_empty() {
                return Ok(brokers);
            }
            let what = "the name server knows no broker that can be reached from here";
            self.pause_or_fail(begin, Error::new(Status::BrokerUnavailable, what))?;
        }
    }

    /// Never lowers the number of queues that can be read, because that would hide messages.
    fn write_topic(
        &self,
        broker: &Arc<Peer>,
        topic: &str,
        old: Option<&Value>,
        (readable, writable): (i32, i32),
        priorities: bool,
    ) -> Result<Share> {
        let old = old.unwrap_or(&Value::Null);
        let readable = Share::of(Arc::clone(broker), old).readable.max(readable);
        let flag = old["topicSysFlag"].as_i64().unwrap_or(0);
        let call = Call::new(Request::CreateTopic)
            .with("topic", topic)
            .with("defaultTopic", "TBW102")
            .with("readQueueNums", readable)
            .with("writeQueueNums", writable)
            .with("perm", old["perm"].as_i64().unwrap_or(READ_AND_WRITE))
            .with("topicFilterType", old["topicFilterType"].as_str().unwrap_or("SINGLE_TAG"))
            .with("topicSysFlag", if priorities { flag | PRIORITIES_FLAG } else { flag })
            .with("order", old["order"].as_bool().unwrap_or(false));
        let gets_type = priorities && old["attributes"]["message.type"] != "PRIORITY";
        let typed = gets_type.then(|| call.clone().with("attributes", "+message.type=PRIORITY"));
        let typed = typed.map(|typed| self.call(broker, &typed)).transpose()?;
        if typed.is_none_or(|answer| answer.code() != code::SUCCESS) {
            self.call(broker, &call)?.accepted()?;
        }
        Ok(Share { broker: Arc::clone(broker), readable, writable })
    }

    /// Creates a consumer group on a broker, unless it has it.
    pub(in crate::cluster) fn ensure_group(&self, broker: &Peer, group: &str) -> Result<()> {
        if self.call(broker, &Call::new(Request::Group).with("group", group))?.code()
            == code::NO_GROUP
        {
            let settings = json!({ "groupName": group }).to_string();
            self.call(broker, &Call::new(Request::CreateGroup).body(settings))?.accepted()?;
        }
        Ok(())
    }
}
