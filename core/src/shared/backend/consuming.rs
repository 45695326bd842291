//! Consumer groups.

use std::time::Duration;

use super::Shared;
use super::steering::{or_repeat, remove};
use crate::backend::Consuming;
use crate::delivery::group::{Consumer, ConsumerOptions, GroupProgress};
use crate::engine::Change;
use crate::job_types::jobs::GroupBacklog;
use crate::runtime::error::Result;
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::Limit;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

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

    /// After a failover, the result is the number of dead letters that have gone meanwhile.
    fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        let ask = self.ask_about_groups()?;
        let began = self.log_end()?;
        let before = ask.dead_letters_passed(group)?;
        if let Outcome::Answered(count) = ask.retry_dead_letters(group)? {
            return Ok(count);
        }
        let completed = ask.change_dead_letters(group, None, Change::Retry, began);
        or_repeat(completed, || ask.retry_dead_letters(group))?;
        Ok(ask.dead_letters_passed(group)?.saturating_sub(before))
    }

    fn delete_group(&self, group: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        remove(ask.has_group(group)?, || ask.delete_group(group))
    }

    fn persist_offsets(&self) -> Result<()> {
        self.ask_about_groups()?.persist_offsets()
    }

    fn retry_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        let was_there = ask.has_dead_letter(group, id)?;
        let began = self.log_end()?;
        if let Outcome::Answered(is_retried) = ask.retry_dead_letter(group, id)? {
            return Ok(is_retried);
        }
        let count = ask.change_dead_letters(group, Some(id), Change::Retry, began);
        Ok(or_repeat(count.map(|it| it > 0), || ask.retry_dead_letter(group, id))? || was_there)
    }

    fn delete_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        remove(ask.has_dead_letter(group, id)?, || ask.delete_dead_letter(group, id))
    }

    fn backlogs(&self, group: Option<&str>, topic: Option<&str>) -> Result<Vec<GroupBacklog>> {
        let ask = self.ask_about_groups()?;
        let whole = |(mut row, (age_ms, paused)): (GroupBacklog, _)| {
            row.counts.oldest_ready_age = Duration::from_millis(age_ms);
            row.counts.paused = paused;
            row
        };
        match ask.whole_backlogs(group, topic) {
            Err(error) if error.status() == Status::Unsupported => ask.backlogs(group, topic),
            rows => Ok(rows?.into_iter().map(whole).collect()),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::shared::leader::calls::Call;
    use crate::shared::transport::losses::NEXT_LOSS;
    use crate::tests::PATIENCE;
    use crate::{ConsumerOptions, Message, Store, StoreOptions};

    #[test]
    fn calls_for_dead_letters_have_their_result_if_the_leader_goes_before_its_answer() {
        let options = StoreOptions::default().with(|it| {
            it.shared = true;
            it.segment_size_bytes = 1 << 20;
        });
        // Each call, with the ready and dead jobs after it.
        type Case = (Call, fn(&Store, &str) -> bool, (u64, u64));
        let cases: [Case; 3] = [
            (
                Call::retry_dead_letter,
                |store, id| store.retry_dead_letter("g", id).unwrap(),
                (1, 1),
            ),
            (Call::delete_dead_letter, |it, id| it.delete_dead_letter("g", id).unwrap(), (0, 1)),
            (Call::retry_dead_letters, |it, _| it.retry_dead_letters("g").unwrap() == 2, (2, 0)),
        ];
        for (request, call, expected) in cases {
            let directory = tempfile::tempdir().unwrap();
            let [leader, client] = [(); 2].map(|()| Store::open(&directory, &options).unwrap());
            let consumer = client.consumer("g", ConsumerOptions::of_topic("mails")).unwrap();
            let ids = [(); 3].map(|()| {
                client.append(&Message::new("mails", b"job")).unwrap();
                let delivery = consumer.poll(1, PATIENCE).unwrap().remove(0);
                assert!(delivery.give_up().unwrap());
                delivery.id()
            });
            drop(consumer);
            assert!(client.delete_dead_letter("g", &ids[1]).unwrap());
            NEXT_LOSS.set(Some((request as u8, Box::new(move || leader.close().unwrap()))));
            assert!(call(&client, &ids[2]));
            assert!(NEXT_LOSS.take().is_none(), "no answer was lost");
            let counts = client.backlog("g", "mails").unwrap();
            assert_eq!((counts.ready, counts.dead), expected);
        }
    }
}
