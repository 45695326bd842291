//! Recurring jobs, which brokers do not have.
//!
//! Each process that has called `every` keeps the series. When a run is due, the one that gets a
//! lock from a broker appends it. The broker keeps two numbers for each series, as the offsets of a
//! group: when the next run is due, and a fingerprint of schedule and message. So a process notices
//! when another one has replaced or cancelled the series. A crash can repeat one run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use sha1::{Digest, Sha1};

use super::client::{Call, Queue, Route, now_ms};
use super::offsets::Offsets;
use super::producer::Producer;
use super::queues::SERIES_TOPIC;
use super::timer::Timers;
use crate::delivery::delay::Recurrence;
use crate::files::codec::properties::PROPERTY_EVERY;
use crate::replication::remoting::Request;
use crate::runtime::error::{Error, Result, unsupported};
use crate::runtime::service::{Signal, Wake};
use crate::types::message::{Due, Message, UNTIL_FINISHED};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// The fingerprint of a series that was cancelled.
const CANCELLED: u64 = 1;
/// The longest sleep, after which the thread reads the clock again, and the pause after an error.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct Series {
    producer: Arc<Producer>,
    offsets: Offsets,
    /// By the name of their group.
    kept: Mutex<BTreeMap<String, Kept>>,
    signal: Arc<Signal>,
}

/// A job, and when its next run is due.
type Kept = (Arc<Job>, i64);

/// The message of each run, and its schedule.
#[derive(Debug)]
struct Job {
    recurrence: Recurrence,
    fingerprint: u64,
    topic: String,
    body: Vec<u8>,
    tag: Option<String>,
    keys: Vec<String>,
    properties: Vec<(String, String)>,
    /// The fields that borrow nothing.
    rest: Message<'static>,
}

/// The two numbers of a series on its broker.
struct Stored<'s> {
    offsets: &'s Offsets,
    group: &'s str,
    due: Queue,
    fingerprint: Queue,
}

impl Series {
    pub(super) fn new(producer: &Arc<Producer>, offsets: &Offsets) -> Arc<Self> {
        let (producer, offsets) = (Arc::clone(producer), offsets.clone());
        Arc::new(Self { producer, offsets, kept: Mutex::default(), signal: Arc::default() })
    }

    pub(super) fn every(
        self: &Arc<Self>,
        recurrence: &Recurrence,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        let client = &self.offsets.client;
        client.check()?;
        if message.due != Due::Now || message.delay_level > 0 || message.unique_key.is_some() {
            let what =
                "a recurring message cannot have delay, deliver_at, delay_level or unique_key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        if message.sys_flag & UNTIL_FINISHED != 0 {
            return Err(unsupported("every with no_overlap"));
        }
        let job = Arc::new(Job::new(recurrence, key, message)?);
        job.with_message(|run| {
            self.producer.encoder.message(client, run, &[])?;
            self.producer.target_of(run)
        })?;
        let group = group_of(message.topic, key);
        let stored = self.stored(&group, &*client.ensure_topic(SERIES_TOPIC)?)?;
        let (fingerprint, due_ms) = stored.read()?;
        let is_repeated = fingerprint == Some(job.fingerprint) && due_ms.is_some();
        let due_ms = match due_ms.filter(|_| is_repeated) {
            Some(due_ms) => due_ms,
            None => {
                self.end_handed_over(message.topic, key);
                stored.define(&job)?
            }
        };
        let own = Arc::clone(self);
        client.spawn("cairn-series", &self.signal, move |signal| own.keep(signal))?;
        self.kept.lock().insert(group.clone(), (job, due_ms));
        self.signal.wakeup();
        Ok(AppendResult { is_repeated, ..AppendResult::NOWHERE })
    }

    /// The next run of a series from before a handover waits in the timer. It would be a duplicate.
    fn end_handed_over(&self, topic: &str, key: &str) {
        let timers = Timers { client: &self.offsets.client, queues: &self.offsets.queues };
        if let Err(error) = timers.cancel(topic, key, |it| it.property(PROPERTY_EVERY).is_some()) {
            tracing::warn!(%error, topic, key, "the next run of a series may be delivered twice");
        }
    }

    /// Ends a series in all processes. Returns whether there was one.
    pub(super) fn cancel(&self, topic: &str, key: &str) -> Result<bool> {
        let Some(route) = self.offsets.client.route(SERIES_TOPIC)? else { return Ok(false) };
        let group = group_of(topic, key);
        let stored = self.stored(&group, &route)?;
        self.kept.lock().remove(&group);
        if stored.read()?.0.is_none_or(|fingerprint| fingerprint == CANCELLED) {
            return Ok(false);
        }
        self.offsets.set(&group, SERIES_TOPIC, &stored.fingerprint, CANCELLED).map(|()| true)
    }

    /// Waits for a run that has begun. If it were cut off, other processes would wait a minute for
    /// its lock, and repeat it.
    pub(super) fn close(&self) {
        self.offsets.client.join(&self.signal);
    }

    fn stored<'s>(&'s self, group: &'s str, route: &Route) -> Result<Stored<'s>> {
        let [due, fingerprint, ..] = &route.queues[..] else {
            let what = format!("the topic {SERIES_TOPIC} needs two queues");
            return Err(Error::new(Status::BrokerRefused, what));
        };
        let (due, fingerprint) = (due.clone(), fingerprint.clone());
        Ok(Stored { offsets: &self.offsets, group, due, fingerprint })
    }

    fn keep(&self, signal: &Signal) {
        let mut pause = Duration::ZERO;
        while signal.wait(Some(pause)) != Wake::Stopped {
            pause = PAUSE;
            let kept = self.kept.lock().clone();
            for (group, (job, due_ms)) in kept.into_iter().take_while(|_| !signal.is_stopped()) {
                let left_ms = due_ms.saturating_sub(now_ms());
                if left_ms > 0 && !job.recurrence.is_too_late(due_ms, now_ms()) {
                    pause = pause.min(Duration::from_millis(left_ms.cast_unsigned()));
                    continue;
                }
                let next = self.run(&group, &job).unwrap_or_else(|error| {
                    tracing::warn!(%error, topic = job.topic, "a recurring job is late");
                    Some(due_ms)
                });
                // The program may have replaced the job meanwhile.
                self.kept.lock().retain(|_, (kept, due_ms)| {
                    !Arc::ptr_eq(kept, &job) || next.map(|next| *due_ms = next).is_some()
                });
            }
        }
    }

    /// Appends a run if it is due. Returns when the next is, or `None` if the series has ended.
    fn run(&self, group: &str, job: &Job) -> Result<Option<i64>> {
        let stored = self.stored(group, &*self.offsets.client.ensure_topic(SERIES_TOPIC)?)?;
        if !stored.lock(Request::Lock)? {
            return Ok(Some(0));
        }
        let next = stored.read().and_then(|found| match found {
            (Some(other), _) if other != job.fingerprint => Ok(None),
            (Some(_), Some(due_ms)) if job.recurrence.is_too_late(due_ms, now_ms()) => {
                stored.define(job).map(Some)
            }
            (Some(_), Some(due_ms)) if due_ms > now_ms() => Ok(Some(due_ms)),
            (Some(_), Some(due_ms)) => {
                job.with_message(|run| self.producer.append_all(&[*run], &mut Vec::new()))?;
                stored.set_due(job.recurrence.next_ms(due_ms, now_ms())?).map(Some)
            }
            // The broker was killed before it had saved them.
            _ => stored.define(job).map(Some),
        });
        stored.lock(Request::Unlock).and(next)
    }
}

impl Stored<'_> {
    /// The fingerprint, and when the next run is due.
    fn read(&self) -> Result<(Option<u64>, Option<i64>)> {
        let get = |queue| self.offsets.get(self.group, SERIES_TOPIC, queue);
        Ok((get(&self.fingerprint)?, get(&self.due)?.map(u64::cast_signed)))
    }

    fn define(&self, job: &Job) -> Result<i64> {
        let due_ms = self.set_due(job.recurrence.next_ms(now_ms(), now_ms())?)?;
        self.offsets.set(self.group, SERIES_TOPIC, &self.fingerprint, job.fingerprint)?;
        Ok(due_ms)
    }

    fn set_due(&self, ms: i64) -> Result<i64> {
        self.offsets.set(self.group, SERIES_TOPIC, &self.due, ms.cast_unsigned()).map(|()| ms)
    }

    /// Takes or frees the lock, which a broker frees itself after a minute. Returns whether this
    /// client has it.
    fn lock(&self, request: Request) -> Result<bool> {
        let (client, broker) = (&self.offsets.client, &self.due.broker);
        let body = json!({
            "consumerGroup": self.group, "clientId": client.id, "onlyThisBroker": true,
            "mqSet": [{ "topic": SERIES_TOPIC, "brokerName": broker.name, "queueId": 0 }],
        });
        let answer = client.call(broker, &Call::new(request).body(body.to_string()))?.accepted()?;
        let locked = answer.json().unwrap_or_default();
        Ok(locked.get("lockOKMQSet").is_some_and(|queues| queues[0].is_object()))
    }
}

impl Job {
    fn new(recurrence: &Recurrence, key: &str, message: &Message<'_>) -> Result<Self> {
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
            recurrence: Recurrence::of_property(&recurrence.text)?,
            fingerprint: 0,
            topic: message.topic.to_owned(),
            body: message.body.to_vec(),
            tag: message.tag.map(str::to_owned),
            keys: std::iter::once(&key).chain(others).map(|key| (*key).to_owned()).collect(),
            properties: message.properties.iter().map(owned).collect(),
            rest,
        };
        job.properties.sort();
        let expires_s = rest.expires.map(|time| time.as_secs_f64());
        let numbers = json!([rest.queue_id, rest.flag, rest.priority, expires_s]);
        let fields = json!([recurrence.text, job.tag, job.keys, job.properties, numbers]);
        job.fingerprint = hash(&[fields.to_string().as_bytes(), &job.body]) >> 2 | 2;
        Ok(job)
    }

    fn with_message<T>(&self, call: impl FnOnce(&Message<'_>) -> T) -> T {
        let keys: Vec<_> = self.keys.iter().map(String::as_str).collect();
        let properties: Vec<_> = self.properties.iter().map(|(n, v)| (&**n, &**v)).collect();
        let (topic, body, tag) = (&*self.topic, &*self.body, self.tag.as_deref());
        call(&Message { topic, body, tag, keys: &keys, properties: &properties, ..self.rest })
    }
}

fn group_of(topic: &str, key: &str) -> String {
    format!("{SERIES_TOPIC}_{:016x}", hash(&[topic.as_bytes(), b" ", key.as_bytes()]))
}

/// It is the same in all versions and on all machines.
fn hash(parts: &[&[u8]]) -> u64 {
    let digest = parts.iter().fold(Sha1::new(), Digest::chain_update).finalize();
    digest.iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}
