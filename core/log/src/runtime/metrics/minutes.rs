//! Counts the jobs that have finished and failed in each of the last minutes.
//!
//! Each count is one word, which also names its minute. So a reader needs no lock, and a minute
//! without jobs needs no write.

use std::sync::atomic::{AtomicU64, Ordering};

/// The number of minutes that are kept.
const MINUTES: usize = 32;
/// The words of all counts: first those of the finished jobs, then those of the failed attempts.
pub(super) const WORDS: usize = 2 * MINUTES;
/// The bits of a word below those of its minute.
const COUNT_BITS: u32 = 36;
const MINUTE_MS: i64 = 60_000;

/// How an attempt has ended.
#[derive(Debug, Clone, Copy)]
pub enum AttemptEnd {
    Acknowledged,
    Failed,
}

/// What all groups of a store have done in one minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobsInMinute {
    /// The beginning of the minute, in milliseconds since 1970.
    pub time_ms: i64,
    /// The jobs that workers have acknowledged.
    pub finished: u64,
    /// The attempts that have failed. A redelivery without a failed attempt does not count.
    pub failed: u64,
}

/// The position of a count among the [`WORDS`].
pub(super) fn position(end: AttemptEnd, now_ms: i64) -> usize {
    end as usize * MINUTES + minute_of(now_ms) as usize % MINUTES
}

fn minute_of(time_ms: i64) -> u64 {
    (time_ms / MINUTE_MS).cast_unsigned() & (u64::MAX >> COUNT_BITS)
}

/// The count in a word, or 0 if the word is of another minute.
fn count_in(word: u64, time_ms: i64) -> u64 {
    if word >> COUNT_BITS == minute_of(time_ms) { word & ((1 << COUNT_BITS) - 1) } else { 0 }
}

pub(super) fn add(word: &AtomicU64, count: u64, now_ms: i64) {
    let sum = |old| Some((minute_of(now_ms) << COUNT_BITS) + count_in(old, now_ms) + count);
    let _ = word.try_update(Ordering::Relaxed, Ordering::Relaxed, sum);
}

/// The kept minutes, the oldest first. The last one is the present minute.
pub(super) fn read(word: impl Fn(usize) -> u64, now_ms: i64) -> Vec<JobsInMinute> {
    let minute = |ago: i64| {
        let time_ms = (now_ms / MINUTE_MS - ago) * MINUTE_MS;
        let count = |end| count_in(word(position(end, time_ms)), time_ms);
        let finished = count(AttemptEnd::Acknowledged);
        JobsInMinute { time_ms, finished, failed: count(AttemptEnd::Failed) }
    };
    (0..MINUTES as i64).rev().map(minute).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON_MS: i64 = 1_798_804_800_000;

    #[test]
    fn a_word_counts_only_for_its_own_minute() {
        let words = [const { AtomicU64::new(0) }; WORDS];
        let count = |end, count, minute: i64| {
            let now_ms = NOON_MS + minute * MINUTE_MS + 59_999;
            add(&words[position(end, now_ms)], count, now_ms);
        };
        let busy_at = |minute: i64| {
            let all = read(|at| words[at].load(Ordering::Relaxed), NOON_MS + minute * MINUTE_MS);
            let busy = all.into_iter().filter(|it| it.finished + it.failed > 0);
            Vec::from_iter(
                busy.map(|it| ((it.time_ms - NOON_MS) / MINUTE_MS, it.finished, it.failed)),
            )
        };
        count(AttemptEnd::Acknowledged, 2, 0);
        count(AttemptEnd::Acknowledged, 3, 0);
        count(AttemptEnd::Failed, 1, 7);
        assert_eq!(busy_at(31), [(0, 5, 0), (7, 0, 1)]);
        assert_eq!(busy_at(32), [(7, 0, 1)]);
        assert_eq!(busy_at(-1), [], "the clock was set back");
        count(AttemptEnd::Acknowledged, 4, 32);
        assert_eq!(busy_at(32), [(7, 0, 1), (32, 4, 0)]);
    }
}
