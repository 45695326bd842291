//! Finds the messages at which the queues of an orderly group wait.

use super::{Contents, JobSource, Positions, SavedPositions};
use crate::delivery::group::rules::history::saved_ends;
use crate::delivery::group::rules::record::{first_id, first_topic};
use crate::runtime::error::Result;

impl JobSource<'_> {
    /// The topic and the id of each such message that has failed, or has lost its worker twice.
    pub(crate) fn blocking(
        &self,
        positions: &SavedPositions,
        group: &str,
    ) -> Result<Vec<(String, String)>> {
        let offsets = &positions.offsets;
        let mut found = Vec::new();
        for (topic, queue_id, _) in offsets.queues_of(group) {
            let state = offsets.delivery_state(group, &topic, queue_id);
            let failed = state.attempts.iter().filter(|(_, count)| *count > 0);
            let crashed = state.crashes.iter().filter(|(_, word)| saved_ends(*word) >= 2);
            let done = positions.consumed(group, &topic, queue_id).done;
            let is_open = |offset: &u64| !done.iter().any(|run| run.contains(offset));
            let first = failed.chain(crashed).map(|(offset, _)| *offset).filter(is_open).min();
            let Some(first) = first else { continue };
            let contents = Contents::read(*self, Some(vec![topic.clone()]))?;
            let messages =
                contents.messages(&topic, queue_id, Vec::from_iter(Some(first..first + 1)));
            self.for_each(messages, &mut |message, is_revoked| {
                let own = first_topic(group, &topic, message);
                if !is_revoked && offsets.is_orderly(group, &own) {
                    found.push((own, first_id(&topic, message)));
                }
                Ok(())
            })?;
        }
        Ok(found)
    }
}
