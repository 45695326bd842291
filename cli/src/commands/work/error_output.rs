//! Passes the error output of a command on, and keeps its end as the error of the job.

use std::time::Duration;

use super::forwarder::Forwarder;
use crate::sys::process::Running;

/// As much as a job keeps of a traceback.
const KEPT_BYTES: usize = 2000;
/// A job keeps so much of all its errors, and the second number of the newest one.
const SHORT_BYTES: usize = 200;
const LINE_BYTES: usize = 900;
/// A process that has left the group can write for ever. This is more than a pipe holds.
const READS_AFTER_THE_END: usize = 256;

pub(super) struct ErrorOutput<'f> {
    forwarder: &'f Forwarder,
    end: Vec<u8>,
}

impl<'f> ErrorOutput<'f> {
    pub(super) fn new(forwarder: &'f Forwarder) -> Self {
        Self { forwarder, end: Vec::new() }
    }

    /// Like [`Running::read_errors`].
    pub(super) fn take(&mut self, running: &mut Running<'_>, wait: Duration) -> Option<usize> {
        let mut buffer = [0; 8192];
        let bytes = running.read_errors(&mut buffer, wait).and_then(|count| buffer.get(..count))?;
        self.forwarder.send(bytes);
        self.end.extend(bytes);
        self.end.drain(..self.end.len().saturating_sub(KEPT_BYTES));
        Some(bytes.len())
    }

    /// Takes what a command has written before it ended.
    pub(super) fn take_rest(&mut self, running: &mut Running<'_>) {
        (0..READS_AFTER_THE_END).all(|_| self.take(running, Duration::ZERO) > Some(0));
    }

    /// Returns the error with the last lines, and all that was kept if that is more.
    pub(super) fn describe(&self, why: &str) -> (String, String) {
        let text = String::from_utf8_lossy(&self.end);
        let text = text.trim();
        let starts = || std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1));
        let short = starts().find(|at| text.len() - at <= SHORT_BYTES).or_else(|| starts().last());
        let least = text.ceil_char_boundary(text.len().saturating_sub(LINE_BYTES));
        match short.unwrap_or(0).max(least) {
            _ if text.is_empty() => (why.to_owned(), String::new()),
            0 => (format!("{why}: {text}"), String::new()),
            start => (format!("{why}: {}", &text[start..]), text.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(output: impl Into<Vec<u8>>) -> (String, String) {
        ErrorOutput { forwarder: &Forwarder::start().unwrap(), end: output.into() }.describe("why")
    }

    #[test]
    fn the_error_has_the_last_lines() {
        assert_eq!(error_of("\n").0, "why");
        assert_eq!(error_of(b"a\n\xff\n"), ("why: a\n\u{fffd}".to_owned(), String::new()));
        let long = format!("{}\nb\nc", "a".repeat(300));
        assert_eq!(error_of(long.clone()), ("why: b\nc".to_owned(), long));
        assert_eq!(error_of("\u{20ac}".repeat(600) + "x").0.len(), 5 + 898);
    }
}
