//! Lets workers poll. Checks that they get only what they may, and nothing less.

use std::time::Duration;

use super::attempts::LATER_BACKOFF;
use super::failure::{Checked, Failure, ensure};
use super::found::Found;
use super::invisible::Seen;
use super::model::{Attempt, Done, Job, Start, State};
use super::plan::{GROUPS, Profile, SETUP, SUBSCRIPTIONS, Setup, TAGS, WORKERS, group_of};
use super::plan::{Span, TOPICS};
use super::run::{Held, Run};
use crate::{ConsumeOrder, ConsumerOptions, Delivery, Filter};

/// For so long after a suspect had to wait, its process may get no other job.
const DRAIN: Span = Span::Secs(1);

/// The options of a consumer of all topics of a group.
pub(super) fn subscribed(group: usize, filter: &Filter) -> ConsumerOptions {
    let topics = SUBSCRIPTIONS[group].map(|topic| TOPICS[topic]).into_iter();
    topics.fold(ConsumerOptions::default(), |all, topic| all.subscribe(topic, filter.clone()))
}

impl Setup {
    fn worker_options(self, worker: usize) -> Checked<ConsumerOptions> {
        let filter =
            self.tag_of(worker).map_or(Ok(Filter::all()), |tag| Filter::tags(TAGS[tag]))?;
        let mut options = subscribed(group_of(worker), &filter);
        // In virtual time, each job would be quick enough for it.
        options.set("prefetch", "0")?;
        if !self.keeps_leases() {
            options.consume_timeout_ms = self.timeout.ms().unsigned_abs();
        }
        options.max_reconsume_times = self.retries;
        options.retry_delays = self
            .backoff
            .iter()
            .flat_map(|first| [*first, LATER_BACKOFF])
            .map(Span::duration)
            .collect();
        options.retry_jitter_per_cent = self.jitter_percent;
        if self.is_orderly(group_of(worker)) {
            options.order = ConsumeOrder::Orderly;
        }
        options.auto_extend = self.extends(worker);
        options.group_max_in_flight = self.in_flight[worker / 2];
        options.result_ttl_ms = self.result_ttl.ms().unsigned_abs();
        self.set_key_limit(worker, &mut options);
        if let Some((count, period)) = self.rate {
            options.set("group_rate", &format!("{count}/{}s", period.ms() / 1000))?;
        }
        // The defaults of a setup are those of the preset.
        let texts = |it: Self| {
            [it.competing.to_string(), it.max_per_poll.to_string(), it.max_crashes.to_string()]
        };
        let names = ["competing", "max_per_poll", "max_crashes"];
        for ((name, text), preset) in names.into_iter().zip(texts(self)).zip(texts(SETUP)) {
            let has_others = self.is_listener(worker) || self.is_orderly(group_of(worker));
            if self.profile != Profile::Preset || text != preset || has_others {
                options.set(name, &text)?;
            }
        }
        Ok(options)
    }

    /// Whether workers have filters. Only with the rule `jobs` do jobs wait for their filter.
    pub(super) fn filters(self) -> bool {
        self.has_filters && self.keeps_jobs()
    }

    /// The only tag that a worker wants.
    pub(super) fn tag_of(self, worker: usize) -> Option<usize> {
        if self.filters() { self.tags[worker] } else { None }
    }

    fn wants(self, worker: usize, job: &Job) -> bool {
        self.tag_of(worker).is_none_or(|tag| tag == job.tag)
    }

    fn keeps_leases(self) -> bool {
        self.keeps_leases && self.timeout.ms() == SETUP.timeout.ms()
    }

    fn extends(self, worker: usize) -> bool {
        self.auto_extend && worker / 2 == 1
    }

    /// When a job of a worker times out, if it gets this time from `now_ms` on.
    pub(super) fn deadline_ms(self, worker: usize, now_ms: i64, time: Span) -> i64 {
        let is_exempt = self.timeout.ms() == 0 || self.extends(worker) || self.is_listener(worker);
        if is_exempt { i64::MAX } else { now_ms + time.ms() }
    }

    /// Whether a job with so many crashes runs alone.
    pub(super) fn is_suspect(self, crashes: usize) -> bool {
        self.max_crashes > 0 && crashes >= 2.min(self.max_crashes - 1)
    }

    pub(super) fn is_killer(self, crashes: usize) -> bool {
        self.max_crashes > 0 && crashes >= self.max_crashes
    }
}

impl Run {
    pub(super) fn join(&mut self, worker: usize) -> Checked {
        let group = group_of(worker);
        if self.workers[worker].is_none() {
            if self.members(group).next().is_none() && self.model.time.clock_was_set() {
                // A group without members keeps the window of its rate in times of the wall clock.
                self.model.doubt_starts(|other| other == group);
            }
            let join = |setup: Setup, worker| -> Checked<_> {
                let store = self.process_of_workers();
                let options = setup.worker_options(worker)?;
                Ok(if self.setup.is_listener(worker) {
                    store.consumer_for_listener(GROUPS[group], options)?
                } else {
                    store.consumer(GROUPS[group], options)?
                })
            };
            let is_new =
                SUBSCRIPTIONS[group].iter().any(|it| !self.model.begun.contains(&(group, *it)));
            if self.setup.filters() && is_new {
                // Jobs wait only for a filter that their group has had.
                let setup = Setup { tags: SETUP.tags, ..self.setup };
                [group, group + 2]
                    .into_iter()
                    .try_for_each(|other| join(setup, other).map(drop))?;
            }
            self.workers[worker] = Some(join(self.setup, worker)?);
            self.keeps[worker] = self.setup.keeps_leases();
            self.model.begun.extend(SUBSCRIPTIONS[group].map(|topic| (group, topic)));
            self.model.committed.retain(|(other, ..)| *other != group);
            self.end_step();
        }
        Ok(())
    }

    pub(super) fn leave(&mut self, worker: usize) {
        self.held.retain(|held| held.worker != worker);
        self.workers[worker] = None;
        self.doubt_pauses(worker);
        let elapsed_ms = self.model.time.elapsed_ms;
        for attempt in &mut self.model.attempts {
            match attempt.state {
                State::Running { worker: other, .. } if other != worker => {}
                _ if attempt.is_overdue(elapsed_ms) => attempt.crash(false),
                State::Running { .. } => attempt.close(),
                _ => {}
            }
        }
    }

    /// Gives the kept leases of a worker their timeout.
    pub(super) fn end_keeping(&mut self, worker: usize) {
        let setup = self.setup;
        for held in self.held.iter_mut().filter(|it| it.worker == worker && !it.is_late) {
            let Some(since_ms) = held.kept_since_ms.take() else { continue };
            if let State::Running { until_ms, .. } = &mut self.model.attempts[held.attempt].state {
                *until_ms = setup.deadline_ms(worker, since_ms, setup.timeout);
                held.fails_at_ms = setup.failure_ms(worker, since_ms, setup.timeout);
            }
        }
    }

    /// The workers of a group that have joined it.
    pub(super) fn members(&self, group: usize) -> impl Iterator<Item = usize> {
        (0..WORKERS).filter(move |it| group_of(*it) == group && self.workers[*it].is_some())
    }

    /// Returns how many jobs the worker has got.
    pub(super) fn poll(&mut self, worker: usize, max: usize) -> Checked<usize> {
        self.join(worker)?;
        self.store().dispatch_all()?;
        if !self.setup.is_listener(worker) {
            self.end_keeping(worker);
        }
        if self.may_wait_for_suspect() {
            self.drains_until_ms = self.model.time.elapsed_ms + DRAIN.ms();
        }
        let consumer = self.workers[worker].as_ref().expect("it has joined");
        let deliveries = consumer.poll(max, Duration::ZERO)?;
        self.observe()?;
        let count = deliveries.len();
        let limit = self.setup.max_per_poll;
        let is_within = count <= max && (limit == 0 || count <= limit);
        ensure!(is_within, "a poll returns too many jobs", "{count}");
        if count == 0 {
            self.check_idle(worker)?;
        }
        for (nth, delivery) in deliveries.into_iter().enumerate() {
            self.take(worker, delivery, nth == 0)?;
        }
        if count > 0 {
            self.transcript.add(Seen::EndOfPoll);
        }
        self.end_step();
        Ok(count)
    }

    /// The attempts of a group as a poll finds them, with their indexes.
    pub(super) fn polled(&self, group: usize) -> impl Iterator<Item = (usize, Attempt)> + Clone {
        let all = self.model.attempts.iter().enumerate().filter(move |(_, it)| it.group == group);
        all.map(|(index, attempt)| (index, attempt.after_timeout(self.model.time.elapsed_ms)))
    }

    /// Whether the limits of a group allow no further delivery. Unless this must be `sure`,
    /// deliveries count that the store may have forgotten.
    fn is_at_limit(&self, group: usize, sure: bool) -> bool {
        let limits = self.members(group).map(|worker| self.setup.in_flight[worker / 2]);
        let running = self.polled(group).filter(|(_, it)| it.is_running()).count();
        let is_full = limits.filter(|max| *max > 0).any(|max| running >= max);
        is_full
            || self.setup.rate.is_some_and(|(count, period)| {
                let from_ms = self.model.time.elapsed_ms - period.ms();
                let counts = |it: &&Start| {
                    if sure {
                        it.is_sure && it.at_ms > from_ms
                    } else {
                        it.at_ms >= from_ms - period.ms() / 100
                    }
                };
                self.model.starts.iter().filter(|it| it.group == group).filter(counts).count()
                    >= count
            })
    }

    /// Whether a job may have to wait until it can run alone, or for one that runs alone.
    fn may_wait_for_suspect(&self) -> bool {
        let all = || (0..GROUPS.len()).flat_map(|group| self.polled(group));
        let may_come =
            |it: &Attempt| it.is_unfinished() || it.is_revoked || it.state == State::Gone;
        all().any(|(_, it)| may_come(&it) && self.setup.is_suspect(it.crashes.max))
            // The poll can meet the suspect before it notices the timeout of another job.
            && self.model.attempts.iter().any(Attempt::is_running)
    }

    /// Whether an attempt has kept its lease for the length of the visibility timeout.
    fn is_kept_for_long(&self, attempt: usize) -> bool {
        let held = self.held.iter().filter(|it| it.attempt == attempt && !it.is_late);
        let mut ages_ms =
            held.filter_map(|it| Some(self.model.time.elapsed_ms - it.kept_since_ms?));
        ages_ms.any(|age_ms| age_ms >= self.setup.timeout.ms())
    }

    /// Whether each worker of a group reads all its queues.
    fn reads_all(&self, group: usize) -> bool {
        self.setup.competing || self.members(group).count() == 1
    }

    /// Whether an attempt is surely ready, and a worker of its group wants it.
    pub(super) fn is_for(&self, worker: usize, attempt: &Attempt) -> bool {
        attempt.state == State::Ready
            && !attempt.may_be_expired
            && self.setup.wants(worker, &self.model.jobs[attempt.job])
    }

    /// Checks that a poll has a reason to return nothing.
    fn check_idle(&mut self, worker: usize) -> Checked {
        let group = group_of(worker);
        let drains = self.model.time.elapsed_ms < self.drains_until_ms;
        if !self.reads_all(group) || self.is_at_limit(group, false) || drains {
            return Ok(());
        }
        let is_open = |it: &Attempt| {
            it.group == group && !self.is_held_up(it, false) && !self.waits_for_key(it)
        };
        let ready = self.polled(group).find(|(_, it)| self.is_for(worker, it) && is_open(it));
        let Some((_, ready)) = ready else {
            let is_read = |it: &Attempt, job: &Job| {
                self.setup.wants(worker, job) || self.has_expired_behind_filter(it)
            };
            // The poll has skipped these.
            for index in
                self.model.select(|it, job| it.may_be_expired && is_open(it) && is_read(it, job))
            {
                self.model.attempts[index].finish();
            }
            return Ok(());
        };
        let job = self.model.describe(ready.job);
        Err(if self.setup.is_killer(ready.crashes.min) {
            Failure::new("a job that kills its workers is no dead letter", job)
        } else {
            Failure::new("a worker idles while a job is ready", job)
        })
    }

    /// Checks a delivery, and gives it to the model.
    fn take(&mut self, worker: usize, delivery: Delivery, is_first: bool) -> Checked {
        let group = group_of(worker);
        let model = &self.model;
        let found = Found::of(group, &delivery, State::Ready);
        let meant = self
            .polled(group)
            .filter(|(index, it)| it.state == State::Ready && found.is(model, *index));
        // After a power failure, a job can be ready beside its dead letter that was retried.
        let offset = delivery.message().physical_offset().get();
        let is_other = |it: &Attempt| it.position.is_none_or(|position| position.offset != offset);
        let (index, mut attempt) = meant
            .min_by_key(|(_, it)| (is_other(it), it.may_be_expired, it.crashes.min))
            .ok_or_else(|| found.unexpected(model, "a poll"))?;
        self.check_delivery(worker, &attempt, &delivery)?;
        self.check_key_limit(worker, &attempt)?;
        self.check_order(worker, &attempt, &delivery, is_first)?;
        let elapsed_ms = model.time.elapsed_ms;
        attempt.state = State::Running { worker, until_ms: i64::MAX };
        attempt.is_started = true;
        attempt.deliveries.add(true);
        // If it was skipped when it was cancelled, it has not been revoked.
        attempt.is_revoked &= !std::mem::take(&mut attempt.may_be_expired);
        if attempt.taken != Done::Yes {
            attempt.taken = Done::Unsaved;
        }
        let queue =
            (attempt.source, model.jobs[attempt.job].topic, attempt.position.map(|it| it.queue));
        self.transcript.add(Seen::Delivery(index, queue));
        self.keep_properties(&delivery);
        self.model.attempts[index] = attempt;
        self.model.starts.push(Start { group, at_ms: elapsed_ms, is_sure: true });
        self.held.iter_mut().for_each(|held| held.is_late |= held.attempt == index);
        self.held.push(Held {
            worker,
            attempt: index,
            delivery,
            is_late: false,
            is_extended: false,
            kept_since_ms: Some(elapsed_ms),
            fails_at_ms: i64::MAX,
        });
        if !self.keeps[worker] {
            self.end_keeping(worker);
        }
        Ok(())
    }

    fn check_delivery(&self, worker: usize, attempt: &Attempt, delivery: &Delivery) -> Checked {
        let setup = self.setup;
        let model = &self.model;
        let group = attempt.group;
        let job = &model.jobs[attempt.job];
        let text = || model.describe(attempt.job);
        ensure!(!model.is_expired(attempt), "a worker gets an expired job", "{}", text());
        ensure!(!self.is_paused(group, job.topic), "a worker gets a paused job", "{}", text());
        ensure!(delivery.topic() == TOPICS[job.topic], "a job has another topic", "{}", text());
        ensure!(setup.wants(worker, job), "a worker gets a job of another filter", "{}", text());
        if delivery.is_redelivery() {
            ensure!(attempt.deliveries.max > 0, "a first delivery is a redelivery", "{}", text());
        } else {
            ensure!(attempt.deliveries.min == 0, "a redelivery is not marked", "{}", text());
        }
        ensure!(!self.is_at_limit(group, true), "a group exceeds its limits", "{}", text());
        let is_killer = setup.is_killer(attempt.crashes.min);
        ensure!(!is_killer, "a job that kills its workers comes again", "{}", text());
        for (index, other) in self.polled(group) {
            let both = || format!("{}\n{}", text(), model.describe(other.job));
            let has_suspect = setup.is_suspect(attempt.crashes.min.max(other.crashes.min));
            let is_beside = other.is_running() && !self.is_kept_for_long(index);
            ensure!(!(is_beside && has_suspect), "a suspect is not alone", "{}", both());
            let overtakes = self.is_for(worker, &other)
                && model.jobs[other.job].priority > job.priority
                && !setup.is_suspect(other.crashes.max.max(attempt.crashes.max))
                && !self.is_held_up(&other, false)
                && !self.waits_for_key(&other);
            ensure!(!overtakes, "a job overtakes a more urgent one", "{}", both());
        }
        Ok(())
    }
}
