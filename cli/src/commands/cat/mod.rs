//! `cat`: prints message bodies, in log order, or in queue order if topic and queue are given.
//!
//! The command only reads files. So the store may be in use, by cairnlog or by RocketMQ, or may not
//! have been closed.

mod follow;
mod last;
mod queue_order;

use cairnlog::{
    Error, Filter, LogEntry, LogFile, LogReader, MessageView, PhysicalOffset, RecordView,
    StoreOptions,
};

use self::follow::Follow;
use crate::arguments::Cat;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::rocketmq::{LIGHT_QUEUE_PREFIX, message_count};
use crate::sys::{interrupt, pipe};
use crate::{names, open};

pub(crate) fn run(command: &Cat, options: &StoreOptions) -> Outcome {
    let mut printer = Printer {
        command,
        filter: command.filter.filter()?,
        output: Output::new(),
        left: command.max.unwrap_or(u64::MAX),
        before_last: 0,
        next_index: command.from_queue_offset.unwrap_or(0),
        time_reached: false,
        topic_seen: command.from_offset.is_some(),
        damaged: false,
    };
    let mut from = match command.last {
        Some(count) => last::find(&mut printer, count, options)?,
        None => command.from_offset.map(PhysicalOffset::new),
    };
    printer.begin_time();
    let has_start = command.from_offset.is_some() || command.last.is_some();
    if !has_start
        && printer.next_index == 0
        && let Some(oldest) = open::log_parts(&command.dir, options)?.first()
    {
        printer.tell(oldest.check_beginning().err())?;
    }
    // The library reads no queue of a log that lacks files in the middle.
    if let (Some(topic), Some(queue), None) = (&command.topic, command.queue, from)
        && command.last.is_none()
        && let [log] = &*open::log_parts(&command.dir, options)?
    {
        from = queue_order::run(&mut printer, log, topic, queue, options)?;
    }
    in_log_order(&mut printer, from, options)?;
    if printer.damaged {
        return Err(Failure::Damage);
    }
    Ok(())
}

/// Prints in log order, from a physical offset or from the beginning of the log. The log also has
/// messages that the files of a queue do not have yet, because these files are made from the log.
fn in_log_order(
    printer: &mut Printer<'_>,
    from: Option<PhysicalOffset>,
    options: &StoreOptions,
) -> Outcome {
    let command = printer.command;
    let mut position = from;
    let mut is_given = command.from_offset.is_some();
    let mut follow = Follow::new(&command.dir, options);
    loop {
        let before = position;
        for (number, part) in open::log_parts(&command.dir, options)?.iter().enumerate() {
            let first = part.min_offset();
            // A log without files says that it begins at 0, but its first file may begin elsewhere.
            let is_read = part.files().last().is_none_or(|last| position >= Some(end_of(last)));
            if is_read || printer.left == 0 {
                continue;
            }
            let begin = match position {
                // Retention may have removed the next messages.
                Some(position) if position < first => {
                    if number > 0 || is_given {
                        printer.report_gap(position, first)?;
                    }
                    first
                }
                Some(position) if is_given => printer.find_next(part, position)?,
                position => position.unwrap_or(first),
            };
            is_given = false;
            position = Some(printer.print_from(part, begin)?);
        }
        printer.output.flush()?;
        if let Some(topic) = &command.topic
            && !printer.topic_seen
        {
            printer.topic_seen = true;
            names::check_topic(&command.dir, options, topic, command.queue)?;
        }
        if !command.follow || printer.left == 0 {
            return Ok(());
        }
        interrupt::check()?;
        if position == before {
            pipe::check_reader()?;
            follow.wait(position.unwrap_or_default());
        }
    }
}

/// One past the last byte of a file.
fn end_of(file: &LogFile) -> PhysicalOffset {
    PhysicalOffset::new(file.start_offset.get() + file.size_bytes)
}

struct Printer<'a> {
    command: &'a Cat,
    filter: Filter,
    output: Output,
    left: u64,
    /// How many wanted messages of the first pack are before those of `--last`.
    before_last: usize,
    /// If only one queue is printed: the queue offset of its next message.
    next_index: u64,
    time_reached: bool,
    /// Whether the given topic and queue are known to exist.
    topic_seen: bool,
    damaged: bool,
}

impl Printer<'_> {
    /// Prints up to the current end of the log. Returns the physical offset of that end.
    fn print_from(
        &mut self,
        reader: &LogReader,
        begin: PhysicalOffset,
    ) -> Result<PhysicalOffset, Failure> {
        let mut entries = reader.entries(begin);
        // Damage after the last good record. It is reported when another good record follows, or at
        // the end.
        let mut damage: Option<Error> = None;
        while self.left > 0 {
            interrupt::check()?;
            let entry = entries.next();
            if let Some(Ok(_)) = entry {
                self.tell(damage.take())?;
            }
            match entry {
                None => break,
                Some(Ok(LogEntry::Message(message))) => {
                    if self.is_wanted(&message.record()) {
                        self.print(&message)?;
                    }
                }
                Some(Ok(LogEntry::Blank { .. })) => {}
                Some(Err(error)) => self.tell(damage.replace(error))?,
            }
        }
        // If no good record follows, another process may still be writing this one.
        if !self.command.follow {
            self.tell(damage)?;
        }
        Ok(entries.offset())
    }

    fn report_gap(&mut self, from: PhysicalOffset, to: PhysicalOffset) -> Outcome {
        let dir = self.command.dir.display();
        self.report(&format!("{dir}: the log has no files for physical offsets {from} to {to}"))
    }

    /// Where to start if the user gave the physical offset `from`. If no message begins there, this
    /// is the next message.
    fn find_next(
        &mut self,
        part: &LogReader,
        from: PhysicalOffset,
    ) -> Result<PhysicalOffset, Failure> {
        if !matches!(part.entries(from).next(), Some(Err(_))) {
            return Ok(from);
        }
        let start = from.get() / part.segment_size_bytes() * part.segment_size_bytes();
        let mut before = part.entries(PhysicalOffset::new(start));
        while before.offset() < from && matches!(before.next(), Some(Ok(_))) {
            interrupt::check()?;
        }
        let next = before.offset();
        if next <= from {
            // There is damage, which is reported when it is read.
            return Ok(from);
        }
        self.report(&format!(
            "no message begins at physical offset {from}; the next one begins at {next}"
        ))?;
        Ok(next)
    }

    fn tell(&mut self, damage: Option<Error>) -> Outcome {
        damage.map_or(Ok(()), |error| self.report(&error.to_string()))
    }

    /// Reports damage at its place between the messages.
    fn report(&mut self, damage: &str) -> Outcome {
        self.output.flush()?;
        report(damage);
        self.damaged = true;
        Ok(())
    }

    /// Looks for the first message of `--from-time` again.
    fn begin_time(&mut self) {
        self.time_reached = self.command.from_time.is_none();
    }

    /// Whether a message is not later than `--to-time`. Earlier ones can follow if the clock was
    /// set back.
    fn is_early_enough(&self, record: &RecordView<'_>) -> bool {
        self.command.to_time.is_none_or(|time| record.store_timestamp_ms() <= time)
    }

    /// With `--unpack`, the filter tests the messages in the record later.
    fn is_wanted(&mut self, record: &RecordView<'_>) -> bool {
        let command = self.command;
        if !self.time_reached {
            self.time_reached =
                command.from_time.is_none_or(|time| record.store_timestamp_ms() >= time);
        }
        // Each light queue is a topic of its own. Its records belong to other topics.
        let light = command.topic.as_ref().filter(|topic| topic.starts_with(LIGHT_QUEUE_PREFIX));
        let queue = command.queue.or_else(|| light.map(|_| 0));
        let (is_there, is_next) = match (&command.topic, queue) {
            (Some(topic), Some(queue)) => {
                let offset = record.queue_offset_in(topic, queue);
                let end = offset.map_or(0, |offset| offset.get() + message_count(record));
                (offset.is_some(), end > self.next_index)
            }
            (Some(topic), None) => (record.topic_bytes() == topic.as_bytes(), true),
            (None, _) => (true, true),
        };
        self.topic_seen |= is_there;
        self.time_reached
            && is_there
            && is_next
            && self.is_early_enough(record)
            && (command.unpack || self.filter.matches_record(record))
    }

    /// The wanted messages in a wanted record.
    fn unpack(&self, stored: &MessageView) -> cairnlog::Result<Vec<MessageView>> {
        let is_inner_batch = message_count(&stored.record()) > 1;
        let first = self.command.from_queue_offset.filter(|_| is_inner_batch).unwrap_or(0);
        let mut messages = stored.unpack()?;
        messages.retain(|it| {
            it.queue_offset().get() >= first && self.filter.matches_record(&it.record())
        });
        Ok(messages)
    }

    fn print(&mut self, stored: &MessageView) -> Outcome {
        if !self.command.unpack {
            return self.print_one(stored);
        }
        match self.unpack(stored) {
            Ok(messages) => {
                let wanted = messages.iter().skip(std::mem::take(&mut self.before_last));
                let most = usize::try_from(self.left).unwrap_or(usize::MAX);
                wanted.take(most).try_for_each(|message| self.print_one(message))
            }
            Err(error) if open::is_damage(error.status()) => self.tell(Some(error)),
            Err(error) => Err(error.into()),
        }
    }

    fn print_one(&mut self, message: &MessageView) -> Outcome {
        self.left -= 1;
        self.output.message(&self.command.shape, &message.record())
    }
}
