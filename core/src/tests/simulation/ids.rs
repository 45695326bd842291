//! An id names one job for ever: no record gets the id of an earlier one, and the id of a lost
//! record finds nothing.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::audit::find_in;
use super::failure::{Checked, ensure};
use super::plan::{GROUPS, TOPICS};
use super::run::Run;
use crate::{JobState, Message, MessageView, PhysicalOffset, Store};

/// The physical offset and the id of each record that the run has seen. No failure takes them back.
#[derive(Debug, Default)]
pub(super) struct UsedIds(BTreeSet<(u64, String)>);

impl UsedIds {
    /// Checks a new record against the lost ones that were at its offset, and records its id.
    pub(super) fn add(&mut self, store: &Store, record: &MessageView) -> Checked {
        let offset = record.physical_offset().get();
        let id = record.offset_message_id();
        for (_, lost) in self.0.range((offset, String::new())..(offset + 1, String::new())) {
            ensure!(*lost != id, "an id is used again", "{id}");
            for group in GROUPS {
                let state = store.job_state(group, lost)?;
                ensure!(state == JobState::Unknown, "a lost id finds a job", "{lost}: {state:?}");
            }
        }
        self.0.insert((offset, id));
        Ok(())
    }
}

impl Run {
    /// Checks that a restart has changed the host.
    pub(super) fn check_store_host(&self, before: SocketAddr) -> Checked {
        ensure!(self.store().store_host() != before, "a restart keeps the host", "{before}");
        Ok(())
    }

    /// Restores the last backup twice, beside the store. Its jobs keep their ids in both copies.
    pub(super) fn restore_backup(&self) -> Checked {
        for _ in 0..2 {
            let restored = self.machine.open_restored()?;
            for found in find_in(&restored)? {
                let is_known = self.model.find_job(&found.label, &found.id).is_some();
                ensure!(is_known, "a restore changes the id of a job", "{found:?}");
            }
            self.check_ids_of_successor(&restored, restored.recovery_report().end_offset)?;
        }
        Ok(())
    }

    /// Lets a restored store or a promoted slave append, and checks the ids of its own records.
    pub(super) fn check_ids_of_successor(
        &self,
        successor: &Store,
        copied_end: PhysicalOffset,
    ) -> Checked {
        successor.deliver_due();
        successor.append(&Message::new(TOPICS[0], b"new"))?;
        successor.dispatch_all()?;
        for record in successor.scan_records(copied_end)? {
            self.used_ids.borrow_mut().add(successor, &record?)?;
        }
        Ok(())
    }
}
