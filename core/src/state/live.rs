//! How far groups have come since `consumerOffset.json` was written.
//!
//! Each acknowledgement stores its position in a mapped file beside that one (`.live`). This takes
//! no system call, and survives the end of the process. After a reboot or a new mount, its pages
//! and those of the log may have got to the disk in any order. Then only the acknowledgements count
//! that `seal.rs` can prove.
//!
//! The file belongs to one content of `consumerOffset.json`, which it names by length and CRC. If
//! another program has changed that file since, its positions count, and these do not.
//!
//! The file consists of words of eight bytes, in the order of the machine. The head is followed by
//! blocks. The first word of a block is stored last, and has its length in words. There are four
//! kinds:
//!
//! - A *position* has the key `topic@group`, the queue id, and the offset where the group resumes.
//!   Then come the processes that consume the queue, for people who look at the store, and a seal.
//! - A *done block* belongs to a position. It has the messages after that offset that are done.
//! - An *extra block* also belongs to a position. It has messages that are done and too far from
//!   the offset for the done block, or what the group knows about its deliveries.
//! - An *attendance block* tells whether a filter of a group has a consumer.

mod attendance;
mod deliveries;
mod extra;
mod leases;
mod seal;

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) use self::attendance::read_attendance;
use self::deliveries::Deliveries;
pub(crate) use self::deliveries::Slot;
use self::extra::Extras;
pub(crate) use self::extra::{Counts, PendingRetry};
pub(crate) use self::leases::LeaseTimes;
pub(crate) use self::seal::LogEnd;
use self::seal::SEAL_WORDS;
use crate::collections::OrderedSet;
use crate::files::config::file::beside;
use crate::state::OffsetSet;
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::sys::sync::Mutex;
use crate::sys::words::Words;

const SUFFIX: &str = ".live";
const MAGIC: u64 = u64::from_be_bytes(*b"CAIRNGP1");

/// The words of the head. The second mark is that of the content that is being written now.
const MAGIC_AT: usize = 0;
const MARKS_AT: [usize; 2] = [1, 2];
const BOOT_AT: usize = 3;
const HEAD_WORDS: usize = 8;

/// The words of a position. The length of the key is in the lower half of the queue's word. The
/// offset is stored plus one, because zero means that the group has none.
const QUEUE_AT: usize = 1;
const OFFSET_AT: usize = 2;
/// Whether the program has set the offset. Then a message that was done before may be redelivered.
const WAS_SET_AT: usize = 3;
/// Where the done block is. Zero without one.
const DONE_AT: usize = 4;
const KEY_AT: usize = 5;
/// The words after the key. Each has the id of a process, or zero.
const PROCESS_WORDS: usize = 8;
/// Set in the first word of a position, and not in that of another block.
const IS_POSITION: u64 = 1 << 63;

/// Each further word of a done block has the bits of 32 messages. Above them is the number of the
/// lap, because the words are used again and again, as in a ring.
const BITS: u64 = 32;
const RING_WORDS: u64 = 512;
const DONE_WORDS: usize = 1 + RING_WORDS as usize;

const FIRST_BYTES: usize = 64 * 1024;
const MAX_BYTES: usize = 256 << 20;
/// The words of an extra block, after its length.
const KIND_AT: usize = 1;
const OWNER_AT: usize = 2;
const CONTENT_AT: usize = 3;
/// Extra blocks end before this word, so that they leave room for the positions of other groups.
const MAX_END: usize = MAX_BYTES / 8 / 2;

/// The file. It is made when it is first needed, because many stores have no groups.
#[derive(Debug)]
pub(crate) struct LivePositions {
    table: Mutex<Table>,
    log_end: LogEnd,
}

#[derive(Debug)]
struct Table {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    head: [u64; HEAD_WORDS],
    /// The whole file. When it grows, older blocks keep the mapping that they have.
    words: Option<Arc<Words<0>>>,
    /// The number of words in use.
    used: usize,
    /// Where the positions are, by key and queue id.
    block_indexes: HashMap<String, HashMap<i32, usize>>,
    /// Where the extra blocks are, by the block index of their position.
    extras: HashMap<usize, Vec<usize>>,
    /// Where the attendance blocks are, by the name of their filter.
    attendance: HashMap<u64, usize>,
    /// Whether there is no room for more. Also after the store was closed.
    is_full: bool,
    /// Whether a message that was done has become ready since the last sync.
    has_gone_back: bool,
}

/// Where one group resumes in one queue.
#[derive(Debug)]
pub(crate) struct LivePosition {
    positions: Arc<LivePositions>,
    position: Block,
    /// Made when a message is done before an earlier one.
    done: Option<Block>,
    extras: Extras,
}

#[derive(Debug)]
struct Block {
    words: Arc<Words<0>>,
    block_index: usize,
}

impl Block {
    #[inline]
    fn get(&self, at: usize) -> u64 {
        self.words.load(self.block_index + at)
    }

    #[inline]
    fn set(&self, at: usize, value: u64) {
        self.words.store(self.block_index + at, value);
    }
}

/// The position of a group in a queue, as an earlier process left it in the live file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecoveredPosition {
    pub(super) key: String,
    pub(super) queue_id: i32,
    pub(super) offset: u64,
    pub(super) was_set: bool,
    /// The messages after the offset that are done.
    pub(super) done: OffsetSet,
    /// In the order of [`Counts::ALL`]. `None` if the process stored none of a kind.
    pub(super) counts: [Option<Vec<(u64, i32)>>; Counts::ALL.len()],
    pub(super) delivered: u64,
    pub(super) unrecorded_before: u64,
    /// `None` if the process has not stored them all. Versions up to 0.2.0 store none.
    pub(super) deliveries: Option<Deliveries>,
    pub(super) processes: Vec<u32>,
    /// `offset` and `done` hold in any log that reaches this physical offset.
    pub(super) sealed_at: u64,
}

impl RecoveredPosition {
    /// The messages that the process may have delivered.
    pub(super) fn taken(&self) -> OffsetSet {
        match &self.deliveries {
            Some(deliveries) => deliveries.taken.clone(),
            None => OffsetSet::from(self.offset..self.delivered),
        }
    }

    /// The messages that are running if the process is alive.
    pub(super) fn running(&self, done: &OffsetSet) -> OffsetSet {
        match &self.deliveries {
            Some(deliveries) => deliveries.running.clone(),
            None if self.processes.is_empty() => OffsetSet::default(),
            None => self.taken().difference(done),
        }
    }

    pub(super) fn pending_retries(&self) -> impl Iterator<Item = PendingRetry> {
        let [.., pairs] = &self.counts;
        let (pending_retries, _) = pairs.as_deref().unwrap_or_default().as_chunks();
        pending_retries.iter().map(|&[(offset, _), (log_end, _)]| PendingRetry { offset, log_end })
    }
}

impl LivePositions {
    /// Begins anew for the present content of the state file at `path`.
    pub(super) fn start(
        disk: &Arc<dyn Disk>,
        path: &Path,
        mark: u64,
        boot_id: u64,
        log_end: LogEnd,
    ) -> io::Result<Arc<Self>> {
        let disk = Arc::clone(disk);
        let path = beside(path, SUFFIX);
        disk.remove(&path).if_exists()?;
        let mut table = Table {
            disk,
            path,
            head: [0; HEAD_WORDS],
            words: None,
            used: HEAD_WORDS,
            block_indexes: HashMap::new(),
            extras: HashMap::new(),
            attendance: HashMap::new(),
            is_full: false,
            has_gone_back: false,
        };
        MARKS_AT.iter().for_each(|at| table.set_head(*at, mark));
        table.set_head(BOOT_AT, boot_id);
        table.set_head(MAGIC_AT, MAGIC);
        if mark != 0 {
            // The store has groups. They must be able to continue if the disk gets full.
            table.reserve(0);
        }
        Ok(Arc::new(Self { table: Mutex::new(table), log_end }))
    }

    /// Call this before the state file is written. The disk must not keep an acknowledgement that
    /// the new content takes back.
    pub(super) fn sync_if_gone_back(&self) -> io::Result<()> {
        let mut table = self.table.lock();
        if !std::mem::take(&mut table.has_gone_back) {
            return Ok(());
        }
        let file = table.disk.open(&table.path, Access::WriteShared).if_exists();
        drop(table);
        let sync = |file: Box<dyn DiskFile>| file.sync_data().or_else(|error| self.give_up(&error));
        file.and_then(|file| file.map_or(Ok(()), sync))
            .inspect_err(|_| self.table.lock().has_gone_back = true)
    }

    /// Removes the file after a failed sync, because no later one would prove anything.
    fn give_up(&self, error: &io::Error) -> io::Result<()> {
        let mut table = self.table.lock();
        let what = "if the process is killed, groups get messages again";
        tracing::warn!(%error, path = %table.path.display(), "{what}");
        table.is_full = true;
        table.disk.remove(&table.path)
    }

    /// Call this before the state file gets a new content.
    pub(super) fn begin_write(&self, mark: u64) {
        self.table.lock().set_head(MARKS_AT[1], mark);
    }

    /// Call this when the state file has the new content.
    pub(super) fn end_write(&self, mark: u64) {
        self.table.lock().set_head(MARKS_AT[0], mark);
    }

    /// The position of a group in a queue. `None` if there is no room for it.
    pub(super) fn position(self: &Arc<Self>, key: &str, queue_id: i32) -> Option<LivePosition> {
        let mut table = self.table.lock();
        let known = table.block_indexes.get(key).and_then(|queues| queues.get(&queue_id)).copied();
        let block_index = known.or_else(|| table.add(key, queue_id))?;
        let position = Block { words: table.words.clone()?, block_index };
        let done =
            usize::try_from(position.get(DONE_AT)).ok().filter(|block_index| *block_index > 0);
        let block = |block_index| Block { words: Arc::clone(&position.words), block_index };
        let done = done.map(block);
        let extras =
            Extras::new(table.extras.get(&block_index).into_iter().flatten().copied().map(block));
        Some(LivePosition { positions: Arc::clone(self), position, done, extras })
    }

    /// Forgets the positions with keys for which `is_gone` returns true.
    pub(super) fn forget(&self, is_gone: impl Fn(&str) -> bool) {
        let mut table = self.table.lock();
        let Some(words) = table.words.clone() else { return };
        let before = table.block_indexes.len();
        table.block_indexes.retain(|key, queues| {
            let is_gone = is_gone(key);
            if is_gone {
                queues.values().for_each(|block_index| words.store(block_index + OFFSET_AT, 0));
            }
            !is_gone
        });
        table.has_gone_back |= table.block_indexes.len() < before;
    }

    /// Removes the file. Call this when the state file has everything. A closed store that the
    /// program still refers to then keeps neither its descriptor nor its mapping.
    pub(super) fn remove(&self) {
        let mut table = self.table.lock();
        table.words.iter().for_each(|words| words.leave_file());
        table.is_full = true;
        if let Err(error) = table.disk.remove(&table.path).if_exists() {
            // The next opening does not need it, and replaces it.
            tracing::debug!(%error, path = %table.path.display(), "cannot remove a file");
        }
    }
}

impl Table {
    fn set_head(&mut self, at: usize, word: u64) {
        self.head.get_mut(at).into_iter().for_each(|kept| *kept = word);
        self.words.iter().for_each(|words| words.store(at, word));
    }

    fn add(&mut self, key: &str, queue_id: i32) -> Option<usize> {
        let block = self.reserve(KEY_AT + key.len().div_ceil(8) + PROCESS_WORDS + SEAL_WORDS)?;
        block.set(QUEUE_AT, u64::from(queue_id.cast_unsigned()) << 32 | key.len() as u64);
        for (at, part) in key.as_bytes().chunks(8).enumerate() {
            let mut word = [0; 8];
            word.iter_mut().zip(part).for_each(|(to, from)| *to = *from);
            block.set(KEY_AT + at, u64::from_ne_bytes(word));
        }
        block.set(0, (self.used - block.block_index) as u64 | IS_POSITION);
        self.block_indexes.entry(key.to_owned()).or_default().insert(queue_id, block.block_index);
        Some(block.block_index)
    }

    /// Takes words that are zero. The caller stores their number into the first one.
    fn reserve(&mut self, count: usize) -> Option<Block> {
        loop {
            let bytes = self.words.as_ref().map_or(0, |words| words.len() * 8);
            if (self.used + count) * 8 <= bytes {
                break;
            }
            if self.is_full || bytes >= MAX_BYTES {
                return None;
            }
            if let Err(error) = self.grow(bytes) {
                // Without any file, the next position tries again: the disk may have room by then.
                self.is_full = bytes > 0;
                let what = "if the process is killed, some groups get messages again";
                tracing::warn!(%error, path = %self.path.display(), "{what}");
                return None;
            }
        }
        let block = Block { words: self.words.clone()?, block_index: self.used };
        self.used += count;
        Some(block)
    }

    /// Makes the file, or makes it longer, and maps it. Writes zeros, because an access to a
    /// mapping without space on the disk would fail.
    fn grow(&mut self, from: usize) -> io::Result<()> {
        let file = if from > 0 {
            self.disk.open(&self.path, Access::WriteShared)?
        } else {
            // A power failure may lose the file, so its directory needs no sync.
            self.path.parent().map_or(Ok(()), |config| self.disk.create_directory(config))?;
            self.disk.remove(&self.path).if_exists()?;
            self.disk.create(&self.path, 0)?
        };
        let to = FIRST_BYTES.max(from * 2);
        file.write_all_at(&vec![0; to - from], from as u64)?;
        let words = Words::new(file.map(to, Access::Write)?).ok_or(io::ErrorKind::OutOfMemory)?;
        // The magic number is the first word, and is stored last.
        self.head.iter().enumerate().rev().for_each(|(at, word)| words.store(at, *word));
        self.words = Some(Arc::new(words));
        Ok(())
    }
}

impl LivePosition {
    /// Stores the offset at which the group resumes.
    #[inline]
    pub(crate) fn store(&self, offset: u64) {
        if self.position.get(OFFSET_AT) != offset + 1 {
            self.set_sealed(&self.position, OFFSET_AT, offset + 1);
        }
    }

    /// Stores the first of the processes that consume the queue.
    pub(crate) fn store_processes(&self, processes: &OrderedSet<u32>) {
        let end = self.seal_at();
        let words = processes.iter().map(|id| u64::from(*id)).chain(std::iter::repeat(0));
        let block_indexes = end.saturating_sub(PROCESS_WORDS)..end;
        block_indexes.zip(words).for_each(|(at, word)| self.position.set(at, word));
    }

    /// Stores the offset that the program has set. It may be before messages that are done.
    /// Forgets these, and all earlier deliveries.
    pub(crate) fn set(&mut self, offset: u64) {
        self.clear_done();
        self.extras.clear();
        self.position.set(WAS_SET_AT, 1);
        self.store(offset);
        self.positions.table.lock().has_gone_back = true;
    }

    /// Stores a lower offset. The state file must have it, and all later messages that are done.
    pub(crate) fn reopen(&mut self, offset: u64) {
        self.position.set(WAS_SET_AT, 0);
        self.clear_done();
        self.store(offset);
        self.positions.table.lock().has_gone_back = true;
    }

    fn clear_done(&self) {
        let near = self.done.iter().map(|ring| (ring, 1));
        for (ring, start) in near.chain(self.extras.rings.iter().map(|ring| (ring, CONTENT_AT))) {
            // Most words are zero. Storing them would make the system write their pages.
            let used = (start..ring.get(0) as usize).filter(|at| ring.get(*at) != 0);
            used.for_each(|at| self.set_sealed(ring, at, 0));
        }
    }

    /// Sets the bits of messages in the ring of so many words that begins at `start` of a block.
    /// They must be in one word.
    #[inline]
    fn mark(&self, block: &Block, start: usize, words: u64, messages: &Range<u64>) {
        let (at, lap) = ring_place(messages.start / BITS, words);
        let word = block.get(start + at);
        let others = if word >> BITS == lap { word } else { lap << BITS };
        let bits = (1 << (messages.end - messages.start)) - 1;
        self.set_sealed(block, start + at, others | bits << (messages.start % BITS));
    }

    /// Stores that messages are done, although the group resumes at `offset`, which is before them.
    /// Messages that are too far from there for the largest ring are left out.
    pub(crate) fn store_done(&mut self, offset: u64, done: Range<u64>) {
        if self.done.is_none() {
            self.done = self.add_done();
        }
        let mut start = done.start;
        while start < done.end {
            let messages = start..done.end.min((start / BITS + 1) * BITS);
            if start / BITS >= offset / BITS + RING_WORDS {
                self.store_far(offset, &messages);
            } else if let Some(block) = &self.done {
                self.mark(block, 1, RING_WORDS, &messages);
            }
            start = messages.end;
        }
    }

    fn add_done(&self) -> Option<Block> {
        // Keep the lock, because a reader finds no later block until this one has its length.
        let mut table = self.positions.table.lock();
        let block = table.reserve(DONE_WORDS)?;
        block.set(0, DONE_WORDS as u64);
        self.position.set(DONE_AT, block.block_index as u64);
        Some(block)
    }
}

/// Where a ring has the bits of 32 messages, and the number of their lap. `words` is a power of 2.
#[inline]
fn ring_place(number: u64, words: u64) -> (usize, u64) {
    ((number & (words - 1)) as usize, (number >> words.trailing_zeros()) + 1)
}

/// The messages after `offset` that are done, from the ring of so many words at `start`.
fn done_in(word: impl Fn(usize) -> u64, start: usize, words: u64, offset: u64) -> OffsetSet {
    let mut done = OffsetSet::default();
    for number in offset / BITS..offset / BITS + words {
        let (at, lap) = ring_place(number, words);
        let found = word(start + at);
        if found >> BITS == lap {
            done.insert_half_word(number, found as u32);
        }
    }
    done.remove(0..offset + 1);
    done
}

/// Reads the positions that another process has stored for a content of the state file at `path`.
/// Empty if it had another boot id. `None` if they belong to another content.
pub(super) fn recover_positions(
    disk: &dyn Disk,
    path: &Path,
    mark: u64,
    boot_id: u64,
) -> io::Result<Option<Vec<RecoveredPosition>>> {
    let bytes = disk.read_whole(&beside(path, SUFFIX), MAX_BYTES).if_exists()?.unwrap_or_default();
    let (words, _) = bytes.as_chunks::<8>();
    let word = |at: usize| words.get(at).map_or(0, |word| u64::from_ne_bytes(*word));
    if word(MAGIC_AT) != MAGIC || word(BOOT_AT) != boot_id {
        return Ok(Some(Vec::new()));
    }
    if !MARKS_AT.iter().any(|at| word(*at) == mark) {
        tracing::info!(path = %path.display(), "another program has changed the file");
        return Ok(None);
    }
    let mut positions = Vec::new();
    let mut extras = HashMap::<u64, Vec<usize>>::new();
    for block_index in block_indexes(&word) {
        if word(block_index) & IS_POSITION != 0 {
            positions.push(block_index);
        } else if word(block_index) != DONE_WORDS as u64 {
            extras.entry(word(block_index + OWNER_AT)).or_default().push(block_index);
        }
    }
    let recovered = |block_index: usize| {
        position_at(
            &bytes,
            word,
            block_index,
            &extras.remove(&(block_index as u64)).unwrap_or_default(),
        )
    };
    Ok(Some(positions.into_iter().filter_map(recovered).collect()))
}

/// Where the blocks of a file with these words begin.
fn block_indexes(word: &dyn Fn(usize) -> u64) -> impl Iterator<Item = usize> {
    let length = move |at: usize| (word(at) & !IS_POSITION).clamp(1, MAX_BYTES as u64) as usize;
    let starts = std::iter::successors(Some(HEAD_WORDS), move |at| Some(at + length(*at)));
    starts.take_while(move |at| word(*at) != 0)
}

/// The position at a block index, with its extra blocks. `None` if the group has lost it.
fn position_at(
    bytes: &[u8],
    word: impl Fn(usize) -> u64 + Copy,
    block_index: usize,
    extras: &[usize],
) -> Option<RecoveredPosition> {
    let offset = word(block_index + OFFSET_AT).checked_sub(1)?;
    let queue = word(block_index + QUEUE_AT);
    let start = (block_index + KEY_AT) * 8;
    let length = (queue & u64::from(u32::MAX)) as usize;
    let key = std::str::from_utf8(bytes.get(start..start + length)?).ok()?.to_owned();
    let near =
        usize::try_from(word(block_index + DONE_AT)).ok().filter(|at| (1..MAX_BYTES).contains(at));
    let far = extras.iter().filter_map(|block_index| extra::ring_at(word, *block_index));
    let rings = near.map(|block_index| (block_index + 1, RING_WORDS)).into_iter().chain(far);
    let rings: Vec<_> = rings.collect();
    let done = rings.iter().fold(OffsetSet::default(), |all, (start, words)| {
        all.union(&done_in(word, *start, *words, offset))
    });
    let queue_id = ((queue >> 32) as u32).cast_signed();
    let after_key = KEY_AT + length.div_ceil(8)..(word(block_index) & !IS_POSITION) as usize;
    let seal_at = after_key.clone().nth(PROCESS_WORDS).map(|at| block_index + at);
    let in_rings = rings.iter().flat_map(|(start, words)| *start..start + *words as usize);
    let sealed = in_rings.chain([block_index + OFFSET_AT]);
    // Versions up to 0.6.0 write no seal.
    let sealed_at = seal_at.map_or(u64::MAX, |at| seal::log_end_in(word, at, sealed));
    let processes = after_key.take(PROCESS_WORDS).map(|at| word(block_index + at) as u32);
    let processes = processes.filter(|id| *id > 0).collect();
    let counts = Counts::ALL.map(|kind| {
        extras.iter().rev().find_map(|block_index| extra::counts_at(word, *block_index, kind))
    });
    let delivered =
        extras.iter().find_map(|block_index| extra::delivered_at(word, *block_index)).unwrap_or(0);
    let unrecorded = extras.iter().filter_map(|at| extra::unrecorded_at(word, *at));
    let was_set = word(block_index + WAS_SET_AT) != 0;
    let deliveries = deliveries::read(&word, extras);
    Some(RecoveredPosition {
        key,
        queue_id,
        offset,
        was_set,
        done,
        counts,
        delivered,
        unrecorded_before: unrecorded.max().unwrap_or(0),
        deliveries,
        processes,
        sealed_at,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::disk::OsDisk;

    /// What a file has after these steps, which use up all laps of the ring and make the file grow.
    #[test]
    fn what_was_stored_is_found_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("offsets.json");
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let live = LivePositions::start(&disk, &path, 7, 1, LogEnd::new(|| 9)).unwrap();
        for number in 0..3000 {
            let name = "x".repeat(number % 200);
            live.position(&format!("{name}{number}@g"), -1).unwrap().store(number as u64);
        }
        let mut position = live.position("t@g", 3).unwrap();
        let ring = BITS * RING_WORDS;
        for next in (0..5 * ring).step_by(1000) {
            position.store_done(next, next + 1..next + 3);
            position.store_done(next, next + ring - 40..next + 2 * ring);
            position.store(next);
        }
        drop(position);
        let recovered = || recover_positions(&OsDisk, &path, 7, 1).unwrap().unwrap_or_default();
        let last = (5 * ring - 1) / 1000 * 1000;
        let found = recovered().into_iter().find(|recovered| recovered.key == "t@g").unwrap();
        assert_eq!((found.queue_id, found.offset, found.was_set), (3, last, false));
        assert_eq!(found.sealed_at, 9);
        let near = |next: u64| next + ring - 40..next + 2 * ring;
        let done = (0..=last).step_by(1000).flat_map(|next| (next + 1..next + 3).chain(near(next)));
        let done: OrderedSet<u64> = done.filter(|message| *message > last).collect();
        assert!(found.done.runs().flatten().eq(done));
        let others = recovered();
        let others = others
            .iter()
            .filter(|recovered| recovered.key != "t@g")
            .map(|recovered| recovered.offset);
        assert!(others.eq(0..3000));

        let mut position = live.position("t@g", 3).unwrap();
        position.set(5);
        position.store_processes(&(1..20).collect());
        position.store_processes(&[7, 70_000].into());
        live.forget(|key| key != "t@g");
        let set = RecoveredPosition {
            key: "t@g".into(),
            queue_id: 3,
            offset: 5,
            was_set: true,
            done: OffsetSet::default(),
            counts: Default::default(),
            delivered: 0,
            unrecorded_before: 0,
            deliveries: None,
            processes: vec![7, 70_000],
            sealed_at: 9,
        };
        assert_eq!(recovered(), [set]);
        for (mark, boot_id) in [(8, 1), (7, 2)] {
            assert_eq!(
                recover_positions(&OsDisk, &path, mark, boot_id).unwrap().unwrap_or_default(),
                []
            );
        }
        live.begin_write(8);
        assert_eq!(
            recover_positions(&OsDisk, &path, 7, 1).unwrap(),
            recover_positions(&OsDisk, &path, 8, 1).unwrap()
        );
        live.end_write(8);
        assert_eq!(recovered(), []);
    }

    #[test]
    fn a_store_without_groups_gets_the_file_with_the_first_position() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config/offsets.json");
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let has_file = |mark| {
            let live = LivePositions::start(&disk, &path, mark, 1, LogEnd::new(|| 9)).unwrap();
            (beside(&path, SUFFIX).exists(), live)
        };
        assert!(has_file(7).0);
        let (false, live) = has_file(0) else { panic!("the old file is left, or a new one made") };
        live.begin_write(8);
        live.end_write(8);
        // An attempt that fails is not the last one.
        std::fs::create_dir(beside(&path, SUFFIX)).unwrap();
        assert!(live.position("t@g", 3).is_none());
        std::fs::remove_dir(beside(&path, SUFFIX)).unwrap();
        std::fs::write(beside(&path, SUFFIX), "what the attempt has left").unwrap();
        live.position("t@g", 3).unwrap().store(5);
        assert_eq!(recover_positions(&OsDisk, &path, 8, 1).unwrap().unwrap()[0].offset, 5);
        assert_eq!(recover_positions(&OsDisk, &path, 0, 1).unwrap(), None);
    }
}
