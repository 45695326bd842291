//! The checkpoint's note on where the log begins. It tells a lost oldest file from a removed one.
//!
//! A store records its new beginning before it removes a file. RocketMQ and versions before 0.7.0
//! do not, so the note must not count once they have had the store. Such a version overwrites it
//! with zeros when it opens the store. RocketMQ leaves it there, but changes the
//! [mark in the file `lock`](LockMark) before it removes anything.

use std::ops::Range;
use std::path::Path;

use crate::files::codec::read_i64;
use crate::files::lock::{AbortMarker, LockMark};
use crate::runtime::error::{Error, Result};
use crate::sys::disk::Disk;
use crate::types::status::Status;

const MAGIC: &[u8; 8] = b"CAIRNBEG";
/// Four offsets, the flags, and a checksum.
pub(super) const BEGINNING_BYTES: usize = 40;
const IS_ACCEPTED: u8 = 1;
/// The size of RocketMQ's fields.
const FIELDS_BYTES: usize = 40;
/// A read that meets a write of the checkpoint can find a wrong checksum.
const READINGS: usize = 2;

/// Where a log begins, and which files it has lost before that.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Beginning {
    /// The log must have the file that begins at this physical offset.
    pub first_offset: u64,
    lost_from: u64,
    lost_to: u64,
    /// Of a file before this physical offset, it is not known whether it was removed or lost.
    doubtful_to: u64,
    /// Whether an operator has accepted the loss.
    is_accepted: bool,
}

impl Beginning {
    /// What a store has recorded. Call this after its oldest file was found to begin at
    /// `first_file`, because a removal is recorded before it happens.
    pub fn read(disk: &dyn Disk, store_path: &Path, first_file: u64) -> Result<Self> {
        let unknown = Self { first_offset: first_file, ..Self::default() };
        if first_file == 0 {
            return Ok(unknown);
        }
        // An opening sets the mark after it has written the checkpoint.
        let is_marked = LockMark::is_set(disk, store_path)?;
        let mut doubtful_to = first_file;
        for _ in 0..READINGS {
            let Some(known) = super::read(disk, store_path)? else { continue };
            // RocketMQ or an earlier version may have had the store.
            if !is_marked || known.notes.is_some() {
                doubtful_to = 0;
            }
            let Some(notes) = known.notes else { continue };
            let Some(mut recorded) = notes.beginning else { continue };
            if !is_marked {
                return Ok(Self { doubtful_to: recorded.removed_from(), ..unknown });
            }
            // A store that removes files can have done so after its checkpoint was copied.
            let lacks_files = (1..first_file).contains(&recorded.first_offset);
            if lacks_files && notes.copied && AbortMarker::exists(disk, store_path)? {
                recorded.first_offset = first_file;
                recorded.doubtful_to = first_file;
            }
            return Ok(recorded);
        }
        Ok(Self { doubtful_to, ..unknown })
    }

    /// The note for a log whose oldest file is found at this physical offset. Files may have been
    /// lost, or put back.
    #[must_use]
    pub fn found_at(self, first_file: u64) -> Self {
        let doubtful_to = self.doubtful_to.min(first_file);
        let whole = Self { first_offset: first_file, doubtful_to, ..Self::default() };
        if first_file > self.first_offset && !self.has_open_loss() {
            let doubtful_to = self.removed_from();
            Self { lost_from: self.first_offset, lost_to: first_file, doubtful_to, ..whole }
        } else if first_file > self.first_offset {
            Self { lost_from: self.lost_from, lost_to: first_file, ..whole }
        } else if first_file > self.lost_from {
            let lost_to = self.lost_to.min(first_file);
            Self { first_offset: first_file, lost_to, doubtful_to, ..self }
        } else {
            whole
        }
    }

    /// The physical offsets of the files that were lost last, also after that was accepted.
    pub fn lost(self) -> Range<u64> {
        self.lost_from..self.lost_to
    }

    /// Whether the missing file that began at a physical offset is not known to have been removed.
    pub fn may_have_lost(self, start: u64) -> bool {
        start < self.doubtful_to || self.lost().contains(&start)
    }

    /// All missing files from this physical offset on were removed.
    fn removed_from(self) -> u64 {
        self.doubtful_to.max(self.lost_to)
    }

    /// Whether files are lost, and no operator has accepted that.
    pub fn has_open_loss(self) -> bool {
        !self.lost().is_empty() && !self.is_accepted
    }

    pub(crate) fn accepted(self) -> Self {
        Self { is_accepted: !self.lost().is_empty(), ..self }
    }

    /// The error for an open loss. `log_file` is the path of another file of the log.
    pub(crate) fn error(self, log_file: &Path) -> Option<Error> {
        let Self { lost_from, lost_to, .. } = self;
        self.has_open_loss().then(|| {
            Error::new(Status::MissingFile, "the oldest commit log file is lost")
                .at_path(log_file.with_file_name(format!("{lost_from:020}")))
                .at_offset(lost_from)
                .expected(format!("records up to {lost_to}"), "none")
        })
    }

    /// The checksum also covers RocketMQ's fields in the `file`. So the note is void after its
    /// appends, also in a copy that lacks `lock`.
    pub(super) fn encode(self, file: &[u8]) -> Vec<u8> {
        let offsets = [self.first_offset, self.lost_from, self.lost_to, self.doubtful_to];
        let mut block = offsets.map(u64::to_be_bytes).concat();
        block.extend(u32::from(u8::from(self.is_accepted) * IS_ACCEPTED).to_be_bytes());
        let fields = file.get(..FIELDS_BYTES).unwrap_or_default();
        block.extend(crc32fast::hash(&[&MAGIC[..], fields, &block].concat()).to_be_bytes());
        block
    }

    pub(super) fn decode(file: &[u8], block: &[u8]) -> Option<Self> {
        let offset = |at| read_i64(block, at).map(i64::cast_unsigned);
        let note = Self {
            first_offset: offset(0)?,
            lost_from: offset(8)?,
            lost_to: offset(16)?,
            doubtful_to: offset(24)?,
            is_accepted: *block.get(35)? & IS_ACCEPTED != 0,
        };
        block.starts_with(&note.encode(file)).then_some(note)
    }
}
