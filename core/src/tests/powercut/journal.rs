//! The journal of a disk: all its changes step by step, and the promises in between.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::ops::Range;
use std::sync::Arc;

/// The bytes that a file system usually writes together.
pub(super) const PAGE: usize = 4096;

/// A page's bytes.
pub(super) type Page = Arc<[u8; PAGE]>;

/// The file or directory that a name refers to, by number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Node {
    File(usize),
    Directory(usize),
}

/// A file that never changes. Missing pages are zeros.
#[derive(Debug, Clone, Default)]
pub(super) struct ImageFile {
    pub(super) length: u64,
    pub(super) pages: BTreeMap<usize, Page>,
}

/// A disk that never changes. The first directory is that of the store.
#[derive(Debug, Clone)]
pub(super) struct Image {
    pub(super) directories: Vec<BTreeMap<OsString, Node>>,
    pub(super) files: Vec<ImageFile>,
}

impl Image {
    /// An empty disk.
    pub(super) fn empty() -> Self {
        Self { directories: vec![BTreeMap::new()], files: Vec::new() }
    }

    /// Writes the files into a directory of the real machine.
    pub(super) fn lay(&self, root: &std::path::Path) -> std::io::Result<()> {
        self.lay_directory(0, root)
    }

    fn lay_directory(&self, number: usize, path: &std::path::Path) -> std::io::Result<()> {
        std::fs::create_dir_all(path)?;
        for (name, node) in &self.directories[number] {
            match *node {
                Node::Directory(directory) => self.lay_directory(directory, &path.join(name))?,
                Node::File(file) => {
                    let file = &self.files[file];
                    let mut bytes = vec![0; file.length.next_multiple_of(PAGE as u64) as usize];
                    for (&page, found) in &file.pages {
                        if let Some(target) = bytes.get_mut(page * PAGE..(page + 1) * PAGE) {
                            target.copy_from_slice(&found[..]);
                        }
                    }
                    bytes.truncate(file.length as usize);
                    std::fs::write(path.join(name), bytes)?;
                }
            }
        }
        Ok(())
    }
}

/// A change of the names in a directory, in one step.
#[derive(Debug, Clone)]
pub(super) struct NameChange {
    pub(super) directory: usize,
    pub(super) clears: Option<OsString>,
    pub(super) sets: Option<(OsString, Node)>,
}

impl NameChange {
    /// Adds a name.
    pub(super) fn set(directory: usize, name: OsString, node: Node) -> Self {
        Self { directory, clears: None, sets: Some((name, node)) }
    }

    /// Applies the change.
    pub(super) fn apply(&self, directories: &mut Vec<BTreeMap<OsString, Node>>) {
        let highest = match self.sets {
            Some((_, Node::Directory(made))) => made.max(self.directory),
            _ => self.directory,
        };
        if directories.len() <= highest {
            directories.resize(highest + 1, BTreeMap::new());
        }
        let names = &mut directories[self.directory];
        if let Some(name) = &self.clears {
            names.remove(name);
        }
        if let Some((name, node)) = &self.sets {
            names.insert(name.clone(), *node);
        }
    }
}

/// One of the changes that an operation makes.
#[derive(Debug, Clone)]
pub(super) enum Change {
    /// The file exists, but has no name yet.
    Made { file: usize },
    /// A page gets these bytes.
    Page { file: usize, page: usize, bytes: Page },
    /// A file gets this length.
    Length { file: usize, length: u64 },
    /// The bytes and the length of a file become durable.
    SyncFile(usize),
    /// These pages of a file become durable.
    SyncPages { file: usize, pages: Range<usize> },
    /// Names in a directory change.
    Name(NameChange),
    /// The names in a directory become durable.
    SyncDirectory(usize),
}

/// Something that a caller was told and may rely on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Promise {
    /// The log before this physical offset survives a power failure.
    Durable(u64),
    /// A group's offset in a queue survives a power failure.
    Committed { queue_id: i32, offset: u64 },
}

/// One operation. The power can be cut after it.
#[derive(Debug, Clone)]
pub(super) struct Step {
    pub(super) what: String,
    pub(super) changes: Vec<Change>,
    /// The promises between this operation and the next.
    pub(super) promises: Vec<Promise>,
}

/// The first state of a disk and all its changes.
#[derive(Debug, Clone)]
pub(super) struct Journal {
    pub(super) start: Image,
    pub(super) steps: Vec<Step>,
    promised: u64,
}

impl Journal {
    /// A journal without changes.
    pub(super) fn new(start: Image) -> Self {
        let first = Step { what: "begin".to_owned(), changes: Vec::new(), promises: Vec::new() };
        Self { start, steps: vec![first], promised: 0 }
    }

    /// Adds an operation.
    pub(super) fn push(&mut self, what: String, changes: Vec<Change>) {
        self.steps.push(Step { what, changes, promises: Vec::new() });
    }

    /// Adds a promise that was made after the last operation.
    pub(super) fn promise(&mut self, promise: Promise) {
        if let Promise::Durable(position) = promise {
            if position <= self.promised {
                return;
            }
            self.promised = position;
        }
        if let Some(last) = self.steps.last_mut() {
            last.promises.push(promise);
        }
    }
}
