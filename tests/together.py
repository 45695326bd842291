"""Two web servers, workers in three languages and cron jobs share a store, and get signals.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import random
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import cairnlog
from build_outputs import CHECKOUT, c_program, java_program
from seeds import seed
from web_server import GUNICORN, PATIENCE_SECONDS, UVICORN, WebServer

PROGRAMS = CHECKOUT / "tests" / "languages"
CRON_JOB = [sys.executable, str(CHECKOUT / "tests" / "cron_job.py")]
# Ended by itself, or by one of the signals. Java adds 128 to the number of a signal.
GOOD_ENDS = {0, 128 + signal.SIGHUP, 128 + signal.SIGTERM, -signal.SIGHUP, -signal.SIGTERM}


class Jobs:
    """Processes that do the same work. After a signal the next one begins at once, while the last
    one may still be ending."""

    def __init__(self, name: str, command: list[str]) -> None:
        self._name = name
        self._command = command
        self._processes: list[tuple[subprocess.Popen[bytes], Path]] = []
        self._start()

    def _start(self) -> None:
        output = Path(f"log {self._name} {len(self._processes)}")
        with output.open("wb") as log, Path("errors").open("ab") as errors:
            process = subprocess.Popen(self._command, stdout=log, stderr=errors)
        self._processes.append((process, output))

    def wait_for_more(self) -> None:
        """Waits until the newest process has done something."""
        process, output = self._processes[-1]
        end = time.monotonic() + PATIENCE_SECONDS
        while output.stat().st_size == 0:
            assert process.poll() is None, f"{output} has ended"
            assert time.monotonic() < end, f"{output} has nothing to do"
            time.sleep(0.01)

    def _signal(self, number: signal.Signals) -> None:
        self._processes[-1][0].send_signal(number)
        self._start()

    def hup(self) -> None:
        self._signal(signal.SIGHUP)

    def term(self) -> None:
        self._signal(signal.SIGTERM)

    def kill(self) -> None:
        self._signal(signal.SIGKILL)

    def end(self, how: signal.Signals | None = None) -> dict[Path, bool]:
        """Waits for all processes. Returns their output, and whether they were killed."""
        if how:
            self._processes[-1][0].send_signal(how)
        for process, output in self._processes:
            ended = process.wait(PATIENCE_SECONDS)
            assert ended in GOOD_ENDS | {-signal.SIGKILL}, f"{output} has ended with {ended}"
        return {output: process.returncode < 0 for process, output in self._processes}


def wait_until_done(store: cairnlog.Store, group: str) -> None:
    """Waits until a group has acknowledged all messages."""
    end = time.monotonic() + PATIENCE_SECONDS
    while (queues := store.group_progress(group)) == [] or any(queue.lag for queue in queues):
        assert time.monotonic() < end, f"{group} does not go on: {queues}"
        time.sleep(0.01)


def check_work(outputs: dict[Path, bool], stored: set[str]) -> None:
    """Checks that all orders are done, and that none began again except those that a killed worker
    had not acknowledged."""
    workers: dict[str, list[str]] = {}
    done = set()
    for output, was_killed in outputs.items():
        lines = re.findall(r"^(begins|done) (order .*)\n", output.read_text(), re.MULTILINE)
        done |= {order for what, order in lines if what == "done"}
        in_hand = lines[-1][1] if was_killed and lines else None
        for what, order in lines:
            if what == "begins" and order != in_hand:
                workers.setdefault(order, []).append(output.name)
    assert done == stored, f"not done: {stored - done}; not stored: {done - stored}"
    again = {order: names for order, names in workers.items() if len(names) > 1}
    assert not again, f"began again, but no killed worker had it in hand: {again}"


def together(signals: int) -> tuple[list[str], int]:
    """Returns the orders that the web servers acknowledged, and how many processes were killed that
    charge for them."""
    folder, chance = Path.cwd(), random.Random(seed())
    with cairnlog.Store.open("orders", shared=True) as store:
        store.create_topic("orders", 8)
    workers = [
        Jobs("python", [sys.executable, str(PROGRAMS / "work.py"), "orders"]),
        Jobs("java", [*java_program(PROGRAMS / "Work.java", folder), "orders"]),
        Jobs("c", [*c_program(PROGRAMS / "work.c", folder), "orders"]),
    ]
    cron = Jobs("cron", CRON_JOB)
    with WebServer(GUNICORN) as one, WebServer(UVICORN, 8001, how="--workers 4") as two:
        programs = [one, two, cron, *workers]
        moves: list[tuple[WebServer | Jobs, str]] = []
        for _ in range(signals):
            if not moves:
                moves = [(program, how) for program in programs for how in ("hup", "term", "kill")]
                chance.shuffle(moves)
            program, how = moves.pop()
            program.wait_for_more()
            getattr(program, how)()
        for program in programs:
            program.wait_for_more()
    killed = one.killed + two.killed + sum(cron.end().values())
    with cairnlog.Store.open("orders", shared=True) as store:
        wait_until_done(store, "shipping")
        stored = {message.text() for message in store.scan(topic="orders")}
        outputs: dict[Path, bool] = {}
        for worker in workers:
            outputs |= worker.end(signal.SIGTERM)
    check_work(outputs, stored)
    return one.answered + two.answered, killed
