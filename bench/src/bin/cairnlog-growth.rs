//! One case of `bench/growth.py`: makes a store of a given size, and prints what it costs.
#![deny(unsafe_code)]

#[path = "../memory.rs"]
mod memory;

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use cairnlog::{
    Consumer, ConsumerOptions, Filter, Message, PhysicalOffset, StartFrom, Store, StoreOptions,
};
use clap::{Parser, ValueEnum};
use memory::resident_bytes;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;
/// What was measured, by name. Times are in seconds, rates per second, memory in bytes.
type Figures = BTreeMap<&'static str, f64>;

const TOPIC: &str = "growth";
const BODY: [u8; 100] = [b'x'; 100];
/// One message in so many has a key.
const KEYED: u64 = 100;
const LOG_FILE_BYTES: u64 = 1 << 30;
/// The head of a blank that takes a whole log file.
const BLANK: [u8; 8] = [0x40, 0, 0, 0, 0xCB, 0xD4, 0x31, 0x94];

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Case {
    /// Messages in one queue.
    Messages,
    /// Queues with one message each.
    Queues,
    /// Consumer groups that get one message each.
    Groups,
    /// Delayed messages that wait.
    Delayed,
    /// Log files of 1 GiB that take no space.
    Files,
}

/// Makes a store of a size, and measures it.
#[derive(Debug, Parser)]
struct Arguments {
    case: Case,
    size: u64,
    /// A directory that does not exist. It stays.
    directory: PathBuf,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let figures = run(&arguments);
    let printed = figures
        .and_then(|figures| Ok(writeln!(io::stdout(), "{}", serde_json::to_string(&figures)?)?));
    match printed {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, there is no other place to report the error.
            let _ = writeln!(io::stderr(), "cairnlog-growth: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<Figures> {
    let path = &arguments.directory;
    let size = arguments.size;
    let mut figures = Figures::new();
    match arguments.case {
        Case::Messages => fill_queue(path, size, &mut figures)?,
        Case::Queues => fill_queues(path, size, &mut figures)?,
        Case::Groups => fill_groups(path, size, &mut figures)?,
        Case::Delayed => fill_delayed(path, size, &mut figures)?,
        Case::Files => make_files(path, size)?,
    }
    let store = open(path, &mut figures)?;
    figures.insert("memory", resident_bytes()?);
    if let Case::Messages = arguments.case {
        read(&store, size, &mut figures)?;
    }
    store.close()?;
    Ok(figures)
}

fn open(path: &Path, figures: &mut Figures) -> Result<Store> {
    let begin = Instant::now();
    let store = Store::open(path, &StoreOptions::default())?;
    figures.insert("open", begin.elapsed().as_secs_f64());
    Ok(store)
}

fn close(store: &Store, figures: &mut Figures) -> Result<()> {
    let begin = Instant::now();
    store.close()?;
    figures.insert("close", begin.elapsed().as_secs_f64());
    Ok(())
}

/// Calls `act` with each number, and notes how many calls a second the first and the last tenth
/// made.
fn rates(
    size: u64,
    names: [&'static str; 2],
    figures: &mut Figures,
    mut act: impl FnMut(u64) -> Result<()>,
) -> Result<()> {
    let tenth = (size / 10).max(1);
    for (name, range) in [names[0], "", names[1]].into_iter().zip([
        0..tenth,
        tenth..size.saturating_sub(tenth).max(tenth),
        size.saturating_sub(tenth).max(tenth)..size.max(tenth + 1),
    ]) {
        let begin = Instant::now();
        let count = range.end - range.start;
        range.into_iter().try_for_each(&mut act)?;
        if !name.is_empty() {
            figures.insert(name, count as f64 / begin.elapsed().as_secs_f64());
        }
    }
    Ok(())
}

fn fill_queue(path: &Path, size: u64, figures: &mut Figures) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    let queue = store.queue(TOPIC, 0)?;
    rates(size, ["first appends", "last appends"], figures, |number| {
        let key = number.to_string();
        let keys = [&*key];
        let message = Message::new(TOPIC, &BODY);
        let has_key = number.is_multiple_of(KEYED);
        queue.append(&if has_key { message.keys(&keys) } else { message })?;
        Ok(())
    })?;
    close(&store, figures)
}

/// Reads the backlog with a consumer group, and finds messages by key.
fn read(store: &Store, size: u64, figures: &mut Figures) -> Result<()> {
    let step = (size / KEYED / 1000).max(1) * KEYED;
    let mut asked = 0;
    let begin = Instant::now();
    for number in (0..size).step_by(usize::try_from(step)?) {
        if store.query_key(TOPIC, &number.to_string(), 0, i64::MAX, 1)?.is_empty() {
            return Err(format!("the key {number} was not found").into());
        }
        asked += 1;
    }
    figures.insert("key query", begin.elapsed().as_secs_f64() / f64::from(asked));
    let consumer = store.consumer("group", subscription())?;
    let mut got = 0;
    rates(size, ["first consumed", "last consumed"], figures, |number| {
        while got <= number {
            got += consume(&consumer)?;
        }
        Ok(())
    })
}

/// Gets some messages, and returns their number.
fn consume(consumer: &Consumer) -> Result<u64> {
    let deliveries = consumer.poll(32, Duration::from_secs(60))?;
    for delivery in &deliveries {
        consumer.acknowledge(delivery);
    }
    Ok(deliveries.len() as u64)
}

fn subscription() -> ConsumerOptions {
    let mut options = ConsumerOptions::default();
    options.subscriptions.insert(TOPIC.to_owned(), Filter::all());
    options.start_from = StartFrom::First;
    options
}

fn fill_queues(path: &Path, size: u64, figures: &mut Figures) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    rates(size, ["first appends", "last appends"], figures, |number| {
        store.append(&Message::new(&format!("topic-{number}"), &BODY))?;
        Ok(())
    })?;
    let dispatched = store.wait_dispatched(store.max_offset(), Duration::from_secs(3600))?;
    if !dispatched {
        return Err("the queues were not written in time".into());
    }
    close(&store, figures)
}

fn fill_groups(path: &Path, size: u64, figures: &mut Figures) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    store.append(&Message::new(TOPIC, &BODY))?;
    rates(size, ["first groups", "last groups"], figures, |number| {
        let consumer = store.consumer(&format!("group-{number}"), subscription())?;
        consume(&consumer).map(|_| ())
    })?;
    close(&store, figures)
}

fn fill_delayed(path: &Path, size: u64, figures: &mut Figures) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    rates(size, ["first appends", "last appends"], figures, |_| {
        store.append(&Message::new(TOPIC, &BODY).delay_level(18))?;
        Ok(())
    })?;
    close(&store, figures)
}

/// Adds log files in front of the present ones, each with one blank.
fn make_files(path: &Path, count: u64) -> Result<()> {
    let log = path.join("commitlog");
    std::fs::create_dir_all(&log)?;
    for number in 0..count {
        let file = File::create_new(log.join(format!("{:020}", number * LOG_FILE_BYTES)))?;
        file.set_len(LOG_FILE_BYTES)?;
        file.write_all_at(&BLANK, 0)?;
    }
    let store = Store::open(path, &StoreOptions::default())?;
    if store.max_offset() != PhysicalOffset::new(count * LOG_FILE_BYTES) {
        return Err(format!("the log ends at {}", store.max_offset()).into());
    }
    store.append(&Message::new(TOPIC, &BODY))?;
    Ok(store.close()?)
}
