//! Reads files before anything is appended, to find mistakes in their lines. The user can then
//! correct a file and append it again, and no message is stored twice.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::thread;

use cairnlog::bindings::MessageCheck;
use cairnlog::{Message, StoreOptions};

use super::CHUNKS_AHEAD;
use super::copy::Kind;
use super::input::{self, InputProgress, Reader};
use super::message::{JsonMessage, Shared};
use crate::arguments::{Append, Format};
use crate::failure::{Failure, Outcome};
use crate::sys::files::FileExt;
use crate::sys::interrupt;
use crate::threads;

/// Fails if the store would refuse a line. Skips inputs that can be read only once. `options` are
/// those in effect.
pub(super) fn run(command: &Append, options: &StoreOptions, max_line_bytes: usize) -> Outcome {
    let shared = Shared::new(command);
    let store = MessageCheck::new(&command.dir, options)?;
    let created = if command.priorities.is_some() { command.topic.as_deref() } else { None };
    let check = |message: &Message<'_>, ordinal| {
        if message.body.is_empty() {
            return Err("the message has no body".to_owned());
        }
        if command.every.is_some() {
            shared.series_key(message, command.format, ordinal)?;
        }
        // The other kinds are records that a store has written.
        if Kind::of(message) != Kind::Plain {
            return Ok(());
        }
        let priority = if created == Some(message.topic) { 0 } else { message.priority };
        store.check(&Message { priority, ..*message }).map_err(|error| error.to_string())
    };
    // Such messages differ only in their bodies, so only a longer one can be wrong.
    let are_alike = !shared.has_own_keys() && command.every.is_none();
    let mut longest = 0;
    input::all(&command.files).try_for_each(|name| {
        // The writer of a named pipe would take this opening for that of its reader.
        if !input::is_stdin(name) && !name.is_file() {
            return Ok(());
        }
        let file = input::open(name).map_err(|error| input::cannot_read(name, &error))?;
        if !file.metadata().is_ok_and(|metadata| metadata.is_file()) {
            return Ok(());
        }
        check_lines(name, &file, max_line_bytes, |ordinal, line| match command.format {
            Format::Lines if are_alike && line.len() <= longest => Ok(()),
            Format::Lines => {
                longest = line.len();
                shared.with_line(ordinal, line, |message| check(message, ordinal))?
            }
            Format::Jsonl if line.trim_ascii().is_empty() => Ok(()),
            Format::Jsonl => {
                JsonMessage::parse(line)?
                    .with_message(&shared, ordinal, |message| check(message, ordinal))?
            }
        })
    })
}

fn check_lines(
    name: &Path,
    file: &File,
    max_line_bytes: usize,
    mut check: impl FnMut(u64, &[u8]) -> Result<(), String>,
) -> Outcome {
    let mut ahead = PeekReader::new(file).map_err(|error| input::cannot_read(name, &error))?;
    let progress = InputProgress::default();
    let (sender, chunks) = sync_channel(CHUNKS_AHEAD);
    thread::scope(|scope| {
        let reader = threads::start_in(scope, || {
            Reader::new(sender, max_line_bytes, &progress).read_source(&mut ahead, name).map(|_| ())
        })?;
        for chunk in chunks {
            interrupt::check()?;
            for (line, bytes) in chunk.lines() {
                check(line.ordinal, bytes).map_err(|why| {
                    let location = format!("{}: line {}", input::name(name), line.number);
                    Failure::failed(location, format!("{why}; nothing was appended"))
                })?;
            }
        }
        reader.join().unwrap_or_else(|_| Err(Failure::Failed("the check has failed".to_owned())))
    })
}

/// Reads a file from its current position on, without changing that position.
struct PeekReader<'a> {
    file: &'a File,
    position: u64,
}

impl<'a> PeekReader<'a> {
    fn new(mut file: &'a File) -> io::Result<Self> {
        Ok(Self { file, position: file.stream_position()? })
    }
}

impl Read for PeekReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}
