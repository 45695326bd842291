//! Finds out what the readers of the output do: how much of a pipe they have read, and whether they
//! have stalled or ended.

#[cfg_attr(target_os = "macos", path = "parent_macos.rs")]
#[cfg_attr(not(target_os = "macos"), path = "parent_linux.rs")]
mod parent;
#[cfg_attr(target_os = "macos", path = "socket_macos.rs")]
#[cfg_attr(not(target_os = "macos"), path = "socket_linux.rs")]
mod socket;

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

/// The pipe that standard output goes to. On Linux, a Unix stream socket counts as one.
#[derive(Debug)]
pub(crate) struct Pipe {
    /// How many bytes are known to be read.
    read_bytes: u64,
    /// When the first bytes were found unread.
    unread_since: Option<Instant>,
    /// For a socket, the size of its queue at the last check.
    socket_queue: Option<u64>,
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
        let socket_queue = (kind == FileType::Socket && socket::is_stdout()).then_some(0);
        let pipe = Self { read_bytes: 0, unread_since: None, socket_queue };
        (kind == FileType::Fifo || socket_queue.is_some()).then_some(pipe)
    }

    /// How many of the `written` bytes the reader has read.
    pub(crate) fn read_of(&mut self, written: u64) -> io::Result<Read> {
        let (unread, has_reader) = match &mut self.socket_queue {
            Some(last_queue) => unread_in_socket(last_queue, written - self.read_bytes)?,
            None => unread_bytes()?,
        };
        self.read_bytes = unread.map_or(self.read_bytes, |unread| written.saturating_sub(unread));
        let reads_after_end = self.read_bytes == 0
            && has_reader
            && self.unread_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE
            && if self.socket_queue.is_some() {
                socket::is_read_by_parent()
            } else {
                parent::is_reader()
            };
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

/// The same for a socket, of which at most `pending` bytes are unread. It tells only whether all
/// were read, or some.
fn unread_in_socket(last_queue: &mut u64, pending: u64) -> io::Result<(Option<u64>, bool)> {
    // The queue comes first, because the end of its reader empties it.
    let queue = socket::queued()?;
    let events = stdout_events()?;
    let has_shrunk = queue < std::mem::replace(last_queue, queue);
    let unread = match queue {
        _ if events.contains(PollFlags::ERR) => None,
        0 => Some(0),
        _ => has_shrunk.then(|| pending.saturating_sub(1).max(1)),
    };
    Ok((unread, !events.intersects(PollFlags::ERR | PollFlags::HUP)))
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

/// Whether standard output still has a reader. Only a pipe or a socket can lose it.
fn has_reader() -> io::Result<bool> {
    let events = stdout_events()?;
    let is_hung_up = events.contains(PollFlags::HUP);
    let has_ended = if IS_MACOS {
        is_hung_up
    } else {
        events.contains(PollFlags::ERR) || is_hung_up && socket::is_stdout()
    };
    Ok(!has_ended)
}

/// Whether standard output is a pipe, a socket or a terminal whose other side has ended.
pub(crate) fn is_stdout_closed() -> bool {
    stdout_events().is_ok_and(|events| events.intersects(PollFlags::ERR | PollFlags::HUP))
}

fn stdout_events() -> io::Result<PollFlags> {
    let stdout = io::stdout();
    // macOS reports nothing unless an event is asked for.
    let mut polled = [PollFd::new(&stdout, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default()))?;
    Ok(polled[0].revents())
}

/// Whether the error output is full, and stays so for this time.
pub(crate) fn is_stderr_full(wait: Duration) -> bool {
    let wait = Timespec::try_from(wait).unwrap_or_default();
    poll(&mut [PollFd::new(&io::stderr(), PollFlags::OUT)], Some(&wait)) == Ok(0)
}
