//! Checks arguments without a store, so that the tool builds no queues for a call that would fail.

use super::Store;
use crate::commit_log::check_topic;
use crate::delivery::delay::Recurrence;
use crate::delivery::group::ConsumerOptions;
use crate::jobs::check_id;
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::check_group;
use crate::types::names::{
    CHECK_MAX_TIME_TOPIC, CLUSTER_RETRY_PREFIX, DEAD_LETTER_TOPIC_PREFIX, HALF_TOPIC,
    LIGHT_QUEUE_PREFIX, OP_TOPIC, RETRY_TOPIC_PREFIX, SCHEDULE_TOPIC, SYSTEM_TOPIC_PREFIX,
};
use crate::types::status::Status;

/// The beginnings of the names of topics that belong to the store.
const OF_THE_STORE: [&str; 9] = [
    RETRY_TOPIC_PREFIX,
    CLUSTER_RETRY_PREFIX,
    DEAD_LETTER_TOPIC_PREFIX,
    LIGHT_QUEUE_PREFIX,
    SYSTEM_TOPIC_PREFIX,
    SCHEDULE_TOPIC,
    HALF_TOPIC,
    OP_TOPIC,
    CHECK_MAX_TIME_TOPIC,
];

impl Store {
    /// Fails if no topic can have this name.
    #[doc(hidden)]
    pub fn check_topic(topic: &str) -> Result<()> {
        check_topic(topic)
    }

    /// Fails if no group can have this name.
    #[doc(hidden)]
    pub fn check_group(group: &str) -> Result<()> {
        check_group(group)
    }

    /// Fails if no job can have this id.
    #[doc(hidden)]
    pub fn check_job_id(id: &str) -> Result<()> {
        check_id(id)
    }

    /// Fails if [`Store::consumer`] refuses these arguments in every store.
    #[doc(hidden)]
    pub fn check_consumer(group: &str, options: &ConsumerOptions) -> Result<()> {
        check_group(group)?;
        options.check()
    }

    /// Fails if [`Store::every`] cannot read this schedule.
    #[doc(hidden)]
    pub fn check_schedule(schedule: &str) -> Result<()> {
        Recurrence::new(&schedule.into()).map(drop)
    }

    /// Fails if [`Store::purge_topic`] refuses this topic in every store.
    #[doc(hidden)]
    pub fn check_purge(topic: &str) -> Result<()> {
        check_topic(topic)?;
        if OF_THE_STORE.iter().any(|beginning| topic.starts_with(beginning)) {
            let what = format!("topic {topic:?} belongs to the store, and cannot be purged");
            return Err(Error::new(Status::TopicIllegal, what)
                .advise("name the topic to which the jobs were appended"));
        }
        Ok(())
    }
}
