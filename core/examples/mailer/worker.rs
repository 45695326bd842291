//! Works on jobs for ever, and retries failed ones with a backoff.
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::time::Duration;

use cairnlog::{ConsumerOptions, Preset, Store, StoreOptions};

fn send(address: &str) -> Result<(), String> {
    if !address.contains('@') {
        return Err(format!("{address} is no address"));
    }
    println!("sent to {address}");
    Ok(())
}

fn main() -> cairnlog::Result<()> {
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open("data", &options)?;

    let mut mails = ConsumerOptions::of_topic("mails");
    mails.set("retry_delays", "30s,5m,1h")?;
    mails.max_reconsume_times = 5;
    let worker = store.consumer("senders", mails)?;
    loop {
        for job in worker.poll(1, Duration::from_secs(1))? {
            let address = job.message().text().map_err(|error| error.to_string());
            if let Err(failure) = address.and_then(|address| send(&address)) {
                job.note_error(&failure);
                worker.retry_later(&job)?;
            } else {
                worker.acknowledge(&job);
            }
        }
    }
}
