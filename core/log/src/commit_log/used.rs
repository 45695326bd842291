//! Finds the bytes of a log that are not zero, such as those after its last record.

use std::ops::Range;

use crate::checkpoint::Notes;
use crate::files::mapped::{MappedFileQueue, chunks_of};
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, IfExists};

/// Bytes that are compared with zeros at a time.
const ZERO_BLOCK: usize = 4096;
/// How far to search after the write limit, for the records of a program that does not know it.
const SEARCHED_PAST_LIMIT: u64 = 1 << 20;

/// The range of the log from the first to the last byte that is not zero, looking from `from` on.
/// `None` if there are only zeros.
///
/// Where the system hides the holes of a file, the search ends soon after the write limit in the
/// `notes`, unless it shows that the limit is wrong.
pub(crate) fn used_range(
    queue: &MappedFileQueue,
    from: u64,
    notes: Option<Notes>,
) -> Result<Option<Range<u64>>> {
    let limit = notes.and_then(|notes| notes.write_limit).filter(|it| from <= *it);
    if let Some(limit) = limit
        && queue.last().is_some_and(|last| last.hides_holes_after(from))
    {
        let used = used_within(queue, from..limit.saturating_add(SEARCHED_PAST_LIMIT))?;
        if used.as_ref().is_none_or(|used| used.end <= limit) {
            return Ok(used);
        }
    }
    used_within(queue, from..u64::MAX)
}

/// Like [`used_range`], in a part of the log. Reads only the zeros at both its ends.
pub(crate) fn used_within(queue: &MappedFileQueue, part: Range<u64>) -> Result<Option<Range<u64>>> {
    let mut chunks = data_ranges(queue, part)?.into_iter().flat_map(chunks_of);
    let first = loop {
        let Some(chunk) = chunks.next() else { return Ok(None) };
        match used_in_chunk(queue, &chunk)? {
            Some(used) => break used,
            None => queue.passed_forwards(chunk),
        }
    };
    for chunk in chunks.rev() {
        match used_in_chunk(queue, &chunk)? {
            Some(last) => return Ok(Some(first.start..last.end)),
            None => queue.passed_backwards(chunk),
        }
    }
    Ok(Some(first))
}

fn used_in_chunk(queue: &MappedFileQueue, chunk: &Range<u64>) -> Result<Option<Range<u64>>> {
    let Some(pin) = queue.pin(chunk.start).and_then(|pin| pin.before(chunk.end)) else {
        return Ok(None);
    };
    let found = nonzero_range(pin.bytes());
    pin.check(usize::MAX)?;
    Ok(found.map(|found| chunk.start + found.start as u64..chunk.start + found.end as u64))
}

/// The ranges in a part of the log that can have other bytes than zeros. Each is in one file.
pub(super) fn data_ranges(queue: &MappedFileQueue, part: Range<u64>) -> Result<Vec<Range<u64>>> {
    let mut ranges = Vec::new();
    let files = queue.files();
    for file in files.iter().filter(|file| file.end() > part.start && file.start() < part.end) {
        let all = part.start.saturating_sub(file.start())..part.end.min(file.end()) - file.start();
        let found = queue
            .disk()
            .open(file.path(), Access::Read)
            .and_then(|handle| handle.data_ranges(all.clone()));
        let found = found.if_exists().or_fail("cannot look for data", file.path())?;
        // Its writer may have removed the file after it was mapped. As a rule this is the next
        // file, which was created in advance.
        let in_log = found.unwrap_or_else(|| vec![all]).into_iter();
        ranges.extend(in_log.map(|range| file.start() + range.start..file.start() + range.end));
    }
    Ok(ranges)
}

/// The range from the first to the last byte that is not zero. Compares whole blocks, because
/// usually there are only zeros: each open looks through the free space after the end of the log.
fn nonzero_range(bytes: &[u8]) -> Option<Range<usize>> {
    let (blocks, rest) = bytes.as_chunks::<ZERO_BLOCK>();
    let is_used = |block: &[u8; ZERO_BLOCK]| *block != [0; ZERO_BLOCK];
    let first = blocks.iter().position(is_used).unwrap_or(blocks.len()) * ZERO_BLOCK;
    let start = first + bytes.get(first..)?.iter().position(|&byte| byte != 0)?;
    let end = match rest.iter().rposition(|&byte| byte != 0) {
        Some(last) => blocks.len() * ZERO_BLOCK + last,
        None => {
            let block = blocks.iter().rposition(is_used)?;
            let last = blocks.get(block)?.iter().rposition(|&byte| byte != 0)?;
            block * ZERO_BLOCK + last
        }
    };
    Some(start..end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_zero_is_found_wherever_it_stands() {
        let places = [0, 1, ZERO_BLOCK - 1, ZERO_BLOCK, 2 * ZERO_BLOCK + 9, 3 * ZERO_BLOCK - 1];
        for length in [0, 1, ZERO_BLOCK, 3 * ZERO_BLOCK, 3 * ZERO_BLOCK + 100] {
            let within = places.iter().copied().chain([3 * ZERO_BLOCK, 3 * ZERO_BLOCK + 99]);
            let within: Vec<_> = within.filter(|&place| place < length).collect();
            assert_eq!(nonzero_range(&vec![0; length]), None, "{length}");
            for &first in &within {
                for &last in within.iter().filter(|&&last| last >= first) {
                    let mut bytes = vec![0; length];
                    (bytes[first], bytes[last]) = (1, 1);
                    assert_eq!(nonzero_range(&bytes), Some(first..last + 1), "of {length}");
                }
            }
        }
    }
}
