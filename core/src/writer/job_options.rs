//! Messages with options of jobs: a due time, a TTL, a priority or a unique key. Also messages with
//! properties that were copied from another message.

use cairnlog_log::ANY_QUEUE;
use cairnlog_log::internals::{
    Finish, JobWriter, Limits, RecordBuilder, RecordWriter, check_queue_id, check_topic,
};

use super::Writer;
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_ENDS, PROPERTY_EVERY,
    PROPERTY_EXPIRES, PROPERTY_JOB, PROPERTY_OUTBOX_ID, PROPERTY_PRIORITY, PROPERTY_RULE,
    PROPERTY_UNIQUE, PROPERTY_UNIQUE_KEY,
};
use crate::files::codec::record::sys_flag;
use crate::jobs::Rule;
use crate::options::delay_levels::{encode_own_delay, timer_interval};
use crate::runtime::error::{Error, Result};
use crate::types::message::{Due, Message, milliseconds};
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// What the first record of a job has beside its message.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Extras<'s> {
    /// The schedule, if the job is the first run of a series.
    pub(crate) schedule: Option<&'s str>,
    pub(crate) rule: Option<Rule>,
    /// The physical offset of the waiting job that this one replaces.
    pub(crate) replaces: Option<u64>,
}

impl Writer {
    /// Fails if an append would refuse a new message for what it is.
    pub(crate) fn check_new(&self, message: &Message<'_>) -> Result<()> {
        check_message(self.log.builder(), message)?;
        self.checked_special(self.log.builder(), message).map(drop)
    }

    /// Writes a message that has no properties left which the store gave to another message.
    pub(super) fn write_without_inherited(
        &self,
        records: &RecordWriter<'_>,
        message: Message<'_>,
    ) -> Result<AppendResult> {
        let builder = records.builder();
        let Message { topic, queue_id, .. } = message;
        if !message.has_job_options() {
            // The copy of a record can be the delivery of a job that was copied before it.
            let is_delivery = message.properties.iter().any(|(name, _)| *name == PROPERTY_DUE);
            let concerns_table = is_delivery || is_relayed(builder, &message);
            return match builder.level(&message, topic)? {
                0 => self.track_if_needed(builder, topic, concerns_table, || {
                    records.write_message(&message, topic, queue_id)
                }),
                level => self.write_level_from_now(records, &message, topic, queue_id, level),
            };
        }
        let message = self.checked_special(builder, &message)?;
        let Some(key) = message.unique_key else {
            return self.write_at(
                records,
                &message,
                self.clock_steps.hold().now_ms,
                Extras::default(),
            );
        };
        self.with_job_table_and_time(|table, now_ms| match Rule::of_key(&message) {
            Some(Rule::Debounce) => self.debounce(records, table, &message, key, now_ms),
            Some(_) => self.write_unless_held(records, table, &message, key, now_ms),
            None => match self.deduplicator.find(self.jobs()?, table, topic, key, now_ms)? {
                Some(first) => Ok(first),
                None => self.write_at(records, &message, now_ms, Extras::default()),
            },
        })
    }

    /// Calls `write` for a message to `topic`, and tracks its record if the job table must read
    /// it.
    fn track_if_needed(
        &self,
        builder: &RecordBuilder,
        topic: &str,
        concerns_table: bool,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        match topic {
            // Each record of these topics is tracked anyway.
            TIMER_TOPIC | SCHEDULE_TOPIC => write(),
            _ if concerns_table => self.track_job_record(write),
            _ if builder.are_new() => write(),
            _ => self.track_job_copy(write),
        }
    }

    /// Writes the first run of a series, which has a time. The caller
    /// [has the job table](Self::with_job_table_and_time), and waits for the sync.
    pub(crate) fn write_first_run(
        &self,
        message: &Message<'_>,
        extras: Extras<'_>,
        now_ms: i64,
    ) -> Result<AppendResult> {
        self.log.append_internal(Limits::OfNewMessage(message), Finish::CallerWaits, |records| {
            let message = self.checked_special(records.builder(), &self.with_queue(message)?)?;
            self.write_at(records, &message, now_ms, extras)
        })
    }

    /// Checks the special settings of a message, and gives it the queue of its priority.
    fn checked_special<'m>(
        &self,
        builder: &RecordBuilder,
        message: &Message<'m>,
    ) -> Result<Message<'m>> {
        check_special(builder, message)?;
        if let Due::At(_) = message.due {
            self.clock.check_not_seconds(message.due.at_ms(0), "deliver_at")?;
        }
        let queue_id = match message.priority {
            0 => message.queue_id,
            priority => self.queue_of_priority(message.topic, priority)?,
        };
        Ok(Message { queue_id, ..*message })
    }

    /// Writes a checked message. The caller [holds](crate::files::clock::ClockSteps::hold) the
    /// clock, which shows `now_ms`.
    pub(super) fn write_at(
        &self,
        records: &RecordWriter<'_>,
        message: &Message<'_>,
        now_ms: i64,
        Extras { schedule, rule, replaces }: Extras<'_>,
    ) -> Result<AppendResult> {
        let Message { topic, queue_id, due, expires, priority, unique_key, .. } = *message;
        let builder = records.builder();
        let due_ms = due.at_ms(now_ms);
        let level = builder.level(message, topic)?;
        // The end is counted from the time at which consumers can get the message.
        let ready_ms = due_ms.max(now_ms).saturating_add(builder.wait_ms(level));
        let end = expires.map(|after| ready_ms.saturating_add(milliseconds(after)));
        let window_ms =
            (unique_key.is_some() && rule.is_none()).then_some(self.deduplicator.window_ms);
        let added = [
            (PROPERTY_EXPIRES, end.map(|end| end.to_string())),
            (PROPERTY_PRIORITY, (priority > 0).then(|| priority.to_string())),
            (PROPERTY_UNIQUE, window_ms.map(|window_ms| format!("{now_ms}+{window_ms}"))),
            (PROPERTY_ENDS, replaces.map(|offset| offset.to_string())),
        ];
        let is_kept = |name: &str| match name {
            // A retry keeps the id of its job.
            PROPERTY_JOB => true,
            PROPERTY_EXPIRES => is_relayed(builder, message) && end.is_none(),
            PROPERTY_PRIORITY => priority == 0,
            _ if properties_that_are!(NotInheritedFromJob).contains(&name) => unique_key.is_none(),
            _ => !properties_that_are!(OfTheTimer).contains(&name),
        };
        let mut properties = Vec::with_capacity(message.properties.len() + 8);
        properties.extend(message.properties.iter().filter(|(name, _)| is_kept(name)));
        properties
            .extend(added.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?))));
        properties.extend(schedule.map(|schedule| (PROPERTY_EVERY, schedule)));
        properties.extend(rule.map(|rule| (PROPERTY_RULE, rule.name())));
        properties.extend(unique_key.map(|key| (PROPERTY_UNIQUE_KEY, key)));
        if due_ms > now_ms {
            return self.write_timed(records, message, properties, now_ms);
        }
        let plain = Message { properties: &properties, ..message.without_special() };
        if level > 0 {
            return self.write_level(records, &plain, topic, queue_id, level, now_ms);
        }
        let write = || records.write_message(&plain, topic, queue_id);
        self.track_if_needed(
            builder,
            topic,
            unique_key.is_some() || is_relayed(builder, message),
            write,
        )
    }

    /// Fails for a new message with a delay that this store would never deliver.
    pub(super) fn check_can_wait(&self, builder: &RecordBuilder) -> Result<()> {
        if self.jobs.is_none() && builder.are_new() { Err(nothing_can_wait()) } else { Ok(()) }
    }

    /// Writes a message that waits in RocketMQ's timer, with these properties.
    fn write_timed(
        &self,
        records: &RecordWriter<'_>,
        message: &Message<'_>,
        properties: Vec<(&str, &str)>,
        now_ms: i64,
    ) -> Result<AppendResult> {
        self.check_can_wait(records.builder())?;
        let due_ms = message.due.at_ms(now_ms);
        let own_delay = match message.due {
            Due::After(delay) => encode_own_delay(delay),
            Due::At(_) | Due::Now => Vec::new(),
        };
        // The message waits with those that are due until this time plus the precision.
        let due = due_ms.to_string();
        let slot = timer_interval(due_ms - 1).to_string();
        // Brokers cancel all messages with one `UNIQ_KEY`, so each gets a new one while it waits.
        let key = self.keys.next(now_ms);
        let mut properties: Vec<(&str, &str)> = properties;
        let given = properties.iter_mut().filter(|(name, _)| *name == PROPERTY_UNIQUE_KEY);
        given.for_each(|(name, _)| *name = PROPERTY_CALLER_KEY);
        properties.push((PROPERTY_UNIQUE_KEY, &key));
        properties.extend([(PROPERTY_DELIVER_MS, &*due), (PROPERTY_DUE, &*slot)]);
        let Message { topic, queue_id, .. } = *message;
        let message = Message { properties: &properties, ..message.without_special() };
        let new_record = records.builder().timed(&message, topic, queue_id, &own_delay)?;
        let queue = (TIMER_TOPIC, 0);
        self.track_job_record(|| self.write_waiting(records, &new_record, queue, topic, queue_id))
    }
}

pub(crate) fn nothing_can_wait() -> Error {
    let what = "the store was opened without queues, so no message can wait";
    Error::new(Status::InvalidArgument, what)
}

/// Whether this is the first record of a job from an outbox.
fn is_relayed(builder: &RecordBuilder, message: &Message<'_>) -> bool {
    builder.are_new() && message.properties.iter().any(|(name, _)| *name == PROPERTY_OUTBOX_ID)
}

/// Checks whether the special settings of a message fit together.
fn check_special(builder: &RecordBuilder, message: &Message<'_>) -> Result<()> {
    let transaction = message.sys_flag & sys_flag::TRANSACTION_TYPE;
    if ![sys_flag::TRANSACTION_NONE, sys_flag::TRANSACTION_COMMIT].contains(&transaction) {
        let what = "an open transaction cannot have delay, deliver_at, expires, priority or \
                        unique_key";
        return Err(Error::new(Status::InvalidArgument, what));
    }
    if message.unique_key.is_some_and(|key| key.is_empty() || key.contains('\u{2}')) {
        let what = "unique_key is empty or holds 0x02";
        return Err(Error::new(Status::PropertiesIllegal, what));
    }
    if builder.level(message, message.topic)? > 0 && message.due != Due::Now {
        let what = "a message with a delay level cannot have delay or deliver_at";
        return Err(Error::new(Status::InvalidArgument, what));
    }
    Ok(())
}

/// Checks a new message as far as that needs no store.
pub(crate) fn check_message(builder: &RecordBuilder, message: &Message<'_>) -> Result<()> {
    check_topic(message.topic)?;
    if message.queue_id != ANY_QUEUE {
        check_queue_id(message.queue_id)?;
    }
    let message = Message { properties: &own_properties(message)?, ..*message };
    if message.has_job_options() {
        check_special(builder, &message)?;
    }
    let plain = message.without_special();
    let topic = message.topic;
    if message.due != Due::Now || builder.level(&plain, topic)? > 0 {
        return builder.timed(&plain, topic, 0, &[]).map(drop);
    }
    builder.check(&plain, &mut builder.message(&plain, topic, 0))
}
