"""Celery's tasks run in real workers, which are stopped and killed."""

import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import quote

import pytest
from celery.canvas import Signature
from celery.exceptions import ChordError, TimeLimitExceeded, WorkerLostError
from celery.exceptions import TimeoutError as ResultTimeoutError
from kombu import Connection, Exchange, Queue

from cairnlog import _tasks
from cairnlog.celery import _chords
from cairnlog.celery._chords import Chord
from cairnlog.celery._routing import Subscription, broadcast, has_subscriptions
from celery import chain, chord, group
from harness.unchecked_records import append_unreadable
from real_workers import MAX_SECONDS, Processes, notes, until
from shop.celery_app import make_app

# Retention runs only when a test calls it, so that the test knows which messages move.
SMALL_FILES = "&segment_size_bytes=64K&max_message_size_bytes=16K&retention_enable=false"


@pytest.fixture
def processes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("C_FORCE_ROOT", "1")
    processes = Processes()
    yield processes
    processes.close()


@pytest.fixture
def app(processes, request):
    with make_app(getattr(request, "param", "")) as app:
        yield app
    for store in _tasks._stores.values():
        store.close()


@pytest.fixture
def worker(processes):
    def start(*flags, name="a"):
        command = "-m", "celery", "-A", "shop.celery_app", "worker", "-n", f"{name}@test"
        return processes.start(*command, *flags)

    return start


def value(result, **options):
    return result.get(MAX_SECONDS, **options)


def store_of(app):
    return app.backend._results.store


def wait_for_answers(app, count):
    until(lambda: len(app.control.ping(timeout=1, limit=count)) == count)


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo", "gevent"])
def test_a_pool_runs_workflows_and_gets_a_revoke_before_its_task(app, worker, pool):
    worker(f"--pool={pool}", "-c4")
    add, total = app.tasks["add"], app.tasks["total"]
    assert value(chain(add.s(1, 1), add.s(2), add.s(3))()) == 7
    assert value(group(add.s(number, 1) for number in range(4))()) == [1, 2, 3, 4]
    assert value(chord((add.s(number, 0) for number in range(6)), total.s())()) == 15
    assert value(app.tasks["shaky"].delay()) == 2
    with pytest.raises(TypeError):
        value(add.delay(1, "x"))
    begun = time.time()
    assert value(add.apply_async([1, 1], countdown=0.5)) == 2 and time.time() >= begun + 0.5

    wait_for_answers(app, 1)
    for number in range(10):
        app.control.revoke(f"revoked-{number}")
        result = app.tasks["write"].apply_async(["too late"], task_id=f"revoked-{number}")
        value(result, propagate=False)
    assert value(add.delay(1, 1)) == 2
    assert notes() == ["total"]


@pytest.mark.parametrize("pool", ["prefork", "gevent"])
def test_a_worker_knows_the_revokes_from_before_its_start(app, worker, pool):
    write = app.tasks["write"]
    old = worker("--pool=solo")
    wait_for_answers(app, 1)
    app.control.revoke(["first", "second"])
    app.control.revoke_by_stamped_headers({"order": "7"})
    old.terminate()
    assert old.wait(MAX_SECONDS) == 0
    revoked = [write.apply_async(["by id"], task_id=id) for id in ("first", "second")]
    revoked.append(write.s("by stamp").stamp(order="7").delay())
    revoked.append(write.delay("without a worker"))
    revoked[-1].revoke()
    kept = write.delay("kept")
    worker(f"--pool={pool}", "-c1", name="b")
    value(kept)
    until(lambda: all(result.ready() for result in revoked))
    assert [result.state for result in revoked] == ["REVOKED"] * 4
    assert notes() == ["kept"]


def test_a_body_that_cannot_be_decompressed_fails_only_its_job(app, worker):
    first = app.tasks["add"].delay(1, 1)
    append_unreadable(store_of(app), "celery-celery")
    last = app.tasks["add"].delay(2, 2)
    worker("--pool=solo")
    assert (value(first), value(last)) == (2, 4)
    until(lambda: store_of(app).backlog("celery-celery", "celery-celery").dead == 1)


def test_a_revoke_outlasts_the_eta_of_its_task(app):
    app.tasks["write"].apply_async(["late"], countdown=7 * 86_400).revoke()
    (task,), records = (
        store_of(app).delays(it).first for it in ("celery-celery", "celery_revokes")
    )
    assert min(it.deliver_at_ms for it in records) > task.deliver_at_ms + 3_600_000


def test_a_revoke_outlasts_the_backlog_of_its_task(app, worker, monkeypatch):
    monkeypatch.setattr("celery.worker.state.REVOKE_EXPIRES", 1)
    monkeypatch.setenv("CELERY_WORKER_REVOKE_EXPIRES", "1")
    write = app.tasks["write"]
    revoked = [write.delay("by id"), write.s("by stamp").stamp(order="7").delay()]
    app.control.revoke([*map(str, range(1000)), revoked[0].id])
    app.control.revoke_by_stamped_headers({"order": ["7", "8"]})
    expiry = time.time() + 2
    until(lambda: time.time() > expiry)
    later = [
        write.apply_async(["same id"], task_id="0"),
        write.s("same stamp").stamp(order="8").delay(),
    ]
    until(lambda: time.time() > expiry + 2)
    worker("--pool=solo")
    until(lambda: all(result.ready() for result in revoked + later))
    assert [result.state for result in revoked] == ["REVOKED"] * 2
    assert sorted(notes()) == ["same id", "same stamp"]


def test_a_revoke_that_has_ended_is_no_job_that_waits_for_a_group(app, monkeypatch):
    monkeypatch.setattr("celery.worker.state.REVOKE_EXPIRES", 0.01)
    app.control.revoke("old")
    store = store_of(app)
    until(lambda: store.queues_of("celery_revokes") and store.queue_range("celery_revokes", 0))
    (ended,) = store.read("celery_revokes", 0, 0)
    assert "CAIRN_RESULT" in ended.properties


@pytest.mark.parametrize("victim", ["all", "parent", "child"])
def test_the_task_of_a_killed_worker_is_redelivered(app, worker, victim):
    first = worker("-c1")
    until(Path("store/socket").exists)  # so it is the leader of the store
    result = app.tasks["wait_for_file"].delay("go")
    child, redelivered = notes(1)[0].split()
    assert redelivered == "False"
    worker("-c1", name="b")
    wait_for_answers(app, 2)
    os.kill({"all": -first.pid, "parent": first.pid, "child": int(child)}[victim], signal.SIGKILL)
    assert notes(2)[1].endswith("True")
    Path("go").touch()
    value(result)


def test_a_warm_shutdown_finishes_running_tasks_and_gives_back_the_others(app, worker):
    running = app.tasks["wait_for_file"].delay("go")
    others = [app.tasks["write"].delay(number) for number in range(3)]
    first = worker("-c1", "--prefetch-multiplier=4")
    notes(1)
    first.terminate()
    Path("go").touch()
    assert first.wait(MAX_SECONDS) == 0
    assert running.state == "SUCCESS"
    worker("-c1", "--max-tasks-per-child=1")
    for result in others:
        value(result)
    assert sorted(notes()[1:]) == ["0", "1", "2"]


@pytest.mark.parametrize(("highest", "order"), [(9, "9530"), (0, "0359")])
def test_priorities(app, worker, highest, order):
    app.conf.broker_transport_options = {"highest_priority": highest}
    for priority in (0, 5, 9, 3):
        app.tasks["write"].apply_async([priority], priority=priority)
    worker("--pool=solo")
    assert "".join(notes(4)) == order


def test_a_distant_eta_waits_in_the_store_and_a_purge_takes_it(app, worker):
    for countdown in (None, None, 3600):
        app.tasks["write"].apply_async(["old"], countdown=countdown)
    assert store_of(app).delays("celery-celery").count == 1
    assert app.control.purge() == 3
    store_of(app).append("celery-celery", "no JSON")
    worker("-c1")
    value(app.tasks["write"].delay("new"))
    assert notes() == ["new"]
    jobs = store_of(app).backlog("celery-celery", "celery-celery")
    assert (jobs.scheduled, jobs.dead) == (0, 1)


def test_a_purge_leaves_running_tasks_and_dead_letters(app, worker):
    app.tasks["reject"].delay()
    app.tasks["wait_for_file"].delay("go")
    first = worker("-c1")
    notes(2)
    app.tasks["write"].delay("waiting")
    assert app.control.purge() == 1
    os.killpg(first.pid, signal.SIGKILL)
    worker("-c1", name="b")
    assert notes(3)[2].endswith("True")
    assert store_of(app).backlog("celery-celery", "celery-celery").dead == 1


def test_commands_reach_each_worker_and_a_binding_reaches_each_producer(app, worker):
    worker("-c1")
    worker("-c1", name="b")
    wait_for_answers(app, 2)
    running = app.tasks["wait_for_file"].delay("never")
    notes(1)
    inspect = app.control.inspect(limit=2, timeout=MAX_SECONDS)
    until(lambda: sum(map(len, inspect.active().values())) == 1)
    running.revoke(terminate=True)
    value(running, propagate=False)
    assert running.state == "REVOKED"

    with app.connection_for_write() as connection:
        mail = Exchange("mail", type="topic")
        mail(connection.default_channel).declare()
        route = {"exchange": mail, "routing_key": "mail.new", "connection": connection}
        assert value(app.send_task("add", [1, 2], **route)) == 3
    assert store_of(app).next_queue_offset("celery-mail%2Eurgent", 0) == 1


def test_a_direct_queue_with_auto_delete_gets_its_tasks(app, worker):
    result = app.tasks["add"].apply_async([1, 2], queue=Queue("short", auto_delete=True))
    worker("-c1")
    assert value(result) == 3


def test_beat_sends_tasks(app, worker):
    worker("-c1", "--beat")
    assert notes(2)[:2] == ["tick", "tick"]


def test_events_are_stored_only_while_a_monitor_listens(app, worker):
    worker("-c1", "--task-events", "--heartbeat-interval=1")
    value(app.tasks["add"].delay(1, 1))
    assert "celery_exchange-celeryev" not in store_of(app).topics()

    seen = set()
    with app.connection_for_read() as connection:
        receiver = app.events.Receiver(
            connection, handlers={"*": lambda one: seen.add(one["type"])}
        )
        for _ in receiver.itercapture(timeout=MAX_SECONDS, wakeup=False):
            app.tasks["add"].delay(1, 1)
            if seen >= {"task-succeeded", "worker-heartbeat"}:
                break
    until(lambda: not has_subscriptions(store_of(app), "celeryev"))


def test_a_redelivered_part_of_a_chord_counts_once(app, worker):
    backend, total = app.backend, app.tasks["total"].s()
    backend.apply_chord(("group", [app.AsyncResult(part) for part in "ab"]), total)
    backend.set_chord_size("group", 2)
    body = total.freeze()
    for part, sent in zip("aabba", (0, 0, 1, 1, 1), strict=True):
        backend.store_result(part, 1, "SUCCESS")
        request = SimpleNamespace(id=part, group="group", chord=total)
        backend.on_chord_part_return(request, "SUCCESS", 1)
        assert store_of(app).next_queue_offset("celery-celery", 0) == sent
    worker("-c1")
    assert value(body) == 2


def test_the_body_of_a_chord_gets_the_shape_of_its_header_also_without_results(app, worker):
    worker("-c2")
    same = app.tasks["same"]

    def part(number):
        return same.s(number).set(ignore_result=True)

    assert value(chord(map(part, range(5)), same.s())()) == [0, 1, 2, 3, 4]
    nested = [part(0), chord([part(1), part(2)], same.s()), same.s(3) | group(same.s(), same.s())]
    assert value(chord(nested, same.s())()) == [0, [1, 2], [3, 3]]
    assert value(chord([app.tasks["extend"].s(0), part(2)], same.s())()) == [0, 1, 2]
    with pytest.raises(ChordError, match="raised TypeError"):
        value(chord([part(0), app.tasks["add"].s(1, "x")], same.s())(), follow_parents=False)


def test_results_are_no_jobs(app):
    app.backend.store_result("id", 1, "SUCCESS")
    app.send_task("write")
    store_of(app).wait_dispatched(store_of(app).max_offset)
    counts = store_of(app)._backlogs_to_prometheus("store")
    assert "celery-celery" in counts and "celery_results" not in counts


def begin_chord(app, name, size):
    """Returns a function that lets a part return, and says how many bodies were sent so far."""
    body = app.tasks["same"].s()
    body.freeze()
    app.backend.apply_chord((name, []), body)
    app.backend.set_chord_size(name, size)

    def returns(index, result=None):
        request = SimpleNamespace(id=f"part-{index}", group=name, group_index=index, chord=body)
        app.backend.on_chord_part_return(request, "SUCCESS", index if result is None else result)
        return store_of(app).next_queue_offset("celery-celery", 0)

    return returns


@pytest.mark.parametrize("app", [SMALL_FILES + "&keep_unconsumed_hours=0"], indirect=True)
def test_a_chord_outlasts_the_results_and_their_log_files(app):
    store, returns = store_of(app), begin_chord(app, "group", 3)
    assert (returns(2), returns(0)) == (0, 0)
    written = store.max_offset
    for number in range(30):
        app.backend.store_result(f"other-{number}", "x" * 10_000, "SUCCESS")
    until(lambda: store.remove_expired() is not None and store.min_offset > written)
    assert app.AsyncResult("other-0").state == "PENDING"
    assert (returns(2, "again"), returns(1), returns(1)) == (0, 1, 1)
    assert store.delays("celery_chords").count == 0
    with app.connection_for_read() as connection:
        assert connection.default_channel.basic_get("celery").payload[0] == [[0, 1, 2]]


@pytest.mark.parametrize(("seconds", "hours"), [(5400, 2), (None, 876_000)])
def test_results_and_events_have_a_ttl_and_the_store_gets_no_limit(app, seconds, hours):
    app.conf.result_expires = seconds
    app.backend.store_result("task", 42, "SUCCESS")
    store = store_of(app)
    subscription = Subscription(store, "events")
    broadcast(store, "events", "", "heartbeat")
    subscription.close()
    kept_ms = [int(it.property("CAIRN_EXPIRES_MS")) - it.store_timestamp_ms for it in store.scan()]
    assert [round(ms / 3_600_000) for ms in kept_ms] == [hours, 24]
    assert "keep_unconsumed" not in (store.path / "config/settings.json").read_text()


def test_parts_that_return_at_once_and_twice_send_one_body(app):
    returns = begin_chord(app, "group", 31)
    with ThreadPoolExecutor(8) as threads:
        assert not any(threads.map(returns, sorted([*range(30)] * 2)))
    assert returns(30) == 1


def test_an_added_part_follows_the_one_that_has_added_it(app):
    returns = begin_chord(app, "group", 2)
    app.backend.add_to_chord("group", app.AsyncResult("added"))
    request = SimpleNamespace(id="added", group="group", group_index=0, chord=None)
    app.backend.on_chord_part_return(request, "SUCCESS", "added")
    assert (returns(1), returns(0)) == (0, 1)
    with app.connection_for_read() as connection:
        assert connection.default_channel.basic_get("celery").payload[0] == [[0, "added", 1]]


def test_the_last_part_sends_the_body_after_a_crash(app, monkeypatch):
    returns = begin_chord(app, "group", 2)
    returns(0)
    with monkeypatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(Signature, "delay", lambda *_: sys.exit())
        returns(1)
    assert (returns(0), returns(1), returns(1)) == (0, 1, 1)


def test_a_part_of_a_large_chord_reads_no_more_than_one_of_a_small_one(app, monkeypatch):
    read, records = [], Chord._records
    monkeypatch.setattr(Chord, "_records", lambda *it: read.extend(records(*it)) or records(*it))
    returns, counts = begin_chord(app, "group", 1000), []
    for index in range(50):
        read.clear()
        returns(index)
        counts.append(len(read))
    assert counts[49] == counts[1] > 0


def test_only_an_abandoned_chord_is_deleted(app, monkeypatch):
    begin_chord(app, "abandoned", 2)(0)
    slow = begin_chord(app, "slow", 2)
    time.sleep(0.01)
    limit = time.time()
    time.sleep(0.01)
    slow(0)
    monkeypatch.setattr(_chords, "time", SimpleNamespace(time=lambda: limit + 30 * 86_400))
    assert (begin_chord(app, "short", 1)(0), slow(1)) == (1, 2)
    assert store_of(app).delays("celery_chords").count == 0


@pytest.mark.parametrize("flags", [["-c1"], ["-c1", "--pool=threads"]])
def test_a_crash_counts_only_for_the_task_that_has_begun(app, worker, flags):
    blocker = app.tasks["wait_for_file"].delay("go")
    app.tasks["kill_worker"].delay()
    waiting = [app.tasks["write"].apply_async([it], countdown=it) for it in (0, 50)]
    topic, store = "celery-celery", store_of(app)
    inspect = app.control.inspect(limit=1, timeout=MAX_SECONDS)
    for kills in (1, 2):
        victim = worker(*flags, "--prefetch-multiplier=4")
        notes(kills)
        until(lambda: store.backlog(topic, topic).running == 4)
        # The last task counts as begun until the worker has received it.
        until(lambda: waiting[1].id in str([inspect.scheduled(), inspect.reserved()]))
        os.killpg(victim.pid, signal.SIGKILL)
        victim.wait()
    # Only the first one is a suspect, and runs alone.
    with store.consumer(topic, topic) as consumer:
        (suspect,) = consumer.poll(1, MAX_SECONDS)
        assert suspect.message.keys == [blocker.id] and not consumer.poll(1, 0)
        suspect.acknowledge()
        others = [consumer.poll(1, MAX_SECONDS)[0] for _ in range(3)]
        assert [it.message.keys[0] for it in others[1:]] == [it.id for it in waiting]


def test_a_task_that_kills_its_worker_becomes_a_dead_letter(app, worker):
    app.tasks["kill_worker"].delay()
    innocent = app.tasks["add"].delay(1, 2)
    for _ in range(5):
        assert worker("-c1", "--prefetch-multiplier=4").wait(MAX_SECONDS) == -signal.SIGKILL
    worker("-c1")
    assert value(innocent) == 3
    until(lambda: store_of(app).backlog("celery-celery", "celery-celery").dead == 1)
    assert notes() == ["kill"] * 5


KILLED_AT_SHUTDOWN = """
import os, cairnlog.celery, celery.__main__, celery.signals
celery.signals.worker_shutting_down.connect(lambda **_: os.kill(os.getpid(), 9), weak=False)
celery.__main__.main()
"""


def test_a_kill_in_a_warm_shutdown_is_no_crash(app, processes):
    app.tasks["wait_for_file"].delay("go")
    worker = processes.start("-c", KILLED_AT_SHUTDOWN, "-A", "shop.celery_app", "worker", "-c1")
    notes(1)
    worker.terminate()
    assert worker.wait(MAX_SECONDS) == -signal.SIGKILL
    with store_of(app).consumer("celery-celery", "celery-celery") as consumer:
        assert store_of(app).job("celery-celery", next(consumer).id).crashes == 0


def jobs_of(app, state):
    return store_of(app).job_page("celery-celery", "celery-celery", state).jobs


@pytest.mark.parametrize(("how", "max_crashes"), [("signal", None), ("exit", 2)])
def test_a_task_that_kills_its_child_fails_as_a_dead_letter(
    app, worker, monkeypatch, how, max_crashes
):
    monkeypatch.setenv("SHOP_SIGNALS", "1")
    monkeypatch.setenv("SHOP_LOST_WAIT", "0.1")
    if max_crashes:
        monkeypatch.setenv("SHOP_MAX_CRASHES", str(max_crashes))
    deadly = app.tasks["kill_child"].delay(how)
    worker("-c1")
    expected = ["kill"] * (max_crashes or 5) + ["failure WorkerLostError"]
    assert notes(len(expected)) == expected
    with pytest.raises(WorkerLostError, match="max_crashes"):
        value(deadly)
    (letter,) = until(lambda: jobs_of(app, "dead"))
    assert letter.error == str(deadly.result)
    assert value(app.tasks["add"].delay(1, 2)) == 3
    assert notes() == expected


def test_requeues_and_time_limits_are_no_deaths_of_a_child(app, worker, monkeypatch):
    monkeypatch.setenv("SHOP_MAX_CRASHES", "2")
    worker("-c1")
    requeued = app.tasks["requeue"].delay(6)
    until(lambda: requeued.backend.get_task_meta(requeued.id, cache=False)["status"] == "SUCCESS")
    with pytest.raises(TimeLimitExceeded):
        value(app.tasks["wait_for_file"].apply_async(["never"], time_limit=1))
    until(lambda: not jobs_of(app, "running"))
    assert "%RETRY%celery-celery" not in {one.topic for one in store_of(app).scan()}
    assert not jobs_of(app, "dead")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGQUIT])
def test_the_death_of_a_child_in_a_shutdown_does_not_count(app, worker, monkeypatch, number):
    monkeypatch.setenv("SHOP_LOST_WAIT", "0.1")
    app.tasks["wait_for_file"].delay("never")
    stopped = worker("-c1")
    child = int(notes(1)[0].split()[0])
    # A cold shutdown cancels only the tasks whose start the parent has seen. It waits for others.
    inspect = app.control.inspect(limit=1, timeout=MAX_SECONDS)
    until(lambda: inspect.active()["a@test"])
    stopped.send_signal(number)
    if number == signal.SIGTERM:
        os.kill(child, signal.SIGTERM)
    stopped.wait(MAX_SECONDS)
    (job,) = until(lambda: jobs_of(app, "ready"))
    assert (job.attempts, job.crashes) == (0, 0)


@pytest.mark.parametrize("wrong", [1, -1, 10_001, "5", 2.5])
def test_a_wrong_max_crashes_is_named(app, wrong):
    connection = app.connection_for_write(transport_options={"max_crashes": wrong})
    with connection, pytest.raises(ValueError, match="max_crashes must be 0, or 2 to 10000"):
        connection.channel()


@pytest.mark.parametrize("how", ["limit", "full"])
def test_a_worker_loses_nothing_on_a_full_disk(processes, how):
    Path("disk").mkdir()
    # A tenth must be more than what the program leaves, plus the store's reserve of 16 MiB.
    mount = 'mount -t tmpfs -o size=400M none disk && exec "$@"'
    program = sys.executable, str(Path(__file__).with_name("celery_on_a_full_disk.py")), how
    command = "unshare", "-rm", "sh", "-c", mount, "-"
    if not shutil.which("unshare") or subprocess.run([*command, "true"]).returncode:
        pytest.skip("no file system can be mounted here")
    subprocess.run([*command, *program], check=True)


@pytest.mark.parametrize(
    ("strategy", "order"), [("round_robin", "baba"), ("priority", "bbaa"), ("sorted", "aabb")]
)
def test_the_order_of_queues(app, strategy, order):
    app.conf.broker_transport_options = {"queue_order_strategy": strategy}
    for queue in "aabb":
        app.send_task("write", queue=queue)
    seen = []
    with app.connection_for_read() as connection:
        queues = [Queue(name, routing_key=name) for name in "ba"]
        with connection.Consumer(queues, on_message=seen.append, no_ack=True):
            while len(seen) < 4:
                connection.drain_events(timeout=MAX_SECONDS)
    assert "".join(message.delivery_info["routing_key"] for message in seen) == order


@pytest.mark.parametrize(
    ("settings", "route", "name"),
    [
        ({"broker_transport_options": {"visibility_timeout": 1}}, {}, "visibility_timeout"),
        ({"result_backend_transport_options": {"retry_policy": {}}}, {}, "retry_policy"),
        ({"broker_use_ssl": True}, {}, "broker_use_ssl"),
        ({}, {"queue": Queue("short", max_length=1)}, "x-max-length in the queue short"),
        ({}, {"queue": Queue("brief", auto_delete=True, max_length=1)}, "x-max-length"),
        ({}, {"priority": 10}, "priorities"),
    ],
)
def test_an_option_that_is_not_followed_causes_a_warning(app, settings, route, name):
    app.conf.update(settings)
    with pytest.warns(UserWarning, match=f"cairnlog does not follow {name}"):
        app.send_task("write", **route)


@pytest.mark.parametrize("name", ["a b", "100%", "50%off", "a#b", "a;b", "a?b", "a%20b", "%be"])
def test_a_url_opens_its_path_or_is_refused(processes, name):
    folder = Path(name).resolve()
    folder.mkdir()
    url = f"cairnlog://{folder}/store"
    if name not in ("a b", "100%", "50%off"):
        with pytest.raises(ValueError, match="in the path of"):
            Connection(url).connect()
        url = f"cairnlog://{quote(str(folder))}/store"
    Connection(url).connect().store.close()
    assert os.listdir() == [name] and os.listdir(folder) == ["store"]


def test_an_old_celery_is_refused_by_name():
    program = "import celery; celery.VERSION = (5, 3, 6); import cairnlog.celery"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert "needs Celery 5.4 or later" in done.stderr


def test_callers_that_count_at_once_get_different_numbers(app):
    results, counts = app.backend._results, []
    threads = [
        threading.Thread(target=lambda name=name: counts.append(results.count("counter", name)))
        for name in map(str, range(20))
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(counts) == list(range(1, 21))


def test_a_waiting_client_gets_each_state_once(app):
    def work():
        for step in range(5):
            app.backend.store_result("id", step, "PROGRESS")
        app.backend.store_result("id", 5, "SUCCESS")

    seen = []
    assert value(app.AsyncResult("id"), on_message=seen.append, on_interval=work) == 5
    assert [meta["result"] for meta in seen] == [0, 1, 2, 3, 4, 5]


@pytest.mark.parametrize("url", ["cairnlog://", "cairnlog:///", "cairnlog://var/lib/tasks"])
def test_a_url_without_a_clear_path_is_refused(processes, url):
    with pytest.raises(ValueError, match="ABSOLUTE/PATH"):
        Connection(url).connect()


def test_results_expire_and_can_be_forgotten(app):
    app.backend.store_result("id", 1, "SUCCESS")
    app.AsyncResult("id").forget()
    with pytest.raises(ResultTimeoutError):
        app.AsyncResult("id").get(0.01)
    app.backend.store_result("id", 1, "STARTED")
    app.backend.expires = 0.01
    until(lambda: app.AsyncResult("id").state == "PENDING")


@pytest.mark.parametrize("app", [SMALL_FILES], indirect=True)
def test_old_messages_that_retention_moves_change_no_result_and_repeat_no_command(app):
    store, results = store_of(app), app.backend._results
    subscription = Subscription(store, "commands")
    broadcast(store, "commands", "", "shutdown")
    assert until(subscription.take) == ("", b"shutdown")
    for number in range(3):
        results.set("key", f"old {number}")
    with store.consumer("filler", "filler") as filler:
        for _ in range(40):
            store.append("filler", b"x" * 10_000)
        results.set("key", "new")
        changes = _tasks.Changes(results)
        for _ in range(40):
            next(filler).acknowledge()
    until(lambda: store.remove_expired() and store.min_offset > 0)
    store.wait_dispatched(store.max_offset)

    assert store.query_key(results.topic, "key", max_messages=1)[0].text() == "old 2"
    assert results.get("key") == b"new"
    assert {value for _, value in changes.take(0)} <= {b"new"}
    assert store.next_queue_offset("celery_exchange-commands", 0) == 2
    assert subscription.take() is None
    subscription.close()


def test_the_package_imports_no_framework():
    program = "import cairnlog, sys; assert not {'celery', 'django', 'kombu'} & set(sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)
