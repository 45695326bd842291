//! The answers of `web`. The tests of the page itself are in `tests/frameworks/web/`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Child;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::{Consumer, ConsumerOptions, Delivery, JobSet, Message, Preset, Store, StoreOptions};
use serde_json::Value;

use crate::common::*;

/// A running `cairnlog web --allow-changes`.
struct Web {
    process: Child,
    host: String,
    path: String,
    changes: String,
}

impl Web {
    fn start(store: &str) -> Self {
        let mut process =
            spawn_piped(&["web", store, "--listen", "127.0.0.1:0", "--allow-changes"]);
        let lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
        let address = lines.map(Result::unwrap).nth(1).unwrap();
        let (page, changes) = address.split_once("?changes=").unwrap();
        let (host, path) = page.trim_start_matches("http://").split_once('/').unwrap();
        Self { host: host.into(), path: path.into(), changes: changes.into(), process }
    }

    fn get(&self, request: &str) -> Value {
        self.ask("GET", request, "")
    }

    /// Confirms an act.
    fn act(&self, fields: &str) -> Value {
        self.ask("POST", "act", &format!("sure=yes&{fields}"))
    }

    fn ask(&self, method: &str, request: &str, body: &str) -> Value {
        let Self { host, path, changes, .. } = self;
        let mut stream = TcpStream::connect(host).unwrap();
        let length = body.len();
        let whole = format!(
            "{method} /{path}{request} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\n\
             cairnlog-changes: {changes}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n\
             {body}"
        );
        stream.write_all(whole.as_bytes()).unwrap();
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let body = answer.split_once("\r\n\r\n").unwrap().1;
        serde_json::Deserializer::from_str(body).into_iter().next().unwrap().unwrap()
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        interrupt(&self.process);
        let _ = self.process.wait();
    }
}

/// A job queue, and a worker whose retries wait for an hour.
fn job_queue(path: &str) -> (Store, Consumer) {
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open(path, &options).unwrap();
    let mut options = ConsumerOptions::of_topic("mails");
    options.retry_delays = vec![Duration::from_secs(3600)];
    let consumer = store.consumer("g", options).unwrap();
    (store, consumer)
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, PATIENCE).unwrap().remove(0)
}

/// Returns a time after all earlier records, and before all later ones.
fn time_in_between() -> i64 {
    let now_ms = || jiff::Timestamp::now().as_millisecond();
    let between_ms = now_ms() + 1;
    while now_ms() <= between_ms {
        std::thread::sleep(Duration::from_millis(1));
    }
    between_ms
}

#[test]
fn the_history_has_the_time_of_each_failure_and_not_that_of_its_retry() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    let id = store.append(&Message::new("mails", b"job")).unwrap().offset_message_id();
    let mut ends_ms = Vec::new();
    for way in ["with an error", "without one", "snooze"] {
        let job = next(&consumer);
        if way == "with an error" {
            job.note_error("refused");
        }
        let ended = match way {
            "snooze" => job.snooze(Duration::from_secs(3600)),
            _ => consumer.retry_later(&job),
        };
        assert!(ended.unwrap());
        ends_ms.push(time_in_between());
        assert!(store.run_now("g", &id).unwrap());
    }
    assert!(next(&consumer).acknowledge_with_result(b"sent").unwrap());
    store.flush().unwrap();

    let web = Web::start(&path);
    let mut answer = Value::Null;
    // On a slow machine, the search for the history can end early.
    wait_until("the history is whole", || {
        answer = web.get(&format!("job?group=g&id={id}"));
        answer["life"].as_array().is_some_and(|events| events.len() == 5)
    });
    let events = &answer["life"].as_array().unwrap()[1..4];
    let names = Vec::from_iter(events.iter().map(|event| &event["what"]));
    assert_eq!(names, ["Attempt 1 failed", "Attempt 2 failed", "Snoozed"], "{answer}");
    for (event, end_ms) in events.iter().zip(ends_ms) {
        assert!(event["time"].as_i64().unwrap() < end_ms, "{event} is after {end_ms}");
    }
    assert_eq!(answer["result"]["base64"], STANDARD.encode("sent"));
}

#[test]
fn dead_letters_are_changed_by_key_and_by_selection() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    let ids = ["ada", "ada", "bob", "eve", "eve"].map(|key| {
        store.append(&Message::new("mails", b"job").keys(&[key])).unwrap();
        let job = next(&consumer);
        assert!(job.give_up().unwrap());
        job.id()
    });
    let dead = || Vec::from_iter(store.jobs("g", "mails", JobSet::Dead).map(|job| job.unwrap().id));
    assert_eq!(dead(), ids);
    let web = Web::start(&path);
    let list = "group=g&topic=mails&state=dead";
    assert_eq!(web.get(&format!("jobs?{list}&key=bob"))["rows"].as_array().unwrap().len(), 1);
    let refused = web.act(&format!("act=delete_jobs&{list}&key=+"));
    assert_eq!(refused["failure"], "key: this field must not be empty");
    web.act(&format!("act=retry_jobs&{list}&key=ada"));
    assert_eq!(dead(), ids[2..]);

    // The first job is no longer dead.
    let answer = web.act(&format!("act=delete_selected&group=g&ids={},{}", ids[0], ids[4]));
    let said = answer["failure"].as_str().unwrap();
    assert!(said.starts_with("Jobs that were deleted: 1. Jobs that were not: 1."), "{said}");
    web.act(&format!("act=retry_selected&group=g&ids={}", ids[2]));
    assert_eq!(dead(), ids[3..4]);
    assert_eq!(store.backlog("g", "mails").unwrap().ready, 3);
}

#[test]
fn the_page_its_history_and_the_commands_agree_on_each_outcome() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    let job = Message::new("mails", b"job");
    let add = |job: Message<'_>| store.append(&job).unwrap().offset_message_id();
    let expired = add(job.expires(Duration::from_millis(1)));
    store.result("g", &expired, PATIENCE).unwrap_err();
    let [done, letter, cancelled, deleted] = [job; 4].map(add);
    assert!(next(&consumer).acknowledge_with_result(b"sent").unwrap());
    assert!(next(&consumer).give_up().unwrap());
    drop(consumer);
    assert!(
        store.delete_dead_letter("g", &letter).unwrap() && store.cancel_job(&cancelled).unwrap()
    );
    assert_eq!(store.delete_jobs("g", "mails", JobSet::Ready).unwrap(), 1);
    let delayed = add(job.delay(Duration::from_secs(3600)));
    assert!(store.cancel_job(&delayed).unwrap());

    let web = Web::start(&path);
    for (id, state, outcome, event) in [
        (&done, "finished", "acknowledged", "Acknowledged"),
        (&expired, "finished", "expired", "Expired"),
        (&letter, "finished", "dead_letter_deleted", "Dead letter, deleted"),
        (&deleted, "finished", "deleted", "Deleted"),
        (&cancelled, "cancelled", "cancelled", "Cancelled"),
        (&delayed, "cancelled", "cancelled", "Cancelled"),
    ] {
        let page = web.get(&format!("job?group=g&id={id}"));
        let [of_jobs, of_groups] =
            [("jobs", "--id"), ("groups", "--job")].map(|(command, flag)| {
                json_lines(&run(&[command, &path, "-g", "g", flag, id, "--json"]).stdout).remove(0)
            });
        for row in [&page["job"], &of_jobs, &of_groups] {
            assert_eq!([&row["state"], &row["outcome"]], [state, outcome]);
        }
        let text = stdout_of(&run(&["jobs", &path, "-g", "g", "--id", id]));
        assert!(text.contains(&format!("state: {state}\noutcome: {outcome} (")), "{text}");
        assert_eq!(text.contains("result: sent"), *id == done);
        let message = web.get(&format!("message?offset={}", page["message"]["physical_offset"]));
        assert_eq!(message["life"].as_array().unwrap().last().unwrap()["what"], event);
    }
}

#[test]
fn each_question_names_its_number_of_jobs() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    consumer.close();
    let [id, ..] = ["ada", "ada", "bob"].map(|key| {
        let keys = [key];
        let job = Message::new("mails", b"job").keys(&keys);
        store.append(&job.delay(Duration::from_secs(3600))).unwrap();
        store.append(&job).unwrap().offset_message_id()
    });
    let series = ["append", &path, "-t", "mails", "--every", "100d", "--keys", "ada"];
    stdout_of(&run_with_input(&series, b"run\n"));
    let web = Web::start(&path);
    for (act, count) in [
        ("delete_jobs&state=ready", "3 jobs"),
        ("delete_jobs&state=ready&key=bob", "1 job"),
        ("retry_jobs&state=scheduled", "3 jobs"),
        ("retry_jobs&state=scheduled&key=ada", "2 jobs"),
        ("retry_jobs&state=dead", "0 jobs"),
        ("unsubscribe", "7 jobs"),
        ("pause", "7 jobs"),
        (&format!("cancel_job&id={id}"), "1 job"),
    ] {
        let answer = web.ask("POST", "act", &format!("group=g&topic=mails&act={act}"));
        assert!(answer.to_string().contains(&format!("concerns {count} now")), "{act}: {answer}");
    }
}

#[test]
fn retries_that_are_ready_already_count_neither_in_a_question_nor_in_its_answer() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    let ids = [(); 4].map(|()| {
        store.append(&Message::new("mails", b"job").keys(&["ada"])).unwrap();
        let job = next(&consumer);
        assert!(consumer.retry_later(&job).unwrap());
        job.id()
    });
    assert!(ids[..3].iter().all(|id| store.run_now("g", id).unwrap()));
    let web = Web::start(&path);
    let all = "act=retry_jobs&group=g&topic=mails&state=retrying";
    for fields in [all, &format!("{all}&key=ada")] {
        assert_eq!(web.ask("POST", "act", fields)["count"], 1);
    }
    let selected =
        web.ask("POST", "act", &format!("act=retry_selected&group=g&ids={}", ids.join(",")));
    assert_eq!(selected["ids"], ids[3]);
    assert!(web.act(all)["done"].as_str().unwrap().ends_with("made ready: 1."));
}

#[test]
fn what_the_store_would_refuse_gets_no_question() {
    let (_directory, path) = new_store();
    let (store, _consumer) = job_queue(&path);
    store.consumer("h", ConsumerOptions::of_topic("mails")).unwrap().close();
    let id = store.append(&Message::new("mails", b"job")).unwrap().offset_message_id();
    store.pause("g", None).unwrap();
    let web = Web::start(&path);
    for (act, why) in [
        ("delete_jobs&state=scheduled", "also for group h"),
        ("resume", "resume the group"),
        ("unsubscribe", "close them first"),
        ("retry_one", "has changed"),
        ("delete_one", "has changed"),
        ("skip_run", "has changed"),
    ] {
        let answer = web.ask("POST", "act", &format!("group=g&topic=mails&id={id}&act={act}"));
        assert!(answer["failure"].as_str().is_some_and(|it| it.contains(why)), "{act}: {answer}");
    }
}

#[test]
fn an_act_changes_only_the_jobs_that_its_question_has_named() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    let web = Web::start(&path);
    let job = Message::new("mails", b"job");
    let take = || consumer.poll(1, Duration::from_secs(60)).unwrap().remove(0);
    let confirmed = |act: &str, meanwhile: &dyn Fn()| {
        let fields = format!("group=g&topic=mails&act={act}");
        let plan = web.ask("POST", "act", &fields);
        meanwhile();
        let field = |name: &str| plan[name].as_str().unwrap_or_default();
        let sure = format!("before={}&running={}&sure=yes", field("before"), field("running"));
        web.ask("POST", "act", &format!("{fields}&{sure}")).to_string()
    };
    let add_ready = || _ = store.append(&job).unwrap();
    let add_scheduled = || _ = store.append(&job.delay(Duration::from_secs(3600))).unwrap();
    let add_dead = || assert!(store.append(&job).and_then(|_| take().give_up()).unwrap());
    for (act, add) in [
        ("retry", &add_dead as &dyn Fn()),
        ("delete_jobs&state=scheduled", &add_scheduled),
        ("delete_jobs&state=ready", &add_ready),
    ] {
        store.delete_jobs("g", "mails", JobSet::Ready).unwrap();
        add();
        let answer = confirmed(act, add);
        assert!(answer.contains(": 1."), "{act}: {answer}");
    }
    let running = take();
    let answer = confirmed("delete_jobs&state=ready", &|| assert!(running.give_back()));
    assert!(answer.contains("nothing was deleted"), "{answer}");
    let backlog = store.backlog("g", "mails").unwrap();
    assert_eq!((backlog.ready, backlog.scheduled, backlog.dead), (1, 1, 1));
}

#[test]
fn the_question_of_the_tool_also_covers_no_job_that_was_running() {
    let (_directory, path) = new_store();
    let (store, consumer) = job_queue(&path);
    store.append(&Message::new("mails", b"job")).unwrap();
    let running = next(&consumer);
    let (mut terminal, other) = crate::typing::terminal(200);
    let clone = || other.try_clone().unwrap();
    let arguments = ["jobs", &path, "-g", "g", "-t", "mails", "--state", "ready", "--delete"];
    let mut child = cairnlog(arguments).stdin(clone()).stderr(clone()).spawn().unwrap();
    BufReader::new(&terminal).skip_until(b'?').unwrap();
    assert!(running.give_back());
    terminal.write_all(b"y\n").unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(store.backlog("g", "mails").unwrap().ready, 1);
}

#[test]
fn a_search_for_messages_reaches_the_oldest_one_with_a_key() {
    let (_directory, path) = new_store();
    let (store, _consumer) = job_queue(&path);
    let job = Message::new("mail%2Esend", b"job").keys(&["ada"]);
    store.append(&job.tag("first")).unwrap();
    store.append_many(&vec![job; 1100], &mut Vec::new()).unwrap();
    let answer = Web::start(&path).get("messages?topic=mail.send&key=ada&before=1");
    assert_eq!(answer["rows"][0]["tags"], "first", "{answer}");
}

#[test]
fn a_search_for_a_key_resumes_across_a_missing_file() {
    let (_directory, path) = new_store();
    let store = held(&path);
    let append = |_| store.append(&Message::new("t", &[b'x'; 20_000]).keys(&["ada"])).unwrap();
    let offsets: Vec<_> = (0..9).map(append).map(|it| it.physical_offset.get()).collect();
    store.close().unwrap();
    std::fs::remove_file(format!("{path}/commitlog/{:020}", 1 << 16)).unwrap();
    let web = Web::start(&path);
    let mut found = Vec::new();
    let mut damage = Vec::new();
    let mut before = Some(u64::MAX);
    while let Some(offset) = before {
        let answer = web.get(&format!("messages?topic=t&key=ada&limit=3&before={offset}"));
        let rows = answer["rows"].as_array().unwrap();
        found.extend(rows.iter().rev().map(|row| row["physical_offset"].as_u64().unwrap()));
        damage.extend(answer["damage"].as_array().unwrap().iter().map(Value::to_string));
        before = answer["before"].as_u64();
    }
    assert_eq!(found, [&offsets[6..], &offsets[..3]].concat());
    assert!(damage.len() == 1 && damage[0].contains("65536 to 131072"), "{damage:?}");
}

/// The whole body has 1.25 GiB, which the library refuses to decompress.
#[test]
fn only_the_shown_part_of_a_body_is_decompressed() {
    let (_directory, store) = new_store();
    append_unchecked(&store, Message::new("t", &zstd_of_blocks(10_240)));
    let web = Web::start(&store);
    let [list, one] = ["messages?topic=t", "message?offset=0"].map(|request| web.get(request));
    assert_eq!(list["rows"][0]["body"], "a".repeat(160) + " ...");
    let shown = STANDARD.decode(one["decompressed_base64"].as_str().unwrap()).unwrap();
    assert_eq!((shown, &one["is_cut"]), (vec![b'a'; 65_536], &Value::from(true)));
}

#[test]
fn the_page_says_that_a_body_cannot_be_decompressed() {
    let (_directory, store) = new_store();
    append_unchecked(&store, Message::new("t", b"no zstd"));
    let web = Web::start(&store);
    let [list, one] = ["messages?topic=t", "message?offset=0"].map(|request| web.get(request));
    assert_eq!(list["rows"][0]["body"], "(7 bytes that cannot be decompressed)");
    assert!(one["body_error"].as_str().unwrap().contains("cannot be decompressed"), "{one}");
    assert_eq!(one["message"]["body_base64"], STANDARD.encode("no zstd"));
}

#[test]
fn the_page_finds_the_topics_of_a_running_program_without_queues() {
    let (_directory, path) = new_store();
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    let log = cairnlog_log::Log::open(&path, &options).unwrap();
    let web = Web::start(&path);
    for count in 1..=2 {
        log.append(&Message::new("orders", b"20 pears")).unwrap();
        wait_until("the page has the message", || {
            web.get("topics")["rows"][0]["messages"] == count
                && web.get("messages?topic=orders")["rows"].as_array().unwrap().len() == count
        });
    }
}

#[test]
fn only_an_act_with_work_gives_queues_to_a_log() {
    let (_directory, path) = new_store();
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    let log = cairnlog_log::Log::open(&path, &options).unwrap();
    let id = log.append(&Message::new("orders", b"20 pears")).unwrap().offset_message_id();
    log.close().unwrap();
    let mut server = spawn_piped(&["serve", &path]);
    BufReader::new(server.stderr.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    let web = Web::start(&path);
    let asked = web.ask("POST", "act", "act=reset&group=g&topic=orders&position=last");
    assert_eq!(asked["targets"], "[[0,1]]");
    for fields in [
        "act=retry&group=g".to_owned(),
        "act=resume&group=g".to_owned(),
        "act=unsubscribe&group=g&topic=orders".to_owned(),
        "act=delete_jobs&group=g&topic=orders&state=ready".to_owned(),
        "act=reset&group=g&topic=orders&targets=[[0,2]]".to_owned(),
        format!("act=retry_selected&group=g&ids={id}"),
        format!("act=skip_run&id={id}"),
    ] {
        web.act(&fields);
        assert!(Store::is_log_alone(&path).unwrap(), "{fields}");
    }
    assert_eq!(web.act(&format!("act=cancel_job&id={id}"))["done"], "The message is cancelled.");
    interrupt(&server);
    assert!(server.wait().unwrap().success());
}

#[test]
fn the_page_names_the_job_that_blocks_an_orderly_group_and_deletes_it_while_it_runs() {
    let (_directory, path) = new_store();
    let (store, _other_group) = job_queue(&path);
    let mut options = ConsumerOptions::of_topic("mails");
    options.set("order", "orderly").unwrap();
    options.suspend_queue_ms = 0;
    let consumer = store.consumer("ordered", options).unwrap();
    let id = store.append(&Message::new("mails", b"blocks")).unwrap().offset_message_id();
    store.append(&Message::new("mails", b"next")).unwrap();
    assert!(consumer.retry_later(&next(&consumer)).unwrap());
    let running = next(&consumer);
    consumer.commit().unwrap();

    let web = Web::start(&path);
    let is_named = || {
        let problems = web.get("now")["problems"].as_array().cloned().unwrap_or_default();
        problems.iter().any(|problem| problem["group"] == "ordered" && problem["id"] == id)
    };
    wait_until("the page names the job", is_named);
    let deletion = "act=delete_jobs&group=ordered&topic=mails&state=retrying";
    for answer in
        [web.ask("POST", "act", deletion)["will"].take(), web.act(deletion)["done"].take()]
    {
        assert!(answer.as_str().is_some_and(|text| text.contains('1')), "{answer}");
    }
    wait_until("the problem is gone", || !is_named());
    assert!(consumer.retry_later(&running).unwrap());
    assert_eq!(next(&consumer).message().body(), b"next");
    assert_eq!(store.backlog("g", "mails").unwrap().ready, 2);
}
