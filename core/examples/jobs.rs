//! Jobs that are delayed, recurring or deduplicated, have a TTL or a priority, or fail.
//!
//! ```sh
//! cargo run --example jobs -- DIRECTORY
//! ```
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::time::{Duration, SystemTime};

use cairnlog::{ConsumerOptions, DelayQuery, JobSet, Message, Preset, Store, StoreOptions};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = std::env::args().nth(1).ok_or("usage: jobs DIRECTORY")?;
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open(directory, &options)?;

    let job = Message::new("mails", b"remind Ada").keys(&["ada"]);
    store.append(&job.delay(Duration::from_secs(90)))?;

    let in_a_day = SystemTime::now() + Duration::from_secs(24 * 60 * 60);
    let job = Message::new("mails", b"remind Bob").keys(&["bob"]);
    store.append(&job.deliver_at(in_a_day))?;

    let report = Message::new("reports", b"weekly report");
    store.every("0 9 * * mon Europe/Berlin", "weekly", &report)?;

    let query = DelayQuery { topic: Some("mails"), key: None, limit: 100 };
    let waiting = store.delays(&query)?;
    println!("{} jobs wait", waiting.count);
    for delayed in &waiting.first {
        println!("{}", String::from_utf8_lossy(delayed.message.body()));
    }

    let cancelled = store.cancel("mails", "bob")?;
    println!("{cancelled} cancelled");

    for _ in 0..2 {
        let job = Message::new("mails", b"invoice 42").unique_key("invoice-42");
        let placed = store.append(&job)?;
        println!("{}", if placed.is_repeated { "repeated" } else { "appended" });
    }

    let job = Message::new("mails", b"code 1234");
    store.append(&job.expires(Duration::from_secs(600)))?;

    store.create_priority_topic("tasks", 3)?;
    store.append(&Message::new("tasks", b"clean up"))?;
    store.append(&Message::new("tasks", b"call Ada back").priority(2))?;

    fail_one(&store)?;
    repair(&store)?;
    store.close()?;
    Ok(())
}

/// Makes the first job a dead letter.
fn fail_one(store: &Store) -> cairnlog::Result<()> {
    let worker = store.consumer("senders", ConsumerOptions::of_topic("mails"))?;
    for job in worker.poll(1, Duration::from_secs(60))? {
        job.note_error("no address");
        job.give_up()?;
    }
    Ok(())
}

fn repair(store: &Store) -> cairnlog::Result<()> {
    for job in store.jobs("senders", "mails", JobSet::Dead) {
        let job = job?;
        println!("{}: {}", job.message.text()?, job.error.as_deref().unwrap_or_default());
    }
    store.retry_jobs("senders", "mails", JobSet::Dead)?; // when you have fixed the cause
    Ok(())
}
