//! Measures for `bench/replication.py` what copies on another machine cost. Here, master and slave
//! are two processes.
#![deny(unsafe_code)]

use std::error::Error;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cairnlog::{FlushMode, Message, Role, Store, StoreOptions};
use clap::{Parser, ValueEnum};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const BODY: [u8; 1024] = [b'x'; 1024];
const QUEUES: i32 = 4;
const ADDRESS: &str = "127.0.0.1:10912";
/// Large enough to take a second or more.
const BACKLOG_BYTES: u64 = 2 << 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Case {
    /// Threads that wait until a message is durable on two machines; messages a second.
    Waiting,
    /// One thread that does not wait, without a slave; messages a second.
    Alone,
    /// The same with a slave.
    Attached,
    /// A new slave that gets a long log; bytes a second.
    Backlog,
    /// The same bytes through a socket to a file; bytes a second.
    Socket,
    /// The other process of a pair.
    Slave,
}

/// Prints one figure.
#[derive(Debug, Parser)]
struct Arguments {
    case: Case,
    /// A directory that does not exist. It stays.
    directory: PathBuf,
    #[arg(long, default_value_t = 64)]
    threads: i32,
    #[arg(long, default_value_t = 3000)]
    milliseconds: u64,
}

fn main() -> Result<()> {
    let Arguments { case, directory, threads, milliseconds } = Arguments::parse();
    let limit = Duration::from_millis(milliseconds);
    let figure = match case {
        Case::Slave => return follow(&directory),
        Case::Waiting => {
            let store = open(&directory, FlushMode::Sync, Role::SyncMaster)?;
            let _slave = Slave::start(&directory, &store)?;
            append(&store, threads, limit)?
        }
        Case::Alone => append(&open(&directory, FlushMode::Async, Role::AsyncMaster)?, 1, limit)?,
        Case::Attached => {
            let store = open(&directory, FlushMode::Async, Role::AsyncMaster)?;
            let _slave = Slave::start(&directory, &store)?;
            append(&store, 1, limit)?
        }
        Case::Backlog => {
            let store = fill(&directory)?;
            let begin = Instant::now();
            let _slave = Slave::start(&directory, &store)?;
            store.max_offset().get() as f64 / begin.elapsed().as_secs_f64()
        }
        Case::Socket => {
            fill(&directory)?.close()?;
            send_files(&directory)?
        }
    };
    writeln!(io::stdout(), "{figure}")?;
    Ok(())
}

fn open(directory: &Path, mode: FlushMode, role: Role) -> Result<Store> {
    let mut options = StoreOptions::default();
    options.flush_mode = mode;
    options.role = role;
    Ok(Store::open(directory.join("master"), &options)?)
}

fn fill(directory: &Path) -> Result<Store> {
    let store = open(directory, FlushMode::Async, Role::AsyncMaster)?;
    let messages = vec![Message::new("orders", &BODY); 1000];
    while store.max_offset().get() < BACKLOG_BYTES {
        store.append_many(&messages, &mut Vec::new())?;
    }
    store.flush()?;
    Ok(store)
}

/// Appends in several threads, and returns how many messages a second.
fn append(store: &Store, threads: i32, limit: Duration) -> Result<f64> {
    let begin = Instant::now();
    let work = |thread: i32| -> Result<u64> {
        let queue = store.queue("orders", thread % QUEUES)?;
        let mut count = 0;
        while begin.elapsed() < limit {
            // Looking at the clock costs as much as an append.
            for _ in 0..16 {
                queue.append(&Message::new("orders", &BODY))?;
            }
            count += 16;
        }
        Ok(count)
    };
    let counts = std::thread::scope(|scope| -> Result<u64> {
        let workers: Vec<_> =
            (0..threads).map(|thread| scope.spawn(move || work(thread))).collect();
        workers.into_iter().map(|worker| worker.join().map_err(|_| "a thread panicked")?).sum()
    })?;
    Ok(counts as f64 / begin.elapsed().as_secs_f64())
}

/// A slave in a process of its own, which ends with this value.
struct Slave(Child);

impl Slave {
    /// Starts it, and waits until it has the whole log.
    fn start(directory: &Path, store: &Store) -> Result<Self> {
        let child = Command::new(std::env::current_exe()?)
            .arg("slave")
            .arg(directory.join("slave"))
            .stdin(Stdio::piped())
            .spawn()?;
        let slave = Self(child);
        let end = store.max_offset();
        while !store.replication_status().peers.iter().any(|peer| peer.end >= end) {
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(slave)
    }
}

impl Drop for Slave {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        // If it failed, it has said why.
        let _ = self.0.wait();
    }
}

fn follow(directory: &Path) -> Result<()> {
    let mut options = StoreOptions::default();
    options.flush_mode = FlushMode::Sync;
    options.role = Role::Slave;
    options.ha_master_address = ADDRESS.to_owned();
    let store = Store::open(directory, &options)?;
    io::stdin().read_to_end(&mut Vec::new())?;
    Ok(store.close()?)
}

/// Sends the log files to another thread, which writes them to a file and syncs it.
fn send_files(directory: &Path) -> Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut sender = TcpStream::connect(listener.local_addr()?)?;
    let (mut receiver, _) = listener.accept()?;
    let mut copy = File::create(directory.join("copy"))?;
    let begin = Instant::now();
    let copied = std::thread::scope(|scope| -> Result<u64> {
        let receiving = scope.spawn(move || -> io::Result<u64> {
            let mut buffer = vec![0; 1 << 20];
            let mut copied = 0;
            loop {
                let count = receiver.read(&mut buffer)?;
                if count == 0 {
                    copy.sync_data()?;
                    return Ok(copied);
                }
                copy.write_all(buffer.get(..count).unwrap_or_default())?;
                copied += count as u64;
            }
        });
        let mut left = BACKLOG_BYTES;
        let mut files: Vec<_> = std::fs::read_dir(directory.join("master/commitlog"))?
            .map(|entry| Ok(entry?.path()))
            .collect::<io::Result<_>>()?;
        files.sort();
        for file in files {
            left -= io::copy(&mut File::open(file)?.take(left), &mut sender)?;
        }
        drop(sender);
        Ok(receiving.join().map_err(|_| "a thread panicked")??)
    })?;
    Ok(copied as f64 / begin.elapsed().as_secs_f64())
}
