//! Which masters have the queues of a topic, whether they are up or not.
//!
//! A name server forgets a master that has stopped. So clients record each topic's layout in the
//! key-value table of all name servers, which these keep in a file. The highest version counts, and
//! a client gives it to each name server that lacks it.

use serde_json::{Value, json};

use super::{Call, Client, Peer, now_ms};
use crate::collections::{OrderedMap, json_object};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;

const NAMESPACE: &str = "CAIRNLOG_TOPICS";
/// A server that names more queues on a broker is not believed.
const MAX_QUEUES: i64 = 1 << 16;
/// A bit of `topicSysFlag` that RocketMQ does not use. It marks a topic with priorities, because
/// brokers before 5.4 refuse the attribute for that.
pub(super) const PRIORITIES_FLAG: i64 = 1 << 16;

/// The queues of a topic on one master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) cluster: String,
    pub(super) readable: i32,
    pub(super) writable: i32,
    pub(super) has_priorities: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Layout {
    version: i64,
    /// By the name of their master.
    pub(super) shares: OrderedMap<String, Share>,
    /// How the topic has grown: a master, and the number of queues that it then had.
    growth: Vec<(String, i32)>,
}

/// What each name server has recorded.
pub(super) type Recorded<'c> = Vec<(&'c Peer, Layout)>;

fn count(value: &Value) -> i32 {
    value.as_i64().unwrap_or(0).clamp(0, MAX_QUEUES) as i32
}

impl Share {
    /// Reads it from a route or from the settings of a topic.
    pub(super) fn of(cluster: &str, fields: &Value) -> Self {
        Self {
            cluster: cluster.to_owned(),
            readable: count(&fields["readQueueNums"]),
            writable: count(&fields["writeQueueNums"]),
            has_priorities: fields["attributes"]["message.type"] == "PRIORITY"
                || fields["topicSysFlag"].as_i64().unwrap_or(0) & PRIORITIES_FLAG != 0,
        }
    }

    /// Whether a route says nothing new. It lacks the attributes of a topic.
    pub(super) fn agrees_with(&self, listed: &Self) -> bool {
        *self
            == Self {
                has_priorities: self.has_priorities || listed.has_priorities,
                ..listed.clone()
            }
    }
}

impl Layout {
    /// The master and the id of each queue. Later queues come at the end, so that the others keep
    /// their numbers.
    pub(super) fn queues(&self) -> Vec<(&str, i32)> {
        let mut queues = Vec::new();
        let mut had = OrderedMap::new();
        for (master, count) in &self.growth {
            let first = had.insert(master, *count).unwrap_or(0);
            queues.extend((first..*count).map(|id| (&**master, id)));
        }
        queues
    }

    /// Gives a master this share, or none. A change makes a new version.
    pub(super) fn set(&mut self, master: &str, share: Option<Share>) {
        if self.shares.get(master) == share.as_ref() {
            return;
        }
        self.version = self.version.saturating_add(1).max(now_ms());
        let readable = share.as_ref().map_or(0, |it| it.readable);
        let mut had = 0;
        self.growth.push((master.to_owned(), readable));
        self.growth.retain_mut(|(name, count)| {
            name != master || {
                *count = readable.min(*count).max(had);
                std::mem::replace(&mut had, *count) < *count
            }
        });
        self.shares.remove(master);
        self.shares.extend(share.map(|share| (master.to_owned(), share)));
    }

    fn encode(&self) -> String {
        let share = |(master, it): (&String, &Share)| {
            let fields = json!({
                "cluster": it.cluster, "readQueueNums": it.readable, "writeQueueNums": it.writable,
                "topicSysFlag": if it.has_priorities { PRIORITIES_FLAG } else { 0 },
            });
            (master.clone(), fields)
        };
        let masters = json_object(self.shares.iter().map(share));
        json!({ "version": self.version, "masters": masters, "growth": self.growth }).to_string()
    }

    /// `None` unless the text is a layout whose parts agree.
    fn decode(text: &str) -> Option<Self> {
        let fields: Value = serde_json::from_slice(text.as_bytes()).ok()?;
        let share = |(master, it): (&String, &Value)| {
            Some((master.clone(), Share::of(it["cluster"].as_str()?, it)))
        };
        let step = |it: &Value| Some((it[0].as_str()?.to_owned(), count(&it[1])));
        let layout = Self {
            version: fields["version"].as_i64()?,
            shares: fields["masters"].as_object()?.iter().map(share).collect::<Option<_>>()?,
            growth: fields["growth"].as_array()?.iter().map(step).collect::<Option<_>>()?,
        };
        let mut had = OrderedMap::new();
        let grows = layout.growth.iter().all(|(it, count)| had.insert(it, *count) < Some(*count));
        let readable = layout.shares.iter().map(|(master, share)| (master, share.readable));
        (grows && readable.filter(|it| it.1 > 0).eq(had)).then_some(layout)
    }

    /// The one with the highest version. Of two with the same, each client chooses the same.
    pub(super) fn newest<'l>(all: impl Iterator<Item = &'l Self>) -> Self {
        all.max_by_key(|it| (it.version, &it.growth)).cloned().unwrap_or_default()
    }
}

impl Client {
    /// The topics of groups have no record, because a job stays on its master.
    pub(super) fn recorded_layouts(&self, topic: &str) -> Result<Recorded<'_>> {
        if topic.starts_with('%') {
            return Ok(Vec::new());
        }
        let call = Call::new(Request::Value).with("namespace", NAMESPACE).with("key", topic);
        let answers = self.look_up(&call)?.into_iter();
        let layout = |text: &str| Layout::decode(text).unwrap_or_default();
        Ok(answers.map(|(peer, answer)| (peer, layout(answer.text("value")))).collect())
    }

    /// A name server that misses it gets it when the route is refreshed.
    pub(super) fn record_layout(&self, topic: &str, layout: &Layout, recorded: &Recorded<'_>) {
        for (peer, _) in recorded.iter().filter(|(_, other)| other != layout) {
            let call = Call::new(Request::SetValue).with("namespace", NAMESPACE).with("key", topic);
            let answer = self.exchange(peer, &call.with("value", layout.encode()));
            if let Err(error) = answer.and_then(super::Answer::accepted) {
                tracing::debug!(%error, topic, "the masters of a topic are not recorded");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(readable: i32) -> Option<Share> {
        Some(Share { cluster: "c".into(), readable, writable: 1, has_priorities: readable > 2 })
    }

    #[test]
    fn queues_keep_their_numbers_while_a_topic_grows() {
        let mut layout = Layout::default();
        for (master, queues, wanted) in [
            ("b", share(2), "b0 b1"),
            ("a", share(1), "b0 b1 a0"),
            ("b", share(3), "b0 b1 a0 b2"),
            ("b", share(1), "b0 a0"),
            ("b", None, "a0"),
        ] {
            let before = layout.clone();
            layout.set(master, queues);
            let names: Vec<_> =
                layout.queues().iter().map(|(it, id)| format!("{it}{id}")).collect();
            assert_eq!(names.join(" "), wanted);
            assert_eq!(Layout::newest([&layout, &before].into_iter()), layout);
            assert_eq!(Layout::decode(&layout.encode()), Some(layout.clone()));
        }
    }

    #[test]
    fn a_record_whose_parts_disagree_is_not_believed() {
        let mut layout = Layout::default();
        layout.set("a", share(2));
        for growth in [r#"["a",3]"#, r#"["b",2]"#, r#"["a",2],["a",2]"#, "7"] {
            assert_eq!(Layout::decode(&layout.encode().replace(r#"["a",2]"#, growth)), None);
        }
    }
}
