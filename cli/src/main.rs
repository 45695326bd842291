//! The tool `cairnlog` as a program of its own.
#![deny(unsafe_code)]

#[path = "sys/before_main.rs"]
mod before_main;

use std::process::ExitCode;

use cairnlog_cli::Launcher;

fn main() -> ExitCode {
    cairnlog_cli::main(std::env::args_os().collect(), &Launcher::Executable).into()
}
