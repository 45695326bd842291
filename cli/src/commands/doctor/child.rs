//! `doctor --child`: carries out the requests of a check, from standard input.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use cairnlog::{
    Consumer, ConsumerOptions, FlushMode, Message, StartFrom, Status, Store, StoreOptions,
};
use serde_json::{Value, json};

use super::protocol::{Access, Answer, Kind, Opened, Progress, Request, Usage};
use super::scratch::PREFIX;
use crate::failure::{Failure, Outcome};
use crate::sys::machine::{self, MappedFile};
use crate::threads;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const TOPIC: &str = "doctor";
const GROUP: &str = "doctor";
const BODY_BYTES: usize = 1024;
const SMALL_LOG_FILE_BYTES: u64 = 256 << 10;
/// [`Request::Work`] stops at this many messages, so that it cannot fill the disk.
const MAX_WORK_MESSAGES: u64 = 20_000;
const MAPPED_FILE_BYTES: usize = 256 << 10;
/// The distance between the bytes that are compared. At most the size of the smallest page.
const PAGE_BYTES: usize = 4096;
/// Large, because some file systems fill small holes.
const SPARSE_FILE_BYTES: u64 = 64 << 20;

/// Answers requests until the input ends.
pub(super) fn run(directory: &Path) -> Outcome {
    if !directory.iter().any(|name| name.to_string_lossy().starts_with(PREFIX)) {
        return Err(Failure::Usage("wrong usage: only the command itself uses --child".to_owned()));
    }
    let (sender, requests) = mpsc::channel();
    // If the parent is killed, this thread ends the process, even while a request hangs.
    threads::start(move || {
        io::stdin().lines().map_while(io::Result::ok).for_each(|line| drop(sender.send(line)));
        std::process::exit(0);
    })?;
    let mut state =
        State { directory: directory.to_owned(), consumer: None, store: None, mapped: None };
    for line in requests {
        let answer = state.answer(&line).map_err(|error| error.to_string());
        send(&answer).map_err(|error| Failure::write("cannot answer", &error))?;
    }
    Ok(())
}

/// Writes an answer with one call, so that a kill cannot cut a short one in two.
fn send(answer: &Answer) -> io::Result<()> {
    io::stdout().write_all(format!("{}\n", json!(answer)).as_bytes())
}

struct State {
    directory: PathBuf,
    consumer: Option<Consumer>,
    store: Option<Store>,
    mapped: Option<MappedFile>,
}

impl State {
    fn answer(&mut self, line: &str) -> Result<Value> {
        fs::create_dir_all(&self.directory)?;
        Ok(match serde_json::from_str(line)? {
            Request::Open(kind) => json!(self.open(kind)?),
            Request::IsLocked => json!(self.is_locked()?),
            Request::IsLockFileLocked => json!(machine::is_first_byte_locked(&self.lock_path())?),
            Request::ReadLockFile => json!(fs::read(self.lock_path())?.len()),
            Request::Append(numbers) => {
                json!(numbers.map(|number| self.append(number)).collect::<Result<Vec<_>>>()?)
            }
            Request::ConsumeUntil(last) => json!(self.consume_until(last)?),
            Request::Scan => json!(self.scan()?),
            Request::Work => json!(self.work()?),
            Request::Close => json!(self.close()?),
            Request::Usage => json!(usage(&self.directory)?),
            Request::Map => json!(self.map()?),
            Request::Write(access, value) => json!(self.write(access, value)?),
            Request::Read(access) => json!(self.read(access)?),
            Request::CreateSparseFile => json!(self.create_sparse_file()?),
            Request::SyncDirectory => json!(machine::sync_directory(&self.directory)?),
            Request::IgnoresCase => {
                File::create(self.directory.join("Orders"))?;
                json!(self.directory.join("orders").try_exists()?)
            }
        })
    }

    fn store_path(&self) -> PathBuf {
        self.directory.join("store")
    }

    fn lock_path(&self) -> PathBuf {
        self.store_path().join("lock")
    }

    fn store(&self) -> Result<&Store> {
        Ok(self.store.as_ref().ok_or("the store is not open")?)
    }

    fn open(&mut self, kind: Kind) -> Result<Opened> {
        let started = Instant::now();
        let store = Store::open(self.store_path(), &options(kind))?;
        let store = self.store.insert(store);
        Ok(Opened {
            time_ns: elapsed_ns(started),
            is_leader: store.is_written_here(),
            was_clean_shutdown: store.recovery_report().clean_stop,
        })
    }

    fn is_locked(&self) -> Result<bool> {
        match Store::open(self.store_path(), &options(Kind::Small)) {
            Ok(store) => Ok(store.close().map(|()| false)?),
            Err(error) if error.status() == Status::StoreLocked => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    fn close(&mut self) -> Result<()> {
        self.consumer = None;
        self.store()?.close()?;
        self.store = None;
        Ok(())
    }

    /// Returns the time of the append, in nanoseconds.
    fn append(&self, number: u64) -> Result<u64> {
        let body = body(number);
        let started = Instant::now();
        self.store()?.append(&Message::new(TOPIC, &body))?;
        Ok(elapsed_ns(started))
    }

    /// Waits for the next message, acknowledges it, and returns its number.
    fn consume(&mut self) -> Result<u64> {
        if self.consumer.is_none() {
            let mut options = ConsumerOptions::of_topic(TOPIC);
            options.start_from = StartFrom::First;
            self.consumer = Some(self.store()?.consumer(GROUP, options)?);
        }
        let consumer = self.consumer.as_ref().ok_or("there is no consumer")?;
        loop {
            if let Some(delivery) = consumer.poll(1, Duration::from_secs(1))?.first() {
                let number = number_of(delivery.message().body())?;
                if !consumer.acknowledge(delivery) {
                    return Err(format!("cannot acknowledge message {number}").into());
                }
                return Ok(number);
            }
        }
    }

    fn consume_until(&mut self, last: u64) -> Result<Vec<u64>> {
        let mut numbers = Vec::new();
        while numbers.last() != Some(&last) {
            numbers.push(self.consume()?);
        }
        Ok(numbers)
    }

    fn scan(&self) -> Result<Vec<u64>> {
        let store = self.store()?;
        let mut numbers = Vec::new();
        for message in store.scan(store.min_offset())? {
            let message = message?;
            if message.topic() == TOPIC {
                numbers.push(number_of(message.body())?);
            }
        }
        Ok(numbers)
    }

    /// Acknowledges one message for every two appends, so that a kill also leaves a backlog.
    fn work(&mut self) -> Result<Progress> {
        let mut progress = Progress::default();
        while progress.appended < MAX_WORK_MESSAGES {
            if progress.appended < 2 * (progress.acknowledged + 1) {
                self.append(progress.appended)?;
                progress.appended += 1;
            } else {
                self.consume()?;
                progress.acknowledged += 1;
            }
            send(&Ok(json!(progress)))?;
        }
        Ok(progress)
    }

    fn map(&mut self) -> Result<()> {
        self.mapped = Some(MappedFile::open(&self.directory.join("mapped"), MAPPED_FILE_BYTES)?);
        Ok(())
    }

    fn mapped(&self) -> Result<&MappedFile> {
        Ok(self.mapped.as_ref().ok_or("the file is not mapped")?)
    }

    fn write(&self, access: Access, value: u8) -> Result<()> {
        let file = self.mapped()?;
        Ok((0..MAPPED_FILE_BYTES).step_by(PAGE_BYTES).try_for_each(|at| match access {
            Access::Call => file.pwrite(at, value),
            Access::Mapping => file.store(at, value),
        })?)
    }

    fn read(&self, access: Access) -> Result<Vec<u8>> {
        let file = self.mapped()?;
        let bytes = (0..MAPPED_FILE_BYTES).step_by(PAGE_BYTES).map(|at| match access {
            Access::Call => file.pread(at),
            Access::Mapping => file.load(at),
        });
        Ok(bytes.collect::<io::Result<_>>()?)
    }

    fn create_sparse_file(&self) -> Result<Usage> {
        let path = self.directory.join("sparse");
        let mut file = File::create(&path)?;
        file.set_len(SPARSE_FILE_BYTES)?;
        file.write_all(&body(0))?;
        // Some file systems allocate space only when they write the file out.
        file.sync_all()?;
        let usage = usage(&path)?;
        fs::remove_file(&path)?;
        Ok(usage)
    }
}

fn options(kind: Kind) -> StoreOptions {
    let mut options = StoreOptions::default();
    if kind != Kind::Default {
        options.segment_size_bytes = SMALL_LOG_FILE_BYTES;
        options.consume_queue_file_size_bytes = 200_000;
        options.max_hash_slot_num = 1000;
        options.max_index_num = 40_000;
    }
    if matches!(kind, Kind::Sync | Kind::Shared) {
        options.flush_mode = FlushMode::Sync;
    }
    options.shared = kind == Kind::Shared;
    options
}

/// The body of a message: its number, repeated.
fn body(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(BODY_BYTES / size_of::<u64>())
}

fn number_of(found: &[u8]) -> Result<u64> {
    let number = found.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
    Ok(number.filter(|number| body(*number) == found).ok_or("a message has a wrong body")?)
}

fn elapsed_ns(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// The usage of a file, or of all files below a directory. A file that is gone counts as empty,
/// because an open store renames its temporary files.
fn usage(path: &Path) -> io::Result<Usage> {
    let found = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Usage::default()),
        other => other?,
    };
    if !found.is_dir() {
        let allocated_bytes = machine::allocated_bytes(&found);
        return Ok(Usage { length_bytes: found.len(), allocated_bytes });
    }
    let mut sum = Usage::default();
    for entry in fs::read_dir(path)? {
        let part = usage(&entry?.path())?;
        sum.length_bytes += part.length_bytes;
        sum.allocated_bytes += part.allocated_bytes;
    }
    Ok(sum)
}
