//! Begins and replaces series, and follows their runs.

use cairnlog_log::internals::RECORDS_READ;

use super::failure::{Checked, ensure};
use super::found::scheduled_in;
use super::model::{Attempt, Id, Job, State, Wait};
use super::plan::{KEYS, Kind, Repeat, Series, Span, TAGS};
use super::run::Run;
use super::time::Window;
use crate::files::clock::Clock;
use crate::{AppendResult, Message};

/// The TTL of the runs of a series that has one.
const RUN_EXPIRES: Span = Span::Secs(20);
/// How many records `every` may read, besides some for each job with its key.
const MAX_READS: u64 = 200;

impl Series {
    /// Its first run, without an id. Series with different messages have different labels.
    fn first_run(self) -> Job {
        let Self { topic, key, .. } = self;
        let text = [self.other_text, self.expires, self.overlaps].map(u8::from);
        Job {
            key: Some(key),
            kind: if self.overlaps { Kind::Overlapping } else { Kind::NotOverlapping },
            expires: self.expires.then_some(RUN_EXPIRES),
            ..Job::new(format!("run-{topic}-{key}-{}{}{}", text[0], text[1], text[2]), topic)
        }
    }
}

impl Run {
    pub(super) fn every(&mut self, series: Series) -> Checked {
        let topic = self.use_topic(series.topic)?;
        let run = series.first_run();
        let repeat = series.repeat;
        let body = run.label.clone();
        let expires = run.expires.map(Span::duration);
        let message = Message { expires, ..Message::new(topic, body.as_bytes()).tag(TAGS[0]) };
        let message = if series.overlaps { message } else { message.no_overlap() };
        let every = |it: &Self| it.caller().every(&*repeat.text(), KEYS[series.key], &message);
        let old = self.model.runs_of(run.topic, run.key);
        let is_same = |it: &Self, old: &Attempt| {
            it.model.jobs[old.job].label == body && old.wait == Wait::Run(repeat)
        };
        let same = old.iter().rfind(|old| is_same(self, old)).map(|old| old.job);

        let before_ms = self.now_ms();
        let reads = RECORDS_READ.get();
        self.machine.clock.stall_after(series.stalls_after.filter(|_| old.is_empty()));
        let called = every(self);
        self.machine.clock.stall_after(None);
        let reads = RECORDS_READ.get() - reads;
        self.model.pass(self.machine.clock.wall_ms() - before_ms);
        // A full disk does not refuse a series that stays as it is.
        let placed = if same.is_some() { Some(called?) } else { self.unless_full(called)? };
        self.observe()?;
        let Some(placed) = placed else {
            return self.observe_skipped_runs().and_then(|()| self.learn_ids_of_runs());
        };
        let is_right = placed.is_repeated == same.is_some();
        ensure!(is_right, "every is wrong about repeated", "{placed:?} {old:?}");

        self.replace_runs(&run, |it, old| !is_same(it, old))?;
        let job = same.unwrap_or_else(|| self.add_series(run, repeat, before_ms, placed));
        if self.now_ms() == before_ms {
            self.model.ids.push(Id { job, placed });
        }
        // One call may be slow, for example the first after the clock was set.
        let jobs = self.model.waiting().map(|it| &self.model.jobs[it.job]);
        let max = MAX_READS + 4 * jobs.filter(|job| job.has_key(series.key)).count() as u64;
        if reads > max {
            let before = RECORDS_READ.get();
            every(self)?;
            let reads = RECORDS_READ.get() - before;
            ensure!(reads <= max, "every reads the jobs of other keys", "{reads} records");
        }
        Ok(())
    }

    /// Cancels the runs that a call has replaced. It must have delivered those that were due.
    fn replace_runs(
        &mut self,
        new: &Job,
        is_replaced: impl Fn(&Self, &Attempt) -> bool,
    ) -> Checked {
        for old in self.model.runs_of(new.topic, new.key) {
            let time = &self.model.time;
            if !is_replaced(self, &old) || !time.may_have_come(old.due) {
                continue;
            }
            if self.may_skip(old.job) {
                self.continue_series(&old, false)?;
            } else {
                let text = self.model.describe(old.job);
                ensure!(!time.has_come(old.due), "every drops an overdue run", "{text}");
            }
        }
        for old in self.model.runs_of(new.topic, new.key) {
            if is_replaced(self, &old) {
                self.model.cancel(old.job);
            }
        }
        Ok(())
    }

    /// Adds the first run of a call that began at `before_ms`. Returns its index.
    fn add_series(
        &mut self,
        run: Job,
        repeat: Repeat,
        before_ms: i64,
        placed: AppendResult,
    ) -> usize {
        let first_ms = |from_ms| repeat.next_ms(from_ms, from_ms);
        let due = Window { earliest_ms: first_ms(before_ms), latest_ms: first_ms(self.now_ms()) };
        let id = Some(placed.offset_message_id());
        let series = Some(self.model.jobs.len());
        self.model.add_job(Job { id, series, ..run }, Wait::Run(repeat), due)
    }

    pub(super) fn skip_run(&mut self, nth: usize) -> Checked {
        let runs: Vec<_> = self.model.waiting().filter(|it| it.wait.repeat().is_some()).collect();
        let Some(run) = runs.get(nth % runs.len().max(1)).copied().cloned() else { return Ok(()) };
        let job = self.model.jobs[run.job].clone();
        let due = self.model.time.window(run.due);
        let (Some(id), Some(repeat)) = (&job.id, run.wait.repeat()) else { return Ok(()) };
        if due.earliest_ms < due.latest_ms {
            return Ok(());
        }
        ensure!(self.caller().skip_run(id)?, "a run is not skipped", "{job:?}");
        ensure!(!self.caller().skip_run(id)?, "a run is skipped twice", "{job:?}");
        if !self.model.has_successor(run.job) {
            let next = Window::at(repeat.next_ms(due.latest_ms, self.now_ms().max(due.latest_ms)));
            self.model.add_job(Job { id: None, ..job }, run.wait, next);
        }
        self.model.cancel(run.job);
        self.promised = self.end();
        self.learn_ids_of_runs()
    }

    /// Whether an earlier run may hold this one back. It can be one of an earlier series.
    fn may_skip(&self, run: usize) -> bool {
        let model = &self.model;
        let job = &self.model.jobs[run];
        let mut earlier = (0..run).filter(|it| model.jobs[*it].is_run_like(job));
        job.kind == Kind::NotOverlapping && earlier.any(|it| model.is_unfinished(it) != Some(false))
    }

    /// If an attempt is a run, checks that the store may deliver or skip it, and adds the next run.
    pub(super) fn continue_series(&mut self, run: &Attempt, is_delivered: bool) -> Checked {
        let Some(repeat) = run.wait.repeat() else { return Ok(()) };
        let model = &self.model;
        let now_ms = self.now_ms();
        let job = &model.jobs[run.job];
        if !is_delivered {
            let has_reason = self.may_skip(run.job) && model.time.may_have_come(run.due);
            ensure!(has_reason, "a run is skipped without a reason", "{}", model.describe(run.job));
        } else if job.kind == Kind::NotOverlapping {
            let mut earlier = (0..run.job).filter(|it| model.jobs[*it].series == job.series);
            let last = earlier.find(|it| model.is_unfinished(*it) == Some(true));
            let last = last.map(|last| model.describe(last)).unwrap_or_default();
            ensure!(last.is_empty(), "runs overlap", "{last}");
        }
        if !model.has_successor(run.job) {
            // Times that have passed are left out.
            let last = model.time.window(run.due);
            let due = match repeat {
                Repeat::Interval(span) if last.earliest_ms < last.latest_ms => {
                    Window { earliest_ms: now_ms + 1, latest_ms: now_ms + span.ms() }
                }
                _ => Window::at(repeat.next_ms(last.latest_ms, now_ms)),
            };
            let next = Job { id: None, was_finished: false, ..job.clone() };
            self.model.add_job(next, run.wait, due);
        }
        if !is_delivered {
            let attempts = self.model.attempts.iter_mut().filter(|it| it.job == run.job);
            attempts.for_each(|attempt| attempt.state = State::Gone);
        }
        Ok(())
    }

    /// Finds the runs that have left the list of scheduled jobs, but are not in their queue.
    pub(super) fn observe_skipped_runs(&mut self) -> Checked {
        let model = &self.model;
        let due = model
            .waiting()
            .filter(|it| it.wait.repeat().is_some() && model.time.may_have_come(it.due));
        let due: Vec<_> = due.cloned().collect();
        let listed = if due.is_empty() { Vec::new() } else { scheduled_in(self.store())? };
        for run in due {
            if !listed.iter().any(|it| self.model.jobs[run.job].is(&it.label, &it.id)) {
                self.continue_series(&run, false)?;
            }
        }
        Ok(())
    }

    /// Takes the ids of new runs from the list of scheduled jobs.
    pub(super) fn learn_ids_of_runs(&mut self) -> Checked {
        let new = self.scheduled_jobs(|job| job.kind.is_run() && job.id.is_none());
        let listed = if new.is_empty() { Vec::new() } else { scheduled_in(self.store())? };
        for run in new {
            let jobs = &self.model.jobs;
            let mut own =
                listed.iter().filter(|it| it.label == jobs[run].label && it.failures == 0);
            let found = own.find(|it| jobs.iter().all(|job| job.id.as_ref() != Some(&it.id)));
            ensure!(found.is_some(), "a series ends by itself", "{}", self.model.describe(run));
            self.model.jobs[run].id = found.map(|found| found.id.clone());
        }
        Ok(())
    }
}
