//! Finds out whether messages of a tail are gone. The entries of a queue outlast their records, so
//! they show whose messages retention has removed.

use std::ops::Range;

use cairnlog_log::internals::read_checkpoint_if_possible;

use super::{Reading, Source};
use crate::filter::Filter;
use crate::indexes::consume_queue::{ConsumeQueue, Unit};
use crate::runtime::error::{Error, Result};
use crate::types::names::is_hidden_topic;
use crate::types::status::Status;

/// What became of the messages that a tail has not returned, in the order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    /// The tail wants none of them, or they have only moved.
    None,
    /// No queue tells.
    Possible,
    Certain,
}

impl Loss {
    /// What a tail loses with the record of a unit, if its filter tests that record as a whole.
    pub(super) fn of_record(unit: &Unit, filter: &Filter) -> Self {
        if unit.may_match(filter) { Self::Certain } else { Self::None }
    }

    /// The error of a tail that cannot continue at an offset.
    pub(crate) fn error(self, offset: u64) -> Error {
        let what = match self {
            Self::Certain => "messages that the tail has not returned were removed",
            _ => "messages that the tail has not returned may have been removed",
        };
        Error::new(Status::OffsetOutOfRange, what)
            .at_offset(offset)
            .advise("begin at 0 to get the messages that are left")
    }
}

/// The messages that a tail still wants.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unread<'a> {
    /// `None` for all topics.
    pub(crate) topic: Option<&'a str>,
    /// `None` for all queues.
    pub(crate) queue_id: Option<i32>,
    pub(crate) filter: &'a Filter,
}

impl Reading {
    /// What a tail of the log has lost with a range of physical offsets, which ends where a file
    /// begins.
    pub(crate) fn loss_in_log(&self, unread: Unread<'_>, removed: Range<u64>) -> Result<Loss> {
        if self.follows_log_alone()? {
            return Ok(Loss::Possible);
        }
        // With queues, retention removes only what the checkpoint says is dispatched.
        let (disk, path) = self.queues.disk_and_path();
        let notes = read_checkpoint_if_possible(&**disk, path)?.and_then(|known| known.notes);
        let is_dispatched = notes.is_none_or(|notes| notes.dispatched_offset >= removed.end);
        let mut loss = if is_dispatched { Loss::None } else { Loss::Possible };
        let queues = match (unread.topic, &self.source) {
            (Some(topic), _) => self.queues_of(topic)?,
            (None, Source::Dispatcher(_)) => self.queues.all(),
            (None, Source::WatchedStore(watched)) => {
                watched.find_queues()?;
                self.check_queues(None, None)?;
                self.queues.all()
            }
        };
        let loss_of = |unit: &Unit| match Loss::of_record(unit, unread.filter) {
            // A pack has no tag if its messages have several.
            Loss::None if unit.tags_code == 0 => Loss::Possible,
            loss => loss,
        };
        for known in queues {
            let is_hidden = unread.topic.is_none() && is_hidden_topic(known.topic().as_bytes());
            if is_hidden || unread.queue_id.is_some_and(|id| id != known.queue_id()) {
                continue;
            }
            // In another process, this looks at the files of the queue again.
            let queue = self.queue(known.topic(), known.queue_id())?.unwrap_or(known);
            // A tail of the whole log does not want the messages of deleted topics.
            let first = match unread.topic {
                Some(_) => 0,
                None => self.end_of_deleted(queue.topic(), queue.queue_id()),
            };
            let gone = first..queue.first_kept(removed.end)?;
            loss = loss.max(self.loss_in_queue(&queue, gone, removed.start, &loss_of)?);
            if loss == Loss::Certain {
                break;
            }
        }
        Ok(loss)
    }

    /// What a tail has lost with the queue offsets that are `gone`. Only the records that end
    /// after a physical offset count.
    pub(super) fn loss_in_queue(
        &self,
        queue: &ConsumeQueue,
        gone: Range<u64>,
        physical_from: u64,
        loss_of: &dyn Fn(&Unit) -> Loss,
    ) -> Result<Loss> {
        let mut moved = None;
        let mut index = gone.end;
        while index > gone.start {
            let unit = queue.unit_before(index)?;
            if let Some(unit) = unit {
                if unit.physical_end() <= physical_from || unit.index_end() <= gone.start {
                    break;
                }
                if loss_of(&unit) == Loss::None {
                    index = unit.index;
                    continue;
                }
            }
            let moved: &Range<u64> = match &mut moved {
                Some(known) => known,
                unknown => unknown.insert(self.moved_span(queue)?),
            };
            if !moved.contains(&unit.map_or(index - 1, |unit| unit.index)) {
                // Without a unit, the queue was built again, or the unit is gone with its file.
                return Ok(unit.as_ref().map_or(Loss::Possible, loss_of));
            }
            index = moved.start;
        }
        Ok(Loss::None)
    }
}
