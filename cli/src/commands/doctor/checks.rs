//! The checks. Each has a directory and child processes of its own, so that none depends on
//! another.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use super::process::Process;
use super::protocol::{Access, Kind, Opened, Progress, Request, Usage};
use super::units::{duration, size};
use crate::latency::human;
use crate::launcher::Launcher;
use crate::sys::machine::Volume;

/// A disk needs longer than this for a durable append.
const MIN_PLAUSIBLE_SYNC_NS: u64 = 15_000;
const SLOW_SYNC_NS: u64 = 100_000_000;
const SLOW_REOPENING_NS: u64 = 2_000_000_000;
/// The durable appends end after this many, or after [`SYNC_TIME`].
const MAX_SYNCS: usize = 200;
const SYNC_TIME: Duration = Duration::from_secs(1);
/// Longer than the address of a socket on every system.
const LONG_PATH_BYTES: usize = 300;
/// The writer is killed after this many appends, which fill more than two log files.
const APPENDS_BEFORE_KILL: u64 = 600;

/// The result of a check that did not fail.
pub(super) enum Finding {
    /// What was measured.
    Ok(String),
    /// What was measured, and what that means for a user.
    Warning(String, &'static str),
}

/// The result of a check. An error is the cause of its failure.
pub(super) type Checked = Result<Finding, String>;

pub(super) struct Check {
    /// Its name in the report, and that of its directory.
    pub(super) name: &'static str,
    pub(super) run: fn(&Context<'_>) -> Checked,
    /// What a failure means for a user.
    pub(super) consequence: &'static str,
}

const LOCK_FAILS: &str = "Do not keep a store here: without a working lock, two writers damage it.";
const MAPPING_FAILS: &str = "Do not keep a store here: readers can miss messages or get old bytes.";

pub(super) const CHECKS: &[Check] = &[
    Check { name: "lock", run: lock, consequence: LOCK_FAILS },
    Check { name: "lock_same_process", run: lock_same_process, consequence: LOCK_FAILS },
    Check { name: "lock_after_close", run: lock_after_close, consequence: LOCK_FAILS },
    Check {
        name: "lock_after_kill",
        run: lock_after_kill,
        consequence: "After a crash, a program may be unable to open its store again.",
    },
    Check {
        name: "sync",
        run: sync,
        consequence: "Do not keep a store here: it cannot make messages durable.",
    },
    Check {
        name: "directory_sync",
        run: directory_sync,
        consequence: "A power failure can lose new files.",
    },
    Check { name: "mapping", run: mapping, consequence: MAPPING_FAILS },
    Check { name: "mapping_processes", run: mapping_processes, consequence: MAPPING_FAILS },
    Check {
        name: "sparse_files",
        run: sparse_files,
        consequence: "A store may be unable to create its files here.",
    },
    Check {
        name: "new_store",
        run: new_store,
        consequence: "A store with the default options does not work here.",
    },
    Check {
        name: "reopen",
        run: reopen,
        consequence: "Do not keep a store here: a program may not get its messages back.",
    },
    Check {
        name: "sharing",
        run: sharing,
        consequence: "Do not use the option shared or the preset jobs here.",
    },
    Check {
        name: "sharing_long_path",
        run: sharing_long_path,
        consequence: "If the check sharing is ok, give a shared store a path of under 90 bytes.",
    },
    Check {
        name: "failover",
        run: failover,
        consequence: "If the leader of a shared store dies, its clients can fail or hang.",
    },
    Check {
        name: "recovery",
        run: recovery,
        consequence: "A crash of a program can lose messages, or repeat acknowledged ones.",
    },
    Check {
        name: "letter_case",
        run: letter_case,
        consequence: "A store may be unable to create its files here.",
    },
];

/// Where a check runs.
pub(super) struct Context<'a> {
    pub(super) launcher: &'a Launcher,
    /// It does not exist yet. The first child creates it.
    pub(super) directory: &'a Path,
    pub(super) volume: &'a Volume,
    /// The limit for each request.
    pub(super) time_limit: Duration,
}

impl Context<'_> {
    fn start(&self) -> Result<Process, String> {
        Process::start(self.launcher, self.directory, self.time_limit)
            .map_err(|error| format!("cannot start a process: {error}"))
    }

    /// Starts a child that has the store open.
    fn open(&self, kind: Kind) -> Result<(Process, Opened), String> {
        let mut process = self.start()?;
        let opened = process.ask(&Request::Open(kind))?;
        Ok((process, opened))
    }

    /// Starts the leader of a shared store and a client. Both append, and the client consumes the
    /// messages 0 to 9.
    fn share(&self) -> Result<(Process, Process), String> {
        let (mut leader, first) = self.open(Kind::Shared)?;
        let (mut client, second) = self.open(Kind::Shared)?;
        require(first.is_leader && !second.is_leader, "the first process is not the only leader")?;
        leader.run(&Request::Append(0..5))?;
        client.run(&Request::Append(5..10))?;
        expect_consumed(&mut client, 0..10)?;
        Ok((leader, client))
    }

    /// The default options, unless a store with them would take gigabytes.
    fn largest_kind(&self) -> Result<Kind, String> {
        let usage: Usage = self.start()?.ask(&Request::CreateSparseFile)?;
        Ok(if usage.is_sparse() { Kind::Default } else { Kind::Small })
    }
}

fn ok(detail: impl Into<String>) -> Checked {
    Ok(Finding::Ok(detail.into()))
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

/// Checks that `found` has exactly the numbers of these messages, in order.
fn expect_numbers(location: &str, found: &[u64], expected: Range<u64>) -> Result<(), String> {
    let mut found = found.iter().copied();
    let mut expected = expected;
    let name = |number: Option<u64>| number.map_or("no message".into(), |n| format!("message {n}"));
    loop {
        match (expected.next(), found.next()) {
            (None, None) => return Ok(()),
            (expected, found) if expected == found => {}
            (expected, found) => {
                return Err(format!(
                    "{location}: expected {}, found {}",
                    name(expected),
                    name(found)
                ));
            }
        }
    }
}

fn expect_consumed(process: &mut Process, numbers: Range<u64>) -> Result<(), String> {
    let found: Vec<u64> = process.ask(&Request::ConsumeUntil(numbers.end - 1))?;
    expect_numbers("in the deliveries", &found, numbers)
}

fn expect_log(process: &mut Process, numbers: Range<u64>) -> Result<(), String> {
    expect_numbers("in the log", &process.ask::<Vec<u64>>(&Request::Scan)?, numbers)
}

fn lock(context: &Context<'_>) -> Checked {
    let (_writer, _) = context.open(Kind::Small)?;
    require(context.start()?.ask(&Request::IsLocked)?, "a second process opened the store")?;
    ok("a second process is refused")
}

fn lock_same_process(context: &Context<'_>) -> Checked {
    let (mut writer, _) = context.open(Kind::Small)?;
    require(writer.ask(&Request::IsLocked)?, "one process opened the store twice")?;
    ok("a second opening in the same process is refused")
}

fn lock_after_close(context: &Context<'_>) -> Checked {
    let (mut writer, _) = context.open(Kind::Small)?;
    writer.run(&Request::ReadLockFile)?;
    // The engine also locks the log directory, which would hide the loss of the first lock.
    require(
        context.start()?.ask(&Request::IsLockFileLocked)?,
        "the lock ended when its process closed another descriptor of the lock file",
    )?;
    ok("the lock survives closing another descriptor of its file")
}

fn lock_after_kill(context: &Context<'_>) -> Checked {
    let (writer, _) = context.open(Kind::Small)?;
    writer.kill::<()>()?;
    let is_locked: bool = context.start()?.ask(&Request::IsLocked)?;
    require(!is_locked, "the store is still locked after its writer was killed")?;
    ok("the lock ends with a killed process")
}

fn sync(context: &Context<'_>) -> Checked {
    let (mut writer, _) = context.open(Kind::Sync)?;
    // The first append also creates files.
    writer.run(&Request::Append(0..1))?;
    let mut times = Vec::<u64>::new();
    let started = Instant::now();
    while times.is_empty() || (times.len() < MAX_SYNCS && started.elapsed() < SYNC_TIME) {
        let next = times.len() as u64 + 1;
        times.extend(writer.ask::<Vec<u64>>(&Request::Append(next..next + 10))?);
    }
    writer.run(&Request::Close)?;
    times.sort_unstable();
    let time = |index: usize| times.get(index).copied().unwrap_or_default();
    let count = times.len();
    let median = time(times.len() / 2);
    let detail = format!(
        "{count} durable appends: median {}, max {}",
        human(median),
        human(time(count - 1))
    );
    Ok(match sync_warning(median, context.volume.is_in_memory) {
        Some(meaning) => Finding::Warning(detail, meaning),
        None => Finding::Ok(detail),
    })
}

fn sync_warning(median_ns: u64, is_in_memory: bool) -> Option<&'static str> {
    if is_in_memory {
        Some("This file system is in memory. A restart of the machine loses the whole store.")
    } else if median_ns < MIN_PLAUSIBLE_SYNC_NS {
        Some("This is too fast for a disk. If it ignores syncs, a power failure loses messages.")
    } else if median_ns > SLOW_SYNC_NS {
        Some("Syncs are slow here. Append many messages with one call, or from several threads.")
    } else {
        None
    }
}

fn directory_sync(context: &Context<'_>) -> Checked {
    if context.start()?.ask(&Request::SyncDirectory)? {
        ok("a directory can be synced")
    } else {
        Ok(Finding::Warning(
            "the file system cannot sync a directory".to_owned(),
            "A store works, but a power failure can lose new files.",
        ))
    }
}

/// Writes in one way, and reads in the other, without a sync between them. Without a `reader`, the
/// writer reads.
fn compare_accesses(writer: &mut Process, mut reader: Option<&mut Process>) -> Result<(), String> {
    use Access::{Call, Mapping};
    // From the second round on, the reader has the pages in its mapping already.
    let rounds = [(Call, Mapping), (Mapping, Call), (Call, Mapping), (Mapping, Mapping)];
    for (value, (write, read)) in (1..).zip(rounds) {
        let write = Request::Write(write, value);
        let read = Request::Read(read);
        writer.run(&write)?;
        let bytes: Vec<u8> = reader.as_deref_mut().unwrap_or(writer).ask(&read)?;
        let stale = bytes.iter().filter(|byte| **byte != value).count();
        if stale > 0 {
            let all = bytes.len();
            return Err(format!("after {write}, {read} finds {stale} of {all} bytes unchanged"));
        }
    }
    Ok(())
}

fn mapping(context: &Context<'_>) -> Checked {
    let mut writer = context.start()?;
    writer.run(&Request::Map)?;
    compare_accesses(&mut writer, None)?;
    ok("a mapping sees pwrite, and pread sees writes to a mapping")
}

fn mapping_processes(context: &Context<'_>) -> Checked {
    let mut writer = context.start()?;
    let mut reader = context.start()?;
    writer.run(&Request::Map)?;
    reader.run(&Request::Map)?;
    compare_accesses(&mut writer, Some(&mut reader))?;
    ok("another process sees both kinds of writes at once")
}

fn sparse_files(context: &Context<'_>) -> Checked {
    let usage: Usage = context.start()?.ask(&Request::CreateSparseFile)?;
    let length = size(usage.length_bytes);
    let allocated = size(usage.allocated_bytes);
    let detail = format!("an almost empty file of {length} takes {allocated}");
    let meaning = "Each log file takes its full size at once. Set a smaller segment_size_bytes.";
    if usage.is_sparse() { ok(detail) } else { Ok(Finding::Warning(detail, meaning)) }
}

fn new_store(context: &Context<'_>) -> Checked {
    let kind = context.largest_kind()?;
    let (mut writer, opened) = context.open(kind)?;
    writer.run(&Request::Append(0..1))?;
    expect_consumed(&mut writer, 0..1)?;
    let usage: Usage = writer.ask(&Request::Usage)?;
    writer.run(&Request::Close)?;
    let length = size(usage.length_bytes);
    let allocated = size(usage.allocated_bytes);
    let detail = format!("created in {}; its {length} take {allocated}", human(opened.time_ns));
    let meaning = "This store had small files. With the defaults, it takes more than 1 GiB here.";
    if kind == Kind::Default { ok(detail) } else { Ok(Finding::Warning(detail, meaning)) }
}

fn reopen(context: &Context<'_>) -> Checked {
    let kind = context.largest_kind()?;
    let (mut writer, _) = context.open(kind)?;
    writer.run(&Request::Append(0..100))?;
    writer.run(&Request::Close)?;
    let (mut next, opened) = context.open(kind)?;
    require(opened.was_clean_shutdown, "the closed store looks like one after a crash")?;
    expect_log(&mut next, 0..100)?;
    next.run(&Request::Close)?;
    let detail = format!("opened again in {}, with all 100 messages", human(opened.time_ns));
    let meaning = "Opening is slow here. A smaller segment_size_bytes may help.";
    if opened.time_ns > SLOW_REOPENING_NS {
        Ok(Finding::Warning(detail, meaning))
    } else {
        ok(detail)
    }
}

/// The leader closes the store while its client has it open, and the client continues.
fn share_and_close(context: &Context<'_>) -> Result<Duration, String> {
    let (mut leader, mut client) = context.share()?;
    let started = Instant::now();
    leader.run(&Request::Close)?;
    let time = started.elapsed();
    client.run(&Request::Append(10..15))?;
    expect_consumed(&mut client, 10..15)?;
    client.run(&Request::Close)?;
    Ok(time)
}

fn sharing(context: &Context<'_>) -> Checked {
    let time = share_and_close(context)?;
    ok(format!("a client appends and consumes; the leader closes in {}", duration(time)))
}

fn sharing_long_path(context: &Context<'_>) -> Checked {
    let mut directory = context.directory.to_owned();
    while directory.as_os_str().len() < LONG_PATH_BYTES {
        directory.push("long".repeat(10));
    }
    share_and_close(&Context { directory: &directory, ..*context })?;
    ok(format!("sharing works in a path of {} bytes", directory.as_os_str().len()))
}

fn failover(context: &Context<'_>) -> Checked {
    let (leader, mut client) = context.share()?;
    let (mut other, _) = context.open(Kind::Shared)?;
    let started = Instant::now();
    leader.kill::<()>()?;
    client.run(&Request::Append(10..11))?;
    let time = started.elapsed();
    other.run(&Request::Append(11..15))?;
    expect_consumed(&mut client, 10..15)?;
    expect_log(&mut other, 0..15)?;
    client.run(&Request::Close)?;
    other.run(&Request::Close)?;
    ok(format!("a client appends again {} after a kill of the leader", duration(time)))
}

fn recovery(context: &Context<'_>) -> Checked {
    let (mut writer, _) = context.open(Kind::Small)?;
    let mut progress: Progress = writer.ask(&Request::Work)?;
    while progress.appended < APPENDS_BEFORE_KILL {
        progress = writer.next_answer(&Request::Work)?;
    }
    let Progress { appended, acknowledged } = writer.kill()?.pop().unwrap_or(progress);

    let (mut next, opened) = context.open(Kind::Small)?;
    require(!opened.was_clean_shutdown, "the kill looks like a clean shutdown")?;
    // The writer may have finished one more call than it could report.
    let log: Vec<u64> = next.ask(&Request::Scan)?;
    let end = (log.len() as u64).clamp(appended, appended + 1);
    expect_numbers("in the log", &log, 0..end)?;
    next.run(&Request::Append(end..end + 1))?;
    let delivered: Vec<u64> = next.ask(&Request::ConsumeUntil(end))?;
    let first = delivered.first().map_or(0, |first| *first).clamp(acknowledged, acknowledged + 1);
    expect_numbers("in the deliveries", &delivered, first..end + 1)?;
    next.run(&Request::Close)?;
    ok(format!(
        "all {appended} appends and {acknowledged} acknowledgements survive a kill; opened in {}",
        human(opened.time_ns)
    ))
}

fn letter_case(context: &Context<'_>) -> Checked {
    if context.start()?.ask(&Request::IgnoresCase)? {
        Ok(Finding::Warning(
            "Orders and orders are the same name".to_owned(),
            "A store refuses a topic that differs from another one only in letter case.",
        ))
    } else {
        ok("Orders and orders are different names")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_or_repeated_message_is_named() {
        let compare = |found: &[u64]| expect_numbers("here", found, 1..3).err().unwrap_or_default();
        assert_eq!(compare(&[1, 2]), "");
        assert_eq!(compare(&[1]), "here: expected message 2, found no message");
        assert_eq!(compare(&[0, 1, 2]), "here: expected message 1, found message 0");
        assert_eq!(compare(&[1, 2, 2]), "here: expected no message, found message 2");
    }

    #[test]
    fn only_the_sync_time_of_a_disk_has_no_warning() {
        assert_eq!(sync_warning(300_000, false), None);
        assert!(sync_warning(300_000, true).unwrap().contains("in memory"));
        assert!(sync_warning(3_000, false).unwrap().contains("too fast"));
        assert!(sync_warning(300_000_000, false).unwrap().contains("slow"));
    }
}
