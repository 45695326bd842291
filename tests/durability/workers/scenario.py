"""What all scenarios share: the worker processes of one store, and the verdict on that store.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import asyncio
import itertools
import random
import signal
import subprocess
import sys
import time
from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import cairnlog
from durability.workers.judge import Delivery, Job, Judge, Position, Record
from durability.workers.worker import GROUP, TOPIC, fails
from harness.build_outputs import QUICK_JVM, built, c_program, java_program
from harness.log_records import all_records
from harness.seeds import seed
from harness.systems import USES_LINUX

HERE = Path(__file__).resolve().parent
PATIENCE_SECONDS = 120
TIMER_TOPIC = "rmq_sys_wheel_timer"
# Small files, so that a run meets their ends. A busy machine must not make a call fail.
OPTIONS = (
    "segment_size_bytes=1M consume_queue_file_size_bytes=20000 max_hash_slot_num=10000 "
    "sync_flush_timeout_ms=10min page_cache_busy_timeout_ms=10min"
)
# Linux kills a worker when this process ends, also a stopped one. Elsewhere it ends with its input.
ENDS_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL") if USES_LINUX else ()
# For each language, a function that builds the worker in a folder, and returns its command.
PROGRAMS: dict[str, Callable[[Path], list[str]]] = {
    "rust": lambda _: [str(built("cairnlog-test-writer")), "worker"],
    "python": lambda _: [sys.executable, str(HERE / "worker.py")],
    "java": lambda to: java_program(HERE / "Worker.java", to, *QUICK_JVM, "-XX:-UsePerfData"),
    "c": lambda to: c_program(HERE / "worker.c", to),
}

# Gets the words of an answer, with `ok` or `full` first. None if the process has ended in the call.
Note = Callable[[list[str] | None], None]


class Killed(Exception):
    """The scenario has killed the process before it has read the answer."""


class NoRoom(Exception):
    """The disk has no room for a call."""

    def __init__(self, call: str, status: str) -> None:
        super().__init__(f"{call} has failed with {status}")
        self.call, self.status = call, status


def append_command(jobs: list[Job]) -> str:
    texts = (
        f"{job.name},{job.delay_ms or ''},{job.key},{job.unique_key}"
        + (f",{job.spaces}" if job.spaces else "")
        for job in jobs
    )
    return " ".join(["append", *texts])


def take_result(job: Job, result: str) -> None:
    physical_offset, queue_id, queue_offset, is_repeated, *job_id = result.split(",")
    job.position = Position(int(physical_offset), int(queue_id), int(queue_offset))
    job.append, job.id = "acknowledged", "".join(job_id)
    job.is_repeated = is_repeated.lower() == "true"


class Worker(asyncio.SubprocessProtocol):
    """A process of worker.py, or of its equal in another language. It tells the judge what its
    thread or listener reports."""

    def __init__(self, scenario: Scenario, language: str) -> None:
        self.scenario, self.language = scenario, language
        self.name = f"{language}-{len(scenario.started)}"
        self.is_killed = self.has_ended = False
        # The exit statuses with which it may end now.
        self.good_ends: set[int] = set()
        self.unanswered: deque[tuple[str, Note | None]] = deque([("start", None)])
        self.reports = 0
        self._output = b""
        # The command of `call`, until the scenario has its answer.
        self.running_call = ""
        self._callers: list[asyncio.Queue[list[str] | None]] = []
        self._held: dict[tuple[str, int], Delivery] = {}
        self._returned: Delivery | None = None
        # The keys that it has cancelled since it has stored a job.
        self._cancelled: list[str] = []

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.SubprocessTransport)
        self.process = transport
        commands = transport.get_pipe_transport(0)
        assert isinstance(commands, asyncio.WriteTransport)
        self.input = commands

    def send(self, command: str, note: Note | None = None) -> None:
        """Sends a command without waiting. Without `note`, the disk must have room for it."""
        self.unanswered.append((command, note))
        self.scenario.note(self.name, command)
        self.input.write(f"{command}\n".encode())

    async def call(self, command: str) -> list[str]:
        """Sends a command, and returns its answer."""
        if self.is_killed:
            raise Killed
        assert not self.has_ended, "\n".join(self.scenario.failures)
        answers: asyncio.Queue[list[str] | None] = asyncio.Queue()
        self.running_call = call = command.split()[0]
        self.send(command, answers.put_nowait)
        self._callers.append(answers)
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                answer = await answers.get()
        except TimeoutError:
            raise AssertionError(f"{self.name} does not answer {call}") from None
        finally:
            self._callers.remove(answers)
        if self.is_killed:
            raise Killed
        self.running_call = ""
        assert answer, f"{self.name} has failed in {call}"
        if answer[0] == "full":
            raise NoRoom(call, answer[1])
        return answer[1:]

    def append(self, jobs: list[Job]) -> None:
        """Sends an append. The judge gets the jobs when it is clear that the call has begun."""
        judge = self.scenario.judge

        def note(answer: list[str] | None) -> None:
            for job in jobs:
                judge.appending(job)
            match answer:
                case ["ok", *results]:
                    for job, result in zip(jobs, results, strict=True):
                        take_result(job, result)
                        while self._cancelled and job.position and not job.is_repeated:
                            offset = job.position.physical_offset
                            judge.ends_of_cancels[self._cancelled.pop()] = offset
                case ["full", status]:
                    (job,) = jobs
                    job.append = "refused"
                    self.scenario.refused("append", status)

        self.send(append_command(jobs), note)

    def cancel(self, key: str) -> None:
        def note(answer: list[str] | None) -> None:
            self.scenario.judge.cancels[key] = None
            match answer:
                case ["ok", count]:
                    self.scenario.judge.cancels[key] = int(count)
                    self._cancelled.append(key)
                case ["full", status]:
                    self.scenario.refused("cancel", status)

        self.send(f"cancel {key}", note)

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        *lines, self._output = (self._output + data).split(b"\n")
        for line in lines:
            self.scenario.note(self.name, line.decode())
            try:
                self._read(line.decode().split())
            except Exception as error:
                self.scenario.failures.append(f"{self.name} has printed {line!r}: {error!r}")
        self.scenario.has_read(self)

    def _read(self, words: list[str]) -> None:
        match words:
            case ["ok" | "full", *_]:
                command, note = self.unanswered.popleft()
                self.scenario.answers += 1
                if note:
                    note(words)
                else:
                    assert words[0] == "ok", f"no room for {command}"
            case ["waits", call, status]:
                self.scenario.refused(call, status)
            case _:
                self._report(words[0], " ".join(words[1:-1]), int(words[-1]))

    def _report(self, what: str, name: str, attempt: int) -> None:
        self.reports += 1
        call = "retry" if fails(name, attempt) else "acknowledge"
        if what in ("got", "begins"):
            self._confirm_return()
            self._held[name, attempt] = self.scenario.judge.got(self.name, name, attempt)
        delivery = self._held[name, attempt]
        states = {"got": "ending", "begins": "running", "returns": "ending", "finished": "ended"}
        delivery.call, delivery.state = call, (states | {"refused": "refused"})[what]
        if what == "returns":
            self._returned = delivery

    def _confirm_return(self) -> None:
        """A listener has ended its last attempt when it begins the next one, or ends in order."""
        if self._returned:
            is_doubtful = self._returned.call == "retry" and self.scenario.may_lack_room
            self._returned.state, self._returned = "doubtful" if is_doubtful else "ended", None

    def signal(self, number: signal.Signals) -> None:
        self.scenario.note(self.name, "gets", number.name)
        self.process.send_signal(number)

    def connection_lost(self, error: Exception | None) -> None:
        """The process has ended, and all its output is read."""
        self.has_ended, status = True, self.process.get_returncode()
        self.process.close()
        if status not in self.good_ends:
            self.scenario.failures.append(f"{self.name} has ended with {status}")
        if not self.is_killed:
            self._confirm_return()
        if self.unanswered and (note := self.unanswered[0][1]):
            note(None)
        for answers in self._callers:
            answers.put_nowait(None)


class Scenario:
    """One run on one store. A subclass says in `play` what happens."""

    languages: tuple[str, ...] = ("python", "java", "c")
    events: tuple[str, ...] = ()
    group, topic = GROUP, TOPIC
    keeps_log = True
    """False if retention deletes the log."""
    may_lack_room = False
    patience_seconds = PATIENCE_SECONDS

    def __init__(self, folder: Path, given: argparse.Namespace) -> None:
        self.folder, self.store, self.given = folder, folder / "store", given
        self.chance, self.judge, self.numbers = random.Random(seed()), Judge(), itertools.count()
        self.journal, self.errors = (folder / "journal").open("w"), (folder / "errors").open("ab")
        chosen = [one for one in self.languages if one in (given.languages or PROGRAMS)]
        self.commands = {language: PROGRAMS[language](folder) for language in chosen}
        self.started: list[Worker] = []
        # The workers that the scenario uses now.
        self.workers: list[Worker] = []
        self._spares: dict[str, Worker] = {}
        self.answers = 0
        self.failures: list[str] = []

    async def play(self) -> None:
        raise NotImplementedError

    def has_read(self, worker: Worker) -> None:
        """Called after each piece of a worker's output."""

    def refused(self, call: str, status: str) -> None:
        self.failures.append(f"{call} has failed with {status}")

    def note(self, *words: object) -> None:
        print(f"{time.monotonic():.3f}", *words, file=self.journal)

    def create_store(self, options: str) -> cairnlog.Store:
        named = dict(option.split("=") for option in options.split())
        return cairnlog.Store.open(self.store, **named)  # type: ignore[arg-type]

    async def _spawn(self, language: str) -> Worker:
        command = [*ENDS_WITH_PARENT, *self.commands[language], str(self.store)]
        worker = Worker(self, language)
        self.started.append(worker)
        loop = asyncio.get_running_loop()
        await loop.subprocess_exec(lambda: worker, *command, stderr=self.errors)
        return worker

    async def start(self, language: str, *commands: str, with_spare: bool = False) -> Worker:
        """Starts a worker, and sends it commands. A spare lets the next one begin at once."""
        worker = self._spares.pop(language, None) or await self._spawn(language)
        self.workers.append(worker)
        for command in commands:
            worker.send(command)
        if with_spare:
            self._spares[language] = await self._spawn(language)
        return worker

    def leader(self) -> Worker | None:
        """The file `abort` names the process that writes the store."""
        with suppress(FileNotFoundError):
            pid = (self.store / "abort").read_text().strip()
            return next((one for one in self.workers if str(one.process.get_pid()) == pid), None)
        return None

    def kill(self, worker: Worker, why: str = "") -> None:
        role = "leader" if worker is self.leader() else "client"
        self.judge.figures[f"{role}s killed {why}".strip()] += 1
        self.judge.killed(worker.name)
        self.note(worker.name, "is a", role)
        worker.is_killed, worker.good_ends = True, {-signal.SIGKILL}
        worker.signal(signal.SIGKILL)
        self.workers.remove(worker)

    async def until(self, what: str, is_so: Callable[[], object], pause: float = 0.002) -> None:
        end = time.monotonic() + self.patience_seconds
        while not self.failures and not is_so():
            if time.monotonic() > end:
                busy = {w.name: w.unanswered[0][0][:80] for w in self.workers if w.unanswered}
                raise AssertionError(f"waited in vain until {what}; unanswered: {busy}")
            await asyncio.sleep(pause)
        assert not self.failures, "\n".join(self.failures)

    async def insist(self, worker: Worker, command: str) -> list[str]:
        """Repeats a call until the disk has room for it."""
        end = time.monotonic() + self.patience_seconds
        while True:
            try:
                return await worker.call(command)
            except NoRoom as error:
                self.refused(error.call, error.status)
            assert not self.failures, "\n".join(self.failures)
            assert time.monotonic() < end, f"{worker.name} still has no room for {command}"
            await asyncio.sleep(0.1)

    async def until_idle(self, *workers: Worker) -> None:
        await self.until("calls return", lambda: not any(one.unanswered for one in workers))

    def end_worker(self, worker: Worker) -> None:
        """Lets a worker close the store and end."""
        if worker in self.workers:
            self.workers.remove(worker)
            worker.send("close")
        worker.good_ends = {0}
        worker.input.close()

    async def end_workers(self) -> None:
        for worker in [*self.workers, *self._spares.values()]:
            self.end_worker(worker)
        await self.until_all_end()

    async def until_all_end(self) -> None:
        await self.until("the workers end", lambda: all(one.has_ended for one in self.started))

    async def _play_and_stop(self) -> None:
        try:
            await self.play()
        finally:
            left = [one for one in self.started if hasattr(one, "process") and not one.has_ended]
            for worker in left:
                worker.process.close()
            while not all(worker.has_ended for worker in left):
                await asyncio.sleep(0.01)
            self.journal.close()
            self.errors.close()

    def read_store(self) -> tuple[list[Record], dict[str, str]]:
        """The jobs of the producers, without retries and the records that cancel, and the reason
        of each dead letter."""
        log, reasons = [], {}
        with cairnlog.Store.open_reader(self.store) as reader:
            for one in all_records(reader):
                waits = one.topic == TIMER_TOPIC
                topic = one.property("REAL_TOPIC") if waits else one.topic
                if topic == f"%DLQ%{self.group}":
                    reasons[one.text().rstrip()] = one.property("CAIRN_ERROR") or ""
                elif topic == self.topic and not one.property("TIMER_DEL_UNIQKEY"):
                    position = Position(one.physical_offset, one.queue_id, one.queue_offset)
                    log.append(Record(one.text().rstrip(), position, waits))
        return log, reasons

    def figures(self) -> str:
        jobs, deliveries = self.judge.jobs.values(), self.judge.deliveries.values()
        counts = Counter(f"appends {job.append}" for job in jobs) + self.judge.figures
        counts["delayed"] = sum(job.delay_ms > 0 for job in jobs)
        counts["duplicates of a unique key"] = sum(job.is_repeated for job in jobs)
        counts["cancelled"] = sum(count or 0 for count in self.judge.cancels.values())
        counts["deliveries"] = sum(map(len, deliveries))
        counts["retried"] = sum(any(one.attempt for one in some) for some in deliveries)
        return ", ".join(f"{count} {what}" for what, count in sorted(counts.items()) if count)

    def run(self) -> None:
        """Plays the scenario, and judges it. A broken rule is an AssertionError."""
        asyncio.run(self._play_and_stop())
        print(self.figures(), flush=True)
        log, reasons = self.read_store()
        found = self.failures + self.judge.faults(log if self.keeps_log else None, reasons)
        (self.folder / "faults").write_text("".join(f"{fault}\n" for fault in found))
        kinds = Counter(fault.partition(":")[0] for fault in found)
        assert not found, "\n".join([f"{dict(kinds)}, such as", *found[:10]])
        subprocess.run([built("cairnlog"), "verify", self.store], check=True)
