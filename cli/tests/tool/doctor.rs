//! `doctor`: its report, the failures that it finds, and that it leaves nothing behind.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use cairnlog::Message;
use serde_json::Value;

use crate::common::*;

const CHECKS: usize = 16;

fn doctor(directory: &Path) -> Command {
    cairnlog(["doctor", &text(directory), "--timeout", PATIENCE_MS])
}

fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn report_of(output: &Output) -> Value {
    assert_eq!(stderr(output), "");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn a_good_disk_passes_and_stays_empty() {
    let directory = tempfile::tempdir().unwrap();
    let output = doctor(directory.path()).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!((output.status.code(), &*stderr(&output)), (Some(0), ""), "{report}");
    let passed = report.lines().filter(|it| it.starts_with("ok ") || it.starts_with("warning "));
    assert_eq!(passed.count(), CHECKS, "{report}");
    let version = env!("CARGO_PKG_VERSION");
    for part in [version, "page size:", " free\n", "median", " 0 failed\n", "power failures"] {
        assert!(report.contains(part), "no {part:?} in {report}");
    }
    assert_eq!(names_in(directory.path()), [""; 0]);
}

#[test]
fn a_store_in_use_is_not_disturbed() {
    let (_directory, path) = new_store();
    let store = held(&path);
    store.append(&Message::new("orders", b"before")).unwrap();
    let mut running = doctor(Path::new(&path));
    let running = running.arg("--json").stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = running.spawn().unwrap();
    while running.try_wait().unwrap().is_none() {
        assert_eq!(stdout_of(&run(&["cat", &path])), "before\n");
        stdout_of(&run(&["verify", &path]));
    }
    let output = running.wait_with_output().unwrap();
    let report = report_of(&output);
    assert_eq!(output.status.code(), Some(0), "{report}");
    assert_eq!(report["checks"].as_array().unwrap().len(), CHECKS);
    assert!(report["page_size_bytes"].as_u64().unwrap() >= 4096, "{report}");
    store.append(&Message::new("orders", b"after")).unwrap();
    store.close().unwrap();
    assert_eq!(stdout_of(&run(&["cat", &path])), "before\nafter\n");
    assert!(!names_in(Path::new(&path)).concat().contains("doctor"));
}

#[test]
fn a_wrong_directory_is_refused() {
    let (directory, store) = new_store();
    assert_fails(&run(&["doctor", &store]), 1, &[&store, "does not exist"]);
    append_lines(&store, "orders", "one\n");
    let before = snapshot(directory.path());
    assert_fails(&run(&["doctor", &format!("{store}/checkpoint")]), 1, &["not a directory"]);
    for part in ["consumequeue", "consumequeue/orders", "commitlog"] {
        assert_fails(&run(&["doctor", &format!("{store}/{part}")]), 1, &["inside the store"]);
    }
    assert_fails(&run(&["doctor"]), 2, &["<DIR>"]);
    assert_fails(&run(&["doctor", &store, "--timeout", "0"]), 2, &["more than 0"]);
    assert_fails(&run(&["doctor", &store, "--child"]), 2, &["--child"]);
    assert!(before == snapshot(directory.path()));
}

#[test]
fn a_closed_output_leaves_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut running = doctor(directory.path()).stdout(Stdio::piped()).spawn().unwrap();
    BufReader::new(running.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    assert_eq!(running.wait().unwrap().code(), Some(0));
    assert_eq!(names_in(directory.path()), [""; 0]);
}

/// These tests make calls fail or hang with `LD_PRELOAD`, and find processes in `/proc`.
mod faults {
    use std::process::Child;

    use tempfile::TempDir;

    use super::*;

    /// With this, each sync takes half an hour.
    const HANG_US: &str = "1800000000";

    /// An empty directory, and the library `tests/harness/calls.c`.
    struct Disk {
        directory: TempDir,
        library: TempDir,
    }

    impl Disk {
        fn new() -> Self {
            let library = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
            let source = fixtures().join("../harness/calls.c");
            let mut compiler = Command::new(std::env::var_os("CC").unwrap_or("cc".into()));
            // The assembler crashes under LeakSanitizer.
            compiler.env_remove("LD_PRELOAD");
            compiler
                .args(["-std=gnu23", "-shared", "-fPIC", "-o"])
                .arg(library.path().join("calls.so"));
            assert!(compiler.arg(source).status().unwrap().success());
            Self { directory: tempfile::tempdir().unwrap(), library }
        }

        fn doctor(&self, name: &str, value: &str, timeout: &str) -> Command {
            let path = text(self.directory.path());
            let mut command = cairnlog(["doctor", &path, "--timeout", timeout]);
            command.env("LD_PRELOAD", self.library.path().join("calls.so")).env(name, value);
            command
        }

        /// The number of running child processes of the command.
        fn children(&self) -> usize {
            let name = self.directory.path().file_name().unwrap().to_str().unwrap();
            let scratch = format!("{name}/cairnlog-doctor-");
            let processes = fs::read_dir("/proc").unwrap().flatten();
            let commands = processes.filter_map(|it| fs::read(it.path().join("cmdline")).ok());
            commands.filter(|it| String::from_utf8_lossy(it).contains(&scratch)).count()
        }

        fn start_hanging(&self) -> Child {
            let running =
                self.doctor("CALLS_SYNC_US", HANG_US, "1h").stdout(Stdio::null()).spawn().unwrap();
            wait_until("a child has begun", || {
                let scratch = names_in(self.directory.path()).pop();
                scratch.is_some_and(|it| self.directory.path().join(it).join("lock").exists())
            });
            assert_eq!(self.children(), 1);
            running
        }

        fn assert_nothing_is_left(&self) {
            assert_eq!(names_in(self.directory.path()), [""; 0]);
            assert_eq!(self.children(), 0);
        }
    }

    fn check<'a>(report: &'a Value, name: &str) -> &'a Value {
        report["checks"].as_array().unwrap().iter().find(|check| check["name"] == name).unwrap()
    }

    fn assert_failed(report: &Value, name: &str, cause: &str) {
        let check = check(report, name);
        assert_eq!(check["result"], "failed", "{check}");
        assert!(check["detail"].as_str().unwrap().contains(cause), "{check}");
        assert!(check["meaning"].is_string(), "{check}");
    }

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: LD_PRELOAD"
    )]
    fn a_failing_sync_is_reported_without_the_path() {
        let disk = Disk::new();
        let output = disk.doctor("CALLS_FAIL", "fsync", PATIENCE_MS).output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{report}");
        let mut lines = report.lines().skip_while(|line| !line.starts_with("FAILED   sync "));
        assert!(lines.next().unwrap().contains("(os error 5)"), "{report}");
        assert!(lines.next().unwrap().contains("cannot make messages durable"), "{report}");
        assert!(report.contains("\nok       mapping "), "{report}");
        assert!(report.contains("SCRATCH"), "{report}");
        assert!(!report.contains(&text(disk.directory.path())), "{report}");
        disk.assert_nothing_is_left();
    }

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: LD_PRELOAD"
    )]
    fn a_failing_write_is_reported() {
        let disk = Disk::new();
        let mut command = disk.doctor("CALLS_FAIL", "pwrite64", PATIENCE_MS);
        let output = command.arg("--json").output().unwrap();
        let report = report_of(&output);
        assert_eq!(output.status.code(), Some(1), "{report}");
        assert_failed(&report, "mapping", "writing with pwrite: ");
        assert_failed(&report, "mapping_processes", "(os error 5)");
        assert_eq!(check(&report, "directory_sync")["result"], "ok");
        disk.assert_nothing_is_left();
    }

    /// The short limit is the subject here. A busy machine can only make more checks fail.
    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: LD_PRELOAD"
    )]
    fn a_hang_is_a_failure() {
        let disk = Disk::new();
        let output = disk.doctor("CALLS_SYNC_US", HANG_US, "100ms").arg("--json").output().unwrap();
        assert_eq!(output.status.code(), Some(1));
        assert_failed(&report_of(&output), "sync", "it hangs: no answer within 100.00 ms");
        disk.assert_nothing_is_left();
    }

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: LD_PRELOAD"
    )]
    fn ctrl_c_leaves_nothing_although_a_child_hangs() {
        let disk = Disk::new();
        let mut running = disk.start_hanging();
        interrupt(&running);
        assert_eq!(running.wait().unwrap().code(), Some(130));
        disk.assert_nothing_is_left();
    }

    #[test]
    #[cfg_attr(
        any(not(target_os = "linux"), cairnlog_portable),
        ignore = "needs Linux: LD_PRELOAD"
    )]
    fn a_hanging_child_ends_when_the_command_is_killed() {
        let disk = Disk::new();
        let mut running = disk.start_hanging();
        running.kill().unwrap();
        running.wait().unwrap();
        wait_until("the child has ended", || disk.children() == 0);
    }
}
