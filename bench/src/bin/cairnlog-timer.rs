//! Measures messages that wait for their time, in a store with default options:
//!
//! 1. how late they come;
//! 2. the appends, the memory and the opening of a store in which many wait, after a kill and after
//!    a clean shutdown, and a program that makes one change to it;
//! 3. the cost of an append with a delay level;
//! 4. how long it takes to deliver them if all are due in the same second, and how long an append
//!    and a message to a consumer take meanwhile.
#![deny(unsafe_code)]

#[path = "../memory.rs"]
mod memory;

use std::error::Error;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cairnlog::{Consumer, ConsumerOptions, Message, Store, StoreOptions};
use clap::{Parser, ValueEnum};
use hdrhistogram::Histogram;
use memory::resident_bytes;
use rustix::time::{ClockId, clock_gettime};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const BODY: [u8; 100] = [b'x'; 100];
/// The topic of the messages that do not wait.
const OTHER: &str = "other";
/// The number of messages whose lateness is measured, and the longest of their delays.
const TIMED: u64 = 5000;
const LONGEST_DELAY: Duration = Duration::from_secs(2);
/// The time to append all messages that are due in the same second, with a reserve.
const TO_FILL: Duration = Duration::from_secs(15);
/// The pause between two messages that do not wait.
const PAUSE: Duration = Duration::from_millis(1);
/// The delay level of an hour, so that no such message is delivered during the measurement.
const LEVEL: u32 = 17;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Lateness,
    Waiting,
    Levels,
    Burst,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Step {
    Fill,
    Open,
}

#[derive(Debug, Parser)]
struct Arguments {
    /// A directory that does not exist. It is removed at the end
    directory: PathBuf,
    /// How many messages wait
    #[arg(default_value_t = 1_000_000)]
    messages: u64,
    /// Measures only this part
    #[arg(long)]
    only: Option<Part>,
    /// What a child of this program does
    #[arg(long, hide = true)]
    step: Option<Step>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let ran = match arguments.step {
        None => run(&arguments),
        Some(step) => child(&arguments, step),
    };
    match ran {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, there is no other place to report the error.
            let _ = writeln!(io::stderr(), "cairnlog-timer: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    std::fs::create_dir(&arguments.directory)?;
    let store = |name: &str| arguments.directory.join(name);
    for part in arguments.only.as_ref().map_or(Part::value_variants(), std::slice::from_ref) {
        match part {
            Part::Lateness => lateness(&store("late"))?,
            Part::Waiting => waiting(&store("waiting"), arguments.messages)?,
            Part::Levels => levels(&store("levels"), arguments.messages)?,
            Part::Burst => burst(&store("burst"), arguments.messages)?,
        }
    }
    Ok(std::fs::remove_dir_all(&arguments.directory)?)
}

fn print(what: &str, figure: &str) -> Result<()> {
    Ok(writeln!(io::stdout(), "{what}: {figure}")?)
}

fn now_us() -> Result<u64> {
    Ok(u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_micros())?)
}

fn text(times_us: &Histogram<u64>) -> String {
    let ms = |quantile| times_us.value_at_quantile(quantile) as f64 / 1000.0;
    format!("{:.2} ms, p99 {:.2} ms, longest {:.1} ms", ms(0.5), ms(0.99), ms(1.0))
}

/// Consumes the messages that have the time of their append or delivery as their body, until there
/// are `count` or `ends`. Returns how late they came.
fn consume(consumer: &Consumer, count: u64, ends: &AtomicBool) -> Result<Histogram<u64>> {
    let mut late = Histogram::new(3)?;
    while late.len() < count && !ends.load(Ordering::Relaxed) {
        for delivery in consumer.poll(32, Duration::from_millis(100))? {
            let due_us: u64 = std::str::from_utf8(delivery.message().body())?.parse()?;
            late.record(now_us()?.saturating_sub(due_us))?;
            consumer.acknowledge(&delivery);
        }
    }
    Ok(late)
}

fn lateness(path: &Path) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    let consumer = store.consumer("group", ConsumerOptions::of_topic("timed"))?;
    let late = scope(|scope| {
        let consuming = scope.spawn(|| consume(&consumer, TIMED, &AtomicBool::new(false)));
        for number in 0..TIMED {
            // The store keeps whole milliseconds.
            let wait_ms = 10 + number * 7919 % LONGEST_DELAY.as_millis() as u64;
            let due_ms = now_us()? / 1000 + wait_ms;
            let body = (due_ms * 1000).to_string();
            let message = Message::new("timed", body.as_bytes());
            store.append(&message.deliver_at(UNIX_EPOCH + Duration::from_millis(due_ms)))?;
            sleep(PAUSE);
        }
        consuming.join().map_err(|_| "the consumer panicked")?
    })?;
    store.close()?;
    print("a message comes after its time", &text(&late))
}

/// Starts this program again for one step. The child is killed when it has printed its line.
fn step(path: &Path, messages: u64, step: &str) -> Result<String> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(path).arg(messages.to_string()).args(["--step", step]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut line = String::new();
    BufReader::new(child.stdout.take().ok_or("no pipe")?).read_line(&mut line)?;
    child.kill()?;
    child.wait()?;
    Ok(line.trim().to_owned())
}

fn waiting(path: &Path, messages: u64) -> Result<()> {
    print(&format!("{messages} appends"), &step(path, messages, "fill")?)?;
    print(&format!("opening with {messages} waiting, after a kill"), &step(path, 0, "open")?)?;
    Store::open(path, &StoreOptions::default())?.close()?;
    print("the same after a clean shutdown", &step(path, 0, "open")?)?;
    for cancels in [false, true] {
        let begin = Instant::now();
        let store = Store::open(path, &StoreOptions::default())?;
        store.append(&Message::new("waiting", &BODY).keys(&["one"]).delay(LONGEST_DELAY * 1000))?;
        if cancels {
            store.cancel("waiting", "one")?;
        }
        store.close()?;
        let what = if cancels { "the same with a cancel" } else { "open, append one and close" };
        print(what, &format!("{:.1} ms", begin.elapsed().as_secs_f64() * 1000.0))?;
    }
    Ok(())
}

fn child(arguments: &Arguments, step: Step) -> Result<()> {
    let before = resident_bytes()?;
    let begin = Instant::now();
    let store = Store::open(&arguments.directory, &StoreOptions::default())?;
    if step == Step::Fill {
        fill(&store, arguments.messages, SystemTime::now() + Duration::from_secs(3600), 3600)?;
    }
    let took = begin.elapsed();
    // The thread for delayed messages begins a little later.
    sleep(Duration::from_secs(1));
    let memory = (resident_bytes()? - before) / 1e6;
    writeln!(io::stdout(), "{:.1} ms, {memory:.1} MB", took.as_secs_f64() * 1000.0)?;
    sleep(Duration::from_secs(3600));
    Ok(())
}

/// Appends messages that are due one after the other within some seconds.
fn fill(store: &Store, messages: u64, from: SystemTime, seconds: u64) -> Result<()> {
    for number in 0..messages {
        let after = Duration::from_secs(seconds).mul_f64(number as f64 / messages as f64);
        store.append(&Message::new("waiting", &BODY).deliver_at(from + after))?;
    }
    if store.wait_dispatched(store.max_offset(), Duration::from_secs(600))? {
        Ok(())
    } else {
        Err("the queues were not written in time".into())
    }
}

/// The processor time that a thread or the process has used, in microseconds.
fn processor_us(clock: ClockId) -> f64 {
    let time = clock_gettime(clock);
    time.tv_sec as f64 * 1e6 + time.tv_nsec as f64 / 1e3
}

/// Appends messages with a delay level. The time of all threads includes closing the store, so that
/// no work is left for later.
fn levels(path: &Path, messages: u64) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    let process_before_us = processor_us(ClockId::ProcessCPUTime);
    let caller_before_us = processor_us(ClockId::ThreadCPUTime);
    let mut body = BODY;
    for number in 0..messages {
        // The job table finds such a message by a hash of its content, so the bodies must differ.
        body[..8].copy_from_slice(&number.to_be_bytes());
        store.append(&Message::new("waiting", &body).delay_level(LEVEL))?;
    }
    let caller_us = (processor_us(ClockId::ThreadCPUTime) - caller_before_us) / messages as f64;
    store.close()?;
    let all_us = (processor_us(ClockId::ProcessCPUTime) - process_before_us) / messages as f64;
    let figure = format!("{all_us:.2} us in all threads, {caller_us:.2} us in the caller");
    print("the processor time of an append with a delay level", &figure)
}

fn burst(path: &Path, messages: u64) -> Result<()> {
    let store = Store::open(path, &StoreOptions::default())?;
    let due = SystemTime::now() + TO_FILL;
    fill(&store, messages, due, 1)?;
    let consumer = store.consumer("group", ConsumerOptions::of_topic(OTHER))?;
    let before =
        due.duration_since(SystemTime::now()).map_err(|_| "the messages are due already")?;
    beside(&store, &consumer, "before them", |begin| begin.elapsed() + PAUSE < before)?;
    let took =
        beside(&store, &consumer, "meanwhile", |_| store.stats().delayed_delivered < messages)?;
    store.close()?;
    let took = format!("{:.2} s", took.as_secs_f64());
    print(&format!("{messages} messages that are due in the same second come in"), &took)
}

/// Appends messages that do not wait, and consumes them, as long as `goes_on`.
fn beside(
    store: &Store,
    consumer: &Consumer,
    when: &str,
    goes_on: impl Fn(Instant) -> bool,
) -> Result<Duration> {
    let ends = AtomicBool::new(false);
    let begin = Instant::now();
    let mut appends = Histogram::new(3)?;
    let (took, consumed) = scope(|scope| {
        let consuming = scope.spawn(|| consume(consumer, u64::MAX, &ends));
        let mut append = || {
            let body = now_us()?.to_string();
            let begin = Instant::now();
            store.append(&Message::new(OTHER, body.as_bytes()))?;
            appends.record(u64::try_from(begin.elapsed().as_micros())?)?;
            sleep(PAUSE);
            Result::Ok(())
        };
        let mut appended = Ok(());
        while appended.is_ok() && goes_on(begin) {
            appended = append();
        }
        let took = begin.elapsed();
        ends.store(true, Ordering::Relaxed);
        let consumed = consuming.join().map_err(|_| "the consumer panicked")??;
        appended.map(|()| (took, consumed))
    })?;
    print(&format!("an append {when}"), &text(&appends))?;
    print(&format!("from an append to a waiting consumer {when}"), &text(&consumed))?;
    Ok(took)
}
