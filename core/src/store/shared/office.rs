//! Finds the process that writes to a shared store, or makes this one the writer.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::calls::Calls;
use super::serving::{Gathering, HOME, Serving};
use crate::delivery::read::LeaderLog;
use crate::files::clock::Clock;
use crate::log::flush::store_closed;
use crate::opening::Environment;
use crate::options::StoreOptions;
use crate::readable::{ReadableStore, StoreReader};
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::paths;
use crate::sharing::{Frame, Line, Link, Lost, Positions, Server, Session, Wire};
use crate::store::Store;
use crate::sys::{StoreSocket, has_socket, remove_socket};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// How long to wait while the store is locked and there is no socket. After that, the process that
/// has it does not share it.
const LEAST_TIMEOUT: Duration = Duration::from_millis(100);
/// The same while there is a socket. Its process is just opening or closing the store.
const SHARED_TIMEOUT: Duration = Duration::from_secs(60);
/// The first and the longest pause between two looks for the writer.
pub(in crate::store) const PAUSES: [Duration; 2] =
    [Duration::from_millis(1), Duration::from_millis(20)];
/// How often the writer notes its position. After a crash, the next writer reads only the log after
/// it. With a longer interval, writers that die young would leave more and more to read.
const NOTE_EVERY_MS: u64 = 100;
/// For how long a member goes by the end of the log in the last answer. If the writer goes, the
/// member looks for its messages from there on.
const END_IS_KNOWN_FOR: Duration = Duration::from_millis(100);

/// The store while this process writes to it. A retired one stays in memory, because callers may
/// still use it.
struct Leader {
    store: Arc<Store>,
    server: Server,
    is_retired: AtomicBool,
    /// The store when this process became the writer again.
    next: OnceLock<Box<Self>>,
}

/// Finds the writer of a shared store, or makes this process the writer.
pub(in crate::store) struct Election {
    own: Weak<Self>,
    pub(in crate::store) path: PathBuf,
    pub(in crate::store) options: StoreOptions,
    pub(in crate::store) session: Session,
    pub(in crate::store) clock: Arc<dyn Clock>,
    /// Empty if this process was never the writer.
    hosts: OnceLock<Box<Leader>>,
    /// How often this process has looked for a new writer.
    changes: AtomicU64,
    /// Held by the thread that looks for a writer.
    looking: Mutex<()>,
    /// Reads the files while another process writes them.
    reader: OnceLock<Arc<StoreReader>>,
    /// The end of the log in the last answer, and when it came.
    last_end: Mutex<Option<(u64, Instant)>>,
    highest_end: AtomicU64,
    /// How far everything was in the queues when that was last asked.
    dispatched: AtomicU64,
}

impl Leader {
    /// Closes the store. What other processes have in hand goes on with the next writer.
    fn retire(&self) -> Result<()> {
        if self.is_retired.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        let inner = self.store.own()?;
        inner.visitors.end_polls();
        let has_members = self.server.end_requests();
        if let Some(lock) = inner.ending.lock().lock.as_mut().filter(|_| !has_members) {
            // While the socket is there, others know that the store is shared, and wait.
            let path = inner.path.clone();
            lock.before_release(move || remove_socket(&path));
        }
        self.server.stop();
        inner.visitors.close();
        self.store.close_without_waiting()
    }
}

impl std::fmt::Debug for Election {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Election({})", self.path.display())
    }
}

impl Calls for Election {
    fn ask<T: for<'a> Wire<'a>>(
        &self,
        here: impl Fn(&Store) -> Result<T>,
        mut request: Frame,
    ) -> Result<T> {
        loop {
            if let Some(store) = self.here() {
                return here(store);
            }
            match self.session.ask(Line::Calls, &mut request) {
                Ok(answer) => return answer,
                Err(Lost) => self.look()?,
            }
        }
    }
}

impl LeaderLog for Election {
    fn known_end(&self) -> u64 {
        match self.here() {
            Some(store) => store.log.committed().get(),
            None => self.highest_end.load(Ordering::Relaxed),
        }
    }

    fn dispatch(&self) -> bool {
        let positions = self.dispatch_now().ok();
        let now = positions.map_or(0, |positions| positions.dispatched.get());
        self.dispatched.swap(now, Ordering::Relaxed) != now
    }
}

impl Election {
    pub(in crate::store) fn new(
        path: &Path,
        options: &StoreOptions,
        clock: Arc<dyn Clock>,
    ) -> Result<Arc<Self>> {
        let path = paths::absolute(path)?;
        Ok(Arc::new_cyclic(|own| Self {
            own: Weak::clone(own),
            session: Session::new(path.clone()),
            path,
            options: options.clone(),
            clock,
            hosts: OnceLock::new(),
            changes: AtomicU64::new(0),
            looking: Mutex::default(),
            reader: OnceLock::new(),
            last_end: Mutex::default(),
            highest_end: AtomicU64::new(0),
            dispatched: AtomicU64::new(0),
        }))
    }

    /// The open store, if this process is the writer.
    pub(in crate::store) fn here(&self) -> Option<&Arc<Store>> {
        if self.session.is_of_parent() {
            return None;
        }
        let host = self.hosts().last().filter(|host| !host.is_retired.load(Ordering::Acquire))?;
        if host.store.own().ok()?.writer.fence.cause().is_none() {
            return Some(&host.store);
        }
        // After a failed write, the next writer finds out what is on the disk.
        if let Err(error) = host.retire() {
            tracing::warn!(%error, "another process, or a new opening, goes on with the store");
        }
        None
    }

    /// The files as this process reads them. While it writes them, it knows them best.
    pub(in crate::store) fn readable<'a>(
        &'a self,
        reader: &'a Arc<StoreReader>,
    ) -> &'a ReadableStore {
        self.here().map_or(reader, |store| store)
    }

    fn hosts(&self) -> impl Iterator<Item = &Leader> {
        std::iter::successors(self.hosts.get(), |host| host.next.get()).map(|host| &**host)
    }

    /// Returns when there is a writer.
    pub(in crate::store) fn look(&self) -> Result<()> {
        self.session.check_open()?;
        let _looking = self.looking.lock();
        self.changes.fetch_add(1, Ordering::Relaxed);
        let asked_for = Duration::from_millis(self.options.lock_timeout_ms);
        let (begin, [mut pause, longest]) = (Instant::now(), PAUSES);
        while self.here().is_none() {
            self.session.check_open()?;
            if let Ok(answer) = self.session.connect() {
                self.note_end(answer?.end.get());
                return Ok(());
            }
            match self.open() {
                Ok(host) => {
                    let place = self.hosts().last().map_or(&self.hosts, |last| &last.next);
                    let _ = place.set(Box::new(host));
                    self.rest_reader();
                    return Ok(());
                }
                Err(error) if error.status() != Status::StoreLocked => return Err(error),
                Err(error) => {
                    let has_socket = has_socket(&self.path);
                    let patience = if has_socket { SHARED_TIMEOUT } else { LEAST_TIMEOUT };
                    // Only the first opening can be given up. Later ones belong to other calls.
                    let lock_wait = self.options.lock_wait.0.as_ref();
                    let lock_wait = lock_wait.filter(|_| self.reader.get().is_none());
                    let goes_on = lock_wait.is_none_or(|goes_on| goes_on());
                    if !goes_on || begin.elapsed() >= patience.max(asked_for) {
                        return Err(error);
                    }
                }
            }
            std::thread::sleep(pause);
            pause = longest.min(pause * 2);
        }
        Ok(())
    }

    pub(in crate::store) fn set_reader(&self, reader: &Arc<StoreReader>) {
        let _ = self.reader.set(Arc::clone(reader));
        if self.here().is_some() {
            self.rest_reader();
        }
    }

    /// Call this when this process has become the writer.
    fn rest_reader(&self) {
        if let Some(reader) = self.reader.get() {
            reader.follower.forget_files();
        }
    }

    /// Opens the store as its writer, and listens.
    fn open(&self) -> Result<Leader> {
        let mut options = self.options.clone();
        (options.shared, options.lock_timeout_ms) = (false, 0);
        options.flush_consume_queue_interval_ms =
            NOTE_EVERY_MS.min(options.flush_consume_queue_interval_ms);
        let mut socket = None;
        let listen = || {
            // Members can connect from now on. They wait until recovery is done.
            let listening = StoreSocket::listen(&self.path);
            socket = Some(listening.or_fail("cannot listen in", &self.path)?);
            Ok(|| remove_socket(&self.path))
        };
        let environment =
            Environment { clock: Arc::clone(&self.clock), ..Environment::of_this_machine() };
        let store = Store::open_when_locked(&self.path, &options, &environment, listen)?;
        // Also if the last writer has removed its socket: it may have gone before they connected.
        store.own()?.visitors.expect_others(&*self.clock);
        store.own()?.visitors.watch(self.session.id());
        let (store, socket) = (Arc::new(store), socket.ok_or_else(store_closed)?);
        let (shown, own) = (Arc::downgrade(&store), Weak::clone(&self.own));
        let begin = move || {
            let own = Weak::clone(&own);
            // This closes the store if it is fenced.
            let retire = move || {
                if let Some(office) = own.upgrade() {
                    let _ = office.here();
                }
            };
            Serving::new(Weak::clone(&shown), retire)
        };
        let server = Server::start(socket, Gathering(begin(), None), begin)?;
        Ok(Leader { store, server, is_retired: AtomicBool::new(false), next: OnceLock::new() })
    }

    /// A physical offset at or before the end of the log, from a moment ago.
    pub(in crate::store) fn end_before(&self) -> Result<u64> {
        let known = self.last_end.lock().filter(|(_, since)| since.elapsed() < END_IS_KNOWN_FOR);
        known.map_or_else(|| Ok(self.positions()?.end.get()), |(end, _)| Ok(end))
    }

    /// A connection by which the writer notices when this process goes. `None` if it is the writer.
    pub(in crate::store) fn stay_connected(&self) -> Result<Option<Link>> {
        loop {
            // Another thread may be opening the store, and listens already. What is told on a
            // connection to this process itself would be lost with it.
            let looking = self.looking.lock();
            if self.here().is_some() {
                return Ok(None);
            }
            if let Ok(link) = self.session.stay(HOME) {
                return link.map(Some);
            }
            drop(looking);
            self.look()?;
        }
    }

    /// Returns when the writer at the other end has gone.
    pub(in crate::store) fn wait_for_end(&self, link: &Link) {
        self.session.wait_for_end(link);
    }

    /// A number that is another one after the writer has changed.
    pub(in crate::store) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    pub(in crate::store) fn note_end(&self, end: u64) {
        *self.last_end.lock() = Some((end, Instant::now()));
        self.highest_end.fetch_max(end, Ordering::Relaxed);
    }

    pub(in crate::store) fn positions(&self) -> Result<Positions> {
        let positions = self.positions_now()?;
        self.note_end(positions.end.get());
        Ok(positions)
    }

    /// Syncs the log, and checks that it has these appends. If the sync of a writer fails, the next
    /// one goes on with what is on the disk, and that may lack them.
    pub(in crate::store) fn flush_with(&self, appended: &[AppendResult]) -> Result<Positions> {
        let positions = self.flush_now()?;
        if self.changes() > 1
            && let Some(lost) = appended.iter().find(|one| !self.has(one))
        {
            let what = "the disk has lost the message before it was durable";
            return Err(Error::new(Status::Io, what).with_appended(*lost));
        }
        Ok(positions)
    }

    fn has(&self, appended: &AppendResult) -> bool {
        let Some(reader) = self.reader.get() else { return true };
        let readable = self.readable(reader);
        // Retention removes only what was durable.
        appended.physical_offset < readable.min_offset()
            || readable.read_at(appended.physical_offset).is_ok_and(|message| {
                (message.queue_offset(), message.store_timestamp_ms())
                    == (appended.queue_offset, appended.store_timestamp_ms)
            })
    }

    pub(in crate::store) fn close(&self) -> Result<()> {
        self.session.close();
        let _looking = self.looking.lock();
        self.hosts().last().map_or(Ok(()), Leader::retire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::clock::SystemClock;
    use crate::tests::{PATIENCE, eventually};
    use crate::{ConsumerOptions, Message};

    fn shared() -> StoreOptions {
        StoreOptions { shared: true, ..StoreOptions::default() }
    }

    /// Acknowledgements on such a connection would be lost with the process.
    #[test]
    fn a_process_that_is_becoming_the_writer_does_not_stay_connected_to_itself() {
        let directory = tempfile::tempdir().unwrap();
        let office = Election::new(directory.path(), &shared(), Arc::new(SystemClock)).unwrap();
        let looking = office.looking.lock();
        let host = office.open().unwrap();
        let (started, is_started) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let home = scope.spawn(|| {
                started.send(std::fs::canonicalize("/proc/thread-self")).unwrap();
                office.stay_connected().unwrap()
            });
            // Without `/proc`, the test does not wait, and passes in either order.
            if let Ok(thread) = is_started.recv().unwrap() {
                eventually("the thread waits or has ended", || {
                    let status = std::fs::read_to_string(thread.join("status"));
                    status.map_or(true, |status| status.contains("(sleeping)"))
                });
            }
            assert!(office.hosts.set(Box::new(host)).is_ok());
            drop(looking);
            assert!(home.join().unwrap().is_none());
        });
        office.close().unwrap();
    }

    /// For the writer, this is the same as a process that is killed while it joins.
    #[test]
    fn a_consumer_whose_end_the_writer_would_not_notice_gets_no_queues() {
        let directory = tempfile::tempdir().unwrap();
        let [one, two] = [(); 2].map(|()| Store::open(directory.path(), &shared()).unwrap());
        for queue_id in 0..4 {
            one.queue("t", queue_id).unwrap().append(&Message::new("t", b"x")).unwrap();
        }
        assert!(one.wait_dispatched(one.max_offset(), PATIENCE).unwrap());
        let (office, wanted) = (two.office().unwrap(), ConsumerOptions::of_topic("t"));
        let names = ((office.session.id(), 1), (1, 1));
        office.join_for(names, "g", wanted.clone(), false, Vec::new(), Vec::new()).unwrap();
        drop(two);
        assert_eq!(one.consumer("g", wanted).unwrap().assigned().len(), 4);
    }

    #[test]
    fn a_sync_of_the_next_writer_does_not_vouch_for_what_the_log_has_lost() {
        let directory = tempfile::tempdir().unwrap();
        let [one, two] = [(); 2].map(|()| Store::open(directory.path(), &shared()).unwrap());
        let placed = two.append(&Message::new("orders", b"20 pears")).unwrap();
        one.close().unwrap();
        two.append(&Message::new("orders", b"30 pears")).unwrap();
        let office = two.office().unwrap();
        office.flush_with(&[placed]).unwrap();
        let lost = AppendResult { store_timestamp_ms: placed.store_timestamp_ms - 1, ..placed };
        let error = office.flush_with(&[placed, lost]).unwrap_err();
        assert_eq!((error.status(), error.appended()), (Status::Io, Some(lost)));
    }
}
