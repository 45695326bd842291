//! A random mix of imports, keys, results, retries, readers and restarts, in virtual time.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::disk::SmallDisk;
use super::rules::{KEPT_MS, Rule};
use crate::files::clock::Clock;
use crate::opening::Environment;
use crate::tests::fault_disk::TestClock;
use crate::tests::scene::{Random, with_clock};
use crate::{
    Compression, ConsumerOptions, Delivery, EncodedBatch, Message, MessageView, Result, StartFrom,
    Status, Store, StoreOptions, StoreReader, encode_batch,
};

/// The store is stuck if so many hours in a row finish no job and take no new one.
const MAX_IDLE_HOURS: u32 = 12;
/// With less free space, the disk counts as completely full.
const FULL_BYTES: u64 = 64 << 10;

/// The number of messages in a topic that gets none after the first log file.
const QUIET_MESSAGES: u64 = 5;

fn is_pack(number: usize) -> bool {
    number % 7 == 3
}

/// What a load has stored.
pub(super) struct Stored {
    rule: Rule,
    /// The physical offsets of the jobs, up to the first append that was refused.
    offsets: Vec<u64>,
}

impl Stored {
    /// Under the same rule, two loads have the same log until one of them has no room.
    pub(super) fn agrees_with(&self, other: &Self) -> bool {
        self.rule != other.rule || self.offsets.iter().zip(&other.offsets).all(|(a, b)| a == b)
    }
}

/// Jobs that are appended until the store refuses one. Their results are larger than the disk.
#[derive(Debug, Clone, Copy)]
struct Backlog {
    file_bytes: u64,
    /// The copy of a job with 8 bytes has more than twice the size of its record.
    body_bytes: usize,
}

impl Backlog {
    const FILE_BYTES: [u64; 3] = [128 << 10, 512 << 10, 1 << 20];
    const BODY_BYTES: [usize; 3] = [8, 300, 4000];

    /// One seed in 20 has a backlog. Its rule is `Jobs`.
    fn of_seed(seed: u64) -> Option<Self> {
        let number = seed as usize / 20;
        (seed % 20 == 6).then_some(Self {
            file_bytes: Self::FILE_BYTES[number % 3],
            body_bytes: Self::BODY_BYTES[number / 3 % 3],
        })
    }
}

pub(super) struct Job {
    pub(super) offset: u64,
    pub(super) stored_ms: i64,
    has_waited: bool,
    is_finished: bool,
}

pub(super) struct Load<'d> {
    pub(super) disk: &'d SmallDisk,
    pub(super) rule: Rule,
    pub(super) options: StoreOptions,
    pub(super) store: Store,
    pub(super) jobs: Vec<Job>,
    /// The number of jobs when an append was first refused.
    first_refused: Option<usize>,
    /// Whether a call has found no space since the last round with room.
    pub(super) was_refused: Cell<bool>,
    seed: u64,
    random: Random,
    clock: Arc<TestClock>,
    /// 0 if jobs have no results.
    result_bytes: usize,
    /// So many of ten jobs are retried or snoozed once.
    waiting_in_ten: usize,
    /// The size of each body, if the load begins with a backlog.
    backlog_bytes: Option<usize>,
    reader: Option<StoreReader>,
    /// A message that the program holds, and its body.
    held: Option<(MessageView, Vec<u8>)>,
}

impl fmt::Display for Load<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, rule, result_bytes, waiting_in_ten, store, .. } = self;
        write!(
            f,
            "seed {seed}, {rule:?}, results of {result_bytes}, {waiting_in_ten} in 10 wait, "
        )?;
        write!(f, "queues {}, ", self.options.consume_queue_enable)?;
        let log = store.min_offset().get()..store.max_offset().get();
        let free = self.disk.usage().available_bytes;
        write!(f, "{} unfinished, log {log:?}, {free} bytes free", self.unfinished())
    }
}

fn open(disk: &SmallDisk, options: &StoreOptions, clock: &Arc<TestClock>) -> Store {
    let environment = Environment { is_manual: true, ..with_clock(clock) };
    let store = Store::open_in(&disk.store_path(), options, &environment).unwrap();
    store.cleaner().begin();
    store
}

impl<'d> Load<'d> {
    pub(super) fn new(disk: &'d SmallDisk, seed: u64, has_queues: bool) -> Self {
        let mut random = Random::new(seed);
        let rule = Rule::of_seed(seed);
        let rule = if has_queues { rule } else { rule.without_queues() };
        let backlog = Backlog::of_seed(seed).filter(|_| has_queues);
        let options = rule.options(&mut random).with(|it| {
            it.consume_queue_enable = has_queues;
            it.segment_size_bytes = backlog.map_or(it.segment_size_bytes, |it| it.file_bytes);
        });
        let clock = Arc::new(TestClock::new());
        Self {
            store: open(disk, &options, &clock),
            result_bytes: [0, 200, 8000, 30_000][random.below(4) as usize],
            waiting_in_ten: [0, 1, 6][random.below(3) as usize],
            disk,
            rule,
            options,
            jobs: Vec::new(),
            first_refused: None,
            was_refused: Cell::new(false),
            seed,
            random,
            clock,
            backlog_bytes: backlog.map(|it| it.body_bytes),
            reader: None,
            held: None,
        }
    }

    pub(super) fn run(mut self) -> Stored {
        let quiet = if self.rule.keeps_jobs() { 0 } else { QUIET_MESSAGES };
        for _ in 0..quiet {
            self.store.append(&Message::new("quiet", b"vote")).unwrap();
        }
        let has_backlog = self.backlog_bytes.is_some();
        let percent = self.random.below(50);
        let lasting_percent = if has_backlog { 60 + percent / 4 } else { percent };
        // Without this, no space comes back that would hide a stuck store.
        let foreign_grows = self.random.below(2) == 0 && !has_backlog;
        self.disk.set_foreign(lasting_percent);
        if !has_backlog || self.random.below(2) == 0 {
            self.work(0);
        }
        if let Some(bytes) = self.backlog_bytes {
            self.import_backlog(bytes);
        }
        for _ in 0..24 {
            let amount = 1 + self.random.below(600);
            match self.random.below(12) {
                0..4 => self.import(amount),
                4..7 => self.work(amount),
                7 if foreign_grows => self.disk.set_foreign(lasting_percent + amount / 6),
                8 => self.read(),
                9 if !foreign_grows => self.restart(),
                10 => self.pass_time(KEPT_MS / 2),
                _ => self.pass_time(5000),
            }
            self.retain();
            // A store that has filled its disk by itself must open again.
            if !foreign_grows && self.disk.usage().available_bytes < FULL_BYTES {
                self.restart();
            }
        }
        self.read();
        self.held = None;
        self.disk.set_foreign(lasting_percent);
        self.finish();
        self.restart();
        assert_eq!(self.store.next_queue_offset("quiet", 0).get(), quiet, "{self}");
        let compared = self.jobs.iter().take(self.first_refused.unwrap_or(usize::MAX));
        Stored { rule: self.rule, offsets: compared.map(|job| job.offset).collect() }
    }

    fn finish(&mut self) {
        let mut idle_hours = 0;
        while self.unfinished() > 0 || !self.append(100, 1) {
            let before = self.unfinished();
            self.pass_time(KEPT_MS);
            for _ in 0..4 {
                self.retain();
                self.work(u64::MAX);
            }
            idle_hours = if self.unfinished() < before { 0 } else { idle_hours + 1 };
            assert!(idle_hours < MAX_IDLE_HOURS, "{self}: the store is stuck, or jobs are lost");
        }
        if !self.options.consume_queue_enable {
            return;
        }
        self.store.dispatch_all().unwrap();
        let key = format!("0-{}", self.jobs.len() - 1);
        let found = self.store.query_key("t", &key, 0, i64::MAX, 9).unwrap();
        assert_eq!(found.len(), if is_pack(self.jobs.len() - 1) { 2 } else { 1 }, "{self}");
    }

    fn unfinished(&self) -> usize {
        self.jobs.iter().filter(|job| !job.is_finished).count()
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    fn pass_time(&self, ms: i64) {
        self.clock.advance_wall_and_steady(ms);
        self.clock.advance_monotonic(ms.cast_unsigned());
        self.let_reader_refresh();
    }

    /// Does what the reader's thread does in real time.
    fn let_reader_refresh(&self) {
        self.reader.iter().for_each(|reader| reader.watched.list_now());
    }

    #[track_caller]
    pub(super) fn unless_full<T>(&self, outcome: Result<T>) -> Option<T> {
        if let Err(error) = &outcome {
            let for_space = [Status::DiskFull, Status::DiskUsageHigh, Status::DispatchBlocked];
            assert!(for_space.contains(&error.status()), "{self}: {error}");
            self.was_refused.set(true);
        }
        outcome.ok()
    }

    pub(super) fn settle(&self) {
        self.let_reader_refresh();
        if !self.options.consume_queue_enable {
            return self.store.flush().unwrap();
        }
        self.store.deliver_due();
        self.store.flush().unwrap();
        self.unless_full(self.store.dispatch_all());
        self.unless_full(self.store.save_jobs());
    }

    /// Returns whether the store has taken the job. Its flag is its number.
    fn append(&mut self, bytes: usize, keys: u64) -> bool {
        let number = self.jobs.len();
        let body = vec![number as u8; bytes];
        let keys: Vec<_> = (0..keys).map(|key| format!("{key}-{number}")).collect();
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        let message = Message { flag: number as i32, ..Message::new("t", &body).keys(&keys) };
        let appended = if is_pack(number) {
            // Such a body would shrink to nothing, so only a small one is compressed.
            let method = if bytes <= 300 { Compression::Zstd } else { Compression::None };
            let items = encode_batch(&[Message::new("t", &body[..bytes / 2]); 2]).unwrap();
            self.store.append_packed(&EncodedBatch { shared: message, items: &items }, method)
        } else {
            self.store.append(&message)
        };
        let Some(placed) = self.unless_full(appended) else {
            self.first_refused.get_or_insert(number);
            return false;
        };
        // Jobs that are moved take queue offsets, too.
        let is_next = placed.queue_offset.get() == number as u64;
        assert!(is_next || self.rule.keeps_jobs(), "{self}: {placed:?} for job {number}");
        self.jobs.push(Job {
            offset: placed.physical_offset.get(),
            stored_ms: placed.store_timestamp_ms,
            has_waited: false,
            is_finished: !self.rule.keeps_jobs(),
        });
        true
    }

    /// Appends jobs until the store refuses one.
    fn import_backlog(&mut self, bytes: usize) {
        self.result_bytes = 1000 + 2 * bytes + self.result_bytes / 30;
        let file_bytes = self.options.segment_size_bytes;
        let mut file = 0;
        while self.append(bytes, 0) {
            // With its threads, a store has a pass whenever a log file begins.
            if self.store.max_offset().get() / file_bytes > file {
                file += 1;
                self.retain();
            }
        }
        let used = self.store.max_offset().get();
        let free = self.disk.usage().available_bytes;
        assert!(free < 4 * used + 3 * file_bytes, "{self}: the store refuses jobs too early");
        self.retain();
    }

    fn import(&mut self, count: u64) {
        let bytes = [300, 4000, 14_000][self.random.below(3) as usize];
        let keys = self.random.below(4);
        let (bytes, keys) = self.backlog_bytes.map_or((bytes, keys), |bytes| (bytes, 0));
        for _ in 0..count {
            if !self.append(bytes, keys) {
                return;
            }
        }
    }

    /// Answers jobs until the store has no room for an answer.
    fn work(&mut self, count: u64) {
        if !self.rule.keeps_jobs() {
            return;
        }
        self.settle();
        let mut options = ConsumerOptions::of_topic("t");
        options.start_from = StartFrom::First;
        options.result_ttl_ms = KEPT_MS.cast_unsigned();
        let Some(consumer) = self.unless_full(self.store.consumer("g", options)) else { return };
        for _ in 0..count {
            let polled = self.unless_full(consumer.poll(1, Duration::ZERO));
            let Some(delivery) = polled.and_then(|mut all| all.pop()) else { return };
            let answered = self.answer(&delivery, || consumer.acknowledge(&delivery));
            if self.unless_full(answered).is_none() {
                return;
            }
        }
    }

    fn answer(&mut self, delivery: &Delivery, acknowledge: impl Fn() -> bool) -> Result<()> {
        let number = delivery.message().flag() as usize;
        assert!(!self.jobs[number].is_finished, "{self}: job {number} runs again");
        let messages = delivery.message().unpack()?;
        let is_whole = messages.len() == if is_pack(number) { 2 } else { 1 };
        assert!(is_whole && messages[0].body()[0] == number as u8, "{self}: job {number} differs");
        let job = &mut self.jobs[number];
        if number % 10 < self.waiting_in_ten && !job.has_waited {
            delivery.note_exception(&["failed".to_owned()], &"frame\n".repeat(300));
            let wait = if number % 20 < 10 { Delivery::retry_after } else { Delivery::snooze };
            job.has_waited = wait(delivery, Duration::from_secs(1))?;
        } else if self.result_bytes > 0 {
            job.is_finished = delivery.acknowledge_with_result(&vec![1; self.result_bytes])?;
        } else {
            job.is_finished = acknowledge();
        }
        Ok(())
    }

    /// Checks the message that is held, and holds the oldest one in its place.
    fn read(&mut self) {
        if let Some((message, body)) = self.held.take() {
            assert!(message.body() == body, "{self}: a message has changed while it was held");
        }
        let reader = Store::open_reader(self.store.path(), &self.options).unwrap();
        let oldest = reader.scan_records(reader.min_offset()).unwrap().next().transpose().unwrap();
        self.held = oldest.map(|message| (message.clone(), message.body().to_vec()));
        self.reader = Some(reader);
    }

    fn restart(&mut self) {
        self.unless_full(self.store.close());
        // Until the reader looks, the files that retention has just deleted keep their space.
        self.let_reader_refresh();
        self.store = open(self.disk, &self.options, &self.clock);
    }
}
