//! What an operator asks and tells a group as a whole, whether or not it has members.

use std::time::Instant;

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use super::groups::{Active, Groups};
use crate::collections::Sort;
use crate::delivery::group::rules::record::first_id;
use crate::delivery::group::rules::state::QueueKey;
use crate::files::mapped::MappedFileQueue;
use crate::job_types::jobs::WorkerInfo;
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::LeftTopic;
use crate::types::status::Status;

impl Groups {
    /// Pauses or resumes one topic of a group, or all. Members see that only when it is durable.
    /// The caller then wakes the polls that wait.
    pub(crate) fn set_paused(&self, group: &str, topic: Option<&str>, pauses: bool) -> Result<()> {
        if !pauses && topic.is_some() && self.offsets.paused(group).has_all() {
            let what = format!("group {group} is paused with all its topics");
            return Err(Error::new(Status::InvalidArgument, what)
                .advise("resume it without naming a topic"));
        }
        self.collect();
        self.topics().persist()?;
        let saved = self.offsets.save_pause(group, topic, pauses, || self.flusher.sync());
        saved.inspect_err(|_| self.changed())?;
        self.tell_pauses(&self.active.lock(), Some(group));
        Ok(())
    }

    /// Ends the pause of a topic that a group no longer has. A pause of the whole group stays.
    pub(crate) fn forget_pause(&self, group: &str, topic: &str) {
        let active = self.active.lock();
        self.offsets.resume(group, Some(topic));
        self.tell_pauses(&active, Some(group));
    }

    /// Lets the present members follow the pauses that a slave has got from its master.
    pub(crate) fn follow_pauses(&self) {
        self.tell_pauses(&self.active.lock(), None);
    }

    fn tell_pauses(&self, active: &Active, name: Option<&str>) {
        for group in active.values().filter(|it| name.is_none_or(|name| name == &*it.name)) {
            group.state.lock().set_paused(self.offsets.paused(&group.name));
            group.wake_tasks();
        }
    }

    /// The members of a group, by their processes.
    pub(crate) fn workers(&self, name: &str, log: &MappedFileQueue) -> Vec<WorkerInfo> {
        let mut members = Vec::new();
        for group in self.active.lock().values().filter(|group| &*group.name == name) {
            members.extend(group.state.lock().list_members());
        }
        members.order_by(|(process, ..)| *process);
        // A message that cannot be read has just been finished or moved.
        let id_of = |((topic, queue_id), offset): (QueueKey, u64)| {
            Some(first_id(&topic, &self.message_at(log, &topic, queue_id, offset)?))
        };
        let worker = |(process, topics, held): (u32, _, Vec<_>)| WorkerInfo {
            process,
            topics,
            running: held.into_iter().filter_map(id_of).collect(),
        };
        members.into_iter().map(worker).collect()
    }

    /// The message at a queue offset, if it can be read.
    pub(crate) fn message_at(
        &self,
        log: &MappedFileQueue,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Option<MessageView> {
        let unit = self.queues.find(topic, queue_id)?.units(offset..offset + 1).next()?.ok()?;
        find_at(log, unit.physical_offset)
    }

    /// Counts some orderly queues that wait for the next attempt of a message, and if `ends` is
    /// set, ends their backoff. `is_meant` gets the queue and the offset of the message. The caller
    /// then wakes the polls that wait.
    pub(crate) fn count_backoffs(
        &self,
        group: &str,
        is_meant: impl Fn(&str, i32, u64) -> bool,
        now: Instant,
        ends: bool,
    ) -> u64 {
        let Some(group) = self.active.lock().get(group).cloned() else { return 0 };
        let mut state = group.state.lock();
        let queue_indexes = state.in_backoff(is_meant, now);
        if ends {
            for queue_index in &queue_indexes {
                state.pause(*queue_index, now);
                state.wake();
            }
        }
        drop(state);
        group.wake_tasks();
        queue_indexes.len() as u64
    }

    /// Fails if a member of a group subscribes to one of these topics.
    pub(crate) fn check_unsubscribed(&self, group: &str, topics: &[String]) -> Result<()> {
        let active = self.active.lock();
        topics.iter().try_for_each(|topic| check_unsubscribed(&active, group, topic))
    }

    /// Writes the offsets, also if they have not changed.
    pub(crate) fn rewrite_offsets(&self) -> Result<()> {
        self.collect();
        self.offsets.rewrite(|| self.flusher.sync()).inspect_err(|_| self.changed())
    }

    /// Lets a group forget topics, pauses them for it, and gives each its leftovers. Changes
    /// nothing unless that can be saved. The positions of the group must be saved already.
    pub(crate) fn leave_topics(&self, group: &str, topics: &[LeftTopic]) -> Result<()> {
        let active = self.active.lock();
        topics.iter().try_for_each(|(topic, _)| check_unsubscribed(&active, group, topic))?;
        let mut state = active.get(group).map(|group| group.state.lock());
        // A live position would bring the group back after a kill.
        for (topic, _) in topics {
            state.iter_mut().for_each(|state| state.remove_topic(topic));
            self.live.iter().for_each(|live| live.forget_topic(group, topic));
        }
        self.offsets
            .save_leaving(group, topics, || self.flusher.sync())
            .inspect_err(|_| self.changed())?;
        state.iter_mut().for_each(|state| state.set_paused(self.offsets.paused(group)));
        Ok(())
    }

    /// Lets a group forget a topic. Returns false, and does nothing, if a member subscribes to it.
    pub(crate) fn remove_topic(&self, group: &str, topic: &str) -> bool {
        let active = self.active.lock();
        if let Some(group) = active.get(group) {
            let mut state = group.state.lock();
            if state.is_subscribed(topic) {
                return false;
            }
            state.remove_topic(topic);
        }
        self.offsets.remove_topic(group, topic);
        self.live.iter().for_each(|live| live.forget_topic(group, topic));
        true
    }
}

fn check_unsubscribed(active: &Active, group: &str, topic: &str) -> Result<()> {
    if active.get(group).is_some_and(|group| group.state.lock().is_subscribed(topic)) {
        let what = format!("group {group} has consumers for topic {topic}");
        return Err(Error::new(Status::InvalidArgument, what).advise("close them first"));
    }
    Ok(())
}
