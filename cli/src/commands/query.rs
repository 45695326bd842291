//! `query`: finds messages by key or id.

use std::io::{self, IsTerminal};

use cairnlog::{MessageView, RecordView, StoreOptions};

use crate::arguments::Query;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::snapshot::{Found, Packs, Search, Snapshot, Wanted};
use crate::{names, open};

/// The messages, with the newest one first, and the damage that the search has met.
#[derive(Default)]
pub(crate) struct Matches {
    pub(crate) messages: Vec<MessageView>,
    pub(crate) damage: Vec<String>,
}

pub(crate) fn run(command: &Query, options: &StoreOptions) -> Outcome {
    let log = Snapshot::open(&command.dir, options)?;
    let Matches { mut messages, mut damage } = match &command.id {
        Some(id) => by_id(&log, command.topic.as_deref(), id)?,
        None => by_key(&log, command)?,
    };
    damage.reverse();
    damage.extend(log.damage_at_end().iter().map(ToString::to_string));
    damage.iter().for_each(|text| report(text));
    let is_cut = messages.len() > limit(command);
    messages.truncate(limit(command));
    let mut output = Output::new();
    let mut has_damage = !damage.is_empty();
    for record in messages.iter().rev().map(MessageView::record) {
        match command.shape.body_of(&record) {
            Ok(body) => output.message(&command.shape, &record, &body)?,
            Err(error) => {
                output.flush()?;
                report(&error.to_string());
                has_damage = true;
            }
        }
    }
    output.flush()?;
    if is_cut && io::stderr().is_terminal() {
        let shown = match limit(command) {
            1 => "this is the newest message".to_owned(),
            max => format!("these are the newest {max} messages"),
        };
        report(&format!("{shown}; for more, use --max"));
    }
    if has_damage {
        return Err(Failure::Damage);
    }
    if messages.is_empty() { tell_none(command, options) } else { Ok(()) }
}

fn limit(command: &Query) -> usize {
    command.max.map_or(usize::MAX, |max| max as usize)
}

fn tell_none(command: &Query, options: &StoreOptions) -> Outcome {
    match (&command.id, &command.topic) {
        (Some(id), _) => {
            Err(Failure::failed(command.dir.display(), format!("no message has id {id}")))
        }
        (None, topic) => {
            names::check_topic(&command.dir, options, topic.as_deref().unwrap_or_default(), None)
        }
    }
}

/// Finds one more than the user wants, to show whether there are more.
fn by_key(log: &Snapshot, command: &Query) -> Result<Matches, Failure> {
    let wanted = Wanted {
        topic: command.topic.as_deref(),
        key: command.key.as_deref(),
        from_time: command.begin,
        until_time: command.end,
        ..newest_first(None)
    };
    newest(log, &wanted, limit(command).saturating_add(1), &|_| true)
}

/// Finds the message with an offset message id or a unique key.
pub(crate) fn by_id(log: &Snapshot, topic: Option<&str>, id: &str) -> Result<Matches, Failure> {
    let has_id = |record: &RecordView<'_>| {
        record.has_unique_key(id) || record.offset_message_id().eq_ignore_ascii_case(id)
    };
    let looked_up = log.reader().map(|reader| match topic {
        Some(topic) => reader.find_by_message_id(topic, id),
        None => reader.find_message(id),
    });
    let damage = match looked_up.transpose() {
        Ok(Some(found)) => {
            // The library also takes a key in place of an id.
            let is_by_key = |message: &MessageView| {
                message.keys().iter().any(|key| key == id) && !has_id(&message.record())
            };
            let messages = found.into_iter().filter(|message| !is_by_key(message)).collect();
            return Ok(Matches { messages, damage: Vec::new() });
        }
        Ok(None) => None,
        Err(error) if open::is_damage(error.status()) => Some(error.to_string()),
        Err(error) => return Err(error.into()),
    };
    let mut found = newest(log, &newest_first(topic), 1, &has_id)?;
    if found.damage.is_empty() && log.damage_at_end().is_empty() {
        found.damage.extend(damage);
    }
    Ok(found)
}

fn newest_first(topic: Option<&str>) -> Wanted<'_> {
    Wanted { topic, reverse: true, packs: Packs::AsMessages, ..Wanted::default() }
}

/// At most `max` of the wanted messages that also pass a test. The search must be a reverse one.
fn newest(
    log: &Snapshot,
    wanted: &Wanted<'_>,
    max: usize,
    test: &dyn Fn(&RecordView<'_>) -> bool,
) -> Result<Matches, Failure> {
    let mut matches = Matches::default();
    let mut search = Search::new(log, wanted)?;
    while matches.messages.len() < max
        && let Some(found) = search.next()
    {
        match found? {
            Found::Message(message) if test(&message.record()) => matches.messages.push(message),
            Found::Damage(damage) => matches.damage.push(damage),
            Found::Message(_) | Found::DamageAtEnd(_) | Found::Nothing => {}
        }
    }
    Ok(matches)
}
