//! Appends again what is still needed of a log file: delayed messages, unique keys and open
//! transactions.
//!
//! The oldest file is copied if it is at most half live, alone or together with the next files that
//! are due. So each copied byte frees another one, and a dense file does not keep those after it.

use std::sync::Arc;

use cairnlog_log::internals::{Caller, Records, Removal, has_queues};

use super::CleanerParts;
use crate::delivery::delay::LiveBytes;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFile;
use crate::runtime::error::{Error, Result};
use crate::types::names::{HALF_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::status::Status;

/// Copies what is live in the oldest file, and waits until the copies are durable. Otherwise
/// returns why the file must stay. `is_due` gets later files, each with the one after it.
pub(super) fn copy_forward(
    parts: &CleanerParts,
    file: &MappedFile,
    mut is_due: impl FnMut(&[Arc<MappedFile>; 2]) -> bool,
) -> Result<Removal> {
    let writer = &parts.writer;
    let Some(mut live) = live_bytes(parts, file, 1)? else { return Ok(blocked_by_transaction()) };
    if !live.is_worth_copying() {
        let files = writer.log.files().files();
        let due = 1 + files.array_windows().skip(1).take_while(|pair| is_due(pair)).count();
        live = live_bytes(parts, file, due)?.unwrap_or(live);
        if !live.is_worth_copying() {
            let live = live.total();
            return Ok(Removal::Blocked(format!(
                "the files that are due are more than half full, with {live}"
            )));
        }
    }
    copy_waiting(parts, file)
}

fn blocked_by_transaction() -> Removal {
    Removal::Blocked("a transaction in it is being ended".to_owned())
}

/// Like [`copy_forward`], however much is live.
pub(super) fn copy_waiting(parts: &CleanerParts, file: &MappedFile) -> Result<Removal> {
    let CleanerParts { writer, transactions, delays, .. } = parts;
    let Some((halves, too_old)) = transactions.halves_before(file.end()) else {
        return Ok(blocked_by_transaction());
    };
    let advise = |error: Error| match error.status() {
        Status::DiskFull => error.advise(
            "delayed messages must be appended again before their log file can be removed: free a \
             little space by other means",
        ),
        _ => error,
    };
    let before = writer.log.files().published();
    delays.as_ref().map_or(Ok(()), |delays| delays.keep_before(file.end())).map_err(advise)?;
    if !halves.iter().all(|half| transactions.keep_half(half)) {
        return Ok(Removal::Blocked(
            "an open transaction in it cannot be appended again".to_owned(),
        ));
    }
    debug_assert!(
        transactions.halves_before(file.end()).is_none_or(|(left, _)| left.is_empty()),
        "the message of an open transaction is about to be removed"
    );
    // A message of this file may have been delivered a moment ago, too.
    let has_delays = delays.as_ref().is_some_and(|delays| delays.was_used());
    if writer.log.files().published() > before || has_delays {
        writer.log.pending_flush(Caller::WaitsHere)?.wait()?;
    }
    for half in too_old.iter().map(|half| half.physical_offset()) {
        tracing::warn!(%half, "the message of an open transaction is removed: it is too old");
    }
    Ok(Removal::Allowed)
}

/// The live bytes of `count` files from the oldest on. `None` while a call ends a transaction in
/// them.
pub(super) fn live_bytes(
    parts: &CleanerParts,
    oldest: &MappedFile,
    count: usize,
) -> Result<Option<LiveBytes>> {
    let mut live = LiveBytes::new(oldest.start(), oldest.size_bytes(), count);
    let Some((halves, _)) = parts.transactions.halves_before(live.end()) else { return Ok(None) };
    for half in halves {
        live.add_transaction(half.physical_offset().get(), half.size_bytes());
    }
    parts.delays.as_ref().map_or(Ok(()), |delays| delays.add_live(&mut live))?;
    Ok(Some(live))
}

/// Only the queues of a store say which transactions are open, and which messages still wait. If
/// it was opened without them, a file with such a record stays. `searched` is the physical offset
/// before which there is none.
pub(super) fn wait_for_queues(
    parts: &CleanerParts,
    file: &MappedFile,
    searched: &mut u64,
) -> Result<Removal> {
    const TOPICS: [&str; 3] = [HALF_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC];
    let CleanerParts { path, writer, queues, transactions, .. } = parts;
    let log = writer.log.files();
    if queues.is_some()
        || TOPICS.iter().all(|topic| writer.topics.next_offsets(topic).is_empty())
        || !has_queues(log.disk(), path)
    {
        return Ok(Removal::Allowed);
    }
    let mut records = Records::new(log, file.start().max(*searched)..file.end(), CrcCheck::Skip);
    while let Some(message) = records.next_or_fail()? {
        let topic = message.topic();
        if TOPICS.contains(&&*topic) && !(topic == HALF_TOPIC && transactions.is_too_old(&message))
        {
            let reason = "it may have an open transaction or a scheduled message, which only an \
                          opening with consume_queue_enable=true can keep";
            return Ok(Removal::Blocked(reason.to_owned()));
        }
        *searched = records.offset();
    }
    Ok(Removal::Allowed)
}

/// A slave cannot append. Its file stays until its master has ended or copied all that is live.
///
/// A master writes no record if a transaction ends for its age. So one in a file before `released`,
/// which the master has removed without a copy, has ended.
pub(super) fn wait_for_master(
    parts: &CleanerParts,
    file: &MappedFile,
    released: u64,
) -> Result<Removal> {
    let CleanerParts { transactions, delays, queues, groups, .. } = parts;
    let (Some(queues), Some(groups), Some(delays)) = (queues, groups, delays) else {
        return Ok(Removal::Allowed);
    };
    if file.end() > released
        && transactions.are_open_in_slave(file.end(), &queues.queues, groups)?
    {
        return Ok(Removal::Blocked("a slave cannot copy its open transactions".to_owned()));
    }
    let mut live = LiveBytes::new(file.start(), file.size_bytes(), 1);
    delays.add_live(&mut live)?;
    let live = live.total();
    if live.bytes() > 0 {
        return Ok(Removal::Blocked(format!("a slave cannot copy its {live}")));
    }
    Ok(Removal::Allowed)
}
