//! The jobs of a filter wait for its worker. `filter_model.rs` has the rules for a new filter.

use std::assert_matches;
use std::time::Duration;

use super::fault_disk::{Call, Hits};
use super::job_counts::{counts, pass_an_hour, reader};
use super::job_moves::{finish, move_all};
use super::job_retention::{scene, sorted, take};
use super::retention::{HOUR_MS, THIRD};
use super::scene::Scene;
use super::warnings_of;
use crate::{Consumer, ConsumerOptions, Filter, Message, RetentionRule, StartFrom, Status, Store};

fn join(store: &Store, tags: &str) -> Consumer {
    join_with(store, tags, "")
}

fn join_with(store: &Store, tags: &str, forgotten: &str) -> Consumer {
    let start_from = StartFrom::First;
    let forget_filter = forgotten.to_owned();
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
        let mailer = join(&store, "mail");
        let texter = join(&store, "sms");
        let mut texts = vec![append(&store, "sms")];
        assert!(take(&store, &texter)[0].retry_after(Duration::ZERO).unwrap());
        drop(texter);
        let copy = (event == "kill").then(|| scene.copy());
        let (scene, store) = copy.as_ref().map_or((&scene, store), |it| (it, it.open().unwrap()));
        let mailer = if event == "kill" { join(&store, "mail") } else { mailer };
        for _ in 0..2 {
            texts.extend((0..110).map(|_| append(&store, "sms")));
            append(&store, "for another group");
            let mail = append(&store, "mail");
            if event == "move" {
                move_all(&store);
            }
            scene.clock.advance_monotonic(HOUR_MS.cast_unsigned());
            assert_eq!(finish(&store, &mailer), [mail], "{event}");
        }
        let came = sorted(finish(&store, &join(&store, "sms")));
        assert_eq!(came, texts, "{event}");
        assert_eq!(finish(&store, &mailer), [""; 0]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0, "{event}");
    }
}

fn log_scene() -> Scene {
    let mut scene = scene();
    scene.options.retention_rule = RetentionRule::Age;
    scene
}

#[test]
fn a_new_group_skips_the_messages_of_an_earlier_filter() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "sms"));
    store.delete_group("g").unwrap();
    append(&store, "sms");
    let mail = append(&store, "mail");
    assert_eq!(finish(&store, &join(&store, "mail")), [mail]);
    assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0);
}

#[test]
fn in_a_log_an_absent_filter_keeps_its_messages_and_their_files() {
    let scene = log_scene();
    let store = scene.open().unwrap();
    let mailer = join(&store, "mail");
    drop(join(&store, "sms"));
    let sms = append(&store, "sms");
    for _ in 0..8 {
        store.append(&Message::new("t", &[0; THIRD]).tag("mail")).unwrap();
    }
    scene.clock.advance_monotonic(HOUR_MS.cast_unsigned());
    assert_eq!(finish(&store, &mailer).len(), 8);
    let (removed, warnings) = warnings_of(|| store.remove_consumed().unwrap());
    assert_eq!(removed.files, 0);
    assert_matches!(&warnings[..], [only] if only.contains("filter=\"sms\""));
    assert_eq!(finish(&store, &join(&store, "sms")), [sms]);
    assert!(store.remove_consumed().unwrap().files > 0);
}

#[test]
fn a_filter_that_joins_later_gets_its_job_once_also_after_a_kill() {
    for moves in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        let mailer = join(&store, "mail");
        let texts = [append(&store, "sms"), append(&store, "sms")];
        let mail = append(&store, "mail");
        if moves {
            move_all(&store);
        }
        assert_eq!(finish(&store, &mailer), [mail]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0);
        let texter = join(&store, "sms");
        let job = texter.poll(1, Duration::ZERO).unwrap().remove(0);
        assert!(job.id() == texts[0] && !job.is_redelivery() && texter.acknowledge(&job));
        assert_eq!(counts(&scene, &store), [1, 0]);
        let killed = scene.copy();
        let store = killed.open().unwrap();
        assert_eq!(finish(&store, &join(&store, "*")), texts[1..], "{moves}");
    }
}

#[test]
fn a_new_filter_does_not_join_until_its_messages_can_be_saved() {
    let scene = log_scene();
    let store = scene.open().unwrap();
    let sms = append(&store, "sms");
    append(&store, "mail");
    assert_eq!(finish(&store, &join(&store, "mail")).len(), 1);
    let options = ConsumerOptions::default().subscribe("t", Filter::tags("sms").unwrap());
    scene.disk.fail(Call::Create, "consumerOffset", Hits::From(1), libc::ENOSPC);
    assert_eq!(store.consumer("g", options).unwrap_err().status(), Status::DiskFull);
    scene.disk.clear_faults();
    assert_eq!(finish(&store, &join(&store, "sms")), [sms]);
}

/// Nothing tells what such a version has handled.
#[test]
fn a_new_filter_gets_nothing_that_an_earlier_version_has_skipped() {
    let scene = log_scene();
    let store = scene.open().unwrap();
    append(&store, "sms");
    assert!(finish(&store, &join(&store, "mail")).is_empty());
    store.close().unwrap();
    let path = scene.path().join("config/consumerOffset.json");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("\"passed\"", "\"unknown\"")).unwrap();
    let store = scene.open().unwrap();
    let later = append(&store, "sms");
    assert!(finish(&store, &join(&store, "mail")).is_empty());
    assert_eq!(finish(&store, &join(&store, "sms")), [later]);
}

#[test]
fn the_log_names_a_filter_that_was_narrowed_and_a_consumer_drops_it() {
    for moves in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "mail || sms"));
        let mailer = join(&store, "mail");
        append(&store, "sms");
        let mail = append(&store, "mail");
        if moves {
            move_all(&store);
        }
        let (came, warnings) = warnings_of(|| finish(&store, &mailer));
        assert_eq!(came, [mail]);
        let is_told = |it: &String| it.contains("forget_filter") && it.contains("sms");
        assert_matches!(&warnings[..], [only] if is_told(only));
        assert_eq!(store.backlog("g", "t").unwrap().ready, 1);

        let successor = join_with(&store, "mail", "mail || sms");
        drop(mailer);
        assert_eq!(finish(&store, &successor), [""; 0]);
        assert_eq!(store.backlog("g", "t").unwrap().unfinished(), 0, "{moves}");
        let copy = scene.copy();
        let store = copy.open().unwrap();
        append(&store, "sms");
        let mail = append(&store, "mail");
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
    let sms = append(&store, "sms");
    let mail = append(&store, "mail");
    assert_eq!(finish(&store, &join_with(&store, "mail", "mail || sms")), [mail]);
    assert_eq!(finish(&store, &join(&store, "sms")), [sms]);
}

#[test]
fn wanted_jobs_pass_any_number_of_others_and_stay_finished() {
    for event in ["kill", "close", "move"] {
        let scene = scene();
        let store = scene.open().unwrap();
        drop(join(&store, "mail || sms"));
        let mut texts = Vec::new();
        let mut mails = Vec::new();
        for _ in 0..300 {
            texts.push(append(&store, "sms"));
            mails.push(append(&store, "mail"));
        }
        if event == "move" {
            move_all(&store);
        }
        let mailer = join(&store, "mail");
        assert_eq!(finish(&store, &mailer), mails, "{event}");
        assert_eq!(counts(&scene, &store), [300, 0], "{event}");
        if event == "close" {
            store.close().unwrap();
        }
        let copy = scene.copy();
        let store = copy.open().unwrap();
        let worker = join(&store, "mail || sms");
        let jobs = take(&store, &worker);
        assert!(jobs.iter().map(|job| job.id()).eq(texts), "{event}");
        assert!(!jobs.iter().any(|job| job.is_redelivery()), "{event}");
    }
}

#[test]
fn a_job_expires_while_it_waits_for_a_filter_unless_it_was_delivered() {
    for event in ["none", "kill", "close", "move"] {
        let scene = scene();
        let mut store = scene.open().unwrap();
        let expires = Some(Duration::from_secs(600));
        let text = Message { expires, ..Message::new("t", b"job").tag("sms") };
        let texter = join(&store, "sms");
        let delivered = store.append(&text).unwrap().offset_message_id();
        assert_eq!(take(&store, &texter).len(), 1);
        drop(texter);
        let mut mailer = join(&store, "mail");
        store.append(&text).unwrap();
        let mail = append(&store, "mail");
        assert_eq!(finish(&store, &mailer), [mail]);
        match event {
            "close" => store.close().unwrap(),
            "move" => move_all(&store),
            _ => {}
        }
        let copy = (event != "none").then(|| scene.copy());
        if let Some(copy) = &copy {
            store = copy.open().unwrap();
            mailer = join(&store, "mail");
        }
        for ready in [2, 1] {
            assert!(take(&store, &mailer).is_empty());
            assert_eq!(counts(copy.as_ref().unwrap_or(&scene), &store), [ready, 0], "{event}");
            pass_an_hour(&scene);
        }
        assert_eq!(finish(&store, &join(&store, "sms")), [delivered], "{event}");
    }
}

#[test]
fn an_operator_sees_and_drops_a_filter_without_a_consumer() {
    for moves in [false, true] {
        let scene = scene();
        let store = scene.open().unwrap();
        let old = join(&store, "mail || sms");
        let mailer = join(&store, "mail");
        let refusal = store.forget_filter("g", "t", "mail || sms").unwrap_err();
        assert_eq!(refusal.status(), Status::InvalidArgument);
        drop(old);
        append(&store, "sms");
        let mail = append(&store, "mail");
        if moves {
            move_all(&store);
        }
        let reader = reader(&scene);
        let mut filters = reader.filters().unwrap();
        filters.retain(|filter| filter.group == "g");
        assert!(filters.iter().map(|filter| filter.has_consumer).eq([true, false]));
        let backlogs = reader.filter_backlogs(&filters).unwrap();
        assert!(backlogs.iter().map(|it| [it.ready, it.exclusive]).eq([[1, 0], [2, 1]]));

        assert!(store.forget_filter("g", "t", "mail || sms").unwrap());
        assert!(!store.forget_filter("g", "t", "mail || sms").unwrap());
        assert_eq!(counts(&scene, &store), [1, 0]);
        append(&store, "sms");
        assert_eq!(finish(&store, &mailer), [mail]);
        assert_eq!(counts(&scene, &store), [0, 0]);
    }
}

#[test]
fn a_group_that_drops_its_last_filter_keeps_its_jobs() {
    let scene = scene();
    let store = scene.open().unwrap();
    drop(join(&store, "mail || sms"));
    let mail = append(&store, "mail");
    assert!(store.forget_filter("g", "t", "mail || sms").unwrap());
    assert_eq!(finish(&store, &join(&store, "mail")), [mail]);
}
