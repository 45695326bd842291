//! A child process, as a check sees it. Each wait for it has a time limit, and ends with Ctrl-C.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};

use super::protocol::{Answer, Request};
use super::units::duration;
use crate::launcher::Launcher;
use crate::sys::interrupt;

/// One step of a wait. Time limits count these steps and not the clock, so that Ctrl-Z does not
/// look like a hang.
const TICK: Duration = Duration::from_millis(5);
/// How long a killed child may take to end. A disk that hangs can keep it in the kernel.
const EXIT_LIMIT: Duration = Duration::from_secs(60);

/// A running child. Dropping it kills it.
pub(super) struct Process {
    child: Child,
    answers: Receiver<String>,
    /// The lines of its standard error. They are shown only if it crashes.
    errors: Receiver<String>,
    time_limit: Duration,
    is_killed: bool,
}

impl Process {
    /// Starts a child that works in `directory`.
    pub(super) fn start(
        launcher: &Launcher,
        directory: &Path,
        time_limit: Duration,
    ) -> io::Result<Self> {
        let mut command = launcher.command()?;
        command.args(["doctor", "--child"]).arg(directory);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let output = child.stdout.take();
        let error_output = child.stderr.take();
        let (answer_sender, answers) = mpsc::channel();
        let (error_sender, errors) = mpsc::channel();
        // If a thread cannot start, dropping this ends the child.
        let process = Self { child, answers, errors, time_limit, is_killed: false };
        send_lines(output, answer_sender)?;
        send_lines(error_output, error_sender)?;
        Ok(process)
    }

    /// Sends a request, and returns the value of its answer.
    pub(super) fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, String> {
        let line = serde_json::to_string(request).map_err(|error| error.to_string())?;
        if let Some(input) = &mut self.child.stdin {
            // If the child has ended, the wait for its answer tells how.
            let _ = input.write_all(format!("{line}\n").as_bytes());
        }
        self.next_answer(request)
    }

    /// Sends a request, and waits until it is done.
    pub(super) fn run(&mut self, request: &Request) -> Result<(), String> {
        self.ask::<IgnoredAny>(request).map(|_| ())
    }

    /// Waits for the next answer to a request that was sent.
    pub(super) fn next_answer<T: DeserializeOwned>(&mut self, to: &Request) -> Result<T, String> {
        let answer = match self.next_line() {
            Ok(Some(line)) => parse(&line),
            Ok(None) => Err(self.describe_crash()),
            Err(error) => Err(error),
        };
        answer.map_err(|error| format!("{to}: {error}"))
    }

    /// Kills the child with `SIGKILL`, and returns the answers that were not read yet.
    pub(super) fn kill<T: DeserializeOwned>(mut self) -> Result<Vec<T>, String> {
        self.end().ok_or("a killed process does not end")?;
        let mut answers = Vec::new();
        while let Some(line) = self.next_line()? {
            answers.push(parse(&line)?);
        }
        Ok(answers)
    }

    /// The next line of the child's output. `None` at its end.
    fn next_line(&self) -> Result<Option<String>, String> {
        for _ in 0..ticks(self.time_limit) {
            if interrupt::interrupted() {
                return Err("interrupted".to_owned());
            }
            match self.answers.recv_timeout(TICK) {
                Ok(line) => return Ok(Some(line)),
                Err(RecvTimeoutError::Disconnected) => return Ok(None),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
        Err(format!("it hangs: no answer within {}", duration(self.time_limit)))
    }

    fn describe_crash(&mut self) -> String {
        let Some(status) = self.end() else { return "the process does not end".to_owned() };
        let mut parts = vec![format!("the process ended with {status}")];
        parts.extend(self.errors.iter().filter(|line| !line.is_empty()).take(5));
        parts.join("; ")
    }

    /// Kills the child and waits for its end. `None` if it does not end.
    fn end(&mut self) -> Option<ExitStatus> {
        self.is_killed = true;
        // This fails only if the child has ended already.
        let _ = self.child.kill();
        for _ in 0..ticks(EXIT_LIMIT) {
            if let Some(status) = self.child.try_wait().ok()? {
                return Some(status);
            }
            thread::sleep(TICK);
        }
        None
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if !self.is_killed {
            self.end();
        }
    }
}

fn ticks(time: Duration) -> u128 {
    time.as_millis().div_ceil(TICK.as_millis())
}

fn parse<T: DeserializeOwned>(line: &str) -> Result<T, String> {
    let unexpected = |error| format!("unexpected answer {line}: {error}");
    let answer: Answer = serde_json::from_str(line).map_err(unexpected)?;
    serde_json::from_value(answer?).map_err(unexpected)
}

/// Reads the lines of a pipe on a thread.
fn send_lines(pipe: Option<impl Read + Send + 'static>, sender: Sender<String>) -> io::Result<()> {
    let Some(pipe) = pipe else { return Ok(()) };
    let lines = BufReader::new(pipe).lines().map_while(Result::ok);
    let send = move || lines.for_each(|line| drop(sender.send(line)));
    match thread::Builder::new().spawn(send) {
        Ok(_) => Ok(()),
        Err(error) => Err(io::Error::other(format!("cannot start a thread: {error}"))),
    }
}
