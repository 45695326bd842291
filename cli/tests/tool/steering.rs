//! `jobs`, `pause` and `resume`.

use cairnlog::{ConsumerOptions, Filter, Message, Preset, Store, StoreOptions};

use crate::common::*;

/// A job queue in which the group `g` has a dead letter, a retry and a ready job. With their ids.
fn failing(path: &str) -> (Store, [String; 3]) {
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    options.segment_size_bytes = 1 << 20;
    let store = Store::open(path, &options).unwrap();
    let append = |body| store.append(&Message::new("mails", body)).unwrap().offset_message_id();
    let ids = [&b"\xff"[..], b"retry", b"ready"].map(append);
    let consumer = store.consumer("g", ConsumerOptions::of_topic("mails")).unwrap();
    let [dead, retry] = [(); 2].map(|()| consumer.poll(1, PATIENCE).unwrap().remove(0));
    retry.note_exception(&["no such\naddress".to_owned()], "in send\nin main");
    assert!(dead.give_up().unwrap() && retry.retry_after(PATIENCE * 60).unwrap());
    consumer.close();
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
    (store, ids)
}

fn jobs(path: &str, flags: &[&str]) -> String {
    stdout_of(&run(&[&["jobs", path, "-g", "g"], flags].concat()))
}

/// Ready, scheduled and dead jobs, and whether they are paused.
fn counts(path: &str) -> String {
    let row = json_lines(jobs(path, &["--json"]).as_bytes()).remove(0);
    ["ready", "scheduled", "dead", "paused"].map(|name| row[name].to_string()).join(" ")
}

#[test]
fn jobs_are_listed_and_shown_in_an_open_and_in_a_closed_store() {
    let (_directory, path) = new_store();
    let (store, [dead, retry, _]) = failing(&path);
    for _ in 0..2 {
        assert_eq!(counts(&path), "1 1 1 false");
        let listed = jobs(&path, &["--state", "retrying"]);
        let row = listed.lines().nth(1).unwrap();
        assert!(row.starts_with(&format!("{retry} mails scheduled 1 ")), "{listed}");
        assert!(row.ends_with(" - no such address") && listed.lines().count() == 2, "{listed}");
        let shown = jobs(&path, &["--id", &retry]);
        assert!(shown.contains("\nbody: retry\nattempt 1 failed at "), "{shown}");
        assert!(shown.ends_with("address\n    in send\n    in main\n"), "{shown}");
        let letters = json_lines(jobs(&path, &["-t", "mails", "-s", "dead", "--json"]).as_bytes());
        assert!(letters[0]["id"] == *dead && letters[0]["body_base64"] == "/w==");
        store.close().unwrap();
    }
}

#[test]
fn a_running_job_shows_its_process_and_is_cancelled() {
    let (_directory, path) = new_store();
    let (store, [.., id]) = failing(&path);
    let consumer = store.consumer("g", ConsumerOptions::of_topic("mails")).unwrap();
    let job = consumer.poll(1, PATIENCE).unwrap().remove(0);
    let process = std::process::id();
    let workers = format!("group process topics running\ng {process} mails {id}\n");
    assert_eq!(jobs(&path, &["--workers"]), workers);
    assert!(jobs(&path, &["--state", "running"]).ends_with(&format!(" {process} -\n")));
    assert_eq!(jobs(&path, &["--id", &id, "--cancel"]), "the job is cancelled\n");
    assert!(job.is_cancelled());
    assert!(jobs(&path, &["--state", "running"]).ends_with(" - (cancelled)\n"));
}

#[test]
fn an_operator_pauses_retries_deletes_and_resumes() {
    let (_directory, path) = new_store();
    let (store, [dead, ..]) = failing(&path);
    store.every("1d", "daily", &Message::new("mails", b"report")).unwrap();
    store.close().unwrap();
    stdout_of(&run(&["pause", &path, "-g", "g", "-t", "mails"]));
    assert!(stderr(&run(&["groups", &path, "--backlog"])).contains("group g is paused in topic"));
    assert_eq!(stdout_of(&run(&["consume", &path, "-g", "g", "-t", "mails"])), "");
    for (flags, left) in [
        (&["--id", &dead, "--retry"][..], "2 2 0 true"),
        (&["-t", "mails", "--state", "retrying", "--run-now"], "3 1 0 true"),
        (&["-t", "mails", "--state", "ready", "--delete"], "0 1 0 true"),
        (&["-t", "mails", "--run-series", "daily"], "1 1 0 true"),
    ] {
        jobs(&path, flags);
        assert_eq!(counts(&path), left, "{flags:?}");
    }
    assert!(jobs(&path, &["--series"]).ends_with(" 1d\n"));
    let resumed = stdout_of(&run(&["resume", &path, "-g", "g"]));
    assert!(resumed.ends_with("pauses that have ended: topic mails\n"), "{resumed}");
    assert_eq!(stdout_of(&run(&["consume", &path, "-g", "g", "-t", "mails"])), "report\n");
    stdout_of(&run(&["groups", &path, "-g", "g", "-t", "mails", "--unsubscribe"]));
    assert!(!stdout_of(&run(&["jobs", &path])).contains("g mails"));
}

#[test]
fn the_jobs_of_a_topic_without_a_group_are_listed_and_deleted() {
    for (settings, things) in [(&["--preset", "jobs"][..], "jobs"), (&[], "messages")] {
        let (_directory, path) = new_store();
        for flags in [&["--keys", "ada"][..], &["--keys", "bob"], &["--delay", "1h"]] {
            let append = [&["append", &path, "-t", "faxes"], settings, flags].concat();
            stdout_of(&run_with_input(&append, b"one\ntwo\n"));
        }
        let of_topic =
            |flags: &[&str]| stdout_of(&run(&[&["jobs", &path, "-t", "faxes"], flags].concat()));
        assert_eq!(of_topic(&["-s", "ready"]).matches(" faxes ready ").count(), 4);
        for flags in [
            &["--delete", "-s", "ready", "--key", "ada"][..],
            &["--delete", "-s", "scheduled"],
            &["--delete", "-s", "ready"],
        ] {
            let done = of_topic(flags);
            assert!(done.starts_with(&format!("{} {things} of topic faxes", flags[2])), "{done}");
            assert!(done.ends_with("deleted: 2\n"), "{done}");
        }
        let later = run(&["consume", &path, "-g", "g", "-t", "faxes", "--from", "first"]);
        assert_eq!(stdout_of(&later), "");
    }
}

#[test]
fn the_scheduled_jobs_of_two_groups_are_cancelled() {
    let (_directory, path) = new_store();
    let (store, _) = failing(&path);
    store.consumer("h", ConsumerOptions::of_topic("mails")).unwrap().close();
    store.append(&Message::new("mails", b"later").delay(PATIENCE * 60)).unwrap();
    let done = jobs(&path, &["-t", "mails", "-s", "scheduled", "--cancel"]);
    assert_eq!(done, "scheduled jobs of topic mails that were cancelled: 2\n");
    assert_eq!(store.backlog("h", "mails").unwrap().scheduled, 0);
}

#[test]
fn a_text_with_line_breaks_stays_in_its_row() {
    let (_directory, path) = new_store();
    let (store, _) = failing(&path);
    let body = "one\ntwo\r\u{2028}three".as_bytes();
    store.append(&Message::new("texts", body).keys(&["a\nb"]).delay(PATIENCE * 60)).unwrap();
    let table = stdout_of(&run(&["delays", &path, "--list", "-t", "texts"]));
    assert!(table.ends_with(" a b - one two  three\n") && table.lines().count() == 2, "{table}");
}

#[test]
fn a_misspelt_name_changes_nothing() {
    let (_directory, path) = new_store();
    let (_store, [_, retry, ready]) = failing(&path);
    for (arguments, status, part) in [
        (&["pause", "-g", "h"][..], 1, "there is no group h"),
        (&["pause", "-g", "g", "-t", "mail"], 1, "has no topic mail, but mails"),
        (&["resume", "-g", "h"], 1, "there is no group h"),
        (&["jobs", "-g", "g", "-t", "mail", "-s", "dead", "--retry"], 1, "has no topic mail"),
        (&["jobs", "-g", "g", "-s", "dead", "--delete"], 2, "--topic and --state"),
        (&["jobs", "-g", "g", "-s", "failed"], 2, "retrying or dead"),
        (&["jobs", "-s", "dead"], 2, "need --group"),
        (&["jobs", "-t", "mails", "-s", "ready", "--delete"], 2, "need --group"),
        (&["jobs", "-t", "mail", "-s", "ready", "--delete"], 1, "topic mail has no jobs"),
        (&["jobs", "-g", "g", "-t", "mails", "-s", "ready", "--cancel"], 2, "--state scheduled"),
        (&["jobs", "-g", "g", "--id", &ready, "--retry"], 1, "it is ready"),
        (&["jobs", "-g", "g", "--id", &retry, "--delete"], 1, "has no dead letter"),
    ] {
        assert_fails(&run(&[arguments, &[&path]].concat()), status, &[part]);
    }
    assert_eq!(counts(&path), "1 1 1 false");
}

#[test]
fn the_next_run_of_a_series_is_marked_and_can_be_skipped() {
    let (_directory, path) = new_store();
    let (store, [_, retry, _]) = failing(&path);
    store.every("1d", "daily", &Message::new("mails", b"report")).unwrap();
    let next = || store.series(None).unwrap().remove(0);
    let first = next();
    assert!(jobs(&path, &["--state", "scheduled"]).contains("(next run of the series daily)\n"));
    assert_fails(&run(&["jobs", &path, "--id", &retry, "--skip"]), 1, &["not the next run"]);
    jobs(&path, &["--id", &first.id, "--skip"]);
    let second = next();
    assert_eq!(second.next_run_ms, first.next_run_ms + 86_400_000);
    store.close().unwrap();
    assert_eq!(jobs(&path, &["--id", &second.id, "--cancel"]), "the series daily has ended\n");
}

#[test]
fn the_jobs_of_an_absent_filter_are_shown_and_the_filter_is_dropped() {
    let (_directory, path) = new_store();
    let (store, [.., ready]) = failing(&path);
    let options = ConsumerOptions::default().subscribe("mails", Filter::tags("new").unwrap());
    let _worker = store.consumer("g", options).unwrap();
    assert!(stderr(&run(&["jobs", &path])).contains("no worker with its filter \"*\""));
    assert_eq!(json_lines(jobs(&path, &["--json"]).as_bytes())[0]["absent_filters"][0], "*");
    assert!(jobs(&path, &["--id", &ready]).contains("\nwaits for the filter: *\n"));
    assert!(jobs(&path, &["--filters"]).ends_with("g mails false 1 1 *\ng mails true 0 0 new\n"));
    for (filter, why) in [("new", "close them first"), ("old", "has no filter")] {
        let refused = run(&["jobs", &path, "-g", "g", "-t", "mails", "--forget-filter", filter]);
        assert!(!refused.status.success() && stderr(&refused).contains(why));
    }
    jobs(&path, &["-t", "mails", "--forget-filter", "*"]);
    assert_eq!(counts(&path), "0 1 1 false");
    assert_eq!(stderr(&run(&["jobs", &path])), "");
}
