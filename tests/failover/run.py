"""Lets workers in Rust, Python and Java share a store, and takes its leader away again and again.

    PYTHONPATH=tests target/venv/bin/python -m failover.run [--rounds N] [EVENT...]

Each language has two workers, of which one has `flush_mode=sync`. All append, cancel and consume;
see worker.py. In each round, one of the events happens while they are at work: by default any of
EVENTS. No call of a worker that lives may fail. At the end, judge.py compares their reports with
the log, and `cairnlog verify` checks the store.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator
from pathlib import Path

import cairnlog
from build_outputs import built, java_program
from failover.judge import History, Position, Record, Report, Sent, faults
from failover.worker import GROUP, TOPIC
from seeds import seed

HERE = Path(__file__).resolve().parent
PATIENCE_SECONDS = 60
TIMER_TOPIC = "rmq_sys_wheel_timer"
EVENTS = ("kill", "close", "stop-continue", "stop-kill", "kill-client", "setting")
# So many calls wait in the input of each worker, so that an event finds it at work.
CALLS_AHEAD = 12
# Small files, so that failovers also meet their ends. A busy machine must not make a call fail.
OPTIONS = (
    "shared=true segment_size_bytes=1M consume_queue_file_size_bytes=20000 "
    "max_hash_slot_num=10000 max_index_num=50000 "
    "sync_flush_timeout_ms=10min page_cache_busy_timeout_ms=10min"
)

# The messages of an append, or any other command.
Call = list[Sent] | str


def calls(chance: random.Random, numbers: Iterator[int]) -> Iterator[Call]:
    """The endless work of a producer. It cancels each key of its delayed jobs at most once."""

    def message(key: str) -> Sent:
        number = next(numbers)
        sent = Sent(f"m{number}" + "!" * (chance.random() < 0.1))
        if chance.random() < 0.3:
            sent.delay_ms = chance.choice((1, 20, 200, 1000))
        if chance.random() < 0.3:
            # All workers draw from the same few keys.
            sent.unique_key = f"u{number // 4 - chance.randrange(100)}"
        elif sent.delay_ms:
            sent.key = key
        return sent

    while True:
        key = f"k{next(numbers)}"
        for _ in range(chance.randint(1, 5)):
            yield [message(key) for _ in range(chance.choice((1, 1, 1, 1, 1, 2, 3, 5, 8, 40)))]
        if chance.random() < 0.6:
            yield f"cancel {key}"


class Worker(asyncio.SubprocessProtocol):
    """A process of worker.py, or of its equal in another language."""

    def __init__(self, run: Run, language: str) -> None:
        self.run, self.language, self.name = run, language, f"{language}-{next(run.processes)}"
        self.errors = run.folder / f"{self.name}.errors"
        self.flush_mode = "async"
        self.is_open = self.has_ended = self.may_end = False
        self.unanswered: deque[Call] = deque(["start"])
        self._calls = calls(random.Random(run.chance.random()), run.numbers)
        self._output = b""
        # The keys that it has cancelled since it has stored a message.
        self._cancelled: list[str] = []

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.SubprocessTransport)
        self.process = transport
        commands = transport.get_pipe_transport(0)
        assert isinstance(commands, asyncio.WriteTransport)
        self.input = commands

    def send(self, call: Call) -> None:
        self.unanswered.append(call)
        if isinstance(call, list):
            for sent in call:
                sent.by = f"{self.name} in round {self.run.round}"
            texts = (f"{m.body},{m.delay_ms or ''},{m.key},{m.unique_key}" for m in call)
            call = "append " + " ".join(texts)
        self.input.write(f"{call}\n".encode())

    def open(self, *settings: str) -> str:
        command = " ".join(["open", OPTIONS, f"flush_mode={self.flush_mode}", *settings])
        self.send(command)
        self.is_open = True
        return command

    def close(self) -> None:
        self.is_open = False
        self.send("close")

    def feed(self) -> None:
        while self.is_open and self.run.is_feeding and len(self.unanswered) < CALLS_AHEAD:
            self.send(next(self._calls))

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        *lines, self._output = (self._output + data).split(b"\n")
        for line in lines:
            match line.decode().split():
                case ["ok", *answer]:
                    self._note(self.unanswered.popleft(), answer)
                    self.run.answers += 1
                case ["got" | "finished" | "refused" as what, body, attempt]:
                    self.run.history.reports.append(Report(self.name, what, body, int(attempt)))
                case _:
                    self.run.failures.append(f"{self.name} has printed {line!r}")
        self.feed()

    def _note(self, call: Call, answer: list[str] | None) -> None:
        history = self.run.history
        if isinstance(call, list):
            history.sent += call
            if answer is not None and len(answer) != len(call):
                self.run.failures.append(f"{len(answer)} results for {call}")
            for sent, result in zip(call, answer or [], strict=False):
                *position, is_repeated = result.split(",")
                sent.position = Position(*map(int, position))
                sent.is_repeated = is_repeated.lower() == "true"
                while self._cancelled and not sent.is_repeated:
                    history.ends_of_cancels[self._cancelled.pop()] = sent.position.physical_offset
        elif call.startswith("cancel"):
            key = call.split()[1]
            history.cancels[key] = int(answer[0]) if answer else None
            self._cancelled.append(key)

    def connection_lost(self, error: Exception | None) -> None:
        """The process has ended, and all its output is read."""
        if self.unanswered:
            self._note(self.unanswered[0], None)
        status = self.process.get_returncode()
        wanted = -signal.SIGKILL if self.name in self.run.history.killed else 0
        if not self.may_end or status != wanted:
            self.run.failures.append(
                f"{self.name} has ended with {status}: {self.errors.read_text()}"
            )
        self.has_ended = True


class Run:
    """The workers of one store."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.store = folder, folder / "store"
        self.chance, self.history = random.Random(seed()), History()
        self.numbers, self.processes = itertools.count(), itertools.count()
        self.round = self.answers = 0
        self.is_feeding = False
        self.failures: list[str] = []
        self.events: Counter[tuple[str, str]] = Counter()
        self.workers: list[Worker] = []
        # A process of each language is started ahead, because that takes long.
        self.spares: dict[str, Worker] = {}
        quick = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")
        self.commands = {
            "rust": [str(built("cairnlog-test-writer")), "worker"],
            "python": [sys.executable, str(HERE / "worker.py")],
            "java": java_program(HERE / "Worker.java", folder, *quick),
        }

    async def until(self, what: str, is_so: Callable[[], object], pause: float = 0.002) -> None:
        end = time.monotonic() + PATIENCE_SECONDS
        while not is_so() and not self.failures:
            if time.monotonic() > end:
                busy = {w.name: str(w.unanswered[0])[:80] for w in self.workers if w.unanswered}
                raise AssertionError(f"waited in vain until {what}; unanswered: {busy}")
            await asyncio.sleep(pause)
        assert not self.failures, "\n".join(self.failures)

    async def until_idle(self, *workers: Worker) -> None:
        await self.until("calls return", lambda: not any(one.unanswered for one in workers))

    async def start(self, language: str) -> Worker:
        # The kernel ends a worker with this process, also a stopped one.
        command = ["setpriv", "--pdeathsig", "KILL", *self.commands[language], str(self.store)]
        worker = Worker(self, language)
        with worker.errors.open("wb") as errors:
            loop = asyncio.get_running_loop()
            await loop.subprocess_exec(lambda: worker, *command, stderr=errors)
        return worker

    async def add(self, language: str, flush_mode: str) -> None:
        worker = self.spares.pop(language, None) or await self.start(language)
        worker.flush_mode = flush_mode
        worker.open()
        self.workers.append(worker)
        self.spares[language] = await self.start(language)

    async def kill(self, worker: Worker) -> None:
        """Kills a worker. Its successor opens the store during the failover."""
        worker.is_open, worker.may_end = False, True
        self.history.killed.add(worker.name)
        worker.process.send_signal(signal.SIGKILL)
        self.is_feeding = False
        self.workers.remove(worker)
        await self.add(worker.language, worker.flush_mode)
        await self.until(f"{worker.name} ends", lambda: worker.has_ended)

    def leader(self) -> Worker | None:
        """The file `abort` names the process that writes the store."""
        try:
            process = (self.store / "abort").read_text().strip()
        except FileNotFoundError:
            return None
        return next((w for w in self.workers if str(w.process.get_pid()) == process), None)

    async def happen(self, event: str, worker: Worker) -> None:
        if event.startswith("stop"):
            worker.process.send_signal(signal.SIGSTOP)
            # Some stops are longer than a poll waits.
            await asyncio.sleep(self.chance.choice((0.01, 0.1, 0.5)))
        if event == "stop-continue":
            worker.process.send_signal(signal.SIGCONT)
        elif event == "close":
            worker.close()
            await self.until_idle(worker)
            worker.open()
        elif event == "setting":
            opening = worker.open(f"transaction_check_max={100 + self.round}")
            await self.until("the store opens", lambda: opening not in worker.unanswered)
        else:
            await self.kill(worker)

    async def play(self, event: str) -> None:
        """Plays one round."""
        await self.until("a worker leads", self.leader)
        leader = self.leader()
        client = self.chance.choice([one for one in self.workers if one is not leader])
        worker = client if event in ("kill-client", "setting") else leader
        assert worker and leader
        self.events[event, (worker if event == "kill-client" else leader).language] += 1
        with (self.folder / "rounds").open("a") as rounds:
            print(
                self.round,
                event,
                worker.name,
                "led by",
                leader.name,
                leader.flush_mode,
                file=rounds,
            )
        if event == "setting":
            client.close()
            await self.until_idle(client)
        self.is_feeding, moment = True, self.answers + self.chance.randint(1, 60)
        for one in self.workers:
            one.feed()
        await self.until("calls return", lambda: self.answers >= moment)
        await self.happen(event, worker)
        self.is_feeding = False
        # Acknowledgements may get lost if their process is killed before the next leader has them.
        for one in self.workers:
            one.send("join")
        await self.until_idle(*self.workers)

    async def finish(self) -> None:
        """Waits until all jobs are done, and ends the workers."""
        with cairnlog.Store.open(self.store, shared=True) as store:

            def is_done() -> bool:
                end = store.max_offset
                waiting = store.delays().count
                store.wait_dispatched(end, PATIENCE_SECONDS)
                waiting += sum(queue.lag for queue in store.group_progress(GROUP))
                return waiting == 0 and store.max_offset == end

            try:
                await self.until("all jobs are done", is_done, 0.1)
            except AssertionError as error:
                # The judge names the jobs.
                late = [f"{error}; {[q for q in store.group_progress(GROUP) if q.lag]}"]
            else:
                late = []
        everybody = [*self.workers, *self.spares.values()]
        for worker in everybody:
            if worker.is_open:
                worker.close()
            worker.may_end = True
            worker.input.close()
        await self.until("the workers end", lambda: all(one.has_ended for one in everybody))
        self.failures += late

    async def play_all(self, rounds: int, events: list[str]) -> None:
        options = dict(option.split("=") for option in OPTIONS.split())
        with cairnlog.Store.open(self.store, **options) as store:  # type: ignore[arg-type]
            store.create_topic(TOPIC, 8)
        for flush_mode, language in itertools.product(("async", "sync"), self.commands):
            await self.add(language, flush_mode)
        await self.until_idle(*self.workers)
        for event in self.chance.choices(events, k=rounds):
            self.round += 1
            await self.play(event)
        await self.finish()


def read_log(store: Path) -> list[Record]:
    """The messages of the producers, without retries and the records that cancel."""
    with cairnlog.Store.open_reader(store) as reader:
        return [
            Record(m.text(), Position(m.physical_offset, m.queue_id, m.queue_offset), waits)
            for m in reader.scan()
            for waits in [m.topic == TIMER_TOPIC]
            if (m.property("REAL_TOPIC") if waits else m.topic) == TOPIC
            and not m.property("TIMER_DEL_UNIQKEY")
        ]


def figures(run: Run) -> str:
    sent, reports = run.history.sent, run.history.reports
    lines = [
        f"{len(sent)} messages: {sum(one.delay_ms > 0 for one in sent)} delayed, "
        f"{sum(one.is_repeated for one in sent)} duplicates of a unique key, "
        f"{sum(count or 0 for count in run.history.cancels.values())} cancelled, "
        f"{sum(one.position is None for one in sent)} in the append of a killed worker, "
        f"{sum(r.what == 'got' and r.attempt > 0 for r in reports)} retried"
    ]
    lines.append("Events, by the language of the leader or of the killed client:")
    for event in EVENTS:
        counts = (f"{language} {run.events[event, language]}" for language in run.commands)
        lines.append(f"{event}: {', '.join(counts)}")
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("events", nargs="*", default=[], metavar="EVENT")
    given = parser.parse_args()
    if set(given.events) - set(EVENTS):
        parser.error(f"the events are {', '.join(EVENTS)}")
    run = Run(Path(tempfile.mkdtemp(prefix="cairnlog-failover-")))
    begin = time.monotonic()
    try:
        asyncio.run(run.play_all(given.rounds, given.events or list(EVENTS)))
        print(f"{run.round} rounds in {time.monotonic() - begin:.0f} s\n{figures(run)}", flush=True)
        found = run.failures + faults(run.history, read_log(run.store))
        (run.folder / "faults").write_text("".join(f"{fault}\n" for fault in found))
        kinds = Counter(fault.partition(":")[0] for fault in found)
        assert not found, "\n".join([f"{dict(kinds)}, such as", *found[:10]])
        subprocess.run([built("cairnlog"), "verify", run.store], check=True)
    except BaseException:
        print(f"SEED={seed()} failed after round {run.round}; see {run.folder}", file=sys.stderr)
        raise
    shutil.rmtree(run.folder)


if __name__ == "__main__":
    main()
