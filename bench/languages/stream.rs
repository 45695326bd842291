//! Measures a stream of messages in Rust. `bench/suite/streams.py` describes the program.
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
        "send" => send(directory, count.parse()?, interval_ns.parse()?)?,
        _ => receive(directory, count.parse()?)?,
    };
    let mut output = BufWriter::new(std::io::stdout());
    times.iter().try_for_each(|time| writeln!(output, "{time}"))?;
    Ok(output.flush()?)
}

fn now_ns() -> i64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

fn send(directory: &str, count: usize, interval_ns: i64) -> Result<Vec<i64>> {
    let store = Store::open(directory, &StoreOptions::default())?;
    let queue = store.queue("t", 0)?;
    let mut body = [0; 100];
    let mut append = |number: i64| -> Result<()> {
        body[..8].copy_from_slice(&number.to_be_bytes());
        Ok(queue.append(&Message::new("t", &body)).map(drop)?)
    };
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

fn receive(directory: &str, count: usize) -> Result<Vec<i64>> {
    let reader = Store::open_reader(directory, &StoreOptions::default())?;
    let mut scan = reader.scan(PhysicalOffset::new(0))?;
    let mut next = || -> Result<i64> {
        loop {
            if let Some(message) = scan.next() {
                return Ok(i64::from_be_bytes(*message?.body().first_chunk().ok_or("no number")?));
            }
        }
    };
    next()?;
    writeln!(std::io::stdout(), "ready")?;
    let mut times = vec![1; count];
    for time in &mut times {
        let sent = next()?;
        *time = now_ns() - sent;
    }
    Ok(times)
}
