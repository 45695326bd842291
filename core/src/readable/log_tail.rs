//! The tail of a topic or of the whole log. It reads the log, with the rules of a queue's tail.

use std::ops::Range;

use cairnlog_log::internals::{Selection, check_none_lost, check_topic, open_tail};
use cairnlog_log::{Bookmark, ReadableLog, Scan, ScanOptions};

use super::{ReadableStore, WrittenBy};
use crate::delivery::read::{Loss, Reading, Unread};
use crate::files::config::deleted::DeletedTopics;
use crate::filter::Filter;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl ReadableStore {
    /// Returns the tail of a topic: an iterator over all its queues, in the order of the log, which
    /// can wait for new messages. It begins at a physical offset, or with 0 at the oldest message.
    /// To resume after a restart, use [`Self::follow_from`]. It needs no consume queues.
    ///
    /// It has the two rules of [the tail of a queue](Self::tail): it returns only durable messages,
    /// and fails if messages that it has not returned are gone, by retention or with their topic.
    /// Without queues, each removed message counts as one of these.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::OffsetOutOfRange`]: the physical offset is after the end of the log. Or it is
    ///   not 0, and messages of the tail after it are gone.
    /// - [`Status::MissingFile`]: the oldest log file is lost, and the tail would need it.
    pub fn follow(&self, topic: &str, from: PhysicalOffset, filter: Filter) -> Result<Scan> {
        check_topic(topic)?;
        self.tail_log(&ScanOptions::new().topic(topic).filter(filter).from_offset(from))
    }

    /// Like [`Self::follow`], from the [bookmark](Scan::bookmark) of an earlier tail or scan on.
    ///
    /// # Errors
    ///
    /// - [`Status::Corruption`]: the log before the bookmark is no longer the same, as after a
    ///   restore.
    /// - Those of [`Self::follow`].
    pub fn follow_from(&self, topic: &str, bookmark: Bookmark, filter: Filter) -> Result<Scan> {
        check_topic(topic)?;
        self.tail_log(&ScanOptions::new().topic(topic).filter(filter).bookmark(bookmark))
    }

    /// Like [`Self::follow`], for any name of a topic, or for the whole log. It uses the topic, the
    /// filter and the beginning in the options.
    #[doc(hidden)]
    pub fn tail_log(&self, options: &ScanOptions<'_>) -> Result<Scan> {
        let topic = options.topic;
        let filter = options.filter.clone();
        let readable = self.log_for("scan")?;
        let bookmarked = readable.check_bookmark(options)?;
        let from = bookmarked.or(options.from_offset).unwrap_or_default();
        let is_from_oldest = from.get() == 0 && bookmarked.is_none();
        let deleted_before = topic.and_then(|topic| readable.deletions.now().log_end_of(topic));
        let log = readable.files_now()?;
        let is_strict = self.has_strict_tails();
        let wanted = filter.clone().unwrap_or_else(Filter::all);
        if !is_from_oldest {
            let unread = Unread { topic, queue_id: None, filter: &wanted };
            let (loss, removed) = self.loss_since(unread, from)?;
            pass(loss, &removed, is_strict || loss == Loss::Certain)?;
        }
        let reading = self.reading.clone();
        let name = topic.map(str::to_owned);
        let may_pass = move |removed: Range<u64>| {
            let unread = Unread { topic: name.as_deref(), queue_id: None, filter: &wanted };
            pass(loss_in(reading.as_ref(), unread, &removed)?, &removed, is_strict)
        };
        // The oldest message of a topic is after its deletion, and after what a reader now finds
        // removed.
        let kept = readable.min_offset().get()..=log.published();
        let start = deleted_before.filter(|end| is_from_oldest && kept.contains(end));
        let tail = open_tail(
            log,
            start.map_or(from, PhysicalOffset::new),
            readable.crc,
            Box::new(may_pass),
        )?
        .unpacking_packs();
        let selection =
            Selection { topic: topic.map(str::to_owned), filter, ..Selection::default() };
        let tail = self.select(tail.with_end(self.end_for_tails()), selection.clone())?;
        if !is_strict || topic.is_none() {
            return Ok(tail);
        }
        let mut check = DeletionCheck { log: readable.clone(), selection, checked_to: 0 };
        tail.checking_deletions(Box::new(move |deleted, position| check.run(deleted, position)))
    }

    pub(crate) fn options(&self) -> Option<&StoreOptions> {
        match &self.written_by {
            WrittenBy::ThisProcess(writer) => Some(&writer.options),
            WrittenBy::OtherProcess(_) | WrittenBy::Cluster(_) => self.reader_options.as_deref(),
        }
    }

    /// Fails as a strict tail of a topic, a queue or the whole log would, if it had got to a
    /// physical offset.
    #[doc(hidden)]
    pub fn check_none_removed(
        &self,
        topic: Option<&str>,
        queue_id: Option<i32>,
        filter: &Filter,
        from: PhysicalOffset,
    ) -> Result<()> {
        let (loss, removed) = self.loss_since(Unread { topic, queue_id, filter }, from)?;
        pass(loss, &removed, true)
    }

    /// What a tail at a physical offset has lost, and the part of the log that was removed.
    fn loss_since(&self, unread: Unread<'_>, from: PhysicalOffset) -> Result<(Loss, Range<u64>)> {
        let removed = from.get()..self.min_offset().get();
        if removed.is_empty() || self.log.after_last_removed(removed.start).is_some() {
            return Ok((Loss::None, removed));
        }
        check_none_lost(&self.log, removed.start)?;
        Ok((loss_in(self.reading.as_ref(), unread, &removed)?, removed))
    }
}

/// Finds out whether the deletion of its topic has taken messages from a tail.
struct DeletionCheck {
    log: ReadableLog,
    selection: Selection,
    /// The end of the log at the last deletion that has taken none.
    checked_to: u64,
}

impl DeletionCheck {
    /// Fails if a tail at a physical offset would leave out a message that it wants.
    fn run(&mut self, deleted: &DeletedTopics, position: u64) -> Result<()> {
        let end = self.selection.topic.as_deref().and_then(|topic| deleted.log_end_of(topic));
        let Some(end) = end.filter(|end| *end > position.max(self.checked_to)) else {
            return Ok(());
        };
        let from = PhysicalOffset::new(position).max(self.log.min_offset());
        let unread = ScanOptions::new().from_offset(from).until(PhysicalOffset::new(end));
        let wanted = Selection { all_records: true, ..self.selection.clone() };
        for message in self.log.select(self.log.scan_unselected(&unread)?, wanted) {
            if deleted.has_record(&message?.record()) {
                let what = "messages that the tail has not returned were deleted with their topic";
                return Err(Error::new(Status::OffsetOutOfRange, what)
                    .at_offset(position)
                    .advise("begin at 0 to get the messages that the topic has now"));
            }
        }
        self.checked_to = end;
        Ok(())
    }
}

/// `reading` is `None` in a store without queues.
fn loss_in(reading: Option<&Reading>, unread: Unread<'_>, removed: &Range<u64>) -> Result<Loss> {
    reading.map_or(Ok(Loss::Possible), |reading| reading.loss_in_log(unread, removed.clone()))
}

/// Lets a tail continue after a removed part of the log, or fails.
fn pass(loss: Loss, removed: &Range<u64>, is_strict: bool) -> Result<()> {
    if loss == Loss::None {
        return Ok(());
    }
    if is_strict {
        return Err(loss.error(removed.start));
    }
    let what = "retention has removed a part of the log that the tail has not read, so it may have \
                missed messages; with the option strict_tail, it fails instead";
    tracing::warn!(from = removed.start, to = removed.end, "{what}");
    Ok(())
}
