//! How much the benchmark measures.

use std::time::Duration;

/// The amounts for one run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Amounts {
    /// The number of rounds.
    pub(crate) rounds: usize,
    /// How long a turn repeats a measurement, if it can be repeated.
    pub(crate) turn: Duration,
    /// The number of records in the queue that is read. Their bodies have 100 bytes.
    pub(crate) read: u64,
    /// The number of records in the log that is scanned. Their bodies have 1024 bytes.
    pub(crate) scanned: u64,
    /// The number of keys in the index.
    pub(crate) keys: u32,
    /// The number of messages that a waiting reader gets in a turn.
    pub(crate) tail: usize,
    /// The numbers of messages that a syncing tail gets in a turn: with pauses, and without.
    pub(crate) lone: usize,
    pub(crate) busy: usize,
    /// The number of messages that a group consumes in a turn.
    pub(crate) consumed: u64,
}

/// Runs everything, but quickly.
pub(crate) const SMOKE: Amounts = Amounts {
    rounds: 1,
    turn: Duration::ZERO,
    read: 1000,
    scanned: 200,
    keys: 1000,
    tail: 100,
    lone: 3,
    busy: 1000,
    consumed: 1024,
};

/// For daily use.
pub(crate) const QUICK: Amounts = Amounts {
    rounds: 3,
    turn: Duration::from_millis(150),
    read: 500_000,
    scanned: 200_000,
    keys: 400_000,
    tail: 2000,
    lone: 50,
    busy: 500_000,
    consumed: 1 << 17,
};

/// For figures that are written down.
pub(crate) const FULL: Amounts = Amounts {
    rounds: 7,
    turn: Duration::from_millis(400),
    read: 1_000_000,
    scanned: 400_000,
    keys: 1_000_000,
    tail: 5000,
    lone: 200,
    busy: 3_000_000,
    consumed: 1 << 18,
};
