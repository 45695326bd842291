//! Prints the messages that another process appends.

use std::thread;
use std::time::Duration;

use cairnlog::{PhysicalOffset, Scan, StoreOptions};

use super::printer::Printer;
use super::removed;
use crate::arguments::Cat;
use crate::failure::Outcome;
use crate::open;
use crate::snapshot::{Snapshot, Wanted};
use crate::sys::{interrupt, pipe};

/// The longest wait. Then the command checks for Ctrl-C, and for a closed pipe.
pub(super) const SLICE: Duration = Duration::from_millis(200);

/// Begins at the `from_offset` of the wanted messages.
pub(super) fn run(
    printer: &mut Printer<'_>,
    command: &Cat,
    options: &StoreOptions,
    mut wanted: Wanted<'_>,
) -> Outcome {
    let dir = &command.dir;
    while printer.wants_more() {
        let mut scan_options = wanted.scan_options();
        scan_options.from_offset = wanted.from_offset.map(PhysicalOffset::new);
        if let Ok(reader) = open::queues(dir, options)
            && let Ok(scan) = reader.scan_with(&scan_options)
        {
            let mut scan = scan.keeping_damage();
            print_until_error(printer, &mut scan, &wanted)?;
            wanted.from_offset = wanted.from_offset.max(Some(scan.offset().get()));
        }
        // No reader can follow the log: it lacks files, was replaced, or ends before the offset. A
        // snapshot reads what is there, and reports the rest.
        if printer.wants_more() {
            check_goes_on(printer)?;
            thread::sleep(SLICE);
            let log = Snapshot::open(dir, options)?;
            removed::check_offset(command, options, &log, &mut wanted)?;
            wanted.from_offset = printer.print_all(&log, &wanted)?;
        }
    }
    Ok(())
}

/// Also ends when enough is printed.
fn print_until_error(printer: &mut Printer<'_>, scan: &mut Scan, wanted: &Wanted<'_>) -> Outcome {
    let test = wanted.test();
    while printer.wants_more() {
        interrupt::check()?;
        let mut next = scan.next().transpose();
        if matches!(next, Ok(None)) {
            check_goes_on(printer)?;
            next = scan.next_timeout(SLICE);
        }
        scan.take_damage().iter().try_for_each(|error| printer.report(&error.to_string()))?;
        match next {
            Ok(Some(message)) if test(&message.record()) => printer.print(&message)?,
            Ok(_) => {}
            Err(_) => break,
        }
    }
    Ok(())
}

/// Call this before a wait.
pub(super) fn check_goes_on(printer: &mut Printer<'_>) -> Outcome {
    printer.flush()?;
    interrupt::check()?;
    pipe::check_reader()
}
