//! Finds all records with a key in the timer's topic of one broker.
//!
//! A broker answers a query with the newest 64, so this pages backwards in time. Its index knows
//! times only to the second. If one second has more, they are read from the topic's only queue.

use std::sync::Arc;

use cairnlog_log::MessageView;

use super::{Timers, slot_ms_of};
use crate::cluster::client::{Peer, Queue, now_ms};
use crate::cluster::queues::{Found, has_key};
use crate::collections::OrderedMap;
use crate::runtime::error::{Error, Result};
use crate::types::names::TIMER_TOPIC;
use crate::types::status::Status;

/// The records that a search keeps.
#[derive(Debug, Clone, Copy)]
pub(in crate::cluster) enum Wanted {
    All,
    /// Those that were stored at this time or later.
    Since(i64),
    /// Those that are not due yet. The clock of this machine may be wrong, so the present time is
    /// that of the newest entry in the broker's index.
    NotDue,
}

impl Timers<'_> {
    /// The records with a key, in the order of the log.
    pub(in crate::cluster) fn records(
        &self,
        broker: &Arc<Peer>,
        key: &str,
        wanted: Wanted,
    ) -> Result<Vec<MessageView>> {
        let begin_ms = if let Wanted::Since(ms) = wanted { ms } else { 0 };
        let mut all = OrderedMap::new();
        let queue = Queue { broker: Arc::clone(broker), id: 0, is_writable: false };
        let read = |times| {
            let is_it = |message: &MessageView| has_key(message, key);
            self.queues.stored_within(TIMER_TOPIC, &queue, times, &is_it).map_err(with_advice)
        };
        let mut take = |Found { mut messages, indexed_ms, .. }| {
            if let Wanted::NotDue = wanted {
                let time_ms = indexed_ms.unwrap_or_else(now_ms);
                messages.retain(|message| slot_ms_of(message) > time_ms);
            }
            all.extend(messages.into_iter().map(|message| (message.physical_offset(), message)));
            true
        };
        self.queues.search_pages(
            broker,
            (TIMER_TOPIC, key),
            begin_ms..=i64::MAX,
            &read,
            &mut take,
        )?;
        Ok(all.into_values().collect())
    }
}

fn with_advice(error: Error) -> Error {
    match error.status() {
        Status::PermissionDenied | Status::BrokerRefused => error.advise(format!(
            "64 or more jobs got this key in one second: cancel them by id, or give the user the \
             permission Sub for Topic:{TIMER_TOPIC} and Group:TOOLS_CONSUMER"
        )),
        _ => error,
    }
}
