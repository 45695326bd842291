//! Checks messages, and encodes them for a broker.

use std::time::Duration;

use cairnlog_log::internals::{RecordBuilder, check_topic, properties_of};

use crate::cluster::client::{Call, Client, Queue, now_ms};
use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::batch::{BatchItems, encode_batch_item};
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    MAX_PROPERTIES_BYTES, PROPERTY_CLUSTER, PROPERTY_DELAY, PROPERTY_DELIVER_MS, PROPERTY_EXPIRES,
    PROPERTY_OWN_PRIORITY, PROPERTY_PRIORITY, PROPERTY_TIMER_DELAY_MS, PROPERTY_UNIQUE_KEY,
    PropertyIter, PropertySource,
};
use crate::files::codec::record::sys_flag;
use crate::files::codec::reserved::are_passed_on;
use crate::job_types::row_id::RowId;
use crate::options::delay_levels::{DEFAULT_DELAY_LEVELS, DelayLevels};
use crate::protocol::remoting::Request;
use crate::runtime::error::{Error, Result, unsupported};
use crate::types::message::{Due, EncodedBatch, Message, milliseconds};
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::status::Status;

/// A copy leaves room for the properties that a broker adds, and a message also for those of its
/// copies.
const MAX_BYTES_OF_COPY: usize = MAX_PROPERTIES_BYTES - 512;
const MAX_BYTES_OF_MESSAGE: usize = MAX_BYTES_OF_COPY - 200;
/// A message that is due so much later waits in the timer, even if the broker's clock is ahead.
const CLOCK_TOLERANCE_MS: i64 = 500;

/// A message or a batch, as a broker takes it.
#[derive(Debug)]
pub(in crate::cluster) struct Outgoing {
    pub(super) topic: String,
    body: Vec<u8>,
    properties: String,
    flag: i32,
    sys_flag: i32,
    born_ms: i64,
    reconsume_times: i32,
    /// The number of messages, if the body is a batch.
    batch: Option<u32>,
    /// Whether the broker appends it to its own queue, and not to one in which it waits.
    is_direct: bool,
    /// Whether it can be an item of a batch with its neighbours.
    can_join: bool,
    /// From this time on, it can be one nevertheless, because its delay is over.
    joins_from_ms: Option<i64>,
    /// Whether it must be stored after the earlier messages for its queue.
    is_ordered: bool,
    /// The value of `UNIQ_KEY`.
    pub(in crate::cluster) key: String,
}

/// Makes [`Outgoing`] messages with the limits of a store's options.
#[derive(Debug)]
pub(in crate::cluster) struct Encoder {
    builder: RecordBuilder,
    /// `None` if the store has RocketMQ's delay levels.
    own_levels: Option<DelayLevels>,
}

impl Encoder {
    pub(super) fn new(client: &Client) -> Result<Self> {
        let levels = &client.options.message_delay_level;
        let own_levels = (levels != DEFAULT_DELAY_LEVELS).then(|| DelayLevels::parse(levels));
        let builder = RecordBuilder::new(&client.options, u64::from(u32::MAX))?;
        Ok(Self { builder, own_levels: own_levels.transpose()? })
    }

    /// Encodes a message of the program, with more properties.
    pub(in crate::cluster) fn message(
        &self,
        client: &Client,
        message: &Message<'_>,
        more: &[(&str, &str)],
    ) -> Result<Outgoing> {
        let mut own = own_properties(message)?;
        if message.due != Due::Now && are_passed_on(&|name| has(message.properties, name)) {
            // The timer would cancel all messages with this key that are due in the same second.
            own.retain(|(name, _)| *name != PROPERTY_UNIQUE_KEY);
        }
        self.with_properties(client, message, &own, more)
    }

    /// Encodes the job of an outbox. It keeps the properties that its row has given it, but not
    /// the key of another job: a search for that key would return only the newest messages.
    pub(super) fn relayed(
        &self,
        client: &Client,
        job: &Message<'_>,
        id: RowId,
    ) -> Result<Outgoing> {
        let key = id.broker_key();
        let mut own = job.properties.to_vec();
        if are_passed_on(&|name| has(job.properties, name)) {
            own.retain(|(name, _)| *name != PROPERTY_UNIQUE_KEY);
        }
        if job.due == Due::Now {
            return self.with_properties(client, job, &own, &[]);
        }
        if !has(&own, PROPERTY_UNIQUE_KEY) {
            // A broker indexes this property, so `cancel` finds the job by the id of its row.
            own.push((PROPERTY_UNIQUE_KEY, &key));
        }
        let joins_from_ms = fits_into_batch(job).then(|| job.due.at_ms(now_ms()));
        Ok(Outgoing { joins_from_ms, ..self.with_properties(client, job, &own, &[])? })
    }

    /// Checks a new message, and encodes it with these properties in the place of its own.
    fn with_properties(
        &self,
        client: &Client,
        message: &Message<'_>,
        own: &[(&str, &str)],
        more: &[(&str, &str)],
    ) -> Result<Outgoing> {
        if message.unique_key.is_some() {
            return Err(unsupported("unique_key or debounce"));
        }
        check_topic(message.topic)?;
        self.builder.check(message, &mut self.builder.message(message, message.topic, 0))?;
        let priority = message.priority.to_string();
        let mut own = own.to_vec();
        if !are_passed_on(&|name| has(message.properties, name)) {
            check_names(&|name| has(&own, name))?;
        }
        own.retain(|(name, _)| !is_priority(name));
        if message.priority > 0 {
            own.extend([PROPERTY_PRIORITY, PROPERTY_OWN_PRIORITY].map(|name| (name, &*priority)));
        }
        let encoded = self.encode(client, &Message { properties: &own, ..*message }, more)?;
        check_size(encoded.properties.len(), MAX_BYTES_OF_MESSAGE).map(|()| encoded)
    }

    /// Encodes the copy of a job for a queue of its group's topics. It keeps the id of the job.
    pub(in crate::cluster) fn copy(
        &self,
        client: &Client,
        copy: &Message<'_>,
        more: &[(&str, &str)],
    ) -> Result<Outgoing> {
        let mut pairs = copy.properties.to_vec();
        pairs.retain(|(name, _)| {
            !is_priority(name) && !properties_that_are!(NotRetriedOnBroker).contains(name)
        });
        if let Some((_, priority)) = copy.properties.iter().rfind(|it| it.0 == PROPERTY_PRIORITY) {
            pairs.push((PROPERTY_OWN_PRIORITY, priority));
            // RocketMQ 5.5 stores the copy in the queue that its own property names.
            let names_queue = priority.parse() == Ok(copy.queue_id);
            pairs.extend(names_queue.then_some((PROPERTY_PRIORITY, *priority)));
        }
        let encoded = self.encode(client, &Message { properties: &pairs, ..*copy }, more)?;
        // A thread whose copies must keep their order waits for each answer.
        Ok(Outgoing { is_ordered: false, ..encoded })
    }

    fn encode(
        &self,
        client: &Client,
        message: &Message<'_>,
        more: &[(&str, &str)],
    ) -> Result<Outgoing> {
        let now_ms = now_ms();
        let (level, due) = self.wait_of(message)?;
        let due_ms = due.at_ms(now_ms);
        let ready_ms = due_ms.max(now_ms).saturating_add(self.builder.wait_ms(level));
        let end = message.expires.map(|after| ready_ms.saturating_add(milliseconds(after)));
        let given = message.properties.iter().rev().find(|(name, _)| *name == PROPERTY_UNIQUE_KEY);
        let key = given.map_or_else(|| client.new_key(), |(_, key)| (*key).to_owned());
        let added = [
            // A delay counts from the broker's time, so the clock of this machine does not matter.
            match due {
                Due::Now | Due::After(Duration::ZERO) => None,
                Due::After(delay) => {
                    Some((PROPERTY_TIMER_DELAY_MS, milliseconds(delay).to_string()))
                }
                Due::At(_) => Some((PROPERTY_DELIVER_MS, due_ms.to_string())),
            },
            end.map(|end| (PROPERTY_EXPIRES, end.to_string())),
        ];
        let mut pairs = message.properties.to_vec();
        pairs.retain(|(name, _)| !is_of_record(name));
        pairs.extend(added.iter().flatten().map(|(name, value)| (*name, &**value)));
        pairs.extend(given.is_none().then_some((PROPERTY_UNIQUE_KEY, &*key)));
        pairs.extend(more);
        let source =
            PropertySource { pairs: &pairs, delay_level: level, ..properties_of(message, &[]) };
        let is_half = message.sys_flag & sys_flag::TRANSACTION_TYPE != 0;
        let is_direct = level == 0 && added[0].is_none() && !is_half;
        // The timer keeps no order among the messages of one second.
        let waits_in_timer = match due {
            Due::At(_) => due_ms > now_ms.saturating_add(CLOCK_TOLERANCE_MS),
            _ => added[0].is_some(),
        };
        Ok(Outgoing {
            topic: message.topic.to_owned(),
            body: message.body.to_vec(),
            properties: encode_properties(&source)?,
            flag: message.flag,
            sys_flag: message.sys_flag & !(sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6),
            born_ms: message.born_timestamp_ms.unwrap_or(now_ms),
            reconsume_times: message.reconsume_times,
            batch: None,
            is_direct,
            can_join: is_direct && more.is_empty() && fits_into_batch(message),
            joins_from_ms: None,
            is_ordered: !waits_in_timer,
            key,
        })
    }

    /// For how many milliseconds a message waits because of its delay level.
    pub(in crate::cluster) fn level_ms(&self, message: &Message<'_>) -> Result<i64> {
        Ok(self.builder.wait_ms(self.builder.level(message, message.topic)?))
    }

    /// The delay level of a message for the broker, and its time. The broker does not know levels
    /// that the store has of its own, so they become delays.
    fn wait_of(&self, message: &Message<'_>) -> Result<(u32, Due)> {
        let level = self.builder.level(message, message.topic)?;
        if level > 0 && message.due != Due::Now {
            let what = "a message with a delay level cannot have delay or deliver_at";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        if let Due::At(_) = message.due {
            SystemClock.check_not_seconds(message.due.at_ms(0), "deliver_at")?;
        }
        Ok(match &self.own_levels {
            Some(levels) if level > 0 => (0, Due::After(levels.delay(level as usize))),
            _ => (level, message.due),
        })
    }

    /// Gives each item the shared properties, which brokers would not keep, and a key.
    pub(super) fn batch(&self, client: &Client, batch: &EncodedBatch<'_>) -> Result<Outgoing> {
        let shared = &batch.shared;
        check_topic(shared.topic)?;
        let count = self.builder.batch(batch, shared.topic, 0)?.len();
        let mut of_all = own_properties(shared)?;
        of_all.retain(|(name, _)| !is_priority(name));
        let mut body = Vec::with_capacity(batch.items.len() + 64 * count);
        for item in BatchItems::new(batch.items) {
            let item = item?;
            let key = client.new_key();
            let mut pairs = of_all.clone();
            let has_key = PropertyIter::new(item.properties).find(PROPERTY_UNIQUE_KEY).is_some();
            pairs.extend((!has_key).then_some((PROPERTY_UNIQUE_KEY, &*key)));
            let source = PropertySource { pairs: &pairs, ..properties_of(shared, item.properties) };
            let mut properties = Vec::new();
            source.encode(&mut properties);
            check_size(properties.len(), MAX_BYTES_OF_MESSAGE)?;
            let is_sent = |name: &str| PropertyIter::new(&properties).find(name).is_some();
            if !are_passed_on(&is_sent) && !are_passed_on(&|name| has(shared.properties, name)) {
                check_names(&is_sent)?;
            }
            encode_batch_item(&mut body, item.flag, item.body, &properties)?;
        }
        let head = self.encode(client, &Message { body: &[], ..*shared }, &[])?;
        let properties = String::new();
        Ok(Outgoing { body, properties, batch: Some(count as u32), can_join: false, ..head })
    }
}

/// Whether the item of a batch can have all fields of a message, except its delay.
fn fits_into_batch(message: &Message<'_>) -> bool {
    message.wait_store_ok
        && (message.sys_flag, message.reconsume_times) == (0, 0)
        && message.born_timestamp_ms.is_none()
        && !message.topic.starts_with(RETRY_TOPIC_PREFIX)
}

fn encode_properties(source: &PropertySource<'_>) -> Result<String> {
    source.validate()?;
    let mut bytes = Vec::with_capacity(source.length());
    source.encode(&mut bytes);
    check_size(bytes.len(), MAX_BYTES_OF_COPY)?;
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// Whether a property describes one record, and not its message.
pub(in crate::cluster) fn is_of_record(property: &str) -> bool {
    properties_that_are!(NotSentToBroker).contains(&property)
}

fn is_priority(property: &str) -> bool {
    [PROPERTY_PRIORITY, PROPERTY_OWN_PRIORITY].contains(&property)
}

fn has(properties: &[(&str, &str)], wanted: &str) -> bool {
    properties.iter().any(|(name, _)| *name == wanted)
}

/// Refuses a property that would not arrive. If they are passed on, such ones are left out instead.
fn check_names(has: &dyn Fn(&str) -> bool) -> Result<()> {
    // As in a directory, `DELAY` sets the delay level of a copied record.
    let of_record = properties_that_are!(NotSentToBroker);
    match of_record.iter().find(|name| **name != PROPERTY_DELAY && has(name)) {
        Some(name) => {
            let what = format!("a broker would drop or overwrite the property {name}");
            Err(Error::new(Status::PropertiesIllegal, what).advise("give it another name"))
        }
        None => Ok(()),
    }
}

fn check_size(bytes: usize, max: usize) -> Result<()> {
    if bytes > max {
        return Err(Error::new(Status::PropertiesTooLarge, "the properties are too large")
            .expected(format!("at most {max} bytes"), bytes));
    }
    Ok(())
}

impl Outgoing {
    pub(super) fn size_bytes(&self) -> usize {
        self.body.len() + self.properties.len()
    }

    pub(super) fn count(&self) -> u32 {
        self.batch.unwrap_or(1)
    }

    pub(super) fn is_direct(&self) -> bool {
        self.is_direct
    }

    pub(super) fn can_join(&self) -> bool {
        self.can_join || self.joins_from_ms.is_some_and(|due_ms| due_ms <= now_ms())
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.is_ordered
    }

    /// Adds this message to the items of a batch. Each item gets the property `CLUSTER`, which a
    /// broker adds only to a single message.
    fn add_items(&self, items: &mut Vec<u8>, cluster: &str) -> Result<()> {
        let added = [(PROPERTY_CLUSTER, cluster)];
        let added = if cluster.is_empty() { &[] } else { &added[..] };
        let mut properties = Vec::new();
        let mut add = |flag, body: &[u8], given: &[u8]| {
            properties.clear();
            PropertySource { pairs: added, ..PropertySource::raw(given) }.encode(&mut properties);
            encode_batch_item(items, flag, body, &properties)
        };
        if self.batch.is_none() {
            return add(self.flag, &self.body, self.properties.as_bytes());
        }
        BatchItems::new(&self.body)
            .try_for_each(|item| item.and_then(|it| add(it.flag, it.body, it.properties)))
    }

    /// The request that appends this message and, in one batch with it, the `others`.
    pub(super) fn call<'o>(
        &'o self,
        others: impl ExactSizeIterator<Item = &'o Self>,
        group: &str,
        queue: &Queue,
    ) -> Result<Call> {
        let is_batch = self.batch.is_some() || others.len() > 0;
        let (body, properties) = if is_batch {
            let mut items = Vec::with_capacity((self.size_bytes() + 64) * (others.len() + 1));
            for one in std::iter::once(self).chain(others) {
                one.add_items(&mut items, &queue.broker.cluster)?;
            }
            (items, "")
        } else {
            (self.body.clone(), &*self.properties)
        };
        // These are the short names of `SendMessageRequestHeaderV2`.
        Ok(Call::new(if is_batch { Request::SendBatch } else { Request::Send })
            .with("a", group)
            .with("b", &self.topic)
            // With `TBW102` as its model, a broker would create a missing topic in another form.
            .with("c", &self.topic)
            .with("d", queue.id + 1)
            .with("e", queue.id)
            .with("f", self.sys_flag)
            .with("g", self.born_ms)
            .with("h", self.flag)
            .with("i", properties)
            .with("j", self.reconsume_times)
            // The consumer decides when a job is a dead letter.
            .with("l", i32::MAX)
            .with("m", is_batch)
            .body(body))
    }
}
