"""Measures appends of several processes, beside threads in one process and other stores.

    make bench-processes

First come durable appends, then small messages that a second process appends in batches. Last, it
measures how long the others wait when the process that writes to a shared store is killed, and
whether this grows with the number of kills.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import importlib
import os
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import TypeVar

import cairnlog
from suite.cases import touch_memory

ROOT = Path(__file__).resolve().parent.parent
PEERS = ROOT / "target" / "peers"
SECONDS, KILLS, BATCH, BODY = 2.0, 100, 500, b"x" * 1024

Append = Callable[[], object]
Figure = TypeVar("Figure")


def ours(directory: str, *, shared: bool) -> Append:
    store = cairnlog.Store.open(directory, shared=shared, flush_mode="sync")
    return lambda: store.append("orders", BODY)


def sqlite(directory: str) -> Append:
    database = sqlite3.connect(f"{directory}/queue.db", timeout=60, isolation_level=None)
    database.execute("pragma journal_mode=wal")
    database.execute("pragma synchronous=full")
    database.execute("create table if not exists queue(id integer primary key, body blob)")
    return lambda: database.execute("insert into queue(body) values (?)", (BODY,))


def lmdb(directory: str) -> Append:
    # Only this benchmark has the package.
    sys.path.append(str(PEERS / "python"))
    database = importlib.import_module("lmdb").open(directory, map_size=1 << 32)

    def append() -> None:
        with database.begin(write=True) as transaction:
            transaction.put(transaction.id().to_bytes(8, "big"), BODY, append=True)

    return append


def batches(directory: str) -> Append:
    store = cairnlog.Store.open(directory, shared=True)
    messages = [cairnlog.Message("orders", b"x" * 100)] * BATCH
    return lambda: store.append_many(messages)


def timed(append: Append, seconds: float) -> list[float]:
    """Appends for some time. Returns how long each append took."""
    took, now = [], time.monotonic()
    end = now + seconds
    while now < end:
        append()
        before, now = now, time.monotonic()
        took.append(now - before)
    return took


def work(kind: str, directory: str, seconds: str) -> None:
    """What each process does. It begins when it is told, and prints how often it has appended, and
    how long the slowest append took."""
    kinds = {"sqlite": sqlite, "lmdb": lmdb, "batches": batches}
    append = kinds[kind](directory) if kind in kinds else ours(directory, shared=True)
    append()
    print("ready", flush=True)
    sys.stdin.readline()
    took = timed(append, float(seconds))
    print(len(took), max(took), flush=True)
    # The process that writes must not go while others still append.
    sys.stdin.read()
    os._exit(0)


def start(kind: str, directory: str, seconds: float) -> subprocess.Popen[str]:
    program = [sys.executable, __file__, "work", kind]
    if kind == "chronicle":
        options = f"@{ROOT}/bench/java-peers/jvm.options"
        classes = f"{PEERS}/java/classes:{PEERS}/java/lib/*"
        program = ["java", options, "-Xms64m", "-cp", classes, "io.cairnlog.peers.OneOfSeveral"]
    process = subprocess.Popen(
        [*program, directory, str(seconds)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout is not None
    assert process.stdout.readline() == "ready\n"
    return process


def go(processes: list[subprocess.Popen[str]]) -> None:
    for process in processes:
        assert process.stdin is not None
        process.stdin.write("go\n")
        process.stdin.flush()


def results(processes: list[subprocess.Popen[str]]) -> Iterator[tuple[int, float]]:
    """What the processes print. Ends them."""
    lines = [process.stdout.readline() for process in processes if process.stdout is not None]
    for process, line in zip(processes, lines, strict=True):
        process.communicate()
        count, slowest = line.split()
        yield int(count), float(slowest)


def by_processes(kind: str, count: int, directory: str) -> float:
    processes = [start(kind, directory, SECONDS) for _ in range(count)]
    go(processes)
    return sum(appends for appends, _ in results(processes)) / SECONDS


def by_threads(count: int, directory: str) -> float:
    append, counts = ours(directory, shared=False), []
    work = [
        threading.Thread(target=lambda: counts.append(len(timed(append, SECONDS))))
        for _ in range(count)
    ]
    for thread in work:
        thread.start()
    for thread in work:
        thread.join()
    return sum(counts) / SECONDS


def wait_after_kill(directory: str) -> float:
    """The longest append of four processes, while the one that writes is killed."""
    writer = start("shared", directory, 60)
    others = [start("shared", directory, 0.6) for _ in range(4)]
    go([writer, *others])
    time.sleep(0.2)
    writer.kill()
    writer.communicate()
    return max(slowest for _, slowest in results(others))


def by_second_process(directory: str) -> float:
    touch_memory()
    with cairnlog.Store.open(directory, shared=True):
        return by_processes("batches", 1, directory) * BATCH


def openings_after_kills(directory: str) -> list[float]:
    """Kills the process that writes every 0.3 s for a minute. Returns how long each next one took
    from its start to its first append."""
    took, end = [], time.monotonic() + 60
    while (begin := time.monotonic()) < end:
        writer = start("shared", directory, 60)
        took.append(time.monotonic() - begin)
        go([writer])
        time.sleep(0.3)
        writer.kill()
        writer.communicate()
    return took


def in_new_directory(measure: Callable[[str], Figure]) -> Figure:
    with tempfile.TemporaryDirectory(dir=ROOT / "target") as directory:
        return measure(directory)


def main() -> None:
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    cases: dict[str, Callable[[int, str], float]] = {
        "threads": by_threads,
        "processes": partial(by_processes, "shared"),
        "SQLite": partial(by_processes, "sqlite"),
        "LMDB": partial(by_processes, "lmdb"),
        "Chronicle Queue": partial(by_processes, "chronicle"),
    }
    for count in (1, 4, 16):
        figures: dict[str, list[float]] = {name: [] for name in cases}
        for _ in range(rounds):
            for name, measure in cases.items():
                figures[name].append(in_new_directory(partial(measure, count)))
        medians = (f"{name} {statistics.median(all_):,.0f}/s" for name, all_ in figures.items())
        print(f"{count}: {', '.join(medians)}", flush=True)
    rate = statistics.median(in_new_directory(by_second_process) for _ in range(rounds))
    print(f"a second process, 100 bytes, {BATCH} in a call: {rate:,.0f}/s", flush=True)
    waits = sorted(in_new_directory(wait_after_kill) for _ in range(KILLS))
    print(f"longest wait after a kill: median {waits[KILLS // 2] * 1000:.0f} ms,", end=" ")
    print(f"99 of 100 in {waits[KILLS * 99 // 100 - 1] * 1000:.0f} ms")
    took = in_new_directory(openings_after_kills)
    first, last = (statistics.median(part) * 1000 for part in (took[1:11], took[-10:]))
    print(f"{len(took)} kills: the first starts take {first:.0f} ms, the last ones {last:.0f} ms")


if __name__ == "__main__":
    if sys.argv[1:2] == ["work"]:
        work(*sys.argv[2:])
    else:
        main()
