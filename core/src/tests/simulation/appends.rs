//! Appends jobs, and checks debounce and unique keys.

use std::time::{Duration, UNIX_EPOCH};

use super::failure::{Checked, ensure};
use super::model::{self, Id, Wait};
use super::plan::{FILLER_TOPIC, Job, KEYS, Kind, LEVELS, PRIORITY_TOPIC, TAGS, TOPICS, When};
use super::run::Run;
use super::time::{Keeps, Window};
use crate::files::codec::properties::{PROPERTY_KEYS, PROPERTY_PRIORITY, PROPERTY_TAGS};
use crate::tests::scene::SEGMENT;
use crate::{AppendResult, Consumer, ConsumerOptions, Delivery, Message, StartFrom, Store};

/// The history has the model after each append of a burst, unless the burst is longer than this.
const MAX_STEPS: usize = 40;

pub(super) fn reader_of_fillers(store: &Store) -> Checked<Consumer> {
    let mut options = ConsumerOptions::of_topic(FILLER_TOPIC);
    options.start_from = StartFrom::First;
    options.set("max_crashes", "0")?;
    Ok(store.consumer("readers", options)?)
}

impl Run {
    /// The name of a topic. Gives the topic its priorities before it is first used.
    pub(super) fn use_topic(&mut self, topic: usize) -> Checked<&'static str> {
        if TOPICS[topic] == PRIORITY_TOPIC && !self.has_priority_topic {
            self.caller().create_priority_topic(PRIORITY_TOPIC, 3)?;
            self.has_priority_topic = true;
        }
        Ok(TOPICS[topic])
    }

    /// Checks that a new job is refused exactly while the disk is too full. No other call may fail.
    pub(super) fn unless_full(
        &self,
        appended: crate::Result<AppendResult>,
    ) -> Checked<Option<AppendResult>> {
        let status = appended.as_ref().err().map(crate::Error::status);
        let is_refused = status == Some(crate::Status::DiskUsageHigh);
        ensure!(is_refused == self.is_full, "the limit of the disk is wrong", "{appended:?}");
        Ok(if is_refused { None } else { Some(appended?) })
    }

    pub(super) fn fill(&self, count: usize) -> Checked {
        let consumer = reader_of_fillers(self.store())?;
        let body = vec![b' '; SEGMENT as usize / 3 - 1000];
        for _ in 0..count {
            self.unless_full(self.store().append(&Message::new(FILLER_TOPIC, &body)))?;
        }
        self.store().dispatch_all()?;
        while let Some(delivery) = consumer.poll(1, Duration::ZERO)?.pop() {
            ensure!(consumer.acknowledge(&delivery), "an acknowledgement fails", "of a filler");
        }
        Ok(())
    }

    /// Keeps the properties for a later job, without those that are fields of a message.
    pub(super) fn keep_properties(&mut self, delivery: &Delivery) {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let all = delivery.message().properties().map(|(name, value)| (text(name), text(value)));
        let fields = [PROPERTY_KEYS, PROPERTY_PRIORITY, PROPERTY_TAGS];
        self.received = all.filter(|(name, _)| !fields.contains(&&**name)).collect();
    }

    pub(super) fn burst(&mut self, count: usize, job: Job) -> Checked {
        for _ in 0..count {
            self.append(job)?;
            if (2..=MAX_STEPS).contains(&count) {
                self.observe()?;
                self.end_step();
            }
        }
        Ok(())
    }

    fn append(&mut self, job: Job) -> Checked {
        let topic = self.use_topic(job.topic)?;
        let label = self.new_label();
        let body = format!("{label} {}", "x".repeat(job.padding_bytes));
        let keys: Vec<_> = job.key.iter().map(|key| KEYS[*key]).collect();
        let copied = self.received.iter().filter(|_| job.copies);
        let properties: Vec<_> = copied.map(|(name, value)| (&**name, &**value)).collect();
        let message = Message::new(topic, body.as_bytes()).keys(&keys).properties(&properties);
        let message = self.with_fields(message, job);
        let Some(placed) = self.unless_full(self.caller().append(&message))? else { return Ok(()) };
        match job.kind {
            Kind::Unique(_) => self.check_claims(job, &placed)?,
            _ => self.check_holder(job, &placed)?,
        }
        if !placed.is_repeated {
            let added =
                model::Job { size_bytes: body.len() as u64, ..model::Job::new(label, job.topic) };
            self.add(job, added, placed);
        }
        Ok(())
    }

    fn with_fields<'m>(&self, mut message: Message<'m>, job: Job) -> Message<'m> {
        message.expires = job.expires.map(|span| span.duration());
        match TOPICS[job.topic] {
            PRIORITY_TOPIC => message.priority = job.priority,
            _ => message.queue_id = job.queue,
        }
        let message = match job.kind {
            Kind::Unique(key) => Message { unique_key: Some(KEYS[key]), ..message },
            Kind::UntilFinished(key) => message.unique_until_finished(KEYS[key]),
            Kind::Debounced(key) => message.debounce(KEYS[key]),
            _ => message,
        };
        let time = |ms: i64| UNIX_EPOCH + Duration::from_millis(ms.unsigned_abs());
        let message = match job.when {
            When::Now => message,
            When::After(span) => message.delay(span.duration()),
            When::At(span) => message.deliver_at(time(self.now_ms() + span.ms())),
            When::Level(level) => message.delay_level(level),
        };
        message.tag(TAGS[job.tag])
    }

    /// Gives the model a job that the store has taken.
    fn add(&mut self, job: Job, added: model::Job, placed: AppendResult) {
        let now_ms = self.now_ms();
        let has_priorities = TOPICS[job.topic] == PRIORITY_TOPIC;
        let (wait, ahead_ms) = match job.when {
            When::After(span) => (Wait::Delay(span), 0),
            When::At(span) if span.ms() > 0 => (Wait::Time, span.ms()),
            When::Now | When::At(_) => (Wait::Nothing, 0),
            When::Level(level) => (Wait::Level(LEVELS[level as usize - 1]), 0),
        };
        if let Kind::Debounced(_) = job.kind {
            let replaced =
                self.scheduled_jobs(|old| (old.topic, old.kind) == (job.topic, job.kind));
            replaced.into_iter().for_each(|old| self.model.cancel(old));
        }
        // After the clock was set back, the store time is in the future. A key counts up to and
        // including the last millisecond of its window.
        let latest_ms = placed.store_timestamp_ms.max(now_ms) + 1;
        let end = Window { earliest_ms: now_ms, latest_ms }.plus(self.setup.dedup_window.ms());
        let claim = (placed, self.model.time.deadline(end, Keeps::Either));
        let added = model::Job {
            id: wait.keeps_id(self.setup).then(|| placed.offset_message_id()),
            queue: (!has_priorities).then_some(job.queue),
            key: job.key,
            kind: job.kind,
            expires: job.expires,
            priority: if has_priorities { job.priority } else { 0 },
            tag: job.tag,
            claim: matches!(job.kind, Kind::Unique(_)).then_some(claim),
            ..added
        };
        let job = self.model.add_job(added, wait, self.model.due_after(wait).plus(ahead_ms));
        self.model.ids.push(Id { job, placed });
    }

    /// Checks the result of an append whose unique key counts for a time.
    fn check_claims(&self, job: Job, placed: &AppendResult) -> Checked {
        let time = &self.model.time;
        let claims =
            self.model.claims().filter(|it| (it.0.topic, it.0.kind) == (job.topic, job.kind));
        let claims: Vec<_> = claims.collect();
        if !placed.is_repeated {
            let counts = claims.iter().find(|(.., end)| !time.may_have_come(*end));
            ensure!(counts.is_none(), "a unique key is forgotten", "at {time:?}: {counts:?}");
            return Ok(());
        }
        ensure!(!claims.is_empty(), "a free unique key is refused", "at {time:?}: {placed:?}");
        let position = |it: &AppendResult| (it.physical_offset, it.queue_id, it.queue_offset);
        let is_first = claims.iter().any(|(_, first, _)| position(first) == position(placed));
        ensure!(is_first, "a repeated append has another position", "{placed:?}, not {claims:?}");
        Ok(())
    }

    /// Checks that an append is repeated exactly if an unfinished job holds its key.
    fn check_holder(&self, job: Job, placed: &AppendResult) -> Checked {
        let model = &self.model;
        let id = Some(placed.offset_message_id());
        let has_key = |old: &usize| {
            let old = &model.jobs[*old];
            matches!(job.kind, Kind::UntilFinished(_))
                && (old.topic, old.kind) == (job.topic, job.kind)
        };
        let mut earlier = (0..model.jobs.len()).filter(has_key);
        if placed.is_repeated {
            let is_named = |old: &usize| [&id, &None].contains(&&model.jobs[*old].id);
            let named: Vec<_> = earlier.filter(is_named).collect();
            let holds = named.iter().any(|old| model.is_unfinished(*old) != Some(false));
            let holder = named.last().map(|old| model.describe(*old)).unwrap_or_default();
            ensure!(holds, "the key of a finished job is refused", "{placed:?} {holder}");
        } else {
            let holder = earlier.find(|old| model.is_unfinished(*old) == Some(true));
            let holder = holder.map(|old| model.describe(old)).unwrap_or_default();
            ensure!(holder.is_empty(), "the key of an unfinished job is free", "{holder}");
        }
        Ok(())
    }
}
