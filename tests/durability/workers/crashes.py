"""The scenario `crashes`: kills the producers and eight workers of a job queue at random.

This process does not open the store while they run, so each leader is a process that can be killed.
It directs each call. Some jobs have a delay, fail, or kill each worker that gets them. model.py
judges each delivery and several counts a second. During a pause no call runs, and the counts must
be exact. At the end each job must be finished, or a dead letter for its reason.

A worker is not killed during its own retry, give-up or give-back, because the model must know their
outcome. The scenarios `failover` and `full-disk` have kills during a retry.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import asyncio
import itertools
import math
import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import cairnlog
from durability.workers.model import COUNTED, SUSPECT, Model, TrackedJob
from durability.workers.scenario import (
    OPTIONS,
    Killed,
    NoRoom,
    Scenario,
    Worker,
    append_command,
    take_result,
)

WORKERS = 8
# The mean time between two of each, in seconds.
APPEND_SECONDS, COUNT_SECONDS, KILL_SECONDS, KILLER_SECONDS, PAUSE_SECONDS = 0.025, 0.3, 3, 20, 15
# A slow job, or a rest of all workers, lasts for several log files. So retention must move jobs.
SLOW_SECONDS, REST_EVERY_SECONDS = 10, 45
MAX_BODY_BYTES, MAX_FAILURES = 32 << 10, 3
# By so much the directory can be larger at the end of a long run than in its second quarter.
GROWTH_BYTES, LONG_RUN_SECONDS = 4 << 20, 480
# With small files and short times, a run reaches the size of the directory that years would reach.
# The processes do not name the preset, because the store remembers it.
JOB_QUEUE = f"max_index_num=20000 dedup_window_ms=2min {OPTIONS}"


def disk_usage(directory: Path) -> int:
    size = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):
                size += os.stat(os.path.join(folder, name)).st_blocks * 512
    return size


class Crashes(Scenario):
    keeps_log = False
    uninterrupted: tuple[str, ...] = ("retry", "retry_after", "give_up", "give_back")

    def __init__(self, folder: Path, given: argparse.Namespace) -> None:
        super().__init__(folder, given)
        self.judge = self.model = Model()
        self.producers: dict[str, Worker] = {}
        self.turns = {language: asyncio.Lock() for language in self.commands}
        # Producers and workers begin a step only while this is set.
        self.may_step, self.steps = asyncio.Event(), 0
        self.counting = asyncio.Lock()
        self.end, self.rest_ends = math.inf, 0.0
        self.sizes: list[int] = []

    async def open(self, language: str) -> Worker:
        worker = await self.start(language)
        # A kill could come before the answer. Then the next call reports it.
        with suppress(Killed):
            await self.insist(worker, f"open {JOB_QUEUE}")
        return worker

    def kill(self, worker: Worker, why: str = "") -> None:
        if not worker.is_killed:
            self.model.kills_in_polls += worker.running_call == "poll"
            super().kill(worker, why)

    async def sleep(self, mean_seconds: float) -> bool:
        """Returns whether there is time left."""
        wake = time.monotonic() + self.chance.uniform(0, 2 * mean_seconds)
        while (left := min(wake, self.end) - time.monotonic()) > 0:
            await asyncio.sleep(min(left, 1))
        return time.monotonic() < self.end

    @asynccontextmanager
    async def step(self) -> AsyncIterator[None]:
        while not self.may_step.is_set():
            await self.may_step.wait()
        self.steps += 1
        try:
            yield
        finally:
            self.steps -= 1

    async def ask(self, command: str) -> list[str]:
        """Lets any producer make a call. After a kill, its successor repeats the call."""
        idle = [language for language, turn in self.turns.items() if not turn.locked()]
        language = self.chance.choice(idle or list(self.turns))
        async with self.turns[language]:
            while True:
                if language not in self.producers:
                    self.producers[language] = await self.open(language)
                producer = self.producers[language]
                try:
                    if command.startswith("append"):
                        return await producer.call(command)
                    return await self.insist(producer, command)
                except Killed:
                    del self.producers[language]

    async def append(self, kind: str, delay_ms: int = 0, spaces: int = 0) -> bool:
        """Returns false if the disk has no room."""
        name = f"{kind}-{next(self.numbers)}"
        job = TrackedJob(name, kind, delay_ms, unique_key=name, spaces=spaces)
        async with self.step():
            self.model.appending(job)
            try:
                (result,) = await self.ask(append_command([job]))
            except NoRoom as error:
                self.model.refused(job)
                self.refused("append", error.status)
                return False
            take_result(job, result)
            self.model.appended(job)
            return True

    async def produce(self) -> None:
        while await self.sleep(APPEND_SECONDS):
            delay_ms = self.chance.choices((0, 20, 1000, 90_000), (900, 50, 45, 5))[0]
            delay_ms = min(delay_ms, max(0, int(1000 * (self.end - time.monotonic()))))
            await self.append("plain", delay_ms, self.chance.randrange(MAX_BODY_BYTES))

    async def produce_dead_letters(self) -> None:
        while True:
            await self.append("killer")
            await self.append("hopeless")
            if not await self.sleep(KILLER_SECONDS):
                return

    async def take(self, worker: Worker, slot: int, timeout_ms: int) -> list[TrackedJob]:
        """Polls once. Repeating a poll until the disk has room would hold up a pause, which stops
        the workers that can make room."""
        try:
            async with self.step():
                match await worker.call(f"poll {slot} {timeout_ms}"):
                    case [name, attempt, redelivered]:
                        job = self.model.polled(worker.name, name, int(attempt), redelivered == "1")
                        return [job]
        except NoRoom as error:
            self.refused(error.call, error.status)
            await asyncio.sleep(timeout_ms / 1000)
        return []

    async def end_attempt(
        self, worker: Worker, slot: int, job: TrackedJob, call: str, delay_ms: int = 0
    ) -> None:
        ended = self.model.ending(job, call, delay_ms)
        try:
            answer = await worker.call(f"{call} {slot}" + f" {delay_ms}" * (call == "retry_after"))
        except NoRoom as error:
            ended(False)
            self.refused(call, error.status)
            await self.end_attempt(worker, slot, job, "give_back")
        else:
            assert answer == ["1"], f"{worker.name} has lost {job} before {call}"
            ended(True)

    async def work_on(self, worker: Worker, slot: int, job: TrackedJob) -> None:
        await self.sleep(SLOW_SECONDS if self.chance.random() < 0.004 else 0.1)
        calls = (("acknowledge", 0), ("retry", 100), ("retry_after", 700), ("give_back", 0))
        call, delay_ms = self.chance.choices(calls, (85, 5, 5, 5))[0]
        if job.failures >= MAX_FAILURES:
            call, delay_ms = calls[0]
        async with self.step():
            if job.kind == "killer":
                self.kill(worker, "by a job")
            if worker.is_killed:
                raise Killed
            if job.kind == "hopeless":
                call, delay_ms = "give_up", 0
            await self.end_attempt(worker, slot, job, call, delay_ms)

    async def work(self, language: str) -> None:
        """Runs a worker, and its successors. Sometimes it has two jobs."""
        while True:
            with suppress(Killed):
                worker = await self.open(language)
                await self.insist(worker, "subscribe retry_delays=100ms")
                while True:
                    while time.monotonic() < self.rest_ends:
                        await asyncio.sleep(0.1)
                    jobs = await self.take(worker, 0, 300)
                    if jobs and self.chance.random() < 0.3:
                        jobs += await self.take(worker, 1, 0)
                    for slot, job in enumerate(jobs):
                        await self.work_on(worker, slot, job)

    async def rest_at_random(self) -> None:
        while await self.sleep(REST_EVERY_SECONDS):
            self.rest_ends = time.monotonic() + SLOW_SECONDS

    async def kill_at_random(self) -> None:
        while await self.sleep(KILL_SECONDS):
            leader = self.leader() if self.chance.random() < 0.3 else None
            worker = leader or self.chance.choice(self.workers)
            # Enough kills would rightly make a dead letter of any job.
            is_spared = any(job.crashes >= SUSPECT for job in self.model.held_by(worker.name))
            is_spared |= worker.running_call in self.uninterrupted
            if self.may_step.is_set() and not is_spared:
                self.kill(worker, "at random")

    async def backlog(self) -> dict[str, int]:
        return dict(zip(COUNTED, map(int, await self.ask("backlog")), strict=True))

    async def count(self) -> None:
        while await self.sleep(COUNT_SECONDS):
            async with self.counting:
                self.model.begin_count()
                self.model.check_count(await self.backlog())

    async def states(self) -> dict[TrackedJob, str] | None:
        """The states of the jobs during a pause. None if the store has not settled."""
        states = {job: (await self.ask(f"state {job.id}"))[0] for job in self.model.in_doubt()}
        settled = [self.model.settle(job, state) for job, state in states.items()]
        unfinished = {job: state for job, state in states.items() if job.states != {"finished"}}
        return unfinished if all(settled) else None

    async def pause(self) -> None:
        """Stops all calls, and checks the counts between two equal lists of states."""
        async with self.counting:
            self.may_step.clear()
            while self.steps:
                await asyncio.sleep(0.01)
            end = time.monotonic() + self.patience_seconds
            while True:
                before, counts = await self.states(), await self.backlog()
                if before is not None and before == await self.states():
                    break
                assert time.monotonic() < end, f"not settled: {self.model.in_doubt()[:5]}"
                await asyncio.sleep(0.05)
            self.model.check_exactly(before, counts)
            self.may_step.set()

    async def pause_at_random(self) -> None:
        while await self.sleep(PAUSE_SECONDS):
            await self.pause()

    async def measure(self) -> None:
        while await self.sleep(1):
            self.sizes.append(disk_usage(self.store))

    async def load(self) -> None:
        """Gives the workers their jobs, and returns when the time is over."""
        self.end = time.monotonic() + 60 * self.given.minutes
        await asyncio.gather(self.produce(), self.rest_at_random(), self.measure())

    async def play(self) -> None:
        self.create_store(f"preset=jobs {JOB_QUEUE}").close()
        self.may_step.set()
        async with asyncio.TaskGroup() as tasks:
            languages = itertools.islice(itertools.cycle(self.commands), WORKERS)
            workers = [tasks.create_task(self.work(language)) for language in languages]
            loops = (self.load, self.produce_dead_letters, self.kill_at_random, self.count)
            loops += (self.pause_at_random,)
            await asyncio.wait([tasks.create_task(loop()) for loop in loops])
            end = time.monotonic() + self.patience_seconds
            while self.model.unfinished and time.monotonic() < end:
                await asyncio.sleep(1)
                await self.pause()
            for task in workers:
                task.cancel()
        self.model.check_end()
        for worker in list(self.workers):
            self.kill(worker, "at the end")
        await self.until_all_end()
        with cairnlog.Store.open(self.store) as store:
            self.check_growth(store.max_offset)

    def check_growth(self, written: int) -> None:
        if len(self.sizes) < 4:
            return
        quarter = len(self.sizes) // 4
        # The least size, because the others depend on how many jobs wait by chance.
        sizes = [min(self.sizes[at * quarter :][:quarter]) for at in range(4)]
        print(f"{written >> 20} MiB written; least MiB in each quarter of the time:", end="")
        print("", *(f"{size / 2**20:.1f}" for size in sizes), f"(at most {max(self.sizes) >> 20})")
        if 60 * self.given.minutes >= LONG_RUN_SECONDS:
            assert sizes[3] <= sizes[1] + GROWTH_BYTES, "the directory still grows"
            assert written >= 3 * max(self.sizes), "the directory has kept too much of the log"
