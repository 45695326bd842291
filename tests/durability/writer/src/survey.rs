//! Opens damaged stores and reports which records they still have.
//!
//! Each line of the standard input is a JSON object for one store:
//!
//! * `root`: its directory, which this program changes;
//! * `probes`: the offset and size of each record that it had before the damage;
//! * `segment`: the size of a log file.
//!
//! Each line of the standard output is the result of one store. The order may differ. It has `root`
//! and
//!
//! * `panicked` or `failed`, if the check itself could not finish;
//! * `opened`, the result of [`Case::kept`], if the store opened;
//! * otherwise `refused`, the status, and `said`, its text. `changed` lists the files that the
//!   refused opening changed. `read` has the records that read-only readers find, one entry per
//!   probe. `cut` is the result of [`Case::kept`] after opening with permission to cut the log, or
//!   `cut_refused` is the status.
//!
//! If reading a queue offset failed, `rebuilt` has the queues after they were removed and built
//! again. It is null if the log is too damaged for that, because building the queues reads the
//! whole log.
//!
//! The output has the CRC-32 of a record's bytes for each record, or null if there is none. A queue
//! offset whose reading fails has -1.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use cairnlog::{
    DamagePolicy, LogEntry, LogReader, Message, PhysicalOffset, ReadRequest, Status, Store,
    StoreOptions,
};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::Outcome;
use crate::scenarios::small_files;

/// Damage can make a queue look very long, so only this many of its messages are read.
const MAX_INDEXES: u64 = 20_000;
/// The topic of the message that is appended to each store after the check.
const AFTERWARDS: &str = "afterwards";
/// The number of stores that are checked in parallel. They spend most of the time waiting for
/// syncs.
const THREADS: usize = 4;

/// Checks the stores that the standard input names.
pub(crate) fn survey() -> Outcome<()> {
    // A panic is reported in the line of its store.
    std::panic::set_hook(Box::new(|_| {}));
    let lines = Mutex::new(BufReader::new(std::io::stdin()).lines());
    let outcomes: Vec<Result<(), String>> = std::thread::scope(|scope| {
        let work = || -> Result<(), String> {
            loop {
                let Some(line) = lines.lock().next() else {
                    return Ok(());
                };
                let told = survey_store(&line.map_err(|error| error.to_string())?);
                let told = told.map_err(|error| error.to_string())?;
                writeln!(std::io::stdout().lock(), "{told}").map_err(|error| error.to_string())?;
            }
        };
        let threads: Vec<_> = (1..THREADS).map(|_| scope.spawn(work)).collect();
        let mut outcomes = vec![work()];
        let failed = |_| Err("a thread panicked".to_owned());
        outcomes.extend(threads.into_iter().map(|thread| thread.join().unwrap_or_else(failed)));
        outcomes
    });
    outcomes.into_iter().collect::<Result<(), String>>().map_err(Into::into)
}

fn survey_store(line: &str) -> Outcome<Value> {
    let asked: Value = serde_json::from_str(line)?;
    let case = Case {
        root: PathBuf::from(asked["root"].as_str().ok_or("no root")?),
        probes: serde_json::from_value(asked["probes"].clone())?,
        segment_bytes: asked["segment"].as_u64().ok_or("no segment")?,
    };
    let told = catch_unwind(AssertUnwindSafe(|| case.open_and_report()));
    let mut told = match told {
        Ok(Ok(told)) => told,
        Ok(Err(error)) => json!({"failed": error.to_string()}),
        Err(cause) => {
            let text = cause.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| cause.downcast_ref::<&str>().copied());
            json!({"panicked": text.unwrap_or("with something else than text")})
        }
    };
    told["root"] = json!(case.root);
    Ok(told)
}

/// One damaged store.
struct Case {
    root: PathBuf,
    /// The offset and size of each original record.
    probes: Vec<(u64, u64)>,
    segment_bytes: u64,
}

impl Case {
    fn open_and_report(&self) -> Outcome<Value> {
        let mut options = small_files();
        // Only this program may append to the store.
        options.schedule_enable = false;
        options.create_if_missing = false;
        let before = contents(&self.root)?;
        let error = match Store::open(&self.root, &options) {
            Ok(store) => return Ok(json!({"opened": self.kept(store, &options)?})),
            Err(error) => error,
        };
        let mut told = json!({
            "refused": error.status().name(),
            "said": error.to_string(),
            "changed": differing(&before, &contents(&self.root)?),
            "read": self.read()?,
        });
        options.damage_policy = DamagePolicy::Truncate;
        match Store::open(&self.root, &options) {
            Ok(store) => told["cut"] = self.kept(store, &options)?,
            Err(error) => told["cut_refused"] = json!(error.status().name()),
        }
        Ok(told)
    }

    /// Reports the content of an open store and the bytes it set aside. Then checks that the store
    /// still works: appends a message and opens the store again.
    fn kept(&self, store: Store, options: &StoreOptions) -> Outcome<Value> {
        let report = store.recovery_report().clone();
        let mut complaints = Vec::new();
        let kept: Vec<Option<u32>> =
            self.probes.iter().map(|&(offset, size)| at(&store, offset, size)).collect();
        let (scanned, stopped) = scan(&store);
        let queues = queues(&store, &mut complaints)?;
        let end = store.max_offset();
        let placed = store.append(&Message::new(AFTERWARDS, b"goes on").queue_id(0))?;
        store.close()?;
        let again = Store::open(&self.root, options)?;
        let appended = again.read_at(placed.physical_offset).map(|message| message.body().to_vec());
        if appended.as_deref().unwrap_or_default() != b"goes on" {
            complaints.push("what was appended is not there after opening again".to_owned());
        }
        if again.max_offset() != placed.end_offset() {
            let expected = placed.end_offset();
            let found = again.max_offset();
            complaints.push(format!("opened again it ends at {found}, not at {expected}"));
        }
        again.close()?;
        let rebuilt =
            if queues.iter().any(has_error) { self.rebuilt(options)? } else { Some(Vec::new()) };
        Ok(json!({
            "min": report.min_offset.get(),
            "end": end.get(),
            "damage": report.damage,
            "kept": kept,
            "scanned": scanned,
            "stopped": stopped,
            "queues": queues,
            "rebuilt": rebuilt,
            "lost_and_found": self.set_aside()?,
            "complaints": complaints,
        }))
    }

    /// Removes the queues, opens the store again, and returns the queues. Returns `None` if the log
    /// is too damaged to build them.
    fn rebuilt(&self, options: &StoreOptions) -> Outcome<Option<Vec<Value>>> {
        fs::remove_dir_all(self.root.join("consumequeue"))?;
        let store = match Store::open(&self.root, options) {
            Err(error) if error.status() == Status::Corruption => return Ok(None),
            opened => opened?,
        };
        let queues = queues(&store, &mut Vec::new())?;
        store.close()?;
        Ok(Some(queues))
    }

    /// For each probe, the CRC-32 of its bytes in `lost+found`.
    fn set_aside(&self) -> Outcome<Vec<Option<u32>>> {
        let mut found = vec![None; self.probes.len()];
        let Ok(entries) = fs::read_dir(self.root.join("lost+found")) else {
            return Ok(found);
        };
        for entry in entries {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let start = name.strip_prefix("commitlog-").and_then(|rest| rest.split('.').next());
            let start: u64 = start.ok_or("a strange name in lost+found")?.parse()?;
            let bytes = fs::read(&path)?;
            for (slot, &(offset, size)) in found.iter_mut().zip(&self.probes) {
                let from = offset.checked_sub(start).and_then(|from| usize::try_from(from).ok());
                let Some(part) = from.and_then(|from| bytes.get(from..)) else {
                    continue;
                };
                // The copy ends at the last byte that is not zero, but the record may end in zeros.
                let mut record = part.to_vec();
                record.resize(size as usize, 0);
                *slot = Some(crc32fast::hash(&record));
            }
        }
        Ok(found)
    }

    /// For each probe, the CRC-32 of the record that a read-only reader finds. Ignores files that
    /// cannot belong to the log. Reads a log with gaps in parts.
    fn read(&self) -> Outcome<Vec<Option<u32>>> {
        let mut seen = BTreeMap::new();
        for part in self.parts()? {
            let directory = self.root.join("part");
            fs::create_dir(&directory)?;
            for path in part {
                fs::hard_link(&path, directory.join(path.file_name().unwrap_or_default()))?;
            }
            let mut options = small_files();
            options.commit_log_paths = vec![directory.clone()];
            let reader = LogReader::open_with(&self.root, &options)?;
            // The reader returns an error for damage, and continues after it.
            for entry in reader.entries(reader.min_offset()).flatten() {
                if let LogEntry::Message(message) = entry {
                    let bytes = message.bytes();
                    let place = (message.physical_offset().get(), bytes.len() as u64);
                    seen.insert(place, crc32fast::hash(bytes));
                }
            }
            fs::remove_dir_all(&directory)?;
        }
        Ok(self.probes.iter().map(|probe| seen.get(probe).copied()).collect())
    }

    /// The log files with a valid name and size, in groups without gaps.
    fn parts(&self) -> Outcome<Vec<Vec<PathBuf>>> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(self.root.join("commitlog")).into_iter().flatten() {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let metadata = entry.metadata()?;
            let start = name.parse::<u64>().ok().filter(|_| name.len() == 20);
            if let Some(start) = start
                && metadata.is_file()
                && metadata.len() == self.segment_bytes
                && start % self.segment_bytes == 0
            {
                files.insert(start, entry.path());
            }
        }
        let mut parts: Vec<Vec<PathBuf>> = Vec::new();
        let mut next = None;
        for (start, path) in files {
            match parts.last_mut().filter(|_| next == Some(start)) {
                Some(part) => part.push(path),
                None => parts.push(vec![path]),
            }
            next = start.checked_add(self.segment_bytes);
        }
        Ok(parts)
    }
}

/// The CRC-32 of the record at `offset`, if there is one with this size.
fn at(store: &Store, offset: u64, size: u64) -> Option<u32> {
    let message = store.read_record_at(PhysicalOffset::new(offset)).ok()?;
    let bytes = message.bytes();
    (bytes.len() as u64 == size).then(|| crc32fast::hash(bytes))
}

/// The offset and CRC-32 of each record in the log, and the error if the scan ended early.
fn scan(store: &Store) -> (Vec<(u64, u32)>, Option<String>) {
    let mut records = Vec::new();
    let messages = match store.scan_records(store.min_offset()) {
        Ok(messages) => messages,
        Err(error) => return (records, Some(error.to_string())),
    };
    for message in messages {
        match message {
            Ok(message) => {
                let offset = message.physical_offset().get();
                records.push((offset, crc32fast::hash(message.bytes())));
            }
            Err(error) => return (records, Some(error.to_string())),
        }
    }
    (records, None)
}

/// The records of each queue, as CRC-32.
fn queues(store: &Store, complaints: &mut Vec<String>) -> Outcome<Vec<Value>> {
    let mut told = Vec::new();
    for topic in store.topics()? {
        for queue in store.queues_of(&topic)? {
            let Some(range) = store.queue_range(&topic, queue)? else {
                continue;
            };
            let min = range.start.get();
            let max = range.end.get();
            if max - min > MAX_INDEXES {
                complaints.push(format!("{topic}/{queue} goes from {min} to {max}"));
            }
            let indexes = min..max.min(min + MAX_INDEXES);
            let found: Vec<_> =
                indexes.map(|index| index_of(store, &topic, queue, index)).collect();
            told.push(
                json!({"topic": topic, "queue": queue, "min": min, "max": max, "found": found}),
            );
        }
    }
    Ok(told)
}

/// Whether reading any queue offset failed.
fn has_error(queue: &Value) -> bool {
    queue["found"].as_array().is_some_and(|found| found.contains(&json!(-1)))
}

/// The CRC-32 of the record at a queue offset. -1 if reading fails; `None` if there is no record. A
/// read returns the next record if this offset has none, so its queue offset must be compared.
fn index_of(store: &Store, topic: &str, queue: i32, index: u64) -> Option<i64> {
    let request = ReadRequest::new(topic, queue, i64::try_from(index).ok()?).max_messages(1);
    match store.read(&request) {
        Ok(batch) => {
            let found = batch.messages().first();
            let found = found.filter(|message| message.queue_offset().get() == index);
            found.map(|message| crc32fast::hash(message.bytes()).into())
        }
        Err(_) => Some(-1),
    }
}

/// The path, length and CRC-32 of every file, except the lock file. A refused opening must not
/// change them.
fn contents(root: &Path) -> Outcome<BTreeMap<PathBuf, (usize, u32)>> {
    let mut all = BTreeMap::new();
    let mut directories = vec![root.to_path_buf()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory)? {
            let entry = entry?;
            let path = entry.path();
            if entry.file_type()?.is_dir() {
                directories.push(path);
            } else if path != root.join("lock") {
                let bytes = fs::read(&path)?;
                all.insert(path, (bytes.len(), crc32fast::hash(&bytes)));
            }
        }
    }
    Ok(all)
}

fn differing<V: PartialEq>(
    before: &BTreeMap<PathBuf, V>,
    after: &BTreeMap<PathBuf, V>,
) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        before.iter().filter(|(path, value)| after.get(*path) != Some(value)).map(clone).collect();
    paths.extend(after.iter().filter(|(path, _)| !before.contains_key(*path)).map(clone));
    paths
}

fn clone<V>((path, _): (&PathBuf, V)) -> PathBuf {
    path.clone()
}
