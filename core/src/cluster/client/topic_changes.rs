//! Changes the number of a topic's queues on one broker.
//!
//! A request replaces all settings of a topic. Of two programs that read and write them at the same
//! time, the slower one could hide queues again. So each change holds a lock of the broker.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::layout::{PRIORITIES_FLAG, Share};
use super::{BrokerLock, Call, Client, Peer, code};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;
use crate::types::names::group_of_failed;
use crate::types::status::Status;

const READ_AND_WRITE: i64 = 6;
/// A lock belongs to a group. A group's topics use that one, for which its workers have rights.
const LOCK_GROUP: &str = "cairnlog_topics";
/// No queue has this id, so the lock is not that of a consumer or of a claim.
const LOCKED_QUEUE: i32 = i32::MAX - 1;
/// If a locked topic does not change for so long, the owner of the lock has died. The broker would
/// keep its lock for a minute.
const ABANDONED_AFTER: Duration = Duration::from_secs(5);

/// The queues that a topic is to have on a broker. It keeps further readable ones, because they can
/// have messages.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) readable: i32,
    pub(super) writable: i32,
    pub(super) has_priorities: bool,
}

/// Gets the queues that a topic has on a broker. Returns `None` if they can stay as they are.
type Wanted<'w> = &'w dyn Fn(Option<&Share>) -> Option<Shape>;

impl Client {
    /// Returns the queues that the topic has afterwards, and whether it needed a change.
    pub(super) fn change_topic(
        &self,
        broker: &Peer,
        topic: &str,
        wanted: Wanted<'_>,
    ) -> Result<(Option<Share>, bool)> {
        let share = self.share_on(broker, topic)?;
        if wanted(share.as_ref()).is_none() {
            return Ok((share, false));
        }
        self.change_with_lock(broker, topic, share, wanted).map(|share| (share, true))
    }

    fn change_with_lock(
        &self,
        broker: &Peer,
        topic: &str,
        mut seen: Option<Share>,
        wanted: Wanted<'_>,
    ) -> Result<Option<Share>> {
        let group = group_of_failed(topic).unwrap_or(LOCK_GROUP);
        let owner = &self.new_key();
        let lock = BrokerLock { client: self, broker, group, topic, queue_id: LOCKED_QUEUE, owner };
        let change = || self.read_and_write(broker, topic, wanted);
        let begin = Instant::now();
        let mut changed_at = begin;
        while changed_at.elapsed() < ABANDONED_AFTER {
            match lock.with(change) {
                Ok(Some(share)) => return Ok(share),
                Ok(None) => self.pause(begin)?,
                // A user may have the right to create a topic, and none for a group.
                Err(error) if error.status() == Status::PermissionDenied => break,
                Err(error) => return Err(error),
            }
            let share = self.share_on(broker, topic)?;
            if wanted(share.as_ref()).is_none() {
                return Ok(share);
            }
            if share != seen {
                seen = share;
                changed_at = Instant::now();
            }
        }
        change()
    }

    fn read_and_write(
        &self,
        broker: &Peer,
        topic: &str,
        wanted: Wanted<'_>,
    ) -> Result<Option<Share>> {
        let settings = self.topic_settings(broker, topic)?;
        let old = settings.as_ref().map(|it| Share::of(&broker.cluster, it));
        let Some(Shape { readable, writable, has_priorities }) = wanted(old.as_ref()) else {
            return Ok(old);
        };
        let readable = old.map_or(readable, |old| old.readable.max(readable));
        let new = Share { cluster: broker.cluster.clone(), readable, writable, has_priorities };
        self.write_topic(broker, topic, &settings.unwrap_or_default(), &new).map(|()| Some(new))
    }

    /// Keeps the `old` settings that an operator may have made.
    fn write_topic(&self, broker: &Peer, topic: &str, old: &Value, new: &Share) -> Result<()> {
        let flag = old["topicSysFlag"].as_i64().unwrap_or(0);
        let call = Call::new(Request::CreateTopic)
            .with("topic", topic)
            .with("defaultTopic", "TBW102")
            .with("readQueueNums", new.readable)
            .with("writeQueueNums", new.writable)
            .with("perm", old["perm"].as_i64().unwrap_or(READ_AND_WRITE))
            .with("topicFilterType", old["topicFilterType"].as_str().unwrap_or("SINGLE_TAG"))
            .with("topicSysFlag", if new.has_priorities { flag | PRIORITIES_FLAG } else { flag })
            .with("order", old["order"].as_bool().unwrap_or(false));
        let gets_type = new.has_priorities && old["attributes"]["message.type"] != "PRIORITY";
        let typed = gets_type.then(|| call.clone().with("attributes", "+message.type=PRIORITY"));
        let typed = typed.map(|typed| self.call(broker, &typed)).transpose()?;
        if typed.is_none_or(|answer| answer.code() != code::SUCCESS) {
            self.call(broker, &call)?.accepted()?;
        }
        Ok(())
    }
}
