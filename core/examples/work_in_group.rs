//! Processes each message in a group: with a worker, with a listener, and in order.
//!
//! ```sh
//! cargo run --example work_in_group -- DIRECTORY
//! ```
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cairnlog::{
    ConsumeOrder, ConsumeStatus, ConsumerOptions, Delivery, GroupProgress, Message, PushOptions,
    StartFrom, Store, StoreOptions,
};

type Outcome = Result<(), Box<dyn std::error::Error>>;

static CHARGED: AtomicUsize = AtomicUsize::new(0);

fn main() -> Outcome {
    let directory = std::env::args().nth(1).ok_or("usage: work_in_group DIRECTORY")?;
    let mut options = StoreOptions::default();
    // Retries have no delay here. By default the first retry is due after 10 seconds.
    options.message_delay_level = "0s 0s 0s".to_owned();
    let store = Store::open(directory, &options)?;
    for order in ["20 pears", "3 plums", "1 fig"] {
        store.append(&Message::new("orders", order.as_bytes()))?;
    }
    work(&store)?;
    listen(&store)?;
    work_in_order(&store)?;
    store.close()?;
    Ok(())
}

/// Until all three orders are charged.
fn running() -> bool {
    CHARGED.load(Ordering::Relaxed) < 3
}

/// Fails for the last order, once.
fn charge(order: &[u8]) -> Result<(), String> {
    static ATTEMPTS: AtomicUsize = AtomicUsize::new(0);
    let order = String::from_utf8_lossy(order);
    if ATTEMPTS.fetch_add(1, Ordering::Relaxed) == 2 {
        println!("cannot charge: {order}");
        return Err("the card is refused".to_owned());
    }
    println!("charged: {order}");
    CHARGED.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

fn work(store: &Store) -> Outcome {
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;
    let consumer = store.consumer("billing", options)?;
    while running() {
        for delivery in consumer.poll(1, Duration::from_secs(1))? {
            if charge(delivery.message().body()).is_ok() {
                consumer.acknowledge(&delivery);
            } else {
                consumer.retry_later(&delivery)?;
            }
        }
    }
    let waiting: u64 = store.group_progress("billing")?.iter().map(GroupProgress::lag).sum();
    println!("waiting: {waiting}");
    Ok(())
}

fn listen(store: &Store) -> Outcome {
    static SHIPPED: AtomicUsize = AtomicUsize::new(0);
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;

    let ship = |deliveries: &[Delivery]| {
        SHIPPED.fetch_add(deliveries.len(), Ordering::Relaxed);
        ConsumeStatus::Success // or RetryLater
    };
    let calls = PushOptions::default(); // on 4 threads, with 1 message a call
    let shipping = store.push_consumer("shipping", options, calls, Arc::new(ship))?;

    while SHIPPED.load(Ordering::Relaxed) < 3 {
        std::thread::sleep(Duration::from_millis(1));
    }
    shipping.close(); // waits for the calls that are running
    println!("shipped: {}", SHIPPED.load(Ordering::Relaxed));
    Ok(())
}

fn work_in_order(store: &Store) -> Outcome {
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;

    options.order = ConsumeOrder::Orderly;

    let consumer = store.consumer("accounting", options)?;
    for _ in 0..3 {
        for delivery in consumer.poll(1, Duration::from_secs(60))? {
            println!("booked: {}", String::from_utf8_lossy(delivery.message().body()));
            consumer.acknowledge(&delivery);
        }
    }
    Ok(())
}
