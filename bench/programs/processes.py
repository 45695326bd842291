"""Measures one round of appends by several processes, and prints its figures as JSON.

    processes.py --directory DIR [--processor N] KIND COUNT SECONDS [--java WORD...]

`suite/processes.py` runs it. KIND is a key of `STORES`, for COUNT processes, or one of these:

* `threads`: COUNT threads of one process append durably.
* `chronicle`: COUNT processes run the command after `--java`.
* `reader`: the time from an append until a reader in another process has the message.
"""

import argparse
import importlib
import json
import os
import sqlite3
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from pinning import pinned

import cairnlog

BATCH, BODY, SMALL_BODY = 500, b"x" * 1024, b"x" * 100
# The pause between two messages, so that the reader waits again.
PAUSE_SECONDS = 0.001

Append = Callable[[], object]
Process = subprocess.Popen[str]


def durable(directory: str, *, shared: bool) -> Append:
    store = cairnlog.Store.open(directory, shared=shared, flush_mode="sync")
    return lambda: store.append("orders", BODY)


def sqlite(directory: str) -> Append:
    database = sqlite3.connect(f"{directory}/queue.db", timeout=60, isolation_level=None)
    database.execute("pragma journal_mode=wal")
    database.execute("pragma synchronous=full")
    database.execute("create table if not exists queue(id integer primary key, body blob)")
    return lambda: database.execute("insert into queue(body) values (?)", (BODY,))


def lmdb(directory: str) -> Append:
    database = importlib.import_module("lmdb").open(directory, map_size=1 << 32)

    def append() -> None:
        with database.begin(write=True) as transaction:
            transaction.put(transaction.id().to_bytes(8, "big"), BODY, append=True)

    return append


def batches(directory: str) -> Append:
    store = cairnlog.Store.open(directory, shared=True)
    messages = [cairnlog.Message("orders", SMALL_BODY)] * BATCH
    return lambda: store.append_many(messages)


STORES: dict[str, Callable[[str], Append]] = {
    "shared": partial(durable, shared=True),
    "sqlite": sqlite,
    "lmdb": lmdb,
    "batches": batches,
}


def timed(append: Append, seconds: float) -> list[float]:
    """Appends for some time. Returns how long each append took."""
    took, now = [], time.monotonic()
    end = now + seconds
    while now < end:
        append()
        before, now = now, time.monotonic()
        took.append(now - before)
    return took


def work(kind: str, processor: str, directory: str, seconds: str) -> None:
    """The main function of each process. It begins when it reads a line. Then it prints how often
    it has appended, and how long the slowest append took."""
    append = STORES[kind](directory)
    append()
    print("ready", flush=True)
    sys.stdin.readline()
    with pinned(processor):
        took = timed(append, float(seconds))
    print(len(took), max(took), flush=True)
    # The leader must not end while others still append.
    sys.stdin.read()
    os._exit(0)


def follow(directory: str, count: str) -> None:
    """The main function of the reader. It prints when it got each message."""
    tail = cairnlog.Store.open_reader(directory).tail("orders", 0, timeout=60)
    next(tail)
    print("ready", flush=True)
    print(json.dumps([time.monotonic() for _ in zip(range(int(count)), tail, strict=False)]))


def start(command: list[str]) -> Process:
    """Starts a process, and waits until it is ready."""
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdout is not None
    if process.stdout.readline() != "ready\n":
        sys.exit(f"{command} ended with status {process.wait()}")
    return process


def appender(kind: str, processor: str = "") -> list[str]:
    """The command for a process that appends, without its directory and seconds."""
    return [sys.executable, __file__, "work", kind, processor]


def go(processes: list[Process]) -> None:
    for process in processes:
        assert process.stdin is not None
        process.stdin.write("go\n")
        process.stdin.flush()


def results(processes: list[Process]) -> Iterator[tuple[int, float]]:
    """The figures that the processes print. Ends them."""
    lines = [process.stdout.readline() for process in processes if process.stdout is not None]
    # The leader ends last. Otherwise each of the others would recover the store.
    for process in reversed(processes):
        process.communicate()
    for line in lines:
        count, slowest = line.split()
        yield int(count), float(slowest)


def by_processes(command: list[str], count: int, seconds: float, directory: str) -> int:
    processes = [start([*command, directory, str(seconds)]) for _ in range(count)]
    go(processes)
    return sum(appends for appends, _ in results(processes))


def by_threads(count: int, seconds: float, directory: str, processor: str) -> int:
    append = durable(directory, shared=False)
    append()

    def one(_number: int) -> int:
        with pinned(processor):
            return len(timed(append, seconds))

    with ThreadPoolExecutor(count) as threads:
        return sum(threads.map(one, range(count)))


def to_reader(seconds: float, directory: str) -> dict[str, float]:
    count, appended = max(2, round(seconds / PAUSE_SECONDS)), []
    with cairnlog.Store.open(directory) as store:
        store.append("orders", SMALL_BODY, queue_id=0)
        reader = start([sys.executable, __file__, "follow", directory, str(count)])
        for _ in range(count):
            time.sleep(PAUSE_SECONDS)
            appended.append(time.monotonic())
            store.append("orders", SMALL_BODY, queue_id=0)
        received = json.loads(reader.communicate()[0])
    waits = [(got - at) * 1e6 for got, at in zip(received, appended, strict=True)]
    p99 = statistics.quantiles(waits, n=100, method="inclusive")[-1]
    return {"p50_us": statistics.median(waits), "p99_us": p99}


def measure(
    kind: str, count: int, seconds: float, directory: str, processor: str, java: list[str]
) -> dict[str, float]:
    if kind == "reader":
        return to_reader(seconds, directory)
    if kind == "threads":
        messages = by_threads(count, seconds, directory, processor)
    elif kind == "batches":
        with cairnlog.Store.open(directory, shared=True):
            messages = by_processes(appender(kind, processor), count, seconds, directory) * BATCH
    else:
        messages = by_processes(java or appender(kind, processor), count, seconds, directory)
    return {"messages_per_second": messages / seconds}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=[*STORES, "threads", "chronicle", "reader"])
    parser.add_argument("count", type=int)
    parser.add_argument("seconds", type=float)
    parser.add_argument("--directory", required=True)
    parser.add_argument("--processor", default="")
    parser.add_argument("--java", nargs=argparse.REMAINDER, default=[])
    print(json.dumps(measure(**vars(parser.parse_args()))))


if __name__ == "__main__":
    if sys.argv[1:2] == ["work"]:
        work(*sys.argv[2:])
    elif sys.argv[1:2] == ["follow"]:
        follow(*sys.argv[2:])
    else:
        main()
