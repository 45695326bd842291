//! Counts of values by their size, in buckets that grow with the values.

/// Each power of two has this many buckets.
const PARTS: u32 = 4;
/// The number of buckets. The last one begins at 10 minutes, in nanoseconds.
pub(super) const BUCKETS: usize = 156;

/// How often values of each size were measured.
///
/// A value is known by its bucket, which is at most a quarter wide. So [`Histogram::quantile`] can
/// be up to a quarter too high, and [`Histogram::sum`] an eighth off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram {
    pub(super) counts: [u64; BUCKETS],
    pub(super) max: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: [0; BUCKETS], max: 0 }
    }
}

/// The bucket of a value.
#[inline]
pub(super) fn bucket_of(value: u64) -> usize {
    let digits = value.bit_width();
    let bucket = match digits {
        0..=2 => value as usize,
        _ => ((digits - 2) * PARTS) as usize + (value >> (digits - 3) & 3) as usize,
    };
    bucket.min(BUCKETS - 1)
}

/// The smallest value of a bucket.
pub(super) fn least_of(bucket: usize) -> u64 {
    match (bucket as u64, bucket as u32 / PARTS) {
        (value, 0) => value,
        (bucket, power) => (4 + (bucket & 3)) << (power - 1),
    }
}

impl Histogram {
    /// Makes a histogram again from its [`Histogram::buckets`] and [`Histogram::max`].
    #[doc(hidden)]
    #[must_use]
    pub fn from_buckets(buckets: &[(u64, u64)], max: u64) -> Self {
        let mut histogram = Self { max, ..Self::default() };
        for (count, (_, given)) in histogram.counts.iter_mut().zip(buckets) {
            *count = *given;
        }
        histogram
    }

    /// The number of measured values.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of the measured values.
    #[must_use]
    pub fn sum(&self) -> u64 {
        let used = self.buckets_with_least().filter(|(_, _, count)| *count > 0);
        let middle = |least: u64, max: u64| least + max.min(self.max).saturating_sub(least) / 2;
        used.map(|(least, max, count)| count.saturating_mul(middle(least, max)))
            .fold(0, u64::saturating_add)
    }

    /// The highest measured value.
    #[must_use]
    pub fn max(&self) -> u64 {
        self.max
    }

    /// The value that a share of all values does not exceed: `quantile(0.99)` is the p99. 0 if
    /// nothing was measured.
    #[must_use]
    pub fn quantile(&self, share: f64) -> u64 {
        let wanted = (self.count() as f64 * share.clamp(0.0, 1.0)).ceil().max(1.0) as u64;
        let mut counted = 0;
        for (max, count) in self.buckets() {
            counted += count;
            if counted >= wanted {
                return max.min(self.max);
            }
        }
        0
    }

    /// The highest possible value of each bucket, and how many values are in it.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        self.buckets_with_least().map(|(_, max, count)| (max, count))
    }

    fn buckets_with_least(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        self.counts.iter().enumerate().map(|(bucket, count)| {
            let last = bucket == BUCKETS - 1;
            let max = if last { u64::MAX } else { least_of(bucket + 1) - 1 };
            (least_of(bucket), max, *count)
        })
    }

    /// The values that were measured since `earlier`. Their highest one is known only by its
    /// bucket.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut later = self.clone();
        for (count, before) in later.counts.iter_mut().zip(&earlier.counts) {
            *count = count.saturating_sub(*before);
        }
        let highest = later.buckets().filter(|(_, count)| *count > 0).last();
        later.max = highest.map_or(0, |(max, _)| max.min(self.max));
        later
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(values: &[u64]) -> Histogram {
        let mut histogram = Histogram::default();
        for &value in values {
            histogram.counts[bucket_of(value)] += 1;
            histogram.max = histogram.max.max(value);
        }
        histogram
    }

    #[test]
    fn each_value_is_in_the_bucket_with_its_limits() {
        let powers = (0..64).flat_map(|power| {
            let value = 1u64 << power;
            [value - 1, value, value + 1, value + value / 4, value + value / 2]
        });
        for value in (0..10_000).chain(powers) {
            let bucket = bucket_of(value);
            assert!(least_of(bucket) <= value, "{value}");
            assert!(bucket == BUCKETS - 1 || value < least_of(bucket + 1), "{value}");
        }
        let width = |bucket| least_of(bucket + 1) - least_of(bucket);
        assert!((4..BUCKETS - 1).all(|bucket| width(bucket) * 4 <= least_of(bucket)));
        assert!(least_of(BUCKETS - 1) >= 600_000_000_000);
    }

    #[test]
    fn quantiles_and_sums_are_nearly_right() {
        let all = histogram(&(1..=1000).collect::<Vec<_>>());
        assert_eq!(
            (all.count(), all.max(), all.quantile(1.0), all.quantile(0.0)),
            (1000, 1000, 1000, 1)
        );
        for (share, value) in [(0.5, 500), (0.9, 900), (0.99, 990)] {
            assert!((value..=value * 5 / 4).contains(&all.quantile(share)), "{share}");
        }
        assert!((438_000..563_000).contains(&all.sum()), "{}", all.sum());
        assert_eq!(Histogram::default().quantile(0.5), 0);
        assert_eq!(histogram(&[u64::MAX]).quantile(0.5), u64::MAX);
    }

    #[test]
    fn a_difference_has_only_the_later_values() {
        let before = histogram(&[3, 5_000_000]);
        let later = histogram(&[3, 5_000_000, 7, 7, 90]).since(&before);
        assert_eq!((later.count(), later.quantile(0.5)), (3, 7));
        assert!((90..=95).contains(&later.max()));
    }
}
