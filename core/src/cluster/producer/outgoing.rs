//! Checks messages, and encodes them for a broker.

use std::time::Duration;

use crate::cluster::client::{Call, Client, now_ms};
use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::batch::{BatchItems, encode_batch_item};
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    MAX_PROPERTIES_BYTES, PROPERTY_CLUSTER, PROPERTY_DELAY, PROPERTY_DELIVER_MS, PROPERTY_EXPIRES,
    PROPERTY_PRIORITY, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_TIMER_DELAY_MS,
    PROPERTY_UNIQUE_KEY, PropertyIter, PropertySource,
};
use crate::files::codec::record::sys_flag;
use crate::log::commit_log::{RecordBuilder, check_topic, properties_of, waits};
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
        if message.unique_key.is_some() {
            return Err(unsupported("unique_key or debounce"));
        }
        check_topic(message.topic)?;
        self.builder.check(message, &mut self.builder.message(message, message.topic, 0))?;
        let own = own_properties(message);
        check_names(&own.iter().map(|(name, _)| name.as_bytes()).collect::<Vec<_>>())?;
        let encoded = self.copy(client, &Message { properties: &own, ..*message }, more)?;
        check_size(encoded.properties.len(), MAX_BYTES_OF_MESSAGE).map(|()| encoded)
    }

    /// Encodes a message that was stored before. It keeps the id of its job.
    pub(in crate::cluster) fn copy(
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
            (message.priority > 0).then(|| (PROPERTY_PRIORITY, message.priority.to_string())),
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
        Ok(Outgoing {
            topic: message.topic.to_owned(),
            body: message.body.to_vec(),
            properties: encode(&source)?,
            flag: message.flag,
            sys_flag: message.sys_flag & !(sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6),
            born_ms: message.born_timestamp_ms.unwrap_or(now_ms),
            reconsume_times: message.reconsume_times,
            batch: None,
            is_direct,
            can_join: is_direct
                && more.is_empty()
                && waits(message)
                && (message.sys_flag, message.reconsume_times) == (0, 0)
                && message.born_timestamp_ms.is_none()
                && !message.topic.starts_with(RETRY_TOPIC_PREFIX),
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
        let mut body = Vec::with_capacity(batch.items.len() + 64 * count);
        for item in BatchItems::new(batch.items) {
            let item = item?;
            let key = client.new_key();
            let mut pairs = own_properties(shared);
            let has_key = PropertyIter::new(item.properties).find(PROPERTY_UNIQUE_KEY).is_some();
            pairs.extend((!has_key).then_some((PROPERTY_UNIQUE_KEY, &*key)));
            let source = PropertySource { pairs: &pairs, ..properties_of(shared, item.properties) };
            let mut properties = Vec::new();
            source.encode(&mut properties);
            check_size(properties.len(), MAX_BYTES_OF_MESSAGE)?;
            check_names(&PropertyIter::new(&properties).map(|(name, _)| name).collect::<Vec<_>>())?;
            encode_batch_item(&mut body, item.flag, item.body, &properties)?;
        }
        let head = self.copy(client, &Message { body: &[], ..*shared }, &[])?;
        let properties = String::new();
        Ok(Outgoing { body, properties, batch: Some(count as u32), can_join: false, ..head })
    }
}

fn encode(source: &PropertySource<'_>) -> Result<String> {
    source.validate()?;
    let mut bytes = Vec::with_capacity(source.length());
    source.encode(&mut bytes);
    check_size(bytes.len(), MAX_BYTES_OF_COPY)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Whether a property describes one record, and not its message.
pub(in crate::cluster) fn is_of_record(property: &str) -> bool {
    properties_that_are!(NotSentToBroker).contains(&property)
}

/// Refuses a property that would not arrive. A program can pass on all properties of a message that
/// it has read, and these are then left out.
fn check_names(names: &[&[u8]]) -> Result<()> {
    let has = |name: &str| names.contains(&name.as_bytes());
    let is_passed_on = has(PROPERTY_CLUSTER) && has(PROPERTY_UNIQUE_KEY)
        || has(PROPERTY_REAL_TOPIC) && has(PROPERTY_REAL_QUEUE_ID);
    // As in a directory, `DELAY` sets the delay level.
    let of_record = properties_that_are!(NotSentToBroker);
    match of_record.iter().find(|name| **name != PROPERTY_DELAY && has(name)) {
        Some(name) if !is_passed_on => {
            let what = format!("a broker would drop or overwrite the property {name}");
            Err(Error::new(Status::PropertiesIllegal, what).advise("give it another name"))
        }
        _ => Ok(()),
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
        self.can_join
    }

    /// The request that appends this message and, in one batch with it, the `others`.
    pub(super) fn call<'o>(
        &'o self,
        others: impl ExactSizeIterator<Item = &'o Self>,
        group: &str,
        queue_id: i32,
    ) -> Result<Call> {
        let is_batch = self.batch.is_some() || others.len() > 0;
        let (body, properties) = if others.len() == 0 {
            (self.body.clone(), &*self.properties)
        } else {
            let mut items = Vec::with_capacity((self.size_bytes() + 32) * (others.len() + 1));
            for one in std::iter::once(self).chain(others) {
                encode_batch_item(&mut items, one.flag, &one.body, one.properties.as_bytes())?;
            }
            (items, "")
        };
        // These are the short names of `SendMessageRequestHeaderV2`.
        Ok(Call::new(if is_batch { Request::SendBatch } else { Request::Send })
            .with("a", group)
            .with("b", &self.topic)
            // With `TBW102` as its model, a broker would create a missing topic in another form.
            .with("c", &self.topic)
            .with("d", queue_id + 1)
            .with("e", queue_id)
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
