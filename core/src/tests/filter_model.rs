//! A new filter gets exactly the matching messages that its group has skipped. Random calls on a
//! store and on a model, under both retention rules.

use super::job_moves::finish;
use super::job_retention::scene;
use super::retention::{HOUR_MS, settle};
use super::scene::{Random, Scene, seed};
use crate::{
    Consumer, ConsumerOptions, Filter, JobSet, Message, QueueOffset, RetentionRule, StartFrom,
    Store,
};

const TAGS: [&str; 5] = ["a", "b", "c", "d", "e"];
const FILTERS: [&str; 9] = ["a", "b", "c", "d", "e", "a || b", "b || c", "c || d || e", "*"];
const RUNS: u64 = 30;
const STEPS: usize = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Ready,
    Skipped,
    /// It was handled or deleted, or the group has passed it.
    Ended,
}

#[derive(Debug)]
struct Job {
    id: String,
    tag: &'static str,
    state: State,
    /// Whether a forgotten filter matches it, so that it ends if it is skipped.
    is_forgotten: bool,
    is_purged: bool,
}

fn matches(filter: &str, job: &Job) -> bool {
    filter == "*" || filter.contains(job.tag)
}

struct Run {
    /// A consumer of another topic keeps the positions of the group in memory.
    bystander: Option<Consumer>,
    store: Store,
    scene: Scene,
    group: String,
    filters: Vec<&'static str>,
    jobs: Vec<Job>,
    calls: Vec<String>,
    /// A new offset survives a kill at once, but not a reboot.
    has_new_offset: bool,
}

impl Run {
    fn new(rule: RetentionRule) -> Self {
        let mut scene = scene();
        scene.options.retention_rule = rule;
        let store = scene.open().unwrap();
        let (filters, jobs, calls, has_new_offset) = Default::default();
        let group = "g".to_owned();
        Self { bystander: None, store, scene, group, filters, jobs, calls, has_new_offset }
    }

    fn append(&mut self, tag: &'static str) {
        let id =
            self.store.append(&Message::new("t", b"job").tag(tag)).unwrap().offset_message_id();
        self.jobs.push(Job { id, tag, state: State::Ready, is_forgotten: false, is_purged: false });
    }

    fn join(&mut self, filter: &'static str, options: ConsumerOptions) -> Consumer {
        if !self.filters.contains(&filter) {
            self.filters.push(filter);
            for job in &mut self.jobs {
                job.is_forgotten &= filter != "*";
                if job.state == State::Skipped && matches(filter, job) {
                    job.state = State::Ready;
                }
            }
        }
        let options = options.subscribe("t", Filter::tags(filter).unwrap());
        self.store.consumer(&self.group, options).unwrap()
    }

    fn work(&mut self, filter: &'static str, options: ConsumerOptions) {
        // The consumers that have left count for a minute.
        self.scene.clock.advance_monotonic(HOUR_MS.cast_unsigned());
        let worker = self.join(filter, options);
        let mut expected = Vec::new();
        for job in self.jobs.iter_mut().filter(|it| it.state == State::Ready && matches(filter, it))
        {
            job.state = State::Ended;
            expected.push(job.id.clone());
        }
        assert_eq!(finish(&self.store, &worker), expected, "{:#?}", self.calls);
        self.skip_unwanted();
    }

    fn skip_unwanted(&mut self) {
        for job in self.jobs.iter_mut().filter(|job| job.state == State::Ready) {
            if !self.filters.iter().any(|filter| matches(filter, job)) {
                job.state = if job.is_forgotten { State::Ended } else { State::Skipped };
            }
        }
    }

    /// Returns whether the group had the filter.
    fn forget_in_model(&mut self, filter: &str, has_others: bool) -> bool {
        let had_it = self.filters.contains(&filter);
        self.filters.retain(|known| *known != filter);
        for job in self.jobs.iter_mut().filter(|job| had_it && matches(filter, job)) {
            job.is_forgotten |= has_others;
        }
        had_it
    }

    fn forget(&mut self, filter: &str) {
        let had_it = self.forget_in_model(filter, self.filters.len() > 1);
        assert_eq!(self.store.forget_filter(&self.group, "t", filter).unwrap(), had_it);
        if had_it && !self.filters.is_empty() {
            self.skip_unwanted();
        }
    }

    fn forget_by_option(&mut self, forgotten: &str, filter: &'static str) {
        let forget_filter = forgotten.to_owned();
        drop(self.join(filter, ConsumerOptions { forget_filter, ..ConsumerOptions::default() }));
        if forgotten != filter {
            self.forget_in_model(forgotten, true);
        }
    }

    /// Goes back to an offset, or else to the end.
    fn reset(&mut self, back_to: u64) {
        let Some(next) = self.store.consumer_offset(&self.group, "t", 0).unwrap() else { return };
        let offset = if back_to < next.get() { back_to } else { self.jobs.len() as u64 };
        self.store.commit_offset(&self.group, "t", 0, QueueOffset::new(offset)).unwrap();
        self.has_new_offset = true;
        for (at, job) in (0..).zip(&mut self.jobs) {
            job.state = if at < offset || job.is_purged { State::Ended } else { State::Ready };
            job.is_forgotten = false;
        }
    }

    fn delete_ready(&mut self) {
        self.store.delete_jobs(&self.group, "t", JobSet::Ready).unwrap();
        let ready = self.jobs.iter_mut().filter(|job| job.state == State::Ready);
        ready.for_each(|job| job.state = State::Ended);
    }

    fn purge(&mut self) {
        self.store.purge_topic("t").unwrap();
        for job in &mut self.jobs {
            job.state = State::Ended;
            job.is_purged = true;
        }
    }

    fn rename(&mut self, filter: &'static str) {
        self.bystander = None;
        let name = format!("g{}", self.calls.len());
        let replaces = std::mem::replace(&mut self.group, name);
        self.work(filter, ConsumerOptions { replaces, ..ConsumerOptions::default() });
    }

    fn restart(&mut self, closes: bool, reboots: bool) {
        if closes {
            self.store.close().unwrap();
        }
        let mut copy = self.scene.copy();
        copy.boot_id += u64::from(!std::mem::take(&mut self.has_new_offset) && reboots);
        self.bystander = None;
        self.store = copy.open().unwrap();
        self.scene = copy;
    }

    fn step(&mut self, random: &mut Random) {
        let mut pick = |count: usize| random.below(count as u64) as usize;
        let call = pick(24);
        let filter = FILTERS[pick(FILTERS.len() - 1) + usize::from(pick(3) == 0)];
        let known = self.filters.get(pick(self.filters.len() + 1)).copied().unwrap_or(filter);
        let number = pick(self.jobs.len() + 1);
        self.calls.push(format!("call {call}, filter {filter}, known {known}, number {number}"));
        settle(&self.store);
        match call {
            0..=5 => (0..4).for_each(|_| self.append(TAGS[pick(TAGS.len())])),
            6..=8 => self.work(known, ConsumerOptions::default()),
            9 | 10 => self.work(filter, ConsumerOptions::default()),
            11 => drop(self.join(filter, ConsumerOptions::default())),
            12..=14 => self.forget(known),
            15 => self.forget_by_option(known, filter),
            16 => self.reset(number as u64),
            17 => self.delete_ready(),
            18 if number % 3 == 0 => self.purge(),
            19 => self.rename(filter),
            20 | 21 => self.restart(number % 3 == 0, number % 3 == 1),
            _ => {
                let options = ConsumerOptions::of_topic("other");
                self.bystander = Some(self.store.consumer(&self.group, options).unwrap());
            }
        }
    }
}

#[test]
fn a_new_filter_gets_exactly_the_skipped_messages() {
    let first = seed() * RUNS;
    for number in first..first + RUNS {
        let mut random = Random::new(number);
        let mut run = Run::new([RetentionRule::Age, RetentionRule::Jobs][number as usize % 2]);
        for tag in TAGS {
            run.append(tag);
        }
        let mut options = ConsumerOptions::default();
        if random.below(2) == 0 {
            options.start_from = StartFrom::Last;
            run.jobs.iter_mut().for_each(|job| job.state = State::Ended);
        }
        run.work("a", options);
        (0..STEPS).for_each(|_| run.step(&mut random));
        run.work("*", ConsumerOptions::default());
    }
}
