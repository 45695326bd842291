//! Queue files that another process creates, writes and removes.

use super::{QueueFiles, Units};
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, IfExists};

impl QueueFiles {
    /// Reads at most `max` units of one file, starting at the end of the queue. A file without a
    /// known unit does not stay open, because the next writer may remove it and create it again.
    pub(in crate::indexes::consume_queue) fn read_new(&self, end: u64, max: u64) -> Result<Units> {
        let to = end.saturating_add(max);
        if end > self.first_beside(end) {
            return self.read(end, to);
        }
        let path = self.path(self.start_of(end));
        let file = self.shared.disk.open(&path, Access::Read).if_exists();
        match file.or_fail("cannot open", &path)? {
            Some(file) => self.read_open(&*file, end, to),
            None => Ok(Units { kind: self.kind(), first: end, bytes: Vec::new() }),
        }
    }

    /// Whether the file with a unit is open, and was neither removed nor replaced.
    pub(in crate::indexes::consume_queue) fn keeps_file_of(&self, number: u64) -> bool {
        let start = self.start_of(number);
        let file = self.shared.handles.find((self.directory.serial, start));
        file.is_some_and(|file| file.is_at(&self.path(start)))
    }

    /// Adds the file that contains a unit to the list of files.
    pub(in crate::indexes::consume_queue) fn add_file_of(&self, number: u64) {
        self.add(self.start_of(number));
    }

    /// Closes all files. The next reads open them again.
    pub(in crate::indexes::consume_queue) fn close(&self) {
        let starts = self.starts.read().clone();
        for start in starts {
            self.shared.handles.forget((self.directory.serial, start));
        }
    }

    /// Replaces the list of files.
    pub(in crate::indexes::consume_queue) fn set_starts(&self, starts: Vec<u64>) {
        for start in std::mem::replace(&mut *self.starts.write(), starts) {
            self.shared.handles.forget((self.directory.serial, start));
        }
    }
}
