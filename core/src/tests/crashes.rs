//! Jobs that kill their worker or outlast their timeout, and the limits of time of a whole group.

use std::assert_matches;
use std::time::Duration;

use super::PATIENCE;
use super::fault_disk::{Call, Hits};
use super::retention::THIRD;
use super::scene::{OpenShared, Scene, eventually, wait_for_queues};
use crate::files::clock::Clock;
use crate::files::lock::mark_consumer;
use crate::{
    Consumer, ConsumerOptions, Delivery, Filter, FlushMode, Message, PROPERTY_ERROR, ReadRequest,
    RetentionRule, StartFrom, Store,
};

pub(super) fn scene() -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.flush_consumer_offset_interval_ms = 3_600_000;
    scene
}

pub(super) fn fill(store: &Store, topic: &str, bodies: &[&str]) {
    for body in bodies {
        store.append(&Message::new(topic, body.as_bytes()).tag(body)).unwrap();
    }
    wait_for_queues(store);
}

/// Joins the group that has the name of its topic.
fn join(store: &Store, topic: &str, named: &[(&str, &str)]) -> Consumer {
    let mut options = ConsumerOptions::of_topic(topic);
    options.start_from = StartFrom::First;
    options.competing = true;
    options.max_crashes = 3;
    options.consume_timeout_ms = 1000;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    store.consumer(topic, options).unwrap()
}

pub(super) fn ready(consumer: &Consumer) -> Vec<Delivery> {
    let polls = std::iter::repeat_with(|| consumer.poll(100, Duration::ZERO).unwrap());
    polls.take_while(|found| !found.is_empty()).flatten().collect()
}

pub(super) fn bodies(jobs: &[Delivery]) -> Vec<String> {
    jobs.iter().map(|job| job.message().text().unwrap().into_owned()).collect()
}

pub(super) fn pass(scene: &Scene, time_ms: u64) {
    scene.clock.advance_wall_and_steady(time_ms.cast_signed());
    scene.clock.advance_monotonic(time_ms);
}

pub(super) fn reasons(store: &Store, group: &str) -> Vec<String> {
    wait_for_queues(store);
    let letters = store.read(&ReadRequest::new(&format!("%DLQ%{group}"), 0, 0)).unwrap();
    letters.messages().iter().map(|it| it.property(PROPERTY_ERROR).unwrap().into()).collect()
}

/// Opens the store, calls `work` with it, and kills the process.
pub(super) fn killed_after<T>(scene: Scene, work: impl FnOnce(&Store) -> T) -> Scene {
    let store = scene.open().unwrap();
    let _unfinished = work(&store);
    scene.copy()
}

/// Takes the ready jobs, which must be these.
#[track_caller]
fn take(store: &Store, topic: &str, expected: &[&str]) -> (Consumer, Vec<Delivery>) {
    let consumer = join(store, topic, &[]);
    let jobs = ready(&consumer);
    assert_eq!(bodies(&jobs), expected);
    (consumer, jobs)
}

#[test]
fn a_job_of_another_group_in_the_same_process_is_not_blamed() {
    let mut scene = killed_after(scene(), |store| {
        fill(store, "bad", &["killer"]);
        fill(store, "good", &["slow"]);
    });
    for _ in 0..2 {
        let both =
            |store: &Store| (take(store, "bad", &["killer"]), take(store, "good", &["slow"]));
        scene = killed_after(scene, both);
    }
    let alone = |store: &Store| (take(store, "bad", &["killer"]), take(store, "good", &[]));
    let scene = killed_after(scene, alone);
    let store = scene.open().unwrap();
    let _alone = (take(&store, "bad", &[]), take(&store, "good", &["slow"]));
    let reason = "the worker died while it ran the job; max_crashes was reached after 3 crashes \
                  and timeouts";
    assert_eq!((reasons(&store, "bad"), reasons(&store, "good").len()), (vec![reason.into()], 0));
}

#[test]
fn a_busy_process_drains_for_a_suspect() {
    let mut scene = killed_after(scene(), |store| fill(store, "bad", &["suspect"]));
    for _ in 0..2 {
        scene = killed_after(scene, |store| take(store, "bad", &["suspect"]));
    }
    let store = scene.open().unwrap();
    fill(&store, "good", &["running"]);
    let (good, running) = take(&store, "good", &["running"]);
    let (bad, _) = take(&store, "bad", &[]);
    fill(&store, "good", &["next"]);
    assert!(good.acknowledge(&running[0]) && ready(&good).is_empty());
    let suspect = ready(&bad);
    assert!(ready(&good).is_empty() && bad.acknowledge(&suspect[0]));
    assert_eq!(bodies(&ready(&good)), ["next"]);
}

#[test]
fn a_normal_stop_is_no_crash_and_forgets_none() {
    let mut scene = killed_after(scene(), |store| fill(store, "t", &["job"]));
    for _ in 0..3 {
        for _ in 0..3 {
            let store = scene.open().unwrap();
            let _unfinished = take(&store, "t", &["job"]);
            store.close().unwrap();
        }
        scene = killed_after(scene, |store| assert!(take(store, "t", &["job"]).1[0].give_back()));
        scene = killed_after(scene, |store| take(store, "t", &["job"]));
        // Neither a producer nor a worker that dies before its first poll changes the count.
        scene.open().unwrap().close().unwrap();
        scene = killed_after(scene, |store| join(store, "t", &[]));
    }
    let store = scene.open().unwrap();
    take(&store, "t", &[]);
    assert_eq!(reasons(&store, "t").len(), 1);
}

#[test]
fn kills_after_a_stop_make_no_suspect_and_have_their_own_limit() {
    let mut scene = killed_after(scene(), |store| fill(store, "t", &["a", "b"]));
    for _ in 0..15 {
        scene = killed_after(scene, |store| {
            let (consumer, _) = take(store, "t", &["a", "b"]);
            consumer.note_stop();
            consumer
        });
    }
    let store = scene.open().unwrap();
    take(&store, "t", &[]);
    let reason = "the worker was stopped and killed 15 times while it ran the job";
    assert_eq!(reasons(&store, "t"), [reason; 2]);
}

#[test]
fn an_error_and_a_timeout_count_also_after_a_stop() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, "t", &["job"]);
    for _ in 0..2 {
        let (consumer, _) = take(&store, "t", &["job"]);
        consumer.note_stop();
        consumer.abandon();
    }
    let (consumer, _) = take(&store, "t", &["job"]);
    consumer.note_stop();
    pass(&scene, 1000);
    assert!(ready(&consumer).is_empty());
    assert_eq!(reasons(&store, "t").len(), 1);
}

#[test]
fn the_next_leader_learns_of_a_stop() {
    let scene = scene();
    let [leader, worker] = [(); 2].map(|()| scene.open_shared());
    fill(&leader, "t", &["job"]);
    let (consumer, jobs) = take(&worker, "t", &["job"]);
    consumer.note_stop();
    leader.close().unwrap();
    assert!(jobs[0].extend(Duration::from_secs(1)));
    let killed = scene.copy();
    let store = killed.open().unwrap();
    let _running = take(&store, "t", &["job"]);
    assert_eq!(store.job("t", &jobs[0].id()).unwrap().unwrap().crashes, 0);
}

#[test]
fn a_job_that_has_not_started_is_not_blamed() {
    let mut scene = killed_after(scene(), |store| fill(store, "t", &["waits", "starts"]));
    for _ in 0..2 {
        scene = killed_after(scene, |store| {
            let (consumer, jobs) = take(store, "t", &["waits", "starts"]);
            assert!(jobs.iter().all(|job| job.set_started(false)) && jobs[1].set_started(true));
            consumer
        });
    }
    let store = scene.open().unwrap();
    let consumer = join(&store, "t", &[("max_crashes", "2")]);
    assert_eq!(bodies(&ready(&consumer)), ["waits"]);
    assert_eq!(reasons(&store, "t").len(), 1);
}

#[test]
fn a_job_that_has_not_started_is_not_blamed_after_a_failover() {
    let scene = scene();
    let [leader, worker] = [(); 2].map(|()| scene.open_shared());
    fill(&leader, "t", &["waits"]);
    let (consumer, mut jobs) = take(&worker, "t", &["waits"]);
    assert!(jobs[0].set_started(false));
    leader.close().unwrap();
    assert!(jobs[0].extend(Duration::from_secs(1)));
    for _ in 0..2 {
        pass(&scene, 1000);
        jobs = ready(&consumer);
    }
    pass(&scene, 1000);
    assert_eq!(bodies(&ready(&consumer)), ["waits"]);
    assert!(!jobs[0].set_started(true), "this attempt is over");
}

#[test]
fn without_a_limit_no_crash_counts() {
    let mut scene = killed_after(scene(), |store| fill(store, "t", &["a", "b"]));
    for round in 0..6 {
        scene = killed_after(scene, |store| {
            let consumer = join(store, "t", &[("max_crashes", "0")]);
            let job = consumer.poll(1, PATIENCE).unwrap().remove(0);
            assert_eq!((job.is_redelivery(), job.reconsume_times()), (round > 0, 0));
            consumer
        });
    }
    let store = scene.open().unwrap();
    let flags = [true, false];
    assert!(take(&store, "t", &["a", "b"]).1.iter().map(Delivery::is_redelivery).eq(flags));
}

#[test]
fn after_a_power_failure_each_old_message_can_be_a_redelivery() {
    let mut scene = killed_after(scene(), |store| {
        fill(store, "t", &["old"]);
        let delayed = Message::new("t", b"delayed");
        store.append(&delayed.delay(Duration::from_secs(1))).unwrap();
        store.append(&delayed.delay_level(1)).unwrap();
        store.flush().unwrap();
        take(store, "t", &["old"])
    });
    scene.boot_id += 1;
    scene.open().unwrap().close().unwrap();
    let store = scene.open().unwrap();
    fill(&store, "t", &["new"]);
    pass(&scene, 5000);
    store.deliver_due();
    wait_for_queues(&store);
    let (_, jobs) = take(&store, "t", &["old", "new", "delayed", "delayed"]);
    assert!(jobs.iter().map(Delivery::is_redelivery).eq([true, false, true, true]));
}

#[test]
fn an_opening_that_fails_does_not_hide_a_power_failure_from_groups() {
    let mut scene = killed_after(scene(), |store| {
        fill(store, "t", &["old"]);
        store.flush().unwrap();
        take(store, "t", &["old"])
    });
    scene.boot_id += 1;
    scene.disk.fail(Call::Create, "consumerOffset", Hits::From(1), libc::EIO);
    assert_eq!(scene.open().unwrap_err().os_code(), Some(libc::EIO));
    scene.disk.clear_faults();
    let store = scene.open().unwrap();
    assert!(take(&store, "t", &["old"]).1[0].is_redelivery());
}

#[test]
fn a_message_that_another_filter_has_passed_is_no_redelivery() {
    let scene = scene();
    let store = scene.open().unwrap();
    let [one, other] = ["a", "b"].map(|tag| {
        let options = ConsumerOptions::default().subscribe("t", Filter::tags(tag).unwrap());
        store.consumer("g", options).unwrap()
    });
    fill(&store, "t", &["b", "a"]);
    let jobs = [ready(&one), ready(&other)].concat();
    assert!(jobs.iter().map(Delivery::is_redelivery).eq([false, false]));
}

#[test]
fn a_job_that_outlasts_its_timeout_becomes_a_dead_letter() {
    let scene = scene();
    let [leader, client] = [(); 2].map(|()| scene.open_shared());
    fill(&leader, "t", &["hangs", "beside"]);
    let consumer = join(&client, "t", &[]);
    for expected in [&["hangs", "beside"][..], &["hangs", "beside"], &["hangs"], &["beside"]] {
        assert_eq!(bodies(&ready(&consumer)), expected);
        pass(&scene, 1000);
    }
    let reasons = reasons(&leader, "t");
    assert_matches!(&reasons[..], [one] if one.starts_with("the job outlasted"));
}

#[test]
fn auto_extend_keeps_a_job_for_as_long_as_it_takes() {
    let scene = scene();
    let store = scene.open().unwrap();
    fill(&store, "t", &["long"]);
    let consumer = join(&store, "t", &[("auto_extend", "true")]);
    let jobs = ready(&consumer);
    pass(&scene, 3_600_000);
    take(&store, "t", &[]);
    assert!(consumer.acknowledge(&jobs[0]));
    store.close().unwrap();

    let [leader, client] = [(); 2].map(|()| scene.open_shared());
    fill(&leader, "t", &["long"]);
    let consumer = join(&client, "t", &[("auto_extend", "true")]);
    let jobs = ready(&consumer);
    for _ in 0..3 {
        let due = scene.clock.now() + Duration::from_secs(1);
        pass(&scene, 900);
        eventually("the timeout is extended", || leader.next_timeout("t", due).is_some());
        take(&leader, "t", &[]);
    }
    assert!(consumer.acknowledge(&jobs[0]));
}

#[test]
fn the_rate_of_a_group_survives_a_kill_and_a_clock_that_is_set_back() {
    let rate = [("group_rate", "2/m"), ("consume_timeout_ms", "0")];
    let work = |consumer: &Consumer| {
        ready(consumer).iter().filter(|job| consumer.acknowledge(job)).count()
    };
    let scene = killed_after(scene(), |store| {
        fill(store, "t", &["a"; 10]);
        assert_eq!(work(&join(store, "t", &rate)), 2);
    });
    pass(&scene, 60_000);
    let clock = scene.clock.clone();
    let scene = killed_after(scene, |store| {
        let consumer = join(store, "t", &rate);
        assert_eq!(work(&consumer), 0);
        clock.advance_monotonic(1);
        assert_eq!(work(&consumer), 2);
    });
    scene.clock.set_wall_by(-86_400_000);
    let store = scene.open().unwrap();
    let consumer = join(&store, "t", &rate);
    assert_eq!(work(&consumer), 0);
    pass(&scene, 60_001);
    assert_eq!(work(&consumer), 2);
}

/// Runs a job for so long that retention deletes its file, twice.
fn outlast_files(scene: &Scene, store: &Store) {
    let mut options = ConsumerOptions::of_topic("busy");
    options.start_from = StartFrom::First;
    // Otherwise it would wait for a suspect.
    options.max_crashes = 0;
    let busy = store.consumer("busy", options).unwrap();
    for _ in 0..2 {
        let end = store.max_offset();
        for _ in 0..15 {
            store.append(&Message::new("busy", &[0; THIRD])).unwrap();
            assert!(busy.acknowledge(&busy.poll(1, PATIENCE).unwrap()[0]));
        }
        busy.commit().unwrap();
        pass(scene, 5000);
        store.remove_expired().unwrap();
        assert!(store.min_offset() > end);
    }
}

#[test]
fn a_running_job_stays_with_its_worker_when_its_file_is_deleted() {
    type End = fn(&Consumer, &Delivery) -> bool;
    let ends: [(End, &[i32]); 4] = [
        (|consumer, job| job.extend(Duration::MAX) && consumer.acknowledge(job), &[]),
        (|_, job| job.retry_after(Duration::ZERO).unwrap(), &[1]),
        (|_, job| job.give_back(), &[0]),
        (|_, job| job.give_up().unwrap(), &[]),
    ];
    for (has_failover, (end, attempts)) in
        [false, true].into_iter().flat_map(|it| ends.map(|end| (it, end)))
    {
        let mut scene = scene();
        scene.options.retention_rule = RetentionRule::Jobs;
        let [leader, worker] = [(); 2].map(|()| scene.open_shared());
        fill(&leader, "t", &["long"]);
        let consumer = join(&worker, "t", &[("consume_timeout_ms", "1h")]);
        let job = ready(&consumer).remove(0);
        outlast_files(&scene, &leader);
        if has_failover {
            leader.close().unwrap();
        }
        let backlog = worker.backlog("t", "t").unwrap();
        assert_eq!((backlog.ready, backlog.running), (0, 1));
        take(&worker, "t", &[]);
        assert!(end(&consumer, &job));
        let again = ready(&consumer);
        assert!(again.iter().map(Delivery::reconsume_times).eq(attempts.iter().copied()));
        assert!(again.iter().all(|again| again.id() == job.id() && again.is_redelivery()));
        assert_eq!(worker.backlog("t", "t").unwrap().running, again.len() as u64);
    }
}

#[test]
fn a_job_that_is_given_back_again_and_again_does_not_keep_its_file() {
    let mut scene = scene();
    scene.options.retention_rule = RetentionRule::Jobs;
    let store = scene.open().unwrap();
    fill(&store, "t", &["not now"]);
    let consumer = join(&store, "t", &[]);
    let end = store.max_offset();
    let busy = join(&store, "busy", &[]);
    for _ in 0..15 {
        store.append(&Message::new("busy", &[0; THIRD])).unwrap();
        assert!(busy.acknowledge(&busy.poll(1, PATIENCE).unwrap()[0]));
    }
    busy.commit().unwrap();
    pass(&scene, 5000);
    assert!(ready(&consumer)[0].give_back());
    let job = ready(&consumer).remove(0);
    store.remove_expired().unwrap();
    assert!(store.min_offset() > end);
    assert!(consumer.acknowledge(&job) && ready(&consumer).is_empty());
}

#[test]
fn a_job_keeps_its_crashes_when_its_file_is_deleted() {
    let mut scene = scene();
    scene.options.retention_rule = RetentionRule::Jobs;
    let mut scene = killed_after(scene, |store| fill(store, "t", &["killer"]));
    for _ in 0..3 {
        let store = scene.open().unwrap();
        drop(join(&store, "t", &[]));
        outlast_files(&scene, &store);
        let consumer = join(&store, "t", &[("consume_timeout_ms", "1h")]);
        assert_eq!(bodies(&ready(&consumer)), ["killer"]);
        outlast_files(&scene, &store);
        scene = scene.copy();
    }
    let store = scene.open().unwrap();
    take(&store, "t", &[]);
    assert_eq!(reasons(&store, "t").len(), 1);
}

#[test]
fn after_a_failover_jobs_are_counted_when_their_consumers_had_time_to_join() {
    let scene = scene();
    let [leader, store] = [(); 2].map(|()| scene.open_shared());
    fill(&store, "t", &["a"]);
    let _late = mark_consumer(scene.path(), 7).unwrap();
    leader.close().unwrap();
    store.flush().unwrap();
    std::thread::scope(|scope| {
        let counting = scope.spawn(|| store.backlog("t", "t").unwrap().ready);
        std::thread::sleep(Duration::from_millis(50));
        assert!(!counting.is_finished());
        pass(&scene, 5000);
        assert_eq!(counting.join().unwrap(), 1);
    });
}

#[test]
fn the_log_says_why_a_consumer_waits_beside_a_suspect() {
    let mut scene = killed_after(scene(), |store| fill(store, "bad", &["killer"]));
    for _ in 0..2 {
        scene = killed_after(scene, |store| take(store, "bad", &["killer"]));
    }
    let store = scene.open().unwrap();
    let suspect = join(&store, "bad", &[("consume_timeout_ms", "0")]);
    assert_eq!(bodies(&ready(&suspect)), ["killer"]);
    fill(&store, "good", &["waits"]);
    let other = join(&store, "good", &[]);
    let counts = [0, 4999, 1, 60_000].map(|time_ms| {
        pass(&scene, time_ms);
        let (found, warnings) = super::warnings_of(|| ready(&other));
        assert!(found.is_empty() && warnings.iter().all(|it| it.contains("suspected of crashes")));
        warnings.len()
    });
    assert_eq!(counts, [0, 0, 1, 0]);
}
