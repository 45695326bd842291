//! Keeps what the scans of one open log have read of its block index, within a fixed size. Files
//! are named by the physical offset at which they begin.
//!
//! The log can have been cut and rewritten since. So the caller must compare an outline or a walked
//! anchor with the log before each use.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use super::entry::Anchor;
use super::tree::{Node, Outline};
use crate::collections::Sort;
use crate::runtime::opaque::opaque_debug;
use crate::sys::sync::Mutex;

/// With more entries, the cache begins anew. They take 3 MiB.
const MAX_ENTRIES: usize = 32 << 10;
/// The walked anchors of so many files are kept.
const MAX_WALKED_FILES: usize = 8;
/// For how long the answer of [`Cache::is_trusted`] is kept.
const TRUST_INTERVAL: Duration = Duration::from_secs(1);

/// The writer of the index, in the process that appends.
pub(crate) trait CatchUp: Send + Sync {
    /// Writes the entries of the newest blocks, without a wait for its thread.
    fn catch_up(&self);
}

opaque_debug!(CatchUp);

#[derive(Debug, Default)]
pub(crate) struct Cache {
    pub(crate) writer: OnceLock<Weak<dyn CatchUp>>,
    read: Mutex<Read>,
    /// Ascending anchors in parts of files that the index lacks. The most recent file is the last.
    walked: Mutex<VecDeque<(u64, Vec<Anchor>)>>,
    trust: Mutex<Option<(Instant, bool)>>,
}

#[derive(Debug, Default)]
struct Read {
    outlines: HashMap<u64, Arc<Outline>>,
    nodes: HashMap<(u64, usize), Arc<Node>>,
    /// Counts each outline and node as one entry more than it has.
    entries: usize,
}

impl Read {
    fn make_room(&mut self, entries: usize) {
        if self.entries + entries > MAX_ENTRIES {
            *self = Self::default();
        }
        self.entries += entries;
    }
}

impl Cache {
    pub(crate) fn outline(&self, file: u64) -> Option<Arc<Outline>> {
        self.read.lock().outlines.get(&file).cloned()
    }

    pub(crate) fn keep_outline(&self, file: u64, outline: Outline) -> Arc<Outline> {
        let size = |outline: &Outline| outline.nodes().map(size_of_node).iter().sum::<usize>();
        let outline = Arc::new(outline);
        let mut read = self.read.lock();
        read.make_room(size(&outline));
        let replaced = read.outlines.insert(file, Arc::clone(&outline));
        read.entries -= replaced.as_deref().map_or(0, size);
        outline
    }

    /// The node that an entry sums up. Calls `load` if the cache lacks it.
    pub(crate) fn child(
        &self,
        file: u64,
        (parent, index): (&Node, usize),
        load: &dyn Fn() -> Option<Node>,
    ) -> Option<Arc<Node>> {
        let key = (file, parent.number_of_child(index));
        let known = self.read.lock().nodes.get(&key).cloned();
        known.filter(|child| parent.has_child(index, child)).or_else(|| {
            let child = Arc::new(load()?);
            let mut read = self.read.lock();
            read.make_room(size_of_node(&child));
            read.nodes.insert(key, Arc::clone(&child));
            Some(child)
        })
    }

    /// The last walked anchor that begins at or before an index of a file. If that one does not
    /// `fit` the log, forgets all of this file.
    pub(crate) fn walked_before(
        &self,
        file: u64,
        index: u32,
        fits: &dyn Fn(Anchor) -> bool,
    ) -> Option<Anchor> {
        let found =
            self.walked.lock().iter().find(|it| it.0 == file).and_then(|(_, anchors)| {
                anchors[..anchors.partition_point(|anchor| anchor.start <= index)].last().copied()
            })?;
        if !fits(found) {
            self.walked.lock().retain(|(other, _)| *other != file);
            return None;
        }
        Some(found)
    }

    pub(crate) fn keep_walked(&self, file: u64, found: &[Anchor]) {
        let mut files = self.walked.lock();
        let known = files.iter().position(|(other, _)| *other == file);
        let (_, mut anchors) = known.and_then(|at| files.remove(at)).unwrap_or_default();
        let is_after_known = anchors.last().zip(found.first()).is_none_or(|(a, b)| a.end < b.end);
        anchors.extend_from_slice(found);
        if !is_after_known {
            anchors.order_by(|anchor| anchor.start);
            anchors.dedup();
        }
        if files.len() == MAX_WALKED_FILES {
            files.pop_front();
        }
        files.push_back((file, anchors));
    }

    /// Whether the index may be used. Calls `find_out`, unless that was done a moment ago.
    pub(crate) fn is_trusted(&self, find_out: &dyn Fn() -> bool) -> bool {
        let mut trust = self.trust.lock();
        let recent = trust.filter(|(at, _)| at.elapsed() < TRUST_INTERVAL);
        let (_, is_trusted) = *trust.insert(recent.unwrap_or_else(|| (Instant::now(), find_out())));
        if !is_trusted {
            *self.read.lock() = Read::default();
        }
        is_trusted
    }
}

fn size_of_node(node: &Node) -> usize {
    node.entries.len() + 1
}
