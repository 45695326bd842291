"""Measures a stream of messages in Python. bench/suite/streams.py describes the program.

The store `contents` is cairnlog, read with `Scan.next_contents`.
"""

import importlib
import itertools
import pathlib
import sqlite3
import sys
from collections.abc import Callable, Iterator
from time import monotonic_ns

import cairnlog

Append = Callable[[bytes], object]
# It never ends, and spins until there is a message.
Bodies = Iterator[bytes | memoryview]


def cairnlog_writer(directory: str) -> Append:
    store = cairnlog.Store.open(directory)
    kept.append(store)
    return store.queue("t", 0).append


def cairnlog_reader(directory: str) -> Bodies:
    scan = cairnlog.Store.open_reader(directory).scan()
    while True:
        for message in scan:
            yield message.body


def contents_reader(directory: str) -> Bodies:
    scan = cairnlog.Store.open_reader(directory).scan()
    while True:
        yield from scan.next_contents()


def sqlite(directory: str) -> sqlite3.Connection:
    pathlib.Path(directory).mkdir(exist_ok=True)
    database = sqlite3.connect(f"{directory}/log.db", timeout=60, isolation_level=None)
    database.execute("pragma journal_mode=wal")
    database.execute("pragma synchronous=off")
    database.execute("create table if not exists log(id integer primary key, body blob)")
    return database


def sqlite_writer(directory: str) -> Append:
    database = sqlite(directory)
    return lambda body: database.execute("insert into log(body) values (?)", (body,))


def sqlite_reader(directory: str) -> Bodies:
    database, last = sqlite(directory), 0
    while True:
        for number, body in database.execute("select id, body from log where id > ?", (last,)):
            last = number
            yield body


def lmdb_writer(directory: str) -> Append:
    database = importlib.import_module("lmdb").open(directory, map_size=1 << 34, sync=False)
    numbers = itertools.count()

    def append(body: bytes) -> None:
        with database.begin(write=True) as transaction:
            transaction.put(next(numbers).to_bytes(8, "big"), body, append=True)

    return append


def lmdb_reader(directory: str) -> Bodies:
    database = importlib.import_module("lmdb").open(directory, map_size=1 << 34, readonly=True)
    count = 0
    while True:
        with database.begin() as transaction:
            cursor = transaction.cursor()
            if cursor.set_key(count.to_bytes(8, "big")):
                count = transaction.stat()["entries"]
                yield from cursor.iternext(keys=False)


def body_of(number: int) -> bytes:
    return number.to_bytes(8, "big") + bytes(92)


def append_all(append: Append, count: int) -> list[int]:
    body = body_of(1)
    for _ in range(count // 4):
        append(body)
    begin = monotonic_ns()
    for _ in range(count):
        append(body)
    return [monotonic_ns() - begin]


def send_all(append: Append, count: int, interval_ns: int) -> list[int]:
    append(body_of(1))
    print("ready", flush=True)
    sys.stdin.read()
    times, due = [0] * count, monotonic_ns()
    for number in range(count):
        due += interval_ns
        while monotonic_ns() < due:
            pass
        append(body_of(monotonic_ns()))
        times[number] = monotonic_ns() - due
    return times


def read_all(bodies: Bodies, count: int) -> list[int]:
    for part in (count // 4, count):
        begin = monotonic_ns()
        for body in itertools.islice(bodies, part):
            assert body[7] == 1
    return [monotonic_ns() - begin]


def receive_all(bodies: Bodies, count: int) -> list[int]:
    next(bodies)
    print("ready", flush=True)
    sent = (int.from_bytes(body[:8], "big") for body in itertools.islice(bodies, count))
    return [monotonic_ns() - time for time in sent]


STORES = {
    "cairnlog": (cairnlog_writer, cairnlog_reader),
    "contents": (cairnlog_writer, contents_reader),
    "sqlite": (sqlite_writer, sqlite_reader),
    "lmdb": (lmdb_writer, lmdb_reader),
}
# The stores that stay open until the program ends.
kept: list[cairnlog.Store] = []

name, work, path, messages, interval = sys.argv[1:]
writer, reader = STORES[name]
WORKS = {
    "append": lambda: append_all(writer(path), int(messages)),
    "send": lambda: send_all(writer(path), int(messages), int(interval)),
    "read": lambda: read_all(reader(path), int(messages)),
    "spin": lambda: receive_all(reader(path), int(messages)),
}
print(*WORKS[work](), sep="\n")
