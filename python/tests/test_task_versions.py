"""Workers with different versions of one program."""

import functools
import sqlite3
from dataclasses import dataclass, make_dataclass
from datetime import date
from types import SimpleNamespace
from typing import Annotated, TypedDict

import pydantic
import pytest

import cairnlog
import test_tasks
from cairnlog._series_keeper import SeriesKeeper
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
def test_without_a_new_worker_an_unknown_name_fails_the_attempt(
    tasks, store, monkeypatch, is_drain
):
    monkeypatch.setattr(_listener, "_UNKNOWN_NAME_SECONDS", NEVER if is_drain else 0.1)
    refund = tasks.task(old_refund, name="refund", max_retries=0)
    jobs = {name: refund.handle(store.append("refund", it).id) for name, it in NEWS.items()}
    if is_drain:
        tasks.drain()
    with tasks.worker():
        for name, job in jobs.items():
            with pytest.raises(cairnlog.JobDeadError, match=f"knows no {name}"):
                job.result(LONG)


class RefundModel(pydantic.BaseModel, extra="ignore"):
    order: int


@pydantic.with_config({"extra": "ignore"})
@dataclass
class RefundRecord:
    order: int


@pydantic.with_config({"extra": "ignore"})
class RefundDict(TypedDict):
    order: int


class RenamedRefund(pydantic.BaseModel):
    order: int
    amount: int

    @pydantic.model_validator(mode="before")
    @classmethod
    def rename(cls, given):
        return {"amount" if name == "cents" else name: it for name, it in given.items()}


@pytest.mark.parametrize("later", [RefundModel, RefundRecord, RefundDict, RenamedRefund])
def test_a_field_can_be_removed_while_jobs_wait(tasks, store, later):
    def refund(refund: later) -> int:
        return 1

    id = tasks.task(new_refund, name="refund").enqueue(NewRefund(1, 5)).id
    newer = cairnlog.Tasks(store)
    job = newer.task(refund, max_retries=0).handle(id)
    assert (newer.drain().errors, job.result(0)) == ([], 1)


def test_a_renamed_field_is_known_beside_a_removed_one(tasks, store):
    class Renamed(RenamedRefund):
        earlier: RefundModel

    @tasks.task(max_retries=0)
    def refund(refund: Renamed) -> int:
        return refund.amount

    given = {"order": 1, "cents": 5, "earlier": {"order": 1, "removed": 0}}
    job = refund.handle(store.append("refund", {"refund": given}).id)
    store.append("refund", {"refund": {**given, "reason": "late"}})
    (error,) = tasks.drain().errors
    assert "knows no field 'reason'" in str(error) and job.result(0) == 5


def test_a_field_that_a_serializer_adds_is_known(tasks):
    tagged = pydantic.PlainSerializer(lambda it: {"order": it.order, "kind": "refund"})

    @tasks.task(max_retries=0)
    def refund(refund: Annotated[OldRefund, tagged]) -> int:
        return refund.order

    job = refund.enqueue(OldRefund(1))
    assert (tasks.drain().errors, job.result(0)) == ([], 1)


def test_short_lived_workers_do_not_leave_a_job_for_ever(tasks, store, monkeypatch):
    monkeypatch.setattr(_listener, "_UNKNOWN_NAME_SECONDS", 0.02)
    monkeypatch.setattr(_listener, "_MIN_LEFT_SECONDS", 0.01)
    monkeypatch.setattr(_listener, "time", SimpleNamespace(monotonic=lambda: 0))
    refund = tasks.task(old_refund, name="refund", max_retries=0)
    job = refund.handle(store.append("refund", {"refund": {"order": 1, "cents": 5}}).id)
    with tasks.worker(), pytest.raises(cairnlog.JobDeadError, match="knows no field 'cents'"):
        job.result(LONG)


def with_db(function):
    return functools.wraps(function)(lambda *given, **named: function("db", *given, **named))


def with_session(function):
    return functools.wraps(function)(lambda *given, **named: function(*given, session=0, **named))


def version(parameters):
    """A function that returns its arguments as text. `db` and `session` are left out."""
    decorator, _, parameters = parameters.rpartition("; ")
    shown = "{k: v for k, v in sorted(locals().items()) if k not in ('db', 'session', 'link')}"
    names = {"date": date, "Connection": sqlite3.Connection}
    exec(f"def convert({parameters}): return repr({shown})", names)
    return globals()[decorator](names["convert"]) if decorator else names["convert"]


def outcome_of(tasks, sender, call, worker, is_of_old_release=False):
    if is_of_old_release:

        @tasks.around_enqueue
        def leave_out_details(job):
            job.properties.pop("TASK_ARGUMENTS", None)
            yield

    id = eval(f"enqueue({call})", {"enqueue": tasks.task(version(sender)).enqueue, "date": date}).id
    later = cairnlog.Tasks(tasks.store)
    job = later.task(version(worker), max_retries=0).handle(id)
    return "".join(map(str, later.drain().errors)) or job.result(0)


DB = "with_db; db, document: int, pages: int"
OF_BOTH_RELEASES = [
    ("path, **options", "'a', dpi=300", "path, dpi=72, **options"),
    ("path, dpi=72, **options", "'a', dpi=300, fit=1", "path, **options"),
    ("path, dpi=72", "'a', dpi=300", "path, **options"),
    ("path, /, **options", "'a', path=1, options=2", "path, /, *, dpi=72, **options"),
    ("with_db; db, path, **options", "'a', dpi=300", "with_db; db, path, dpi=72, **options"),
    (DB, "7, 3", DB),
    (DB, "7, 3", "with_db; db: Connection, document: int, pages: int"),
    (DB, "7, 3", "with_db; link, document: int, pages: int"),
    (DB, "7, 3", "with_db; db, document: int, pages: int, dpi=72"),
    ("with_session; path, session: date", "'2027-01-04'", "with_session; path, session: date"),
    ("with_session; path, session: str", "'a'", "with_session; path, dpi=72, *, session: str"),
    ("with_session; path, session: str", "'a'", "with_session; path, dpi=72, session: str = ''"),
    ("path, **options", "'a', dpi=None", "path, *, dpi: int = 72, **options"),
    ("path, **options", "'a', day='2027-01-04'", "path, *, day: date = None, **options"),
    ("with_db; db, **options", "dpi=2.5", "with_db; db, dpi: int = 72, **options"),
]
OF_THIS_RELEASE = [
    ("path, **options", "'a', dpi=300", "path, dpi=72"),
    ("path, **options", "'a', dpi=300", "path, **more"),
    ("path, *pages", "'a', 1, 2", "path, *more"),
    ("path, box: dict", "'a', box={'x': 1}", "path, **options"),
    ("path, day: date", "'a', day=date(2027, 1, 4)", "path, **options: date"),
    (DB, "7, 3", "document: int, pages: int"),
    ("path, day: str | date", "'a', day=date(2027, 1, 4)", "path, **options: str | date"),
    ("path, **options: str | date", "'a', day=date(2027, 1, 4)", "path, day: str | date"),
]


@pytest.mark.parametrize(
    ("sender", "call", "worker", "is_old"),
    [(*it, False) for it in OF_BOTH_RELEASES + OF_THIS_RELEASE]
    + [(*it, True) for it in OF_BOTH_RELEASES],
)
def test_a_job_does_what_the_direct_call_does_in_its_worker(tasks, sender, call, worker, is_old):
    direct = eval(f"convert({call})", {"convert": version(worker), "date": date})
    assert outcome_of(tasks, sender, call, worker, is_old) == direct


@pytest.mark.parametrize(
    ("sender", "worker"),
    [
        ("document, pages", "dpi=72, document=0, pages=0"),
        (DB, "with_db; db, dpi=72, document: int = 0, pages: int = 0"),
        (
            "with_session; document, pages, session",
            "with_session; dpi=72, document=0, pages=0, session=None",
        ),
        (
            "with_session; document, pages: int, session: int",
            "with_session; dpi=72, document=0, pages: int = 0, session: int = 0",
        ),
    ],
)
def test_values_keep_their_parameters_if_one_is_inserted(tasks, sender, worker):
    assert outcome_of(tasks, sender, "7, 3", worker) == "{'document': 7, 'dpi': 72, 'pages': 3}"


@pytest.mark.parametrize(
    ("sender", "call", "unknown"),
    [
        ("path, day: date", "'a', day=date(2027, 1, 4)", "day"),
        ("path, dpi, **options", "'a', 300", "dpi"),
        ("path, *pages", "'a', 1", "pages"),
        ("file, **options", "file='a'", "file"),
    ],
)
def test_keywords_take_no_argument_that_the_direct_call_would_not_give(
    tasks, sender, call, unknown
):
    assert f"knows no argument '{unknown}'" in outcome_of(tasks, sender, call, "path, **options")


def test_keywords_do_not_take_the_argument_of_a_renamed_parameter(tasks):
    outcome = outcome_of(tasks, "path, dpi=72", "'a', 300", "path, dots=72, **options")
    assert "knows no argument 'dpi'" in outcome


def start_keeper(store, **schedules):
    tasks = cairnlog.Tasks(store)
    decorators = (
        tasks.periodic(schedule, name=name) if schedule else tasks.task(name=name)
        for name, schedule in schedules.items()
    )
    return tasks._update_series([it(lambda: None) for it in decorators], SeriesKeeper)


def test_a_series_is_restored_after_a_short_visit_but_not_after_an_operator(store, monkeypatch):
    monkeypatch.setattr("cairnlog._series_keeper._JOIN_SECONDS", -1)
    keeper = start_keeper(store, a="1h")
    start_keeper(store, a=None)
    assert not store.series()
    keeper._look(bool)
    assert store.cancel("a", "periodic") == 1
    start_keeper(store, renamed="1h")
    keeper._look(bool)
    assert [series.topic for series in store.series()] == ["renamed"]
    start_keeper(store, a="1h")
    assert len(store.series()) == 2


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
