//! What a scan asks of an index.

use std::ops::Range;

/// Tells a scan which parts of the log it need not read. Each scan has its own locators.
///
/// An answer is a part of the range that was asked for. The scan reads this part, tests each of its
/// records, and then asks again. A locator that knows nothing answers with the whole range, or with
/// as much of it as it does not know. It never fails.
///
/// What a locator leaves out has no wanted record, and no damage that can have been one. It is in
/// files that the log has, so that the scan still meets a file that is lost or removed.
pub trait Locator: std::fmt::Debug + Send + Sync {
    /// The first part of a range in which a wanted record can begin. The range begins at a border,
    /// and so does the part. If the part is empty, the scan continues there, and asks again. So an
    /// empty part begins after the start of the range.
    fn first_in(&mut self, range: Range<u64>) -> Range<u64>;

    /// The last part of a range in which a wanted record can be. The range ends at a border, and so
    /// does the part. The part begins at a border, too, or at the start of the range. An empty part
    /// ends before the end of the range.
    fn last_in(&mut self, range: Range<u64>) -> Range<u64>;
}
