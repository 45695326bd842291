//! Standard output. It is buffered, and a closed pipe is a failure of its own. At a terminal,
//! control codes in messages and names are shown as text.

use std::borrow::Cow;
use std::io::{self, BufWriter, IsTerminal, Stdout, Write};

use cairnlog::RecordView;
use serde::Serialize;
use serde_json::Value;

use crate::arguments::MessageShape;
use crate::failure::{Failure, Outcome};
use crate::message_json::MessageJson;
use crate::sys::files;
use crate::{printable, progress};

impl MessageShape {
    /// The body that was appended. It is empty if this shape does not show it.
    pub(crate) fn body_of<'a>(&self, record: &RecordView<'a>) -> cairnlog::Result<Cow<'a, [u8]>> {
        match &self.format {
            Some(template) if !template.has_body() => Ok(Cow::default()),
            _ if self.json => record.content(),
            _ => record.check_is_text().and_then(|()| record.content()),
        }
    }
}

/// Lines on standard output.
pub(crate) struct Output {
    writer: BufWriter<Counted>,
    /// The columns of a table, unless its rows are JSON objects.
    columns: Option<&'static str>,
    is_terminal: bool,
    synced_bytes: u64,
    /// The line of the last message. It is kept for its memory.
    line: Vec<u8>,
}

/// Standard output, with the number of bytes that it has taken.
struct Counted {
    stdout: Stdout,
    bytes: u64,
}

impl Write for Counted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.stdout.write(bytes)?;
        self.bytes += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stdout.flush()
    }
}

impl Output {
    pub(crate) fn new() -> Self {
        let stdout = Counted { stdout: io::stdout(), bytes: 0 };
        let writer = BufWriter::with_capacity(64 * 1024, stdout);
        Self {
            writer,
            columns: None,
            is_terminal: io::stdout().is_terminal(),
            synced_bytes: 0,
            line: Vec::new(),
        }
    }

    /// Writes the only line of a command.
    pub(crate) fn only_line(text: impl std::fmt::Display) -> Outcome {
        let mut output = Self::new();
        output.line(text).and_then(|()| output.flush())
    }

    /// Lines as the terminal may get them. A pipe or a file gets every byte as it is.
    fn shown<'a>(&self, lines: &'a [u8]) -> Cow<'a, [u8]> {
        if self.is_terminal { printable::lines(lines).into_bytes().into() } else { lines.into() }
    }

    /// Writes a summary as a JSON object or as text.
    pub(crate) fn summary(
        &mut self,
        json: bool,
        object: &impl Serialize,
        text: impl std::fmt::Display,
    ) -> Outcome {
        if json { self.json(object) } else { self.line(text) }
    }

    /// Begins a table. Each row is a JSON object, or a line of text. The first line of text has the
    /// names of the columns.
    pub(crate) fn begin_table(&mut self, json: bool, columns: &'static str) -> Outcome {
        self.columns = (!json).then_some(columns);
        self.columns.map_or(Ok(()), |columns| self.line(columns))
    }

    /// Writes a row. As text, it is one line, with only those fields that have a column.
    pub(crate) fn row(&mut self, row: &impl Serialize) -> Outcome {
        let Some(columns) = self.columns else {
            return self.json(row);
        };
        let row = serde_json::to_value(row).map_err(|error| cannot_write(&error.into()))?;
        let is_terminal = self.is_terminal;
        let fields = columns.split(' ').map(|name| match row.get(name) {
            Some(Value::String(text)) if is_terminal => printable::name(text),
            Some(Value::String(text)) => printable::one_line(text),
            Some(Value::Null) | None => "-".to_owned(),
            Some(value) => value.to_string(),
        });
        self.line(fields.collect::<Vec<_>>().join(" "))
    }

    /// The number of bytes that standard output has taken.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.writer.get_ref().bytes
    }

    /// Writes text and a newline.
    pub(crate) fn line(&mut self, text: impl std::fmt::Display) -> Outcome {
        self.text(&format!("{text}\n"))
    }

    /// Writes whole lines.
    pub(crate) fn text(&mut self, lines: &str) -> Outcome {
        self.bytes(lines.as_bytes())
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Outcome {
        let bytes = self.shown(bytes);
        self.writer.write_all(&bytes).map_err(|error| cannot_write(&error))
    }

    /// Writes a message as the user wants it. `body` comes from [`MessageShape::body_of`].
    pub(crate) fn message(
        &mut self,
        shape: &MessageShape,
        record: &RecordView<'_>,
        body: &[u8],
    ) -> Outcome {
        if shape.json {
            return self.message_json(&MessageJson::appended(record, body));
        }
        let Some(template) = &shape.format else {
            let body = self.shown(body);
            return write_line(&mut self.writer, &body);
        };
        let mut line = std::mem::take(&mut self.line);
        line.clear();
        template.push_line(&mut line, record, body, |field| self.shown(field));
        self.line = line;
        write_line(&mut self.writer, &self.line)
    }

    /// Like [`Self::json`], for a message.
    pub(crate) fn message_json(&mut self, message: &MessageJson<'_>) -> Outcome {
        self.line.clear();
        message.push_to(&mut self.line);
        if self.is_terminal {
            self.line = printable::json(&String::from_utf8_lossy(&self.line)).into_bytes();
        }
        write_line(&mut self.writer, &self.line)
    }

    /// Writes one JSON object and a newline.
    pub(crate) fn json(&mut self, object: &impl Serialize) -> Outcome {
        let written = if self.is_terminal {
            serde_json::to_string(object)
                .map_err(io::Error::from)
                .and_then(|line| self.writer.write_all(printable::json(&line).as_bytes()))
        } else {
            serde_json::to_writer(&mut self.writer, object).map_err(io::Error::from)
        };
        written.and_then(|()| self.writer.write_all(b"\n")).map_err(|error| cannot_write(&error))
    }

    /// Writes the buffered bytes to standard output.
    pub(crate) fn flush(&mut self) -> Outcome {
        let writer = &mut self.writer;
        let flushed = if io::stdout().is_terminal() {
            progress::without(|| writer.flush())
        } else {
            writer.flush()
        };
        flushed.map_err(|error| cannot_write(&error))
    }

    /// Flushes. If standard output is a file, also makes it durable.
    pub(crate) fn sync(&mut self) -> Outcome {
        self.flush()?;
        if self.written_bytes() > self.synced_bytes {
            files::sync_stdout().map_err(|error| cannot_write(&error))?;
            self.synced_bytes = self.written_bytes();
        }
        Ok(())
    }
}

fn write_line(writer: &mut BufWriter<Counted>, line: &[u8]) -> Outcome {
    let written = writer.write_all(line).and_then(|()| writer.write_all(b"\n"));
    written.map_err(|error| cannot_write(&error))
}

fn cannot_write(error: &io::Error) -> Failure {
    Failure::write("cannot write to standard output", error)
}
