//! Counts acknowledged messages, records their latencies, and writes a line for each to `--acks`,
//! or its id for `--ids`.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::Duration;

use cairnlog::AppendResult;
use parking_lot::Mutex;

use crate::failure::{Failure, Outcome};
use crate::latency::Latencies;
use crate::sys::interrupt;

/// Totals of all messages that were acknowledged so far.
pub(crate) struct Totals {
    pub(crate) messages: u64,
    /// How many of them were not appended, because the store had them already.
    pub(crate) repeated: u64,
    pub(crate) body_bytes: u64,
    /// Time from the append call to its acknowledgement.
    pub(crate) latencies: Latencies,
}

/// Collects acknowledgements from all threads.
pub(crate) struct Acknowledgements {
    name: String,
    /// Whether a line has only the id of its message.
    writes_ids: bool,
    state: Mutex<State>,
}

struct State {
    writer: Option<Box<dyn Write + Send>>,
    totals: Totals,
}

/// The number of bytes at the start of a file that [`has_acknowledgements`] reads.
const SAMPLE_BYTES: u64 = 64 * 1024;

/// Checks that `--acks` may replace this file: it is empty or has only acknowledgements.
pub(crate) fn check(path: &Path) -> Outcome {
    // Writing to a device or a pipe destroys nothing.
    if is_stdout(path) || !path.is_file() {
        return Ok(());
    }
    match has_acknowledgements(path) {
        Ok(true) => Ok(()),
        Ok(false) => {
            let why = "it exists and has other lines than --acks writes; name another file";
            Err(Failure::failed(
                format!("cannot write acknowledgements to {}", path.display()),
                why,
            ))
        }
        Err(error) => Err(Failure::failed(format!("cannot read {}", path.display()), error)),
    }
}

/// Creates the file. If it has acknowledgements of an earlier run, copies them to another file
/// first.
fn create(path: &Path) -> io::Result<File> {
    if path.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0) {
        keep(path)?;
    }
    File::create(path)
}

fn is_stdout(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Whether the file has only lines as [`Acknowledgements::add`] writes them. The last line may be
/// incomplete, for example after a crash.
fn has_acknowledgements(path: &Path) -> io::Result<bool> {
    let mut begin = Vec::new();
    File::open(path)?.take(SAMPLE_BYTES).read_to_end(&mut begin)?;
    let is_number = |field: &[u8]| !field.is_empty() && field.iter().all(u8::is_ascii_digit);
    let is_line = |line: &[u8]| {
        let mut fields = line.split(|&byte| byte == b' ');
        fields.by_ref().take(4).filter(|field| is_number(field)).count() == 4
            && fields.next().is_none()
    };
    let mut lines: Vec<_> = begin.split(|&byte| byte == b'\n').collect();
    let last = lines.pop().unwrap_or_default();
    Ok(lines.into_iter().all(is_line)
        && last.iter().all(|byte| byte.is_ascii_digit() || *byte == b' '))
}

/// Copies the file to the first free name of `FILE.1`, `FILE.2` and so on.
fn keep(path: &Path) -> io::Result<()> {
    for number in 1u64.. {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".{number}"));
        match File::create_new(&name) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
            Ok(mut copy) => {
                let copied = File::open(path).and_then(|mut old| io::copy(&mut old, &mut copy));
                return copied.map(|_| ()).inspect_err(|_| {
                    let _ = fs::remove_file(&name);
                });
            }
        }
    }
    Ok(())
}

/// One acknowledged message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Acknowledged {
    /// The number of the input line.
    pub(crate) line: u64,
    pub(crate) body_bytes: u64,
    pub(crate) placed: AppendResult,
    /// Time from the append call to the acknowledgement.
    pub(crate) latency: Duration,
}

impl Acknowledgements {
    /// Creates the file for `--acks`, if the option is given. `-` is standard output.
    pub(crate) fn new(path: Option<&Path>) -> Result<Self, Failure> {
        let mut name = String::new();
        let mut writer: Option<Box<dyn Write + Send>> = None;
        if let Some(path) = path {
            name = path.display().to_string();
            writer = Some(if is_stdout(path) {
                Box::new(io::stdout())
            } else {
                let cannot =
                    |error| Failure::failed(format!("cannot create {}", path.display()), error);
                let file = path.to_owned();
                // If this is a named pipe, its reader may come later.
                let create = move || create(&file);
                let created = interrupt::unless_interrupted(Duration::ZERO, create)?;
                Box::new(created.map_err(cannot)?)
            });
        }
        Ok(Self {
            name,
            writes_ids: false,
            state: Mutex::new(State {
                writer,
                totals: Totals {
                    messages: 0,
                    repeated: 0,
                    body_bytes: 0,
                    latencies: Latencies::new()?,
                },
            }),
        })
    }

    /// Writes the id of each message to standard output.
    pub(crate) fn of_ids() -> Result<Self, Failure> {
        Ok(Self { writes_ids: true, ..Self::new(Some(Path::new("-")))? })
    }

    /// Counts the message and writes its line. On return the line has left this process.
    pub(crate) fn add(&self, acknowledged: &Acknowledged) -> Outcome {
        let mut state = self.state.lock();
        state.totals.messages += 1;
        state.totals.repeated += u64::from(acknowledged.placed.is_repeated);
        state.totals.body_bytes += acknowledged.body_bytes;
        state.totals.latencies.record(acknowledged.latency);
        if let Some(writer) = &mut state.writer {
            let placed = &acknowledged.placed;
            let AppendResult { physical_offset, queue_id, queue_offset, .. } = placed;
            let line = if self.writes_ids {
                format!("{}\n", placed.offset_message_id())
            } else {
                format!("{} {physical_offset} {queue_id} {queue_offset}\n", acknowledged.line)
            };
            writer
                .write_all(line.as_bytes())
                .and_then(|()| writer.flush())
                .map_err(|error| Failure::write(format!("cannot write {}", self.name), &error))?;
        }
        Ok(())
    }

    /// Reads the totals. Returns `None` while another thread writes a line, because a full pipe can
    /// block that thread for a long time.
    pub(crate) fn totals<R>(&self, look: impl FnOnce(&Totals) -> R) -> Option<R> {
        self.state.try_lock().map(|state| look(&state.totals))
    }
}
