//! `cairnlog-crash delays` kills programs that append delayed messages, deliver and cancel them.
//!
//! After some kills, the test opens the store and waits until no message waits any more. Then each
//! message whose append has returned must have come once, and no cancelled one.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cairnlog::{DelayQuery, FlushMode, Message, Store, StoreOptions};
use clap::Parser;

use crate::content::{Random, mix};
use crate::{Outcome, say};

const TOPIC: &str = "jobs";
/// The number of programs that use a store one after the other.
const LIVES: u64 = 20;
/// The names of the messages of one program begin so far after those of the one before.
const NAMES: u64 = 1_000_000;
/// The longest delay, also that of the delay level.
const LONGEST_DELAY_MS: u64 = 1000;
/// If a program says nothing for this long, or a message still waits then, something hangs.
const MAX_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Parser)]
struct Arguments {
    /// The number of kills
    #[arg(long)]
    kills: u64,
    /// The same seed gives the same plan
    #[arg(long, env = "CAIRNLOG_SEED", default_value_t = 1)]
    seed: u64,
    /// The directory for the stores; one that failed stays there
    #[arg(long)]
    directory: PathBuf,
}

/// The arguments of a program that is killed.
#[derive(Debug, Parser)]
struct Delayer {
    /// The store's directory
    directory: PathBuf,
    /// The seed of the store
    seed: u64,
    /// The name of the first message
    first: u64,
}

/// What is known of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// Its append has returned.
    Waits,
    /// The kill came while it was cancelled.
    Unknown,
    Cancelled,
}

/// Appends delayed messages and cancels some, until the test kills it.
pub(crate) fn append_and_cancel() -> Outcome<bool> {
    let arguments = Delayer::parse_from(std::env::args().skip(1));
    // The test needs each line that was written before the kill.
    let say = |line: String| std::io::stdout().write_all(line.as_bytes());
    let store = Store::open(&arguments.directory, &options(arguments.seed))?;
    let mut random = Random::new(mix(arguments.seed ^ arguments.first));
    say("open\n".to_owned())?;
    for name in arguments.first.. {
        let body = name.to_string();
        let keys = [&*name.to_string()];
        let message = Message::new(TOPIC, body.as_bytes()).keys(&keys);
        let message = match random.below(4) {
            0 => message.delay_level(1),
            _ => message.delay(Duration::from_millis(random.below(LONGEST_DELAY_MS))),
        };
        store.append(&message)?;
        say(format!("waits {name}\n"))?;
        if random.below(8) == 0 {
            let other = name - random.below(name - arguments.first + 1).min(100);
            say(format!("unknown {other}\n"))?;
            let count = store.cancel(TOPIC, &other.to_string())?;
            say(format!("{} {other}\n", if count > 0 { "cancelled" } else { "waits" }))?;
        }
        std::thread::sleep(Duration::from_micros(random.below(2000)));
    }
    Ok(true)
}

fn options(seed: u64) -> StoreOptions {
    let mut random = Random::new(seed);
    let mut options = StoreOptions::default();
    options.flush_mode = random.one_of(&[FlushMode::Async, FlushMode::Sync], FlushMode::Async);
    options.segment_size_bytes = 256 << 10;
    options.message_delay_level = "1s".to_owned();
    options.flush_delay_offset_interval_ms = random.one_of(&[1, 100, 10_000], 100);
    options
}

/// Kills programs, and checks their stores. Returns false if a store is wrong.
pub(crate) fn run() -> Outcome<bool> {
    let arguments = Arguments::parse_from(std::env::args().skip(1));
    let seed = arguments.seed;
    let mut kills = 0;
    let mut messages = 0;
    while kills < arguments.kills {
        let store = arguments.directory.join(format!("delays-{kills}"));
        if store.exists() {
            std::fs::remove_dir_all(&store)?;
        }
        std::fs::create_dir_all(&store)?;
        let lives = LIVES.min(arguments.kills - kills);
        let again = format!("again: SEED={seed}, after {kills} kills, {}", store.display());
        match run_store(&store, mix(seed ^ kills), lives) {
            Ok(count) => messages += count,
            Err(error) => {
                say(&format!("crash: delayed messages: {error} ({again})"));
                return Ok(false);
            }
        }
        std::fs::remove_dir_all(&store)?;
        kills += lives;
    }
    say(&format!("crash: {kills} kills while {messages} delayed messages came, each once"));
    Ok(true)
}

/// Returns the number of messages that came.
fn run_store(directory: &Path, seed: u64, lives: u64) -> Outcome<u64> {
    let mut random = Random::new(seed);
    let store = directory.join("store");
    let said = directory.join("said");
    let mut fates = BTreeMap::new();
    for life in 0..lives {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("delayer").arg(&store).args([seed, life * NAMES].map(|n| n.to_string()));
        let lines = random.below(200) as usize;
        let pause = Duration::from_micros(random.below(20_000));
        for line in live(&mut command, &said, lines, pause)?.lines() {
            let fate = match line.split_once(' ') {
                Some(("waits", name)) => (name, Fate::Waits),
                Some(("unknown", name)) => (name, Fate::Unknown),
                Some(("cancelled", name)) => (name, Fate::Cancelled),
                _ => continue,
            };
            let known = fates.entry(fate.0.parse::<u64>()?).or_insert(fate.1);
            if *known != Fate::Cancelled {
                *known = fate.1;
            }
        }
    }
    check(&store, &options(seed), &fates)
}

/// Runs a program, and kills it after it has said so many lines. Returns what it said.
fn live(command: &mut Command, said: &Path, lines: usize, pause: Duration) -> Outcome<String> {
    let errors = said.with_extension("errors");
    command.stdin(Stdio::null()).stdout(File::create(said)?).stderr(File::create(&errors)?);
    let mut child = command.spawn()?;
    let begin = Instant::now();
    let is_alive = loop {
        let is_alive = child.try_wait()?.is_none();
        let count = std::fs::read_to_string(said)?.lines().count();
        if !is_alive || count >= lines || begin.elapsed() > MAX_PAUSE {
            break is_alive && count >= lines;
        }
        std::thread::sleep(Duration::from_millis(1));
    };
    std::thread::sleep(pause);
    child.kill()?;
    child.wait()?;
    if !is_alive {
        let errors = std::fs::read_to_string(errors)?;
        return Err(format!("a program ended by itself, or hangs: {errors}").into());
    }
    Ok(std::fs::read_to_string(said)?)
}

fn check(store: &Path, options: &StoreOptions, fates: &BTreeMap<u64, Fate>) -> Outcome<u64> {
    let store = Store::open(store, options)?;
    let begin = Instant::now();
    let all = DelayQuery { limit: 0, ..DelayQuery::default() };
    while store.delays(&all)?.count > 0 {
        if begin.elapsed() > MAX_PAUSE {
            return Err("messages still wait long after their time".into());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    let mut came = BTreeMap::<u64, u64>::new();
    for message in store.scan_records(store.min_offset())? {
        let message = message?;
        if message.topic() == TOPIC {
            *came.entry(std::str::from_utf8(message.body())?.parse()?).or_default() += 1;
        }
    }
    store.close()?;
    for (name, fate) in fates {
        let count = came.get(name).copied().unwrap_or(0);
        if (*fate == Fate::Waits && count == 0) || (*fate == Fate::Cancelled && count > 0) {
            return Err(format!("{name} came {count} times: {fate:?}").into());
        }
    }
    if let Some((name, count)) = came.iter().find(|(_, count)| **count > 1) {
        return Err(format!("{name} came {count} times").into());
    }
    Ok(came.len() as u64)
}
