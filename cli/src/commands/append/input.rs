//! Reads input lines ahead, on a separate thread. So the command notices Ctrl-C even while a
//! terminal or a pipe has no data.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::SyncSender;

use super::text::Text;
use super::waiting::{HeldRecords, MAX_HELD_BYTES};
use crate::arguments::Format;
use crate::failure::{Failure, Outcome};
use crate::sys::closed;

const ONLY_CARRIAGE_RETURNS: &str = "it has carriage returns, but a line ends with LF or CR LF: \
    convert them with tr '\\r' '\\n'";

/// An input line that becomes a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Line {
    /// The line number, from 1, counted over all inputs.
    pub(crate) number: u64,
    /// Its index among the lines that become messages, from 0.
    pub(crate) ordinal: u64,
    /// The position of the line in the chunk, without its LF or CR LF.
    pub(crate) range: Range<usize>,
}

/// Lines that were read together.
#[derive(Debug, Default)]
pub(crate) struct Chunk {
    bytes: Vec<u8>,
    lines: Vec<Line>,
}

impl Chunk {
    /// The lines with their bytes.
    pub(crate) fn lines(&self) -> impl Iterator<Item = (&Line, &[u8])> {
        self.lines.iter().map(|line| (line, self.bytes.get(line.range.clone()).unwrap_or_default()))
    }
}

/// The progress of the reader thread, for the other threads.
#[derive(Debug, Default)]
pub(crate) struct InputProgress {
    /// Bytes read so far.
    pub(crate) bytes: AtomicU64,
    /// Empty lines so far. They are skipped, because a message has at least one byte.
    pub(crate) empty_lines: AtomicU64,
    /// Records that were skipped because their delay or transaction has ended.
    pub(crate) ended_records: AtomicU64,
}

/// The size of all inputs in bytes. `None` unless all are regular files.
pub(crate) fn total_bytes(files: &[PathBuf]) -> Option<u64> {
    if files.is_empty() {
        return None;
    }
    files.iter().try_fold(0u64, |total, file| {
        let metadata = file.metadata().ok().filter(std::fs::Metadata::is_file)?;
        Some(total + metadata.len())
    })
}

/// Checks that the inputs can be read. The command calls this before it appends anything.
pub(crate) fn check(files: &[PathBuf]) -> Outcome {
    for file in all(files) {
        check_file(file).map_err(|error| cannot_read(file, &error))?;
    }
    Ok(())
}

fn check_file(file: &Path) -> io::Result<()> {
    if is_stdin(file) {
        closed::check_stdin()?;
    }
    // Pipes and devices are not opened here. Some can be read only once, and opening some blocks.
    if !is_stdin(file) && !file.metadata()?.is_file() {
        let is_directory = file.is_dir().then(|| io::ErrorKind::IsADirectory.into());
        return is_directory.map_or(Ok(()), Err);
    }
    open(file).map(|_| ())
}

/// The inputs. If no file is named, this is standard input.
pub(super) fn all(files: &[PathBuf]) -> impl Iterator<Item = &Path> {
    let stdin = files.is_empty().then(|| Path::new("-"));
    files.iter().map(PathBuf::as_path).chain(stdin)
}

pub(super) fn is_stdin(file: &Path) -> bool {
    file.as_os_str() == "-"
}

/// Whether a user types the messages at a terminal.
pub(crate) fn is_typed(files: &[PathBuf]) -> bool {
    all(files).any(is_stdin) && io::stdin().is_terminal()
}

pub(super) fn open(file: &Path) -> io::Result<File> {
    if is_stdin(file) { crate::sys::files::stdin() } else { File::open(file) }
}

pub(super) fn cannot_read(file: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("cannot read {}", name(file)), error)
}

/// The name of an input for the user.
pub(super) fn name(file: &Path) -> Cow<'_, str> {
    if is_stdin(file) { "standard input".into() } else { file.to_string_lossy() }
}

/// Reads lines and sends them to the appending threads.
pub(crate) struct Reader<'a> {
    pub(crate) chunks: SyncSender<Chunk>,
    /// The longest line accepted, in bytes.
    pub(crate) max_line_bytes: usize,
    pub(crate) progress: &'a InputProgress,
    number: u64,
    ordinal: u64,
    /// The records that are held back. Only for `--format jsonl`.
    waiting: Option<HeldRecords>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(
        chunks: SyncSender<Chunk>,
        max_line_bytes: usize,
        progress: &'a InputProgress,
    ) -> Self {
        Self { chunks, max_line_bytes, progress, number: 0, ordinal: 0, waiting: None }
    }

    /// Reads all inputs to their ends. Returns early, without an error, if the appending threads
    /// have stopped.
    pub(crate) fn run(&mut self, files: &[PathBuf], format: Format) -> Outcome {
        for name in all(files) {
            let mut source = open(name).map_err(|error| cannot_read(name, &error))?;
            self.waiting = (format == Format::Jsonl).then(HeldRecords::default);
            if !self.read_source(&mut source, name)? {
                break;
            }
        }
        Ok(())
    }

    /// Reads one input. Returns false if the appending threads have stopped.
    pub(super) fn read_source(
        &mut self,
        source: &mut dyn Read,
        name: &Path,
    ) -> Result<bool, Failure> {
        let mut text = Text::new(source);
        let mut bytes = Vec::new();
        let first_number = self.number;
        loop {
            let kept = bytes.len();
            let count = text.read_to(&mut bytes).map_err(|error| cannot_read(name, &error))?;
            self.progress.bytes.fetch_add(count as u64, Ordering::Relaxed);
            let fresh = bytes.get(kept..).unwrap_or_default();
            let Some(newline) = memchr::memrchr(b'\n', fresh) else {
                let length = bytes.trim_suffix(b"\r").len();
                if count > 0 && length <= self.max_line_bytes {
                    continue;
                }
                // The input has ended, or the line is too long and its LF may follow.
                let line = bytes.get(..if count == 0 { bytes.len() } else { length });
                if self.number == first_number && line.is_some_and(|line| line.contains(&b'\r')) {
                    return Err(cannot_read(name, &io::Error::other(ONLY_CARRIAGE_RETURNS)));
                }
                self.check_length(length)?;
                return Ok(self.send(bytes)? && self.send_waiting());
            };
            let complete = kept + newline + 1;
            let rest = bytes.get(complete..).unwrap_or_default().to_vec();
            bytes.truncate(complete);
            if !self.send(bytes)? {
                return Ok(false);
            }
            bytes = rest;
        }
    }

    fn check_length(&self, length: usize) -> Outcome {
        if length <= self.max_line_bytes {
            return Ok(());
        }
        Err(Failure::failed(
            format!("line {} is too long", self.number + 1),
            format!("expected at most {} bytes", self.max_line_bytes),
        ))
    }

    /// Splits the bytes into lines and sends them. Returns false if the appending threads have
    /// stopped.
    fn send(&mut self, bytes: Vec<u8>) -> Result<bool, Failure> {
        let mut lines = Vec::new();
        let mut start = 0;
        while start < bytes.len() {
            let rest = bytes.get(start..).unwrap_or_default();
            let newline = memchr::memchr(b'\n', rest);
            let mut line = rest.get(..newline.unwrap_or(rest.len())).unwrap_or_default();
            let next = start + line.len() + 1;
            if newline.is_some() {
                line = line.trim_suffix(b"\r");
            }
            self.check_length(line.len())?;
            self.number += 1;
            if line.is_empty() {
                self.progress.empty_lines.fetch_add(1, Ordering::Relaxed);
            } else if self.waiting.as_mut().is_none_or(|waiting| waiting.passes(self.number, line))
            {
                let range = start..start + line.len();
                lines.push(Line { number: self.number, ordinal: self.ordinal, range });
                self.ordinal += 1;
            }
            start = next;
        }
        if self.waiting.as_mut().is_some_and(HeldRecords::is_too_large) {
            let why = format!(
                "delayed messages and transactions wait in more than {} MiB of the input; copy \
                 such a store with `cairnlog backup`",
                MAX_HELD_BYTES >> 20
            );
            return Err(Failure::failed(format!("line {}", self.number), why));
        }
        Ok(lines.is_empty() || self.chunks.send(Chunk { bytes, lines }).is_ok())
    }

    /// Sends the records that still wait at the end of their input. Returns false if the appending
    /// threads have stopped.
    fn send_waiting(&mut self) -> bool {
        let Some(waiting) = self.waiting.take() else {
            return true;
        };
        let (waiting, ended) = waiting.finish();
        self.progress.ended_records.fetch_add(ended, Ordering::Relaxed);
        waiting.into_iter().all(|(number, bytes)| {
            let line = Line { number, ordinal: self.ordinal, range: 0..bytes.len() };
            self.ordinal += 1;
            self.chunks.send(Chunk { bytes, lines: vec![line] }).is_ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;

    /// Returns one part per read.
    struct Parts(Vec<&'static [u8]>);

    impl Read for Parts {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() {
                return Ok(0);
            }
            let part = self.0.remove(0);
            buffer[..part.len()].copy_from_slice(part);
            Ok(part.len())
        }
    }

    fn lines_of(parts: Vec<&'static [u8]>) -> (Vec<(u64, u64, Vec<u8>)>, u64) {
        let (sender, receiver) = sync_channel(100);
        let progress = InputProgress::default();
        let mut reader = Reader::new(sender, 20, &progress);
        assert!(reader.read_source(&mut Parts(parts), Path::new("x")).unwrap());
        drop(reader);
        let lines = receiver
            .iter()
            .flat_map(|chunk| {
                chunk
                    .lines()
                    .map(|(line, bytes)| (line.number, line.ordinal, bytes.to_vec()))
                    .collect::<Vec<_>>()
            })
            .collect();
        (lines, progress.empty_lines.into_inner())
    }

    #[test]
    fn lines_survive_any_cut_between_reads() {
        let (lines, empty) = lines_of(vec![b"one\ntw", b"o\n\n", b"\r\nthr", b"ee\r", b"\nend"]);
        let expected: Vec<(u64, u64, Vec<u8>)> = vec![
            (1, 0, b"one".to_vec()),
            (2, 1, b"two".to_vec()),
            (5, 2, b"three".to_vec()),
            (6, 3, b"end".to_vec()),
        ];
        assert_eq!(lines, expected);
        assert_eq!(empty, 2);
    }

    #[test]
    fn waiting_records_do_not_fill_the_memory() {
        let (sender, _receiver) = sync_channel(100);
        let progress = InputProgress::default();
        let mut reader = Reader::new(sender, 1000, &progress);
        reader.waiting = Some(HeldRecords::default());
        let line = "{\"topic\":\"SCHEDULE_TOPIC_XXXX\",\"properties\":{\"REAL_TOPIC\":\"t\"}}\n";
        let failure = reader.read_source(&mut line.repeat(20_000).as_bytes(), Path::new("x"));
        assert!(matches!(failure, Err(Failure::Failed(text)) if text.contains("more than 1 MiB")));
    }

    #[test]
    fn a_line_that_never_ends_is_refused() {
        let (sender, _receiver) = sync_channel(100);
        let progress = InputProgress::default();
        let mut reader = Reader::new(sender, 20, &progress);
        let parts = Parts(vec![b"ok\n", b"0123456789", b"0123456789", b"0"]);
        let failure = reader.read_source(&mut { parts }, Path::new("x"));
        assert!(matches!(failure, Err(Failure::Failed(text)) if text.contains("line 2")));
    }
}
