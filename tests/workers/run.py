"""Lets producers and eight workers in three languages use a job queue, and kills them at random.

    PYTHONPATH=tests target/venv/bin/python -m workers.run [--minutes N] [LANGUAGE...]

This process does not open the store while they run, so each leader is a process that can be killed.
It tells them each call; see program.py. Some jobs have a delay, fail, or kill each worker that gets
them. model.py judges each delivery and several counts a second. During a pause no call runs, and
the counts must be exact. At the end each job must be finished, or a dead letter for its reason.

A worker is not killed during its own retry, give-up or give-back, because the model must know their
outcome. `make failover` has those kills.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TextIO

import cairnlog
from build_outputs import built, c_program, java_program
from seeds import seed
from systems import USES_LINUX
from workers.model import COUNTED, SUSPECT, Job, Model
from workers.program import GROUP

HERE = Path(__file__).resolve().parent
LANGUAGES = ("python", "java", "c")
WORKERS = 8
PATIENCE_SECONDS = 120
# The mean time between two of each, in seconds.
APPEND_SECONDS, COUNT_SECONDS, KILL_SECONDS, KILLER_SECONDS, PAUSE_SECONDS = 0.025, 0.3, 3, 20, 15
# A slow job, or a rest of all workers, lasts for several log files. So retention must move jobs.
SLOW_SECONDS, REST_EVERY_SECONDS = 10, 45
MAX_BODY_BYTES, MAX_FAILURES = 32 << 10, 3
# By so much the directory can be larger at the end of a long run than in its second quarter.
GROWTH_BYTES, LONG_RUN_SECONDS = 4 << 20, 600
# With small files and short times, a run reaches the size of the directory that years would reach.
# A busy machine must not make a call fail.
OPTIONS = (
    "segment_size_bytes=1M consume_queue_file_size_bytes=20000 max_hash_slot_num=10000 "
    "max_index_num=20000 dedup_window_ms=2min "
    "sync_flush_timeout_ms=10min page_cache_busy_timeout_ms=10min"
)
# Linux kills a process when this one ends. On other systems it only ends with its input.
ENDS_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL") if USES_LINUX else ()
UNINTERRUPTED = ("retry", "retry_after", "give_up", "give_back")


class Killed(Exception):
    """The test has killed the process before it has read the answer."""


class Process:
    """A process of program.py, or of its equal in another language."""

    def __init__(self, name: str, process: asyncio.subprocess.Process, journal: TextIO) -> None:
        self.name, self.process, self._journal = name, process, journal
        self.running_call = ""
        self.is_killed = False

    def __repr__(self) -> str:
        return self.name

    def note(self, *words: object) -> None:
        print(f"{time.monotonic():.3f}", self.name, *words, file=self._journal)

    async def call(self, command: str, *arguments: object) -> list[str]:
        assert self.process.stdin and self.process.stdout
        if self.is_killed:
            raise Killed
        self.running_call = command
        self.note(command, *arguments)
        self.process.stdin.write(" ".join(map(str, [command, *arguments])).encode() + b"\n")
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                answer = (await self.process.stdout.readline()).decode().split()
        except TimeoutError:
            raise AssertionError(f"{self.name} does not answer {command}") from None
        if self.is_killed:
            raise Killed
        self.running_call = ""
        self.note(*answer)
        assert answer[-1:] == ["ok"], f"{self.name} has failed in {command}; see the file errors"
        return answer[:-1]


class Run:
    """The processes of one store."""

    def __init__(self, folder: Path, languages: list[str], seconds: float) -> None:
        self.folder, self.store, self.seconds = folder, folder / "store", seconds
        self.chance, self.model, self.numbers = random.Random(seed()), Model(), itertools.count()
        self.journal, self.errors = (folder / "journal").open("w"), (folder / "errors").open("ab")
        quick = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")
        builds = {
            "python": lambda: [sys.executable, str(HERE / "program.py")],
            "java": lambda: java_program(HERE / "Program.java", folder, *quick),
            "c": lambda: c_program(HERE / "program.c", folder),
        }
        self.commands = {language: builds[language]() for language in languages}
        self.processes: list[Process] = []
        self.producers: dict[str, Process] = {}
        self.turns = {language: asyncio.Lock() for language in languages}
        # Producers and workers begin a step only while this is set.
        self.may_step, self.steps = asyncio.Event(), 0
        self.counting = asyncio.Lock()
        self.end = time.monotonic() + seconds
        self.rest_ends = 0.0
        self.sizes: list[int] = []

    async def start(self, language: str) -> Process:
        command = [*ENDS_WITH_PARENT, *self.commands[language], str(self.store)]
        pipe = subprocess.PIPE
        started = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=self.errors
        )
        process = Process(f"{language}-{started.pid}", started, self.journal)
        self.processes.append(process)
        # Another kill could come before the answer. Then the next call reports it.
        with suppress(Killed):
            await process.call("open", OPTIONS)
        return process

    def kill(self, process: Process, why: str) -> None:
        if process.is_killed:
            return
        role = "leader" if process is self.leader() else "client"
        process.note("is killed", why, "as", role)
        self.model.figures[f"{role}s killed {why}"] += 1
        self.model.killed(process, is_polling=process.running_call == "poll")
        process.is_killed = True
        process.process.send_signal(signal.SIGKILL)
        self.processes.remove(process)

    def leader(self) -> Process | None:
        """The file `abort` names the process that writes the store."""
        with suppress(FileNotFoundError):
            pid = (self.store / "abort").read_text().strip()
            return next((one for one in self.processes if str(one.process.pid) == pid), None)
        return None

    async def sleep(self, mean_seconds: float) -> bool:
        """Returns whether there is time left."""
        seconds = self.chance.uniform(0, 2 * mean_seconds)
        await asyncio.sleep(min(seconds, self.end - time.monotonic()))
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

    async def ask(self, command: str, *arguments: object) -> list[str]:
        """Lets any producer make a call. After a kill, its successor repeats the call."""
        idle = [language for language, turn in self.turns.items() if not turn.locked()]
        language = self.chance.choice(idle or list(self.turns))
        async with self.turns[language]:
            while True:
                if language not in self.producers:
                    self.producers[language] = await self.start(language)
                try:
                    return await self.producers[language].call(command, *arguments)
                except Killed:
                    del self.producers[language]

    async def append(self, kind: str, delay_ms: int = 0, size: int = 0) -> None:
        job = Job(f"{kind}-{next(self.numbers)}", kind)
        async with self.step():
            self.model.appending(job, delay_ms)
            (job_id,) = await self.ask("append", job.name, delay_ms, size)
            self.model.appended(job, job_id)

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

    async def take(self, worker: Process, slot: int, timeout_ms: int) -> list[Job]:
        async with self.step():
            match await worker.call("poll", slot, timeout_ms):
                case [name, failures, is_redelivery]:
                    return [self.model.got(worker, name, int(failures), is_redelivery == "1")]
                case _:
                    return []

    async def work_on(self, worker: Process, slot: int, job: Job) -> None:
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
            ended = self.model.ending(job, call, delay_ms)
            answer = await worker.call(call, slot, *[delay_ms] * (call == "retry_after"))
            assert answer == ["1"], f"{worker} has lost {job} before {call}"
            ended()

    async def work(self, language: str) -> None:
        """Runs a worker, and its successors. Sometimes it has two jobs."""
        while True:
            with suppress(Killed):
                worker = await self.start(language)
                await worker.call("join")
                while True:
                    await asyncio.sleep(self.rest_ends - time.monotonic())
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
            process = leader or self.chance.choice(self.processes)
            # Enough kills would rightly make a dead letter of any job.
            is_spared = any(job.crashes >= SUSPECT for job in self.model.held_by(process))
            is_spared |= process.running_call in UNINTERRUPTED
            if self.may_step.is_set() and not is_spared:
                self.kill(process, "at random")

    async def backlog(self) -> dict[str, int]:
        return dict(zip(COUNTED, map(int, await self.ask("backlog")), strict=True))

    async def count(self) -> None:
        while await self.sleep(COUNT_SECONDS):
            async with self.counting:
                self.model.begin_count()
                self.model.check_count(await self.backlog())

    async def states(self) -> dict[Job, str] | None:
        """The states of the jobs during a pause. None if the store has not settled."""
        states = {job: (await self.ask("state", job.id))[0] for job in self.model.in_doubt()}
        settled = [self.model.settle(job, state) for job, state in states.items()]
        unfinished = {job: state for job, state in states.items() if job.states != {"finished"}}
        return unfinished if all(settled) else None

    async def pause(self) -> None:
        """Stops all calls, and checks the counts between two equal lists of states."""
        async with self.counting:
            self.may_step.clear()
            while self.steps:
                await asyncio.sleep(0.01)
            end = time.monotonic() + PATIENCE_SECONDS
            while True:
                before, counts = await self.states(), await self.backlog()
                if before is not None and before == await self.states():
                    break
                assert time.monotonic() < end, f"not settled: {self.model.in_doubt()}"
                await asyncio.sleep(0.05)
            self.model.check_exactly(before, counts)
            self.may_step.set()

    async def pause_at_random(self) -> None:
        while await self.sleep(PAUSE_SECONDS):
            await self.pause()

    async def measure(self) -> None:
        while await self.sleep(1):
            self.sizes.append(disk_usage(self.store))

    async def play(self) -> None:
        self.may_step.set()
        async with asyncio.TaskGroup() as tasks:
            languages = itertools.islice(itertools.cycle(self.commands), WORKERS)
            workers = [tasks.create_task(self.work(language)) for language in languages]
            loops = (self.produce, self.produce_dead_letters, self.kill_at_random, self.count)
            loops += (self.rest_at_random, self.pause_at_random, self.measure)
            await asyncio.wait([tasks.create_task(loop()) for loop in loops])
            end = time.monotonic() + PATIENCE_SECONDS
            while self.model.jobs and time.monotonic() < end:
                await asyncio.sleep(1)
                await self.pause()
            for worker in workers:
                worker.cancel()

    async def play_and_stop(self) -> None:
        try:
            await self.play()
        finally:
            for one in self.processes:
                with suppress(ProcessLookupError):
                    one.process.kill()
                await one.process.communicate()
            self.journal.close()
            self.errors.close()


def disk_usage(directory: Path) -> int:
    size = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):
                size += os.stat(os.path.join(folder, name)).st_blocks * 512
    return size


def judge_end(run: Run) -> None:
    with cairnlog.Store.open(run.store) as store:
        letters = store.scan(topic=f"%DLQ%{GROUP}")
        reasons = {one.text(): one.property("CAIRN_ERROR") or "" for one in letters}
        written = store.max_offset
    print(*(f"{count} {what}" for what, count in sorted(run.model.figures.items())), sep=", ")
    run.model.check_dead_letters(reasons)
    subprocess.run([built("cairnlog"), "verify", run.store], check=True)
    if len(run.sizes) < 4:
        return
    quarter = len(run.sizes) // 4
    # The least size, because the others depend on how many jobs wait by chance.
    sizes = [min(run.sizes[at * quarter :][:quarter]) for at in range(4)]
    print(f"{written >> 20} MiB written; least MiB in each quarter of the time:", end="")
    print("", *(f"{size / 2**20:.1f}" for size in sizes), f"(at most {max(run.sizes) >> 20})")
    if run.seconds >= LONG_RUN_SECONDS:
        assert sizes[3] <= sizes[1] + GROWTH_BYTES, "the directory still grows"
        assert written >= 3 * max(run.sizes), "the directory has kept too much of the log"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("languages", nargs="*", default=[], metavar="LANGUAGE")
    given = parser.parse_args()
    if set(given.languages) - set(LANGUAGES):
        parser.error(f"the languages are {', '.join(LANGUAGES)}")
    folder = Path(tempfile.mkdtemp(prefix="cairnlog-workers-"))
    try:
        # The processes do not name the preset, because the store remembers it.
        options = dict(option.split("=") for option in OPTIONS.split())
        cairnlog.Store.open(folder / "store", preset="jobs", **options).close()
        run = Run(folder, given.languages or list(LANGUAGES), given.minutes * 60)
        asyncio.run(run.play_and_stop())
        judge_end(run)
    except BaseException:
        print(f"SEED={seed()} failed; see {folder}", file=sys.stderr)
        raise
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
