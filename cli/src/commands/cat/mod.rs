//! `cat`: prints message bodies, in the order of the log or in reverse.
//!
//! Without a name, the command only reads files. So the store may be in use, by cairnlog or by
//! RocketMQ, or may not have been closed.

mod follow;
mod named;
mod printer;
mod removed;

use cairnlog::{MessageView, StoreOptions};

use self::printer::Printer;
use crate::arguments::Cat;
use crate::failure::{Failure, Outcome};
use crate::names;
use crate::snapshot::{Found, Packs, Search, Snapshot, Wanted};

pub(crate) fn run(command: &Cat, options: &StoreOptions) -> Outcome {
    let mut wanted = wanted_by(command)?;
    if let Some(name) = &command.name {
        return named::run(command, name, options, &wanted);
    }
    let mut printer = Printer::new(command);
    let log = Snapshot::open(&command.dir, options)?;
    let start = start_offset(command, &log, wanted.packs, &mut printer)?;
    if command.reverse {
        wanted.until_offset = start;
    } else {
        // 0 stands for the oldest message.
        wanted.from_offset = start.filter(|start| *start > 0);
        removed::check_offset(command, options, &log, &mut wanted)?;
        removed::check_queue_offset(command, options, &log, &wanted, &mut printer)?;
        if let Some(count) = command.last {
            wanted.from_offset = begin_last(&log, &wanted, count, &mut printer)?;
        }
    }
    wanted.from_offset = printer.print_all(&log, &wanted)?;
    if let Some(topic) = wanted.topic
        && !printer.has_printed()
        && start.is_none()
        && !log.has(&Wanted { topic: Some(topic), queue_id: command.queue, ..Wanted::default() })?
    {
        names::check_topic(&command.dir, options, topic, command.queue)?;
    }
    if command.follow {
        if let Some(hole) = log.hole() {
            wanted.from_offset = wanted.from_offset.min(Some(hole)).max(start);
        }
        // It would keep the files that retention removes.
        drop(log);
        follow::run(&mut printer, command, options, wanted)?;
    }
    printer.finish()
}

/// The wanted messages, without their physical offsets.
fn wanted_by(command: &Cat) -> Result<Wanted<'_>, Failure> {
    if command.reverse && command.follow {
        let why = "--reverse cannot be used with --follow, because no older message can arrive";
        return Err(Failure::Usage(format!("wrong usage: {why}")));
    }
    Ok(Wanted {
        topic: command.topic.as_deref(),
        queue_id: command.queue,
        key: command.key.as_deref(),
        filter: Some(command.filter.filter()?).filter(|filter| !filter.is_all()),
        from_time: command.from_time,
        until_time: command.to_time,
        from_offset: None,
        until_offset: None,
        from_queue_offset: command.from_queue_offset.filter(|_| !command.reverse),
        until_queue_offset: command.from_queue_offset.filter(|_| command.reverse),
        // A copy of the log through `append` needs all records.
        only_messages: !command.shape.json || command.name.is_some(),
        reverse: command.reverse,
        durable: command.durable,
        packs: match (command.unpack, command.shape.json) {
            (true, _) => Packs::Unpacked,
            (false, true) => Packs::Whole,
            (false, false) => Packs::AsMessages,
        },
    })
}

/// The physical offset of `--from-offset` or `--after-offset`. Reports one that no message has.
fn start_offset(
    command: &Cat,
    log: &Snapshot,
    packs: Packs,
    printer: &mut Printer<'_>,
) -> Result<Option<u64>, Failure> {
    let Some(typed) = command.from_offset.or(command.after_offset) else { return Ok(None) };
    if packs == Packs::Unpacked && log.is_short_pack(typed) {
        printer::check_needs_no_page(command)?;
    }
    if command.after_offset.is_some()
        && !command.reverse
        && let Some(end) = log.end_of_message(typed, packs)
    {
        return Ok(Some(end));
    }
    let next = log.start_from(typed, packs)?;
    if next != typed {
        printer.report(&format!(
            "no message begins at physical offset {typed}; the next one begins at {next}"
        ))?;
    }
    Ok(Some(next))
}

/// Goes back over the last `count` wanted messages. It prints those with the oldest physical
/// offset, which earlier ones can share. Returns the physical offset at which the others begin.
fn begin_last(
    log: &Snapshot,
    wanted: &Wanted<'_>,
    count: u64,
    printer: &mut Printer<'_>,
) -> Result<Option<u64>, Failure> {
    let backwards = Wanted { reverse: true, ..wanted.clone() };
    let mut search = Search::new(log, &backwards)?;
    let mut oldest = Vec::<MessageView>::new();
    let mut older_damage = Vec::new();
    let mut missing = count;
    while missing > 0
        && let Some(found) = search.next()
    {
        match found? {
            Found::Message(message) => {
                if oldest.last().is_some_and(|it| it.physical_offset() != message.physical_offset())
                {
                    oldest.clear();
                }
                oldest.push(message);
                older_damage.clear();
                missing -= 1;
            }
            Found::Damage(damage) => older_damage.push(damage),
            Found::DamageAtEnd(_) | Found::Nothing => {}
        }
    }
    older_damage.iter().rev().try_for_each(|damage| printer.report(damage))?;
    oldest.iter().rev().try_for_each(|message| printer.print(message))?;
    let after_oldest = oldest.iter().map(|it| it.end_offset().get()).max();
    Ok(after_oldest.or(log.end(wanted.durable)?).max(wanted.from_offset))
}
