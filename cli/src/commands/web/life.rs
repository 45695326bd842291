//! One message, and its history: when it was stored and delivered, and what each group did with it.
//!
//! The store keeps no list of this. A delivered message names the record in which it waited, and a
//! retry names the first attempt. The engine says what became of the job in each group.

use std::cell::OnceCell;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::bindings::{JobOutcome, JobReport, errors_of};
use cairnlog::{
    ConsumerOffsets, DelayQuery, JobState, MessageView, PROPERTY_ERROR, PROPERTY_REAL_TOPIC,
    decode_offset_message_id,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::content::{SHOWN_BYTES, decompressed};
use super::search::{self, Limits};
use super::site::{Answer, Asked, MAX_ROWS, Site};
use crate::commands::steering::ANY_GROUP;
use crate::failure::{Failure, Outcome};
use crate::message_json::MessageJson;
use crate::open;
use crate::rocketmq::{DEAD_LETTER_TOPIC_PREFIX, RETRY_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::snapshot::{Snapshot, Wanted};

/// How long all searches for one message may take.
const PATIENCE: Duration = Duration::from_secs(1);
const MAX_GROUPS: usize = 20;
/// The most waiting retries of a group among which the message is looked for.
const MAX_WAITING: usize = 10_000;

#[derive(Default, Serialize)]
struct Event {
    what: String,
    time: Option<i64>,
    group: Option<String>,
    error: Option<String>,
    physical_offset: Option<u64>,
    /// The number of an attempt that has failed.
    attempt: Option<i32>,
}

impl Event {
    fn of(what: impl Into<String>, message: &MessageView) -> Self {
        Self {
            what: what.into(),
            time: Some(message.store_timestamp_ms()),
            error: message.property(PROPERTY_ERROR).map(Into::into),
            physical_offset: Some(message.physical_offset().get()),
            ..Self::default()
        }
    }

    /// The last event of a job.
    fn present(report: &JobReport) -> Self {
        let job = report.job.as_ref();
        let (what, time) = match (report.outcome, report.state) {
            (Some(JobOutcome::Acknowledged), _) => ("Acknowledged", None),
            (Some(JobOutcome::Dead), _) => ("Dead letter", None),
            (Some(JobOutcome::Cancelled), _) => ("Cancelled", None),
            (Some(JobOutcome::Expired), _) => ("Expired", None),
            (Some(JobOutcome::Deleted), _) => ("Deleted", None),
            (Some(JobOutcome::DeadLetterDeleted), _) => ("Dead letter, deleted", None),
            (Some(JobOutcome::MaybeSkipped), _) => ("Acknowledged or skipped", None),
            (None, JobState::Scheduled) => ("Next attempt", job.map(|job| job.due_ms)),
            (None, JobState::Running) => {
                let is_cancelled = job.is_some_and(|job| job.cancelled);
                let what = if is_cancelled { "Running, cancelled" } else { "Running" };
                (what, job.and_then(|job| job.running_since_ms))
            }
            (None, _) => ("Ready", None),
        };
        Self { what: what.to_owned(), time, ..Self::default() }
    }
}

/// The record at the physical offset in the field `offset`.
pub(super) fn asked_for(site: &Site, asked: &Asked) -> Result<MessageView, Failure> {
    let offset = asked.number("offset")?.unwrap_or(u64::MAX);
    let why = "no good message begins there. Its file may have been deleted";
    site.log()?
        .record_at(offset)
        .ok_or_else(|| Failure::failed(format!("physical offset {offset}"), why))
}

pub(super) fn message(site: &Site, asked: &Asked) -> Answer {
    let log = site.log()?;
    let Some((message, pack)) = asked.number("offset")?.and_then(|it| log.packed_at(it)) else {
        return Ok(with_history(site, &asked_for(site, asked)?, None));
    };
    Ok(with_history_of(site, &message, &pack, None))
}

/// A message with its body, and with its history in one group or in all.
pub(super) fn with_history(site: &Site, message: &MessageView, group: Option<&str>) -> Value {
    with_history_of(site, message, message, group)
}

/// `record` is the message itself, or its pack.
fn with_history_of(
    site: &Site,
    message: &MessageView,
    record: &MessageView,
    group: Option<&str>,
) -> Value {
    let deadline = Instant::now() + PATIENCE;
    let mut life = Life { site, log: OnceCell::new(), events: Vec::new(), deadline };
    let failure = life.tell(record, group).err().map(super::site::text_of);
    let (content, body_error) = match decompressed(&message.record(), SHOWN_BYTES) {
        Ok(content) => (content, None),
        Err(error) => (None, Some(error.to_string())),
    };
    json!({
        "message": MessageJson::stored(&message.record()).to_value(),
        "id": message.offset_message_id(),
        "decompressed_base64": content.as_ref().map(|content| STANDARD.encode(&content.bytes)),
        "is_cut": content.is_some_and(|content| content.is_cut),
        "body_error": body_error,
        "is_pack": message.record().is_pack(),
        "packed_messages": record.record().packed_count(),
        "life": life.events,
        "life_failure": failure,
    })
}

struct Life<'a> {
    site: &'a Site,
    /// Its first use opens it.
    log: OnceCell<Snapshot>,
    events: Vec<Event>,
    deadline: Instant,
}

impl Life<'_> {
    fn tell(&mut self, message: &MessageView, only: Option<&str>) -> Outcome {
        let first = first_try(message).map(|offset| self.message_at(offset)).transpose()?;
        let oldest = first.flatten().unwrap_or_else(|| message.clone());
        // If retention has deleted the first record, the oldest one belongs to a group.
        let delivered = match first_try(&oldest) {
            Some(_) => None,
            None => self.delivered(oldest.clone())?,
        };
        let first = delivered.unwrap_or(oldest);
        let groups = only.map_or_else(|| self.groups_of(&first), |it| Ok(vec![it.to_owned()]))?;
        if groups.is_empty() {
            let report = self.report(ANY_GROUP, &first)?;
            let ended = report.filter(|it| it.state == JobState::Cancelled);
            self.events.extend(ended.as_ref().map(Event::present));
        }
        groups.iter().take(MAX_GROUPS).try_for_each(|group| self.in_group(group, &first))
    }

    fn groups_of(&self, message: &MessageView) -> Result<Vec<String>, Failure> {
        if let Some(owner) = owner_of(message) {
            return Ok(vec![owner]);
        }
        if waits(message) {
            return Ok(Vec::new());
        }
        let offsets = ConsumerOffsets::read(&self.site.dir)?;
        let mut groups = offsets.groups();
        groups.retain(|group| offsets.consumes(group, &message.topic()));
        Ok(groups)
    }

    fn report(&self, group: &str, message: &MessageView) -> Result<Option<JobReport>, Failure> {
        Ok(self.site.queues()?.reader.job_report(group, &message.offset_message_id())?)
    }

    /// Tells how a message came into its topic. Returns it as it is there, if it has arrived.
    fn delivered(&mut self, message: MessageView) -> Result<Option<MessageView>, Failure> {
        let (waited, delivered) = if waits(&message) {
            let topic = message.property(PROPERTY_REAL_TOPIC).unwrap_or_default();
            let is_copy = |other: &MessageView| is_delivery_of(&message, other);
            let delivered = self.search(&topic, self.due_ms(&message) - 1000, &is_copy)?.0.pop();
            (message, delivered)
        } else {
            let Some(waited) = self.waited_as(&message)? else {
                self.events.push(Event::of("Stored", &message));
                return Ok(Some(message));
            };
            (waited, Some(message))
        };
        let due = Event { time: Some(self.due_ms(&waited)), ..Event::of("Delayed until", &waited) };
        self.events.extend([Event::of("Stored", &waited), due]);
        self.events.extend(delivered.iter().map(|message| Event::of("Delivered", message)));
        Ok(delivered)
    }

    /// The record in which a message has waited for its time, if the log still has it.
    fn waited_as(&self, message: &MessageView) -> Result<Option<MessageView>, Failure> {
        let offset = message.record().prepared_transaction_offset().cast_unsigned();
        Ok(self.message_at(offset)?.filter(|waited| is_delivery_of(waited, message)))
    }

    /// Why a group has appended a retry or a dead letter, and when. A retry that has waited is
    /// stored again when it becomes ready, so its own store time is too late.
    fn cause_of(&self, copy: &MessageView) -> Result<Event, Failure> {
        let attempt = copy.reconsume_times();
        let has_waited = !waits(copy)
            && copy.topic().starts_with(RETRY_TOPIC_PREFIX)
            && copy.property(PROPERTY_REAL_TOPIC).is_some();
        let appended = if has_waited { self.waited_as(copy)? } else { Some(copy.clone()) };
        let appended_ms = appended.map(|it| it.store_timestamp_ms());
        if copy.property("CAIRN_MOVED").is_some() {
            return Ok(Event::of("Moved by retention", copy));
        }
        if copy.property("CAIRN_SNOOZES").is_some() {
            return Ok(Event { time: appended_ms, error: None, ..Event::of("Snoozed", copy) });
        }
        if attempt == 0 {
            return Ok(Event::of("Dead letter retried", copy));
        }
        // If this attempt has left no text, the newest error is of an earlier one.
        let error = copy.property(PROPERTY_ERROR).and_then(|_| errors_of(copy).pop());
        let time = error.map(|it| it.time_ms).into_iter().chain(appended_ms).min();
        let event = Event::of(format!("Attempt {attempt} failed"), copy);
        Ok(Event { time, attempt: Some(attempt), ..event })
    }

    fn due_ms(&self, waiting: &MessageView) -> i64 {
        let number = |name| waiting.property(name)?.parse::<i64>().ok();
        let of_level = || {
            let delays = self.site.options.delays().ok()?;
            Some(delays.get(usize::try_from(waiting.queue_id()).ok()?)?.as_millis() as i64)
        };
        let delay_ms = number("CAIRN_DELAY_MS").or_else(of_level).unwrap_or(0);
        let begin_ms = number("CAIRN_BEGIN_MS").unwrap_or(waiting.store_timestamp_ms());
        let due_ms = begin_ms.saturating_add(delay_ms);
        number("TIMER_DELIVER_MS").unwrap_or(due_ms).max(0)
    }

    fn in_group(&mut self, group: &str, first: &MessageView) -> Outcome {
        let origin = first_try(first);
        let from_ms = if origin.is_some() { 0 } else { first.store_timestamp_ms() };
        let origin = origin.unwrap_or(first.physical_offset().get());
        let is_try = |other: &MessageView| first_try(other) == Some(origin);
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        let query = DelayQuery { topic: Some(&retry_topic), key: None, limit: MAX_WAITING };
        let waiting = open::reader(&self.site.dir, &self.site.options)?.delays(&query)?;
        let mut is_cut = waiting.count > MAX_WAITING as u64;
        let waiting = waiting.first.into_iter().map(|delayed| delayed.message);
        let mut attempts: Vec<_> = waiting.filter(is_try).collect();
        for topic in [&retry_topic, &format!("{DEAD_LETTER_TOPIC_PREFIX}{group}")] {
            let (found, was_cut) = self.search(topic, from_ms, &is_try)?;
            attempts.extend(found);
            is_cut |= was_cut;
        }
        attempts.sort_by_key(MessageView::physical_offset);
        let causes = attempts.iter().map(|copy| self.cause_of(copy));
        let mut events = causes.collect::<Result<Vec<_>, _>>()?;
        let report = self.report(group, first)?;
        let job = report.as_ref().and_then(|report| report.job.as_ref());
        if is_cut && job.is_some_and(|job| job.attempts as usize > events.len()) {
            let what = "Attempts are missing: there are too many retries to search".to_owned();
            events.insert(0, Event { what, ..Event::default() });
        }
        events.extend(report.as_ref().map(Event::present));
        let of_group = |event| Event { group: Some(group.to_owned()), ..event };
        self.events.extend(events.into_iter().map(of_group));
        Ok(())
    }

    /// The wanted messages of a topic from a store time on, and whether there can be more.
    fn search(
        &self,
        topic: &str,
        from_ms: i64,
        is_wanted: &dyn Fn(&MessageView) -> bool,
    ) -> Result<(Vec<MessageView>, bool), Failure> {
        let wanted = Wanted { topic: Some(topic), from_time: Some(from_ms), ..Wanted::default() };
        let limits = Limits { messages: MAX_ROWS, deadline: self.deadline };
        let page = search::newest(self.log()?, wanted, is_wanted, limits)?;
        Ok((page.messages, page.before.is_some()))
    }

    fn message_at(&self, offset: u64) -> Result<Option<MessageView>, Failure> {
        Ok(self.log()?.record_at(offset))
    }

    fn log(&self) -> Result<&Snapshot, Failure> {
        if let Some(log) = self.log.get() {
            return Ok(log);
        }
        let opened = self.site.log()?;
        Ok(self.log.get_or_init(|| opened))
    }
}

fn waits(message: &MessageView) -> bool {
    [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&&*message.topic())
}

/// The field of the physical offset is 0 in other messages, too. So this compares more.
fn is_delivery_of(waited: &MessageView, message: &MessageView) -> bool {
    let offset = message.record().prepared_transaction_offset().cast_unsigned();
    waits(waited)
        && offset == waited.physical_offset().get()
        && waited.born_timestamp_ms() == message.born_timestamp_ms()
        && waited.record().body() == message.record().body()
}

/// The physical offset of the message of which this one is a retry or a dead letter.
fn first_try(message: &MessageView) -> Option<u64> {
    let (_, offset) = decode_offset_message_id(&message.property("ORIGIN_MESSAGE_ID")?)?;
    owner_of(message).map(|_| offset.get())
}

/// The group whose retry or dead letter a message is.
fn owner_of(message: &MessageView) -> Option<String> {
    let waits_for = if waits(message) { message.property(PROPERTY_REAL_TOPIC) } else { None };
    let topic = waits_for.unwrap_or_else(|| message.topic());
    let prefixes = [RETRY_TOPIC_PREFIX, DEAD_LETTER_TOPIC_PREFIX];
    prefixes.iter().find_map(|prefix| topic.strip_prefix(prefix)).map(str::to_owned)
}
