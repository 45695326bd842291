//! Gaps in the index, where a file was removed, is damaged, or is an older copy.

use std::ops::Range;

use super::Index;
use crate::runtime::error::Result;

impl Index {
    /// A number for the checkpoint, which changes if one of the files is gone that begin at or
    /// before a physical offset.
    pub(crate) fn fingerprint(&self, end: u64) -> u32 {
        let mut crc = crc32fast::Hasher::new();
        for header in self.files.read().iter().map(|file| file.header()) {
            if !header.is_empty() && header.begin_offset <= end {
                crc.update(&header.begin_offset.to_be_bytes());
            }
        }
        crc.finalize()
    }

    /// Whether the files are those of a [fingerprint](Self::fingerprint). An older copy of a file
    /// begins at the same record, but is not full although another file follows.
    pub(crate) fn has_files(&self, fingerprint: u32, end: u64) -> bool {
        let are_full = self.files.read().iter().rev().skip(1).all(|file| file.room() == 0);
        are_full && self.fingerprint(end) == fingerprint
    }

    /// The parts of the log between the index files, each with the records at both borders, because
    /// a missing file may have had other keys of them. The part after [`Index::end_offset`] is not
    /// included.
    ///
    /// An index of RocketMQ may begin later than its log. So the part before the first file is a
    /// gap only `with_beginning`, or if a damaged file had it.
    pub(crate) fn gaps(&self, with_beginning: bool) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        let mut from = with_beginning.then_some(0);
        for file in self.files.read().iter() {
            let header = file.header();
            if file.is_damaged() {
                from = from.or(Some(0));
            } else if !header.is_empty() {
                gaps.extend(from.map(|from| from..header.begin_offset + 1));
                from = Some(header.end_offset);
            }
        }
        gaps
    }

    /// The number of keys of a record in the files that begin or end with this record.
    pub(crate) fn keys_at_borders(&self, offset: u64) -> Result<usize> {
        let files = self.files.read().clone();
        let mut count = 0;
        for file in &files {
            let header = file.header();
            let counted = match offset {
                _ if header.is_empty() => continue,
                _ if offset == header.end_offset => file.count_last(&*self.disk, offset),
                _ if offset == header.begin_offset => file.count_first(&*self.disk),
                _ => continue,
            };
            count += match counted {
                // Retention has just removed the file, with its records.
                Err(error) if error.is_not_found() => 0,
                counted => counted? as usize,
            };
        }
        Ok(count)
    }

    /// The part of the log that the newest file with this physical offset covers.
    pub(crate) fn part_of(&self, offset: u64) -> Option<Range<u64>> {
        let files = self.files.read();
        files.iter().rev().map(|file| file.header().part()).find(|part| part.contains(&offset))
    }
}
