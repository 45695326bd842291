//! A directory that stays the same one when it is moved, or when a link to it changes.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::at::open_directory;
use super::own::Own;
use super::{Kernel, Os};
use crate::sys::disk::{Disk, Held, HeldDisk};
use crate::sys::sync::Mutex;

/// A directory, which is found by its name until it is held.
#[derive(Debug)]
pub struct HeldDirectory {
    name: PathBuf,
    held: Mutex<Option<Arc<Held>>>,
}

impl HeldDirectory {
    /// `name` is an absolute path.
    pub fn new(name: PathBuf) -> Self {
        Self { name, held: Mutex::default() }
    }

    /// The path that the program gave.
    pub fn name(&self) -> &Path {
        &self.name
    }

    /// From now on, this is the directory that has its name at present.
    pub fn hold(&self) -> io::Result<()> {
        self.keep(Own::new(open_directory(&self.name)?)?);
        Ok(())
    }

    fn keep(&self, directory: Own<File>) {
        let directories = vec![(self.name.clone(), directory)];
        let held = Held { directories, locked: Vec::new(), alarm: Arc::default() };
        *self.held.lock() = Some(Arc::new(held));
    }

    /// The same directory, for a child made by `fork`.
    pub fn for_child(&self) -> io::Result<Self> {
        // A thread of the parent may have had the lock. Then the name must do.
        let held = self.held.try_lock().and_then(|held| held.clone());
        let child = Self::new(self.name.clone());
        child.keep(Own::new(open_directory(&self.path_of(held.as_deref())?)?)?);
        Ok(child)
    }

    pub fn is_held(&self) -> bool {
        self.held.lock().is_some()
    }

    pub fn release(&self) {
        self.held.lock().take();
    }

    /// A path that leads to the directory now. Fails if it was removed.
    pub fn path(&self) -> io::Result<PathBuf> {
        let held = self.held.lock().clone();
        self.path_of(held.as_deref())
    }

    fn path_of(&self, held: Option<&Held>) -> io::Result<PathBuf> {
        let directory = held.and_then(|held| held.directories.first()).map(|(_, one)| one);
        let Some(directory) = directory.filter(|one| !one.is_at(&self.name)) else {
            return Ok(self.name.clone());
        };
        let path = Os::present_path(directory.get()?)?;
        if directory.is_at(&path) { Ok(path) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    /// A file system in which all paths below the name lead into this directory.
    pub fn disk(&self) -> Arc<dyn Disk> {
        let disk = HeldDisk::default();
        self.held.lock().iter().for_each(|held| disk.hold(held));
        Arc::new(disk)
    }
}
