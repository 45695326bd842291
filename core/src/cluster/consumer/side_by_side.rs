//! Ends several attempts at the same time, so that their round trips overlap.

use super::Session;
use super::leases::{Ending, State};
use crate::delivery::group::Outcome;
use crate::runtime::error::Result;

/// The most attempts that end at the same time. A poll returns no more jobs.
pub(super) const MAX_AT_ONCE: usize = 32;

impl Session {
    /// Whether the copy for an ending waits for its time. Such copies keep no order.
    pub(super) fn is_delayed(&self, ending: &Ending, attempts: i32) -> bool {
        match ending {
            _ if self.is_orderly() => false,
            Ending::Failed(failure, _) => match self.backoff.outcome(*failure, attempts) {
                Outcome::Retry(pause) => pause.is_none_or(|pause| !pause.is_zero()),
                _ => false,
            },
            Ending::Snoozed(delay) => !delay.is_zero(),
            Ending::GivenBack(_) | Ending::Misplaced => false,
        }
    }

    /// Like [`Session::end_attempt`] for each. Returns the results in the same order.
    pub(super) fn end_attempts(&self, endings: &[(u64, State, Ending)]) -> Vec<Result<bool>> {
        let end = |(id, from, ending): &(u64, State, Ending)| {
            self.end_attempt(*id, *from, ending.clone())
        };
        let mut results = Vec::with_capacity(endings.len());
        for part in endings.chunks(MAX_AT_ONCE) {
            let Some((first, others)) = part.split_first() else { continue };
            std::thread::scope(|scope| {
                let start = |one| {
                    let thread = std::thread::Builder::new().name("cairn-retry".to_owned());
                    thread.spawn_scoped(scope, move || end(one))
                };
                let threads: Vec<_> = others.iter().map(start).collect();
                results.push(end(first));
                for (one, thread) in others.iter().zip(threads) {
                    results.push(match thread.map(|thread| thread.join()) {
                        Ok(ended) => ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
                        // The system has no further thread.
                        Err(_) => end(one),
                    });
                }
            });
        }
        results
    }
}
