//! Decides for how long a member keeps its leases without a visibility timeout.
//!
//! 1. A listener keeps them. Another member keeps those of its last poll.
//! 2. A member that extends a lease keeps none from then on.
//! 3. A member loses them if its process gives no sign of life for its visibility timeout.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{GroupState, QueueKey};
use crate::delivery::group::rules::position::MemberId;

/// Jobs of one queue that have run for long.
#[derive(Debug)]
pub(in crate::delivery::group) struct LongRun {
    pub(in crate::delivery::group) key: Arc<QueueKey>,
    /// The queue offset of the first one, and the process that has it.
    pub(in crate::delivery::group) offset: u64,
    pub(in crate::delivery::group) process: Option<u32>,
    pub(in crate::delivery::group) count: usize,
}

impl GroupState {
    /// Records that a member polls. Returns whether the caller must wake the other members, because
    /// the messages of its last poll have got a timeout.
    pub(in crate::delivery::group) fn poll_again(&mut self, member: MemberId) -> bool {
        self.note_alive(member);
        self.members.get(&member).is_some_and(|it| !it.wants.is_listener)
            && self.end_keeping(member)
    }

    /// Gives all messages of a member a timeout, also later ones.
    pub(in crate::delivery::group) fn stop_keeping(&mut self, member: MemberId) {
        self.end_keeping(member);
        if let Some(member) = self.members.get_mut(&member) {
            member.wants.keeps_leases = false;
        }
    }

    pub(in crate::delivery::group) fn keeps_leases(&self, member: MemberId) -> bool {
        self.members.get(&member).is_some_and(|member| member.wants.keeps_leases)
    }

    pub(in crate::delivery::group) fn note_alive(&mut self, member: MemberId) {
        if let Some(member) = self.members.get_mut(&member) {
            member.silence = Duration::ZERO;
        }
    }

    /// Records that this process has run for some time. Only then can it hear of others.
    pub(in crate::delivery::group) fn count_silence(&mut self, time: Duration) {
        let mut silent = Vec::new();
        for (id, member) in self.members.iter_mut().filter(|(_, it)| it.wants.is_remote) {
            member.silence += time;
            if member.wants.consume_timeout.is_some_and(|timeout| member.silence >= timeout) {
                silent.push(*id);
            }
        }
        for member in silent {
            self.end_keeping(member);
        }
    }

    fn end_keeping(&mut self, member: MemberId) -> bool {
        let keeping = self.members.get(&member).filter(|it| it.wants.keeps_leases);
        let Some(timeout) = keeping.and_then(|it| it.wants.consume_timeout) else { return false };
        let mut had_any = false;
        for queue in self.queues.iter_mut().filter(|it| it.position.has_unacknowledged()) {
            had_any |= queue.position.end_keeping(member, timeout);
        }
        self.generation += u64::from(had_any);
        had_any
    }

    /// The jobs without a time limit whose age has reached `age` in a span of time.
    pub(in crate::delivery::group) fn grown_long(
        &self,
        age: Duration,
        during: &Range<Instant>,
    ) -> Vec<LongRun> {
        let runs = self.queues.iter().filter_map(|queue| {
            let mut jobs = queue.position.grown_long(age, during.clone());
            let (offset, member) = jobs.next()?;
            let key = Arc::clone(&queue.key);
            Some(LongRun { key, offset, process: self.process_of(member), count: 1 + jobs.count() })
        });
        runs.collect()
    }
}
