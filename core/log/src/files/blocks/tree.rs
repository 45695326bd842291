//! The entries of one log file, as a tree of three levels.
//!
//! A *node* has up to 64 entries. Those of a leaf describe blocks. When a node is full, its parent
//! gets an entry for all of it. In the file, each node is before its children, so the file grows at
//! its end. An entry is written once, unless it does not fit the log.

use std::io;
use std::ops::Range;

use super::entry::{Anchor, ENTRY_BYTES, Entry, Summary};
use crate::sys::disk::DiskFile;

const NODE_ENTRIES: usize = 64;
const NODE_BYTES: usize = NODE_ENTRIES * ENTRY_BYTES;
/// The height of the root. That of a leaf is 0.
const ROOT_HEIGHT: u32 = 2;

/// Entries that follow one another without a gap.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    height: u32,
    /// How many nodes are before it in the file.
    number: usize,
    /// The anchor before its first entry.
    previous: Anchor,
    pub(crate) entries: Vec<Entry>,
}

impl Node {
    pub(crate) fn is_leaf(&self) -> bool {
        self.height == 0
    }

    fn is_full(&self) -> bool {
        self.entries.len() == NODE_ENTRIES
    }

    /// The anchor at which an entry begins. The index can be that of the next new entry.
    pub(crate) fn anchor_before(&self, index: usize) -> Anchor {
        index.checked_sub(1).map_or(self.previous, |before| self.entries[before].anchor)
    }

    fn last_anchor(&self) -> Anchor {
        self.anchor_before(self.entries.len())
    }

    /// The indexes of the entries that have a part of a range of the log file.
    pub(crate) fn overlapping(&self, range: &Range<u32>) -> Range<usize> {
        if range.end <= self.previous.end || range.is_empty() {
            return 0..0;
        }
        let first = self.entries.partition_point(|entry| entry.anchor.end <= range.start);
        let last = self.entries.partition_point(|entry| entry.anchor.end < range.end);
        first..self.entries.len().min(last + 1)
    }

    /// The place of a child, without its entries.
    fn empty_child(&self, index: usize) -> Self {
        let nodes_in_each = if self.height == ROOT_HEIGHT { 1 + NODE_ENTRIES } else { 1 };
        Self {
            height: self.height - 1,
            number: self.number + 1 + index * nodes_in_each,
            previous: self.anchor_before(index),
            entries: Vec::new(),
        }
    }

    /// Tells the children of one file apart.
    pub(super) fn number_of_child(&self, index: usize) -> usize {
        self.empty_child(index).number
    }

    /// Whether another node describes exactly the records of one of its entries.
    pub(super) fn has_child(&self, index: usize, child: &Self) -> bool {
        child.previous == self.anchor_before(index)
            && child.last_anchor() == self.entries[index].anchor
    }

    /// The node that an entry sums up. `None` if it is damaged or stale.
    pub(crate) fn read_child(&self, index: usize, file: &dyn DiskFile) -> Option<Self> {
        let mut child = self.empty_child(index);
        child.read(file);
        self.has_child(index, &child).then_some(child)
    }

    /// Whether all nodes below it can be read.
    fn is_whole(&self, file: &dyn DiskFile) -> bool {
        let is_whole = |index| self.read_child(index, file).is_some_and(|it| it.is_whole(file));
        self.is_leaf() || (0..self.entries.len()).all(is_whole)
    }

    /// Reads its entries, up to the first one that is missing or damaged.
    fn read(&mut self, file: &dyn DiskFile) {
        let mut bytes = [0; NODE_BYTES];
        let count = file.read_full_at(&mut bytes, (self.number * NODE_BYTES) as u64).unwrap_or(0);
        for encoded in bytes[..count].as_chunks().0 {
            let Some(entry) = Entry::decode(encoded, self.last_anchor()) else { break };
            self.entries.push(entry);
        }
    }

    fn append(&mut self, entries: &[Entry], file: &dyn DiskFile) -> io::Result<()> {
        if self.entries.len() + entries.len() > NODE_ENTRIES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let offset = self.number * NODE_BYTES + self.entries.len() * ENTRY_BYTES;
        let mut bytes = Vec::with_capacity(entries.len() * ENTRY_BYTES);
        for entry in entries {
            entry.encode(self.last_anchor(), &mut bytes);
            self.entries.push(*entry);
        }
        file.write_all_at(&bytes, offset as u64)
    }

    /// Its entry in its parent.
    fn summed_up(&self) -> Entry {
        let mut summary = Summary::NOTHING;
        self.entries.iter().for_each(|entry| summary.join(&entry.summary));
        Entry { anchor: self.last_anchor(), summary }
    }
}

/// The three nodes that get the next entries. One after the other, they describe a log file from
/// its beginning on, as far as the index knows it.
#[derive(Debug, Clone)]
pub(crate) struct Outline {
    root: Node,
    branch: Node,
    leaf: Node,
}

impl Default for Outline {
    fn default() -> Self {
        Self::filled_by(&|_| {})
    }
}

impl Outline {
    /// Reads the entries up to the last one whose anchor `fits` the log.
    pub(crate) fn read(file: &dyn DiskFile, fits: &dyn Fn(Anchor) -> bool) -> Self {
        // As a rule all fit. This looks only at one page of the log then.
        let all = Self::filled_by(&|node| node.read(file));
        if all.anchor() == Anchor::default() || fits(all.anchor()) {
            return all;
        }
        Self::filled_by(&|node| {
            node.read(file);
            let last = node.entries.iter().rposition(|entry| fits(entry.anchor));
            node.entries.truncate(last.map_or(0, |last| last + 1));
        })
    }

    fn filled_by(fill: &dyn Fn(&mut Node)) -> Self {
        let next_child = |parent: &Node| {
            let mut child = parent.empty_child(parent.entries.len());
            if !parent.is_full() {
                fill(&mut child);
            }
            child
        };
        let previous = Anchor::default();
        let mut root = Node { height: ROOT_HEIGHT, number: 0, previous, entries: Vec::new() };
        fill(&mut root);
        let branch = next_child(&root);
        let leaf = next_child(&branch);
        Self { root, branch, leaf }
    }

    /// In the order of the log.
    pub(crate) fn nodes(&self) -> [&Node; 3] {
        [&self.root, &self.branch, &self.leaf]
    }

    /// The last record that it describes.
    pub(crate) fn anchor(&self) -> Anchor {
        self.leaf.last_anchor()
    }

    /// Whether all other nodes can be read, too.
    pub(crate) fn is_whole(&self, file: &dyn DiskFile) -> bool {
        self.nodes().iter().all(|node| node.is_whole(file))
    }

    /// Writes the entries of the next blocks, and those of the nodes that they fill.
    pub(crate) fn append(mut self, mut entries: &[Entry], file: &dyn DiskFile) -> io::Result<()> {
        loop {
            if self.leaf.is_full() {
                self.branch.append(&[self.leaf.summed_up()], file)?;
                self.leaf = self.branch.empty_child(self.branch.entries.len());
            }
            if self.branch.is_full() {
                self.root.append(&[self.branch.summed_up()], file)?;
                self.branch = self.root.empty_child(self.root.entries.len());
                self.leaf = self.branch.empty_child(0);
            }
            if entries.is_empty() {
                return Ok(());
            }
            let room = NODE_ENTRIES - self.leaf.entries.len();
            let (first, later) = entries.split_at(room.min(entries.len()));
            self.leaf.append(first, file)?;
            entries = later;
        }
    }
}
