//! One case: a store, the messages that were appended to it with their results, and the final
//! checks.

use std::collections::HashMap;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use super::super::fault_disk::{Call, Made};
use super::super::scene::{Scene, bodies, check_selecting_scans};
use crate::tests::PATIENCE;
use crate::types::names::{BLOCK_INDEX_DIRECTORY, JOB_TABLE_DIRECTORY};
use crate::types::offset::AppendResult;
use crate::{Error, FlushMode, Message, PhysicalOffset, ReadRequest, Result, Status, Store};

/// The topic of the messages that are appended when the disk works again.
const AFTER: &str = "after";

/// The result that the caller got for a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// Acknowledged with this queue offset and, if it is known, this physical offset.
    Stored { index: u64, offset: Option<u64> },
    /// Acknowledged, but still in a buffer of the pool. [`Fate::Stored`] after a flush.
    Pooled { index: u64, offset: u64 },
    /// The message may be in the log, and may be durable.
    Unknown,
    /// The message must not be in the log.
    Refused,
}

#[derive(Debug)]
struct Entry {
    topic: String,
    fate: Fate,
    /// The message is delivered later. Its result names the position where it waits.
    delayed: bool,
}

/// A store on a disk that may fail, and all messages that were appended to it, by their bodies.
pub(super) struct Run {
    pub(super) scene: Scene,
    store: Option<Store>,
    entries: HashMap<Vec<u8>, Entry>,
    /// The error number of the failing calls. `None` while the disk works.
    pub(super) errno: Option<i32>,
    /// The number of calls before the store was open.
    opened_at: usize,
    /// The offset that a group committed, and whether it is known to be stored.
    pub(super) offset: Option<(u64, bool)>,
    /// The bodies of transactions that were rolled back.
    pub(super) rolled_back: Vec<Vec<u8>>,
    /// Whether appends wait for their sync in a synchronous store.
    waits: bool,
}

/// The status that the store promises for an error of the operating system.
fn status_of(errno: i32) -> Status {
    match errno {
        libc::ENOSPC | libc::EDQUOT => Status::DiskFull,
        libc::EROFS => Status::ReadOnlyFileSystem,
        libc::ENOMEM => Status::OutOfMemory,
        libc::EMFILE => Status::TooManyOpenFiles,
        _ => Status::Io,
    }
}

/// Whether the directory of the first call was synced after it.
fn is_durable(made: &[Made]) -> bool {
    let directory = made[0].path.parent();
    made.iter().any(|later| {
        later.call == Call::SyncDirectory && directory == Some(&*later.path) && !later.failed
    })
}

impl Run {
    pub(super) fn new(scene: Scene) -> Self {
        Self {
            scene,
            store: None,
            entries: HashMap::new(),
            errno: None,
            opened_at: 0,
            offset: None,
            rolled_back: Vec::new(),
            waits: true,
        }
    }

    /// The store, or `None` if it could not be opened.
    pub(super) fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    /// Opens the store.
    pub(super) fn open(&mut self) {
        match self.scene.open() {
            Ok(store) => self.store = Some(store),
            Err(error) => {
                self.check_error("opening", &error);
                assert!(error.path().is_some(), "opening names no file: {error}");
            }
        }
        self.opened_at = self.scene.disk.made_count();
    }

    /// The disk has forgotten its calls, and faults begin now.
    pub(super) fn forget_opening(&mut self) {
        self.opened_at = 0;
    }

    /// Simulates a kill of the process: continues in a copy of the directory as it is now.
    pub(super) fn crash(&mut self) {
        let crashed = self.scene.copy();
        let store = self.store.take();
        // The old store still runs, but its results do not count.
        drop(store);
        self.scene = crashed;
    }

    /// Closes the store. A second close must return the same result.
    pub(super) fn close(&mut self) -> Option<Result<()>> {
        let store = self.store.take()?;
        let outcome = store.close();
        if let Err(error) = &outcome {
            self.check_error("closing", error);
            assert_eq!(store.close().unwrap_err().to_string(), error.to_string());
        } else {
            store.close().unwrap();
            self.flushed();
            self.check_directories(&self.scene.disk.made());
        }
        Some(outcome)
    }

    /// After a clean close, all new directory entries are durable, and so is the removal of the
    /// `abort` file. If the job table cannot be saved, the store closes all the same, because the
    /// next opening builds the table from the log. The block index is never synced.
    fn check_directories(&self, made: &[Made]) {
        let job_table = self.scene.path().join(JOB_TABLE_DIRECTORY);
        for (at, change) in made.iter().enumerate().skip(self.opened_at.min(made.len())) {
            let gone = made[at + 1..]
                .iter()
                .any(|later| later.call == Call::Remove && later.path == change.path);
            let lasts = match change.call {
                Call::Create | Call::Rename => !gone && change.path.extension().is_none(),
                Call::Remove => change.path.ends_with("abort"),
                _ => false,
            };
            let may_be_unsaved = self.errno.is_some() && change.path.starts_with(&job_table)
                || change.path.starts_with(self.scene.path().join(BLOCK_INDEX_DIRECTORY));
            if lasts && !change.failed && !may_be_unsaved {
                assert!(is_durable(&made[at..]), "{} is not durable", change.path.display());
            }
        }
    }

    /// All messages so far are durable.
    pub(super) fn flushed(&mut self) {
        for entry in self.entries.values_mut() {
            if let Fate::Pooled { index, offset } = entry.fate {
                entry.fate = Fate::Stored { index, offset: Some(offset) };
            }
        }
    }

    /// Panics unless this error reports the one that the disk returned.
    pub(super) fn check_error(&self, what: &str, error: &Error) {
        let Some(errno) = self.errno else { panic!("{what} fails on a good disk: {error:?}") };
        let first = error.status() == status_of(errno) && error.os_code() == Some(errno);
        let later = [Status::Fenced, Status::DispatchBlocked].contains(&error.status())
            && error.to_string().contains(&format!("(os error {errno})"));
        assert!(first || later, "{what} does not tell of error {errno}: {error:?}");
    }

    /// Returns a body that no other message has.
    pub(super) fn body(&self, bytes: usize) -> Vec<u8> {
        self.body_of(0, bytes)
    }

    /// Returns the body of one of several messages that are appended together.
    pub(super) fn body_of(&self, number: usize, bytes: usize) -> Vec<u8> {
        let mut body = format!("{:08}.", self.entries.len() + number).into_bytes();
        body.resize(bytes.max(body.len()), b'x');
        body
    }

    /// Like [`Run::append_by`], but the append does not wait for a sync.
    pub(super) fn append_unwaited(
        &mut self,
        bytes: usize,
        append: impl FnOnce(&Store, &Message<'_>) -> Result<AppendResult>,
    ) {
        self.waits = false;
        self.append_by("t", bytes, |store, message| append(store, &message.wait_store_ok(false)));
        self.waits = true;
    }

    /// Adds a message that was neither acknowledged nor refused.
    pub(super) fn unclear(&mut self, topic: &str, body: Vec<u8>) {
        let entry = Entry { topic: topic.to_owned(), fate: Fate::Unknown, delayed: false };
        assert!(self.entries.insert(body, entry).is_none(), "two messages have one body");
    }

    /// Appends a message of `bytes` bytes to a topic.
    pub(super) fn append(&mut self, topic: &str, bytes: usize) {
        self.append_by(topic, bytes, |store, message| store.append(message));
    }

    /// Like [`Run::append`], with another function that appends.
    pub(super) fn append_by(
        &mut self,
        topic: &str,
        bytes: usize,
        append: impl FnOnce(&Store, &Message<'_>) -> Result<AppendResult>,
    ) {
        let Some(store) = &self.store else { return };
        let body = self.body(bytes);
        let begun = self.scene.disk.made_count();
        let result = append(store, &Message::new(topic, &body));
        self.told(topic, vec![body], begun, result);
    }

    /// Records the result of messages that were appended together.
    pub(super) fn told(
        &mut self,
        topic: &str,
        bodies: Vec<Vec<u8>>,
        begun: usize,
        result: Result<AppendResult>,
    ) {
        let delayed = topic == "delayed";
        for (number, body) in bodies.into_iter().enumerate() {
            let fate = match &result {
                Ok(placed) => {
                    self.check_acknowledged(placed, begun);
                    let offset = placed.physical_offset.get();
                    let index = placed.queue_offset.get() + number as u64;
                    if self.scene.options.transient_store_pool_enable && !self.syncs() {
                        Fate::Pooled { index, offset }
                    } else {
                        Fate::Stored { index, offset: (number == 0).then_some(offset) }
                    }
                }
                Err(error) => {
                    self.check_error("appending", error);
                    if error.appended().is_some() { Fate::Unknown } else { Fate::Refused }
                }
            };
            let before =
                self.entries.insert(body, Entry { topic: topic.to_owned(), fate, delayed });
            assert!(before.is_none(), "two messages have one body");
        }
    }

    fn syncs(&self) -> bool {
        self.waits && self.scene.options.flush_mode == FlushMode::Sync
    }

    /// Checks that an acknowledged record is in the file. In a synchronous store, a sync of this
    /// file must have succeeded since the append began.
    fn check_acknowledged(&self, placed: &AppendResult, begun: usize) {
        if self.scene.options.transient_store_pool_enable && !self.syncs() {
            return;
        }
        let offset = placed.physical_offset.get();
        let size_bytes = self.scene.options.segment_size_bytes;
        let path = self.scene.file(offset / size_bytes * size_bytes);
        let mut size = [0; 4];
        let file = std::fs::File::open(&path).unwrap();
        file.read_exact_at(&mut size, offset % size_bytes).unwrap();
        assert!(u32::from_be_bytes(size) > 0, "{offset} is acknowledged and not in the file");
        let sync = |made: &Made| made.call == Call::SyncData && made.path == path && !made.failed;
        let made = self.scene.disk.made();
        let created = |made: &Made| made.call == Call::Create && made.path == path && !made.failed;
        if let Some(at) = made.iter().rposition(created) {
            assert!(is_durable(&made[at..]), "{offset} is in a file that a power cut may take");
        }
        assert!(
            !self.syncs() || made[begun..].iter().any(sync),
            "{offset} is acknowledged without a sync that succeeded"
        );
    }

    fn has_queues(&self) -> bool {
        self.scene.options.consume_queue_enable
    }

    /// Waits until all records are dispatched, on a working disk.
    fn check_dispatched(&self, store: &Store) {
        let end = store.max_offset();
        let dispatched = !self.has_queues() || store.wait_dispatched(end, PATIENCE).unwrap();
        assert!(dispatched, "{:?}", store.dispatch_error());
    }

    /// Waits for the dispatcher, but only briefly if the disk may block it.
    pub(super) fn wait_dispatched(&self) {
        let Some(store) = self.store.as_ref().filter(|_| self.has_queues()) else { return };
        let patience = if self.errno.is_some() { Duration::from_millis(100) } else { PATIENCE };
        if !store.wait_dispatched(store.max_offset(), patience).unwrap()
            && let Some(error) = store.dispatch_error()
        {
            self.check_error("dispatching", &error);
        }
    }

    /// Repairs the disk and checks the results of the case.
    pub(super) fn judge(mut self) {
        if let Some(store) = &self.store {
            // All messages in the log can be read, whatever else has failed.
            self.check_bodies(store, &bodies(store));
        }
        self.scene.disk.clear_faults();
        match self.store.take() {
            Some(store) => self.end(store),
            None => self.check_leaks(),
        }
        self.check_syncs();
        self.errno = None;
        self.open();
        self.check_content();
        self.append(AFTER, 300);
        self.wait_dispatched();
        self.check_content();
        self.close().unwrap().unwrap();
        self.check_leaks();
    }

    /// Continues with the store that had the faults, and closes it.
    fn end(&mut self, store: Store) {
        self.store = Some(store);
        let errno = self.errno;
        let made = self.scene.disk.made();
        let failed = |calls: &[Call], part: &str| {
            made[self.opened_at..].iter().any(|made| {
                made.failed
                    && calls.contains(&made.call)
                    && made.path.to_string_lossy().contains(part)
            })
        };
        let fenced = failed(&[Call::WriteAt, Call::SyncData, Call::Open], "commitlog/");
        let syncs = [Call::SyncData, Call::SyncAll];
        let lost = failed(&[Call::SyncData], "commitlog/")
            || failed(&[Call::SyncData], "index/")
            || failed(&syncs, "consumequeue/");
        // Directories of queues, and those above them up to the store's own.
        let perhaps = fenced || failed(&[Call::SyncDirectory], "");

        let appended = {
            let body = self.body(300);
            let begun = self.scene.disk.made_count();
            let result = self.store().unwrap().append(&Message::new(AFTER, &body));
            let works = result.is_ok();
            if !works && !fenced {
                self.errno = None;
            }
            self.told(AFTER, vec![body], begun, result);
            works
        };
        if appended && !lost && !perhaps {
            self.errno = None;
            self.store().unwrap().flush().unwrap();
            self.flushed();
            self.check_dispatched(self.store().unwrap());
            self.check_queues();
        }
        // A batch may have waited for the first sync of a file that cannot be opened.
        let strict = appended && !lost && !perhaps;
        self.errno = if strict { None } else { errno };
        let closed = self.close().unwrap();
        assert!(closed.is_err() || (appended && !lost), "closing does not tell of the failure");
        self.errno = errno;
        self.check_leaks();
    }

    /// Checks that no thread and no file of the store still uses the disk.
    fn check_leaks(&self) {
        let begin = Instant::now();
        while self.scene.disk.users() > 0 {
            let users = self.scene.disk.users();
            assert!(begin.elapsed() < PATIENCE, "{users} threads or files were left behind");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Checks that no file of the log, the queues or the index is synced again after a failed sync,
    /// while the store is open. Other files may be synced again only after they were written again.
    fn check_syncs(&self) {
        let made = self.scene.disk.made();
        let is_sync = |made: &Made| matches!(made.call, Call::SyncData | Call::SyncAll);
        let opened = self.opened_at.min(made.len());
        for (at, failed) in made.iter().enumerate().skip(opened) {
            if !failed.failed || !is_sync(failed) {
                continue;
            }
            let derived = ["commitlog/", "consumequeue/", "index/"];
            let path = failed.path.to_string_lossy();
            let strict = derived.iter().any(|part| path.contains(part));
            for later in made[at + 1..].iter().filter(|later| later.path == failed.path) {
                let anew = match later.call {
                    Call::Create | Call::Remove => true,
                    Call::WriteAt => !strict,
                    _ => false,
                };
                if anew {
                    break;
                }
                assert!(!is_sync(later), "{path} is synced again after a sync that failed");
            }
        }
    }

    /// Checks that the log has all acknowledged messages and no refused ones.
    fn check_bodies(&self, store: &Store, found: &[Vec<u8>]) {
        for (body, entry) in &self.entries {
            let name = String::from_utf8_lossy(&body[..8]);
            let Fate::Stored { offset, .. } = entry.fate else {
                let refused = entry.fate == Fate::Refused;
                assert!(!refused || !found.contains(body), "{name} was refused and is there");
                continue;
            };
            if offset.is_some_and(|offset| offset < store.min_offset().get()) {
                continue;
            }
            assert!(found.contains(body), "{name} was acknowledged and is not there");
            if let Some(offset) = offset {
                let message = store.read_record_at(PhysicalOffset::new(offset)).unwrap();
                assert_eq!(message.body(), body, "{name} lies elsewhere");
            }
        }
        for body in found.iter().filter(|body| body.len() >= 9 && body[8] == b'.') {
            assert!(self.entries.contains_key(body), "a message is there that nobody appended");
        }
    }

    /// Checks that each acknowledged message has the promised queue offset. In a store without
    /// queues, no other message may get this offset.
    fn check_queues(&self) {
        let store = self.store.as_ref().unwrap();
        for (body, entry) in &self.entries {
            let Fate::Stored { index, offset } = entry.fate else { continue };
            if entry.delayed || offset.is_none_or(|offset| offset < store.min_offset().get()) {
                continue;
            }
            if !self.has_queues() {
                let next = store.next_queue_offset(&entry.topic, 0).get();
                assert!(index < next, "{} goes on at {next}, not behind {index}", entry.topic);
                continue;
            }
            let request = ReadRequest::new(&entry.topic, 0, index as i64).max_messages(1);
            let batch = store.read(&request).unwrap();
            let found = batch.messages().first();
            assert!(
                found.is_some_and(|found| found.body() == body),
                "index {index} of {} is {:?}",
                entry.topic,
                batch.outcome()
            );
        }
    }

    fn check_content(&mut self) {
        let store = self.store.as_ref().expect("the store opens on a good disk");
        store.flush().unwrap();
        self.check_dispatched(store);
        self.check_bodies(store, &bodies(store));
        assert_eq!(check_selecting_scans(store), Ok(()));
        self.check_queues();
        if let Some((value, certain)) = self.offset {
            let found = store.consumer_offset("group", "t", 0).unwrap();
            let found = found.map_or(0, |offset| offset.get());
            assert!(found == value || (!certain && found <= value), "{found} of {value}");
        }
        self.check_delayed();
        let store = self.store.as_ref().unwrap();
        if let Ok(Some(range)) = store.queue_range("t", 0) {
            let max = (range.end.get() - range.start.get()) as usize;
            let request = ReadRequest::new("t", 0, range.start.to_i64()).max_messages(max.max(1));
            for message in store.read(&request).unwrap().messages() {
                let body = message.body().to_vec();
                assert!(!self.rolled_back.contains(&body), "a rolled back message is visible");
            }
        }
    }

    /// Checks that delayed messages are delivered when they are due.
    fn check_delayed(&self) {
        let waiting: Vec<_> = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.delayed && matches!(entry.fate, Fate::Stored { .. }))
            .map(|(body, _)| body)
            .collect();
        if waiting.is_empty() {
            return;
        }
        let store = self.store.as_ref().unwrap();
        self.scene.clock.advance_wall_and_steady(60_000);
        self.scene.clock.advance_monotonic(120_000);
        let begin = Instant::now();
        loop {
            store.deliver_due();
            store.flush().unwrap();
            self.check_dispatched(store);
            let batch = store.read(&ReadRequest::new("delayed", 0, 0).max_messages(1000)).unwrap();
            let arrived = |body: &&Vec<u8>| batch.messages().iter().any(|m| m.body() == **body);
            if waiting.iter().all(arrived) {
                return;
            }
            assert!(begin.elapsed() < PATIENCE, "a delayed message does not come");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}
