//! Measures appends with the engine itself. The programs beside this file do the same work in other
//! languages.
//!
//!     cairnlog-append DIRECTORY WAY MESSAGES [OPTION=VALUE]...
//!
//! WAY is `loop` (one message per call, to a prepared queue) or `many` (1000 messages per call).
//! Bodies have 100 bytes. The program prints the processor time of the appending thread in seconds,
//! because on a busy machine the thread also waits for a processor. Before that, it appends so many
//! messages that the log file is there and a virtual machine has compiled the code.
#![deny(unsafe_code)]

use std::error::Error;
use std::io::Write;
use std::time::Duration;

use cairnlog::{Message, Store, StoreOptions};

const BEFORE: usize = 100_000;
const MANY: usize = 1000;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, way, messages, texts @ ..] = &arguments[..] else {
        return Err("expected DIRECTORY WAY MESSAGES [OPTION=VALUE]...".into());
    };
    let mut options = StoreOptions::default();
    for (name, value) in texts.iter().filter_map(|text| text.split_once('=')) {
        options.set(name, value)?;
    }
    let store = Store::open(directory, &options)?;
    append(&store, way, BEFORE)?;
    let started = processor();
    append(&store, way, messages.parse()?)?;
    writeln!(std::io::stdout(), "{}", (processor() - started).as_secs_f64())?;
    Ok(store.close()?)
}

/// The processor time of this thread.
fn processor() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap_or_default()
}

fn append(store: &Store, way: &str, messages: usize) -> cairnlog::Result<()> {
    let queue = store.queue("bench", 0)?;
    let message = Message::new("bench", &[b'x'; 100]);
    if way == "loop" {
        for _ in 0..messages {
            queue.append(&message)?;
        }
        return Ok(());
    }
    let batch = [message; MANY];
    let mut results = Vec::with_capacity(MANY);
    for _ in 0..messages / MANY {
        results.clear();
        store.append_many(&batch, &mut results)?;
    }
    Ok(())
}
