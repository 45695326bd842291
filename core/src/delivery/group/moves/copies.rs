//! Finds the originals of the copies in a part of the log.
//!
//! A group first appends the copy of a message, and then marks the original as done. If the process
//! dies in between, only the log tells that the copy is there. The next opening asks this module
//! (`recovery.rs`), and so does a client whose leader has died during a retry.

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Records, find_at};

use crate::delivery::group::rules::record::{
    first_id, is_copy_in_own_queue, named_original, snoozes_of,
};
use crate::files::codec::RecordView;
use crate::files::codec::properties::{
    PROPERTY_JOB, PROPERTY_MOVED, PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_REAL_TOPIC,
};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::Result;
use crate::types::names::{group_of_failed, is_retry_topic};

/// A message whose retry or dead letter was being appended. Such a copy has RocketMQ's form, and
/// does not name its original.
pub(crate) struct RetryInDoubt<'a> {
    group: &'a str,
    message: &'a MessageView,
    id: String,
    /// The end of the log before the append.
    since: u64,
    /// An inner batch needs a copy for each of its messages.
    needed: u32,
    found: u32,
}

impl<'a> RetryInDoubt<'a> {
    /// `topic` is the topic from which the group has read the message.
    pub(crate) fn new(group: &'a str, topic: &str, message: &'a MessageView, since: u64) -> Self {
        let needed = message.record().message_count_in(topic);
        Self { group, message, id: first_id(topic, message), since, needed, found: 0 }
    }

    /// Counts a record of the log, if it is a copy of the message.
    pub(crate) fn examine(&mut self, record: &RecordView<'_>) {
        let goes_to = record.property(PROPERTY_REAL_TOPIC).unwrap_or_else(|| record.topic());
        let id = || record.property(PROPERTY_JOB).or(record.property(PROPERTY_ORIGIN_MESSAGE_ID));
        // The delivery of a retry, and a copy by retention, only continue an earlier record.
        let is_first =
            record.prepared_transaction_offset() == 0 && record.property(PROPERTY_MOVED).is_none();
        let attempt = |record: &RecordView<'_>| (record.reconsume_times(), snoozes_of(record));
        let is_copy = record.physical_offset().get() >= self.since
            && group_of_failed(&goes_to) == Some(self.group)
            && is_first
            && attempt(record) != attempt(&self.message.record())
            && id().is_some_and(|id| id == self.id);
        self.found += u32::from(is_copy);
    }

    pub(crate) fn has_any_copy(&self) -> bool {
        self.found > 0
    }

    /// Whether the log has all copies, so that the original counts as done.
    pub(crate) fn is_stored(&self) -> bool {
        self.found >= self.needed
    }
}

/// Reads the log from a physical offset on. Shows each record to the `retries`, and calls `moved`
/// with the original and the copy of each complete move. Passes damage.
pub(super) fn find_originals(
    log: &MappedFileQueue,
    from: u64,
    retries: &mut [RetryInDoubt<'_>],
    moved: &dyn Fn(&MessageView, &MessageView),
) -> Result<()> {
    // The last original with the topic of its copies, and the number of messages in these.
    let mut last = None;
    let mut copied = 0;
    let mut records = Records::new(log, from..log.committed().get(), CrcCheck::Skip);
    while let Some(copy) = records.next_intact()? {
        retries.iter_mut().for_each(|retry| retry.examine(&copy.record()));
        let Some(original) = moved_original(log, &copy) else { continue };
        let name = Some((original.physical_offset(), copy.topic().into_owned()));
        if last != name {
            last = name;
            copied = 0;
        }
        copied += copy.record().message_count();
        if copied >= original.record().message_count() {
            moved(&original, &copy);
        }
    }
    Ok(())
}

/// The record that a moved message names, if the log still has it.
fn moved_original(log: &MappedFileQueue, copy: &MessageView) -> Option<MessageView> {
    let original = find_at(log, named_original(copy)?)
        .filter(|it| it.physical_offset() < copy.physical_offset())?;
    // A program can pass on the property with a message of its own.
    let is_same_job = || first_id(&copy.topic(), copy) == first_id(&original.topic(), &original);
    let is_copy = is_copy_in_own_queue(copy) || is_retry_topic(&copy.topic()) && is_same_job();
    is_copy.then_some(original)
}
