//! The random choices of one seed.
//!
//! Each seed leaves out a random part of the operations, of their variants and of the lengths of
//! time (swarm testing). So the rest meets often, and no feature hides the faults of another.

use super::plan::Span::{Days, Hours, Millis, Secs};
use super::plan::{
    Answer, How, Job, KEYS, Kind, Profile, Repeat, Rule, SETUP, Series, Setup, Span, Stop, TOPICS,
    When,
};
use super::run::NO_AGE_HOURS;
use crate::StoreOptions;
use crate::tests::scene::Random;

const SPANS: [Span; 14] = [
    Millis(1),
    Millis(300),
    Secs(1),
    Millis(2500),
    Secs(15),
    Secs(600),
    Hours(1),
    Hours(7),
    Days(1),
    Days(2),
    Days(5),
    Days(14),
    Days(25),
    Days(400),
];
const REPEATS: [Repeat; 8] = [
    Repeat::Interval(Secs(1)),
    Repeat::Interval(Secs(45)),
    Repeat::Interval(Hours(1)),
    Repeat::Interval(Days(7)),
    Repeat::Interval(Days(30)),
    Repeat::EachMinute,
    Repeat::DailyAtNine,
    Repeat::MondaysAtNine,
];

/// The variants of operations that a seed can leave out.
#[derive(Clone, Copy)]
enum Variant {
    Time,
    Level,
    Key,
    UniqueKey,
    UntilFinished,
    Expiry,
    Copy,
    Padding,
    SecondQueue,
    Stall,
    Failure,
    Kill,
    KillInCall,
    Restore,
    Reboot,
    Pause,
    ClockWhileClosed,
    Deletion,
    Reader,
    Debounce,
    SecondGroup,
    SecondWorker,
    RetryAfter,
    GiveUp,
    GiveBack,
    Extend,
    NotStarted,
    Orderly,
    /// Only seeds with both variants have an orderly group, because its jobs do not move.
    RarelyOrderly,
    Listener,
    KilledLeader,
    Snooze,
    Result,
}

pub(super) struct Generator {
    random: Random,
    /// One bit for each [`Variant`].
    variants: u64,
    spans: Vec<Span>,
    repeats: Vec<Repeat>,
    rules: Vec<Rule>,
    topics: Vec<usize>,
    key_count: usize,
    /// The share of the jobs that have no delay.
    immediate_percent: u64,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let rules =
            [Rule::Before(100), Rule::Before(60), Rule::Consumed, Rule::Expired, Rule::Round];
        Self {
            variants: random.below(1 << 40),
            spans: some_of(&mut random, &SPANS, 5),
            repeats: some_of(&mut random, &REPEATS, 2),
            rules: some_of(&mut random, &rules, 2),
            topics: some_of(&mut random, &(0..TOPICS.len()).collect::<Vec<_>>(), 2),
            key_count: 1 + random.below(KEYS.len() as u64) as usize,
            immediate_percent: one_of(&mut random, &[0, 40, 40, 70, 100]),
            random,
        }
    }

    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.random.below(limit as u64) as usize
    }

    pub(super) fn percent(&mut self, percent: u64) -> bool {
        self.random.below(100) < percent
    }

    pub(super) fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        one_of(&mut self.random, from)
    }

    /// Chooses a seed's operations from weights and percentages. The first one is always there.
    pub(super) fn some_ops<T: Copy>(&mut self, table: &[(usize, u64, T)]) -> Vec<T> {
        let mut chosen = vec![table[0].2];
        for &(weight, percent, make) in table {
            if self.percent(percent) {
                chosen.extend(std::iter::repeat_n(make, weight));
            }
        }
        chosen
    }

    fn has(&self, variant: Variant) -> bool {
        self.variants >> variant as u32 & 1 == 1
    }

    /// True with this probability if the seed has the variant, and otherwise never.
    fn uses(&mut self, variant: Variant, percent: u64) -> bool {
        self.has(variant) && self.percent(percent)
    }

    pub(super) fn span(&mut self) -> Span {
        one_of(&mut self.random, &self.spans)
    }

    pub(super) fn topic(&mut self) -> usize {
        one_of(&mut self.random, &self.topics)
    }

    pub(super) fn rule(&mut self) -> Rule {
        one_of(&mut self.random, &self.rules)
    }

    pub(super) fn key(&mut self) -> usize {
        self.below(self.key_count)
    }

    /// The store ignores changes of a few milliseconds, so these are at least a second.
    pub(super) fn clock_change(&mut self) -> Span {
        let span = Some(self.span()).filter(|span| span.ms() >= 1000).unwrap_or(Secs(3));
        if self.percent(50) { span } else { span.negated() }
    }

    pub(super) fn setup(&mut self) -> Setup {
        let has_limit = self.percent(25);
        let has_key_limit = self.percent(30);
        let is_shared = self.percent(35);
        Setup {
            profile: self.pick(&[
                Profile::Preset,
                Profile::Preset,
                Profile::Preset,
                Profile::RuleJobs,
                Profile::Log,
                Profile::Log,
            ]),
            is_shared,
            is_sync: self.percent(15),
            has_filters: self.percent(25),
            tags: SETUP.tags,
            max_files: self.pick(&[0, 0, 2, 4]),
            dedup_window: self.pick(&[Secs(10), Hours(1), Hours(1), Days(30)]),
            reserved_hours: self.pick(&[1, 72, 72, NO_AGE_HOURS]),
            keep_unconsumed_hours: self.pick(&[5, 720, StoreOptions::UNNAMED_HOURS]),
            keep_dead_letters_hours: self.pick(&[5, 720, 720]),
            competing: self.percent(85),
            max_per_poll: self.pick(&[0, 0, 1, 1, 2]),
            max_crashes: self.pick(&[0, 2, 2, 3, 5]),
            timeout: if self.percent(50) { self.span() } else { self.pick(&[Secs(0), Secs(900)]) },
            retries: self.pick(&[0, 1, 2, 3]),
            backoff: self.percent(60).then(|| self.span()),
            jitter_percent: self.pick(&[0, 0, 20, 100]),
            rate: self
                .percent(20)
                .then(|| (self.pick(&[1, 2, 5]), self.pick(&[Secs(1), Secs(60), Hours(1)]))),
            in_flight: [0; 3].map(|_| if has_limit { self.below(4) } else { 0 }),
            key_limits: [0; 3].map(|_| if has_key_limit { self.pick(&[0, 1, 1, 2]) } else { 0 }),
            limits_each_topic: has_key_limit && self.percent(30),
            result_ttl: self.pick(&[Secs(10), Days(1), Days(1), Days(3000)]),
            has_callers: self.percent(30),
            // A client extends timeouts on a thread that waits in real time.
            auto_extend: !is_shared && self.percent(40),
            dispatches_late: self.percent(30),
            always_compares: self.percent(15),
            runs_twice: self.percent(60),
            has_orderly: self.has(Variant::Orderly) && self.has(Variant::RarelyOrderly),
            has_listeners: self.has(Variant::Listener),
            kills_leaders: self.has(Variant::KilledLeader),
            // A failover in a poll would leave it open which leases are kept.
            keeps_leases: !is_shared && self.percent(70),
        }
    }

    fn kind(&mut self) -> Kind {
        if self.uses(Variant::UniqueKey, 30) {
            Kind::Unique(self.key())
        } else if self.uses(Variant::UntilFinished, 40) {
            Kind::UntilFinished(self.key())
        } else if self.uses(Variant::Debounce, 40) {
            Kind::Debounced(self.key())
        } else {
            Kind::Plain
        }
    }

    pub(super) fn job(&mut self) -> Job {
        let when = if self.percent(self.immediate_percent) {
            When::Now
        } else if self.uses(Variant::Level, 30) {
            When::Level(self.pick(&[1, 3, 4, 5]))
        } else if self.uses(Variant::Time, 45) {
            let span = self.span();
            When::At(if self.percent(10) { span.negated() } else { span })
        } else {
            When::After(self.span())
        };
        let has_key = self.uses(Variant::Key, 90) || self.percent(30);
        Job {
            topic: self.topic(),
            queue: i32::from(self.uses(Variant::SecondQueue, 50)),
            when,
            key: has_key.then(|| self.key()),
            kind: self.kind(),
            expires: self.uses(Variant::Expiry, 40).then(|| self.span()),
            priority: self.pick(&[0, 1, 2]),
            tag: self.below(2),
            copies: self.uses(Variant::Copy, 35),
            padding_bytes: if self.uses(Variant::Padding, 40) {
                self.pick(&[1000, 1000, 5000, 12_000])
            } else {
                0
            },
        }
    }

    pub(super) fn series(&mut self) -> Series {
        Series {
            topic: self.topic(),
            key: self.key(),
            repeat: one_of(&mut self.random, &self.repeats),
            overlaps: self.percent(50),
            other_text: self.percent(25),
            expires: self.uses(Variant::Expiry, 25),
            stalls_after: self.uses(Variant::Stall, 30).then(|| self.pick(&[1, 1, 2, 3, 4])),
        }
    }

    pub(super) fn worker(&mut self) -> usize {
        let nth = if self.uses(Variant::SecondWorker, 100) { self.below(3) } else { 0 };
        2 * nth + usize::from(self.uses(Variant::SecondGroup, 50))
    }

    pub(super) fn answer(&mut self) -> Answer {
        if self.uses(Variant::GiveUp, 25) {
            Answer::GiveUp
        } else if self.uses(Variant::GiveBack, 20) {
            Answer::GiveBack
        } else if self.uses(Variant::Extend, 15) {
            Answer::Extend(self.span())
        } else if self.uses(Variant::NotStarted, 40) {
            Answer::SetStarted(self.percent(25))
        } else if self.uses(Variant::Snooze, 30) {
            Answer::Snooze(self.span())
        } else if self.uses(Variant::Result, 35) {
            Answer::WithResult(self.pick(&[0, 0, 1000, 12_000]))
        } else if self.uses(Variant::RetryAfter, 30) {
            Answer::RetryAfter(self.span())
        } else if self.uses(Variant::Failure, 55) || self.percent(10) {
            Answer::RetryLater
        } else {
            Answer::Acknowledge
        }
    }

    pub(super) fn stop(&mut self) -> Stop {
        let how = if self.uses(Variant::KillInCall, 50) {
            let changes = self.pick(&[16, 40]);
            let rule = self.rule();
            let retention = How::KillInRetention(rule, self.below(changes) as u32);
            let late = self.below(60) as u32;
            self.pick(&[retention, retention, How::KillInClose(late), How::KillInRecovery(late)])
        } else if self.uses(Variant::Kill, 70) {
            How::Kill
        } else if self.uses(Variant::Restore, 15) {
            How::Restore
        } else {
            How::Close
        };
        let sets_clock = self.uses(Variant::ClockWhileClosed, 25);
        Stop {
            how,
            reboots: self.uses(Variant::Reboot, 60),
            luck: if self.percent(25) { 0 } else { self.below(256) as u8 },
            pause: if self.uses(Variant::Pause, 70) { self.span() } else { Secs(0) },
            clock_set_by: if sets_clock { self.clock_change() } else { Secs(0) },
            deletes_queues: self.uses(Variant::Deletion, 20),
            deletes_index: self.uses(Variant::Deletion, 20),
            deletes_jobs: self.uses(Variant::Deletion, 30),
            is_read: self.uses(Variant::Reader, 30),
            is_announced: how == How::Kill && self.percent(30),
        }
    }
}

fn one_of<T: Copy>(random: &mut Random, from: &[T]) -> T {
    from[random.below(from.len() as u64) as usize]
}

/// Draws `count` times, so the result can have a value twice.
fn some_of<T: Copy>(random: &mut Random, from: &[T], count: usize) -> Vec<T> {
    (0..count).map(|_| one_of(random, from)).collect()
}
