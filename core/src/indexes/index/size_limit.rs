//! An index whose files are too large for `max_total_bytes`. Its newest file is never removed, so
//! it would fill the disk.
//!
//! Once the index has outgrown the limit, an open store continues with smaller files, until
//! retention has removed the large one. A broker needs one size, so an opening builds the whole
//! index again instead.

use super::{Index, IndexSettings, Writer};

#[derive(Debug, Clone, Copy)]
pub(super) struct SizeLimit {
    max_bytes: u64,
    fitting: IndexSettings,
}

impl Index {
    /// New files get the `fitting` size once the index takes more than `max_bytes`. 0 is no limit.
    pub(crate) fn with_size_limit(self, max_bytes: u64, fitting: IndexSettings) -> Self {
        let largest = self.files.read().iter().map(|file| file.geometry().file_bytes()).max();
        let is_too_large = largest > Some(fitting.file_bytes());
        let size_limit =
            (max_bytes > 0 && is_too_large).then_some(SizeLimit { max_bytes, fitting });
        Self { size_limit, ..self }
    }

    /// Lets the next key begin a smaller file if the index has outgrown its limit.
    pub(super) fn check_size(&self, writer: &mut Writer) {
        let Some(limit) = self.size_limit.filter(|_| writer.smaller.is_none()) else { return };
        let files = self.files.read().clone();
        let found = files.iter().filter_map(|file| self.disk.find(file.path()).ok().flatten());
        if found.map(|file| file.allocated_bytes).sum::<u64>() > limit.max_bytes {
            writer.smaller = Some(limit.fitting);
        }
    }

    /// Whether an opening must discard all files, because the index has outgrown its limit.
    pub(crate) fn needs_smaller_files(&self) -> bool {
        let mut writer = self.writer.lock();
        self.check_size(&mut writer);
        writer.smaller.is_some()
    }
}
