//! Measures a stream of messages in Rust. The programs beside this file do the same work in other
//! languages. Bodies have 100 bytes, and begin with a number. Nothing waits for a sync.
//!
//!     cairnlog-stream STORE WORK DIRECTORY COUNT INTERVAL_NS
//!
//! | WORK | Does | Prints |
//! |---|---|---|
//! | `append`, `read` | `COUNT` messages, after a quarter as many | their time, in nanoseconds |
//! | `send` | `COUNT` appends at the interval | when each one returned, after it was due |
//! | `spin` | reads these in another process | when each one arrived, after its append began |
//!
//! The last two first pass one message, and print `ready`. `send` then waits for the end of its
//! input. STORE is `cairnlog`, or in other programs the name of another store.
#![deny(unsafe_code)]

use std::error::Error;
use std::io::{BufWriter, Read, Write};

use cairnlog::{Message, PhysicalOffset, Store, StoreOptions};
use rustix::time::{ClockId, clock_gettime};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(2).collect();
    let [work, directory, count, interval_ns] = &arguments[..] else {
        return Err("expected STORE WORK DIRECTORY COUNT INTERVAL_NS".into());
    };
    let times = match work.as_str() {
        "append" | "send" => write(work, directory, count.parse()?, interval_ns.parse()?)?,
        _ => read(work, directory, count.parse()?)?,
    };
    let mut output = BufWriter::new(std::io::stdout());
    times.iter().try_for_each(|time| writeln!(output, "{time}"))?;
    Ok(output.flush()?)
}

fn now_ns() -> i64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

fn timed(count: usize, mut step: impl FnMut() -> Result<()>) -> Result<Vec<i64>> {
    (0..count / 4).try_for_each(|_| step())?;
    let begin = now_ns();
    (0..count).try_for_each(|_| step())?;
    Ok(vec![now_ns() - begin])
}

fn write(work: &str, directory: &str, count: usize, interval_ns: i64) -> Result<Vec<i64>> {
    let store = Store::open(directory, &StoreOptions::default())?;
    let queue = store.queue("t", 0)?;
    let mut body = [0; 100];
    let mut append = |number: i64| -> Result<()> {
        body[..8].copy_from_slice(&number.to_be_bytes());
        Ok(queue.append(&Message::new("t", &body)).map(drop)?)
    };
    if work == "append" {
        return timed(count, || append(1));
    }
    append(1)?;
    writeln!(std::io::stdout(), "ready")?;
    std::io::stdin().read_to_end(&mut Vec::new())?;
    let mut times = vec![1; count];
    let mut due = now_ns();
    for time in &mut times {
        due += interval_ns;
        while now_ns() < due {}
        append(now_ns())?;
        *time = now_ns() - due;
    }
    Ok(times)
}

fn read(work: &str, directory: &str, count: usize) -> Result<Vec<i64>> {
    let reader = Store::open_reader(directory, &StoreOptions::default())?;
    let mut scan = reader.scan(PhysicalOffset::new(0))?;
    let mut next = || -> Result<i64> {
        loop {
            if let Some(message) = scan.next() {
                return Ok(i64::from_be_bytes(*message?.body().first_chunk().ok_or("no number")?));
            }
        }
    };
    if work == "read" {
        return timed(count, || Ok((next()? == 1).ok_or("a wrong number")?));
    }
    next()?;
    writeln!(std::io::stdout(), "ready")?;
    let mut times = vec![1; count];
    for time in &mut times {
        let sent = next()?;
        *time = now_ns() - sent;
    }
    Ok(times)
}
