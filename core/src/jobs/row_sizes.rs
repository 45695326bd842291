//! The number and the size of the scheduled jobs in each log file, so that retention need not look
//! at each job.

use crate::collections::OrderedMap;

/// The records in one log file that wait for their time.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FileRows {
    /// The physical offset at which the file begins.
    pub(crate) start: u64,
    pub(crate) count: u64,
    pub(crate) bytes: u64,
}

#[derive(Debug)]
pub(super) struct RowSizes {
    file_bytes: u64,
    /// The sums have the rows before this physical offset, and no others.
    pub(super) counted_before: u64,
    files: OrderedMap<u64, FileRows>,
}

impl RowSizes {
    pub(super) fn new(file_bytes: u64) -> Self {
        Self { file_bytes: file_bytes.max(1), counted_before: 0, files: OrderedMap::new() }
    }

    pub(super) fn add(&mut self, offset: u64, size_bytes: u32) {
        if offset < self.counted_before {
            let start = offset - offset % self.file_bytes;
            let rows = self.files.entry(start).or_default();
            *rows = FileRows {
                start,
                count: rows.count + 1,
                bytes: rows.bytes + u64::from(size_bytes),
            };
        }
    }

    pub(super) fn remove(&mut self, offset: u64, size_bytes: u32) {
        let start = offset - offset % self.file_bytes;
        if offset < self.counted_before
            && let Some(rows) = self.files.get_mut(&start)
        {
            rows.count -= 1;
            rows.bytes -= u64::from(size_bytes);
            if rows.count == 0 {
                self.files.remove(&start);
            }
        }
    }

    /// The files that begin before a physical offset.
    pub(super) fn before(&self, end: u64) -> Vec<FileRows> {
        self.files.values().copied().take_while(|rows| rows.start < end).collect()
    }
}
