//! Consumer groups.

use super::Shared;
use crate::backend::Consuming;
use crate::delivery::group::{Consumer, ConsumerOptions, GroupProgress};
use crate::runtime::error::Result;
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::Limit;
use crate::types::jobs::Backlog;
use crate::types::offset::QueueOffset;

impl Shared {
    /// The calls of a leader that knows what the consumers of this process have acknowledged.
    pub(super) fn ask_about_groups(&self) -> Result<Asking<'_>> {
        let ask = self.ask()?;
        self.consumers.confirm_acknowledgements(Limit::NONE).map(|()| ask)
    }
}

impl Consuming for Shared {
    fn join(&self, group: &str, options: ConsumerOptions, is_listener: bool) -> Result<Consumer> {
        self.check_open()?;
        Ok(Consumer::new(self.consumers.add(group, options, is_listener)?))
    }

    fn groups(&self) -> Result<Vec<String>> {
        self.ask_about_groups()?.groups()
    }

    fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        self.ask_about_groups()?.group_progress(group)
    }

    fn consumer_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> Result<Option<QueueOffset>> {
        self.ask_about_groups()?.consumer_offset(group, topic, queue_id)
    }

    fn commit_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<()> {
        self.ask_about_groups()?.commit_offset(group, topic, queue_id, offset)
    }

    /// After a failover, the offset of the group in its dead letters tells how many there were.
    fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        let ask = self.ask_about_groups()?;
        let before = ask.dead_letters_passed(group)?;
        if let Outcome::Answered(count) = ask.retry_dead_letters(group)? {
            return Ok(count);
        }
        while let Outcome::Lost = ask.retry_dead_letters(group)? {}
        Ok(ask.dead_letters_passed(group)?.saturating_sub(before))
    }

    /// After a failover, what counts is whether the group was there before.
    fn delete_group(&self, group: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        let was_there = ask.has_group(group)?;
        let mut is_lost = false;
        loop {
            match ask.delete_group(group)? {
                Outcome::Answered(deleted) => return Ok(deleted || is_lost && was_there),
                Outcome::Lost => is_lost = true,
            }
        }
    }

    fn persist_offsets(&self) -> Result<()> {
        self.ask_about_groups()?.persist_offsets()
    }

    fn retry_dead_letter(&self, _group: &str, _id: &str) -> Result<bool> {
        todo!()
    }

    fn delete_dead_letter(&self, _group: &str, _id: &str) -> Result<bool> {
        todo!()
    }

    fn backlog(&self, _group: &str, _topic: &str) -> Result<Backlog> {
        todo!()
    }
}
