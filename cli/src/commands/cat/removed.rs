//! Notices that retention has removed messages which the command should have printed.

use cairnlog::{Filter, PhysicalOffset, QueueOffset, Status, Store, StoreOptions};

use super::printer::Printer;
use crate::arguments::Cat;
use crate::failure::{Failure, Outcome};
use crate::open;
use crate::snapshot::{Snapshot, Wanted};

/// Call this before a search that begins at a physical offset. If that is before the log, and the
/// queues show that no wanted message is gone, the search begins with the log. Otherwise a command
/// that follows fails, and any other one reports the gap.
pub(super) fn check_offset(
    command: &Cat,
    options: &StoreOptions,
    log: &Snapshot,
    wanted: &mut Wanted<'_>,
) -> Outcome {
    let first = first_offset(log);
    let Some(from) = wanted.from_offset.filter(|from| *from < first) else { return Ok(()) };
    let Ok(reader) = open::queues(&command.dir, options) else { return Ok(()) };
    let filter = wanted.filter.clone().unwrap_or_else(Filter::all);
    let from = PhysicalOffset::new(from);
    match reader.check_none_removed(wanted.topic, wanted.queue_id, &filter, from) {
        Ok(()) => wanted.from_offset = Some(first),
        Err(error)
            if error.status() == Status::OffsetOutOfRange && ends_at_gap(command, options) =>
        {
            return Err(error.into());
        }
        Err(_) => {}
    }
    Ok(())
}

/// The same for `--from-queue-offset`.
pub(super) fn check_queue_offset(
    command: &Cat,
    options: &StoreOptions,
    log: &Snapshot,
    wanted: &Wanted<'_>,
    printer: &mut Printer<'_>,
) -> Outcome {
    let (Some(topic), Some(id), Some(from @ 1..)) =
        (wanted.topic, wanted.queue_id, wanted.from_queue_offset)
    else {
        return Ok(());
    };
    if !options.strict_tail || !has_lost(command, options, log, wanted, (topic, id, from))? {
        return Ok(());
    }
    let what = format!(
        "{}: messages of queue {id} of {topic} from queue offset {from} on were removed; begin at \
         0 to get those that are left",
        command.dir.display()
    );
    if ends_at_gap(command, options) { Err(Failure::Failed(what)) } else { printer.report(&what) }
}

fn has_lost(
    command: &Cat,
    options: &StoreOptions,
    log: &Snapshot,
    wanted: &Wanted<'_>,
    (topic, id, from): (&str, i32, u64),
) -> Result<bool, Failure> {
    if !Store::is_log_alone(&command.dir)?
        && let Ok(reader) = open::queues(&command.dir, options)
        && let Ok(range) = reader.queue_range(topic, id)
    {
        if range.is_none_or(|range| range.end.get() <= from) {
            return Ok(false);
        }
        let filter = wanted.filter.clone().unwrap_or_else(Filter::all);
        let tail = reader.tail(topic, id, QueueOffset::new(from), filter);
        return Ok(tail.is_err_and(|error| error.status() == Status::OffsetOutOfRange));
    }
    // Without queues, only the oldest message that is left tells where the queue begins.
    let of_queue = Wanted { topic: Some(topic), queue_id: Some(id), ..Wanted::default() };
    let oldest = log.first(&of_queue, &mut |_| true)?;
    let begins_at = oldest.and_then(|oldest| oldest.record().queue_offset_in(topic, id));
    Ok(first_offset(log) > 0 && begins_at.is_none_or(|first| first.get() > from))
}

/// A command that follows would never get to its exit status.
fn ends_at_gap(command: &Cat, options: &StoreOptions) -> bool {
    command.follow && options.strict_tail
}

fn first_offset(log: &Snapshot) -> u64 {
    log.ranges().next().map_or(0, |range| range.start)
}
