//! Collects the standard output of a command as the result of its job.

use std::io::{self, Read};
use std::process::Command;
use std::thread::{self, JoinHandle};

use cairnlog::Delivery;

/// Keeps a command that writes without an end from filling the memory.
const MAX_BYTES: usize = 256 << 20;

/// The thread that reads the output. It is a pipe, because `> /dev/stdout` would truncate a file.
pub(super) struct ResultOutput(JoinHandle<io::Result<Vec<u8>>>);

impl ResultOutput {
    pub(super) fn of(command: &mut Command) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        command.stdout(writer);
        let read = move || {
            let mut result = Vec::new();
            match reader.take(MAX_BYTES as u64 + 1).read_to_end(&mut result)? {
                ..=MAX_BYTES => Ok(result),
                _ => Err(io::Error::other(format!("it has more than {MAX_BYTES} bytes"))),
            }
        };
        thread::Builder::new().spawn(read).map(Self)
    }

    /// Whether a process of the command can still write.
    pub(super) fn is_open(&self) -> bool {
        !self.0.is_finished()
    }

    /// Acknowledges a job with the output.
    pub(super) fn store(self, job: &Delivery) -> io::Result<()> {
        let result = self.0.join().map_err(|_| io::Error::other("it cannot be read"))??;
        job.acknowledge_with_result(&result).map(drop).map_err(io::Error::other)
    }
}
