//! A job queue: appends a job, works on it, and prints the counts.
//!
//! ```sh
//! cargo run --example workers -- DIRECTORY
//! ```
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::io::Write;
use std::time::Duration;

use cairnlog::{Backlog, ConsumerOptions, Message, Preset, Store, StoreOptions};

fn send(mail: &[u8]) -> std::io::Result<()> {
    writeln!(std::io::stdout(), "sent: {}", String::from_utf8_lossy(mail))
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = std::env::args().nth(1).ok_or("usage: workers DIRECTORY")?;
    // A real worker runs until its program ends. This one stops after its first job.
    let mut stopping = false;

    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open(directory, &options)?;
    store.append(&Message::new("mails", br#"{"order": 42}"#))?;

    let worker = store.consumer("senders", ConsumerOptions::of_topic("mails"))?;
    while !stopping {
        for job in worker.poll(1, Duration::from_secs(1))? {
            match send(job.message().body()) {
                Ok(()) => worker.acknowledge(&job),
                Err(_) => worker.retry_later(&job)?,
            };
            stopping = true;
        }
    }
    worker.close();

    let Backlog { ready, running, scheduled, dead, .. } = store.backlog("senders", "mails")?;
    println!("{ready} ready, {running} running, {scheduled} scheduled, {dead} dead");
    store.close()?;
    Ok(())
}
