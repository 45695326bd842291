"""Functions as jobs. `test_task_worker.py` has the command that runs them."""

import asyncio
import contextlib
import json
import sqlite3
import sys
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Annotated, Literal

import aiosqlite
import pydantic
import pytest

import cairnlog
from cairnlog.aio import AsyncOutbox, AsyncStore
from cairnlog.tasks import GiveUp, Snooze, current_job
from conftest import LONG, logged, wait_until


@dataclass
class Event:
    id: int
    at: datetime


@dataclass
class Reminder(Event):
    pass


class Invoice(pydantic.BaseModel):
    total: Decimal = pydantic.Field(alias="sum")


EVENT = Event(7, datetime(2027, 1, 2, 3, 4, tzinfo=UTC))


@pytest.fixture
def store(open_store):
    return open_store(preset="jobs")


@pytest.fixture
def tasks(store, caplog):
    yield cairnlog.Tasks(store)
    # The traceback of a failure keeps the log file mapped.
    for record in caplog.get_records("call"):
        record.exc_info = None


def echo_of(tasks, annotation):
    def echo(value):
        return value

    echo.__annotations__ = {"value": annotation, "return": annotation} if annotation else {}
    return tasks.task(echo)


@pytest.mark.parametrize(
    ("annotation", "value", "stored"),
    [
        (None, {"a": [1, None, "\u20ac"]}, {"a": [1, None, "\u20ac"]}),
        (list[int] | None, None, None),
        (dict[str, float], {"a": 1.5}, {"a": 1.5}),
        (Literal["red"], "red", "red"),
        (Event, EVENT, {"id": 7, "at": "2027-01-02T03:04:00Z"}),
        (Invoice, Invoice(sum=Decimal("0.10")), {"sum": "0.10"}),
        (tuple[date, int], (date(2027, 1, 2), 1), ["2027-01-02", 1]),
        (dict[int, str], {1: "a"}, {"1": "a"}),
        (str | date, date(2027, 1, 2), "2027-01-02"),
        (Event | Reminder, Reminder(7, EVENT.at), {"id": 7, "at": "2027-01-02T03:04:00Z"}),
    ],
)
def test_a_value_is_json_in_the_store_and_arrives_unchanged(tasks, annotation, value, stored):
    handle = echo_of(tasks, annotation).enqueue(value)
    assert tasks.store.job("tasks", handle.id).message.json() == {"value": stored}
    assert tasks.drain().errors == []
    assert json.loads(tasks.store.result("tasks", handle.id)) == stored
    assert handle.result() == value


@pytest.mark.parametrize(
    ("annotation", "value", "text"),
    [
        (int, "7", "must be int: found '7'"),
        (float, float("nan"), "must be float"),
        (list[str], ["a", 1], r"must be list\[str\]"),
        (None, EVENT, "must be a value of JSON"),
        (None, {1: "a"}, "must be a value of JSON"),
        (None, (1, 2), "must be a value of JSON"),
        (Event, {"id": 7}, "must be Event"),
        (Event, Event("seven", EVENT.at), "must be Event"),
        (Annotated[int, pydantic.Field(gt=0)], 0, "must be .*greater than 0"),
        (pydantic.SecretStr, pydantic.SecretStr("x"), "must stay the same in JSON"),
        (Event, Reminder(7, EVENT.at), "must stay the same in JSON"),
        (threading.Thread, None, "must have a type that JSON can hold"),
    ],
)
def test_a_wrong_argument_fails_in_enqueue(tasks, annotation, value, text):
    with pytest.raises(TypeError, match=f"task echo: the argument value {text}"):
        echo_of(tasks, annotation).enqueue(value)
    assert tasks.store.max_offset == 0


def test_only_types_of_json_work_without_pydantic(tasks, monkeypatch):
    monkeypatch.setitem(sys.modules, "pydantic", None)
    echo_of(tasks, list[int | None]).enqueue([1, None])
    with pytest.raises(TypeError, match="not Event, or install pydantic"):
        echo_of(tasks, Event).enqueue(EVENT)


def test_each_kind_of_parameter_has_its_name_in_the_job(tasks):
    @tasks.task(name="shop.mix")
    def mix(first: int, /, *rest: int, sizes: Sequence[int] = (), unit: str = "kg", **more: str):
        return [first, list(rest), list(sizes), unit, more]

    handle = mix.enqueue(1, 2, 3, sizes=(4,), self="a")
    body = {"first": 1, "rest": [2, 3], "sizes": [4], "more": {"self": "a"}}
    assert tasks.store.job("tasks", handle.id).message.json() == body
    foreign = tasks.store.append("shop%2Emix", '\ufeff{"first": 5}\r\n')
    with pytest.raises(TypeError, match="task shop.mix: missing a required argument"):
        mix.enqueue()
    assert tasks.drain().errors == []
    assert handle.result() == [1, [2, 3], [4], "kg", {"self": "a"}]
    assert mix.handle(foreign.id).result() == mix(5)


@pytest.mark.parametrize(
    ("body", "text"),
    [("{", "must be JSON"), ("[1]", "a JSON object"), ('{"new": 1}', "no argument 'new'")],
)
def test_a_job_that_does_not_fit_is_retried_and_then_dead(tasks, body, text):
    task = tasks.task(lambda: None, name="old", max_retries=1)
    handle = task.handle(tasks.store.append("old", body).id)
    assert tasks.drain().attempts == 2
    with pytest.raises(cairnlog.JobDeadError, match=text):
        handle.result()


def test_a_failure_is_logged_with_its_job_its_attempt_and_the_next_step(tasks):
    @tasks.task(retry_delays=["30s", 300], max_retries=3)
    def fail() -> None:
        sys.exit(3)

    handle = fail.enqueue()
    lines = []

    def note(record):
        if record.name == "cairnlog.tasks":
            lines.append(record.getMessage())

    with logged(note), tasks.worker():
        for count in (1, 2, 3):
            wait_until(lambda count=count: len(lines) == count)
            assert tasks.store.run_now("tasks", handle.id)
        with pytest.raises(cairnlog.JobDeadError, match="SystemExit: 3"):
            handle.result(LONG)
    steps = [f"the next attempt is in 0:{time}" for time in ("00:30", "05:00", "05:00")]
    assert lines == [
        f"job {handle.id} of task fail has failed in attempt {number} of 4; {step}"
        for number, step in enumerate([*steps, "it is a dead letter now"], 1)
    ]


def test_a_task_snoozes_or_gives_up(tasks):
    seen = []

    @tasks.task(max_retries=1)
    def wait() -> None:
        seen.append((current_job().id, current_job().reconsume_times))
        raise Snooze("1h") if len(seen) < 3 else GiveUp("no account")

    handle = wait.enqueue()
    assert [type(error) for error in tasks.drain().errors] == [GiveUp]
    assert seen == [(handle.id, 0)] * 3 and current_job() is None
    assert handle.state() == cairnlog.JobState.DEAD


@pytest.mark.parametrize(("value", "text"), [(7, "must be str"), ("x" * (2 << 20), "large|fit")])
def test_a_task_is_not_repeated_for_a_result_that_cannot_be_stored(tasks, value, text):
    @tasks.task
    def wrong() -> str:
        return value

    handle = wrong.enqueue()
    assert tasks.drain().attempts == 1
    with pytest.raises(cairnlog.JobDeadError, match=text):
        handle.result()


def test_a_job_that_has_finished_without_its_result_is_an_error(tasks):
    handle = echo_of(tasks, int).enqueue(7)
    with tasks.store.consumer("tasks", "echo") as other:
        assert next(other).acknowledge()
    with pytest.raises(cairnlog.JobUnknownError, match="without the result of task echo"):
        handle.result()


def test_async_tasks_share_a_loop_and_their_results_are_awaited(tasks):
    both = asyncio.Barrier(2)

    @tasks.task
    async def meet() -> str:
        await both.wait()
        return current_job().id

    async def main():
        handles = [await meet.aenqueue() for _ in range(2)]
        assert await asyncio.gather(*handles) == [handle.id for handle in handles]
        with pytest.raises(RuntimeError, match="would block the event loop"):
            tasks.drain()

    with tasks.worker(2):
        asyncio.run(asyncio.wait_for(main(), LONG))


def test_using_sets_the_options_of_one_job(tasks):
    order = []
    note = tasks.task(lambda text: order.append(text), name="note")
    later = note.using(delay="1h").enqueue("later")
    note.enqueue("plain")
    once = note.using(priority=9).using(unique_key="once")
    first, second = once.enqueue("urgent"), once.enqueue("again")
    assert (second.id, first.repeated, second.repeated) == (first.id, False, True)
    tasks.drain(scheduled=False)
    assert order == ["urgent", "plain"] and later.cancel()
    with pytest.raises(cairnlog.JobCancelledError):
        later.result()


def test_a_task_has_its_priorities_after_its_topic_was_deleted(tasks):
    urgent = tasks.task(lambda: 1, name="one").using(priority=5)
    urgent.enqueue()
    assert tasks.store.delete_topic("one")
    handle = urgent.enqueue()
    assert tasks.drain().attempts == handle.result() == 1


def test_a_full_key_holds_back_only_its_own_jobs_of_that_task(tasks):
    release = threading.Event()
    started = []

    @tasks.task(key=lambda customer, _=0: customer, key_max_in_flight=2)
    def deliver(customer: str, number: int = 0) -> None:
        started.append(customer)
        assert customer != "big one" or release.wait(LONG)

    other = tasks.task(lambda: None, name="other", key=lambda: "big one", key_max_in_flight=1)
    big = [deliver.enqueue("big one", number) for number in range(5)]
    with tasks.worker(4):
        wait_until(lambda: len(started) == 2)
        assert deliver.enqueue("big two").result(LONG) is other.enqueue().result(LONG) is None
        assert started.count("big one") == 2
        release.set()
        assert [handle.result(LONG) for handle in big] == [None] * 5


def test_the_job_of_an_unknown_task_waits_for_a_new_worker(tasks):
    old = cairnlog.Tasks(tasks.store)
    known = old.task(lambda: 1, name="known")
    new = tasks.task(lambda: 2, name="new")
    with old.worker():
        handle = new.enqueue()
        assert known.enqueue().result(LONG) == 1
        assert handle.state() == cairnlog.JobState.READY
        with tasks.worker():
            assert handle.result(LONG) == 2


def test_a_worker_keeps_the_series_as_its_task_says(tasks):
    def report() -> str:
        return "done"

    for schedule in ["0 9 * * * UTC", "0 8 * * * UTC"]:
        tasks.periodic(schedule)(report)
        tasks.worker().close()
        assert [(it.topic, it.schedule) for it in tasks.store.series()] == [("report", schedule)]
    assert tasks.store.run_series_now("report", "periodic") and tasks.drain().attempts == 1
    tasks.task(report)
    tasks.worker().close()
    assert tasks.store.series() == []


def test_a_task_commits_with_its_transaction(tasks, tmp_path):
    double = tasks.task(lambda number: 2 * number, name="double")
    outbox = cairnlog.Outbox(tasks.store, lambda: sqlite3.connect(tmp_path / "db"))
    outbox.create_tables()
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as connection:
        lost = double.using(outbox=outbox, connection=connection).enqueue(1)
        connection.rollback()
        kept = double.using(outbox=outbox, connection=connection, priority=3).enqueue(2)
        connection.commit()
    with tasks.worker(), outbox:
        assert kept.result(LONG) == 4
        with pytest.raises(cairnlog.JobUnknownError):
            lost.result("50ms")

    async def main():
        outbox = AsyncOutbox(AsyncStore(tasks.store), lambda: aiosqlite.connect(tmp_path / "db"))
        async with outbox, aiosqlite.connect(tmp_path / "db") as connection:
            handle = await double.using(outbox=outbox, connection=connection).aenqueue(3)
            await connection.commit()
            return await handle.aresult(LONG)

    with tasks.worker():
        assert asyncio.run(main()) == 6


def test_a_test_can_give_the_tasks_another_store(store, tmp_path):
    tasks = cairnlog.Tasks(tmp_path / "production")
    task = tasks.task(lambda: 1, name="one")
    with tasks.use(store):
        handle = task.enqueue()
        assert tasks.drain().attempts == 1 and handle.result() == 1
    assert not (tmp_path / "production").exists()


def generator():
    yield


@pytest.mark.parametrize(
    ("mistake", "text"),
    [
        (lambda tasks: tasks.task(generator), "has a yield"),
        (lambda tasks: tasks.task(echo_of, retries=3), "no option 'retries'"),
        (lambda tasks: tasks.task(echo_of, retry_delays="30s"), "a list of times"),
        (lambda tasks: tasks.task(echo_of, retry_delays=[]), "use max_retries=0"),
        (lambda tasks: tasks.task(echo_of, key_max_in_flight=2), "needs key"),
        (lambda tasks: tasks.task(echo_of).using(priority=10), "0 to 9"),
        (lambda tasks: tasks.task(echo_of).using(connection=1), "together"),
        (lambda tasks: tasks.periodic("1h")(echo_of), "missing a required argument"),
        (lambda tasks: [tasks.task(it, name="a") for it in (echo_of, logged)], "both named a"),
        (lambda tasks: tasks.worker(), "there is no task"),
        (lambda tasks: tasks.task(echo_of).tasks.worker(only=["a"]), "no task 'a', only echo_of"),
    ],
)
def test_a_mistake_is_named(tasks, mistake, text):
    with pytest.raises((TypeError, ValueError), match=text):
        mistake(tasks)


def test_a_limit_for_keys_fails_before_a_cluster_is_asked():
    with pytest.raises(cairnlog.UnsupportedError, match="key_max_in_flight"):
        cairnlog.Tasks("rocketmq://127.0.0.1:1").task(echo_of, key=str, key_max_in_flight=1)
