"""A job does what the direct call does."""

import asyncio
import dataclasses
import enum
import functools
import sqlite3
import subprocess
import sys
import threading
from collections.abc import Sequence
from concurrent.futures import Future
from contextlib import closing
from typing import Literal, NamedTuple, TypedDict

import pydantic
import pytest

import cairnlog
import test_tasks
from cairnlog.tasks import _outcome
from conftest import LONG

store, tasks = test_tasks.store, test_tasks.tasks


def without_wraps(function):
    return lambda: function()


def closure(value):
    return lambda: value


def with_default(value):
    return lambda given=value: given


class Account:
    def __init__(self, value):
        self.value = value

    def get(self):
        return self.value


BOUND_TO = {
    "closure": closure,
    "default": with_default,
    "decorator": lambda value: without_wraps(closure(value)),
    "partial": lambda value: without_wraps(functools.partial(str, value)),
    "object": lambda value: without_wraps(functools.partial(dict.get, {1: value}, 1)),
    "frozendict": lambda value: without_wraps(
        functools.partial(frozendict.get, frozendict({1: value}), 1)
    ),
    "method": lambda value: Account(value).get,
}


@pytest.mark.parametrize("kind", BOUND_TO)
def test_a_displaced_task_refuses_to_enqueue(tasks, kind):
    welcome, delete = (tasks.task(BOUND_TO[kind](it), name="a") for it in ("welcome", "delete"))
    with pytest.raises(cairnlog.InvalidArgumentError, match="another function has taken the name"):
        welcome.enqueue()
    job = delete.enqueue()
    tasks.drain()
    assert (welcome(), job.result(0)) == ("welcome", "delete")


@pytest.mark.parametrize("kind", BOUND_TO)
def test_an_earlier_job_runs_its_own_function(tasks, kind):
    job = tasks.task(BOUND_TO[kind]("welcome"), name="a").enqueue()
    tasks.task(BOUND_TO[kind]("delete"), name="a")
    tasks.drain()
    assert job.result(0) == "welcome"


def test_the_same_function_can_be_defined_twice(tasks):
    account = Account(1)
    first, _ = tasks.task(account.get), tasks.task(account.get)
    job = first.enqueue()
    tasks.drain()
    assert job.result(0) == 1


SCRIPT = """
import importlib
from common import tasks

@tasks.around_attempt
def note(attempt):
    print("attempt")
    yield

@tasks.task
def send():
    return "sent"

if __name__ == "__main__":
    import app
    imported = app.send
    jobs = [task.enqueue() for task in (send, imported, importlib.reload(app).send)]
    tasks.drain()
    print(*(job.result(0) for job in jobs))
"""


def test_a_script_can_be_imported_and_reloaded(tmp_path):
    (tmp_path / "common.py").write_text("import cairnlog; tasks = cairnlog.Tasks('store')")
    (tmp_path / "app.py").write_text(SCRIPT)
    printed = subprocess.check_output([sys.executable, "app.py"], cwd=tmp_path, timeout=LONG)
    assert printed.split() == 3 * [b"attempt"] + 3 * [b"sent"]


def count_first(connection: sqlite3.Connection, table: str) -> str:
    return f"{table} {connection.total_changes}"


def count_last(table: str, connection=None) -> str:
    return f"{table} {connection.total_changes}"


@pytest.mark.parametrize("function", [count_first, count_last])
def test_a_decorator_supplies_an_argument(tasks, function):
    @tasks.task
    @functools.wraps(function)
    def count(*arguments, **named):
        with closing(sqlite3.connect(":memory:")) as connection:
            if function is count_first:
                return function(connection, *arguments, **named)
            return function(*arguments, connection=connection, **named)

    jobs = [count.enqueue("orders"), count.enqueue(table="orders")]
    assert tasks.drain().errors == []
    assert [job.result(0) for job in jobs] == 2 * [count("orders")]
    with pytest.raises(TypeError, match="the argument table"):
        count.enqueue(table=7)


@pytest.mark.parametrize("make", [object, lambda: {1, 2}, lambda: "x" * (8 << 20)])
def test_a_result_that_was_not_promised_need_not_be_stored(tasks, make):
    job = tasks.task(without_wraps(make), name="a").enqueue()
    assert tasks.drain().errors == []
    assert job.state() == cairnlog.JobState.FINISHED
    for kind in (TypeError, cairnlog.JobDeadError):
        with pytest.raises(kind, match="has finished, but its result was not stored"):
            job.result(0)
    command = [sys.executable, "-m", "cairnlog", "result", tasks.store.path, "-g", "tasks", job.id]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=LONG)
    assert (ended.returncode, ended.stdout) == (1, "") and "was not stored" in ended.stderr


class Receipt(TypedDict):
    id: int


def test_a_result_loses_the_keys_that_its_annotation_lacks(tasks):
    @tasks.task
    def charge(answer: dict) -> Receipt:
        return answer

    more, lacking = charge.enqueue({"id": 1, "fee": 2}), charge.enqueue({})
    tasks.drain()
    assert (more.result(0), lacking.state().name) == ({"id": 1}, "DEAD")


Format = enum.StrEnum("Format", "PDF PNG")
Level = enum.IntEnum("Level", "LOW HIGH")


@dataclasses.dataclass(frozen=True)
class Export:
    format: Format | str
    name: str = "pdf"


class Page(pydantic.BaseModel):
    levels: dict[str, Level | int]


class Tree(pydantic.BaseModel):
    format: Format | str
    parts: list[Tree] = []


class Size(NamedTuple):
    name: str
    level: Level | int


Formats = pydantic.RootModel[list[Format | str]]
Rights = enum.IntFlag("Rights", "READ WRITE")


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Format | str, Format.PDF),
        (Format | str, "pdf"),
        (int | Level | None, Level.LOW),
        (Literal[Format.PDF] | str, Format.PDF),
        (list[Format | str], ["pdf", Format.PDF, Format.PNG, "pdf"]),
        (list[Format | str], [Format.PDF] * 20_000),
        (tuple[str, Format | str], ("pdf", Format.PDF)),
        (frozenset[Format | str], frozenset([Format.PNG])),
        (dict[Format | str, int], {Format.PDF: 1, "png": 2}),
        (list[Export], [Export(Format.PDF), Export("pdf")]),
        (Page, Page(levels={"a": 1, "b": Level.LOW})),
        (Tree, Tree(format="pdf", parts=[Tree(format=Format.PDF)])),
        (Size, Size("a", Level.LOW)),
        (Formats, Formats([Format.PDF, "png"])),
        (Sequence[Format | str], [Format.PDF]),
        (tuple[Format | str, ...], ("png", Format.PDF, Format.PDF)),
        (Rights | int, Rights.READ | Rights.WRITE),
    ],
    ids=lambda it: repr(it)[:40],
)
def test_a_member_of_an_enum_arrives_also_in_a_union_with_its_base(tasks, annotation, value):
    def show(given: annotation) -> str:
        return repr(given)

    job = tasks.task(show).enqueue(value)
    tasks.drain()
    assert job.result(0) == repr(value)


class Conversion(TypedDict):
    source: Format | str
    target: Format | str


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (str, Format.PDF),
        (Export, Export(Format.PDF, Format.PDF)),
        (dict[str, Level | int], {Format.PDF: 1}),
        (tuple[str, Format | str], (Format.PDF, Format.PDF)),
        (Conversion, {"target": Format.PDF, "source": "pdf"}),
    ],
)
def test_a_member_arrives_also_where_only_its_base_is_annotated(tasks, annotation, value):
    def show(given: annotation) -> str:
        return repr(given)

    job = tasks.task(show).enqueue(value)
    tasks.drain()
    assert job.result(0) == repr(value)


def test_a_returned_coroutine_is_awaited_and_a_generator_is_a_dead_letter(tasks):
    awaited = tasks.task(lambda: asyncio.sleep(0, 7), name="a").enqueue()
    generated = tasks.task(lambda: (it for it in "ab"), name="b").enqueue()
    tasks.drain()
    assert (awaited.result(0), generated.state()) == (7, cairnlog.JobState.DEAD)


@pytest.mark.parametrize("make", [Future, lambda: map(print, "ab")])
def test_work_that_was_only_returned_is_not_finished(tasks, make):
    lazy = tasks.task(without_wraps(make), name="a")
    job, chained = lazy.enqueue(), tasks.task(without_wraps(lazy.enqueue), name="b").enqueue()
    tasks.drain()
    assert (job.state().name, chained.state().name) == ("DEAD", "FINISHED")


def test_a_console_is_no_reload(tasks):
    names = {"tasks": tasks, "closure": closure}
    for name in ("welcome", "delete"):
        exec(f"{name} = tasks.task(closure('{name}'), name='a')", names)
    with pytest.raises(cairnlog.InvalidArgumentError, match="another function"):
        names["welcome"].enqueue()


def test_a_supplied_argument_needs_no_annotation_beside_a_default_and_a_key(tasks):
    def greet(connection, user: int, subject: str = "Hi"):
        return f"{subject} {user}"

    supplied = functools.wraps(greet)(lambda *given: greet(None, *given))
    task = tasks.task(supplied, key=lambda user, *_: user)
    jobs = [task.enqueue(1), task.enqueue(1, "Yo")]
    tasks.drain()
    assert [job.result(0) for job in jobs] == ["Hi 1", "Yo 1"]


def test_the_jobs_of_a_drain_share_a_loop(tasks):
    loops = []

    @tasks.task
    async def note():
        loops.append(asyncio.get_running_loop())

    note.enqueue()
    tasks.task(lambda: asyncio.run(asyncio.sleep(0)), name="plain").enqueue()
    note.enqueue()
    assert tasks.drain().errors == []
    assert loops[0] is loops[1]


def test_only_async_with_runs_tasks_in_the_loop_of_the_program(tasks, monkeypatch):
    monkeypatch.setattr("cairnlog.tasks._worker._CHOICE_SECONDS", LONG)

    @tasks.task
    async def where():
        return threading.get_ident()

    plain = tasks.task(without_wraps(threading.get_ident), name="plain")

    async def main():
        early = await where.aenqueue()
        async with tasks.worker():
            assert await early.aresult(LONG) == threading.get_ident()
            assert await plain.enqueue().aresult(LONG) != threading.get_ident()
        with tasks.worker():
            assert where.enqueue().result(LONG) != threading.get_ident()

    asyncio.run(main())


@pytest.mark.parametrize("error", [None, ValueError, cairnlog.tasks.GiveUp, cairnlog.tasks.Snooze])
def test_an_answer_that_waits_blocks_no_loop(tasks, monkeypatch, error):
    waiting, released = threading.Event(), threading.Event()

    def slowly(call):
        waiting.set()
        assert released.wait(LONG)
        return call()

    @tasks.task
    async def end():
        if error:
            raise error("1h")

    @tasks.task
    async def release():
        released.set()

    monkeypatch.setattr(_outcome, "with_retries", slowly)
    with tasks.worker():
        end.enqueue()
        assert waiting.wait(LONG)
        release.enqueue().result(LONG / 2)
