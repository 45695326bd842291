//! A client beside brokers that are busy, lose answers, or send malformed ones. `make cluster` has
//! the tests with real brokers.

mod appends;
mod consumers;
mod look_ups;
mod requests;
mod scripted;
mod topics;

use std::time::Duration;

use crate::{Message, Store, StoreOptions};

/// Only a hang takes so long.
const LONG: Duration = Duration::from_secs(60);

/// `timeout_ms` is short only where the test waits for its end.
fn open(address: &str, timeout_ms: u64) -> Store {
    let address = format!("rocketmq://{address}?cluster_timeout_ms={timeout_ms}&producer_group=p");
    Store::open(address, &StoreOptions::default()).unwrap()
}

fn job(body: &str) -> Message<'_> {
    Message::new("t", body.as_bytes()).queue_id(crate::ANY_QUEUE)
}

#[track_caller]
fn wait_until(is_true: impl Fn() -> bool) {
    let begin = std::time::Instant::now();
    while !is_true() {
        assert!(begin.elapsed() < LONG, "it did not happen");
        std::thread::sleep(Duration::from_millis(1));
    }
}
