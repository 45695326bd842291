//! Prints messages up to a number, and reports damage at its place between them.

use cairnlog::{MessageView, Topics};

use crate::arguments::Cat;
use crate::failure::{Failure, Outcome, report};
use crate::message_json::MessageJson;
use crate::output::Output;
use crate::snapshot::{Found, Search, Snapshot, Wanted};

/// Call this for a pack whose messages share one physical offset.
pub(super) fn check_needs_no_page(command: &Cat) -> Outcome {
    if command.max.is_none() || command.name.is_none() && command.after_offset.is_none() {
        return Ok(());
    }
    let why = "the messages of a pack of version 0.6 share one offset, so no page can end between \
               them; leave out --max";
    Err(Failure::failed(command.dir.display(), why))
}

pub(super) struct Printer<'a> {
    command: &'a Cat,
    output: Output,
    /// Only if all records are printed, also those of deleted topics.
    topics: Option<Topics>,
    printed: u64,
    max: u64,
    has_damage: bool,
}

impl<'a> Printer<'a> {
    pub(super) fn new(command: &'a Cat) -> Self {
        let last = command.last.filter(|_| command.reverse);
        let max = command.max.into_iter().chain(last).min().unwrap_or(u64::MAX);
        let prints_all = command.shape.json && command.topic.is_none();
        let topics = prints_all.then(|| Topics::read(&command.dir).ok()).flatten();
        Self { command, output: Output::new(), topics, printed: 0, max, has_damage: false }
    }

    pub(super) fn wants_more(&self) -> bool {
        self.printed < self.max
    }

    pub(super) fn has_printed(&self) -> bool {
        self.printed > 0
    }

    /// Prints the wanted messages. Returns the physical offset at which newer ones begin, or `None`
    /// for the beginning of the log.
    pub(super) fn print_all(
        &mut self,
        log: &Snapshot,
        wanted: &Wanted<'_>,
    ) -> Result<Option<u64>, Failure> {
        let mut search = Search::new(log, wanted)?;
        while self.wants_more()
            && let Some(found) = search.next()
        {
            match found? {
                Found::Message(message) => self.print(&message)?,
                Found::DamageAtEnd(_) if self.command.follow => {}
                Found::Damage(damage) | Found::DamageAtEnd(damage) => self.report(&damage)?,
                Found::Nothing => {}
            }
        }
        self.flush()?;
        Ok(search.offset().max(wanted.from_offset))
    }

    /// Does nothing once it has printed enough.
    pub(super) fn print(&mut self, message: &MessageView) -> Outcome {
        if !self.wants_more() {
            return Ok(());
        }
        if message.end_offset() == message.physical_offset() {
            check_needs_no_page(self.command)?;
        }
        self.printed += 1;
        let record = message.record();
        let shape = &self.command.shape;
        if shape.json {
            let mut json = MessageJson::stored(&record);
            json.topic_deleted = self.topics.as_ref().is_some_and(|it| it.has_deleted(&record));
            return self.output.message_json(&json);
        }
        match shape.body_of(&record) {
            Ok(body) => self.output.message(shape, &record, &body),
            Err(error) => self.report(&error.to_string()),
        }
    }

    pub(super) fn report(&mut self, damage: &str) -> Outcome {
        self.flush()?;
        report(damage);
        self.has_damage = true;
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Outcome {
        self.output.flush()
    }

    pub(super) fn written_bytes(&self) -> u64 {
        self.output.written_bytes()
    }

    pub(super) fn sync(&mut self) -> Outcome {
        self.output.sync()
    }

    /// Fails if damage was reported.
    pub(super) fn finish(mut self) -> Outcome {
        self.flush()?;
        if self.has_damage { Err(Failure::Damage) } else { Ok(()) }
    }
}
