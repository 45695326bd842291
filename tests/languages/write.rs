//! Appends the messages that its inputs describe, or prints the log. Arguments, inputs and output
//! are those of `write.c`.

use std::collections::VecDeque;
use std::error::Error;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write, stdout};

use cairnlog::{
    AppendFuture, AppendResult, EncodedBatch, Message, Store, StoreOptions, encode_batch,
};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The highest number of unfinished asynchronous appends of one thread.
const MAX_IN_FLIGHT: usize = 16;

fn main() -> Outcome<()> {
    let mut arguments = std::env::args().skip(1);
    let directory = arguments.next().ok_or("there is no directory")?;
    let (texts, inputs): (Vec<_>, Vec<_>) = arguments.partition(|text| text.contains('='));
    let mut options = StoreOptions::default();
    for (name, value) in texts.iter().filter_map(|text| text.split_once('=')) {
        options.set(name, value)?;
    }
    if inputs.is_empty() {
        return print_log(&Store::open(directory, &options)?);
    }
    say("opening")?;
    let store = Store::open(directory, &options)?;
    say("open")?;
    std::thread::scope(|scope| {
        let store = &store;
        let threads: Vec<_> =
            inputs.iter().map(|path| scope.spawn(move || append_input(store, path))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| "a thread panicked")?)
    })?;
    say("closing")?;
    store.close()?;
    say("closed")
}

fn say(line: &str) -> Outcome<()> {
    // The standard output is flushed at the end of each line.
    Ok(stdout().write_all(format!("{line}\n").as_bytes())?)
}

fn print_log(store: &Store) -> Outcome<()> {
    let mut out = BufWriter::new(stdout().lock());
    for message in store.scan(store.min_offset())? {
        out.write_all(message?.body())?;
        out.write_all(b"\n")?;
    }
    Ok(out.flush()?)
}

/// Prints the position of the appended messages, and the committed and durable offsets.
fn show(store: &Store, id: &str, placed: AppendResult) -> Outcome<()> {
    let durable = store.durable_offset();
    let committed = store.committed_offset();
    say(&format!(
        "{id}\t{}\t{}\t{}\t{}\t{}\t{committed}\t{durable}",
        placed.physical_offset,
        placed.end_offset(),
        placed.queue_offset,
        placed.message_count,
        placed.store_timestamp_ms,
    ))
}

/// Makes the calls of an input.
fn append_input(store: &Store, path: &str) -> Outcome<()> {
    let mut input = BufReader::new(File::open(path)?).lines();
    let mut in_flight = VecDeque::new();
    while let Some(first) = input.next() {
        let mut lines = vec![first?];
        let count: usize = lines[0].split('\t').nth(2).ok_or("a line is too short")?.parse()?;
        for line in input.by_ref().take(count - 1) {
            lines.push(line?);
        }
        append(store, &lines, &mut in_flight)?;
        finish_all_but(MAX_IN_FLIGHT, store, &mut in_flight)?;
    }
    finish_all_but(0, store, &mut in_flight)
}

type InFlight = VecDeque<(String, AppendFuture)>;

/// Waits until at most `left` asynchronous appends are unfinished.
fn finish_all_but(left: usize, store: &Store, in_flight: &mut InFlight) -> Outcome<()> {
    while in_flight.len() > left {
        let Some((id, future)) = in_flight.pop_front() else { break };
        show(store, &id, future.wait()?)?;
    }
    Ok(())
}

/// Makes one call with the messages of these lines.
fn append(store: &Store, lines: &[String], in_flight: &mut InFlight) -> Outcome<()> {
    let lines: Vec<Vec<_>> = lines.iter().map(|line| line.split('\t').collect()).collect();
    let keys: Vec<_> = lines.iter().map(|line| [line[7]]).collect();
    let properties: Vec<_> = lines.iter().map(|line| [(line[8], line[9])]).collect();
    let mut messages = Vec::new();
    for ((line, keys), properties) in lines.iter().zip(&keys).zip(&properties) {
        let &[_, _, _, waits, topic, queue, tag, key, name, _, flag, born, body] = &line[..] else {
            return Err(format!("a line has {} fields", line.len()).into());
        };
        messages.push(Message {
            queue_id: queue.parse()?,
            tag: Some(tag).filter(|tag| !tag.is_empty()),
            keys: if key.is_empty() { &[] } else { keys },
            properties: if name.is_empty() { &[] } else { properties },
            flag: flag.parse()?,
            born_timestamp_ms: Some(born.parse()?),
            wait_store_ok: waits == "1",
            ..Message::new(topic, body.as_bytes())
        });
    }
    let id = lines[0][0];
    match lines[0][1] {
        "flushed" => {
            let placed = store.append(&messages[0])?;
            store.flush()?;
            show(store, id, placed)?;
        }
        "async" => in_flight.push_back((id.to_owned(), store.append_async(&messages[0])?)),
        "many" => {
            let mut results = Vec::new();
            store.append_many(&messages, &mut results)?;
            for (line, placed) in lines.iter().zip(results) {
                show(store, line[0], placed)?;
            }
        }
        "batch" => {
            let without_time = |it: &_| Message { born_timestamp_ms: None, ..*it };
            let items = &encode_batch(&messages.iter().map(without_time).collect::<Vec<_>>())?;
            let shared =
                Message { tag: None, keys: &[], properties: &[], body: b"", ..messages[0] };
            show(store, id, store.append_batch(&EncodedBatch { shared, items })?)?;
        }
        _ => show(store, id, store.append(&messages[0])?)?,
    }
    Ok(())
}
