//! Chooses the store host, so that an id never names two messages.
//!
//! An id is the store host and a physical offset. If the end of the log moves back, new records get
//! the offsets of lost ones. A store cannot always notice that, as after the rollback of a
//! snapshot. So each opening draws a new host. Each record keeps the one with which it was
//! appended.
//!
//! The host is random, because two copies of one backup know nothing of each other.

use crate::checkpoint::HostNote;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::options::{FlushMode, Role, StoreOptions};
use crate::types::offset::host::draw_address;

/// Returns the note for the checkpoint of an opening that has found this end of the log.
pub(super) fn choose(options: &StoreOptions, before: LastShutdown, log_end: u64) -> HostNote {
    let last = before.notes.and_then(|notes| notes.host);
    HostNote {
        address: draw_address(last.map(|last| last.address)),
        appends_from: (options.role != Role::Slave).then_some(log_end),
        buffers_appends: options.transient_store_pool_enable
            && options.flush_mode == FlushMode::Async,
    }
}
