//! The tail of a topic or of the whole log. It reads the log, with the rules of a queue's tail.

use cairnlog_log::Scan;
use cairnlog_log::internals::{
    Selection, check_none_lost, check_topic, open_tail, read_checkpoint_if_possible, warn_of_missed,
};

use super::{ReadableStore, WrittenBy};
use crate::filter::Filter;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl ReadableStore {
    /// Returns the tail of a topic: an iterator over all its queues, in the order of the log, which
    /// can wait for new messages. It begins at a physical offset, such as the [`Scan::offset`] of
    /// an earlier one, or 0. It needs no consume queues.
    ///
    /// It has the two rules of the tail of a queue. If the writer has
    /// [`FlushMode::Sync`](crate::FlushMode::Sync), it returns only durable messages, unless
    /// `read_uncommitted` is set. If retention has removed the next messages, it continues with the
    /// first one that is there. It logs a warning if it may have missed messages of its topic.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::OffsetOutOfRange`]: the physical offset is after the end of the log. Or it is
    ///   not 0, and the queues show that retention has already removed messages of the topic after
    ///   it. With the option `strict_tail`, also if no queues show that it has not.
    /// - [`Status::MissingFile`]: the oldest log file is lost, and the tail would need it.
    pub fn follow(&self, topic: &str, from: PhysicalOffset, filter: Filter) -> Result<Scan> {
        check_topic(topic)?;
        self.tail_log(Some(topic), from, Some(filter))
    }

    /// Like [`Self::follow`], for any name of a topic, or for the whole log. There each removed
    /// record is a missed one.
    #[doc(hidden)]
    pub fn tail_log(
        &self,
        topic: Option<&str>,
        from: PhysicalOffset,
        filter: Option<Filter>,
    ) -> Result<Scan> {
        let readable = self.log_for("scan")?;
        let log = readable.files_now()?;
        let first = self.min_offset();
        let is_strict = self.options().is_some_and(|options| options.strict_tail);
        if from.get() > 0 && from < first && log.after_last_removed(from.get()).is_none() {
            check_none_lost(log, from.get())?;
            let has_lost = topic.map_or(Ok(Some(true)), |it| self.has_lost_since(it, from))?;
            let what = match has_lost {
                Some(true) => Some("retention has removed messages that the tail would return"),
                None if is_strict => Some("retention may have removed messages of the tail"),
                None | Some(false) => None,
            };
            if let Some(what) = what {
                return Err(Error::new(Status::OffsetOutOfRange, what)
                    .at_offset(from.get())
                    .advise("begin at 0 to get the messages that are left"));
            }
            if has_lost.is_none() {
                warn_of_missed(from.get(), first.get());
            }
        }
        let tail = open_tail(log, from, readable.crc, is_strict)?.following(self.end_for_tails());
        let topic = topic.map(str::to_owned);
        self.select(tail, Selection { topic, filter, ..Selection::default() })
    }

    /// `None` for a cluster.
    pub(crate) fn options(&self) -> Option<&StoreOptions> {
        match &self.written_by {
            WrittenBy::ThisProcess(writer) => Some(&writer.options),
            WrittenBy::OtherProcess(_) | WrittenBy::Cluster(_) => self.reader_options.as_deref(),
        }
    }

    /// Whether retention has removed a message of a topic at or after a physical offset. `None` if
    /// no queues tell that.
    fn has_lost_since(&self, topic: &str, from: PhysicalOffset) -> Result<Option<bool>> {
        let Some(reading) = &self.reading else { return Ok(None) };
        if reading.follows_log_alone()? {
            return Ok(None);
        }
        let first = self.log.min_offset();
        // With queues, retention removes only what the checkpoint says is dispatched.
        let known = read_checkpoint_if_possible(self.log.disk(), self.path())?;
        let notes = known.and_then(|known| known.notes);
        let mut is_known = notes.is_none_or(|notes| notes.dispatched_offset >= first);
        for known in reading.queues_of(topic)? {
            // In another process, this finds where the queue begins now.
            let queue = reading.queue(topic, known.queue_id())?.unwrap_or(known);
            match queue.last_removed_offset()? {
                Some(last) if last >= from.get() => return Ok(Some(true)),
                Some(_) => {}
                // The queue was built again, or the unit is gone with its file.
                None => is_known &= queue.range().start == 0,
            }
        }
        Ok(is_known.then_some(false))
    }
}
