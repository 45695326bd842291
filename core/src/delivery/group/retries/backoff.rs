//! How many retries a message gets, and when.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use crate::delivery::group::options::ConsumerOptions;
use crate::delivery::group::rules::order::ConsumeOrder;
use crate::options::StoreOptions;
use crate::runtime::error::Result;

/// The number of retries in RocketMQ if the consumer sets no limit.
pub(super) const DEFAULT_MAX_RETRIES: i32 = 16;
/// The delay level of the first retry. Each further one takes the next level.
pub(super) const FIRST_LEVEL: i32 = 3;

/// What a worker wants for a message that has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// A retry after the delay of the backoff.
    Retry,
    RetryAfter(Duration),
    GiveUp,
}

/// What becomes of a message that its worker has not finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// A retry after this delay. `None` for the delay of RocketMQ.
    Retry(Option<Duration>),
    DeadLetter,
    /// Another delivery after this delay. The attempt has not failed.
    Snooze(Duration),
}

impl Outcome {
    /// The time until the next delivery, unless there is none or RocketMQ decides.
    pub(crate) fn delay(self) -> Option<Duration> {
        match self {
            Self::Retry(delay) => delay,
            Self::Snooze(delay) => Some(delay),
            Self::DeadLetter => None,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Backoff {
    /// How often a message can fail before it is given up.
    max: i32,
    delays: Vec<Duration>,
    jitter_percent: u32,
}

impl Backoff {
    pub(crate) fn new(options: &ConsumerOptions, store: &StoreOptions) -> Result<Self> {
        let mut backoff = Self::without_levels(options);
        if backoff.delays.is_empty() && options.retry_jitter_per_cent > 0 {
            // A delay level has a fixed length, so these retries wait in the timer.
            backoff.delays = store.delays()?;
            let skipped = (FIRST_LEVEL as usize).min(backoff.delays.len()).saturating_sub(1);
            backoff.delays.drain(..skipped);
        }
        Ok(backoff)
    }

    fn without_levels(options: &ConsumerOptions) -> Self {
        let max = match (options.max_reconsume_times, options.order) {
            (-1, ConsumeOrder::Orderly) => i32::MAX,
            (-1, ConsumeOrder::Concurrent) => DEFAULT_MAX_RETRIES,
            (limit, _) => limit,
        };
        let mut delays = options.retry_delays.clone();
        if delays.is_empty() && options.order == ConsumeOrder::Orderly {
            delays.push(Duration::from_millis(options.suspend_queue_ms));
        }
        Self { max, delays, jitter_percent: options.retry_jitter_per_cent as u32 }
    }

    /// For how long an orderly queue pauses at least, for the arguments of [`Self::outcome`].
    pub(crate) fn least_pause(
        options: &ConsumerOptions,
        failure: Failure,
        before: i32,
    ) -> Option<Duration> {
        Self { jitter_percent: 0, ..Self::without_levels(options) }.outcome(failure, before).delay()
    }

    /// The outcome for a message that failed now, and `before` times before.
    pub(crate) fn outcome(&self, failure: Failure, before: i32) -> Outcome {
        match failure {
            _ if before >= self.max => Outcome::DeadLetter,
            Failure::GiveUp => Outcome::DeadLetter,
            Failure::RetryAfter(delay) => Outcome::Retry(Some(delay)),
            Failure::Retry => {
                let own = self.delays.get(usize::try_from(before).unwrap_or(0));
                Outcome::Retry(own.or(self.delays.last()).map(|delay| self.with_jitter(*delay)))
            }
        }
    }

    fn with_jitter(&self, delay: Duration) -> Duration {
        const WHOLE: u32 = 1_000_000;
        let random = (RandomState::new().hash_one(()) % u64::from(WHOLE)) as u32;
        delay + delay * self.jitter_percent * random / 100 / WHOLE
    }
}
