//! `query`: finds messages by key or id.

use std::collections::VecDeque;
use std::io::{self, IsTerminal};

use cairnlog::{LogEntry, LogReader, MessageView, RecordView, StoreOptions};
use jiff::Timestamp;

use crate::arguments::Query;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::queues::Queues;
use crate::sys::interrupt;
use crate::{names, open};

pub(crate) fn run(command: &Query, options: &StoreOptions) -> Outcome {
    let Some(log) = open::log(&command.dir, options)?.filter(|log| !log.files().is_empty()) else {
        return tell_none(command, options);
    };
    let (mut found, damage) = found(command, options, &log)?;
    damage.iter().for_each(|text| report(text));
    let is_cut = found.len() > command.max as usize;
    if is_cut {
        found.remove(0);
    }
    let mut output = Output::new();
    for message in &found {
        output.message(&command.shape, &message.record())?;
    }
    output.flush()?;
    if is_cut && io::stderr().is_terminal() {
        let shown = match command.max {
            1 => "this is the newest message".to_owned(),
            max => format!("these are the newest {max} messages"),
        };
        report(&format!("{shown}; for more, use --max"));
    }
    if !damage.is_empty() {
        return Err(Failure::Damage);
    }
    // This reports the damage if the end of the log is missing.
    Queues::open(&command.dir, options)?.check()?;
    if found.is_empty() { tell_none(command, options) } else { Ok(()) }
}

/// The messages in the order of the log, and the damage that the search has met.
pub(crate) fn found(
    command: &Query,
    options: &StoreOptions,
    log: &LogReader,
) -> Result<(Vec<MessageView>, Vec<String>), Failure> {
    match find(command, options) {
        Ok(found) => Ok((found, Vec::new())),
        Err(error) if open::is_damage(error.status()) => {
            let (found, in_log) = search(command, log)?;
            // Otherwise only the index is damaged.
            Ok((found, if in_log.is_empty() { vec![error.to_string()] } else { in_log }))
        }
        Err(error) => Err(error.into()),
    }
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

/// Finds messages through the index, and in the part of the log that is not indexed yet.
fn find(command: &Query, options: &StoreOptions) -> cairnlog::Result<Vec<MessageView>> {
    let reader = open::with_index(&command.dir, options)?;
    let topic = command.topic.as_deref();
    let found = match (&command.id, topic) {
        (Some(id), Some(topic)) => reader.find_by_message_id(topic, id)?,
        (Some(id), None) => reader.find_message(id)?,
        (None, topic) => {
            let topic = topic.unwrap_or_default();
            let key = command.key.as_deref();
            let key = key.unwrap_or_default();
            let max = max_messages(command);
            return reader.query_key(topic, key, command.begin, command.end, max);
        }
    };
    // The library also takes a key in place of an id.
    let is_by_key = |message: &MessageView| {
        message.keys().iter().any(|key| command.id.as_deref() == Some(key))
            && !is_wanted_id(command, &message.record())
    };
    Ok(found.into_iter().filter(|message| !is_by_key(message)).collect())
}

/// One more than the user wants, to find out whether there are more.
fn max_messages(command: &Query) -> usize {
    (command.max as usize).saturating_add(1)
}

/// Searches the whole log for the newest matching messages, and for damage.
fn search(command: &Query, log: &LogReader) -> Result<(Vec<MessageView>, Vec<String>), Failure> {
    let mut damage = Vec::new();
    let mut found = VecDeque::new();
    let lost = log.check_beginning().err().map(Err);
    for entry in lost.into_iter().chain(log.entries(log.min_offset())) {
        interrupt::check()?;
        match entry {
            Ok(LogEntry::Message(message)) if is_wanted(command, &message.record()) => {
                found.push_back(message);
                if found.len() > max_messages(command) {
                    found.pop_front();
                }
            }
            Ok(_) => {}
            Err(error) => damage.push(error.to_string()),
        }
    }
    Ok((found.into(), damage))
}

fn is_wanted_id(command: &Query, record: &RecordView<'_>) -> bool {
    command.id.as_ref().is_some_and(|id| {
        record.has_unique_key(id) || record.offset_message_id().eq_ignore_ascii_case(id)
    })
}

fn is_wanted(command: &Query, record: &RecordView<'_>) -> bool {
    let has_it = match (&command.id, &command.key) {
        (Some(_), _) => is_wanted_id(command, record),
        (None, key) => key.as_ref().is_some_and(|key| {
            record.has_unique_key(key) || record.keys().iter().any(|other| other == key)
        }),
    };
    has_it
        && command.topic.as_ref().is_none_or(|topic| record.topic() == *topic)
        && record.may_be_stored_within(
            command.begin,
            command.end,
            Timestamp::now().as_millisecond(),
        )
}
