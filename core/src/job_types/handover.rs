//! What a store tells the command `handover`.

/// Something in a store that behaves differently on a cluster.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// The table of an outbox belongs to the store.
    Outbox,
    /// A series is from Django's option `recurring`.
    DjangoSeries,
    /// A series is from `@CairnRecurring`.
    SpringSeries,
    /// The runs of a series must not overlap.
    SeriesWithoutOverlap,
    /// A topic has scheduled jobs with a debounce key.
    DebouncedJobs,
    /// A topic has scheduled jobs with a delay level.
    DelayLevels,
    /// Retention has moved unfinished jobs of an orderly group.
    MovedOrderlyJobs,
    /// A group has delivered jobs whose attempts have not ended.
    InterruptedJobs,
    /// The next group of a topic continues where the last one has left.
    Succession,
}
