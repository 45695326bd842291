//! Schedules a nightly job, counts the jobs, and backs up the store.
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use cairnlog::{Message, Preset, Store, StoreOptions};

fn main() -> cairnlog::Result<()> {
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open("data", &options)?;
    let report = Message::new("mails", b"reports@example.com");
    store.every("0 3 * * * Europe/Berlin", "nightly", &report)?;

    let jobs = store.backlog("senders", "mails")?;
    println!("{} ready, {} running, {} scheduled", jobs.ready, jobs.running, jobs.scheduled);

    cairnlog::backup("data", "backup", &options)?; // also while programs use the store
    store.close()
}
