//! A producer and consumer of a shared store. `../../workers/worker.py` describes its commands.

use std::io::{BufRead, Lines, StdinLock, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairnlog::{
    ANY_QUEUE, Consumer, ConsumerOptions, Delivery, Message, StartFrom, Store, StoreOptions,
};

use crate::Outcome;

const TOPIC: &str = "jobs";

/// Obeys the commands from the standard input.
pub(crate) fn run(directory: &Path) -> Outcome<()> {
    let mut lines = std::io::stdin().lock().lines();
    say("ok")?;
    while let Some(line) = lines.next().transpose()? {
        let mut options = StoreOptions::default();
        for option in line.strip_prefix("open ").ok_or("the store is not open")?.split(' ') {
            let (name, value) = option.split_once('=').ok_or("an option is NAME=VALUE")?;
            options.set(name, value)?;
        }
        let store = Store::open(directory, &options)?;
        let mut jobs = ConsumerOptions::of_topic(TOPIC);
        jobs.start_from = StartFrom::First;
        jobs.max_crashes = 0;
        jobs.set("retry_delays", "50ms")?;
        let consumer = store.consumer("workers", jobs)?;
        let is_closing = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| or_exit(consume(&consumer, &is_closing)));
            or_exit(obey_until_close(&store, &consumer, &mut lines));
            is_closing.store(true, Ordering::Relaxed);
        });
        store.close()?;
        say("ok")?;
    }
    Ok(())
}

fn say(line: &str) -> Outcome<()> {
    Ok(std::io::stdout().write_all(format!("{line}\n").as_bytes())?)
}

/// An error of one thread ends the process, whatever the other one waits for.
fn or_exit(outcome: Outcome<()>) {
    if let Err(error) = outcome {
        // If this fails, there is no other place to report the error.
        let _ = writeln!(std::io::stderr(), "cairnlog-test-writer: {error}");
        std::process::exit(1);
    }
}

fn obey_until_close(
    store: &Store,
    consumer: &Consumer,
    lines: &mut Lines<StdinLock<'_>>,
) -> Outcome<()> {
    say("ok")?;
    for line in lines {
        let line = line?;
        let answer = match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["append", messages @ ..] => append(store, messages)?,
            ["cancel", key] => store.cancel(TOPIC, key)?.to_string(),
            ["join"] => {
                drop(consumer.assigned());
                String::new()
            }
            ["close"] => break,
            _ => return Err(format!("no command: {line}").into()),
        };
        say(&format!("ok {answer}"))?;
    }
    Ok(())
}

fn message<'a>(fields: &'a [&'a str]) -> Outcome<Message<'a>> {
    let [body, delay_ms, key, unique_key] = fields else {
        return Err("a message has four fields".into());
    };
    let mut message = Message::new(TOPIC, body.as_bytes()).queue_id(ANY_QUEUE);
    if !delay_ms.is_empty() {
        message = message.delay(Duration::from_millis(delay_ms.parse()?));
    }
    if !key.is_empty() {
        message = message.keys(std::slice::from_ref(key));
    }
    if !unique_key.is_empty() {
        message = message.unique_key(unique_key);
    }
    Ok(message)
}

fn append(store: &Store, texts: &[&str]) -> Outcome<String> {
    let fields: Vec<Vec<_>> = texts.iter().map(|text| text.split(',').collect()).collect();
    let messages = fields.iter().map(|fields| message(fields)).collect::<Outcome<Vec<_>>>()?;
    let mut results = Vec::new();
    match messages.as_slice() {
        [one] => results.push(store.append(one)?),
        many => store.append_many(many, &mut results)?,
    }
    let positions = results.iter().map(|one| {
        let physical = one.physical_offset.get();
        let in_queue = one.queue_offset.get();
        format!("{physical},{},{in_queue},{}", one.queue_id, one.is_repeated)
    });
    Ok(positions.collect::<Vec<_>>().join(" "))
}

fn consume(consumer: &Consumer, is_closing: &AtomicBool) -> Outcome<()> {
    let tell = |what: &str, one: &Delivery| {
        let body = String::from_utf8_lossy(one.message().body());
        say(&format!("{what} {body} {}", one.reconsume_times()))
    };
    while !is_closing.load(Ordering::Relaxed) {
        let deliveries = consumer.poll(8, Duration::from_millis(100))?;
        deliveries.iter().try_for_each(|one| tell("got", one))?;
        for one in &deliveries {
            let fails = one.message().body().ends_with(b"!") && one.reconsume_times() == 0;
            let was_held =
                if fails { consumer.retry_later(one)? } else { consumer.acknowledge(one) };
            tell(if was_held { "finished" } else { "refused" }, one)?;
        }
    }
    Ok(())
}
