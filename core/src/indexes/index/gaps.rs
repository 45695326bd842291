//! Gaps in the index, where a file was removed or is damaged.

use std::ops::Range;

use super::Index;

impl Index {
    /// The parts of the log between the index files, whose keys are in no file. The log begins at
    /// `log_min`. The part after [`Index::end_offset`] is not included.
    pub(crate) fn gaps(&self, log_min: u64) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        // An index may begin later than its log. So keys before the first file are missing only if
        // a damaged file had them.
        let mut from = None;
        for file in self.files.read().iter() {
            let header = file.header();
            if file.is_damaged() {
                from = from.or(Some(log_min));
            } else if !header.is_empty() {
                // Includes the first record of this file, because the missing file may have had
                // other keys of that record.
                gaps.extend(from.map(|from| log_min.max(from)..header.begin_offset + 1));
                from = Some(header.end_offset);
            }
        }
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }
}
