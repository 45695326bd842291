"""Scenarios that fill the small disk of a job queue, while its processes are killed.

In each round the workers rest, a backlog grows, and the workers resume. The rounds take turns:

| Event | The disk |
|---|---|
| `limit` | is filled by the backlog, until the store refuses new jobs |
| `full` | is filled completely by another file, which stays until the backlog has ended |
| `flood` | is filled by a file that also takes the space that the store frees, for some seconds |

Then the backlog must end, the store must free its files, and it must accept jobs again. While the
disk is short of space, a call that writes a record may fail, and the dispatcher may be blocked. In
a flood, the next leader may be unable to open the store, so each call may fail.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import asyncio
import errno
import itertools
import math
import shutil
import subprocess
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from durability.workers.crashes import JOB_QUEUE, MAX_BODY_BYTES, Crashes
from durability.workers.judge import Job
from durability.workers.model import COUNTED
from durability.workers.scenario import Killed, Scenario, Worker

EVENTS = ("limit", "full", "flood")
WRITING_CALLS = ("append", "cancel", "retry", "retry_after", "give_up")
DISK_BYTES = 32 << 20
FLOOD_SECONDS = 5
# The mean time between two kills.
KILL_SECONDS = 0.7
# The store refuses new jobs above this share of the disk. It measures the disk once a second.
LIMIT = 0.9
# An idle store may keep two log files, and one more for its unique keys and dead letters. Its other
# files are the ballast, the index, the queues and the space for the next jobs.
MAX_LOG_FILES, MAX_IDLE_BYTES = 3, 8 << 20


class Disk:
    """A file system in memory. It needs a mount namespace, and ends with it."""

    def __init__(self, directory: Path) -> None:
        self.directory, self._filler = directory, directory / "filler"
        directory.mkdir()
        mount = ["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", directory]
        subprocess.run(mount, check=True)

    def share_used(self) -> float:
        return shutil.disk_usage(self.directory).used / DISK_BYTES

    def store_bytes(self) -> int:
        """Also counts the deleted files that a process still has open."""
        filler = self._filler.stat().st_blocks * 512 if self._filler.exists() else 0
        return shutil.disk_usage(self.directory).used - filler

    def fill(self) -> None:
        with self._filler.open("ab", buffering=0) as file:
            try:
                while file.write(bytes(1 << 16)) == 1 << 16:
                    pass
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def free(self) -> None:
        self._filler.unlink(missing_ok=True)

    def unmount(self) -> None:
        subprocess.run(["umount", "--lazy", self.directory], check=True)


class OnSmallDisk(Scenario):
    """The rounds. A subclass has the producers and workers."""

    events = EVENTS
    rounds = 12
    keeps_log = False

    def __init__(self, folder: Path, given: argparse.Namespace) -> None:
        super().__init__(folder, given)
        self.disk = Disk(folder / "disk")
        self.store = self.disk.directory / "store"
        # From the beginning of a flood until the store has recovered from it.
        self.is_flooded = False

    async def rest(self) -> None:
        raise NotImplementedError

    async def resume(self) -> None:
        raise NotImplementedError

    async def append_one(self) -> bool:
        """Appends a job of a random size. Returns false if the store refuses it."""
        raise NotImplementedError

    async def backlog(self) -> dict[str, int]:
        raise NotImplementedError

    def refused(self, call: str, status: str) -> None:
        is_writing = call in WRITING_CALLS or status == "DISPATCH_BLOCKED"
        may_fail = self.is_flooded or (self.may_lack_room and is_writing)
        # Only new jobs must leave the reserve of the disk alone.
        if not may_fail or (status == "DISK_USAGE_HIGH" and call != "append"):
            super().refused(call, status)
        self.judge.figures[f"times {status} in {call}"] += 1

    def log_files(self) -> int:
        return len(list((self.store / "commitlog").iterdir()))

    async def eventually(self, fault: str, is_so: Callable[[], Awaitable[bool]]) -> None:
        end = time.monotonic() + self.patience_seconds
        while not await is_so():
            assert not self.failures, "\n".join(self.failures)
            assert time.monotonic() < end, (
                f"{fault}: {await self.backlog()}, {self.log_files()} log files, the store has "
                f"{self.disk.store_bytes() >> 10} KiB, the disk {self.disk.share_used():.0%}"
            )
            await asyncio.sleep(0.1)

    async def drain(self) -> None:
        """Waits until no job is left. The time limit begins again whenever the backlog is smaller
        than ever, because the time for a whole backlog depends on the machine."""
        fewest = math.inf

        async def has_shrunk() -> bool:
            nonlocal fewest
            counts = await self.backlog()
            unfinished = counts["ready"] + counts["running"] + counts["scheduled"]
            if unfinished >= fewest:
                return False
            fewest = unfinished
            return True

        await has_shrunk()
        while fewest > 0:
            await asyncio.sleep(0.1)
            await self.eventually("the backlog does not shrink", has_shrunk)

    async def is_freed(self) -> bool:
        return self.log_files() <= MAX_LOG_FILES and self.disk.store_bytes() <= MAX_IDLE_BYTES

    async def grow_backlog(self, share: float) -> None:
        """Appends jobs until they fill a share of the disk, or the store refuses one."""
        while self.disk.share_used() < share:
            self.may_lack_room |= self.disk.share_used() > LIMIT - 0.1
            if not await self.append_one():
                return
            if self.disk.share_used() > LIMIT:
                await asyncio.sleep(0.2)
        assert share < 1, "the store has accepted new jobs until the disk was full"

    async def flood(self) -> None:
        end = time.monotonic() + FLOOD_SECONDS
        while time.monotonic() < end:
            self.disk.fill()
            await asyncio.sleep(0.005)
        self.note("the disk is freed")
        self.disk.free()

    async def play_round(self, event: str) -> None:
        self.note("round", event)
        self.judge.figures[f"times {event}"] += 1
        await self.rest()
        await self.grow_backlog(1 if event == "limit" else self.chance.uniform(0.3, LIMIT))
        self.may_lack_room, begin = True, time.monotonic()
        if event != "limit":
            self.note("the disk is filled")
            self.disk.fill()
        async with asyncio.TaskGroup() as tasks:
            if event == "flood":
                self.is_flooded = True
                tasks.create_task(self.flood())
            await self.resume()
            for _ in range(20):
                await self.append_one()
        await self.drain()
        await self.eventually("the files are not freed", self.is_freed)
        self.note("drained:", self.log_files(), "log files,", self.disk.store_bytes(), "bytes")
        self.judge.figures["seconds to drain"] += round(time.monotonic() - begin)
        self.disk.free()
        await self.eventually("new jobs are still refused", self.append_one)
        self.may_lack_room = self.is_flooded = False

    async def play_rounds(self) -> None:
        events = itertools.cycle(self.given.events or self.events)
        for event in itertools.islice(events, self.given.rounds or self.rounds):
            await self.play_round(event)

    def run(self) -> None:
        try:
            super().run()
        except BaseException:
            subprocess.run(["cp", "-a", self.store, self.folder], check=False)
            raise
        finally:
            self.disk.unmount()


class FullDisk(OnSmallDisk):
    """The scenario `full-disk`. Each language has a producer, a worker that polls and a listener.
    They work by themselves, so a kill can meet any call. Resting workers have ended.
    Sometimes the producers end, too, so that the store is closed and opened on the full disk."""

    # A job that waits for room can be in many killed workers, and must not die of that.
    CONSUMER = "retry_delays=50ms max_crashes=0"

    def __init__(self, folder: Path, given: argparse.Namespace) -> None:
        super().__init__(folder, given)
        self.roles: dict[Worker, str] = {}
        # Held during a kill and its failover, and while the workers end.
        self.changing = asyncio.Lock()
        self.key = "k"

    async def add(self, language: str, role: str) -> None:
        work_ms = self.chance.choice((0, 10, 30))
        commands = {
            "producer": [],
            "poller": [f"subscribe {self.CONSUMER}", f"work {work_ms}"],
            "listener": [f"listen {work_ms} {self.group} {self.topic} {self.CONSUMER}"],
        }[role]
        flush_mode = self.chance.choice(("async", "sync"))
        worker = await self.start(language)
        for command in (f"open {JOB_QUEUE} flush_mode={flush_mode}", *commands):
            await self.insist(worker, command)
        self.roles[worker] = role

    async def producer(self) -> Worker:
        def producers() -> list[Worker]:
            return [one for one in self.workers if self.roles.get(one) == "producer"]

        await self.until("a producer runs", producers)
        return self.chance.choice(producers())

    async def end(self, *roles: str) -> None:
        ending = [one for one in self.workers if self.roles[one] in roles]
        for worker in ending:
            self.end_worker(worker)
        await self.until("the workers end", lambda: all(one.has_ended for one in ending))

    async def rest(self) -> None:
        await self.drain()
        async with self.changing:
            await self.end("poller", "listener")

    async def resume(self) -> None:
        async with self.changing:
            if self.workers and not self.is_flooded and self.chance.random() < 0.5:
                self.judge.figures["restarts of all processes"] += 1
                await self.end("producer")
            roles = {"producer", "poller", "listener"} - {self.roles[one] for one in self.workers}
            pairs = itertools.product(self.commands, sorted(roles))
            await asyncio.gather(*(self.add(language, role) for language, role in pairs))

    async def append_one(self) -> bool:
        name = f"m{next(self.numbers)}" + "!" * (self.chance.random() < 0.1)
        job = Job(name, spaces=self.chance.randrange(MAX_BODY_BYTES))
        job.delay_ms = self.chance.choices((0, 20, 1000, 5000), (85, 5, 5, 5))[0]
        if self.chance.random() < 0.3:
            job.unique_key = name
        elif job.delay_ms:
            job.key = self.key
        producer = await self.producer()
        producer.append([job])
        if self.chance.random() < 0.03:
            producer.cancel(self.key)
            self.key = f"k{next(self.numbers)}"
        await self.until("a call returns", lambda: producer.has_ended or not producer.unanswered)
        if producer.is_killed:
            # The leader may still carry out its calls. A later cancel would race with them.
            self.key = f"k{next(self.numbers)}"
            return await self.append_one()
        return job.append == "acknowledged"

    async def backlog(self) -> dict[str, int]:
        while True:
            with suppress(Killed):
                counts = await self.insist(await self.producer(), "backlog")
                return dict(zip(COUNTED, map(int, counts), strict=True))

    async def kill_at_random(self) -> None:
        while True:
            await asyncio.sleep(self.chance.uniform(0, 2 * KILL_SECONDS))
            async with self.changing:
                leader = self.leader() if self.chance.random() < 0.5 else None
                worker = leader or self.chance.choice(self.workers)
                self.kill(worker, "on a full disk" if self.disk.share_used() > LIMIT else "")
                await self.add(worker.language, self.roles[worker])
                await self.until(f"{worker.name} ends", lambda one=worker: one.has_ended)
                # Acknowledgements may get lost if their process is killed before the next leader
                # has them. It has them before it counts.
                await asyncio.gather(*(self.insist(one, "backlog") for one in self.workers))

    async def play(self) -> None:
        self.create_store(f"preset=jobs {JOB_QUEUE}").close()
        await self.resume()
        async with asyncio.TaskGroup() as tasks:
            killing = tasks.create_task(self.kill_at_random())
            await self.play_rounds()
            await self.rest()
            async with self.changing:
                killing.cancel()
        await self.end_workers()


class FullDiskCrashes(OnSmallDisk, Crashes):
    """The scenario `full-disk-crashes`: all rules of `crashes` hold on a full disk, too. A worker
    gives a job back if the disk has no room for its retry or dead letter."""

    # If the repetition of an append were refused, the model would not know whether the job exists.
    uninterrupted = (*Crashes.uninterrupted, "append")
    backlog = Crashes.backlog
    # The model needs an answer to each of its questions, so there is no flood.
    events = ("limit", "full")
    rounds = 4

    async def rest(self) -> None:
        self.rest_ends = math.inf

    async def resume(self) -> None:
        self.rest_ends = 0

    async def append_one(self) -> bool:
        kind = self.chance.choices(("plain", "hopeless", "killer"), (995, 4, 1))[0]
        delay_ms = self.chance.choices((0, 20, 1000, 5000), (85, 5, 5, 5))[0]
        spaces = self.chance.randrange(MAX_BODY_BYTES) if kind == "plain" else 0
        return await self.append(kind, delay_ms, spaces)

    async def load(self) -> None:
        await self.play_rounds()
        self.end = time.monotonic()
