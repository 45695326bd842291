//! Checks messages before an append, in RocketMQ's order, and builds their records.

use std::net::SocketAddr;
use std::sync::Arc;

use super::content_size::{RAISE_SIZE, checked_content};
use crate::files::codec::batch::{BatchItems, SharedProperties, check_plain, check_uncompressed};
use crate::files::codec::inherited::has_store_properties;
use crate::files::codec::pack::check_unmarked;
use crate::files::codec::plain::{PLAIN_OVERHEAD_BYTES, PlainBody};
use crate::files::codec::properties::{
    HalfMark, InnerBatch, PROPERTY_DELAY, PROPERTY_UNIQUE_KEY, PropertySource, RealQueue,
};
use crate::files::codec::record::{
    BLANK_BYTES, LogRecord, MAX_V1_TOPIC_BYTES, NewRecord, RecordFields, sys_flag,
};
use crate::files::codec::reserved::check_item_unreserved;
use crate::files::codec::{MAX_BATCH_MESSAGES, RecordView, is_name};
use crate::options::delay_levels::{DelayLevels, has_own_delay};
use crate::options::{Role, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::sys::crc;
use crate::types::message::{Compression, EncodedBatch, Message, milliseconds};
use crate::types::names::{HALF_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::host::{EncodedHost, is_drawn};
use crate::types::status::Status;

/// The limit for topics, because a topic is also the name of a directory.
const MAX_TOPIC_BYTES: usize = 255;
/// The limit for all parts of a record beside its body.
const RECORD_OVERHEAD_BYTES: u64 = 65_536;
/// System flag bits that only the store sets.
const STORE_BITS: i32 = sys_flag::NEED_UNWRAP | sys_flag::INNER_BATCH;

/// What the writer does with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// It goes to its queue as it is.
    Ordinary,
    /// It waits in the queue of this delay level, which is at least 1.
    DelayLevel(u32),
    /// It has a due time, a TTL, a priority or a unique key, or may concern jobs in another way.
    /// A pack and a message that is compressed, or asks for that, take the same rare path.
    Job,
}

/// Turns messages into records.
#[derive(Debug, Clone)]
pub struct RecordBuilder {
    /// Whether the messages are new. The size limits do not apply to messages that were in the
    /// store before.
    are_new: bool,
    max_message_size_bytes: u32,
    file_size_bytes: u64,
    store_host: EncodedHost,
    /// The same host, if the store has drawn it.
    drawn_host: Option<SocketAddr>,
    record_crc: bool,
    /// The option `append_batch_mark`.
    must_mark_batches: bool,
    /// Whether the store is a master, or can become one.
    is_replicated: bool,
    /// The longest body of a plain record. 0 if this store writes none.
    max_plain_bytes: usize,
    /// The highest delay level.
    max_delay_level: u32,
    /// For each delay level, from 1 on: the encoded property with the delay itself. Because of it,
    /// a message is delivered in time even if the store is opened with other levels. Empty if the
    /// delay is that of RocketMQ's default levels.
    own_delays: Arc<[Vec<u8>]>,
    pub levels: Arc<DelayLevels>,
    /// The queue offset that the first record of a conditional append must get.
    pub queue_offset: Option<u64>,
}

/// The record of a delayed message, and the queue of the schedule topic in which it waits.
#[derive(Debug)]
pub struct Delayed<'m> {
    pub record: NewRecord<'m>,
    pub queue_id: i32,
}

impl RecordBuilder {
    pub fn new(options: &StoreOptions, file_size_bytes: u64) -> Result<Self> {
        let levels = DelayLevels::parse(&options.message_delay_level)?;
        let room = file_size_bytes.saturating_sub(PLAIN_OVERHEAD_BYTES);
        let max_plain_bytes = if options.append_record_crc && crc::is_fast() {
            u64::from(options.max_message_size_bytes).min(room) as usize
        } else {
            0
        };
        Ok(Self {
            are_new: true,
            must_mark_batches: options.append_batch_mark,
            is_replicated: options.role != Role::None,
            max_message_size_bytes: options.max_message_size_bytes,
            file_size_bytes,
            store_host: EncodedHost::new(options.store_host),
            drawn_host: is_drawn(options.store_host).then_some(options.store_host),
            record_crc: options.append_record_crc,
            max_plain_bytes,
            max_delay_level: i32::try_from(levels.count()).unwrap_or(i32::MAX).unsigned_abs(),
            own_delays: (1..=levels.count())
                .map(|level| levels.own_delay_property(level))
                .collect(),
            levels: Arc::new(levels),
            queue_offset: None,
        })
    }

    /// Returns a copy for messages that were in the store before, and are appended again after a
    /// delay or a failure.
    pub(crate) fn for_reappend(&self) -> Self {
        Self { are_new: false, ..self.clone() }
    }

    /// Returns a copy for a conditional append.
    pub(crate) fn for_queue_offset(&self, queue_offset: u64) -> Self {
        Self { queue_offset: Some(queue_offset), ..self.clone() }
    }

    /// The encoded property with the delay of a level, if a message of this level needs it.
    #[inline]
    pub fn own_delay(&self, level: u32) -> &[u8] {
        let level = (level as usize).checked_sub(1);
        level.and_then(|level| self.own_delays.get(level)).map_or(&[], Vec::as_slice)
    }

    /// For how many milliseconds a message with a delay level waits. 0 for the level 0.
    pub fn wait_ms(&self, level: u32) -> i64 {
        self.levels.find(level as usize).map_or(0, milliseconds)
    }

    /// Whether the messages come from a program, and not from the store itself.
    pub fn are_new(&self) -> bool {
        self.are_new
    }

    #[inline(always)]
    pub(crate) fn classify(&self, message: &Message<'_>, topic: &str) -> Result<MessageKind> {
        let is_waiting = || !message.properties.is_empty() && topic == SCHEDULE_TOPIC;
        let is_rare = message.has_job_options() || has_store_properties(message);
        if is_rare || is_waiting() || message.involves_compression() {
            return Ok(MessageKind::Job);
        }
        Ok(match self.level(message, topic)? {
            0 => MessageKind::Ordinary,
            level => MessageKind::DelayLevel(level),
        })
    }

    /// The delay level of a message, 0 for none. Messages of prepared or rolled back transactions
    /// have none, nor have those to the schedule topic.
    #[inline(always)]
    pub fn level(&self, message: &Message<'_>, topic: &str) -> Result<u32> {
        let transaction = message.sys_flag & sys_flag::TRANSACTION_TYPE;
        let level = level_of(message)?;
        let delayed = level > 0
            && [sys_flag::TRANSACTION_NONE, sys_flag::TRANSACTION_COMMIT].contains(&transaction)
            && topic != SCHEDULE_TOPIC;
        Ok(if delayed { level.min(self.max_delay_level) } else { 0 })
    }

    /// Checks a delayed message and builds the record that waits until it is due. `level` is at
    /// least 1. `topic` and `queue_id` are the real ones, which the caller has checked. `own_delay`
    /// is the encoded property with the delay itself, or empty.
    pub fn delayed<'m>(
        &'m self,
        message: &Message<'m>,
        topic: &'m str,
        queue_id: i32,
        level: u32,
        own_delay: &'m [u8],
    ) -> Result<Delayed<'m>> {
        // A level always fits into an i32: see `max_delay_level`.
        let waiting = (SCHEDULE_TOPIC, (level - 1).cast_signed());
        let mut properties = properties_of(message, own_delay);
        properties.delay_level = level;
        let record = self.waiting(message, topic, queue_id, waiting, properties)?;
        Ok(Delayed { record, queue_id: waiting.1 })
    }

    /// Checks a message that has a time, and builds the record that waits for it. The caller has
    /// checked `topic` and `queue_id`, which name the real queue. `own_delay` is the encoded
    /// property with the delay itself, or empty.
    pub fn timed<'m>(
        &'m self,
        message: &Message<'m>,
        topic: &'m str,
        queue_id: i32,
        own_delay: &'m [u8],
    ) -> Result<NewRecord<'m>> {
        self.waiting(message, topic, queue_id, (TIMER_TOPIC, 0), properties_of(message, own_delay))
    }

    fn waiting<'m>(
        &'m self,
        message: &Message<'m>,
        topic: &'m str,
        queue_id: i32,
        waiting: (&'m str, i32),
        mut properties: PropertySource<'m>,
    ) -> Result<NewRecord<'m>> {
        if [HALF_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic) {
            let what = "a message to this topic cannot be delayed";
            return Err(Error::new(Status::TopicIllegal, format!("{what}: {topic}")));
        }
        self.check_body(message.body)?;
        check_sys_flag(message)?;
        properties.real_queue = Some(RealQueue { topic, queue_id });
        properties.validate()?;
        let record = self.checked(self.fields(message, waiting.0, waiting.1, properties))?;
        self.check_fits_later(&record, topic)?;
        Ok(record)
    }

    /// Checks a message and builds its half message, which waits in `topic` until the transaction
    /// ends. The caller has checked the topic and the queue id of the message.
    pub fn half<'m>(
        &'m self,
        message: &Message<'m>,
        topic: &'m str,
        queue_id: i32,
    ) -> Result<NewRecord<'m>> {
        self.check_body(message.body)?;
        check_sys_flag(message)?;
        if message.has_job_options() {
            let what = "the message of a transaction cannot have delay, deliver_at, expires, \
                        priority or unique_key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let unique_key = |(name, _): &&(&str, &str)| *name == PROPERTY_UNIQUE_KEY;
        let id = message.properties.iter().rev().find(unique_key).map(|(_, value)| *value);
        let level = level_of(message)?.min(self.max_delay_level);
        let mut properties = properties_of(message, self.own_delay(level));
        properties.delay_level = level;
        properties.real_queue =
            Some(RealQueue { topic: message.topic, queue_id: message.queue_id });
        properties.half = Some(HalfMark { id });
        properties.validate()?;
        let real_topic = message.topic;
        let message =
            Message { sys_flag: message.sys_flag & !sys_flag::TRANSACTION_TYPE, ..*message };
        let record = self.checked(self.fields(&message, topic, queue_id, properties))?;
        self.check_fits_later(&record, real_topic)?;
        Ok(record)
    }

    /// Builds a copy of a stored record with these properties. The caller has checked `topic` and
    /// `queue_id`.
    pub fn copy<'m>(
        &self,
        record: &RecordView<'m>,
        properties: &'m [u8],
        topic: &'m str,
        queue_id: i32,
    ) -> Result<NewRecord<'m>> {
        self.for_reappend().checked(self.fields_of(record, properties, topic, queue_id))
    }

    /// The delay level of a stored message that is appended again. 0 for none.
    pub fn stored_delay_level(&self, record: &RecordView<'_>) -> u32 {
        let level = record.property(PROPERTY_DELAY).and_then(|level| level.parse::<i32>().ok());
        let level = level.and_then(|level| u32::try_from(level).ok()).unwrap_or(0);
        if has_own_delay(record) { level } else { level.min(self.max_delay_level) }
    }

    /// Builds the record that the commit of a half message appends. The caller has checked `topic`
    /// and `queue_id`.
    pub fn committed<'m>(
        &self,
        half: &RecordView<'m>,
        properties: &'m [u8],
        topic: &'m str,
        queue_id: i32,
    ) -> Result<NewRecord<'m>> {
        let mut fields = self.fields_of(half, properties, topic, queue_id);
        fields.sys_flag &= !sys_flag::TRANSACTION_TYPE;
        fields.sys_flag |= sys_flag::TRANSACTION_COMMIT;
        fields.prepared_transaction_offset = half.physical_offset().to_i64();
        self.for_reappend().checked(fields)
    }

    /// Builds the record of a delayed message that is due. The caller has checked `topic` and
    /// `queue_id`. The record contains the physical offset of the record that waited, so that the
    /// next open knows which messages were delivered.
    pub fn due<'m>(
        &self,
        waited: &RecordView<'m>,
        properties: &'m [u8],
        topic: &'m str,
        queue_id: i32,
    ) -> Result<NewRecord<'m>> {
        let mut fields = self.fields_of(waited, properties, topic, queue_id);
        fields.prepared_transaction_offset = waited.physical_offset().to_i64();
        self.for_reappend().checked(fields)
    }

    /// The store host of a record that is made of a stored one. RocketMQ keeps the old host. A
    /// store that has drawn a new one must not, because the copy could get the id of a lost record.
    pub fn host_of_copy(&self, record: &RecordView<'_>) -> SocketAddr {
        self.drawn_host.unwrap_or_else(|| record.store_host())
    }

    fn fields_of<'m>(
        &self,
        record: &RecordView<'m>,
        properties: &'m [u8],
        topic: &'m str,
        queue_id: i32,
    ) -> RecordFields<'m> {
        RecordFields {
            topic: topic.as_bytes(),
            queue_id,
            body: record.body(),
            flag: record.flag(),
            sys_flag: record.sys_flag(),
            born_timestamp_ms: Some(record.born_timestamp_ms()),
            born_host: EncodedHost::new(record.born_host()),
            store_host: EncodedHost::new(self.host_of_copy(record)),
            reconsume_times: record.reconsume_times(),
            prepared_transaction_offset: 0,
            properties: PropertySource::raw(properties),
            record_crc: self.record_crc,
        }
    }

    /// Checks a [plain](crate::files::codec::plain) message for this topic. `None` if the message
    /// has more than a body, or may be illegal. It then takes the way of all others.
    #[inline(always)]
    pub fn plain<'m>(&self, message: &Message<'m>, topic: &str) -> Option<PlainBody<'m>> {
        let fits = (1..=self.max_plain_bytes).contains(&message.body.len());
        let host = self.store_host.as_ipv4()?;
        (message.has_only_body() && fits && topic.len() <= MAX_V1_TOPIC_BYTES)
            .then(|| PlainBody::new(message.body, host))
    }

    /// Builds the record of a message. The caller has checked `topic` and `queue_id`. It must call
    /// [`RecordBuilder::check`] before it uses the record. That is a separate call so that the
    /// record can stay where it was built: moving it costs time.
    #[inline(always)]
    pub fn message<'m>(
        &self,
        message: &Message<'m>,
        topic: &'m str,
        queue_id: i32,
    ) -> NewRecord<'m> {
        let properties = properties_of(message, &[]);
        NewRecord::unmeasured(self.fields(message, topic, queue_id, properties))
    }

    /// Checks the record of a message and computes its size.
    #[inline(always)]
    pub fn check(&self, message: &Message<'_>, record: &mut NewRecord<'_>) -> Result<()> {
        self.check_body(message.body)?;
        check_sys_flag(message)?;
        record.fields().properties.validate()?;
        record.measure()?;
        self.check_size(record)
    }

    /// Builds the records of a batch, one for each message.
    pub fn batch<'m>(
        &self,
        batch: &EncodedBatch<'m>,
        topic: &'m str,
        queue_id: i32,
    ) -> Result<Vec<NewRecord<'m>>> {
        let shared = &batch.shared;
        self.check_batch(batch)?;
        let of_all = SharedProperties::of(shared);
        let mut records = Vec::new();
        for item in BatchItems::new(batch.items) {
            let item = item?;
            if self.are_new && !(item.properties.is_empty() && shared.properties.is_empty()) {
                check_unmarked(shared, &item)?;
                of_all.check(&item)?;
                if !shared.is_copy_of_record() {
                    check_item_unreserved(item.properties)?;
                }
            }
            if self.are_new && shared.is_compressed() {
                checked_content(item.body, shared.sys_flag, self.max_message_size_bytes)?;
            }
            let properties = properties_of(shared, item.properties);
            let common = self.fields(shared, topic, queue_id, properties);
            let fields = RecordFields { body: item.body, flag: item.flag, ..common };
            records.push(self.checked(fields)?);
        }
        // A program can pass one of its messages as what they share.
        if shared.flag != 0 && records.iter().all(|record| record.fields().flag != shared.flag) {
            let error = Error::new(Status::BatchIllegal, "a batch has no flag");
            return Err(error.advise("give it to each message"));
        }
        self.check_fits(records.iter().map(|record| u64::from(record.size_bytes())).sum())?;
        if let Some((_, all_but_last @ [_, ..])) = records.split_last_mut()
            && self.marks_batch(shared)?
        {
            all_but_last.iter_mut().for_each(NewRecord::set_batch_mark);
        }
        Ok(records)
    }

    /// Whether the records of a batch get the batch mark.
    fn marks_batch(&self, shared: &Message<'_>) -> Result<bool> {
        let has_room = shared.prepared_transaction_offset == 0;
        if self.must_mark_batches && !has_room {
            let what = "a batch can have no prepared_transaction_offset, because its mark is there";
            return Err(Error::new(Status::BatchIllegal, what)
                .advise("leave it out, or set append_batch_mark=false"));
        }
        Ok(has_room && (self.must_mark_batches || self.is_replicated))
    }

    /// Checks an inner batch and counts its messages.
    pub(crate) fn inner_batch_count(&self, batch: &EncodedBatch<'_>) -> Result<u32> {
        self.check_batch(batch)?;
        if self.are_new && batch.shared.is_compressed() {
            let what = "sys_flag marks an inner batch as compressed, but its items are not";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let mut count = 0;
        for item in BatchItems::new(batch.items) {
            item?;
            count += 1;
        }
        if count > MAX_BATCH_MESSAGES {
            return Err(Error::new(Status::BatchIllegal, "the inner batch has too many items")
                .expected(format!("at most {MAX_BATCH_MESSAGES}"), count));
        }
        Ok(count)
    }

    /// Builds the single record of an inner batch. Its first message gets the queue offset
    /// `inner.base`.
    pub(crate) fn inner_batch<'m>(
        &self,
        batch: &EncodedBatch<'m>,
        topic: &'m str,
        queue_id: i32,
        inner: InnerBatch,
    ) -> Result<NewRecord<'m>> {
        let shared = &batch.shared;
        let mut properties = properties_of(shared, &[]);
        properties.inner_batch = Some(inner);
        let common = self.fields(shared, topic, queue_id, properties);
        let sys_flag = shared.sys_flag | STORE_BITS;
        self.checked(RecordFields { body: batch.items, sys_flag, ..common })
    }

    /// The fields of a message's record. `topic` and `queue_id` can differ from those of the
    /// message.
    #[inline(always)]
    fn fields<'m>(
        &self,
        message: &Message<'m>,
        topic: &'m str,
        queue_id: i32,
        properties: PropertySource<'m>,
    ) -> RecordFields<'m> {
        RecordFields {
            topic: topic.as_bytes(),
            queue_id,
            body: message.body,
            flag: message.flag,
            sys_flag: message.sys_flag,
            born_timestamp_ms: message.born_timestamp_ms,
            born_host: message.born_host.map_or(self.store_host, EncodedHost::new),
            store_host: self.store_host,
            reconsume_times: message.reconsume_times,
            prepared_transaction_offset: message.prepared_transaction_offset,
            properties,
            record_crc: self.record_crc,
        }
    }

    /// Builds a record and checks its size. If a message was in the store before and there is no
    /// room for the CRC of its record, leaves that out.
    fn checked<'m>(&self, fields: RecordFields<'m>) -> Result<NewRecord<'m>> {
        let make = |fields| {
            let record = NewRecord::new(fields)?;
            self.check_size(&record)?;
            Ok(record)
        };
        match make(fields) {
            Err(_) if fields.record_crc && !self.are_new => {
                make(RecordFields { record_crc: false, ..fields })
            }
            made => made,
        }
    }

    /// Checks that a record will also fit into a log file with its real topic, which can have a
    /// longer name.
    fn check_fits_later(&self, record: &NewRecord<'_>, real_topic: &str) -> Result<()> {
        let longer = (real_topic.len() + 1).saturating_sub(record.fields().topic.len());
        self.check_fits(u64::from(record.size_bytes()) + longer as u64)
    }

    #[inline(always)]
    fn check_size(&self, record: &NewRecord<'_>) -> Result<()> {
        let size = u64::from(record.size_bytes());
        let max = u64::from(self.max_message_size_bytes) + RECORD_OVERHEAD_BYTES;
        if size > max && self.are_new {
            return Err(too_large("the record is too large", max, size).advise(RAISE_SIZE));
        }
        self.check_fits(size)
    }

    /// Fails if the records of one call do not fit into one log file together with its blank.
    fn check_fits(&self, size: u64) -> Result<()> {
        let max = self.file_size_bytes - u64::from(BLANK_BYTES);
        if size > max {
            return Err(too_large("the message does not fit into a commit log file", max, size)
                .advise("create the store with a larger segment_size_bytes"));
        }
        Ok(())
    }

    fn check_body(&self, body: &[u8]) -> Result<()> {
        if !self.are_new {
            return Ok(());
        }
        if body.is_empty() {
            return Err(Error::new(Status::BodyEmpty, "the message has no body"));
        }
        check_body_size(body.len(), self.max_message_size_bytes)
    }

    fn check_batch(&self, batch: &EncodedBatch<'_>) -> Result<()> {
        let illegal = |what: &'static str| Error::new(Status::BatchIllegal, what);
        if batch.items.is_empty() {
            return Err(illegal("the batch has no items"));
        }
        if self.are_new {
            check_batch_size(batch.items.len(), self.max_message_size_bytes)?;
        }
        batch.check_place()?;
        check_uncompressed(&batch.shared)?;
        check_sys_flag(&batch.shared)?;
        if batch.shared.sys_flag & sys_flag::TRANSACTION_TYPE != 0 {
            return Err(illegal("a batch cannot be transactional"));
        }
        check_plain(&batch.shared)?;
        properties_of(&batch.shared, &[]).validate()
    }
}

/// The properties of a message, after the encoded ones in `raw`.
#[inline(always)]
pub fn properties_of<'m>(message: &Message<'m>, raw: &'m [u8]) -> PropertySource<'m> {
    PropertySource {
        tag: message.tag,
        keys: message.keys,
        pairs: message.properties,
        wait_store_ok: message.wait_store_ok,
        delay_level: message.delay_level,
        ..PropertySource::raw(raw)
    }
}

/// Fails if a body has more bytes than `max_message_size_bytes`.
#[inline]
pub(crate) fn check_body_size(bytes: usize, max_bytes: u32) -> Result<()> {
    if bytes as u64 <= u64::from(max_bytes) {
        return Ok(());
    }
    Err(Error::new(Status::BodyTooLarge, "the body is too large")
        .expected(format!("at most {max_bytes} bytes"), bytes)
        .advise(RAISE_SIZE))
}

/// Fails if the encoded items of a batch have more bytes than `max_message_size_bytes`.
pub(crate) fn check_batch_size(bytes: usize, max_bytes: u32) -> Result<()> {
    if bytes as u64 <= u64::from(max_bytes) {
        return Ok(());
    }
    Err(Error::new(Status::BatchIllegal, "the batch is too large")
        .expected(format!("at most {max_bytes} bytes"), bytes)
        .advise(RAISE_SIZE))
}

#[cold]
fn too_large(what: &'static str, max: u64, size: u64) -> Error {
    Error::new(Status::MessageTooLarge, what).expected(format!("at most {max} bytes"), size)
}

/// The delay level of a message. 0 for none. A retry or the copy of a record has it in a property.
fn level_of(message: &Message<'_>) -> Result<u32> {
    if message.delay_level > 0 {
        return Ok(message.delay_level);
    }
    let property = message.properties.iter().rev().find(|(name, _)| *name == PROPERTY_DELAY);
    let Some((_, value)) = property else {
        return Ok(0);
    };
    let level: i32 = value.parse().map_err(|_| {
        Error::new(Status::PropertiesIllegal, "the delay level is not a number")
            .expected("an integer", format!("{value:?}"))
    })?;
    Ok(u32::try_from(level).unwrap_or(0))
}

#[inline(always)]
fn check_sys_flag(message: &Message<'_>) -> Result<()> {
    if message.sys_flag & STORE_BITS != 0 {
        return Err(Error::new(
            Status::InvalidArgument,
            "only the store can set the inner batch bits of sys_flag",
        ));
    }
    if message.compression != Compression::None {
        return Err(Error::new(Status::InvalidArgument, "this call cannot compress a message"));
    }
    Ok(())
}

/// Checks a topic's length and characters.
#[inline]
pub fn check_topic(topic: &str) -> Result<()> {
    if topic.is_empty() {
        return Err(Error::new(Status::TopicEmpty, "the topic is empty"));
    }
    if topic.len() > MAX_TOPIC_BYTES {
        return Err(Error::new(Status::TopicTooLong, "the topic is too long")
            .expected(format!("at most {MAX_TOPIC_BYTES} bytes"), topic.len()));
    }
    if !is_name(topic) {
        return Err(Error::new(Status::TopicIllegal, "the topic has an illegal character")
            .expected("letters, digits, %, -, _ and |", format!("{topic:?}")));
    }
    Ok(())
}

#[inline(always)]
pub fn check_queue_id(queue_id: i32) -> Result<()> {
    if queue_id < 0 { Err(negative(queue_id)) } else { Ok(()) }
}

#[cold]
fn negative(queue_id: i32) -> Error {
    Error::new(Status::QueueIdIllegal, "the queue id is negative").expected("0 or more", queue_id)
}

/// Checks a key for which a caller searches.
pub fn check_key(key: &str) -> Result<()> {
    if key.is_empty() || key.contains(' ') {
        return Err(Error::new(Status::InvalidArgument, "no message and no job can have this key")
            .expected("one key, without spaces", format!("{key:?}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::codec::plain::{PlainEnd, PlainRecord};
    use crate::files::codec::record::Stamp;

    #[test]
    fn plain_records_have_the_usual_bytes_and_fit_into_a_file() {
        let builder = RecordBuilder::new(&StoreOptions::default(), 80_000).unwrap();
        let stamp =
            Stamp { physical_offset: 5 << 33, queue_offset: 77, store_timestamp_ms: 9, now_ms: 8 };
        let bytes: Vec<u8> = (0..80_000).map(|i| (i * 7 + i / 256) as u8).collect();
        let lengths = (0..600).chain([4096, 65_536, 79_744, 79_745, 80_000]);
        for (length, topic) in lengths.flat_map(|length| [1, 127, 128].map(|it| (length, it))) {
            let topic = "t".repeat(topic);
            let message = Message::new(&topic, &bytes[..length]);
            let is_plain = (1..=79_744).contains(&length) && topic.len() < 128 && crc::is_fast();
            assert_eq!(builder.plain(&message, &topic).is_some(), is_plain, "{length}");
            let Some(body) = builder.plain(&message, &topic) else { continue };
            let mut usual = builder.message(&message, &topic, 3);
            builder.check(&message, &mut usual).unwrap();
            let mut expected = Vec::new();
            let mut found = Vec::new();
            usual.encode(stamp, &mut expected);
            PlainRecord { body, end: &PlainEnd::new(&topic), queue_id: 3 }
                .encode(stamp, &mut found);
            assert_eq!(found, expected, "{length}");
        }
    }
}
