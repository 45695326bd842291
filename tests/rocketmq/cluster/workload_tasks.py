"""The part of the seeded workload in which a program with `Tasks` is deployed several times.

Each version has some of the tasks, and may give one a schedule. Its worker starts before the last
one stops. A web process then enqueues calls of all tasks, and ends before its rows are relayed. A
call waits for the first version that has its task, so the plan decides where each attempt runs.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import random
import sqlite3
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import cairnlog
from cairnlog.tasks import GiveUp, Snooze, Task, current_job
from servers import LIMIT_SECONDS, wait_for
from workload_plan import CANCELLED_DELAY_SECONDS
from workload_stores import InDirectory, OnCluster

TASKS = "mail.send", "resize", "awaited"
MAX_RETRIES = 2
# A series with a run in each second counts as ended after so long without one.
QUIET_SECONDS = 4


class Call(NamedTuple):
    name: str
    task: str
    way: str
    priority: int
    delay_seconds: int
    script: list[str]
    """How each attempt ends. Empty for a call that is cancelled or rolled back."""


class Version(NamedTuple):
    tasks: Sequence[str]
    has_schedule: bool
    calls: list[Call]


class Attempt(NamedTuple):
    version: int
    failures: int
    first_queue: int | None
    """The queue of the first attempt is the priority."""


def draw_versions(seed: int) -> list[Version]:
    chance = random.Random(seed)
    schedules = [True, False]
    schedules.insert(chance.randint(0, 2), chance.random() < 0.5)
    tasks = [chance.sample(TASKS, 1), chance.sample(TASKS, 2), list(TASKS)]
    calls = [[_draw_call(chance, f"call{it}-{n}") for n in range(10)] for it in range(3)]
    return list(map(Version, tasks, schedules, calls, strict=True))


def _draw_call(chance: random.Random, name: str) -> Call:
    way = chance.choice(["enqueue", "aenqueue", "outbox", "outbox", "outbox", "rollback"])
    delay = chance.choice([0, 0, 0, 1, 2, CANCELLED_DELAY_SECONDS])
    script: list[str] = []
    runs = way != "rollback" and delay != CANCELLED_DELAY_SECONDS
    while runs and "return" not in script and not _is_dead(script):
        script.append(chance.choice(["return", "return", "raise", "raise", "snooze", "give up"]))
    return Call(name, chance.choice(TASKS), way, chance.choice([0, 3, 9]), delay, script)


def _is_dead(script: list[str]) -> bool:
    return "give up" in script or script.count("raise") > MAX_RETRIES


def expected_attempts(versions: list[Version]) -> dict[str, list[Attempt]]:
    """The attempts by the name of their call, up to the last of these versions."""
    attempts = defaultdict(list)
    for number, version in enumerate(versions):
        for call in version.calls:
            knowing = [it for it in range(number, len(versions)) if call.task in versions[it].tasks]
            for turn in range(len(call.script) if knowing else 0):
                failures = call.script[:turn].count("raise")
                queue = None if turn else call.priority
                attempts[call.name].append(Attempt(knowing[0], failures, queue))
    return attempts


class Deployments:
    """One run of the versions. The names of its tasks and of its group begin with `prefix`."""

    def __init__(self, place: InDirectory | OnCluster, prefix: str, work: Path) -> None:
        self._place = place
        self._prefix = prefix
        self._connect = partial(sqlite3.connect, work / f"{prefix}.db", timeout=LIMIT_SECONDS)
        self._attempts: dict[str, list[Attempt]] = defaultdict(list)
        self._ticks: list[float] = []

    def run(self, versions: list[Version]) -> dict[str, list[Attempt]]:
        with self._place.open() as store, ExitStack() as running:
            outbox = cairnlog.Outbox(store, self._connect)
            outbox.create_tables()
            for number, version in enumerate(versions):
                with running.pop_all():
                    running.enter_context(self._worker(number, version))
                ids = self._enqueue_all(version.calls)
                with outbox:
                    wait_for(lambda: outbox.metrics().waiting == 0)
                for call, (topic, id) in zip(version.calls, ids, strict=True):
                    if not call.script:
                        assert store.cancel(topic, id) == (call.way != "rollback"), call
                self._await_attempts(expected_attempts(versions[: number + 1]))
                self._await_series(version)
        return self._attempts

    def _await_attempts(self, expected: dict[str, list[Attempt]]) -> None:
        wait_for(lambda: all(len(self._attempts[it]) >= len(expected[it]) for it in expected))

    def _await_series(self, version: Version) -> None:
        self._ticks = [time.monotonic()]
        if version.has_schedule:
            wait_for(lambda: len(self._ticks) > 2)
        else:
            wait_for(lambda: time.monotonic() > self._ticks[-1] + QUIET_SECONDS)

    def _define(self, tasks: cairnlog.Tasks, task: str, version: int) -> Task[..., None, Any]:
        def work(name: str, script: list[str]) -> None:
            job, earlier = current_job(), self._attempts[name]
            assert job
            queue = None if earlier else job.message.queue_id
            earlier.append(Attempt(version, job.reconsume_times, queue))
            errors = {"raise": OSError(), "snooze": Snooze(1), "give up": GiveUp()}
            if error := errors.get(script[len(earlier) - 1]):
                raise error

        async def awaited(name: str, script: list[str]) -> None:
            work(name, script)

        decorate = tasks.task(name=self._prefix + task, retry_delays=[1], max_retries=MAX_RETRIES)
        return decorate(awaited if task == "awaited" else work)

    @contextmanager
    def _worker(self, number: int, version: Version) -> Iterator[None]:
        with self._place.open() as store:
            tasks = cairnlog.Tasks(store, group=self._prefix + "tasks")
            for task in version.tasks:
                self._define(tasks, task, number)
            decorator = partial(tasks.periodic, "1s") if version.has_schedule else tasks.task
            decorator(name=self._prefix + "tick")(lambda: self._ticks.append(time.monotonic()))
            with tasks.worker(threads=2):
                yield

    def _enqueue_all(self, calls: list[Call]) -> list[tuple[str, str]]:
        """Returns the topic and the id of each job."""
        with self._place.open() as store:
            tasks = cairnlog.Tasks(store, group=self._prefix + "tasks")
            known = {task: self._define(tasks, task, version=-1) for task in TASKS}
            return [(known[it.task].topic, self._enqueue(known[it.task], it)) for it in calls]

    def _enqueue(self, task: Task[..., None, Any], call: Call) -> str:
        enqueuer = task.using(priority=call.priority, delay=call.delay_seconds or None)
        if call.way == "enqueue":
            return enqueuer.enqueue(call.name, call.script).id
        if call.way == "aenqueue":
            return asyncio.run(enqueuer.aenqueue(call.name, call.script)).id
        outbox = cairnlog.Outbox(task.tasks.store, self._connect)
        with closing(self._connect()) as connection:
            enqueuer = enqueuer.using(outbox=outbox, connection=connection)
            id = enqueuer.enqueue(call.name, call.script).id
            if call.way == "outbox":
                connection.commit()
        return id
