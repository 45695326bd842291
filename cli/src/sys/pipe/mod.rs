//! Finds out what the readers of the output do: how much of a pipe they have read, and whether they
//! have stalled or ended.

#[cfg_attr(target_os = "macos", path = "parent_macos.rs")]
#[cfg_attr(not(target_os = "macos"), path = "parent_linux.rs")]
mod parent;

use std::io;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};

use crate::failure::{Failure, Outcome};

/// How long a parent process may take for its first read. After that, its pipe counts as read until
/// it begins: some programs wait for the end of a command, and read its output only then.
const PATIENCE: Duration = Duration::from_secs(10);

/// The pause between two checks of a pipe that has unread bytes. It doubles up to its limit.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_micros(10);
pub(crate) const LONGEST_PAUSE: Duration = Duration::from_millis(5);

const IS_MACOS: bool = cfg!(any(target_os = "macos", cairnlog_portable));

/// The pipe that standard output goes to.
#[derive(Debug)]
pub(crate) struct Pipe {
    /// How many bytes are known to be read.
    read_bytes: u64,
    /// When the first bytes were found unread.
    unread_since: Option<Instant>,
}

/// How far a pipe was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) bytes: u64,
    /// Whether any process can still read the rest.
    pub(crate) has_reader: bool,
}

impl Pipe {
    /// The pipe, or `None` if standard output is something else.
    pub(crate) fn of_stdout() -> Option<Self> {
        let kind = FileType::from_raw_mode(fstat(io::stdout()).ok()?.st_mode);
        (kind == FileType::Fifo).then_some(Self { read_bytes: 0, unread_since: None })
    }

    /// How many of the `written` bytes the reader has read.
    pub(crate) fn read_of(&mut self, written: u64) -> io::Result<Read> {
        let (unread, has_reader) = unread_bytes()?;
        self.read_bytes = unread.map_or(self.read_bytes, |unread| written.saturating_sub(unread));
        let reads_after_end = self.read_bytes == 0
            && has_reader
            && self.unread_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE
            && parent::is_reader();
        Ok(Read { bytes: if reads_after_end { written } else { self.read_bytes }, has_reader })
    }
}

/// The number of bytes in the pipe, if it is known, and whether the pipe has a reader.
fn unread_bytes() -> io::Result<(Option<u64>, bool)> {
    if IS_MACOS {
        // At the writing end, `FIONREAD` is always 0. The size is 0 once the reader has ended.
        let bytes = fstat(io::stdout())?.st_size.cast_unsigned();
        let has_reader = has_reader()?;
        return Ok((has_reader.then_some(bytes), has_reader));
    }
    // The bytes are counted after this check, because without a reader their number stays.
    let has_reader = has_reader()?;
    Ok((Some(rustix::io::ioctl_fionread(io::stdout())?), has_reader))
}

/// Fails if no process can read the output. A waiting command would otherwise notice that only when
/// it prints the next message.
pub(crate) fn check_reader() -> Outcome {
    match has_reader() {
        Ok(true) => Ok(()),
        Ok(false) => Err(Failure::ClosedPipe),
        Err(error) => Err(cannot_poll(error)),
    }
}

/// The failure if the system does not tell the state of standard output.
pub(crate) fn cannot_poll(error: io::Error) -> Failure {
    Failure::failed("cannot see what becomes of standard output", error)
}

/// Whether standard output still has a reader. Only a pipe can lose it.
fn has_reader() -> io::Result<bool> {
    let stdout = io::stdout();
    // macOS reports nothing unless an event is asked for.
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    let ended = if IS_MACOS { PollFlags::HUP } else { PollFlags::ERR };
    poll(&mut polled, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))?;
    Ok(!polled.iter().any(|end| end.revents().contains(ended)))
}

/// Whether standard output is a pipe, a socket or a terminal whose other side has ended.
pub(crate) fn is_stdout_closed() -> bool {
    let stdout = io::stdout();
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled.iter().any(|end| end.revents().intersects(PollFlags::ERR | PollFlags::HUP))
}

/// Whether the error output is full, and stays so for this time.
pub(crate) fn is_stderr_full(wait: Duration) -> bool {
    let wait = Timespec::try_from(wait).unwrap_or_default();
    poll(&mut [PollFd::new(&io::stderr(), PollFlags::OUT)], Some(&wait)) == Ok(0)
}
