//! Opens a store, appends to it, prints how long that took, and holds the store open until the
//! input ends.
//!
//!     cairnlog-hold DIRECTORY BODY_BYTES BYTES [OPTION=VALUE]...
//!
//! The program appends at least BYTES to the log, and at least one message. Then it prints one JSON
//! object. With synchronous flush, everything is durable by then. After that, another program can
//! observe this process from outside. The end of the input closes the store.
#![deny(unsafe_code)]

use std::error::Error;
use std::fs;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Instant;

use cairnlog::{Message, Store, StoreOptions};
use serde_json::json;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const TOPIC: &str = "bench";
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, there is no other place to report the error.
            let _ = writeln!(io::stderr(), "cairnlog-hold: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> Result<()> {
    let [directory, size, bytes, options @ ..] = arguments else {
        return Err("expected DIRECTORY BODY_BYTES BYTES [OPTION=VALUE]...".into());
    };
    let body = vec![b'x'; size.parse()?];
    let bytes: u64 = bytes.parse()?;
    let mut store_options = StoreOptions::default();
    for option in options {
        let (name, value) = option.split_once('=').ok_or("an option is NAME=VALUE")?;
        store_options.set(name, value)?;
    }
    let resident_before = resident_bytes()?;
    let started = Instant::now();
    let store = Store::open(directory, &store_options)?;
    let queue = store.queue(TOPIC, 0)?;
    queue.append(&Message::new(TOPIC, &body))?;
    let appended = started.elapsed();
    let end = store.recovery_report().end_offset.get();
    while store.max_offset().get() < end + bytes {
        queue.append(&Message::new(TOPIC, &body))?;
    }
    let said = json!({
        "first_append_seconds": appended.as_secs_f64(),
        "files": store.recovery_report().files,
        "resident_bytes_before": resident_before,
    });
    writeln!(io::stdout(), "{said}")?;
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(store.close()?)
}

/// The memory of this process that is resident, in bytes.
fn resident_bytes() -> Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = line.and_then(|line| line.trim().strip_suffix(" kB")).ok_or("no VmRSS")?;
    Ok(kilobytes.parse::<u64>()? * 1024)
}
