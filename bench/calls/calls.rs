//! Times the calls of the engine itself. `bench/suite/call_programs.py` describes the arguments,
//! the input and the output of this program and of those beside it.
#![deny(unsafe_code)]

use std::error::Error;
use std::hint::black_box;
use std::io::Write;
use std::time::{Duration, Instant};

use cairnlog::{
    Compression, Consumer, ConsumerOptions, EncodedBatch, Filter, Message, MessageView,
    QueueOffset, ReadRequest, ReadableStore, ScanOptions, StartFrom, Store, StoreOptions,
    encode_batch,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const BATCH_MESSAGES: usize = 100;
const POLL_MESSAGES: usize = 32;
const STRIDE: usize = 7919;
const PROPERTIES: [(&str, &str); 2] = [("region", "north"), ("source", "web")];

struct Calls<'a> {
    readable: &'a ReadableStore,
    writable: Option<&'a Store>,
    bodies: Vec<&'a str>,
    keys: Vec<&'a str>,
    has_fields: bool,
    consumer: Option<Consumer>,
}

fn body_bytes(messages: impl Iterator<Item = cairnlog::Result<MessageView>>) -> Result<usize> {
    messages.map(|message| Ok(message?.body().len())).sum()
}

impl Calls<'_> {
    fn store(&self) -> Result<&Store> {
        Ok(self.writable.ok_or("a reader cannot make this call")?)
    }

    fn message(&self, number: usize) -> Message<'_> {
        let message = Message::new("written", self.bodies[number].as_bytes());
        if !self.has_fields {
            return message;
        }
        message.tag("info").keys(&self.keys[number..=number]).properties(&PROPERTIES)
    }

    fn append(&self, count: usize, flushes: bool) -> Result<usize> {
        let store = self.store()?;
        for number in 0..count {
            store.append(&self.message(number))?;
            if flushes {
                store.flush()?;
            }
        }
        Ok(0)
    }

    fn append_lists(&self, call: &str, count: usize) -> Result<usize> {
        let store = self.store()?;
        for first in (0..count).step_by(BATCH_MESSAGES) {
            let list: Vec<_> = (first..first + BATCH_MESSAGES).map(|at| self.message(at)).collect();
            if call == "many" {
                store.append_many(&list, &mut Vec::new())?;
                continue;
            }
            let items = encode_batch(&list)?;
            let batch = EncodedBatch { shared: Message::new("written", &[]), items: &items };
            match call {
                "batch" => store.append_batch(&batch)?,
                _ => store.append_packed(&batch, Compression::Lz4)?,
            };
        }
        Ok(0)
    }

    fn by_offset(&self, number: usize) -> Result<usize> {
        let request = ReadRequest::new("stored", 0, i64::try_from(number)?).max_messages(1);
        Ok(self.readable.read(&request)?.messages()[0].body().len())
    }

    fn by_key(&self, number: usize) -> Result<usize> {
        Ok(self.readable.query_key("stored", self.keys[number], 0, i64::MAX, 1)?[0].body().len())
    }

    fn poll(&mut self, count: usize) -> Result<usize> {
        let consumer = match self.consumer.take() {
            Some(consumer) => consumer,
            None => {
                let mut options = ConsumerOptions::of_topic("stored");
                options.start_from = StartFrom::First;
                self.store()?.consumer("group", options)?
            }
        };
        let consumer = self.consumer.insert(consumer);
        let mut bytes = 0;
        let mut done = 0;
        while done < count {
            for delivery in consumer.poll(POLL_MESSAGES, Duration::from_secs(60))? {
                bytes += delivery.message().body().len();
                consumer.acknowledge(&delivery);
                done += 1;
            }
        }
        consumer.seek("stored", 0, QueueOffset::new(0));
        Ok(bytes)
    }

    fn make(&mut self, call: &str, count: usize) -> Result<usize> {
        let stored = self.bodies.len();
        let scattered = (0..count).map(|number| number * STRIDE % stored);
        match call {
            "nothing" => {
                (0..count).for_each(|_| _ = black_box(self.readable.segment_size_bytes()));
                Ok(0)
            }
            "append" | "flush" => self.append(count, call == "flush"),
            "many" | "batch" | "pack" => self.append_lists(call, count),
            "scan" | "cursor" => body_bytes(self.readable.scan_with(&ScanOptions::new())?),
            "tail" => {
                body_bytes(self.readable.tail("stored", 0, QueueOffset::new(0), Filter::all())?)
            }
            "offset" => scattered.map(|number| self.by_offset(number)).sum(),
            "key" => scattered.map(|number| self.by_key(number)).sum(),
            "poll" => self.poll(count),
            _ => Err(format!("there is no call {call}").into()),
        }
    }
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, role, bodies, fields] = &arguments[..] else {
        return Err("expected STORE ROLE BODIES FIELDS".into());
    };
    let text = std::fs::read_to_string(bodies)?;
    let keys: Vec<_> = (0..text.lines().count()).map(|number| format!("key-{number}")).collect();
    let mut options = StoreOptions::default();
    options.set("shared", if role == "client" { "true" } else { "false" })?;
    let (reader, store);
    let (readable, writable): (&ReadableStore, _) = if role == "reader" {
        reader = Store::open_reader(directory, &options)?;
        (&reader, None)
    } else {
        store = Store::open(directory, &options)?;
        (&store, Some(&store))
    };
    let mut calls = Calls {
        readable,
        writable,
        bodies: text.lines().collect(),
        keys: keys.iter().map(String::as_str).collect(),
        has_fields: fields == "fields",
        consumer: None,
    };
    for line in std::io::stdin().lines() {
        let line = line?;
        let (call, count) = line.split_once(' ').ok_or("expected CALL COUNT")?;
        let began = Instant::now();
        let bytes = calls.make(call, count.parse()?)?;
        writeln!(std::io::stdout(), "{} {bytes}", began.elapsed().as_nanos())?;
    }
    Ok(())
}
