//! Prints the messages after the position of a name, and commits those that standard output has
//! taken.
//!
//! As with `consume`, a pipe gets the next message only when the last one is read. Its reader takes
//! all that is there, also if it wants only one line.

use std::time::{Duration, Instant};

use cairnlog::{PhysicalOffset, Scan, StoreOptions};

use super::follow::{SLICE, check_goes_on};
use super::printer::Printer;
use crate::arguments::Cat;
use crate::failure::{Failure, Outcome};
use crate::open;
use crate::snapshot::Wanted;
use crate::sys::interrupt;
use crate::sys::pipe::{self, Pipe};

/// The longest time between two commits while messages are printed.
const COMMIT_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn run(
    command: &Cat,
    name: &str,
    options: &StoreOptions,
    wanted: &Wanted<'_>,
) -> Outcome {
    let reader = open::queues(&command.dir, options)?;
    let mut scan_options = wanted.scan_options().name(name);
    scan_options.from_offset = command.from_offset.map(PhysicalOffset::new);
    scan_options.initial_offset = command.new_at_end.then(|| reader.max_offset());
    let scan = reader.scan_with(&scan_options)?.keeping_damage();
    let mut follower = Follower {
        printer: Printer::new(command),
        pipe: Pipe::of_stdout(),
        taken: scan.offset(),
        committed_at: Instant::now(),
        scan,
    };
    let printed = follower.print_all(wanted, command.follow);
    let committed = follower.commit();
    printed.and(committed).and_then(|()| follower.printer.finish())
}

struct Follower<'a> {
    printer: Printer<'a>,
    pipe: Option<Pipe>,
    scan: Scan,
    /// The messages before this offset are printed, and a pipe's reader has read them.
    taken: PhysicalOffset,
    committed_at: Instant,
}

impl Follower<'_> {
    fn print_all(&mut self, wanted: &Wanted<'_>, follows: bool) -> Outcome {
        let test = wanted.test();
        let mut timeout = Duration::ZERO;
        while self.printer.wants_more() {
            interrupt::check()?;
            let next = self.scan.next_timeout(timeout);
            for damage in self.scan.take_damage() {
                self.printer.report(&damage.to_string())?;
            }
            let next = next?;
            if let Some(message) = next.as_ref().filter(|message| test(&message.record())) {
                self.printer.print(message)?;
                self.wait_for_reader()?;
            }
            self.taken = self.scan.offset();
            if self.committed_at.elapsed() >= COMMIT_INTERVAL {
                self.commit()?;
            }
            timeout = match next {
                Some(_) => Duration::ZERO,
                None if follows => check_goes_on(&mut self.printer).map(|()| SLICE)?,
                None => break,
            };
        }
        Ok(())
    }

    fn wait_for_reader(&mut self) -> Outcome {
        let Some(pipe) = &mut self.pipe else { return Ok(()) };
        self.printer.flush()?;
        let written = self.printer.written_bytes();
        let mut pause = pipe::FIRST_PAUSE;
        loop {
            let read = pipe.read_of(written).map_err(pipe::cannot_poll)?;
            if read.bytes >= written {
                return Ok(());
            }
            if !read.has_reader {
                return Err(Failure::ClosedPipe);
            }
            interrupt::check()?;
            std::thread::sleep(pause);
            pause = pipe::LONGEST_PAUSE.min(2 * pause);
        }
    }

    fn commit(&mut self) -> Outcome {
        if self.pipe.is_none() {
            self.printer.sync()?;
        }
        self.committed_at = Instant::now();
        Ok(self.scan.commit_at(self.taken)?)
    }
}
