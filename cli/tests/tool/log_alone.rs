//! A store whose program keeps no queues gets none by the way. After each command, the small
//! library opens it, and its next message gets the next queue offset.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Output};

use cairnlog::{
    ConsumerOptions, Message, PhysicalOffset, Preset, QueueOffset, Status, Store, StoreOptions,
};
use cairnlog_log::Log;
use tempfile::TempDir;

use crate::common::forms::{self, Form, Names, run_form};
use crate::common::*;

const NOTE: &str = "this command has built them";
const WAY_BACK: &str = "delete consumequeue/, batchconsumequeue/ and index/ in the closed store";
/// The number of messages in each of the queues 0 and 1 of `orders`.
const MESSAGES: u64 = 3;

/// These have work that needs queues.
const WITH_WORK: &[Form] = &[
    "append DIR -t other --unique-key k < job",
    "append DIR -t other --debounce-key k --delay 1h < job",
    "append DIR -t other --delay-level 18 --inflight 4 < job",
    "append DIR -t other --every 1h --keys k < job",
    "append DIR -t other --priorities 3 --priority 2 < job",
    "append DIR -t other --priorities 3",
    "consume DIR -g audit -t ordres -t orders --max 1",
    "work DIR -g audit -t orders --idle 1ms -- true",
    "jobs DIR --id ID --cancel",
    "topics DIR --purge orders",
    "topics DIR --delete orders",
    "groups DIR -g audit -t orders --reset-to 2",
    "cancel DIR orders key-0 --ready",
    "cancel DIR orders ID --ready",
    "handover DIR",
];

#[derive(Debug, Clone, Copy)]
enum Library {
    Small,
    /// It also has delayed messages for the topic `mails`, from a time when it had queues.
    Full,
}

fn options(has_queues: bool) -> StoreOptions {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    options.consume_queue_enable = has_queues;
    options
}

/// A closed store of the log alone.
struct Scene {
    directory: TempDir,
    path: String,
    /// The id of the first message.
    id: String,
}

impl Scene {
    fn new(library: Library) -> Self {
        let (directory, path) = new_store();
        let fill = |append: &dyn Fn(&Message<'_>) -> String| {
            let one = |number: u64| {
                let key = format!("key-{number}");
                let message =
                    Message::new("orders", key.as_bytes()).queue_id(i32::from(number % 2 == 1));
                append(&message.keys(&[&key]))
            };
            (0..2 * MESSAGES).map(one).collect::<Vec<_>>().remove(0)
        };
        let id = match library {
            Library::Small => {
                let log = Log::open(&path, &options(false)).unwrap();
                let id = fill(&|message| log.append(message).unwrap().offset_message_id());
                log.close().unwrap();
                id
            }
            Library::Full => {
                let store = Store::open(&path, &options(true)).unwrap();
                let id = fill(&|message| store.append(message).unwrap().offset_message_id());
                let mail = Message::new("mails", b"later").keys(&["ada"]);
                store.append(&mail.delay_level(18)).unwrap();
                store.append(&mail.delay(std::time::Duration::from_secs(86_400))).unwrap();
                store.close().unwrap();
                go_back(&path);
                Store::open(&path, &options(false)).unwrap().close().unwrap();
                id
            }
        };
        Self { directory, path, id }
    }

    fn copy(&self) -> Self {
        let (directory, path) = new_store();
        copy_directory(Path::new(&self.path), Path::new(&path));
        Self { directory, path, id: self.id.clone() }
    }

    /// A copy with queues.
    fn twin(&self) -> Self {
        let twin = self.copy();
        Store::open(&twin.path, &options(true)).unwrap().close().unwrap();
        twin
    }

    /// The exit status, the output and the error output, without the path of the store.
    fn run(&self, form: Form, broker: &str) -> (Option<i32>, String, String) {
        let output = run_form(form, Names { store: &self.path, id: &self.id, broker });
        let parent = text(&self.directory.path().canonicalize().unwrap());
        let plain = |bytes| {
            let said = String::from_utf8_lossy(bytes).replace(&parent, "");
            said.replace(&text(self.directory.path()), "")
        };
        (output.status.code(), plain(&output.stdout), plain(&output.stderr))
    }

    fn tool(&self, form: Form) -> Output {
        run_form(form, Names { store: &self.path, id: &self.id, broker: "" })
    }

    /// Checks that the store is a log alone, in which the small library continues.
    fn assert_is_log_alone(&self, at: &str) {
        assert!(Store::is_log_alone(&self.path).unwrap(), "{at}");
        let inherited = Store::options_in_effect(&self.path, &StoreOptions::default()).unwrap();
        assert!(inherited.consume_queue_enable, "{at}");
        assert_eq!(next_offset(&self.path, "orders"), MESSAGES, "{at}");
    }
}

/// The queue offset that the small library gives to a new message.
fn next_offset(store: &str, topic: &str) -> u64 {
    let log = Log::open(store, &options(false)).unwrap();
    let appended = log.append(&Message::new(topic, b"next").queue_id(0)).unwrap();
    log.close().unwrap();
    appended.queue_offset.get()
}

fn go_back(store: &str) {
    for name in ["consumequeue", "batchconsumequeue", "index"] {
        let directory = Path::new(store).join(name);
        if directory.exists() {
            fs::remove_dir_all(directory).unwrap();
        }
    }
}

/// Starts the tool, and waits for a line of its error output.
fn start_until(arguments: &[&str], part: &str) -> Child {
    let mut child = spawn_piped(arguments);
    let mut lines = BufReader::new(child.stderr.as_mut().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains(part)), "{arguments:?}");
    child
}

fn stop(child: Child) -> Output {
    interrupt(&child);
    child.wait_with_output().unwrap()
}

#[test]
fn each_command_has_a_form() {
    let help = stdout_of(&run(&["-h"]));
    let lines = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let names = lines.take_while(|line| !line.is_empty()).filter(|line| !line.starts_with("   "));
    let commands: BTreeSet<_> = names.map(|line| line.split_whitespace().next().unwrap()).collect();
    let all = [forms::WITH_SAME_OUTPUT, forms::WITH_SAME_STATUS, forms::MEASURING].concat();
    let tested: BTreeSet<_> = all.iter().map(|form| form.split(' ').next().unwrap()).collect();
    assert_eq!(commands, tested);
}

fn compare_with_twins(library: Library, forms: &[Form]) {
    let base = Scene::new(library);
    let (_directory, master) = new_store();
    let (_master, broker) = open_master(&master);
    let mut differences = Vec::new();
    for form in forms {
        let scene = base.copy();
        let alone = scene.run(form, &broker);
        let with_queues = base.twin().run(form, &broker);
        let compares_output = forms::WITH_SAME_OUTPUT.contains(form);
        if alone.0 != with_queues.0 || compares_output && alone != with_queues {
            differences.push(format!("{form}\n  {alone:?}\n  {with_queues:?}"));
        }
        scene.assert_is_log_alone(form);
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn commands_without_work_for_queues_leave_none_in_a_store_of_the_small_library() {
    let all = [forms::WITH_SAME_OUTPUT, forms::WITH_SAME_STATUS].concat();
    compare_with_twins(Library::Small, &all);
}

#[test]
fn commands_without_work_for_queues_leave_none_in_a_store_of_the_full_library() {
    let all = [forms::WITH_SAME_OUTPUT, forms::WITH_SAME_STATUS].concat();
    compare_with_twins(Library::Full, &all);
}

#[test]
fn commands_that_measure_leave_no_queues() {
    let scene = Scene::new(Library::Small);
    forms::MEASURING.iter().for_each(|form| drop(scene.tool(form)));
    scene.assert_is_log_alone("after measuring");
}

#[test]
fn a_command_with_work_builds_the_queues_and_names_the_way_back() {
    let base = Scene::new(Library::Full);
    let of_delayed = ["cancel DIR mails ada", "consume DIR -g audit -t mails"];
    for form in WITH_WORK.iter().chain(&of_delayed) {
        let scene = base.copy();
        let (status, output, errors) = scene.run(form, "");
        let with_queues = base.twin().run(form, "");
        assert_eq!((status, with_queues.0), (Some(0), Some(0)), "{form}: {errors}");
        let (note, others) = errors.split_once('\n').expect(form);
        assert!(note.contains(NOTE) && note.contains(WAY_BACK), "{form}: {errors}");
        assert_eq!(others, with_queues.2, "{form}");
        assert!(form.starts_with("append") || output == with_queues.1, "{form}: {output}");

        let refusal = Log::open(&scene.path, &options(false)).unwrap_err();
        assert_eq!(refusal.status(), Status::Unsupported, "{form}");
        assert!(refusal.to_string().contains(WAY_BACK), "{form}: {refusal}");
        go_back(&scene.path);
        assert_eq!(next_offset(&scene.path, "orders"), MESSAGES, "{form}");
        // After its deletion, the topic has only the message that `next_offset` has appended.
        let count = if *form == "topics DIR --delete orders" { 1 } else { 4 };
        let printed = stdout_of(&scene.tool("cat DIR -t orders -q 0"));
        assert_eq!(printed.lines().count(), count, "{form}");
    }
}

#[test]
fn an_append_builds_the_queues_at_the_first_line_that_needs_them() {
    let scene = Scene::new(Library::Small);
    let keyed = r#"{"body": "once", "unique_key": "k"}"#;
    let lines = [r#"{"body": "plain"}"#, keyed, keyed, r#"{"body": "last"}"#].join("\n");
    let arguments = ["append", &scene.path, "-t", "other", "--format", "jsonl", "--inflight", "4"];
    let output = run_with_input(&arguments, lines.as_bytes());
    assert!(stdout_of(&output).contains("1 repeated") && stderr(&output).contains(NOTE));
    assert_eq!(stdout_of(&scene.tool("cat DIR -t other")), "plain\nonce\nlast\n");
}

#[test]
fn a_job_queue_has_no_way_back() {
    let scene = Scene::new(Library::Small);
    let note = stderr(&scene.tool("append DIR -t other --preset jobs < job"));
    assert!(note.contains(NOTE) && !note.contains(WAY_BACK), "{note}");
    let refusal = Log::open(&scene.path, &options(false)).unwrap_err().to_string();
    assert!(refusal.contains("preset jobs") && !refusal.contains(WAY_BACK), "{refusal}");
}

#[test]
fn the_way_back_continues_a_queue_whose_messages_were_removed() {
    let scene = Scene::new(Library::Small);
    let log = Log::open(&scene.path, &options(false)).unwrap();
    for _ in 0..3 {
        log.append(&Message::new("filler", &[b'x'; 40_000])).unwrap();
    }
    log.flush().unwrap();
    assert_eq!(log.remove_before(PhysicalOffset::new(64 << 10)).unwrap().files, 1);
    log.close().unwrap();
    assert!(stderr(&scene.tool("consume DIR -g audit -t orders")).contains(NOTE));
    go_back(&scene.path);
    assert_eq!(next_offset(&scene.path, "orders"), MESSAGES);
}

#[test]
fn a_group_continues_after_the_way_back() {
    let scene = Scene::new(Library::Small);
    let first = stdout_of(&scene.tool("consume DIR -g audit -t orders"));
    assert_eq!(first.lines().count() as u64, 2 * MESSAGES);
    go_back(&scene.path);
    next_offset(&scene.path, "orders");
    assert!(stdout_of(&scene.tool("jobs DIR -g audit")).contains("audit orders 1 "));
    assert!(Store::is_log_alone(&scene.path).unwrap());
    assert_eq!(
        stdout_of(&scene.copy().tool("groups DIR -g audit --delete")),
        "group audit is deleted\n"
    );
    assert_eq!(stdout_of(&scene.tool("consume DIR -g audit -t orders")), "next\n");
}

#[test]
fn a_store_that_has_lost_its_queues_gets_them_back() {
    type Use = fn(&mut StoreOptions) -> fn(&Store);
    let uses: [(&str, Use); 3] = [
        ("a group", |options| {
            options.message_index_enable = false;
            |store| store.commit_offset("audit", "orders", 0, QueueOffset::new(0)).unwrap()
        }),
        ("an index", |_| |_| {}),
        ("the preset", |options| {
            options.message_index_enable = false;
            options.preset = Preset::Jobs;
            |_| {}
        }),
    ];
    for (name, prepare) in uses {
        let (_directory, path) = new_store();
        let mut with_queues = options(true);
        let work = prepare(&mut with_queues);
        let store = Store::open(&path, &with_queues).unwrap();
        store.append(&Message::new("orders", b"pears").keys(&["k"])).unwrap();
        work(&store);
        store.close().unwrap();
        fs::remove_dir_all(format!("{path}/consumequeue")).unwrap();
        if with_queues.preset != Preset::Jobs {
            Store::open(&path, &options(false)).unwrap().close().unwrap();
        }
        assert_fails(&run(&["cancel", &path, "orders", "none"]), 1, &["no message with key"]);
        assert!(Path::new(&format!("{path}/consumequeue/orders")).is_dir(), "{name}");
    }
}

#[test]
fn a_conf_that_names_the_queues_decides() {
    let scene = Scene::new(Library::Small);
    let off = conf_with(&scene.directory, "consume_queue_enable=false");
    let consumed = run(&["--conf", &off, "consume", &scene.path, "-g", "audit", "-t", "orders"]);
    assert_fails(&consumed, 1, &["consume_queue_enable off"]);
    let jobs = conf_with(&scene.directory, "preset=jobs");
    assert_fails(
        &run(&["--conf", &jobs, "cancel", &scene.path, "orders", "k"]),
        1,
        &["no message"],
    );
    scene.assert_is_log_alone("without queues");
    let on = conf_with(&scene.directory, "consume_queue_enable=true");
    assert_fails(&run(&["--conf", &on, "cancel", &scene.path, "orders", "k"]), 1, &["no message"]);
    assert!(!Store::is_log_alone(&scene.path).unwrap());
}

#[test]
fn an_append_with_retention_deletes_old_files_and_stores_no_setting() {
    let scene = Scene::new(Library::Small);
    let conf =
        conf_with(&scene.directory, "retention_enable=true\nmax_total_bytes=256K\nshared=true");
    let lines = format!("{}\n", "x".repeat(40_000)).repeat(12);
    let arguments = ["--conf", &conf, "append", &scene.path, "-t", "other"];
    stdout_of(&run_with_input(&arguments, lines.as_bytes()));
    assert!(!Path::new(&format!("{}/commitlog/{:020}", scene.path, 0)).exists());
    scene.assert_is_log_alone("after retention");
}

#[test]
fn serve_runs_retention_without_queues_until_a_program_joins() {
    let scene = Scene::new(Library::Small);
    append_lines(&scene.path, "other", &format!("{}\n", "x".repeat(40_000)).repeat(12));
    let conf = conf_with(
        &scene.directory,
        "retention_enable=true\nmax_total_bytes=256K\nclean_resource_interval_ms=10",
    );
    let server = start_until(&["--conf", &conf, "serve", &scene.path], "is open");
    append_lines(&scene.path, "other", &format!("{}\n", "x".repeat(40_000)).repeat(2));
    let oldest = format!("{}/commitlog/{:020}", scene.path, 0);
    wait_until("the oldest file is deleted", || !Path::new(&oldest).exists());
    assert!(Store::is_log_alone(&scene.path).unwrap());

    // Such a program does not ask its leader to deliver delayed messages.
    let mut shared = StoreOptions::default();
    (shared.shared, shared.schedule_enable) = (true, false);
    let store = Store::open(&scene.path, &shared).unwrap();
    assert_eq!(store.queue_range("other", 0).unwrap().unwrap().end.get(), 14);
    store.close().unwrap();
    assert!(stop(server).status.success());
}

#[test]
fn a_program_that_has_the_store_alone_keeps_commands_out() {
    let scene = Scene::new(Library::Small);
    let log = Log::open(&scene.path, &options(false)).unwrap();
    for form in WITH_WORK.iter().chain(&["cancel DIR orders none", "consume DIR -g a -t ordres"]) {
        assert_fails(&scene.tool(form), 1, &["in use"]);
    }
    assert_eq!(stdout_of(&scene.tool("cat DIR -t orders -q 1")), "key-1\nkey-3\nkey-5\n");
    log.close().unwrap();
    scene.assert_is_log_alone("after the program");
}

#[test]
fn a_program_that_shares_the_store_keeps_it_without_queues() {
    let scene = Scene::new(Library::Small);
    let mut shared = options(false);
    shared.shared = true;
    let store = Store::open(&scene.path, &shared).unwrap();
    stdout_of(&scene.tool("append DIR -t other < plain"));
    assert_fails(&scene.tool("append DIR -t other --delay 1h < later"), 1, &["without queues"]);
    assert_fails(&scene.tool("cancel DIR orders none"), 1, &["no message with key"]);
    assert_eq!(stdout_of(&scene.tool("groups DIR -g audit --job ID")), "ready\n");
    assert_fails(&scene.tool("consume DIR -g audit -t orders"), 1, &["consume_queue_enable off"]);
    assert_eq!(store.append(&Message::new("other", b"own")).unwrap().queue_offset.get(), 1);
    store.close().unwrap();
    assert_eq!(next_offset(&scene.path, "orders"), MESSAGES);
}

#[test]
fn a_program_that_joins_a_command_gets_its_queues() {
    let scene = Scene::new(Library::Small);
    let conf = conf_with(&scene.directory, "dedup_window_ms=5000");
    let server = start_until(&["--conf", &conf, "serve", &scene.path], "is open");
    let mut append = spawn_piped(&["append", &scene.path, "-t", "other", "--ids"]);
    let mut input = append.stdin.take().unwrap();
    let mut ids = BufReader::new(append.stdout.take().unwrap()).lines();
    writeln!(input, "before").unwrap();
    ids.next().unwrap().unwrap();
    assert!(Store::is_log_alone(&scene.path).unwrap());

    let mut shared = StoreOptions::default();
    shared.shared = true;
    let store = Store::open(&scene.path, &shared).unwrap();
    let consumer = store.consumer("audit", ConsumerOptions::of_topic("other")).unwrap();
    writeln!(input, "after").unwrap();
    while consumer.poll(1, PATIENCE).unwrap()[0].message().body() != b"after" {}
    wait_until("the store has the setting of serve", || {
        Store::options_in_effect(&scene.path, &shared).unwrap().dedup_window_ms == 5000
    });
    drop(input);
    assert!(append.wait().unwrap().success());
    consumer.close();
    store.close().unwrap();
    assert!(stop(server).status.success());
}

#[test]
fn a_command_with_work_gets_the_queues_from_one_that_leads() {
    let scene = Scene::new(Library::Small);
    let server = start_until(&["serve", &scene.path], "is open");
    let cancelled = scene.tool("cancel DIR orders key-0 --ready");
    assert!(cancelled.status.success() && stderr(&cancelled).contains(NOTE), "{cancelled:?}");
    assert!(stop(server).status.success());
}

#[test]
fn a_consumer_that_waits_for_a_topic_gets_its_first_message() {
    let scene = Scene::new(Library::Small);
    let arguments =
        ["consume", &scene.path, "-g", "audit", "-t", "other", "--follow", "--from", "last"];
    assert_eq!(stop(start_until(&arguments, "no topic")).status.code(), Some(130));
    assert!(Store::is_log_alone(&scene.path).unwrap());

    let mut consumer = start_until(&arguments, "no topic");
    stdout_of(&scene.tool("append DIR -t other < first"));
    let mut lines = BufReader::new(consumer.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "first");
    stop(consumer);
}

#[test]
fn a_wait_for_a_result_continues_when_a_worker_builds_the_queues() {
    let scene = Scene::new(Library::Small);
    let waiting = spawn_piped(&["result", &scene.path, &scene.id, "-g", "audit"]);
    wait_until("the command has the store open", || Store::is_shared(&scene.path));
    stdout_of(&scene.tool("work DIR -g audit -t orders --result --idle 1ms -- cat"));
    assert_eq!(stdout_of(&waiting.wait_with_output().unwrap()), "key-0");
}

#[test]
fn the_way_back_continues_a_queue_that_was_emptied_while_the_store_had_queues() {
    let scene = Scene::new(Library::Small).twin();
    append_lines(&scene.path, "filler", &format!("{}\n", "x".repeat(40_000)).repeat(3));
    assert!(stdout_of(&scene.tool("retain DIR --before 65536")).contains("deleted 1 file "));
    go_back(&scene.path);
    assert_eq!(next_offset(&scene.path, "orders"), MESSAGES);
}

#[test]
fn an_append_that_becomes_leader_keeps_the_queues_up_to_date() {
    let scene = Scene::new(Library::Small);
    let server = start_until(&["serve", &scene.path], "is open");
    let mut append = spawn_piped(&["append", &scene.path, "-t", "other", "--ids"]);
    let mut input = append.stdin.take().unwrap();
    let mut ids = BufReader::new(append.stdout.take().unwrap()).lines();
    let mut feed = |line: &str| {
        writeln!(input, "{line}").unwrap();
        ids.next().unwrap().unwrap();
    };
    feed("before");
    stdout_of(&scene.tool("consume DIR -g audit -t orders"));
    assert!(stop(server).status.success());
    feed("after");
    drop(input);
    assert!(append.wait().unwrap().success());
    let reader = Store::open_reader(&scene.path, &options(true)).unwrap();
    assert_eq!(reader.queue_range("other", 0).unwrap().unwrap().end.get(), 2);
}

#[test]
fn the_settings_of_a_command_count_beside_serve() {
    for conf_is_of_serve in [false, true] {
        let scene = Scene::new(Library::Small);
        let conf = conf_with(&scene.directory, "max_message_size_bytes=100");
        let named = |is_named: bool| if is_named { vec!["--conf", &conf] } else { Vec::new() };
        let serve = [named(conf_is_of_serve), vec!["serve", &scene.path]].concat();
        let server = start_until(&serve, "is open");
        let append = [named(!conf_is_of_serve), vec!["append", &scene.path, "-t", "t"]].concat();
        assert_fails(&run_with_input(&append, "x".repeat(200).as_bytes()), 1, &["100"]);
        assert!(stop(server).status.success());
        scene.assert_is_log_alone("after serve");
    }
}

#[test]
fn a_group_that_begins_at_the_end_of_an_empty_topic_gets_its_first_messages() {
    let scene = Scene::new(Library::Small);
    let form = "consume DIR -g cron -t later --from last";
    assert_eq!(stdout_of(&scene.tool(form)), "");
    scene.assert_is_log_alone("after the first run");
    append_lines(&scene.path, "later", "one\ntwo\n");
    assert_eq!(stdout_of(&scene.tool(form)), "one\ntwo\n");
}

#[test]
fn a_topic_stays_known_when_retention_has_removed_its_messages() {
    let scene = Scene::new(Library::Small);
    append_lines(&scene.path, "filler", &format!("{}\n", "x".repeat(40_000)).repeat(3));
    stdout_of(&scene.tool("retain DIR --before 65536"));
    for form in [
        "groups DIR -g audit -t orders --reset-to last",
        "topics DIR --delete orders",
        "consume DIR -g audit -t orders",
    ] {
        let [alone, twin] = [scene.copy(), scene.twin()].map(|it| it.tool(form));
        assert_eq!(stdout_of(&alone), stdout_of(&twin), "{form}");
        assert!(!stderr(&alone).contains("no topic"), "{form}");
    }
}

#[test]
fn a_worker_without_its_program_and_a_schedule_without_a_time_leave_no_queues() {
    let scene = Scene::new(Library::Small);
    for program in ["/no/such", "no-such-program"] {
        let form = ["work", &scene.path, "-g", "audit", "-t", "orders", "--", program];
        assert_fails(&run(&form), 1, &["cannot run", program]);
    }
    let never = ["append", &scene.path, "-t", "t", "--keys", "k", "--every", "0 0 31 2 *"];
    assert!(stderr(&run_with_input(&never, b"job")).contains("no time"));
    scene.assert_is_log_alone("after the failures");
}
