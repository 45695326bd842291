//! Appends jobs and series, and checks what the calls return.

use std::time::{Duration, UNIX_EPOCH};

use super::failure::{Checked, ensure};
use super::model::{Claim, Event, Id, Wait, Waiting, Window};
use super::plan::{
    FILLER_TOPIC, JOB, Job, KEYS, LEVELS, PRIORITY_TOPIC, Series, Span, TOPICS, When,
};
use super::run::Run;
use crate::log::commit_log::RECORDS_READ;
use crate::tests::scene::SEGMENT;
use crate::{AppendResult, Message, Store};

/// The expiry of the runs of a series that has one.
const RUN_EXPIRES: Span = Span::Secs(20);
/// How many records `every` may read, besides some for each job with its key.
const MAX_READS: u64 = 200;

impl Run {
    /// The name of a topic. Gives the topic its priorities before it is first used.
    fn use_topic(&mut self, topic: usize) -> Checked<&'static str> {
        if TOPICS[topic] == PRIORITY_TOPIC && !self.has_priority_topic {
            self.store().create_priority_topic(PRIORITY_TOPIC, 3)?;
            self.has_priority_topic = true;
        }
        Ok(TOPICS[topic])
    }

    pub(super) fn fill(&mut self) -> Checked {
        self.append_to(FILLER_TOPIC, Job { padding_bytes: SEGMENT as usize / 3 - 1000, ..JOB })
    }

    pub(super) fn append(&mut self, job: Job) -> Checked {
        let topic = self.use_topic(job.topic)?;
        self.append_to(topic, job)
    }

    fn append_to(&mut self, topic: &'static str, job: Job) -> Checked {
        let (waiting, now_ms) = (self.waiting_of(topic, job), self.now_ms());
        let mut body = format!("{} ", waiting.label).into_bytes();
        body.extend(b"x".repeat(job.padding_bytes));
        let keys: Vec<_> = job.key.iter().map(|key| KEYS[*key]).collect();
        let copied = self.received.iter().filter(|_| job.copies);
        let properties: Vec<_> = copied.map(|(name, value)| (&**name, &**value)).collect();
        let message = Message {
            queue_id: waiting.queue.unwrap_or(0),
            priority: waiting.priority,
            expires: waiting.expires.map(Span::duration),
            unique_key: job.unique.map(|key| KEYS[key]),
            ..Message::new(topic, &body).keys(&keys).properties(&properties)
        };
        let time = |ms: i64| UNIX_EPOCH + Duration::from_millis(ms.unsigned_abs());
        let message = match job.when {
            When::Now => message,
            When::After(span) => message.delay(span.duration()),
            When::At(span) => message.deliver_at(time(now_ms + span.ms())),
            When::Level(level) => message.delay_level(level),
        };
        let (placed, records) = self.call(|store| store.append(&message))?;
        let (serial, unique_key) = (waiting.serial, job.unique.map(|key| KEYS[key]));
        self.check_repeated(topic, unique_key, &placed)?;
        if placed.is_repeated {
            return Ok(());
        }
        if let Some(key) = unique_key {
            // After the clock was set back, the store time is in the future. A key counts up to and
            // including the last millisecond of its window.
            let latest_ms = placed.store_timestamp_ms.max(now_ms) + 1;
            let end = Window { earliest_ms: now_ms, latest_ms }.plus(self.setup.dedup_window.ms());
            let claim = Claim { serial, topic, key, placed, end };
            self.model.record(records.clone(), Event::Claimed(claim));
        }
        self.model.record(records.clone(), Event::Added(waiting));
        if topic != FILLER_TOPIC {
            self.model.record(records, Event::Named(Id { serial, topic, placed, series: None }));
        }
        Ok(())
    }

    fn waiting_of(&mut self, topic: &str, job: Job) -> Waiting {
        let wait = match job.when {
            When::After(span) => Wait::Delay(span),
            When::At(span) if span.ms() > 0 => Wait::Time,
            When::Now | When::At(_) => Wait::Nothing,
            When::Level(level) => Wait::Level(LEVELS[level as usize - 1]),
        };
        let (new, has_priorities) = (self.new_job(topic, wait), topic == PRIORITY_TOPIC);
        Waiting {
            due: if let When::At(span) = job.when {
                new.due.plus(span.ms().max(0))
            } else {
                new.due
            },
            queue: (!has_priorities).then_some(job.queue),
            priority: if has_priorities { job.priority } else { 0 },
            keys: job.key.iter().chain(&job.unique).map(|key| KEYS[*key]).collect(),
            expires: job.expires.filter(|_| !matches!(wait, Wait::Level(_))),
            ..new
        }
    }

    fn check_repeated(&self, topic: &str, key: Option<&str>, placed: &AppendResult) -> Checked {
        let now_ms = self.now_ms();
        let claims = self.model.claims.iter().filter(|it| it.topic == topic && Some(it.key) == key);
        let claims: Vec<_> = claims.filter(|claim| !claim.end.has_come(now_ms)).collect();
        if !placed.is_repeated {
            let counts = claims.iter().find(|claim| !claim.end.may_have_come(now_ms));
            ensure!(counts.is_none(), "a unique key is forgotten", "at {now_ms}: {counts:?}");
            return Ok(());
        }
        ensure!(!claims.is_empty(), "a free unique key is refused", "at {now_ms}: {placed:?}");
        let position = |it: &AppendResult| (it.physical_offset, it.queue_id, it.queue_offset);
        let is_first = claims.iter().any(|claim| position(&claim.placed) == position(placed));
        ensure!(is_first, "a repeated append has another position", "{placed:?}, not {claims:?}");
        Ok(())
    }

    pub(super) fn every(&mut self, series: Series) -> Checked {
        let (topic, key) = (self.use_topic(series.topic)?, KEYS[series.key]);
        let (repeat, before_ms) = (series.repeat, self.now_ms());
        let text = u8::from(series.other_text) + 2 * u8::from(series.expires);
        let mut run = Waiting {
            label: format!("{topic}-{key}-{text}"),
            keys: vec![key],
            expires: series.expires.then_some(RUN_EXPIRES),
            ..self.new_job(topic, Wait::Run(repeat))
        };
        let body = run.label.clone();
        let expires = run.expires.map(Span::duration);
        let message = Message { expires, ..Message::new(topic, body.as_bytes()) };
        let every = |store: &Store| store.every(&*repeat.text(), key, &message);
        let old = self.runs_of(topic, key);
        let is_same = old.iter().any(|old| old.label == run.label && old.wait == run.wait);

        self.machine.clock.stall_after(series.stalls_after.filter(|_| old.is_empty()));
        let reads = RECORDS_READ.get();
        let called = self.call(every);
        let reads = RECORDS_READ.get() - reads;
        self.machine.clock.stall_after(None);
        let ((placed, records), now_ms) = (called?, self.now_ms());
        ensure!(
            placed.is_repeated == is_same,
            "every is wrong about repeated",
            "{placed:?} {old:?}"
        );

        let first_ms = |from_ms| repeat.next_ms(from_ms, from_ms);
        run.due = Window { earliest_ms: first_ms(before_ms), latest_ms: first_ms(now_ms) };
        if old.is_empty() {
            self.model.record(records.clone(), Event::Replaced(run));
        } else if !is_same {
            self.observe_during(Some(&run))?;
            let is_missed = |old: &Waiting| self.model.job(old.serial).is_some();
            let missed = old.iter().any(|it| it.due.has_come(now_ms)) && old.iter().all(is_missed);
            ensure!(!missed, "every drops an overdue run", "at {now_ms}: {old:?}");
            self.model.record(records.clone(), Event::Replaced(run));
        }
        self.observe()?;
        if let [waiting] = &self.runs_of(topic, key)[..]
            && now_ms == before_ms
        {
            let id = Id { serial: waiting.serial, topic, placed, series: Some(key) };
            self.model.record(records, Event::Named(id));
        }
        self.check_reads(key, reads, every)
    }

    pub(super) fn runs_of(&self, topic: &str, key: &str) -> Vec<Waiting> {
        self.model.waiting.iter().filter(|job| job.is_run_of(topic, key)).cloned().collect()
    }

    /// Checks that the cost of `every` does not grow with the number of waiting jobs. One call may
    /// be slow, for example the first after the clock was set.
    fn check_reads(
        &self,
        key: &str,
        reads: u64,
        every: impl Fn(&Store) -> crate::Result<AppendResult>,
    ) -> Checked {
        let with_key = self.model.waiting.iter().filter(|job| job.keys.contains(&key)).count();
        let most = MAX_READS + 4 * with_key as u64;
        if reads > most {
            let before = RECORDS_READ.get();
            every(self.store())?;
            let reads = RECORDS_READ.get() - before;
            ensure!(reads <= most, "every reads the jobs of other keys", "{reads} records");
        }
        Ok(())
    }
}
