//! Loads the files in `config/` when a store is opened.

use std::path::Path;
use std::sync::Arc;

use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::state::{ConsumerOffsets, DelayOffsets, Topics};
use crate::sys::disk::Disk;

/// The content of the state files. `open` reads them before it changes any file, because it fails
/// if one is damaged.
#[derive(Default)]
pub(crate) struct StateFiles {
    /// `None` if `consume_queue_enable` is off.
    pub(crate) groups: Option<(ConsumerOffsets, Topics)>,
    pub(crate) delays: Option<DelayOffsets>,
}

impl StateFiles {
    pub(crate) fn load(disk: &Arc<dyn Disk>, path: &Path, options: &StoreOptions) -> Result<Self> {
        if !options.consume_queue_enable {
            return Ok(Self::default());
        }
        let offsets = ConsumerOffsets::load(Arc::clone(disk), path)?;
        let groups = Some((offsets, Topics::load(Arc::clone(disk), path)?));
        Ok(Self { groups, delays: Self::delay_offsets(disk, path, options)? })
    }

    /// `None` if the file is damaged, and the store does not deliver delayed messages.
    pub(crate) fn delay_offsets(
        disk: &Arc<dyn Disk>,
        path: &Path,
        options: &StoreOptions,
    ) -> Result<Option<DelayOffsets>> {
        let offsets = DelayOffsets::load(Arc::clone(disk), path);
        if options.schedule_enable { offsets.map(Some) } else { Ok(offsets.ok()) }
    }
}
