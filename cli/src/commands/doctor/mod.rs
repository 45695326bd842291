//! `doctor`: tries on a real disk what the engine assumes, and prints a report.
//!
//! This process opens no store. Each check starts child processes, which are the tool itself with
//! `--child`, and sends them requests. So a call that hangs or crashes fails only its check, and
//! the command can still kill the children and remove its scratch directory.

mod checks;
mod child;
mod process;
mod protocol;
mod report;
mod scratch;
mod units;

use std::time::Duration;

use self::checks::{CHECKS, Context};
use self::report::{Line, Machine, Report};
use self::scratch::Scratch;
use crate::arguments::Doctor;
use crate::failure::{Failure, Outcome};
use crate::launcher::Launcher;
use crate::sys::interrupt;

pub(crate) fn run(command: &Doctor, launcher: &Launcher) -> Outcome {
    if command.child {
        return child::run(&command.dir);
    }
    let scratch = Scratch::create(&command.dir)?;
    let checked = check_all(command, launcher, &scratch);
    let removed = scratch.remove();
    removed.and(checked)
}

fn check_all(command: &Doctor, launcher: &Launcher, scratch: &Scratch) -> Outcome {
    let machine = Machine::describe(scratch.volume());
    let mut report = Report::begin(machine, command.json)?;
    let time_limit = Duration::from_millis(command.timeout);
    for check in CHECKS {
        let directory = scratch.path().join(check.name);
        let context =
            Context { launcher, directory: &directory, volume: scratch.volume(), time_limit };
        let result = (check.run)(&context);
        // Ctrl-C ends the wait for a child with an error, which says nothing about the disk.
        interrupt::check()?;
        // This only frees space early. The removal of the scratch directory reports an error.
        let _ = std::fs::remove_dir_all(&directory);
        report.add(Line::new(check, result, scratch.path()))?;
    }
    match report.finish()? {
        0 => Ok(()),
        _ => Err(Failure::Damage),
    }
}
