//! Counts the bytes of the messages that groups still need, and those of their copies.

use cairnlog_log::internals::find_at;

use super::claims::{Claim, Claimant, Queued};
use crate::delivery::delay::{GROWTH_BYTES, LiveBytes};
use crate::delivery::group::Retry;
use crate::files::codec::QueueKind;
use crate::files::codec::properties::PROPERTY_MOVED;
use crate::indexes::consume_queue::Unit;
use crate::runtime::error::Result;

/// The growth is measured on the last message of a claim in a file, after at least so many others.
const MESSAGES_PER_SAMPLE: u64 = 64;
/// Of so many messages, three are read to find out whether any has expired.
const MESSAGES_PER_STRETCH: usize = 1024;
/// The size of a key in the index.
const KEY_BYTES: u64 = 20;

/// The messages of a claim in one file.
#[derive(Default)]
struct InFile {
    end: u64,
    count: u64,
    /// The physical offset of the last one.
    last: u64,
}

/// Adds the messages of a claim, and reads only samples. So it can count some that have expired.
pub(super) fn add_live(queued: Queued<'_>, claim: &Claim, live: &mut LiveBytes) -> Result<()> {
    let log = queued.writer.log.files();
    let mut growth = 0;
    let mut not_sampled = MESSAGES_PER_SAMPLE;
    let mut add_growth = |file: &InFile, live: &mut LiveBytes| {
        not_sampled += file.count;
        if file.count > 0 && not_sampled >= MESSAGES_PER_SAMPLE {
            growth = growth_of(queued, claim, file.last).unwrap_or(GROWTH_BYTES);
            not_sampled = 0;
        }
        live.add_growth(file.last, file.count * growth);
    };
    let mut file = InFile::default();
    let mut units = claim.units(live.end()).peekable();
    while units.peek().is_some() {
        let mut stretch = units.by_ref().take(MESSAGES_PER_STRETCH).collect::<Result<_>>()?;
        drop_expired(queued, claim, &mut stretch);
        for unit in stretch {
            if unit.physical_offset >= file.end {
                add_growth(&file, live);
                let end = (unit.physical_offset + 1).next_multiple_of(log.file_size_bytes());
                file = InFile { end, ..InFile::default() };
            }
            live.add_queued(unit.physical_offset, unit.size_bytes);
            file.count += 1;
            file.last = unit.physical_offset;
        }
    }
    add_growth(&file, live);
    Ok(())
}

/// Reads each message only if the first, the middle or the last one has expired.
fn drop_expired(queued: Queued<'_>, claim: &Claim, units: &mut Vec<Unit>) {
    let has_expired = |unit: &Unit| claim.has_expired(queued.writer, unit);
    let samples = [units.first(), units.get(units.len() / 2), units.last()];
    if samples.into_iter().flatten().any(has_expired) {
        units.retain(|unit| !has_expired(unit));
    }
}

/// By how much the move of a message fills the disk, after its file has gone. `None` if that is not
/// known.
fn growth_of(queued: Queued<'_>, claim: &Claim, offset: u64) -> Option<u64> {
    let message = find_at(queued.writer.log.files(), offset)?;
    // Queues and index keep the entries of the original until their own files go.
    let keys = message.record().keys().len() as u64;
    let beside_log = QueueKind::Simple.unit_bytes() + keys * KEY_BYTES;
    let in_log = match &claim.claimant {
        Claimant::Group(group) => Retry { group }.growth_of_move(queued.writer, &message),
        _ => message.property(PROPERTY_MOVED).map(|_| 0)?,
    };
    Some(in_log + beside_log)
}
