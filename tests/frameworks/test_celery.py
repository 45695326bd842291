"""Celery's tasks run in real workers, which are stopped and killed."""

import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from celery import chain, chord, group
from celery.exceptions import TimeoutError as ResultTimeoutError
from kombu import Connection, Exchange, Queue

from cairnlog import _tasks
from cairnlog.celery._routing import Subscription, broadcast, has_subscriptions
from real_workers import MAX_SECONDS, Processes, notes, until
from shop.celery_app import make_app

SMALL_FILES = "?segment_size_bytes=64K&max_message_size_bytes=16K"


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
