//! Parses the command line and explains errors in it.

use std::error::Error;
use std::ffi::OsString;
use std::io::{self, Write};
use std::num::ParseIntError;

use clap::error::ErrorKind;
use clap::{Command, CommandFactory, FromArgMatches};

use super::Arguments;
use crate::failure;

/// Parses the command line. Returns the exit status if there is nothing to run.
pub(crate) fn parse(command_line: Vec<OsString>) -> Result<Arguments, u8> {
    let matches = command().try_get_matches_from(command_line);
    let parsed = matches.and_then(|mut matches| Arguments::from_arg_matches_mut(&mut matches));
    let error = match parsed {
        Ok(arguments) => return Ok(arguments),
        Err(error) => error,
    };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let _ = io::stdout().lock().write_all(error.render().to_string().as_bytes());
            Err(0)
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            failure::report("no command given: see cairnlog --help");
            Err(2)
        }
        _ => {
            failure::report(&explained(&error));
            Err(2)
        }
    }
}

/// The clap command. Each option accepts negative numbers, so that the error can say what is wrong
/// with a value such as `-1`.
fn command() -> Command {
    Arguments::command().mut_subcommands(|command| command.allow_negative_numbers(true))
}

/// Describes an error in one line.
pub(super) fn explained(error: &clap::Error) -> String {
    // Clap prints limits in Rust's syntax, for example `1..=8`.
    let text = error.render().to_string().replace("..=", " to ");
    // The standard library's own text is "invalid digit found in string".
    match error.source().and_then(|source| source.downcast_ref::<ParseIntError>()) {
        Some(cause) => one_line(&text.replace(&cause.to_string(), "expected a whole number")),
        None => one_line(&text),
    }
}

/// Joins the cause and the advice from clap's paragraphs into one line. Without advice, the line
/// refers to the help of the command.
pub(super) fn one_line(text: &str) -> String {
    let words = |part: &str| part.split_whitespace().collect::<Vec<_>>().join(" ");
    let (said, usage) = text.split_once("\n\nUsage: ").unwrap_or((text, ""));
    // One of clap's tips explains how to pass an option as a value. A user who mistyped an option
    // does not want that.
    let is_useless =
        |part: &str| part.starts_with("For more information") || part.contains("tip: to pass ");
    let mut parts = said.split("\n\n").filter(|part| !is_useless(part));
    let cause = words(parts.next().unwrap_or(text));
    let mut advice: Vec<_> = parts.map(words).collect();
    if advice.is_empty() && !usage.is_empty() {
        let is_name = |word: &&str| word.starts_with(|c: char| c.is_ascii_lowercase());
        let command: Vec<_> = usage.split_whitespace().take_while(is_name).collect();
        advice.push(format!("see {} --help", command.join(" ")));
    }
    let cause = cause.trim_prefix("error: ");
    match &*advice.join("; ") {
        "" => format!("wrong usage: {cause}"),
        advice => format!("wrong usage: {cause} ({advice})"),
    }
}
