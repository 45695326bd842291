//! What a scan asks of an index.

use crate::runtime::opaque::opaque_debug;
use std::ops::Range;

/// The credit from which a scan asks a locator that has no rule of its own.
pub(crate) const LEAST_CREDIT_BYTES: u64 = 2 << 10;

/// Tells a scan which parts of the log it need not read. Each scan has its own locators.
///
/// An answer is a part of the range that was asked for. The scan reads this part, tests each of its
/// records, and then asks again. A locator that knows nothing answers with the whole range, or with
/// as much of it as it does not know. It never fails.
///
/// What a locator leaves out has no wanted record, and no damage that can have been one. The scan
/// asks only for ranges in files that the log has. It can pass a part unread, if another locator
/// leaves that out.
pub trait Locator: Send + Sync {
    /// Whether the scan shall ask for this range now. If not, it reads a little, and calls this
    /// again.
    ///
    /// The *credit* rises by the bytes that the scan reads in vain, and falls quickly while it
    /// finds messages. Each locator has its own. One that needs costly preparations makes them
    /// here, when the credit is as high as their cost, and subtracts that. So it never takes much
    /// longer than the reading that it saves.
    fn prepare(&mut self, _range: Range<u64>, credit_bytes: &mut u64) -> bool {
        *credit_bytes >= LEAST_CREDIT_BYTES
    }

    /// The first part of a range in which a wanted record can begin. The range begins at a border,
    /// and so does the part, unless it is empty and at the end of the range. If the part is empty,
    /// the scan continues there, and asks again. So an empty part begins after the start of the
    /// range.
    fn first_in(&mut self, range: Range<u64>) -> Range<u64>;

    /// The last part of a range in which a wanted record can be. The range ends at a border, and so
    /// does the part. The part begins at a border, too, or at the start of the range. An empty part
    /// ends before the end of the range.
    fn last_in(&mut self, range: Range<u64>) -> Range<u64>;
}

opaque_debug!(Locator);

/// The direction of a scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Forwards,
    Backwards,
}

impl Direction {
    /// The next part of a range that a locator leaves in, [oriented](Self::orient).
    pub(super) fn ask(self, locator: &mut dyn Locator, range: Range<u64>) -> Range<u64> {
        self.orient(match self {
            Self::Forwards => locator.first_in(range),
            Self::Backwards => locator.last_in(range),
        })
    }

    /// Turns a range of physical offsets into one of numbers that rise as the scan advances, or
    /// such a range back. So the same code serves both directions.
    #[inline]
    #[must_use]
    pub fn orient(self, range: Range<u64>) -> Range<u64> {
        match self {
            Self::Forwards => range,
            Self::Backwards => !range.end..!range.start,
        }
    }
}

/// Leaves in what either of two locators does. Only the first one needs credit.
#[derive(Debug)]
pub(crate) struct Either {
    direction: Direction,
    /// Each with its last answer, oriented.
    locators: [(Box<dyn Locator>, Range<u64>); 2],
}

impl Either {
    pub(crate) fn new(direction: Direction, locators: [Box<dyn Locator>; 2]) -> Self {
        Self { direction, locators: locators.map(|locator| (locator, 0..0)) }
    }

    fn next_in(&mut self, range: &Range<u64>) -> Range<u64> {
        let direction = self.direction;
        let position = direction.orient(range.clone()).start;
        let [one, other] = self.locators.each_mut().map(|(locator, part)| {
            if part.end <= position {
                *part = direction.ask(&mut **locator, range.clone());
            }
            part.start.max(position)..part.end
        });
        let is_first = (one.start, other.end) < (other.start, one.end);
        direction.orient(if is_first { one } else { other })
    }
}

impl Locator for Either {
    fn prepare(&mut self, range: Range<u64>, credit_bytes: &mut u64) -> bool {
        let (first, part) = &mut self.locators[0];
        part.end > self.direction.orient(range.clone()).start || first.prepare(range, credit_bytes)
    }

    fn first_in(&mut self, range: Range<u64>) -> Range<u64> {
        self.next_in(&range)
    }

    fn last_in(&mut self, range: Range<u64>) -> Range<u64> {
        self.next_in(&range)
    }
}
