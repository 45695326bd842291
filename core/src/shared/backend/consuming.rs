//! Consumer groups.

use super::Shared;
use super::steering::remove;
use crate::backend::Consuming;
use crate::delivery::group::{Consumer, ConsumerOptions, GroupProgress};
use crate::engine::Change;
use crate::job_types::jobs::GroupBacklog;
use crate::runtime::error::Result;
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome, until_answered};
use crate::shared::transport::Limit;
use crate::types::offset::QueueOffset;

impl Shared {
    /// The calls of a leader that knows what the consumers of this process have acknowledged.
    pub(super) fn ask_about_groups(&self) -> Result<Asking<'_>> {
        let ask = self.ask()?;
        self.consumers.confirm_acknowledgements(Limit::NONE).map(|()| ask)
    }

    /// After a failover, what counts is whether the dead letter was there before.
    fn change_dead_letter(&self, group: &str, id: &str, change: Change) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        let was_there = ask.has_dead_letter(group, id)?;
        let began = self.log_end()?;
        let call = |before| ask.change_dead_letters(group, Some(id), change, before);
        if let Outcome::Answered(count) = call(u64::MAX)? {
            return Ok(count > 0);
        }
        Ok(until_answered(|| call(began))? > 0 || was_there)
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
        let retry = |before| ask.change_dead_letters(group, None, Change::Retry, before);
        if let Outcome::Answered(count) = retry(u64::MAX)? {
            return Ok(count);
        }
        until_answered(|| retry(began))?;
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
        self.change_dead_letter(group, id, Change::Retry)
    }

    fn delete_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        self.change_dead_letter(group, id, Change::Delete)
    }

    fn backlogs(&self, group: Option<&str>, topic: Option<&str>) -> Result<Vec<GroupBacklog>> {
        self.ask_about_groups()?.backlogs(group, topic)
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
        type Case = (fn(&Store, &str) -> bool, (u64, u64));
        let cases: [Case; 3] = [
            (|store, id| store.retry_dead_letter("g", id).unwrap(), (1, 1)),
            (|store, id| store.delete_dead_letter("g", id).unwrap(), (0, 1)),
            (|store, _| store.retry_dead_letters("g").unwrap() == 2, (2, 0)),
        ];
        for (call, expected) in cases {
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
            let request = Call::change_dead_letters as u8;
            NEXT_LOSS.set(Some((request, Box::new(move || leader.close().unwrap()))));
            assert!(call(&client, &ids[2]));
            assert!(NEXT_LOSS.take().is_none(), "no answer was lost");
            let counts = client.backlog("g", "mails").unwrap();
            assert_eq!((counts.ready, counts.dead), expected);
        }
    }
}
