//! Lets a scan with a name save its position.

use std::sync::Arc;

use super::source::check_was_read;
use super::{Positions, Scan};
use crate::runtime::error::{Error, Result};
use crate::runtime::opaque::opaque_debug;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The name of a scan. It is held until this is dropped, or its store is closed.
pub(crate) trait SavePosition: Send + Sync {
    /// Makes an offset of the scan durable as the position of the name.
    fn commit(&self, positions: &Positions, offset: PhysicalOffset) -> Result<()>;

    /// Lets another scan have the name. Later commits fail.
    fn release(&self);
}

opaque_debug!(SavePosition);

impl Scan {
    /// Saves the position of a scan with a [name](crate::ScanOptions::name), and syncs it. The next
    /// scan with that name begins after the messages that this one has returned or filtered out.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the scan has no name.
    /// - [`Status::StoreClosed`], [`Status::Forked`]: its store is not open in this process.
    /// - [`Status::Corruption`]: a repair has cut the log since the scan began, or its file was
    ///   deleted or moved away, as by a restore. Open the reader and the scan again.
    /// - [`Status::Io`]: the file of the name cannot be written.
    pub fn commit(&self) -> Result<()> {
        self.commit_at(self.offset())
    }

    /// Like [`Self::commit`], for an earlier offset of the scan. It never moves the name back.
    #[doc(hidden)]
    pub fn commit_at(&self, offset: PhysicalOffset) -> Result<()> {
        let (name, positions) = Self::name_of(Some(self))?;
        check_was_read(offset, self.offset())?;
        name.commit(positions, offset)
    }

    /// Fails unless there is a scan, and it has a name.
    pub(crate) fn name_of(
        scan: Option<&Self>,
    ) -> Result<(&Arc<dyn SavePosition>, &Arc<Positions>)> {
        scan.and_then(|scan| Some((scan.name.as_ref()?, scan.positions()))).ok_or_else(|| {
            Error::new(Status::InvalidArgument, "only a scan with a name can commit")
                .advise("open it with the option name")
        })
    }

    pub(crate) fn held_name(&self) -> Option<&Arc<dyn SavePosition>> {
        self.name.as_ref()
    }

    pub(crate) fn holding(self, name: Arc<dyn SavePosition>) -> Self {
        Self { name: Some(name), is_plain: false, ..self }
    }
}
