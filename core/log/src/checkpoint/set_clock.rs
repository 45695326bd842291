//! What the checkpoint says about the clock. These notes are in the same sector as
//! [`Notes`](super::Notes).

use crate::files::clock::{ClockStep, KnownClock, MAX_CLOCK_STEPS};
use crate::files::codec::read_i64;

const MAGIC: &[u8; 8] = b"CAIRNCL1";
/// The number of fields before the clock steps.
const FIELDS: usize = 5;
/// The letters, these fields, four numbers for each clock step, and a checksum.
pub(super) const CLOCK_BYTES: usize = 8 * (1 + FIELDS + 4 * MAX_CLOCK_STEPS + 1);

pub(super) fn encode(known: &KnownClock) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    let KnownClock { boot_id, seen_ms, ahead_ms, boot_began, boot_began_ms, .. } = *known;
    let mut numbers = vec![boot_id, seen_ms, ahead_ms.cast_unsigned(), boot_began, boot_began_ms];
    for ClockStep { by_ms, records } in known.clock_steps.iter().take(MAX_CLOCK_STEPS) {
        // The layout has the end twice.
        numbers.extend([by_ms.cast_unsigned(), records.start, records.end, records.end]);
    }
    numbers.resize(FIELDS + 4 * MAX_CLOCK_STEPS, 0);
    numbers.iter().for_each(|number| bytes.extend_from_slice(&number.to_be_bytes()));
    let crc = u64::from(crc32fast::hash(&bytes));
    bytes.extend_from_slice(&crc.to_be_bytes());
    bytes
}

/// `None` if the checksum is wrong, or if an older cairnlog or RocketMQ wrote the file.
pub(super) fn decode(bytes: &[u8]) -> Option<KnownClock> {
    let (covered, crc) = bytes.get(..CLOCK_BYTES)?.split_at_checked(CLOCK_BYTES - 8)?;
    let stored = u64::from_be_bytes(crc.try_into().ok()?);
    if !covered.starts_with(MAGIC) || stored != u64::from(crc32fast::hash(covered)) {
        return None;
    }
    let signed = |index: usize| read_i64(covered, 8 * (1 + index)).unwrap_or_default();
    let number = |index: usize| signed(index).cast_unsigned();
    let step = |at: usize| ClockStep { by_ms: signed(at), records: number(at + 1)..number(at + 2) };
    let clock_steps = (0..MAX_CLOCK_STEPS).map(|index| step(FIELDS + 4 * index));
    Some(KnownClock {
        boot_id: number(0),
        seen_ms: number(1),
        ahead_ms: signed(2),
        boot_began: number(3),
        boot_began_ms: number(4),
        clock_steps: clock_steps.filter(|step| step.by_ms != 0).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_known_of_the_clock_comes_back() {
        let step = |by_ms, begin, end| ClockStep { by_ms, records: begin..end };
        let mut known = KnownClock {
            boot_id: u64::MAX - 1,
            seen_ms: 9,
            ahead_ms: -5,
            boot_began: 7,
            boot_began_ms: 8,
            clock_steps: vec![step(-3_600_000, 0, 7), step(9, 7, u64::MAX - 1)],
        };
        assert_eq!(decode(&encode(&known)), Some(known.clone()));
        known.clock_steps = vec![step(1, 2, 3); MAX_CLOCK_STEPS];
        let mut bytes = encode(&known);
        assert_eq!(decode(&bytes), Some(known));
        bytes[40] ^= 1;
        assert_eq!(decode(&bytes), None);
        assert_eq!(decode(&vec![0; CLOCK_BYTES]), None);
    }
}
