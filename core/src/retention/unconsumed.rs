//! Warns about jobs that wait for a group.

use cairnlog_log::internals::find_at;

use super::claims::{Claim, Queued, claims};
use super::expiry::{Expiry, age_ms};
use crate::collections::OrderedMap;
use crate::runtime::error::Result;

/// A worker has this long to start.
const PATIENCE_MS: i64 = 60_000;
/// The time between two looks at all queues.
const RECHECK_MS: u64 = 10_000;
/// So many messages at the beginning of a queue tell whether it has jobs that wait.
const SAMPLES: usize = 16;
/// The most topics that one look names.
const MAX_WARNINGS: usize = 10;

/// Warns once for a topic, and again if it has had no waiting job in between.
#[derive(Debug, Default)]
pub(super) struct Unconsumed {
    /// The topics of the last look, each with the number of its messages that wait.
    known: OrderedMap<String, u64>,
    /// The time of the steady clock at which the next look is due.
    next_ms: u64,
}

impl Unconsumed {
    pub(super) fn warn(&mut self, queued: Queued<'_>) -> Result<()> {
        let now_ms = queued.writer.clock.steady_ms();
        if now_ms < self.next_ms {
            return Ok(());
        }
        self.next_ms = now_ms + RECHECK_MS;
        let mut waiting = OrderedMap::<String, u64>::new();
        for claim in claims(&queued.claims_before(u64::MAX)?) {
            if has_waiting_job(queued, claim) {
                *waiting.entry(claim.queue.topic().to_owned()).or_default() += claim.count();
            }
        }
        let new = || waiting.iter().filter(|(topic, _)| !self.known.contains_key(*topic));
        let topics = new().count();
        for (topic, count) in new().take(MAX_WARNINGS) {
            let what = "jobs wait in a topic without a group: start a worker, or delete them";
            tracing::warn!(topic, count, topics, "{what}");
        }
        self.known = waiting;
        Ok(())
    }
}

fn has_waiting_job(queued: Queued<'_>, claim: &Claim) -> bool {
    let Expiry::WithoutGroup(rules) = &claim.expiry else { return false };
    let writer = queued.writer;
    let units = claim.units(u64::MAX).take(SAMPLES).flatten();
    units.filter_map(|unit| find_at(writer.log.files(), unit.physical_offset)).any(|message| {
        rules.is_job(&message)
            && age_ms(writer, &message) >= PATIENCE_MS
            && claim.expiry.cause(writer, &message).is_none()
    })
}
