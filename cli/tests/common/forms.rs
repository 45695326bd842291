//! Each command of the tool, in forms that need no queues: they succeed, fail or find nothing.
//!
//! The store has the topic `orders` with the queues 0 and 1, and a message with the key `key-0`.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::Output;

use super::{interrupt, run_with_input, spawn_piped, text};

/// A command line. `DIR` is the store, `OTHER` a new directory beside it, `ID` the id of the first
/// message, and `BROKER` a master with another log. After `<` follows one line of input.
pub(crate) type Form = &'static str;

/// These leave no queues, and print what they print in a store with queues.
pub(crate) const WITH_SAME_OUTPUT: &[Form] = &[
    "append DIR -t orders -q 0 --acks OTHER --if-queue-offset 999 < refused",
    "append DIR -t b@d < refused",
    "append DIR -t b@d --delay 1h < refused",
    "append DIR -t b@d --unique-key k < refused",
    "append DIR -t b@d --preset jobs < refused",
    "append DIR -t b@d --priorities 3",
    "append DIR -t orders --priority 2 < refused",
    "append DIR -t orders --every never --keys k < refused",
    "append DIR -t orders --every 1h < refused",
    "append DIR -t orders --delay 1h",
    "append DIR --format jsonl < {",
    "cat DIR",
    "cat DIR -t orders",
    "cat DIR -t orders -q 1 --from-queue-offset 1",
    "cat DIR -t orders -q 1 --last 1",
    "cat DIR -t orders -q 7",
    "cat DIR -t orders --tag none",
    "cat DIR -t ordres",
    "query DIR -t orders --key key-0",
    "query DIR -t orders --key none",
    "query DIR -t ordres --key key-0",
    "query DIR --id ID",
    "query DIR --id 7F00000100002A9F00000000000FFFFF",
    "consume DIR -g audit -t ordres",
    "consume DIR -g audit -t ordres --timeout 60",
    "consume DIR -g b@d -t orders",
    "consume DIR -g audit -t orders -t b@d",
    "work DIR -g audit -t ordres --idle 1ms -- true",
    "worker",
    "result DIR ID -g audit --timeout 1ms",
    "result DIR 7F00000100002A9F00000000000FFFFF -g audit",
    "result DIR none -g audit",
    "result DIR ID -g b@d",
    "jobs DIR -g audit",
    "jobs DIR -g audit -t orders --state ready",
    "jobs DIR -g audit --id ID",
    "jobs DIR --series",
    "jobs DIR --workers",
    "jobs DIR --filters",
    "jobs DIR -g audit --id ID --retry",
    "jobs DIR -g audit --id ID --delete",
    "jobs DIR -g b@d --id ID --delete",
    "jobs DIR -g audit -t orders --state ready --delete",
    "jobs DIR -g audit -t orders --state dead --retry",
    "jobs DIR --id 7F00000100002A9F00000000000FFFFF --cancel",
    "jobs DIR --id none --cancel",
    "jobs DIR --id ID --skip",
    "jobs DIR -t orders --run-series none",
    "jobs DIR -g audit -t orders --forget-filter none",
    "pause DIR -g audit",
    "resume DIR -g audit -t orders",
    "resume DIR -g b@d",
    "serve DIR",
    "topics DIR --purge ordres",
    "topics DIR --delete ordres",
    "topics DIR --delete b@d",
    "topics DIR --purge rmq_sys_wheel_timer",
    "groups DIR",
    "groups DIR --backlog",
    "groups DIR -g audit --job ID",
    "groups DIR -g audit --job 7F00000100002A9F00000000000FFFFF",
    "groups DIR -g audit --job none",
    "groups DIR -g audit --dead-letters",
    "groups DIR -g audit --retry-dead-letters",
    "groups DIR -g audit -t orders --retry-dead-letters",
    "groups DIR -g b@d --retry-dead-letters",
    "groups DIR -g audit --retry-dead-letter ID",
    "groups DIR -g audit --delete-dead-letter ID",
    "groups DIR -g audit --delete",
    "groups DIR -g audit -t orders --unsubscribe",
    "groups DIR -g audit -t ordres --reset-to first",
    "groups DIR -g audit -t orders -q 7 --reset-to last",
    "groups DIR -g audit -t orders --reset-to 999",
    "groups DIR -g b@d -t orders --reset-to first",
    "followers DIR",
    "followers DIR --delete none",
    "delays DIR",
    "delays DIR --list",
    "cancel DIR orders key-0",
    "cancel DIR orders ID",
    "cancel DIR orders none --ready",
    "cancel DIR ordres ID --ready",
    "cancel DIR b@d key-0 --ready",
    "stats DIR",
    "replication DIR",
    "handover DIR --check",
    "handover DIR --name b@d",
    "stock-slave DIR OTHER",
    "retain DIR",
    "retain DIR --max-age 72 --dry-run",
    "retain DIR --max-age 1000",
    "retain DIR --before 99999999",
    "inspect DIR records",
    "options",
    "completions bash",
    "man cat",
    "help cat",
];

/// These leave no queues, and end as in a store with queues. Their output has times, or describes
/// the files.
pub(crate) const WITH_SAME_STATUS: &[Form] = &[
    "append DIR -t other < plain",
    "append DIR -t other --expires 1h --keys k --flush sync --inflight 4 < plain",
    "append DIR -t orders -q 0 --unique-key k --if-queue-offset 999 < refused",
    "work DIR -g b@d -t orders --preset jobs -- true",
    "jobs DIR",
    "topics DIR",
    "web DIR --listen 127.0.0.1:0",
    "follow-broker BROKER DIR --once",
    "verify DIR",
    "backup DIR OTHER",
    "recover DIR",
    "recover DIR --dry-run",
];

/// Like [`WITH_SAME_STATUS`], but they take long, and work in a directory of their own.
pub(crate) const MEASURING: &[Form] = &["bench DIR --seconds 0.01", "doctor DIR"];

/// What the words in a form stand for.
#[derive(Clone, Copy)]
pub(crate) struct Names<'a> {
    pub(crate) store: &'a str,
    pub(crate) id: &'a str,
    pub(crate) broker: &'a str,
}

/// Runs a form. A command that runs until Ctrl-C gets that when it is ready.
pub(crate) fn run_form(form: Form, Names { store, id, broker }: Names<'_>) -> Output {
    let (line, input) = form.split_once(" < ").unwrap_or((form, ""));
    let other = text(&Path::new(store).with_file_name("other"));
    let replace = |word| match word {
        "DIR" => store,
        "OTHER" => &other,
        "ID" => id,
        "BROKER" => broker,
        word => word,
    };
    let arguments: Vec<_> = line.split(' ').map(replace).collect();
    match arguments[0] {
        "serve" | "web" => run_until_ready(&arguments),
        _ => run_with_input(&arguments, input.as_bytes()),
    }
}

fn run_until_ready(arguments: &[&str]) -> Output {
    let mut child = spawn_piped(arguments);
    let is_web = arguments[0] == "web";
    let pipe: Box<dyn Read> = if is_web {
        Box::new(child.stdout.take().unwrap())
    } else {
        Box::new(child.stderr.take().unwrap())
    };
    let mut pipe = BufReader::new(pipe);
    let mut said = String::new();
    while pipe.read_line(&mut said).unwrap() > 0 {
        if said.contains("is open for other programs") || said.contains("http://") {
            interrupt(&child);
            pipe.read_to_string(&mut said).unwrap();
        }
    }
    let mut output = child.wait_with_output().unwrap();
    *if is_web { &mut output.stdout } else { &mut output.stderr } = said.into_bytes();
    output
}
