//! Why a command failed, and its exit status.

use std::io::{self, Write};
use std::path::Path;

use cairnlog::Status;

use crate::sys::interrupt::{INTERRUPTED_STATUS, Unfinished, interrupted};
use crate::{printable, progress};

/// The result of a command.
pub(crate) type Outcome = Result<(), Failure>;

/// Why a command did not finish.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The command line is wrong: exit status 2.
    Usage(String),
    /// The operation failed for the reason given: exit status 1.
    Failed(String),
    /// The command found damage and reported it, or cannot write any report: exit status 1.
    Damage,
    /// Ctrl-C: exit status 130.
    Interrupted,
    /// No process reads the output any more. The command ends without an error: exit status 0.
    ClosedPipe,
}

impl Failure {
    /// A failed operation: its description, and the reason.
    pub(crate) fn failed(what: impl std::fmt::Display, why: impl std::fmt::Display) -> Self {
        Self::Failed(format!("{what}: {why}"))
    }

    /// A failed write to the output. A closed pipe becomes [`Self::ClosedPipe`].
    pub(crate) fn write(what: impl std::fmt::Display, error: &io::Error) -> Self {
        if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) {
            return Self::ClosedPipe;
        }
        Self::failed(what, error)
    }

    /// The system has refused to start a thread.
    pub(crate) fn no_thread(error: &io::Error) -> Self {
        Self::failed("cannot start a thread", error)
    }

    /// Turns a closed pipe into success.
    pub(crate) fn quiet_when_pipe_closed(self) -> Outcome {
        match self {
            Self::ClosedPipe => Ok(()),
            other => Err(other),
        }
    }
}

impl From<cairnlog::Error> for Failure {
    fn from(error: cairnlog::Error) -> Self {
        // Ctrl-C has ended the wait for the lock.
        if error.status() == Status::StoreLocked && interrupted() {
            return Self::Interrupted;
        }
        Self::Failed(error.to_string())
    }
}

impl From<Unfinished> for Failure {
    fn from(why: Unfinished) -> Self {
        match why {
            Unfinished::Interrupted => Self::Interrupted,
            Unfinished::NoThread(error) => Self::no_thread(&error),
            Unfinished::Panicked => Self::Failed("a thread of the command has failed".to_owned()),
        }
    }
}

/// Makes a [`Failure`] of a failed read of a file or directory.
pub(crate) fn cannot_read(path: &Path) -> impl Fn(io::Error) -> Failure + '_ {
    move |error| Failure::failed(format!("cannot read {}", path.display()), error)
}

/// Writes one line to stderr. Ignores errors, because there is no other place to report them.
pub(crate) fn report(text: &str) {
    progress::without(|| {
        let _ = io::stderr().write_all(line_of(text).as_bytes());
    });
}

/// What [`report`] writes.
pub(crate) fn line_of(text: &str) -> String {
    format!("cairnlog: {}\n", printable::name(&text.replace(['\n', '\t'], " ")))
}

/// Reports a failure and returns the exit status.
pub(crate) fn exit_status(outcome: Outcome) -> u8 {
    match outcome {
        Ok(()) | Err(Failure::ClosedPipe) => 0,
        Err(Failure::Usage(text)) => {
            report(&text);
            2
        }
        Err(Failure::Failed(text)) => {
            report(&text);
            1
        }
        Err(Failure::Damage) => 1,
        Err(Failure::Interrupted) => INTERRUPTED_STATUS,
    }
}
