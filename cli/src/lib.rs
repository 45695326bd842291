//! The cairnlog command line tool. It appends to stores, reads, consumes, inspects, verifies,
//! recovers, copies and measures them, shows them in a browser, deletes old log files, and connects
//! stores with RocketMQ's brokers.
//!
//! Exit status: 0 done, 1 the operation failed or found damage, 2 wrong usage, 130 interrupted.
//! Errors are one line on stderr, `cairnlog: what: why`.
//!
//! This library has two callers: the program in `main.rs`, and the package for Python.
#![deny(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "a test may panic"))]

mod arguments;
mod broker;
mod command_store;
mod commands;
mod conf;
mod failure;
mod formats;
mod latency;
mod launcher;
mod log_alone;
mod log_search;
mod message_json;
mod names;
mod open;
mod output;
mod plural;
mod printable;
mod progress;
mod question;
mod queues;
mod record_json;
mod rocketmq;
mod snapshot;
mod sys;
mod task_names;
mod template;
mod threads;
mod warnings;

use std::ffi::OsString;
use std::path::Path;

use arguments::{Arguments, Command, LockTimeout};
use conf::Conf;
use failure::{Failure, Outcome};
pub use launcher::Launcher;
pub use sys::closed::remember_closed_streams;
use sys::interrupt::Interruption;
use sys::{closed, interrupt};
use task_names::TypedNames;

/// Runs a command line, whose first word is the name of the tool. Returns the exit status.
///
/// The tool takes over the signals of the process and the subscriber of `tracing`. So call this
/// once, before any thread starts, and exit afterwards. As in any program in Rust, `SIGPIPE` must
/// be ignored, and the three standard streams must be open.
pub fn main(command_line: Vec<OsString>, launcher: &Launcher) -> u8 {
    let arguments = match arguments::parse(command_line) {
        Ok(arguments) => arguments,
        Err(status) => return status,
    };
    failure::exit_status(run(arguments, launcher))
}

fn run(mut arguments: Arguments, launcher: &Launcher) -> Outcome {
    let interruption = match &arguments.command {
        Command::Groups(command) if command.writes() || command.job.is_some() => Interruption::Wait,
        Command::Topics(command) if command.changed().is_some() => Interruption::Wait,
        Command::Retain(command) if !command.dry_run => Interruption::Wait,
        Command::Jobs(command) if command.writes() => Interruption::Wait,
        Command::Append(_)
        | Command::Consume(_)
        | Command::Work(_)
        | Command::Result(_)
        | Command::Pause(_)
        | Command::Resume(_)
        | Command::Cancel(_)
        | Command::Serve(_)
        | Command::FollowBroker(_)
        | Command::Handover(_)
        | Command::Recover(_)
        | Command::Doctor(_)
        | Command::Bench(_) => Interruption::Wait,
        Command::Backup(_)
        | Command::Cat(_)
        | Command::Followers(_)
        | Command::Query(_)
        | Command::Topics(_)
        | Command::Groups(_)
        | Command::Jobs(_)
        | Command::Delays(_)
        | Command::Stats(_)
        | Command::Replication(_)
        | Command::StockSlave(_)
        | Command::Retain(_)
        | Command::Inspect(_)
        | Command::Verify(_)
        | Command::Web(_)
        | Command::Worker { .. }
        | Command::Options
        | Command::Completions { .. }
        | Command::Man { .. } => Interruption::End,
    };
    let only_reads = match &arguments.command {
        Command::Web(command) => !command.allow_changes,
        Command::Recover(command) => command.dry_run,
        _ => matches!(interruption, Interruption::End),
    };
    let conf = Conf { file: arguments.conf.as_deref(), only_reads };
    if is_only_for_output(&arguments.command) {
        closed::check_stdout()?;
    }
    interrupt::install(interruption).map_err(|error| Failure::no_thread(&error))?;
    let reports_missed = matches!(arguments.command, Command::Retain(_));
    warnings::show(reports_missed.then_some("cairnlog::retention::missed"));
    // The file of `--conf` can be a pipe, so it is read only once.
    let mut known = None;
    if let Some(names) = arguments.command.typed_names().filter(TypedNames::may_name_task) {
        let options = conf::options_of_any(conf, names.dir)?;
        names.resolve(known.insert(options));
    }
    let options = |store: &Path| match &known {
        Some(known) => Ok(known.check_store(store).map(|()| known.clone())?),
        None => conf::options(conf, store),
    };
    let writing =
        |store: &Path, lock: LockTimeout| options(store).map(|options| lock.add_to(options));
    let anywhere = |store: &Path, lock: LockTimeout| {
        let read = || conf::options_of_any(conf, store);
        known.clone().map_or_else(read, Ok).map(|options| lock.add_to(options))
    };
    match &arguments.command {
        Command::Append(command) => {
            commands::append::check_usage(command)?;
            let options = command.preset.add_to(anywhere(&command.dir, command.lock)?)?;
            commands::append::run(command, options)
        }
        Command::Cat(command) => commands::cat::run(command, &options(&command.dir)?),
        Command::Followers(command) => commands::followers::run(command, &options(&command.dir)?),
        Command::Query(command) => commands::query::run(command, &options(&command.dir)?),
        Command::Consume(command) => {
            commands::consume::run(command, &anywhere(&command.member.dir, command.lock)?)
        }
        Command::Work(command) => {
            let options = command.preset.add_to(anywhere(&command.member.dir, command.lock)?)?;
            commands::work::run(command, &options)
        }
        // The package for Python runs this command itself.
        Command::Worker { .. } => Err(Failure::Usage(
            "wrong usage: run this command as python -m cairnlog worker MODULE:NAME".to_owned(),
        )),
        Command::Result(command) => {
            commands::result::run(command, &anywhere(&command.dir, command.lock)?)
        }
        Command::Jobs(command) => {
            commands::jobs::run(command, &anywhere(&command.dir, command.lock)?)
        }
        Command::Pause(command) | Command::Resume(command) => {
            let pauses = matches!(arguments.command, Command::Pause(_));
            commands::jobs::pause(command, &anywhere(&command.dir, command.lock)?, pauses)
        }
        Command::Serve(command) => {
            let options = command.preset.add_to(writing(&command.dir, command.lock)?)?;
            commands::serve::run(command, &options)
        }
        Command::Retain(command) => {
            commands::retain::run(command, writing(&command.dir, command.lock)?)
        }
        Command::Topics(command) => {
            commands::topics::run(command, &writing(&command.dir, command.lock)?)
        }
        Command::Groups(command) => {
            commands::groups::run(command, &anywhere(&command.dir, command.lock)?)
        }
        Command::Delays(command) => commands::delays::run(command, &options(&command.dir)?),
        Command::Cancel(command) => {
            commands::delays::cancel(command, &anywhere(&command.dir, command.lock)?)
        }
        Command::Stats(command) => commands::stats::run(command, &options(&command.dir)?),
        Command::Web(command) => commands::web::run(command, options(&command.dir)?),
        Command::Replication(command) => {
            commands::replication::run(command, &options(&command.dir)?)
        }
        Command::FollowBroker(command) => {
            commands::follow_broker::run(command, writing(&command.dir, command.lock)?)
        }
        Command::Handover(command) => commands::handover::run(command, conf),
        Command::StockSlave(command) => {
            commands::stock_slave::run(command, &options(&command.dir)?)
        }
        Command::Inspect(command) => commands::inspect::run(command, &options(&command.dir)?),
        Command::Verify(command) => commands::verify::run(command, &options(&command.dir)?),
        Command::Backup(command) => commands::backup::run(command, &options(&command.dir)?),
        Command::Recover(command) => {
            commands::recover::run(command, writing(&command.dir, command.lock)?)
        }
        Command::Bench(command) => commands::bench::run(command, conf::read(conf)?),
        Command::Doctor(command) => commands::doctor::run(command, launcher),
        Command::Options => commands::options::run(),
        Command::Completions { shell } => commands::help::completions(*shell),
        Command::Man { command } => commands::help::man(command.as_deref()),
    }
    .or_else(Failure::quiet_when_pipe_closed)
}

/// Whether a command is of no use without standard output. The others change or check something,
/// and print only a report.
fn is_only_for_output(command: &Command) -> bool {
    match command {
        Command::Groups(command) => !command.writes(),
        Command::Jobs(command) => !command.writes(),
        Command::Topics(command) => command.changed().is_none(),
        Command::Followers(command) => command.delete.is_none(),
        Command::Retain(command) => command.dry_run,
        Command::Recover(command) => command.dry_run,
        Command::Cat(_)
        | Command::Query(_)
        | Command::Consume(_)
        | Command::Delays(_)
        | Command::Stats(_)
        | Command::Replication(_)
        | Command::Inspect(_)
        | Command::Web(_)
        | Command::Options
        | Command::Completions { .. }
        | Command::Man { .. } => true,
        Command::Append(_)
        | Command::Work(_)
        | Command::Worker { .. }
        | Command::Result(_)
        | Command::Pause(_)
        | Command::Resume(_)
        | Command::Cancel(_)
        | Command::Serve(_)
        | Command::FollowBroker(_)
        | Command::Handover(_)
        | Command::StockSlave(_)
        | Command::Verify(_)
        | Command::Backup(_)
        | Command::Doctor(_)
        | Command::Bench(_) => false,
    }
}
