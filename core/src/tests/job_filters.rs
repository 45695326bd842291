//! In a job queue, the jobs of a filter wait for its worker.

use std::time::Duration;

use super::job_moves::{finish, move_all};
use super::job_retention::{scene, take};
use super::retention::HOUR_MS;
use super::warnings_of;
use crate::{Consumer, ConsumerOptions, Filter, Message, RetentionRule, StartFrom, Store};

fn join(store: &Store, tags: &str) -> Consumer {
    join_with(store, tags, "")
}

fn join_with(store: &Store, tags: &str, forgotten: &str) -> Consumer {
    let (start_from, forget_filter) = (StartFrom::First, forgotten.to_owned());
    let options = ConsumerOptions { start_from, forget_filter, ..ConsumerOptions::default() };
    store.consumer("g", options.subscribe("t", Filter::tags(tags).unwrap())).unwrap()
}

fn append(store: &Store, tag: &str) -> String {
    store.append(&Message::new("t", b"job").tag(tag)).unwrap().offset_message_id()
}

#[test]
fn the_jobs_of_an_absent_filter_wait() {
    for event in ["none", "kill", "move"] {
        let scene = scene();
        let store = scene.open().unwrap();
        let (mailer, texter) = (join(&store, "mail"), join(&store, "sms"));
        let mut texts = vec![append(&store, "sms")];
        assert!(take(&store, &texter)[0].retry_after(Duration::ZERO).unwrap());
        drop(texter);
        let copy = (event == "kill").then(|| scene.copy());
        let (scene, store) = copy.as_ref().map_or((&scene, store), |it| (it, it.open().unwrap()));
        let mailer = if event == "kill" { join(&store, "mail") } else { mailer };
        for _ in 0..2 {
            // These are more than a queue could keep one by one.
            texts.extend((0..110).map(|_| append(&store, "sms")));
            append(&store, "for another group");
            let mail = append(&store, "mail");
            if event == "move" {
                move_all(&store);
            }
            scene.clock.advance_monotonic(HOUR_MS.cast_unsigned());
            assert_eq!(finish(&store, &mailer), [mail], "{event}");
        }
        let mut came = finish(&store, &join(&store, "sms"));
        came.sort();
        assert_eq!(came, texts, "{event}");
        assert_eq!(finish(&store, &mailer), [""; 0]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0, "{event}");
    }
}

#[test]
fn a_log_and_a_new_group_skip_the_messages_of_an_earlier_filter() {
    for is_log in [false, true] {
        let mut scene = scene();
        if is_log {
            scene.options.retention_rule = RetentionRule::Age;
        }
        let store = scene.open().unwrap();
        drop(join(&store, "sms"));
        if !is_log {
            store.delete_group("g").unwrap();
        }
        let (_, mail) = (append(&store, "sms"), append(&store, "mail"));
        assert_eq!(finish(&store, &join(&store, "mail")), [mail]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0);
    }
}

#[test]
fn the_log_names_a_filter_that_was_narrowed_and_a_consumer_drops_it() {
    for moves in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "mail || sms"));
        let (mailer, _, mail) =
            (join(&store, "mail"), append(&store, "sms"), append(&store, "mail"));
        if moves {
            move_all(&store);
        }
        let (came, warnings) = warnings_of(|| finish(&store, &mailer));
        assert_eq!(came, [mail]);
        let is_told = |it: &String| it.contains("forget_filter") && it.contains("sms");
        assert!(matches!(&warnings[..], [only] if is_told(only)), "{warnings:?}");
        assert_eq!(store.backlog("g", "t").unwrap().ready, 1);

        let successor = join_with(&store, "mail", "mail || sms");
        drop(mailer);
        assert_eq!(finish(&store, &successor), [""; 0]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0, "{moves}");
        let copy = scene.copy();
        let store = copy.open().unwrap();
        let (_, mail) = (append(&store, "sms"), append(&store, "mail"));
        assert_eq!(finish(&store, &join(&store, "mail")), [mail]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0, "{moves}");
    }
}

#[test]
fn a_group_forgets_only_the_filter_that_is_named() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop([join(&store, "mail || sms"), join_with(&store, "sms", "mail || sms")]);
    let copy = scene.copy();
    let store = copy.open().unwrap();
    let (sms, mail) = (append(&store, "sms"), append(&store, "mail"));
    assert_eq!(finish(&store, &join_with(&store, "mail", "mail || sms")), [mail]);
    assert_eq!(finish(&store, &join(&store, "sms")), [sms]);
}
