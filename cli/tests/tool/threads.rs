//! A command that cannot start a thread fails with a message. It does not panic.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::common::*;

/// Runs the tool with the library `few_threads.c`.
struct FewThreads(TempDir);

impl FewThreads {
    fn new() -> Self {
        let limit = Self(tempfile::tempdir().unwrap());
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tool/few_threads.c");
        let mut compiler = Command::new("cc");
        // The assembler crashes under LeakSanitizer.
        compiler.env_remove("LD_PRELOAD");
        compiler
            .args(["-std=gnu23", "-shared", "-fPIC", source, "-ldl", "-o"])
            .arg(limit.file("library.so"));
        assert!(compiler.status().unwrap().success());
        limit
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, arguments: &[&str], threads: usize) -> Command {
        let mut command = cairnlog(arguments);
        command.env("LD_PRELOAD", self.file("library.so"));
        command.env("ALLOWED_THREADS", threads.to_string());
        command.env("REFUSED_THREAD", self.file("refused"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Whether a thread was refused since the last call.
    fn has_refused(&self) -> bool {
        fs::remove_file(self.file("refused")).is_ok()
    }

    /// Allows one more thread in each run, until the command gets all that it wants.
    fn refuse_each_thread(&self, arguments: &[&str]) {
        for threads in 0.. {
            let output = self.command(arguments, threads).output().unwrap();
            if !self.has_refused() {
                assert!(threads > 1, "{arguments:?}");
                stdout_of(&output);
                return;
            }
            assert_no_panic(&output, threads);
        }
    }
}

/// A command can also succeed, if it does not need the thread.
fn assert_no_panic(output: &Output, threads: usize) {
    let printed = stderr(output) + &String::from_utf8_lossy(&output.stdout);
    assert!(!printed.contains("panicked"), "{threads} threads: {printed}");
    let names_cause = output.status.code() == Some(1) && printed.contains("thread");
    assert!(output.status.success() || names_cause, "{threads} threads: {printed}");
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: LD_PRELOAD")]
#[cfg_attr(
    all(target_os = "linux", not(cairnlog_portable)),
    ignore = "slow: it lets each start of a thread fail"
)]
fn commands_fail_with_a_message() {
    let limit = FewThreads::new();
    let (directory, store) = new_store();
    let conf = conf_with(&directory, "segment_size_bytes=64K\n");
    let input = text(&limit.file("input"));
    let acks = text(&limit.file("acks"));
    fs::write(&input, "one\n").unwrap();
    let append = ["append", &store, "-t=t", "--threads=2", "--acks", &acks, &input];
    limit.refuse_each_thread(&[&append[..], &["--conf", &conf]].concat());
    limit.refuse_each_thread(&["cat", &store, "--conf", &conf]);
    limit.refuse_each_thread(&["work", &store, "-g=g", "-t=t", "--idle=0", "--", "true"]);
    limit.refuse_each_thread(&[
        "bench",
        &text(directory.path()),
        "--threads=2",
        "--seconds=0.01",
        "--size=16",
        "--floor",
    ]);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: LD_PRELOAD")]
fn the_children_of_the_doctor_name_the_cause() {
    let limit = FewThreads::new();
    for threads in [1, 2] {
        let output = limit.command(&["doctor", &text(limit.0.path())], threads).output().unwrap();
        assert!(limit.has_refused() && !output.status.success());
        assert_no_panic(&output, threads);
    }
}

/// With just enough threads for the page, there is none left for the time limit after Ctrl-C.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: LD_PRELOAD")]
fn the_web_page_starts_with_all_its_threads_or_not_at_all() {
    let limit = FewThreads::new();
    let (_directory, store) = new_store();
    append_lines(&store, "t", "one\n");
    for threads in 0.. {
        let web = ["web", &store, "--listen=127.0.0.1:0"];
        let mut child = limit.command(&web, threads).spawn().unwrap();
        let mut printed = BufReader::new(child.stdout.take().unwrap()).lines();
        if printed.next().is_none() {
            assert_fails(&child.wait_with_output().unwrap(), 1, &["cannot start a thread"]);
            continue;
        }
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        let output = child.wait_with_output().unwrap();
        assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(130), ""));
        assert!(threads > 1);
        return;
    }
}
