//! Starts the tool in another process.

use std::ffi::OsString;
use std::io;
use std::process::Command;

/// How the tool starts itself as a child process.
#[derive(Debug)]
pub enum Launcher {
    /// The executable of this process is the tool.
    Executable,
    /// An interpreter has loaded the tool.
    Interpreter {
        /// The path of the interpreter.
        program: OsString,
        /// The arguments with which it runs the tool.
        arguments: Vec<OsString>,
    },
}

impl Launcher {
    /// The command, without the arguments of the tool.
    pub(crate) fn command(&self) -> io::Result<Command> {
        match self {
            Self::Executable => std::env::current_exe().map(Command::new),
            Self::Interpreter { program, arguments } => {
                let mut command = Command::new(program);
                command.args(arguments);
                Ok(command)
            }
        }
    }
}
