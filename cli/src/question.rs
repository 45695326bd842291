//! Asks the user at the terminal.

use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::time::Duration;

use crate::failure::Failure;
use crate::sys::interrupt;

const MAX_ANSWER_BYTES: u64 = 4096;

/// Whether a user at a terminal can read a question and type the answer.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a question. Only "y" and "yes" mean yes.
pub(crate) fn ask(question: &str) -> Result<bool, Failure> {
    let mut terminal = io::stderr().lock();
    let asked = write!(terminal, "{question} [y/N] ").and_then(|()| terminal.flush());
    asked.map_err(|error| Failure::failed("cannot ask", error))?;
    drop(terminal);
    let read = interrupt::unless_interrupted(Duration::ZERO, || {
        let mut line = String::new();
        io::stdin().lock().take(MAX_ANSWER_BYTES).read_line(&mut line).map(|_| line)
    })?;
    let answer = read.map_err(|error| Failure::failed("cannot read the answer", error))?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}
