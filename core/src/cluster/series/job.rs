//! The message of each run of a series, and its schedule.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairnlog_log::ANY_QUEUE;
use serde_json::{Value, json};
use sha1::{Digest, Sha1};

use crate::cluster::producer::is_of_record;
use crate::collections::Sort;
use crate::delivery::delay::{Framework, Recurrence, RunContent, framework_of};
use crate::files::codec::RecordView;
use crate::files::codec::properties::table::is_compared_in_series;
use crate::files::codec::properties::{
    PROPERTY_DELIVER_MS, PROPERTY_DEQUEUED, PROPERTY_EVERY, PROPERTY_EXPIRES,
    PROPERTY_OWN_PRIORITY, PROPERTY_PRIORITY, PROPERTY_REAL_TOPIC, PROPERTY_UNIQUE_KEY,
};
use crate::runtime::error::Result;
use crate::types::message::{Message, milliseconds};

#[derive(Debug)]
pub(super) struct Job {
    pub(super) recurrence: Recurrence,
    /// Tells this schedule and message from others. It is at least 2.
    pub(super) fingerprint: u64,
    pub(super) topic: String,
    body: Vec<u8>,
    tag: Option<String>,
    /// The first one names the series.
    keys: Vec<String>,
    properties: Vec<(String, String)>,
    /// The fields that borrow nothing.
    rest: Message<'static>,
}

impl Job {
    pub(super) fn new(schedule: &str, key: &str, message: &Message<'_>) -> Result<Self> {
        let others = message.keys.iter().filter(|other| **other != key);
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let rest = Message {
            topic: "",
            body: &[],
            tag: None,
            keys: &[],
            properties: &[],
            unique_key: None,
            ..*message
        };
        let mut job = Self {
            recurrence: Recurrence::of_property(schedule)?,
            fingerprint: 0,
            topic: message.topic.to_owned(),
            body: message.body.to_vec(),
            tag: message.tag.map(str::to_owned),
            keys: std::iter::once(&key).chain(others).map(|key| (*key).to_owned()).collect(),
            properties: message.properties.iter().map(owned).collect(),
            rest,
        };
        job.properties.order();
        let expires_s = rest.expires.map(|time| time.as_secs_f64());
        let numbers = json!([rest.queue_id, rest.flag, rest.priority, expires_s]);
        let fields = json!([schedule, job.tag, job.keys, job.properties, numbers]);
        job.fingerprint = hash(&[fields.to_string().as_bytes(), &job.body]) >> 2 | 2;
        Ok(job)
    }

    /// Whether two jobs have the same schedule and message, by the rules of a directory.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let has_content = |own: &Message<'_>| {
            let content = RunContent::of_message(own);
            other.with_message(None, |other| RunContent::of_message(other) == content)
        };
        self.recurrence.text == other.recurrence.text && self.with_message(None, has_content)
    }

    pub(super) fn key(&self) -> &str {
        self.keys.first().map_or("", String::as_str)
    }

    /// The run for a time has the same `UNIQ_KEY` in each process, unless the program has set one.
    pub(super) fn key_of_run(&self, due_ms: i64) -> Option<String> {
        let own = hash(&[self.topic.as_bytes(), &self.fingerprint.to_be_bytes()]);
        let has_one = self.properties.iter().any(|(name, _)| name == PROPERTY_UNIQUE_KEY);
        (!has_one).then(|| format!("{own:016X}{due_ms:016X}"))
    }

    pub(super) fn with_message<T>(
        &self,
        unique_key: Option<&str>,
        call: impl FnOnce(&Message<'_>) -> T,
    ) -> T {
        let keys: Vec<_> = self.keys.iter().map(String::as_str).collect();
        let mut properties: Vec<_> = self.properties.iter().map(|(n, v)| (&**n, &**v)).collect();
        properties.extend(unique_key.map(|key| (PROPERTY_UNIQUE_KEY, key)));
        let topic = &*self.topic;
        let body = &*self.body;
        let tag = self.tag.as_deref();
        call(&Message { topic, body, tag, keys: &keys, properties: &properties, ..self.rest })
    }

    pub(super) fn encode(&self) -> String {
        let Message { queue_id, flag, sys_flag, priority, expires, .. } = self.rest;
        let fields = json!({
            "schedule": self.recurrence.text, "fingerprint": self.fingerprint, "topic": self.topic,
            "body": BASE64_STANDARD.encode(&self.body), "tag": self.tag, "keys": self.keys,
            "properties": self.properties, "queue_id": queue_id, "flag": flag, "sys_flag": sys_flag,
            "priority": priority, "expires_ms": expires.map(milliseconds),
        });
        fields.to_string()
    }

    pub(super) fn decode(text: &str) -> Option<Self> {
        let fields: Value = serde_json::from_slice(text.as_bytes()).ok()?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let small = |name| i32::try_from(fields[name].as_i64()?).ok();
        let pair = |it: &Value| text(&it[0]).zip(text(&it[1]));
        Some(Self {
            recurrence: Recurrence::of_property(fields["schedule"].as_str()?).ok()?,
            fingerprint: fields["fingerprint"].as_u64()?,
            topic: text(&fields["topic"])?,
            body: BASE64_STANDARD.decode(fields["body"].as_str()?).ok()?,
            tag: text(&fields["tag"]),
            keys: fields["keys"].as_array()?.iter().map(text).collect::<Option<_>>()?,
            properties: fields["properties"].as_array()?.iter().map(pair).collect::<Option<_>>()?,
            rest: Message {
                queue_id: small("queue_id")?,
                flag: small("flag")?,
                sys_flag: small("sys_flag")?,
                priority: fields["priority"].as_u64()?.try_into().ok()?,
                expires: fields["expires_ms"].as_u64().map(Duration::from_millis),
                ..Message::new("", &[])
            },
        })
    }
}

/// A run that a directory has scheduled.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) job: Job,
    pub(super) due_ms: i64,
    pub(super) framework: Option<Framework>,
}

impl Run {
    /// Reads a record in the timer or in its topic. `None` for any other message.
    pub(super) fn of(run: &RecordView<'_>) -> Option<Self> {
        let schedule = run.property(PROPERTY_EVERY)?;
        let number = |name| run.property(name).and_then(|text| text.parse::<i64>().ok());
        let due_ms = number(PROPERTY_DELIVER_MS)?;
        let tag = run.tag();
        let keys = run.keys();
        let keys: Vec<_> = keys.iter().map(|key| &**key).collect();
        let texts = |(name, value)| str::from_utf8(name).ok().zip(str::from_utf8(value).ok());
        let own =
            run.properties().filter(|(name, _)| is_compared_in_series(name)).filter_map(texts);
        let own = own.filter(|(name, _)| !is_of_record(name));
        let topic = run.property(PROPERTY_REAL_TOPIC).unwrap_or_else(|| run.topic());
        let priority = number(PROPERTY_OWN_PRIORITY).or_else(|| number(PROPERTY_PRIORITY));
        let message = Message {
            queue_id: ANY_QUEUE,
            tag: tag.as_deref(),
            keys: &keys,
            properties: &own.collect::<Vec<_>>(),
            flag: run.flag(),
            sys_flag: run.sys_flag(),
            priority: priority.and_then(|it| it.try_into().ok()).unwrap_or(0),
            expires: number(PROPERTY_EXPIRES)
                .and_then(|end_ms| end_ms.checked_sub(due_ms)?.try_into().ok())
                .map(Duration::from_millis),
            ..Message::new(&topic, run.body())
        };
        let job = Job::new(&schedule, keys.first()?, &message).ok()?;
        Some(Self { job, due_ms, framework: framework_of(run) })
    }

    /// Reads a record in a topic. `None` unless a broker has delivered it after a handover.
    pub(super) fn delivered_by_broker(run: &RecordView<'_>) -> Option<Self> {
        // A directory marks its own deliveries with this offset.
        run.property(PROPERTY_DEQUEUED)?;
        if run.prepared_transaction_offset() == 0 { Self::of(run) } else { None }
    }
}

/// It is the same in all versions and on all machines.
pub(super) fn hash(parts: &[&[u8]]) -> u64 {
    let digest = parts.iter().fold(Sha1::new(), Digest::chain_update).finalize();
    digest.iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(message: &Message<'_>) -> Job {
        Job::new("7d", "weekly", message).unwrap()
    }

    #[test]
    fn only_what_the_program_has_chosen_tells_jobs_apart() {
        let plain = Message::new("reports", b"report");
        let given = job(&plain.properties(&[("TAGS", "a"), ("to", "Ada")]));
        let taken_over = [("CAIRN_EARLIER_BOOT", "0"), ("to", "Ada")];
        assert!(given.is_like(&job(&plain.tag("a").properties(&taken_over))));
        assert!(!given.is_like(&job(&plain.tag("a").properties(&[("to", "Bob")]))));
        assert!(!given.is_like(&job(&plain.tag("b").properties(&[("to", "Ada")]))));
    }
}
