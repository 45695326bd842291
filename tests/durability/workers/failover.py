"""The scenario `failover`: takes the leader of a shared store away, again and again.

Each language has two workers, of which one has `flush_mode=sync`. All append, cancel and consume.
In each round, one of the events happens while they are at work. No call of a worker that lives may
fail.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import asyncio
import itertools
import random
import signal
from collections.abc import Iterator
from pathlib import Path

import cairnlog
from durability.workers.judge import Job
from durability.workers.scenario import OPTIONS, PROGRAMS, Scenario, Worker

EVENTS = ("kill", "close", "stop-continue", "stop-kill", "kill-client", "setting")
# So many calls wait in the input of each worker, so that an event finds it at work.
CALLS_AHEAD = 12
SHARED = f"shared=true max_index_num=50000 {OPTIONS}"


def calls(chance: random.Random, numbers: Iterator[int]) -> Iterator[list[Job] | str]:
    """The endless work of a producer: the jobs of an append, or a key to cancel. It cancels each
    key of its delayed jobs at most once."""

    def job(key: str) -> Job:
        number = next(numbers)
        new = Job(f"m{number}" + "!" * (chance.random() < 0.1))
        if chance.random() < 0.3:
            new.delay_ms = chance.choice((1, 20, 200, 1000))
        if chance.random() < 0.3:
            # All workers draw from the same few keys.
            new.unique_key = f"u{number // 4 - chance.randrange(100)}"
        elif new.delay_ms:
            new.key = key
        return new

    while True:
        key = f"k{next(numbers)}"
        for _ in range(chance.randint(1, 5)):
            yield [job(key) for _ in range(chance.choice((1, 1, 1, 1, 1, 2, 3, 5, 8, 40)))]
        if chance.random() < 0.6:
            yield key


class Failover(Scenario):
    languages = tuple(PROGRAMS)
    events = EVENTS
    patience_seconds = 60

    def __init__(self, folder: Path, given: argparse.Namespace) -> None:
        super().__init__(folder, given)
        self.round, self.is_feeding = 0, False
        self.flush_modes: dict[Worker, str] = {}
        # The work of each worker that has the store open.
        self.calls: dict[Worker, Iterator[list[Job] | str]] = {}

    def has_read(self, worker: Worker) -> None:
        while self.is_feeding and worker in self.calls and len(worker.unanswered) < CALLS_AHEAD:
            call = next(self.calls[worker])
            if isinstance(call, str):
                worker.cancel(call)
            else:
                worker.append(call)

    def opening(self, language: str, flush_mode: str, setting: str = "") -> list[str]:
        commands = [f"open {SHARED} flush_mode={flush_mode} {setting}".strip()]
        if language != "rust":
            commands += ["subscribe start_from=first retry_delays=50ms max_crashes=0", "work 0"]
        return commands

    def open(self, worker: Worker, setting: str = "") -> None:
        for command in self.opening(worker.language, self.flush_modes[worker], setting):
            worker.send(command)
        self.calls[worker] = calls(random.Random(self.chance.random()), self.numbers)

    async def close(self, worker: Worker) -> None:
        del self.calls[worker]
        worker.send("close")
        await self.until_idle(worker)

    async def add(self, language: str, flush_mode: str) -> None:
        worker = await self.start(language, *self.opening(language, flush_mode), with_spare=True)
        self.flush_modes[worker] = flush_mode
        self.calls[worker] = calls(random.Random(self.chance.random()), self.numbers)

    async def happen(self, event: str, worker: Worker) -> None:
        if event.startswith("stop"):
            worker.signal(signal.SIGSTOP)
            # Some stops are longer than a poll waits.
            await asyncio.sleep(self.chance.choice((0.01, 0.1, 0.5)))
        if event == "stop-continue":
            worker.signal(signal.SIGCONT)
        elif event == "close":
            await self.close(worker)
            self.open(worker)
        elif event == "setting":
            self.open(worker, f"transaction_check_max={100 + self.round}")
            opening = worker.unanswered[0]
            await self.until("the store opens", lambda: opening not in worker.unanswered)
        else:
            self.is_feeding = False
            self.kill(worker)
            # The successor opens the store during the failover.
            await self.add(worker.language, self.flush_modes[worker])
            await self.until(f"{worker.name} ends", lambda: worker.has_ended)

    async def play_round(self, event: str) -> None:
        await self.until("a worker leads", self.leader)
        leader = self.leader()
        client = self.chance.choice([one for one in self.workers if one is not leader])
        worker = client if event in ("kill-client", "setting") else leader
        assert worker and leader
        self.judge.figures[f"times {event}"] += 1
        self.judge.figures[f"rounds led by {leader.language}"] += 1
        self.note("round", self.round, event, worker.name, "led by", leader.name)
        if event == "setting":
            await self.close(client)
        self.is_feeding, moment = True, self.answers + self.chance.randint(1, 60)
        for one in self.workers:
            self.has_read(one)
        await self.until("calls return", lambda: self.answers >= moment)
        await self.happen(event, worker)
        self.is_feeding = False
        # Acknowledgements may get lost if their process is killed before the next leader has them.
        for one in self.workers:
            one.send("join")
        await self.until_idle(*self.workers)

    async def finish(self) -> None:
        """Waits until all jobs are done, and ends the workers."""
        late = []
        with cairnlog.Store.open(self.store, shared=True) as store:

            def is_done() -> bool:
                end = store.max_offset
                waiting = store.delays().count
                store.wait_dispatched(end, self.patience_seconds)
                waiting += sum(queue.lag for queue in store.group_progress(self.group))
                return waiting == 0 and store.max_offset == end

            try:
                await self.until("all jobs are done", is_done, 0.1)
            except AssertionError as error:
                # The judge names the jobs.
                late = [f"{error}; {[q for q in store.group_progress(self.group) if q.lag]}"]
        await self.end_workers()
        self.failures += late

    async def play(self) -> None:
        with self.create_store(SHARED) as store:
            store.create_topic(self.topic, 8)
        for flush_mode, language in itertools.product(("async", "sync"), self.commands):
            await self.add(language, flush_mode)
        await self.until_idle(*self.workers)
        for event in self.chance.choices(self.given.events or EVENTS, k=self.given.rounds or 200):
            self.round += 1
            await self.play_round(event)
        await self.finish()
