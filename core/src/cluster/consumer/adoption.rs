//! Gives a new group the jobs that retention had moved out of a topic before a handover.
//!
//! These jobs are in the retry topics of other groups, and the control records of `handover` list
//! them. The first member copies them to the retries of its group, before the group gets its
//! offsets. If it dies in between, the next member adds the missing ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use super::Copies;
use crate::cluster::client::{BrokerLock, Peer, Queue, Route, is_unanswered, unless_denied};
use crate::cluster::offsets::Offsets;
use crate::delivery::group::rules::record::{is_retry, queued_ms};
use crate::delivery::group::{StartFrom, first_id, first_topic};
use crate::files::codec::properties::{PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_UNIQUE_KEY};
use crate::jobs::handover_records::{MOVED_ATTRIBUTE, MovedJobsRecord};
use crate::runtime::error::{Error, Result};
use crate::types::names::cluster_retry_topic;
use crate::types::status::Status;

/// No queue has this id, so no orderly consumer of RocketMQ holds its lock.
const LOCKED_QUEUE: i32 = i32::MAX;
const RENEW_EVERY: Duration = Duration::from_secs(10);
/// The number of jobs that are read at a time.
const JOBS_PER_BATCH: usize = 32;

/// The start of a group with a topic.
pub(super) struct Adoption<'a> {
    pub(super) offsets: &'a Offsets,
    pub(super) copies: &'a Copies,
    pub(super) topic: &'a str,
    pub(super) start_from: StartFrom,
}

/// The control records of a master that was a directory.
struct MovedList<'r> {
    broker: &'r Arc<Peer>,
    /// The physical offset of the first one.
    first: u64,
}

impl Adoption<'_> {
    /// Lets the group begin with the moved jobs, unless it has begun, or the topic has none.
    pub(super) fn run(&self) -> Result<()> {
        let Some(route) = self.offsets.client.route(self.topic)? else { return Ok(()) };
        // The second try avoids a broker that the first one has found to be down.
        let find = || self.find_moved_lists(&route);
        let found = find().or_else(|error| if is_unanswered(&error) { find() } else { Err(error) });
        self.run_with(&route, &found?)
    }

    /// Empty if the group needs no moved jobs.
    fn find_moved_lists<'r>(&self, route: &'r Route) -> Result<Vec<MovedList<'r>>> {
        let mut found = Vec::new();
        // Most groups have begun, and the first queue shows that.
        if self.start_from != StartFrom::Last && !self.has_offset(route.queues.iter().take(1))? {
            for broker in route.brokers().filter(|broker| !broker.is_down()) {
                found.extend(self.first_control(broker)?.map(|first| MovedList { broker, first }));
            }
        }
        Ok(found)
    }

    fn first_control(&self, broker: &Peer) -> Result<Option<u64>> {
        let settings = unless_denied(self.offsets.client.topic_settings(broker, self.topic))?;
        let settings = settings.unwrap_or_default();
        Ok(settings["attributes"][MOVED_ATTRIBUTE].as_str().and_then(|text| text.parse().ok()))
    }

    fn run_with(&self, route: &Route, lists: &[MovedList<'_>]) -> Result<()> {
        let Some(MovedList { broker, .. }) = lists.first() else { return Ok(()) };
        let client = &*self.offsets.client;
        let group = &*self.copies.group;
        let owner = &client.new_key();
        let topic = self.topic;
        let lock = BrokerLock { client, broker, group, topic, queue_id: LOCKED_QUEUE, owner };
        let has_begun = || self.has_offset(route.queues.iter());
        let adopt = || {
            if !has_begun()? {
                for MovedList { broker, first } in lists {
                    self.copy_missing(broker, &self.listed(broker, *first)?, &lock)?;
                }
            }
            self.offsets.begin(group, topic, self.start_from)
        };
        let begin = Instant::now();
        while !has_begun()? && lock.with(adopt)?.is_none() {
            client.pause(begin)?;
        }
        Ok(())
    }

    fn has_offset<'q>(&self, queues: impl Iterator<Item = &'q Queue>) -> Result<bool> {
        for queue in queues.filter(|queue| !queue.broker.is_down()) {
            if self.offsets.get(&self.copies.group, self.topic, queue)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The physical offsets of the jobs. If the broker has deleted a control record, its jobs are
    /// gone, too.
    fn listed(&self, broker: &Peer, first_control: u64) -> Result<Vec<u64>> {
        let mut records = Vec::new();
        let mut next = Some(first_control);
        while let Some(offset) = next
            && let Some(found) = self.offsets.queues.view(broker, self.topic, &[offset])?.pop()
            && let Some(control) = MovedJobsRecord::decode(&found.record())
        {
            records.extend(control.records);
            next = control.next;
        }
        Ok(records)
    }

    fn copy_missing(
        &self,
        broker: &Arc<Peer>,
        records: &[u64],
        lock: &BrokerLock<'_>,
    ) -> Result<()> {
        // Each member copies in the same order, so the jobs after a missing one are missing, too.
        let mut may_have_copy = true;
        let mut renewed_at = Instant::now();
        for (batch_index, part) in records.chunks(JOBS_PER_BATCH).enumerate() {
            let jobs = self.offsets.queues.view(broker, self.topic, part)?;
            for job in jobs.iter().filter(|job| self.is_wanted(job)) {
                if renewed_at.elapsed() >= RENEW_EVERY {
                    renewed_at = Instant::now();
                    tracing::warn!(
                        group = &*self.copies.group,
                        left = records.len() - batch_index * JOBS_PER_BATCH,
                        "a new group copies the jobs that retention had moved, before it starts"
                    );
                    if !lock.acquire()? {
                        let what = format!("another consumer is starting with {}", self.topic);
                        return Err(Error::new(Status::BrokerUnavailable, what));
                    }
                    // After a long stall, another member may have had the lock.
                    may_have_copy = true;
                }
                may_have_copy = may_have_copy && self.has_copy(broker, job)?;
                if !may_have_copy {
                    self.copies.adopt(broker, job)?;
                }
            }
        }
        Ok(())
    }

    fn is_wanted(&self, job: &MessageView) -> bool {
        let is_too_old = matches!(self.start_from, StartFrom::Timestamp(ms) if queued_ms(job) < ms);
        !is_retry(job)
            && first_topic(&self.copies.group, &job.topic(), job) == self.topic
            && !is_too_old
    }

    fn has_copy(&self, broker: &Peer, job: &MessageView) -> Result<bool> {
        let origin = job.property(PROPERTY_ORIGIN_MESSAGE_ID);
        let Some(key) = job.property(PROPERTY_UNIQUE_KEY).or(origin) else { return Ok(false) };
        let retries = cluster_retry_topic(&self.copies.group);
        let found = self.offsets.queues.search(broker, &retries, &key, 0, i64::MAX)?;
        let id = first_id(&job.topic(), job);
        let has_its_body = |it: &MessageView| it.record().body() == job.record().body();
        Ok(found.messages.iter().any(|it| first_id(&retries, it) == id && has_its_body(it)))
    }
}
