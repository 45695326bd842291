//! Runs a command in a process group that cannot outlive this process.
#![allow(unsafe_code, reason = "a child must call C functions before it runs its program")]

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, ChildStderr, ChildStdin, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

/// Remembers the last line of its input, which is the id of a process group or empty. Its input
/// ends when this process has ended, in whatever way.
const GUARD: &str = r#"trap '' HUP INT TERM PIPE
while read -r line; do group=$line; done
[ -n "$group" ] && kill -s KILL -- "-$group" 2>/dev/null &&
echo "cairnlog: the worker has ended, so its command is killed (process $group)" >&2"#;

/// A process that kills the running command if this one dies. It guards one command at a time.
pub(crate) struct Guard {
    process: Child,
    input: Option<ChildStdin>,
}

impl Guard {
    pub(crate) fn start() -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", GUARD, "cairnlog-guard"]).env_clear().process_group(0);
        let mut process = shell.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        Ok(Self { input: process.stdin.take(), process })
    }

    pub(crate) fn is_alive(&mut self) -> bool {
        self.process.try_wait().is_ok_and(|status| status.is_none())
    }

    /// Starts a command. Its input is a file, so it never gets only a part of it.
    pub(crate) fn run(&mut self, mut command: Command, input: &[u8]) -> io::Result<Running<'_>> {
        let mut file = unnamed_file()?;
        file.write_all(input).and_then(|()| file.rewind())?;
        command.stdin(file).stderr(Stdio::piped()).process_group(0);
        let guard = self.input.as_ref().map_or(-1, AsRawFd::as_raw_fd);
        // SAFETY: the function neither allocates nor locks, and the descriptor stays open.
        unsafe { command.pre_exec(move || prepare(guard)) };
        let mut process = command.spawn().inspect_err(|_| self.forget())?;
        let errors = process.stderr.take();
        let group = Pid::from_child(&process);
        Ok(Running { guard: self, process, group, errors, status: None })
    }

    fn forget(&mut self) {
        // A guard that has died kills nothing.
        let _ = self.input.as_mut().map(|input| input.write_all(b"\n"));
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.input = None;
        let _ = self.process.wait();
    }
}

/// Runs in the child. It tells the guard itself, so that there is no moment without one.
fn prepare(guard: RawFd) -> io::Result<()> {
    // SAFETY: this is a C struct of integers, for which zero is the empty set.
    let none: libc::sigset_t = unsafe { std::mem::zeroed() };
    // SAFETY: the call only reads the set. The parent blocks signals that the program must get.
    unsafe { libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut()) };
    let mut line = io::Cursor::new([0; 16]);
    writeln!(line, "{}", std::process::id())?;
    // SAFETY: the array has been written up to this position.
    match unsafe { libc::write(guard, line.get_ref().as_ptr().cast(), line.position() as usize) } {
        0.. => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// It needs no room on a disk.
#[cfg(all(target_os = "linux", not(cairnlog_portable)))]
fn unnamed_file() -> io::Result<File> {
    Ok(rustix::fs::memfd_create("job", rustix::fs::MemfdFlags::CLOEXEC)?.into())
}

#[cfg(not(all(target_os = "linux", not(cairnlog_portable))))]
fn unnamed_file() -> io::Result<File> {
    use std::os::unix::fs::OpenOptionsExt;

    let number = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let path = std::env::temp_dir().join(format!("cairnlog-job-{number:x}"));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    std::fs::remove_file(path).map(|()| file)
}

/// A command and its process group. Dropping it kills them.
pub(crate) struct Running<'g> {
    guard: &'g mut Guard,
    process: Child,
    group: Pid,
    /// `None` after its end.
    errors: Option<ChildStderr>,
    status: Option<ExitStatus>,
}

impl Running<'_> {
    /// Reads error output, and waits at most so long for it. Returns the number of bytes, or `None`
    /// at once if the output has ended.
    pub(crate) fn read_errors(&mut self, buffer: &mut [u8], wait: Duration) -> Option<usize> {
        let errors = self.errors.as_mut()?;
        let wait = Timespec::try_from(wait).unwrap_or_default();
        if poll(&mut [PollFd::new(errors, PollFlags::IN)], Some(&wait)) != Ok(1) {
            return Some(0);
        }
        match errors.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Some(0),
            Ok(0) | Err(_) => self.errors.take().and(None),
            Ok(count) => Some(count),
        }
    }

    /// Whether a process of the command can still write error output.
    pub(crate) fn has_errors_open(&self) -> bool {
        self.errors.is_some()
    }

    /// The process is not reaped yet, so that no other group can get its id.
    pub(crate) fn has_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(waitid(WaitId::Pid(self.group), options), Ok(None))
    }

    /// Asks all processes of the group to end.
    pub(crate) fn terminate(&self) {
        // The group can be empty. A process that was stopped must get the signal, too.
        let _ = [Signal::TERM, Signal::CONT].map(|signal| kill_process_group(self.group, signal));
    }

    /// Kills what is left of the group, and returns how the command has ended.
    pub(crate) fn finish(&mut self) -> io::Result<ExitStatus> {
        if let Some(status) = self.status {
            return Ok(status);
        }
        // The group can be empty, and the command can have left it.
        let _ = (kill_process_group(self.group, Signal::KILL), self.process.kill());
        self.guard.forget();
        Ok(*self.status.insert(self.process.wait()?))
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let _ = self.finish();
    }
}

/// Whether a signal that stops programs has ended a command, or a child of its shell.
pub(crate) fn was_stopped(status: ExitStatus) -> bool {
    let signal = status.signal().or_else(|| status.code().map(|code| code - 128));
    matches!(signal, Some(libc::SIGHUP | libc::SIGINT | libc::SIGTERM))
}
