//! The attempts that were running when their jobs were revoked. None of them is retried.
//!
//! | The call | Its attempts | The job ends as |
//! |---|---|---|
//! | `cancel_job` | must stop | cancelled |
//! | any other | may finish | finished if the worker acknowledges it, and otherwise cancelled |
//!
//! The position of a group does not tell an acknowledged job from a *dropped* one, whose attempt
//! has failed or was given back. So each drop gets a further control record.
//!
//! The control record of a cancellation takes the unique key out of the table. It keeps a copy of
//! the key, which counts while the job is running.

use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use super::{Revocation, SPARED_BYTES, group_queue_hash, is_listed, queue_hash};
use crate::files::codec::RecordView;
use crate::files::codec::properties::{PROPERTY_DELETES, PROPERTY_RUNNING, PROPERTY_STOPS};
use crate::indexes::sorted_set::Entry;
use crate::job_types::jobs::JobState;
use crate::jobs::Jobs;
use crate::jobs::apply::hash_in;
use crate::jobs::record::Identity;
use crate::jobs::table::{Table, kind};
use crate::jobs::unique_keys::{Item, UsedKey};
use crate::runtime::error::Result;

/// The longest value of [`PROPERTY_RUNNING`]. All properties of a record can have 32 KiB.
const MAX_RUNNING_BYTES: u64 = 30_000;

/// The value of [`PROPERTY_RUNNING`].
#[derive(Debug, Default)]
pub(in crate::jobs) struct RunningAttempts {
    /// Those that may finish, in the form of the spared messages.
    messages: Vec<(u64, u64, u64)>,
    /// The unique key that they hold.
    key: Option<Item>,
}

impl RunningAttempts {
    fn of(control: &MessageView) -> Option<Self> {
        let (messages, key) =
            serde_json::from_slice(control.property(PROPERTY_RUNNING)?.as_bytes()).ok()?;
        Some(Self { messages, key })
    }

    /// Leaves out what would not fit into a record. `None` if nothing is left.
    fn encode(&self, file_bytes: u64) -> Option<String> {
        if self.messages.is_empty() && self.key.is_none() {
            return None;
        }
        let max_bytes = MAX_RUNNING_BYTES.min(file_bytes / 4);
        let max_items = (max_bytes / SPARED_BYTES) as usize;
        let messages = self.messages.get(..max_items).unwrap_or(&self.messages);
        let text = serde_json::to_string(&(messages, &self.key)).ok()?;
        (text.len() as u64 <= max_bytes).then_some(text)
    }
}

/// The name under which a control record lists the messages of a topic that a group has dropped. No
/// topic has such a name.
fn name_of_dropped(group: &str, topic: &str) -> String {
    format!("{topic}@{group}")
}

impl Revocation {
    /// Records that a group is running these messages of a queue.
    pub(crate) fn add_running(&mut self, group: &str, queue: (&str, i32), offsets: Range<u64>) {
        if self.stops {
            return;
        }
        let hash = group_queue_hash(group, queue.0, queue.1);
        match self.running.messages.last_mut() {
            Some((last, _, end)) if *last == hash && *end == offsets.start => *end = offsets.end,
            _ => self.running.messages.push((hash, offsets.start, offsets.end)),
        }
        self.spare(group, queue, offsets);
    }

    /// Lets the key that this cancellation frees count until the running attempts have ended.
    pub(crate) fn hold_key(&mut self, table: &Table) -> Result<()> {
        if let Some(key) = &self.key {
            self.running.key = table.item(hash_in(self.topic.as_bytes(), key.as_bytes()))?;
        }
        Ok(())
    }

    /// The properties of the control record, in a log with files of this size.
    pub(crate) fn properties(&self, file_bytes: u64) -> Vec<(&'static str, String)> {
        let mut properties = vec![(PROPERTY_STOPS, self.stops.to_string())];
        properties.extend(self.deletes.then(|| (PROPERTY_DELETES, true.to_string())));
        properties.extend(self.running.encode(file_bytes).map(|text| (PROPERTY_RUNNING, text)));
        properties
    }
}

impl Jobs {
    /// Like [`Table::must_stop`].
    pub(crate) fn must_stop(&self, record: &RecordView<'_>) -> Result<bool> {
        Ok(self.is_revoked(record)? && self.with_revocations(|table| table.must_stop(record))?)
    }

    /// The use of a unique key by a job that is cancelled, but still running.
    pub(crate) fn key_of_cancelled(
        &self,
        table: &mut Table,
        topic: &str,
        key: &str,
    ) -> Result<Option<UsedKey>> {
        if table.summary.last_revocation == 0 {
            return Ok(None);
        }
        let control = table.last_marker(topic, key)?.and_then(|offset| find_at(&table.log, offset));
        let item = control.and_then(|control| RunningAttempts::of(&control)?.key);
        let Some(used) = item.and_then(|item| UsedKey::of(item, topic, key)) else {
            return Ok(None);
        };
        let states = self.states_in_topic(table, used.first.physical_offset.get(), topic)?;
        for running in states.iter().filter(|one| one.state == JobState::Running) {
            if table.is_revoked(&running.message.record())? {
                return Ok(Some(used));
            }
        }
        Ok(None)
    }
}

impl Table {
    /// Whether a cancellation has asked the workers of a record to stop. Those of version 0.2.0 do
    /// not say it, and all of them mean it.
    pub(crate) fn must_stop(&self, record: &RecordView<'_>) -> Result<bool> {
        let revocation = self.revocation_of(record, &Identity::of(record))?;
        let Some(Entry(kind::REVOKED, [id, first_control, _])) = revocation else {
            return Ok(false);
        };
        let control_records =
            self.entries(kind::REVOKED, &[id])?.into_iter().map(|entry| entry.1[1]);
        let mut control_records = control_records
            .filter(|at| *at >= first_control)
            .filter_map(|at| find_at(&self.log, at));
        Ok(control_records
            .any(|control| control.property(PROPERTY_STOPS).is_none_or(|stops| stops == "true")))
    }

    pub(in crate::jobs) fn is_dropped(&self, group: &str, record: &RecordView<'_>) -> Result<bool> {
        let hash = queue_hash(&name_of_dropped(group, &record.topic()), record.queue_id());
        let control_records =
            self.entries(kind::REVOKED_UNIT, &[hash, record.queue_offset().get()])?;
        Ok(control_records.iter().any(|control| control.1[2] > record.physical_offset().get()))
    }

    /// The control record which says that a group has dropped a revoked job. `None` if the job
    /// counts as cancelled without one.
    pub(crate) fn revocation_of_drop(
        &self,
        group: &str,
        job: &RecordView<'_>,
    ) -> Result<Option<Revocation>> {
        let identity = Identity::of(job);
        let Some(revocation) = self.revocation_of(job, &identity)? else { return Ok(None) };
        let running =
            self.control_record_of(revocation)?.and_then(|control| RunningAttempts::of(&control));
        let Some(running) = running else { return Ok(None) };
        // The worker can have an earlier record of the job than the group.
        for record in self.records_of(identity.id)?.iter().rev().map(MessageView::record) {
            if is_listed(&running.messages, group, &record) && !self.is_dropped(group, &record)? {
                let mut control = Revocation::new(&name_of_dropped(group, &record.topic()));
                let offset = record.queue_offset().get();
                control.queued.push((record.queue_id(), offset, offset + 1));
                return Ok(Some(control));
            }
        }
        Ok(None)
    }
}
