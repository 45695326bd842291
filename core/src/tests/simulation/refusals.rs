//! A steering call that is refused changes nothing, and one on many jobs acts once.

use std::time::Duration;

use super::audit::auditor;
use super::failure::{Checked, ensure};
use super::plan::{FILLER_TOPIC, GROUPS, KEYS, SUBSCRIPTIONS, Set, TOPICS};
use super::run::Run;
use crate::delivery::delay::Cancellation;
use crate::engine::Change;
use crate::job_types::jobs::JobQuery;
use crate::{Message, PROPERTY_FINISHES, Result, Store};

/// It gets a group and a topic.
type Call = fn(&Store, &str, &str) -> Result<()>;

const CALLS: &[Call] = &[
    |store, group, topic| store.pause(group, Some(topic)),
    |store, group, _| store.resume(group, None),
    |store, group, topic| with_id(store, group, topic, Set::Scheduled, Store::run_now),
    |store, group, topic| with_id(store, group, topic, Set::Scheduled, |it, _, id| it.skip_run(id)),
    |store, group, topic| with_id(store, group, topic, Set::Ready, |it, _, id| it.cancel_job(id)),
    |store, group, topic| with_id(store, group, topic, Set::Dead, Store::retry_dead_letter),
    |store, group, topic| with_id(store, group, topic, Set::Dead, Store::delete_dead_letter),
    |store, _, topic| store.run_series_now(topic, KEYS[0]).map(drop),
    |store, _, topic| store.cancel(topic, KEYS[0]).map(drop),
    |store, _, topic| store.cancel_ready(topic, KEYS[1]).map(drop),
    |store, group, _| store.retry_dead_letters(group).map(drop),
    |store, group, topic| store.retry_jobs(group, topic, Set::Retrying).map(drop),
    |store, group, topic| store.retry_jobs(group, topic, Set::Scheduled).map(drop),
    |store, group, topic| store.delete_jobs(group, topic, Set::Retrying).map(drop),
    |store, group, topic| store.delete_jobs(group, topic, Set::Scheduled).map(drop),
    |store, group, topic| store.delete_jobs(group, topic, Set::Dead).map(drop),
    |store, group, topic| store.delete_jobs(group, topic, Set::Ready).map(drop),
    |store, group, topic| store.forget_filter(group, topic, "*").map(drop),
    |store, group, topic| store.unsubscribe(group, topic).map(drop),
    |store, group, _| store.delete_group(group).map(drop),
    |store, _, topic| store.purge_topic(topic),
    |store, _, topic| store.delete_topic(topic).map(drop),
];

/// Makes a call with the first job of a set.
fn with_id(
    store: &Store,
    group: &str,
    topic: &str,
    set: Set,
    call: fn(&Store, &str, &str) -> Result<bool>,
) -> Result<()> {
    let page = store.job_page(group, topic, set, None, 1)?;
    page.jobs.first().map_or(Ok(()), |job| call(store, group, &job.id).map(drop))
}

/// What an operator sees.
fn view(store: &Store) -> Checked<String> {
    Ok(format!("{:?} {:?}", store.backlogs()?, store.series(None)?))
}

/// Lets each ready job of a group become a dead letter.
fn give_up_all(store: &Store, group: usize) -> Checked {
    let consumer = auditor(store, group)?;
    store.dispatch_all()?;
    while let Some(job) = consumer.poll(1, Duration::ZERO)?.pop() {
        job.give_up()?;
    }
    Ok(())
}

impl Run {
    pub(super) fn steer_without_space(&self, group: usize, first: usize) -> Checked {
        self.machine.make_copy();
        let (copy, disk) = self.machine.reopen_copy()?;
        drop(auditor(&copy, group)?);
        // After a clock step, the first list appends a control record.
        view(&copy)?;
        // Its size decides how much room the log keeps.
        let body = vec![b' '; 200 + 200 * first];
        let filler = Message::new(FILLER_TOPIC, &body).properties(&[(PROPERTY_FINISHES, "true")]);
        copy.append(&filler)?;
        copy.dispatch_all()?;
        disk.fill_completely();
        while copy.append(&filler).is_ok() {}
        for (number, call) in CALLS.iter().enumerate().cycle().skip(first).take(CALLS.len()) {
            for topic in SUBSCRIPTIONS[group] {
                disk.fill_completely();
                let before = view(&copy)?;
                let Err(error) = call(&copy, GROUPS[group], TOPICS[topic]) else { continue };
                let after = view(&copy)?;
                let kind = format!("call {number} is refused, but changes jobs");
                ensure!(before == after, kind, "{error}\n{before}\n{after}");
            }
        }
        Ok(())
    }

    /// Between a call and its completion, its jobs die again, and new ones are appended.
    pub(super) fn steer_again(&self, group: usize) -> Checked {
        let copy = self.machine.open_copy()?;
        let engine = copy.engine();
        let name = GROUPS[group];
        let topic = TOPICS[SUBSCRIPTIONS[group][0]];
        give_up_all(&copy, group)?;
        let began = copy.max_offset().get();
        copy.retry_dead_letters(name)?;
        let staying = copy.dead_letters(name)?.len() as u64;
        give_up_all(&copy, group)?;
        let again = engine.change_dead_letters(name, None, Change::Retry, began)?;
        ensure!(again <= staying, "one call retries a job twice", "{again} of {staying}");

        copy.append(&Message::new(topic, b"earlier"))?;
        let began = copy.max_offset().get();
        copy.purge_topic(topic)?;
        let later = Message::new(topic, b"later").keys(&["later"]);
        copy.append(&later)?;
        copy.append(&later.delay(Duration::from_secs(60)))?;
        copy.dispatch_all()?;
        let before = view(&copy)?;
        engine.purge(topic, Some(began))?;
        engine.cancel_waiting(Cancellation { topic, key: "later", sender: None, before: began })?;
        for (set, change) in [(Set::Ready, Change::Delete), (Set::Scheduled, Change::Retry)] {
            engine.change_jobs(JobQuery::new(name, topic, set), change, began)?;
        }
        let after = view(&copy)?;
        ensure!(before == after, "a call changes later jobs", "{before}\n{after}");
        Ok(())
    }
}
