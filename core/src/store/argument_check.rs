//! Checks arguments without a store, so that the tool builds no queues for a call that would fail.

use cairnlog_log::internals::{check_key, check_topic};

use super::Store;
use crate::delivery::delay::Recurrence;
use crate::delivery::group::ConsumerOptions;
use crate::engine::purging::check_is_not_of_store;
use crate::files::clock::{Clock, SystemClock};
use crate::job_types::item_id::job_id_of;
use crate::jobs::check_id;
use crate::runtime::error::Result;
use crate::state::consumer_offsets::check_group;

impl Store {
    /// Fails if no topic can have this name.
    #[doc(hidden)]
    pub fn check_topic(topic: &str) -> Result<()> {
        check_topic(topic)
    }

    /// Fails if no scan can search for this key.
    #[doc(hidden)]
    pub fn check_key(key: &str) -> Result<()> {
        check_key(key)
    }

    /// Fails if no group can have this name.
    #[doc(hidden)]
    pub fn check_group(group: &str) -> Result<()> {
        check_group(group)
    }

    /// Fails if no job can have this id.
    #[doc(hidden)]
    pub fn check_job_id(id: &str) -> Result<()> {
        check_id(job_id_of(id))
    }

    /// Fails if [`Store::consumer`] refuses these arguments in every store.
    #[doc(hidden)]
    pub fn check_consumer(group: &str, options: &ConsumerOptions) -> Result<()> {
        check_group(group)?;
        options.check()
    }

    /// Fails if [`Store::every`] cannot read this schedule, or it names no time.
    #[doc(hidden)]
    pub fn check_schedule(schedule: &str) -> Result<()> {
        let now_ms = SystemClock.wall_ms();
        Recurrence::new(&schedule.into())?.next_ms(now_ms, now_ms).map(drop)
    }

    /// Fails if [`Store::purge_topic`] refuses this topic in every store.
    #[doc(hidden)]
    pub fn check_purge(topic: &str) -> Result<()> {
        check_topic(topic)?;
        check_is_not_of_store(topic)
    }
}
