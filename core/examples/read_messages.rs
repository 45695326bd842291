//! Reads messages in every way: all, by queue, as they come, by key, id and time, and filtered.
//!
//! ```sh
//! cargo run --example read_messages -- DIRECTORY
//! ```
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::time::Duration;

use cairnlog::{
    Filter, Message, MessageView, ReadRequest, ScanOptions, Store, StoreOptions, TimeBoundary,
};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn main() -> Outcome {
    let directory = std::env::args().nth(1).ok_or("usage: read_messages DIRECTORY")?;
    let store = Store::open(&directory, &StoreOptions::default())?;
    for (number, body) in ["20 pears", "3 plums", "1 fig"].iter().enumerate() {
        let (key, price) = (format!("order-{number}"), (10 * number).to_string());
        let (keys, properties) = ([&*key], [("price", &*price), ("region", "north")]);
        let order = Message::new("orders", body.as_bytes()).tag("new").keys(&keys);
        store.append(&order.properties(&properties))?;
    }
    store.wait_dispatched(store.max_offset(), Duration::from_secs(60))?;

    read_all(&store)?;
    read_queue(&store)?;
    read_beside(&directory)?;
    find(&store)?;
    filter(&store)?;
    store.close()?;
    Ok(())
}

/// Stands for your own work.
fn handle(message: &MessageView) {
    println!("{}: {}", message.queue_offset(), String::from_utf8_lossy(message.body()));
}

fn read_all(store: &Store) -> Outcome {
    for message in store.scan_with(&ScanOptions::new())? {
        let message = message?;
        println!("{}: {}", message.topic(), message.text()?);
    }
    let orders = store.scan_with(&ScanOptions::new().topic("orders"))?;
    println!("{} orders", orders.count());
    Ok(())
}

fn read_queue(store: &Store) -> Outcome {
    let saved = store.consumer_offset("report", "orders", 0)?.unwrap_or_default();
    let mut tail = store.tail("orders", 0, saved, Filter::all())?;
    for message in &mut tail {
        handle(&message?);
    }
    store.commit_offset("report", "orders", 0, tail.offset())?; // resume here next time

    let next = tail.offset();
    println!("next time from {next}");
    store.append(&Message::new("orders", b"7 apples"))?;

    let mut tail = store.tail("orders", 0, next, Filter::all())?;
    while let Some(message) = tail.next_timeout(Duration::from_secs(1))? {
        handle(&message); // until no message arrives for a second
    }

    println!("nothing for a second; next time from {}", tail.offset());
    Ok(())
}

fn read_beside(directory: &str) -> Outcome {
    let reader = Store::open_reader(directory, &StoreOptions::default())?;

    for message in reader.scan_with(&ScanOptions::new())? {
        handle(&message?);
    }
    Ok(())
}

fn find(store: &Store) -> Outcome {
    let an_hour_ago = store.read_at(store.min_offset())?.store_timestamp_ms() - 3_600_000;

    let by_key = store.query_key("orders", "order-1", 0, i64::MAX, 10)?; // the newest 10
    let first = store.offset_at_time("orders", 0, an_hour_ago, TimeBoundary::Lower)?;

    by_key.iter().for_each(handle);
    println!("stored since then: from {}", first.ok_or("no such queue")?);
    let id = by_key.first().ok_or("not found")?.offset_message_id();
    let by_id = store.find_by_message_id("orders", &id)?;
    by_id.iter().for_each(handle);
    Ok(())
}

fn filter(store: &Store) -> Outcome {
    let new_or_paid = Filter::tags("new || paid")?;
    let cheap = Filter::sql("price < 15 AND region IN ('north', 'west')")?;
    let batch = store.read(&ReadRequest::new("orders", 0, 0).filter(cheap))?;

    batch.messages().iter().for_each(handle);
    let batch = store.read(&ReadRequest::new("orders", 0, 0).filter(new_or_paid))?;
    println!("{} new or paid", batch.messages().len());
    Ok(())
}
