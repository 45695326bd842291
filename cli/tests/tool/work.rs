//! `work`: a command for each job.

use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::process::{Child, ChildStdout, Stdio};

use serde_json::Value;

use crate::common::*;
use crate::typing::terminal;

/// Says that it runs. It and its child keep the output of the worker open.
const ENDLESS: &str = "sleep 600 & echo begun; wait";

fn append(store: &str, lines: &str) -> Vec<String> {
    let arguments = ["append", store, "-t", "mails", "--preset", "jobs", "--ids"];
    stdout_of(&run_with_input(&arguments, lines.as_bytes())).lines().map(str::to_owned).collect()
}

fn work<'a>(store: &'a str, flags: &[&'a str], script: &'a str) -> Vec<&'a str> {
    [&["work", store, "-g", "g", "-t", "mails"], flags, &["--", "sh", "-c", script]].concat()
}

fn job(store: &str, id: &str) -> Value {
    json_lines(&run(&["jobs", store, "-g", "g", "--id", id, "--json"]).stdout).remove(0)
}

/// Starts a worker, and waits until so many commands have printed a line.
fn begun(arguments: &[&str], commands: usize) -> (Child, BufReader<ChildStdout>) {
    let mut worker = spawn_piped(arguments);
    let mut output = BufReader::new(worker.stdout.take().unwrap());
    assert_eq!(output.by_ref().lines().take(commands).count(), commands);
    (worker, output)
}

/// Starts a worker whose standard output has lost its other side.
fn with_closed_output(arguments: &[&str], is_terminal: bool) -> Child {
    let output: OwnedFd =
        if is_terminal { terminal(80).1 } else { std::io::pipe().unwrap().1.into() };
    cairnlog(arguments).stdout(output).stderr(Stdio::piped()).spawn().unwrap()
}

/// Returns when the worker and all processes of its commands have ended.
fn rest(mut output: impl Read) -> String {
    let mut text = String::new();
    output.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn a_command_gets_the_job_and_its_status_decides() {
    let (_directory, path) = new_store();
    let ids = append(&path, "$(echo no) ; 'Ada'\nfail\n");
    let script = r#"body=$(cat); echo "$CAIRNLOG_JOB_ID $CAIRNLOG_TOPIC $CAIRNLOG_ATTEMPT $body"
        [ "$body" != fail ] || { echo "no such address" >&2; exit 3; }"#;
    let arguments = work(&path, &["--idle", "0", "--set", "retry_delays=1h"], script);
    let first = run(&arguments);
    let expected = format!("{} mails 1 $(echo no) ; 'Ada'\n{} mails 1 fail\n", ids[0], ids[1]);
    assert_eq!(stdout_of(&first), expected);
    assert!(stderr(&first).contains("no such address\n"));
    assert_eq!(job(&path, &ids[0])["state"], "finished");
    assert_eq!(job(&path, &ids[1])["error"], "exit status 3: no such address");
    stdout_of(&run(&["jobs", &path, "-g", "g", "--id", &ids[1], "--retry"]));
    assert_eq!(stdout_of(&run(&arguments)), format!("{} mails 2 fail\n", ids[1]));
}

#[test]
fn a_large_body_and_much_error_output_block_nothing() {
    let (_directory, path) = new_store();
    let ids = append(&path, &"x".repeat(3 << 20));
    let flags = ["--idle", "0", "--set", "retry_delays=1h"];
    let output = run(&work(&path, &flags, "seq 100000 >&2; wc -c; exit 1"));
    assert_eq!(stdout_of(&output).trim(), (3 << 20).to_string());
    assert!(job(&path, &ids[0])["error"].as_str().unwrap().ends_with("99999\n100000"));
}

#[test]
fn the_time_limit_ends_the_process_group() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    stdout_of(&run(&work(&path, &["--idle", "0", "--time-limit", "200ms"], ENDLESS)));
    assert_eq!(job(&path, &ids[0])["error"], "the time limit of 200ms has passed");
}

#[test]
fn the_children_of_a_script_have_time_to_end() {
    let (_directory, path) = new_store();
    append(&path, "Ada\n");
    let child = format!("trap 'sleep 0.3; echo cleaned; exit' TERM; {ENDLESS}");
    let script = format!("sh -c \"{child}\"; echo never");
    let (mut worker, output) = begun(&work(&path, &["--grace", "0"], &script), 1);
    interrupt(&worker);
    assert_eq!(rest(output), "cleaned\n");
    assert!(worker.wait().unwrap().success());
}

#[test]
fn error_output_that_nobody_reads_delays_no_time_limit() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let flags = ["--idle", "0", "--time-limit", "200ms"];
    spawn_piped(&work(&path, &flags, "yes >&2")).wait().unwrap();
    assert!(job(&path, &ids[0])["error"].as_str().unwrap().starts_with("the time limit"));
}

#[test]
fn an_idle_worker_does_not_wait_for_an_orderly_backoff() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\nBob\n");
    let flags = ["--idle", "0", "--set", "order=orderly", "--set", "retry_delays=1h"];
    assert_eq!(stdout_of(&run(&work(&path, &flags, "cat; false"))), "Ada");
    assert_eq!(job(&path, &ids[1])["state"], "ready");
}

#[test]
fn an_idle_worker_does_not_wait_for_the_job_of_another() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let (mut other, _output) = begun(&work(&path, &["--grace", "0"], ENDLESS), 1);
    assert_eq!(stdout_of(&run(&work(&path, &["--idle", "0"], "cat"))), "");
    assert_eq!(job(&path, &ids[0])["state"], "running");
    interrupt(&other);
    assert!(other.wait().unwrap().success());
}

#[test]
fn the_commands_of_a_killed_worker_end_and_their_jobs_stay() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\nBob\nEve\n");
    let (mut worker, output) = begun(&work(&path, &["--parallel", "2"], ENDLESS), 2);
    worker.kill().unwrap();
    assert_eq!(rest(output), "");
    let said = stderr(&worker.wait_with_output().unwrap());
    assert_eq!(said.matches("so its command is killed").count(), 2, "{said}");
    let again = run(&work(&path, &["--idle", "0"], "echo $CAIRNLOG_JOB_ID"));
    let mut done: Vec<_> = stdout_of(&again).lines().map(str::to_owned).collect();
    done.sort();
    assert_eq!(done, ids);
}

#[test]
fn a_stop_waits_for_the_command_and_takes_no_further_job() {
    let (directory, path) = new_store();
    let ids = append(&path, "Ada\nBob\n");
    let gate = text(&directory.path().join("gate"));
    let script = format!("echo begun; until [ -e '{gate}' ]; do sleep 0.02; done; cat");
    let (mut worker, output) = begun(&work(&path, &[], &script), 1);
    interrupt(&worker);
    let mut said = BufReader::new(worker.stderr.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().contains("waiting for running commands: 1")));
    std::fs::write(gate, "").unwrap();
    assert_eq!(rest(output), "Ada");
    assert!(worker.wait().unwrap().success());
    assert!(job(&path, &ids[0])["state"] == "finished" && job(&path, &ids[1])["state"] == "ready");
}

#[test]
fn after_the_grace_a_job_is_given_back() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let script = format!("trap 'exit 0' TERM; {ENDLESS}");
    let (mut worker, output) = begun(&work(&path, &["--grace", "0"], &script), 1);
    interrupt(&worker);
    assert!(rest(output).is_empty() && worker.wait().unwrap().success());
    let job = job(&path, &ids[0]);
    assert!(job["state"] == "ready" && job["attempts"] == 0 && job["crashes"] == 0, "{job}");
}

#[test]
fn cancelling_a_job_ends_its_command() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let (mut worker, output) = begun(&work(&path, &["--idle", "0"], ENDLESS), 1);
    stdout_of(&run(&["jobs", &path, "--id", &ids[0], "--cancel"]));
    assert!(rest(output).is_empty() && worker.wait().unwrap().success());
    assert_eq!(job(&path, &ids[0])["attempts"], 0);
    assert_eq!(job(&path, &ids[0])["state"], "cancelled");
}

/// The worker has asked about the first job again when it has ended the commands of two later ones.
#[test]
fn a_purge_lets_a_command_finish() {
    let (directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let gate = text(&directory.path().join("gate"));
    let script = format!("cat; echo; until [ -e '{gate}' ]; do sleep 0.05; done; echo done");
    let (mut worker, mut output) = begun(&work(&path, &["--parallel", "2"], &script), 1);
    stdout_of(&run(&["topics", &path, "--purge", "mails", "--yes"]));
    for _ in 0..2 {
        let later = append(&path, "Bob\n");
        assert_eq!(output.by_ref().lines().next().unwrap().unwrap(), "Bob");
        stdout_of(&run(&["jobs", &path, "--id", &later[0], "--cancel"]));
        wait_until("the command ends", || job(&path, &later[0])["state"] == "cancelled");
    }
    std::fs::write(gate, "").unwrap();
    interrupt(&worker);
    assert_eq!(rest(output), "done\n");
    assert!(worker.wait().unwrap().success());
    assert_eq!(job(&path, &ids[0])["state"], "finished");
}

#[test]
fn a_missing_program_costs_no_attempt() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let output = run(&["work", &path, "-g", "g", "-t", "mails", "--", "./missing"]);
    assert_fails(&output, 1, &["cannot run ./missing"]);
    let job = job(&path, &ids[0]);
    assert!(job["state"] == "ready" && job["attempts"] == 0, "{job}");
}

#[test]
fn dropped_error_output_is_reported() {
    let (_directory, path) = new_store();
    append(&path, "Ada\n");
    let mut worker = spawn_piped(&work(&path, &["--idle", "0"], "head -c 3000000 /dev/zero >&2"));
    let status = worker.wait().unwrap();
    let said = rest(worker.stderr.take().unwrap());
    let missing = 3_000_000 - said.matches('\0').count();
    let notice = format!("cairnlog: {missing} bytes of error output were dropped");
    // Not every system leaves room for the notice.
    assert!(said.contains(&notice) || !status.success(), "{}", said.replace('\0', ""));
}

#[test]
fn a_closed_output_stops_the_worker_and_costs_no_attempt() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\nBob\n");
    let (worker, output) = begun(&work(&path, &["--idle", "0"], "yes 2> /dev/null"), 1);
    drop(output);
    assert_fails(&worker.wait_with_output().unwrap(), 1, &["its standard output is closed"]);
    for job in ids.iter().map(|id| job(&path, id)) {
        assert!(job["state"] == "ready" && job["attempts"] == 0, "{job}");
    }
}

#[test]
fn a_closed_output_does_not_stop_a_worker_whose_commands_succeed() {
    for is_terminal in [false, true] {
        let (_directory, path) = new_store();
        let ids = append(&path, "Ada\nBob\n");
        let worker = with_closed_output(&work(&path, &["--idle", "0"], "true"), is_terminal);
        stdout_of(&worker.wait_with_output().unwrap());
        assert!(ids.iter().all(|id| job(&path, id)["state"] == "finished"));
    }
}

/// A command that ignores its failed writes can run until its time limit.
#[test]
fn the_time_limit_costs_no_attempt_while_the_output_is_closed() {
    let (_directory, path) = new_store();
    let ids = append(&path, "Ada\n");
    let arguments = work(&path, &["--idle", "0", "--time-limit", "200ms"], "sleep 600");
    let worker = with_closed_output(&arguments, false);
    assert_fails(&worker.wait_with_output().unwrap(), 1, &["its standard output is closed"]);
    let job = job(&path, &ids[0]);
    assert!(job["state"] == "ready" && job["attempts"] == 0, "{job}");
}

#[test]
fn a_command_snoozes_its_job_and_its_output_is_the_result() {
    let (directory, store) = new_store();
    let ids = append(&store, "ada\nbob\n");
    let result = |id, timeout| run(&["result", &store, "-g", "g", id, "--timeout", timeout]);
    let early = result(&ids[0], "0");
    assert!(String::from_utf8_lossy(&early.stderr).contains("the time ran out"), "{early:?}");
    let script = format!(
        r#"[ "$(cat)" = ada ] || {{ echo dropped; echo no address >&2; exit 1; }}
        mkdir '{}/snoozed' 2>/dev/null && exit 75
        printf '\377'; {{ sleep 0.1; printf %s "$CAIRNLOG_ATTEMPT" > /dev/stdout; }} &"#,
        directory.path().display()
    );
    let flags = ["--result", "--snooze", "0", "--set", "max_reconsume_times=0", "--idle", "0"];
    assert_eq!(run(&work(&store, &flags, &script)).stdout, b"");
    assert_eq!(result(&ids[0], "0").stdout, b"\xff1");
    let dead = result(&ids[1], "1h");
    assert_eq!(dead.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&dead.stderr).contains("no address"), "{dead:?}");
}
