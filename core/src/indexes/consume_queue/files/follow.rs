//! Queue files that another process creates, writes and removes.

use super::{QueueFiles, Units};
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, IfExists};

impl QueueFiles {
    /// Reads at most `max` units of one file, starting at number `from`. Opens the file by its
    /// name, because a file that is already open may have been removed.
    pub(in crate::indexes::consume_queue) fn read_now(&self, from: u64, max: u64) -> Result<Units> {
        let path = self.path(self.start_of(from));
        let file = self.shared.disk.open(&path, Access::Read).if_exists();
        match file.or_fail("cannot open", &path)? {
            Some(file) => self.read_open(&*file, from, from.saturating_add(max)),
            None => Ok(Units { kind: self.kind(), first: from, bytes: Vec::new() }),
        }
    }

    /// Adds the file that contains a unit to the list of files.
    pub(in crate::indexes::consume_queue) fn add_file_of(&self, number: u64) {
        self.add(self.start_of(number));
    }

    /// Closes the file that contains a unit. The next read opens it again.
    pub(in crate::indexes::consume_queue) fn forget_file_of(&self, number: u64) {
        self.shared.handles.forget((self.directory.serial, self.start_of(number)));
    }

    /// Replaces the list of files.
    pub(in crate::indexes::consume_queue) fn set_starts(&self, starts: Vec<u64>) {
        for start in std::mem::replace(&mut *self.starts.write(), starts) {
            self.shared.handles.forget((self.directory.serial, start));
        }
    }
}
