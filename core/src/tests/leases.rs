//! What becomes of a long job, of one that ends its worker, and of one that blocks an orderly
//! queue, if the program names no limit.

use std::assert_matches;
use std::time::Duration;

use super::crashes::{bodies, fill, killed_after, pass, ready, reasons, scene};
use super::scene::{OpenShared, Scene};
use super::warnings_of;
use crate::files::clock::Clock;
use crate::{
    ConsumeStatus, Consumer, ConsumerOptions, Delivery, JobSet, JobState, PushOptions, StartFrom,
    Status, Store,
};

const MINUTE_MS: u64 = 60_000;
const ORDERLY: &[(&str, &str)] = &[("order", "orderly")];

fn options(named: &[(&str, &str)]) -> ConsumerOptions {
    let mut options = ConsumerOptions::of_topic("t");
    options.start_from = StartFrom::First;
    options.competing = true;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    options
}

fn join(store: &Store, named: &[(&str, &str)]) -> Consumer {
    store.consumer("g", options(named)).unwrap()
}

fn next(consumer: &Consumer) -> Delivery {
    consumer.poll(1, Duration::ZERO).unwrap().pop().expect("a job is ready")
}

/// Runs a test with an exclusive store, and with a client of a shared one.
fn in_both_stores(test: impl Fn(&Scene, &Store)) {
    let exclusive = scene();
    test(&exclusive, &exclusive.open().unwrap());
    let shared = scene();
    let [_leader, client] = [(); 2].map(|()| shared.open_shared());
    test(&shared, &client);
}

/// Lets time pass, and does the work of the thread that watches long jobs. Returns its warnings.
fn watch(scene: &Scene, store: &Store, time_ms: u64) -> Vec<String> {
    let before = scene.clock.now();
    pass(scene, time_ms);
    warnings_of(|| store.group_states().check_long_jobs(&(before..scene.clock.now()))).1
}

#[test]
fn a_job_keeps_its_lease_until_its_consumer_polls_again() {
    in_both_stores(|scene, store| {
        let [worker, other] = [(); 2].map(|()| join(store, &[]));
        fill(store, "t", &["long", "forgotten"]);
        let long = next(&worker);
        pass(scene, 60 * MINUTE_MS);
        assert_eq!(store.job_state("g", &long.id()).unwrap(), JobState::Running);
        assert_eq!(bodies(&[next(&other)]), ["forgotten"]);
        assert!(worker.acknowledge(&long));

        pass(scene, 14 * MINUTE_MS);
        assert!(ready(&other).is_empty() && ready(&worker).is_empty());
        pass(scene, MINUTE_MS);
        assert_eq!(bodies(&ready(&worker)), ["forgotten"]);
    });
}

#[test]
fn each_job_times_out_if_the_program_has_chosen_that() {
    let assigned = ConsumerOptions { consume_timeout_ms: 900_000, ..options(&[]) };
    let named = options(&[("auto_extend", "false")]);
    for (options, extends) in [(assigned, false), (named, false), (options(&[]), true)] {
        in_both_stores(|scene, store| {
            let worker = store.consumer("g", options.clone()).unwrap();
            fill(store, "t", &["first", "second"]);
            let jobs = worker.poll(2, Duration::ZERO).unwrap();
            assert!(!extends || jobs[0].extend(Duration::from_mins(10)));
            pass(scene, 15 * MINUTE_MS);
            assert_eq!(bodies(&ready(&join(store, &[]))), ["first", "second"]);
        });
    }
}

#[test]
fn a_listener_keeps_its_leases_while_its_other_threads_poll() {
    let scene = scene();
    let store = scene.open().unwrap();
    let calls = store.listener_loop("g", options(&[]), PushOptions::default()).unwrap();
    fill(&store, "t", &["long"]);
    let id = calls.next(0).unwrap().unwrap()[0].id();
    assert!(ready(calls.consumer()).is_empty());
    assert!(watch(&scene, &store, 14 * MINUTE_MS).is_empty());
    let warnings = watch(&scene, &store, 2 * MINUTE_MS);
    assert_matches!(&warnings[..], [one] if one.contains(&id));
    assert!(watch(&scene, &store, 60 * MINUTE_MS).is_empty());
    assert!(store.next_timeout("g", scene.clock.now() - Duration::from_mins(70)).is_none());
    calls.finish(0, ConsumeStatus::Success).unwrap();
    assert_eq!(store.job_state("g", &id).unwrap(), JobState::Finished);
}

#[test]
fn a_long_job_outlasts_a_failover() {
    let scene = scene();
    let [leader, client] = [(); 2].map(|()| scene.open_shared());
    fill(&leader, "t", &["long"]);
    let worker = join(&client, &[]);
    let job = next(&worker);
    pass(&scene, 60 * MINUTE_MS);
    leader.close().unwrap();
    assert!(!worker.assigned().is_empty());
    pass(&scene, 60 * MINUTE_MS);
    assert!(ready(&join(&client, &[])).is_empty());
    assert!(worker.acknowledge(&job));
}

#[test]
fn a_stopped_process_loses_its_kept_lease() {
    let scene = scene();
    let [leader, client] = [(); 2].map(|()| scene.open_shared());
    fill(&leader, "t", &["long"]);
    let [stopped, other] = [&client, &leader].map(|store| join(store, &[]));
    let _job = next(&stopped);
    let wait = |minutes| (0..6 * minutes).for_each(|_| drop(watch(&scene, &leader, 10_000)));
    for _ in 0..2 {
        wait(14);
        assert!(ready(&other).is_empty());
        // This call is the sign of life.
        drop(stopped.assigned());
    }
    wait(15);
    assert_eq!(bodies(&ready(&other)), ["long"]);
}

#[test]
fn a_job_that_kills_its_worker_is_a_dead_letter_after_five_crashes() {
    let mut scene = killed_after(scene(), |store| fill(store, "t", &["poison", "good"]));
    for _ in 0..5 {
        scene = killed_after(scene, |store| {
            let worker = join(store, &[]);
            assert_eq!(bodies(&[next(&worker)]), ["poison"]);
            worker
        });
    }
    let store = scene.open().unwrap();
    assert_eq!(bodies(&ready(&join(&store, &[]))), ["good"]);
    assert_eq!(reasons(&store, "g").len(), 1);
}

#[test]
fn crashes_count_although_the_disk_is_mounted_again_after_each() {
    let mut scene = scene();
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    scene.disk.mount_again();
    scene = killed_after(scene, |store| fill(store, "t", &["poison", "good"]));
    for crashes in 1..=5 {
        scene = killed_after(scene, |store| {
            let worker = join(store, &[]);
            assert_eq!(bodies(&[next(&worker)]), ["poison"]);
            worker
        });
        (0..=crashes).for_each(|_| scene.disk.mount_again());
    }
    assert_eq!(bodies(&ready(&join(&scene.open().unwrap(), &[]))), ["good"]);
}

#[test]
fn a_job_that_hangs_stops_the_other_jobs_of_its_process_only_for_the_timeout() {
    for suspect_hangs in [false, true] {
        let mut scene = killed_after(scene(), |store| fill(store, "t", &["suspect"]));
        for _ in 0..2 {
            scene = killed_after(scene, |store| {
                let worker = join(store, &[]);
                drop(next(&worker));
                worker
            });
        }
        let store = scene.open().unwrap();
        fill(&store, "u", &["other"]);
        let mut workers =
            [store.consumer("h", ConsumerOptions::of_topic("u")).unwrap(), join(&store, &[])];
        workers.rotate_left(suspect_hangs.into());
        let [hanging, waiting] = workers;
        let job = next(&hanging);
        pass(&scene, 14 * MINUTE_MS);
        assert!(ready(&waiting).is_empty());
        pass(&scene, MINUTE_MS);
        assert_eq!(ready(&waiting).len(), 1);
        assert!(hanging.acknowledge(&job));
    }
}

#[test]
fn closing_has_a_limit_and_spares_the_jobs_of_the_same_poll() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, "t", &["error", "beside"]);
    store.close().unwrap();
    for start in 0..25 {
        let store = if start % 2 == 0 { scene.open().unwrap() } else { scene.open_shared() };
        let worker = join(&store, &[]);
        let jobs = worker.poll(32, Duration::ZERO).unwrap();
        assert_eq!(bodies(&jobs), ["error", "beside"][..if start < 10 { 2 } else { 1 }]);
        assert_eq!(jobs[0].reconsume_times(), 0);
        if start % 3 == 0 {
            worker.close();
        }
        store.close().unwrap();
    }
    let store = scene.open().unwrap();
    assert_eq!(bodies(&ready(&join(&store, &[]))), ["beside"]);
    assert_eq!(reasons(&store, "g"), ["the worker was closed 25 times while it ran the job"]);
}

#[test]
fn closing_counts_nothing_for_a_job_that_is_given_back_or_has_not_started() {
    in_both_stores(|_, store| {
        fill(store, "t", &["back", "ahead"]);
        for _ in 0..26 {
            let worker = join(store, &[]);
            let jobs = worker.poll(2, Duration::ZERO).unwrap();
            assert!(jobs[0].give_back() && jobs[1].set_started(false));
        }
    });
}

#[test]
fn an_orderly_group_never_passes_a_failed_message_and_names_it() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, "t", &["ordered", "paid"]);
    let worker = join(&store, ORDERLY);
    let mut warnings = Vec::new();
    for _ in 0..40 {
        let job = next(&worker);
        assert_eq!(job.message().body(), b"ordered");
        warnings.extend(warnings_of(|| worker.retry_later(&job).unwrap()).1);
        pass(&scene, 1000);
    }
    let id = next(&worker).id();
    assert!(warnings.len() == 6 && warnings.iter().all(|it| it.contains(&id)), "{warnings:?}");
}

#[test]
fn an_orderly_group_passes_a_message_that_crashes_only_at_a_limit_of_its_own() {
    let mut scene = killed_after(scene(), |store| fill(store, "t", &["poison", "next"]));
    for crashes in 0..9 {
        scene = killed_after(scene, |store| {
            let worker = join(store, ORDERLY);
            let (job, warnings) = warnings_of(|| next(&worker));
            assert_eq!(job.message().body(), b"poison");
            let is_named = warnings.iter().any(|it| it.contains(&job.id()));
            assert_eq!(is_named, crashes >= 2);
            worker
        });
    }
    let store = scene.open().unwrap();
    let limited = ConsumerOptions { max_crashes: 5, ..options(ORDERLY) };
    assert_eq!(bodies(&ready(&store.consumer("g", limited).unwrap())), ["next"]);
}

#[test]
fn an_operator_deletes_a_blocking_message_whether_or_not_it_runs() {
    for (runs, is_killed) in [(false, false), (true, false), (true, true)] {
        in_both_stores(|scene, store| {
            fill(store, "t", &["blocks", "next"]);
            let worker = join(store, &[("order", "orderly"), ("retry_delays", "1h")]);
            let failed = next(&worker);
            assert!(worker.retry_later(&failed).unwrap());
            let running = runs.then(|| {
                pass(scene, 60 * MINUTE_MS);
                next(&worker)
            });
            let listed = store.job_page("g", "t", JobSet::Retrying, None, 9).unwrap().jobs;
            let state = if runs { JobState::Running } else { JobState::Ready };
            assert_matches!(&listed[..], [one] if one.state == state);
            assert_eq!(store.delete_jobs("g", "t", JobSet::Retrying).unwrap(), 1);
            if is_killed {
                let killed = scene.copy();
                return assert_eq!(
                    bodies(&ready(&join(&killed.open().unwrap(), ORDERLY))),
                    ["next"]
                );
            }
            if let Some(job) = running {
                assert!(ready(&worker).is_empty(), "the attempt still runs");
                assert!(worker.retry_later(&job).unwrap());
            }
            assert_eq!(bodies(&[next(&worker)]), ["next"]);
            let outcome = store.result("g", &failed.id(), Duration::ZERO).unwrap_err();
            assert_eq!(outcome.status(), Status::JobCancelled);
            assert_eq!(bodies(&ready(&store.consumer("h", options(&[])).unwrap())).len(), 2);
        });
    }
}
