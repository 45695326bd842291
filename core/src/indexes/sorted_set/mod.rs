//! A sorted set of small entries that can be much larger than memory: a log-structured merge tree.
//!
//! The set is a sum of *changes*: an insertion counts 1, and a removal -1. The newest changes are
//! in the *memtable*, the others in *runs*, which are files that never change. Merging runs adds up
//! their changes, so an insertion and its removal vanish together.
//!
//! The set has no log of its own. Its owner records the runs of a [`Snapshot`], and makes the later
//! changes again after a crash. Other processes can open the same runs at any time.

mod memtable;
mod run;
mod scan;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use memtable::Memtable;
pub(crate) use run::RunId;
use run::{Run, RunWriter, decode, encode, path_of};
use scan::{Entries, Sums};

use crate::files::mapped::start_of;
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Disk, IfExists};

/// The memtable is full with this many changes, which take about 2 MB. Tests have a small one, so
/// that a few entries cause merges.
const MEMTABLE_CHANGES: usize = if cfg!(test) { 24 } else { 65_536 };
/// A merge handles this many entries for each full memtable. So it stays ahead of new runs, and no
/// caller waits for a whole large merge.
const MERGE_STEP: usize = 8 * MEMTABLE_CHANGES;
/// So many runs of the same size are merged into one. With more, an entry is written less often,
/// but a look-up reads more runs.
const RUNS_PER_MERGE: u64 = 4;
/// A merge reads this many blocks of a run in one call.
const MERGE_READ_BLOCKS: usize = if cfg!(test) { 3 } else { 16 };

/// A kind and three numbers. Entries are sorted by them, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry(pub(crate) u8, pub(crate) [u64; 3]);

impl Entry {
    const ALL: RangeInclusive<Self> = Self(0, [0; 3])..=Self(u8::MAX, [u64::MAX; 3]);

    /// The entries of a kind that begin with these numbers.
    pub(crate) fn with_prefix(kind: u8, prefix: &[u64]) -> RangeInclusive<Self> {
        let filled = |rest| [0, 1, 2].map(|at| prefix.get(at).copied().unwrap_or(rest));
        Self(kind, filled(0))..=Self(kind, filled(u64::MAX))
    }
}

/// An entry, and how often it was inserted minus how often it was removed.
type Change = (Entry, i8);

#[derive(Debug)]
pub(crate) struct SortedSet {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    now: Snapshot,
    /// The number of the next run. `None` until the directory was listed.
    next_number: Option<u64>,
    merge: Option<Merge>,
    /// The runs that are known to be durable.
    synced: Vec<u64>,
}

/// The content of a set at one moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshot {
    /// The oldest comes first.
    runs: Vec<Arc<Run>>,
    memtable: Memtable,
}

/// A merge of `count` runs from number `first` on.
#[derive(Debug)]
struct Merge {
    first: usize,
    count: usize,
    sums: Sums,
    writer: RunWriter,
}

impl Snapshot {
    /// The entries in a range, which must begin and end in the same kind.
    pub(crate) fn range(
        &self,
        range: RangeInclusive<Entry>,
    ) -> impl Iterator<Item = Result<Entry>> {
        debug_assert_eq!(range.start().0, range.end().0, "the range has several kinds");
        Entries {
            runs: Some(Sums::new(&self.runs, &range, 1)),
            memtable: self.memtable.of_kind_from(*range.start()).peekable(),
            last: *range.end(),
        }
    }

    pub(crate) fn run_ids(&self) -> Vec<RunId> {
        self.runs.iter().map(|run| run.id).collect()
    }
}

impl SortedSet {
    /// Opens the set that has these runs. Writes nothing. Fails with
    /// [`Corruption`](crate::Status::Corruption) if a run is missing or damaged.
    pub(crate) fn open(disk: &Arc<dyn Disk>, directory: PathBuf, ids: &[RunId]) -> Result<Self> {
        let runs = ids.iter().map(|id| Run::open(&**disk, &directory, *id).map(Arc::new));
        let now = Snapshot { runs: runs.collect::<Result<_>>()?, memtable: Memtable::default() };
        let synced = ids.iter().map(|id| id.number).collect();
        Ok(Self { disk: Arc::clone(disk), directory, now, next_number: None, merge: None, synced })
    }

    pub(crate) fn content(&self) -> &Snapshot {
        &self.now
    }

    /// Adds an entry, which must not be in the set.
    pub(crate) fn insert(&mut self, entry: Entry) {
        self.now.memtable.add(entry, 1);
    }

    /// Removes an entry, which must be in the set.
    pub(crate) fn remove(&mut self, entry: Entry) {
        self.now.memtable.add(entry, -1);
    }

    /// How many times the memtable is as large as it should be.
    pub(crate) fn fill(&self) -> usize {
        self.now.memtable.len() / MEMTABLE_CHANGES
    }

    /// The disk space that a flush and a merge of all runs can take.
    pub(crate) fn max_flush_bytes(&self) -> u64 {
        self.changes_in_runs() * run::CHANGE_BYTES as u64 + 2 * self.memtable_bytes()
    }

    /// The disk space that the memtable takes as a run.
    pub(crate) fn memtable_bytes(&self) -> u64 {
        (self.now.memtable.len() * run::CHANGE_BYTES) as u64
    }

    /// Drops the entries of the memtable that are `garbage`.
    pub(crate) fn shrink_memtable(&mut self, garbage: &impl Fn(Entry) -> bool) {
        let all = std::mem::take(&mut self.now.memtable);
        for (entry, sign) in all.all().filter(|(entry, sign)| *sign < 0 || !garbage(*entry)) {
            self.now.memtable.add(entry, sign);
        }
    }

    /// Writes the memtable as a run, and does a step of merging. After a failure, the set has the
    /// same entries as before. A merge of all runs drops the entries that are `garbage`.
    pub(crate) fn flush(&mut self, garbage: &impl Fn(Entry) -> bool) -> Result<()> {
        self.write_memtable()?;
        self.merge(MERGE_STEP, garbage)
    }

    /// Makes one run of the set, without the entries that are `garbage`.
    pub(crate) fn compact(&mut self, garbage: &impl Fn(Entry) -> bool) -> Result<()> {
        self.merge.take().into_iter().for_each(|merge| self.discard(merge.writer.number()));
        self.write_memtable()?;
        self.merge = Some(self.merge_from(0)?);
        self.merge(usize::MAX, garbage)
    }

    pub(crate) fn has_memtable(&self) -> bool {
        self.now.memtable.len() > 0
    }

    pub(crate) fn changes_in_runs(&self) -> u64 {
        self.now.runs.iter().map(|run| run.id.changes).sum()
    }

    fn write_memtable(&mut self) -> Result<()> {
        if self.has_memtable() {
            let mut writer = self.new_run()?;
            let number = writer.number();
            let run = self.now.memtable.all().try_for_each(|change| writer.push(&encode(change)));
            let run = run.and_then(|()| writer.finish()).inspect_err(|_| self.discard(number))?;
            self.now.runs.push(Arc::new(run));
            self.now.memtable = Memtable::default();
        }
        Ok(())
    }

    /// Merges runs until none needs it, or until it has handled `steps` entries.
    pub(crate) fn merge(
        &mut self,
        mut steps: usize,
        garbage: &impl Fn(Entry) -> bool,
    ) -> Result<()> {
        while steps > 0 {
            let merge = self.merge.take().map_or_else(|| self.begin_merge(), |it| Ok(Some(it)))?;
            let Some(merge) = merge else { break };
            let number = merge.writer.number();
            self.continue_merge(merge, &mut steps, garbage)
                .inspect_err(|_| self.discard(number))?;
        }
        Ok(())
    }

    /// Merges all runs if many entries were removed. Otherwise merges the newest runs if they are
    /// much larger together than the oldest of them. So an entry is written a few times only.
    fn begin_merge(&mut self) -> Result<Option<Merge>> {
        let mut changes = 0;
        let mut removals = 0;
        let mut first = None;
        for (at, run) in self.now.runs.iter().enumerate().rev() {
            first = if changes >= (RUNS_PER_MERGE - 1) * run.id.changes { Some(at) } else { first };
            changes += run.id.changes;
            removals += run.id.removals;
        }
        first = if self.now.runs.len() > 1 && removals * 3 >= changes { Some(0) } else { first };
        first.map(|first| self.merge_from(first)).transpose()
    }

    fn merge_from(&mut self, first: usize) -> Result<Merge> {
        let runs = &self.now.runs[first..];
        let count = runs.len();
        let sums = Sums::new(runs, &Entry::ALL, MERGE_READ_BLOCKS)?;
        Ok(Merge { first, count, sums, writer: self.new_run()? })
    }

    fn continue_merge(
        &mut self,
        mut merge: Merge,
        steps: &mut usize,
        garbage: &impl Fn(Entry) -> bool,
    ) -> Result<()> {
        let is_kept = |entry| merge.first > 0 || !garbage(entry);
        while let Some(entry) = merge.sums.peek() {
            if *steps == 0 {
                self.merge = Some(merge);
                return Ok(());
            }
            let changes = merge.sums.of_one_run();
            let count = changes.len().min(*steps);
            if count > 0 {
                let mut kept = changes[..count].iter().filter(|stored| is_kept(decode(stored).0));
                kept.try_for_each(|stored| merge.writer.push(stored))?;
                merge.sums.advance(count)?;
            } else {
                let change = merge.sums.take(entry)?;
                if change.1 != 0 && is_kept(entry) {
                    merge.writer.push(&encode(change))?;
                }
            }
            *steps -= count.max(1);
        }
        let run = merge.writer.finish()?;
        let merged = merge.first..merge.first + merge.count;
        let run = (run.id.changes > 0).then(|| Arc::new(run));
        let replaced: Vec<_> = self.now.runs.splice(merged, run).collect();
        // A run that no snapshot has need not wait for the next one to give back its space.
        for run in replaced.into_iter().filter_map(Arc::into_inner) {
            if !self.synced.contains(&run.id.number) {
                self.discard(run.id.number);
            }
        }
        Ok(())
    }

    /// The numbers of the files in the directory.
    fn numbers(&self) -> Result<Vec<u64>> {
        let names = self.disk.names(&self.directory).or_fail("cannot list", &self.directory)?;
        Ok(names.iter().filter_map(|name| start_of(name)).collect())
    }

    /// Creates the directory if it is missing.
    pub(crate) fn make_directory(&self) -> Result<()> {
        if self.disk.has_directory(&self.directory) {
            return Ok(());
        }
        self.disk.create_inside(&self.directory).or_fail("cannot create", &self.directory)
    }

    fn new_run(&mut self) -> Result<RunWriter> {
        self.make_directory()?;
        let number = match self.next_number {
            Some(number) => number,
            None => self.numbers()?.into_iter().max().map_or(0, |last| last.wrapping_add(1)),
        };
        self.next_number = Some(number.wrapping_add(1));
        RunWriter::create(&*self.disk, &self.directory, number)
    }

    /// Gives back the space of a run that is not needed, or could not be completed.
    fn discard(&self, number: u64) {
        // If this fails, `remove_unused` finds the file.
        let _ = self.disk.remove(&path_of(&self.directory, number));
    }

    /// Makes the runs of a snapshot durable, but not their names.
    pub(crate) fn sync(&mut self, snapshot: &Snapshot) -> Result<()> {
        let mut new = snapshot.runs.iter().filter(|run| !self.synced.contains(&run.id.number));
        new.try_for_each(|run| run.sync())?;
        self.synced = snapshot.runs.iter().map(|run| run.id.number).collect();
        Ok(())
    }

    /// Removes the files that neither the set needs, nor the snapshot that was synced last.
    pub(crate) fn remove_unused(&self) -> Result<()> {
        let mut used: Vec<u64> = self.now.runs.iter().map(|run| run.id.number).collect();
        used.extend(self.merge.iter().map(|merge| merge.writer.number()));
        used.extend(&self.synced);
        for number in self.numbers()?.into_iter().filter(|number| !used.contains(number)) {
            let path = path_of(&self.directory, number);
            self.disk.remove(&path).if_exists().or_fail("cannot remove", &path)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
