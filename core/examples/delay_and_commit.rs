//! Appends messages that are seen later: after a delay, or when their transaction is committed.
//!
//! ```sh
//! cargo run --example delay_and_commit -- DIRECTORY
//! ```
#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::sync::Arc;
use std::time::Duration;

use cairnlog::{
    Filter, Message, QueueOffset, Store, StoreOptions, TransactionAnswer, TransactionCheck,
};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn main() -> Outcome {
    let directory = std::env::args().nth(1).ok_or("usage: delay_and_commit DIRECTORY")?;
    let mut options = StoreOptions::default();
    // Asks about open transactions after 100 ms. The default is 6 seconds.
    options.transaction_timeout_ms = 100;
    let store = Store::open(directory, &options)?;

    // Consumers see it after 1 second.
    store.append(&Message::new("orders", b"remind me").delay(Duration::from_secs(1)))?;

    print_next(&store, 0)?;
    pay(&store)?;
    print_next(&store, 1)?;
    check(&store)?;
    print_next(&store, 2)?;
    store.close()?;
    Ok(())
}

fn print_next(store: &Store, offset: u64) -> Outcome {
    let mut tail = store.tail("orders", 0, QueueOffset::new(offset), Filter::all())?;
    let message = tail.next_timeout(Duration::from_secs(60))?.ok_or("nothing came")?;
    println!("{}", String::from_utf8_lossy(message.body()));
    Ok(())
}

/// Stands for the work that the message tells of.
fn charge() -> Result<(), String> {
    Ok(())
}

fn pay(store: &Store) -> Outcome {
    let transaction = store.begin_transaction(&Message::new("orders", b"20 pears, paid"))?;
    if charge().is_ok() {
        transaction.commit()?; // now consumers see the message
    } else {
        transaction.rollback()?; // they never do
    }
    Ok(())
}

fn is_paid(id: Option<String>) -> bool {
    id.as_deref() == Some("order-7")
}

fn check(store: &Store) -> Outcome {
    let properties = [("UNIQ_KEY", "order-7")];
    let order = Message::new("orders", b"3 plums, paid").properties(&properties);
    store.begin_transaction(&order)?;

    store.set_transaction_checker(Arc::new(|check: &TransactionCheck| {
        if is_paid(check.id()) { TransactionAnswer::Commit } else { TransactionAnswer::Unknown }
    }))?;
    Ok(())
}
