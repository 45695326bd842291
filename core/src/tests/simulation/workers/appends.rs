//! Appends jobs and series, and checks debounce and unique keys.

use std::time::Duration;

use super::model::{self, State};
use super::plan::{Job, Kind, TAGS};
use super::run::Run;
use crate::tests::scene::SEGMENT;
use crate::tests::simulation::failure::{Checked, ensure};
use crate::tests::simulation::plan::{
    FILLER_TOPIC, KEYS, PRIORITY_TOPIC, Repeat, Span, TOPICS, When,
};
use crate::{AppendResult, Consumer, ConsumerOptions, Message, StartFrom, Store};

pub(super) fn reader_of_fillers(store: &Store) -> Checked<Consumer> {
    let mut options = ConsumerOptions::of_topic(FILLER_TOPIC);
    options.start_from = StartFrom::First;
    options.set("max_crashes", "0")?;
    Ok(store.consumer("readers", options)?)
}

impl Run {
    /// The name of a topic. Gives the topic its priorities before it is first used.
    fn use_topic(&mut self, topic: usize) -> Checked<&'static str> {
        if TOPICS[topic] == PRIORITY_TOPIC && !self.has_priority_topic {
            self.caller().create_priority_topic(PRIORITY_TOPIC, 3)?;
            self.has_priority_topic = true;
        }
        Ok(TOPICS[topic])
    }

    /// Checks that a new job is refused exactly while the disk is too full. No other call may fail.
    fn unless_full(&self, appended: crate::Result<AppendResult>) -> Checked<Option<AppendResult>> {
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

    pub(super) fn append(&mut self, job: Job) -> Checked {
        let (topic, label) = (self.use_topic(job.topic)?, self.new_label());
        let body = format!("{label} {}", "x".repeat(job.padding_bytes));
        let keys: Vec<_> = job.key.iter().map(|key| KEYS[*key]).collect();
        let mut message = Message::new(topic, body.as_bytes()).keys(&keys).tag(TAGS[job.tag]);
        match topic {
            PRIORITY_TOPIC => message.priority = job.priority,
            _ => message.queue_id = job.queue,
        }
        let unique_key = format!("{:?}", job.kind);
        let message = match job.kind {
            Kind::UntilFinished(_) => message.unique_until_finished(&unique_key),
            Kind::Debounced(_) => message.debounce(&unique_key),
            _ => message,
        };
        let message = match job.when {
            When::Now => message,
            When::After(span) | When::At(span) => message.delay(span.duration()),
            When::Level(level) => message.delay_level(level),
        };
        let Some(placed) = self.unless_full(self.caller().append(&message))? else { return Ok(()) };
        self.check_repeated(job, &placed)?;
        if placed.is_repeated {
            return Ok(());
        }
        if let Kind::Debounced(_) = job.kind {
            self.cancel_scheduled(|old| (old.topic, old.kind) == (job.topic, job.kind));
        }
        let added = model::Job {
            label,
            id: (!matches!(job.when, When::Level(_))).then(|| placed.offset_message_id()),
            topic: job.topic,
            key: job.key,
            kind: job.kind,
            priority: message.priority,
            tag: job.tag,
            size_bytes: body.len() as u64,
            was_finished: false,
        };
        let state = if job.when == When::Now { State::Ready } else { State::Scheduled };
        self.model.add_job(added, state);
        self.end_step();
        Ok(())
    }

    fn check_repeated(&self, job: Job, placed: &AppendResult) -> Checked {
        let (model, id) = (&self.model, Some(placed.offset_message_id()));
        let has_key = |old: &usize| {
            let old = &model.jobs[*old];
            matches!(job.kind, Kind::UntilFinished(_))
                && (old.topic, old.kind) == (job.topic, job.kind)
        };
        let mut earlier = (0..model.jobs.len()).filter(has_key);
        if placed.is_repeated {
            let holder = earlier.find(|old| model.jobs[*old].id == id);
            let holds = holder.is_some_and(|old| model.is_unfinished(old) != Some(false));
            let holder = holder.map(|old| model.describe(old)).unwrap_or_default();
            ensure!(holds, "a free unique key is refused", "{placed:?} {holder}");
        } else {
            let holder = earlier.find(|old| model.is_unfinished(*old) == Some(true));
            let holder = holder.map(|old| model.describe(old)).unwrap_or_default();
            ensure!(holder.is_empty(), "the key of an unfinished job is free", "{holder}");
        }
        Ok(())
    }

    pub(super) fn every(&mut self, topic: usize, key: usize, span: Span, kind: Kind) -> Checked {
        let waiting = self.model.select(|attempt, job| {
            job.kind.is_run()
                && (job.topic, job.key) == (topic, Some(key))
                && (attempt.state, attempt.failures) == (State::Scheduled, 0)
        });
        if !waiting.is_empty() {
            return Ok(());
        }
        let (name, label) = (self.use_topic(topic)?, self.new_label());
        let message = Message::new(name, label.as_bytes()).tag(TAGS[0]);
        let message = if kind == Kind::NotOverlapping { message.no_overlap() } else { message };
        let begun = self.caller().every(&*Repeat::Interval(span).text(), KEYS[key], &message);
        let Some(placed) = self.unless_full(begun)? else { return Ok(()) };
        ensure!(!placed.is_repeated, "a series that was ended is still there", "{placed:?}");
        let run = model::Job {
            label,
            id: Some(placed.offset_message_id()),
            topic,
            key: Some(key),
            kind,
            priority: 0,
            tag: 0,
            size_bytes: 0,
            was_finished: false,
        };
        self.model.add_job(run, State::Scheduled);
        Ok(())
    }
}
