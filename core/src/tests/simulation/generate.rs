//! Makes the plan of a seed.
//!
//! Each seed leaves out a random part of the operations, of their variants and of the lengths of
//! time (swarm testing). So the rest meets often, and no feature hides the faults of another.

use super::plan::Span::{Days, Hours, Millis, Secs};
use super::plan::{
    Group, How, JOB, Job, KEYS, Op, Repeat, Rule, Series, Setup, Span, Stop, TOPICS, When,
};
use super::seeds::Plan;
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
const WORKERS: [Group; 2] = [Group::Levels, Group::Delays];

type Make = fn(&mut Generator) -> Op;

/// The operations, each with its weight and with the percentage of seeds that have it.
const OPS: [(usize, u64, Make); 27] = [
    (12, 90, |it| Op::Append(it.job())),
    (1, 15, |it| Op::Burst(it.pick(&[5, 20, 40]), it.job())),
    (4, 60, |it| Op::Fill(it.pick(&[1, 3, 4, 7]))),
    (4, 50, |it| Op::Every(it.series())),
    (3, 50, |it| Op::Cancel(it.topic(), it.key())),
    (3, 50, |it| Op::CancelId(it.below(16))),
    (1, 20, |it| Op::CancelIdElsewhere(it.below(16))),
    (1, 30, |it| Op::CancelRun(it.below(4))),
    (2, 25, |it| Op::Begin(it.below(2), it.pick(&[0, 0, 1, 4]))),
    (1, 70, |it| Op::Commit(it.below(4))),
    (1, 30, |it| Op::Rollback(it.below(4))),
    (7, 70, Generator::work),
    (1, 30, |_| Op::Work(Group::Audit, 0, 0)),
    (2, 40, |it| Op::RetryDead(it.pick(&WORKERS))),
    (2, 15, |it| Op::CommitOffset(it.topic(), it.pick(&[0, 1]))),
    (5, 80, |it| Op::Wait(it.span())),
    (4, 60, |_| Op::WaitForNext),
    (2, 40, |it| Op::Freeze(it.span())),
    (1, 40, |_| Op::Step),
    (2, 35, |it| Op::SetClock(it.clock_change())),
    (4, 65, |it| Op::Retain(it.rule())),
    (1, 40, |_| Op::Flush),
    (1, 40, |it| it.pick(&[Op::SyncQueues, Op::SaveOffsets])),
    (2, 50, |_| Op::List),
    (1, 30, |_| Op::Read),
    (1, 5, |_| Op::Backup),
    (3, 75, |it| Op::Restart(it.stop())),
];

/// Small sets of operations for what needs many steps in the right order. Some seeds have one of
/// them in place of a random set.
const THEMES: [&[Make]; 4] = [
    // Queues that are read by hand.
    &[
        |it| Op::Burst(3, Job { queue: it.pick(&[0, 1]), padding_bytes: 12_000, ..JOB }),
        |it| Op::CommitOffset(0, it.pick(&[0, 0, 1])),
        |_| Op::Retain(Rule::Consumed),
    ],
    // Retries and series in files that are deleted.
    &[
        |it| Op::Append(Job { when: When::Now, unique: Some(it.key()), ..it.job() }),
        |it| Op::Every(Series { repeat: REPEATS[0], ..it.series() }),
        |_| Op::Wait(Secs(1)),
        |it| Op::Work(it.pick(&WORKERS), 0, 0xff),
        |_| Op::Fill(4),
        |_| Op::Retain(Rule::Before(100)),
    ],
    // Files that are full of waiting jobs.
    &[
        |it| Op::Burst(it.pick(&[2, 8, 20]), Job { padding_bytes: 1000, ..it.job() }),
        |_| Op::Fill(7),
        |_| Op::Fill(4),
        |it| Op::Retain(it.rule()),
        |_| Op::Retain(Rule::Before(100)),
    ],
    // Crashes while jobs are delivered.
    &[
        |it| Op::Burst(5, it.job()),
        |it| Op::Every(it.series()),
        |it| Op::Cancel(it.topic(), it.key()),
        |_| Op::WaitForNext,
        |_| Op::WaitForNext,
        Generator::work,
        |it| Op::Restart(Stop { how: How::Kill, reboots: true, ..it.stop() }),
    ],
];

/// The variants of operations that a seed can leave out.
#[derive(Clone, Copy)]
pub(super) enum Variant {
    Immediate,
    Time,
    Level,
    Key,
    UniqueKey,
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
}

pub(super) struct Generator {
    random: Random,
    /// One bit for each [`Variant`].
    variants: u64,
    spans: Vec<Span>,
    repeats: Vec<Repeat>,
    rules: Vec<Rule>,
    workers: Vec<Group>,
    topics: Vec<usize>,
    key_count: usize,
}

pub(super) fn plan_of(seed: u64) -> Plan<Setup> {
    let mut it = Generator::new(seed);
    let setup = Setup {
        dedup_window: it.pick(&[Secs(10), Hours(1), Hours(1), Days(30)]),
        max_files: it.pick(&[0, 0, 2, 4]),
        reserved_hours: it.pick(&[1, 72, 72, 100_000]),
        retries: it.pick(&[0, 1, 2, 3]),
        retry_delay: it.span(),
        dispatches_late: it.percent(30),
    };
    let mut makers = it.some_ops(&OPS);
    let mut count = 25 + it.below(45);
    if it.percent(12) {
        (makers, count) = (it.pick(&THEMES).to_vec(), count / 2);
    }
    let mut ops: Vec<Op> = (0..count).map(|_| it.pick(&makers)(&mut it)).collect();
    if it.percent(1) {
        let job = Job { topic: it.topic(), when: When::After(it.span()), key: Some(0), ..JOB };
        let at = it.below(count);
        ops.insert(at + it.below(count - at), Op::Cancel(job.topic, 0));
        ops.insert(at, Op::Burst(1100, job));
    }
    // At the end, all jobs that are left must come.
    ops.extend([Op::List, Op::WaitForNext, Op::WaitForNext, Op::Wait(Days(6))]);
    ops.extend([Op::Wait(Days(400)), Op::Work(it.workers[0], 0, 0), Op::List]);
    Plan { setup, ops }
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let rules =
            [Rule::Before(100), Rule::Before(60), Rule::Consumed, Rule::Expired, Rule::Round];
        Self {
            variants: random.below(1 << 32),
            spans: some_of(&mut random, &SPANS, 5),
            repeats: some_of(&mut random, &REPEATS, 2),
            rules: some_of(&mut random, &rules, 2),
            workers: some_of(&mut random, &WORKERS, 2),
            topics: some_of(&mut random, &(0..TOPICS.len()).collect::<Vec<_>>(), 2),
            key_count: 1 + random.below(KEYS.len() as u64) as usize,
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

    /// Chooses the operations of a seed from a table like [`OPS`]. The first one is always there.
    pub(super) fn some_ops<T: Copy>(&mut self, table: &[(usize, u64, T)]) -> Vec<T> {
        let mut chosen = vec![table[0].2];
        for &(weight, percent, make) in table {
            if self.percent(percent) {
                chosen.extend(std::iter::repeat_n(make, weight));
            }
        }
        chosen
    }

    /// True with this probability if the seed has the variant, and otherwise never.
    pub(super) fn uses(&mut self, variant: Variant, percent: u64) -> bool {
        self.variants >> variant as u32 & 1 == 1 && self.percent(percent)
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

    fn job(&mut self) -> Job {
        let when = if self.uses(Variant::Immediate, 40) {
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
            unique: self.uses(Variant::UniqueKey, 45).then(|| self.key()),
            expires: self.uses(Variant::Expiry, 40).then(|| self.span()),
            priority: self.pick(&[0, 1, 2]),
            copies: self.uses(Variant::Copy, 35),
            padding_bytes: match self.uses(Variant::Padding, 40) {
                true => self.pick(&[1000, 1000, 5000, 12_000]),
                false => 0,
            },
        }
    }

    fn series(&mut self) -> Series {
        Series {
            topic: self.topic(),
            key: self.key(),
            repeat: one_of(&mut self.random, &self.repeats),
            other_text: self.percent(25),
            expires: self.uses(Variant::Expiry, 25),
            stalls_after: self.uses(Variant::Stall, 30).then(|| self.pick(&[1, 1, 2, 3, 4])),
        }
    }

    fn work(&mut self) -> Op {
        let fails = match self.uses(Variant::Failure, 80) || self.percent(15) {
            true => self.pick(&[0xff, 0xff, 0x55, 0x12]),
            false => 0,
        };
        Op::Work(one_of(&mut self.random, &self.workers), self.pick(&[0, 0, 0, 1, 3]), fails)
    }

    pub(super) fn stop(&mut self) -> Stop {
        let how = if self.uses(Variant::KillInCall, 50) {
            let (nth, rule) = (self.below(16) as u32, self.rule());
            let retention = How::KillInRetention(rule, nth);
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
