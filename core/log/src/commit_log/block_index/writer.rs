//! Writes the block index, in the spare time of the service that prepares log files.
//!
//! Appends hand over their finished blocks in memory. All others are read from the log, in slices:
//! those of a slave, those that a crash has lost, and those of files without an index. After the
//! opening, a *survey* looks at each older file once, from the newest one on.
//!
//! Each step reads from its file where to continue, and overwrites what does not fit the log. So
//! the files can be deleted at any time. After a failure, the step is repeated at the next check.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::{BlockIndex, anchor_of, path_of};
use crate::commit_log::damage::{Part, part_at};
use crate::commit_log::message_view::view;
use crate::files::allocate::SpareWork;
use crate::files::blocks::{BLOCK_BYTES, Block, Builder, CatchUp, Entry, Key, Keys, Outline};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::{MappedFile, MappedFileQueue, Progress, start_of};
use crate::files::space::SpaceAccount;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::sys::sync::Mutex;
use crate::sys::{Origin, not_a_directory};
use crate::types::names::BLOCK_INDEX_DIRECTORY;
use crate::types::status::Status;

/// So many finished blocks can wait in memory. Further ones are read from the log.
const MAX_WAITING_BLOCKS: usize = 2048;
/// Between its checks, the thread writes entries each time that the log has grown by this much.
const BATCH_BYTES: u64 = 1 << 20;
/// How much of the log a step reads. Appends that need the thread wait for so long.
const SLICE_BYTES: u64 = 1 << 20;
/// How much of the log closing reads at most.
const CLOSING_BYTES: u64 = 16 << 20;
/// A look at a file counts like a walk of so many bytes.
const BYTES_PER_FILE: u64 = 64 << 10;
/// The survey reads all entries for this much of the newest log. Of older files, which a power
/// failure cannot have harmed, it reads only the outline.
const FULLY_SURVEYED_BYTES: u64 = 4 << 30;

#[derive(Debug)]
pub(crate) struct BlockIndexWriter {
    log: Arc<MappedFileQueue>,
    space: Arc<SpaceAccount>,
    origin: Origin,
    /// The blocks that appends have finished, in order. It never grows, so that they allocate
    /// nothing.
    waiting: Mutex<VecDeque<Block>>,
    /// Locked while files are changed.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The end of the log, when the index last had all its finished blocks.
    followed_to: u64,
    /// Whether a step for the blocks after that has left work.
    is_behind: bool,
    survey: Survey,
    /// Whether a step has failed since the last check.
    is_paused: bool,
    has_warned: bool,
    is_closed: bool,
}

/// The next step of the survey. A file is named by a physical offset in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Survey {
    /// It waits for the first check, so that a store that is open for a moment pays nothing.
    Later,
    RemoveUnused,
    Check(u64),
    Extend(u64),
    Done,
}

impl BlockIndexWriter {
    /// For a log that was just recovered.
    pub(crate) fn new(log: &Arc<MappedFileQueue>, space: &Arc<SpaceAccount>) -> Arc<Self> {
        let state = State {
            followed_to: log.committed().get(),
            is_behind: false,
            survey: Survey::Later,
            is_paused: false,
            has_warned: false,
            is_closed: false,
        };
        let writer = Arc::new(Self {
            log: Arc::clone(log),
            space: Arc::clone(space),
            origin: Origin::here(),
            waiting: Mutex::new(VecDeque::with_capacity(MAX_WAITING_BLOCKS)),
            state: Mutex::new(state),
        });
        log.blocks.writer.get_or_init(|| Arc::downgrade(&writer) as _);
        writer
    }

    /// Takes a block that an append has finished.
    pub(crate) fn hand_over(&self, block: Block) {
        let mut waiting = self.waiting.lock();
        if waiting.len() < MAX_WAITING_BLOCKS {
            waiting.push_back(block);
        }
    }

    /// Checks all files, and writes all that they lack.
    pub(crate) fn complete(&self) -> Result<()> {
        let mut state = self.state.lock();
        if state.is_closed {
            return Ok(());
        }
        self.remove_unused()?;
        for file in self.log.files() {
            self.remove_if_damaged(&file)?;
            while !self.extend(&file, &mut { CLOSING_BYTES })? {}
        }
        state.survey = Survey::Done;
        Ok(())
    }

    /// Removes the index of a file that the log has lost to retention.
    pub(crate) fn forget(&self, file: &MappedFile) {
        self.change(&mut self.state.lock(), |_| self.remove(file));
    }

    /// Writes the last blocks of a log that takes no more appends.
    pub(crate) fn finish(&self) {
        self.change(&mut self.state.lock(), |state| self.follow(state, BLOCK_BYTES, CLOSING_BYTES));
    }

    /// After this, it changes no file.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
    }

    /// Runs a step, unless the log is closed. Only logs its failure.
    fn change(&self, state: &mut State, step: impl FnOnce(&mut State) -> Result<()>) {
        if state.is_closed {
            return;
        }
        let Err(error) = step(state) else { return };
        state.is_paused = true;
        let what = "the block index is not written for now, so scans can take longer";
        // A full disk has its own warnings.
        if error.status() == Status::DiskFull || std::mem::replace(&mut state.has_warned, true) {
            tracing::debug!(%error, "{what}");
        } else {
            tracing::warn!(%error, "{what}");
        }
    }

    /// Writes the newest blocks, if the log has passed a multiple of `least_bytes`.
    fn follow(&self, state: &mut State, least_bytes: u64, mut budget: u64) -> Result<()> {
        let committed = self.log.committed().get();
        state.is_behind |= committed / least_bytes > state.followed_to / least_bytes;
        while state.is_behind && budget > 0 {
            let Some(file) = self.log.find(state.followed_to.max(self.log.min_offset())) else {
                state.is_behind = false;
                break;
            };
            if self.extend(&file, &mut budget)? {
                state.followed_to = committed.min(file.end());
                state.is_behind = state.followed_to < committed;
            }
        }
        Ok(())
    }

    /// Takes one step of the survey.
    fn survey(&self, state: &mut State) -> Result<()> {
        let file_before = |end: u64| end.checked_sub(1).map_or(Survey::Done, Survey::Check);
        state.survey = match state.survey {
            Survey::Later | Survey::Done => return Ok(()),
            Survey::RemoveUnused => {
                self.remove_unused().map(|()| file_before(state.followed_to))?
            }
            Survey::Check(offset) | Survey::Extend(offset) => match self.log.find(offset) {
                None => Survey::Done,
                Some(file) if state.survey == Survey::Check(offset) => {
                    if state.followed_to - offset <= FULLY_SURVEYED_BYTES {
                        self.remove_if_damaged(&file)?;
                    }
                    Survey::Extend(offset)
                }
                Some(file) if self.extend(&file, &mut { SLICE_BYTES })? => {
                    file_before(file.start())
                }
                Some(_) => Survey::Extend(offset),
            },
        };
        Ok(())
    }

    fn store_path(&self) -> &Path {
        &self.space.store_path
    }

    /// Opens the index of a file, if there is one, and reads as much as fits the log.
    fn open(&self, file: &MappedFile) -> Result<(Option<Box<dyn DiskFile>>, Outline)> {
        check_directory(self.store_path())?;
        let path = path_of(self.store_path(), file);
        let opened = self.log.disk().open(&path, Access::Write).if_exists();
        let opened = opened.or_fail("cannot open", &path)?;
        let fits = |anchor| BlockIndex::of(&self.log).fits(file, anchor);
        let outline = opened.as_deref().map(|it| Outline::read(it, &fits)).unwrap_or_default();
        // It has mapped the page of the anchor. A survey does that in each file.
        self.log.jumped(file.start() + u64::from(outline.anchor().start), self.log.published());
        Ok((opened, outline))
    }

    fn remove(&self, file: &MappedFile) -> Result<()> {
        check_directory(self.store_path())?;
        let path = path_of(self.store_path(), file);
        self.log.disk().remove(&path).if_exists().or_fail("cannot remove", &path).map(drop)
    }

    fn remove_if_damaged(&self, file: &MappedFile) -> Result<()> {
        match self.open(file)? {
            (Some(opened), outline) if !outline.is_whole(&*opened) => self.remove(file),
            _ => Ok(()),
        }
    }

    /// Removes the files that have lost their log file to a recovery, or to another program.
    fn remove_unused(&self) -> Result<()> {
        let is_unused = |start| self.log.find(start).is_none_or(|file| file.start() != start);
        remove_files(self.log.disk(), self.store_path(), &is_unused).map(drop)
    }

    /// Writes the entries that the index of a file lacks. Takes the bytes that it reads of the log
    /// from the `budget`. Returns false if that was too small.
    fn extend(&self, file: &MappedFile, budget: &mut u64) -> Result<bool> {
        if !self.space.has_spare_room() {
            return Err(Error::new(Status::DiskFull, "the log needs the rest of the disk"));
        }
        let (opened, outline) = self.open(file)?;
        let mut rest = file.start() + u64::from(outline.anchor().end)
            ..self.log.committed().get().min(file.end());
        let mut entries = Vec::new();
        let is_done = loop {
            let Some(blocks) = self.next_blocks(file, rest.clone(), budget)? else { break false };
            // A record without an anchor was damaged a moment ago.
            let found: Option<Vec<_>> = blocks.iter().map(|block| entry_of(file, block)).collect();
            let (Some(found), Some(last)) = (found, blocks.last()) else { break true };
            entries.extend(found);
            rest.start = last.last_record.end;
        };
        *budget = budget.saturating_sub(BYTES_PER_FILE);
        if !entries.is_empty() {
            let path = path_of(self.store_path(), file);
            let opened = opened.map_or_else(|| self.create(&path), Ok);
            opened.and_then(|it| outline.append(&entries, &*it)).or_fail("cannot write", &path)?;
        }
        Ok(is_done)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let disk = self.log.disk();
        disk.create_directory(&self.store_path().join(BLOCK_INDEX_DIRECTORY))?;
        disk.create(path, 0)
    }

    /// Some finished blocks at the beginning of the readable `rest` of a file. Empty if there are
    /// none, and `None` if the budget is too small to find out.
    fn next_blocks(
        &self,
        file: &MappedFile,
        rest: Range<u64>,
        budget: &mut u64,
    ) -> Result<Option<Vec<Block>>> {
        let mut blocks = Vec::new();
        let mut end = rest.start;
        let mut waiting = self.waiting.lock();
        while waiting.pop_front_if(|block| block.start < end).is_some() {}
        while let Some(block) =
            waiting.pop_front_if(|block| block.start == end && block.last_record.end <= rest.end)
        {
            end = block.last_record.end;
            blocks.push(block);
        }
        let next_waiting = waiting.front().map_or(u64::MAX, |block| block.start);
        drop(waiting);
        let has_block =
            next_waiting <= rest.end || rest.end == file.end() || end + BLOCK_BYTES <= rest.end;
        if !blocks.is_empty() || next_waiting == end || !has_block {
            return Ok(Some(blocks));
        }
        if *budget == 0 {
            return Ok(None);
        }
        let limit = rest.start.saturating_add(*budget);
        let walked_to = self.walk(rest.clone(), next_waiting, limit, &mut blocks)?;
        *budget = limit.saturating_sub(walked_to);
        Ok(Some(blocks))
    }

    /// Reads the blocks of a range in one file, and returns how far it has come. It ends a block at
    /// `next_waiting`, and stops there. It also stops with the first block that ends after `limit`.
    fn walk(
        &self,
        range: Range<u64>,
        next_waiting: u64,
        limit: u64,
        blocks: &mut Vec<Block>,
    ) -> Result<u64> {
        let mut at = range.start;
        let Some(mut pin) = self.log.pin(at) else { return Ok(at) };
        let mut builder = Builder::begin_at(at);
        let mut progress = Progress::begin_at(at);
        while at < range.end && blocks.last().is_none_or(|last| last.last_record.end < limit) {
            pin.seek(at);
            // A wrong CRC can stand for a wrong topic, so that any scan could want the record.
            let part = part_at(&pin, at..range.end, CrcCheck::Verify)?;
            let end = part.end(&pin, at);
            match part {
                Part::Record(layout) => {
                    let record = view(&pin, layout);
                    let keys = Keys::new(Key::of(record.topic_bytes()), record.tagging());
                    let time_ms = record.store_timestamp_ms();
                    builder.add(at..end, time_ms, keys, &mut |block| blocks.push(block));
                    pin.fetch_ahead(layout.size as usize);
                }
                Part::Damage { .. } => builder.add_damage(),
                Part::Blank => {}
            }
            at = end;
            progress.move_to(at, &self.log);
            if at == pin.file().end() || at >= next_waiting && matches!(part, Part::Record(_)) {
                builder.finish(&mut |block| blocks.push(block));
                break;
            }
        }
        Ok(at)
    }
}

fn entry_of(file: &MappedFile, block: &Block) -> Option<Entry> {
    Some(Entry { anchor: anchor_of(file, block.last_record.clone())?, summary: block.summary })
}

impl SpareWork for BlockIndexWriter {
    fn step(&self, is_check: bool) -> bool {
        let Some(mut state) = self.state.try_lock() else { return false };
        if is_check {
            state.is_paused = false;
            if state.survey == Survey::Later {
                state.survey = Survey::RemoveUnused;
            }
        }
        if !state.is_paused {
            self.change(&mut state, |state| {
                self.follow(state, if is_check { BLOCK_BYTES } else { BATCH_BYTES }, SLICE_BYTES)?;
                if state.is_behind { Ok(()) } else { self.survey(state) }
            });
        }
        let is_surveying = !matches!(state.survey, Survey::Later | Survey::Done);
        (state.is_behind || is_surveying) && !state.is_paused && !state.is_closed
    }
}

impl CatchUp for BlockIndexWriter {
    fn catch_up(&self) {
        if self.origin.is_parent() {
            return;
        }
        let mut state = self.state.lock();
        // If the thread is behind, it has long walks to do.
        if !state.is_paused && !state.is_behind {
            self.change(&mut state, |state| self.follow(state, BLOCK_BYTES, SLICE_BYTES));
        }
    }
}

/// Fails if the directory is a file or a link. Through a link, the store would write and remove
/// files outside its directory.
fn check_directory(store_path: &Path) -> Result<()> {
    let directory = store_path.join(BLOCK_INDEX_DIRECTORY);
    let foreign = not_a_directory(&directory).map(io::Error::from);
    foreign.map_or(Ok(()), Err).or_fail("the store needs a directory here", &directory)
}

/// Removes the files for whose physical offset `is_chosen` is true. Returns whether there were any.
fn remove_files(
    disk: &dyn Disk,
    store_path: &Path,
    is_chosen: &dyn Fn(u64) -> bool,
) -> Result<bool> {
    check_directory(store_path)?;
    let directory = store_path.join(BLOCK_INDEX_DIRECTORY);
    let names = disk.names(&directory).if_exists().or_fail("cannot list", &directory)?;
    let mut names = names.unwrap_or_default();
    names.retain(|name| start_of(name).is_some_and(is_chosen));
    for path in names.iter().map(|name| directory.join(name)) {
        disk.remove(&path).if_exists().or_fail("cannot remove", &path)?;
    }
    Ok(!names.is_empty())
}

/// Durably removes all files of the index.
pub(crate) fn remove_block_index(disk: &dyn Disk, store_path: &Path) -> Result<()> {
    if !remove_files(disk, store_path, &|_| true)? {
        return Ok(());
    }
    let directory = store_path.join(BLOCK_INDEX_DIRECTORY);
    disk.sync_directory(&directory).or_fail("cannot sync", &directory)
}
