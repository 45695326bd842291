"""Workers with different versions of one program."""

from dataclasses import make_dataclass
from types import SimpleNamespace

import pytest

import cairnlog
import test_tasks
from cairnlog.tasks import _listener
from conftest import LONG, NEVER, wait_until

store, tasks = test_tasks.store, test_tasks.tasks
OldRefund = make_dataclass("Refund", [("order", int)])
NewRefund = make_dataclass("Refund", [("order", int), ("cents", int, 0)])
NEWS = {
    "argument 'cents'": {"refund": {"order": 1}, "cents": 5},
    "field 'cents' of the argument refund": {"refund": {"order": 1, "cents": 5}},
}


def old_refund(refund: OldRefund) -> int:
    return 0


def new_refund(refund: NewRefund, cents: int = 0) -> int:
    return refund.cents + cents


@pytest.mark.parametrize("name", NEWS)
def test_a_job_with_an_unknown_name_waits_for_a_new_worker(tasks, store, caplog, monkeypatch, name):
    monkeypatch.setattr(_listener, "_UNKNOWN_NAME_SECONDS", NEVER)
    tasks.task(old_refund, name="refund", max_retries=0)
    with tasks.worker():
        id = store.append("refund", NEWS[name]).id
        wait_until(lambda: f"task refund: this worker knows no {name}" in caplog.text)
    newer = cairnlog.Tasks(store)
    job = newer.task(new_refund, name="refund", max_retries=0).handle(id)
    newer.drain()
    assert job.result(0) == 5


@pytest.mark.parametrize("is_drain", [False, True])
def test_without_a_new_worker_an_argument_fails_and_a_field_is_dropped(
    tasks, store, monkeypatch, is_drain
):
    monkeypatch.setattr(_listener, "_UNKNOWN_NAME_SECONDS", NEVER if is_drain else 0.1)
    refund = tasks.task(old_refund, name="refund", max_retries=0)
    argument, field = (refund.handle(store.append("refund", it).id) for it in NEWS.values())
    if is_drain:
        tasks.drain()
    with tasks.worker():
        assert field.result(LONG) == 0
        with pytest.raises(cairnlog.JobDeadError, match="knows no argument 'cents'"):
            argument.result(LONG)


def test_short_lived_workers_do_not_leave_a_job_for_ever(tasks, store, monkeypatch):
    monkeypatch.setattr(_listener, "_UNKNOWN_NAME_SECONDS", 0.02)
    monkeypatch.setattr(_listener, "_MIN_LEFT_SECONDS", 0.01)
    monkeypatch.setattr(_listener, "time", SimpleNamespace(monotonic=lambda: 0))
    refund = tasks.task(old_refund, name="refund")
    job = refund.handle(store.append("refund", {"refund": {"order": 1, "cents": 5}}).id)
    with tasks.worker():
        assert job.result(LONG) == 0


def test_a_series_is_restored_after_a_short_visit_but_not_after_an_operator(store, monkeypatch):
    def start(decorator):
        tasks = cairnlog.Tasks(store)
        return tasks._update_series([decorator(tasks)(lambda: None)])

    monkeypatch.setattr("cairnlog._series_keeper._JOIN_SECONDS", -1)
    keeper = start(lambda tasks: tasks.periodic("1h", name="a"))
    start(lambda tasks: tasks.task(name="a"))
    assert not store.series()
    keeper._look(bool)
    assert store.cancel("a", "periodic") == 1
    with store.consumer("tasks", "a"):
        keeper._look(bool)
    keeper._look(bool)
    assert not store.series()


@pytest.mark.parametrize(("stays", "goes"), [("1h", None), (None, "1h"), ("1h", "2h")])
def test_the_series_is_restored_when_another_version_has_gone(store, stays, goes):
    def start(schedule):
        tasks = cairnlog.Tasks(store)
        (tasks.periodic(schedule, name="a") if schedule else tasks.task(name="a"))(lambda: None)
        return tasks.worker(1)

    def schedules():
        return [one.schedule for one in store.series()]

    with start(goes) as old, start(stays):
        wanted = schedules()
        start(goes).close()
        old.close()
        wait_until(lambda: schedules() == wanted)
