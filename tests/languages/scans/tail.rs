//! Runs the tails of `test_tails.py`. The arguments are a word, and the options.
#![allow(clippy::print_stdout, reason = "the test reads the output")]

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use cairnlog::bindings::{Source, StoreHandle};
use cairnlog::{
    Filter, Message, PhysicalOffset, QueueOffset, ReadableStore, Result, Scan, ScanOptions, Store,
    StoreOptions, StoreReader, Tail,
};

struct Row {
    store: Arc<StoreHandle>,
    leader: Option<Store>,
    beside: Option<StoreReader>,
    tail: Option<Tail>,
    scan: Option<Scan>,
    later: Option<JoinHandle<Result<()>>>,
}

fn options(is_shared: bool) -> Result<StoreOptions> {
    let mut options = StoreOptions::default().with(|it| it.shared = is_shared);
    for option in std::env::args().skip(2) {
        let (name, value) = option.split_once('=').unwrap_or_default();
        options.set(name, value)?;
    }
    Ok(options)
}

fn append(store: &StoreHandle, topic: &str, bytes: usize) -> Result<()> {
    store.writer()?.append(&Message::new(topic, &vec![0; bytes])).map(drop)
}

fn later(store: &StoreHandle, what: &str) -> Result<()> {
    thread::sleep(Duration::from_millis(50));
    match what {
        "append" => append(store, "t", 1),
        "close" => store.close(),
        _ => Store::open(store.path(), &options(false)?)?.close(),
    }
}

impl Row {
    fn open(verb: &str, path: &str) -> Result<Self> {
        let options = options(verb == "client")?;
        let leader = options.shared.then(|| Store::open(path, &options)).transpose()?;
        let store = Arc::new(match verb {
            "reader" => StoreHandle::Reader(Store::open_reader(path, &options)?),
            _ => StoreHandle::Store(Store::open(path, &options)?),
        });
        let beside = (verb == "beside").then(|| Store::open_reader(path, &options)).transpose()?;
        Ok(Self { store, leader, beside, tail: None, scan: None, later: None })
    }

    fn begin(&mut self, kind: &str, start: &str, bookmark: &str) -> Result<()> {
        (self.tail, self.scan) = (None, None);
        let store: &ReadableStore = self.beside.as_deref().unwrap_or(&self.store);
        let from = start.parse().unwrap_or(0);
        let all = Filter::all();
        match (kind, (start == "mark").then(|| bookmark.parse()).transpose()?) {
            ("queue", _) => self.tail = Some(store.tail("t", 0, QueueOffset::new(from), all)?),
            ("topic", Some(bookmark)) => self.scan = Some(store.follow_from("t", bookmark, all)?),
            ("topic", None) => {
                self.scan = Some(store.follow("t", PhysicalOffset::new(from), all)?)
            }
            (_, bookmark) => {
                let mut options =
                    ScanOptions::new().topic(if start == "other" { start } else { "t" });
                options.name = (kind == "named").then_some("uplink");
                options.bookmark = bookmark;
                options.initial_offset = (start == "end").then(|| store.max_offset());
                self.scan = Some(store.scan_with(&options)?);
            }
        }
        Ok(())
    }

    fn next(&mut self, max: usize, timeout: Duration) -> Result<String> {
        let found = match (&mut self.tail, &mut self.scan) {
            (Some(tail), _) => tail.next_many(max, timeout)?,
            (_, Some(scan)) => scan.next_many(max, timeout)?,
            _ => Vec::new(),
        };
        let offsets = found.iter().map(|message| message.queue_offset().to_string());
        Ok(std::iter::once("got".to_owned()).chain(offsets).collect::<Vec<_>>().join(" "))
    }

    fn take(&mut self, [verb, first, second]: [&str; 3], bookmark: &mut String) -> Result<String> {
        let store = Arc::clone(&self.store);
        match verb {
            "queue" | "topic" | "scan" | "named" => self.begin(verb, first, bookmark)?,
            "mark" => {
                let of_queue =
                    self.tail.iter().map(|it| it.bookmark_before(PhysicalOffset::new(0)));
                for given in self.scan.iter().map(Scan::bookmark).chain(of_queue) {
                    *bookmark = given?.to_string();
                }
            }
            "names" => {
                let names = store.followers()?.into_iter().map(|it| {
                    let lags = if it.lag_bytes > 0 { " lags" } else { "" };
                    format!("{} {}{lags}", it.name, it.selection.unwrap_or_default())
                });
                return Ok(names.collect());
            }
            "next" => {
                let timeout = Duration::from_millis(second.parse().unwrap_or(0));
                return self.next(first.parse().unwrap_or(0), timeout);
            }
            "commit" => self.scan.iter().try_for_each(Scan::commit)?,
            "append" => append(&store, first, second.parse().unwrap_or(0))?,
            "flush" => store.writer()?.flush()?,
            "durable" => {
                let is_durable = store.writer()?.durable_offset() == store.max_offset();
                return Ok(if is_durable { "yes" } else { "no" }.to_owned());
            }
            "remove" => drop(store.writer()?.remove_before(store.max_offset())?),
            "close" => store.close()?,
            "later" => {
                let what = first.to_owned();
                self.later = Some(thread::spawn(move || later(&store, &what)));
            }
            "end" => {
                self.later.take().and_then(|later| later.join().ok()).transpose()?;
                store.close()?;
                self.leader.iter().try_for_each(Store::close)?;
            }
            _ => {}
        }
        Ok("ok".to_owned())
    }
}

fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let mut row = None;
    let mut bookmark = String::new();
    for line in std::io::stdin().lines() {
        let line = line?;
        let words: [&str; 3] =
            line.split(' ').collect::<Vec<_>>().try_into().map_err(|_| "not a step")?;
        if let [verb @ ("open" | "client" | "reader" | "beside"), path, _] = words {
            row = Some(Row::open(verb, path)?);
        }
        match row.as_mut().ok_or("no store is open")?.take(words, &mut bookmark) {
            Ok(answer) => println!("{answer}"),
            Err(error) => println!("error {}", error.status().name()),
        }
    }
    Ok(())
}
