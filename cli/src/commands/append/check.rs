//! Reads files before anything is appended, to find mistakes in their lines. The user can then
//! correct a file and append it again, and no message is stored twice.

use std::fs::File;
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::thread;

use cairnlog::Message;

use super::CHUNKS_AHEAD;
use super::input::{self, InputProgress, Reader};
use super::message::{JsonMessage, Shared};
use super::text::Ahead;
use crate::arguments::{Append, Format};
use crate::failure::{Failure, Outcome};
use crate::sys::interrupt;

/// Fails if a line cannot become a message. Skips inputs that can be read only once. Without
/// objects and keys, every line can become a message.
pub(super) fn run(command: &Append, max_line_bytes: usize) -> Outcome {
    if command.format == Format::Lines && command.key_separator.is_none() {
        return Ok(());
    }
    let shared = Shared::new(command);
    input::all(&command.files).try_for_each(|name| {
        let file = input::open(name).map_err(|error| input::cannot_read(name, &error))?;
        if !file.metadata().is_ok_and(|metadata| metadata.is_file()) {
            return Ok(());
        }
        check_lines(name, &file, max_line_bytes, |ordinal, line| match command.format {
            Format::Lines => shared.with_line(ordinal, line, has_body)?,
            Format::Jsonl if line.trim_ascii().is_empty() => Ok(()),
            Format::Jsonl => JsonMessage::parse(line)?.with_message(&shared, ordinal, has_body)?,
        })
    })
}

/// The store refuses messages without a body.
fn has_body(message: &Message<'_>) -> Result<(), String> {
    if message.body.is_empty() { Err("the message has no body".to_owned()) } else { Ok(()) }
}

fn check_lines(
    name: &Path,
    file: &File,
    max_line_bytes: usize,
    check: impl Fn(u64, &[u8]) -> Result<(), String>,
) -> Outcome {
    let mut ahead = Ahead::new(file).map_err(|error| input::cannot_read(name, &error))?;
    let progress = InputProgress::default();
    let (sender, chunks) = sync_channel(CHUNKS_AHEAD);
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut reader = Reader::new(sender, max_line_bytes, &progress);
            reader.find_line_end(file, name)?;
            reader.read_source(&mut ahead, name).map(|_| ())
        });
        for chunk in chunks {
            interrupt::check()?;
            for (line, bytes) in chunk.lines() {
                check(line.ordinal, bytes).map_err(|why| {
                    let place = format!("{}: line {}", input::name(name), line.number);
                    Failure::failed(place, format!("{why}; nothing was appended"))
                })?;
            }
        }
        reader.join().unwrap_or_else(|_| Err(Failure::Failed("the check has failed".to_owned())))
    })
}
