"""Times the ordinary uses of a log, and prints the times as JSON. `suite/finding.py` runs it.

    finding.py --directory DIR --tool CAIRNLOG --messages N [--topics N] [--without-queues] ...

It fills a store with orders. With `--sqlite`, it puts the same orders into a table with an index
for topic, key and time. Then the two take turns with each work. The times are in microseconds.
"""

import argparse
import contextlib
import dataclasses
import functools
import itertools
import json
import os
import pathlib
import random
import sqlite3
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable

import cairnlog

# So many messages have the topic `alarms`, and so many orders the tag `refund`.
RARE = 100
# About so many orders are the targets of look-ups.
SAMPLES = 10_000
READ_BYTES = 1 << 20
SCHEMA = """
    PRAGMA journal_mode=WAL;
    PRAGMA synchronous=NORMAL;
    CREATE TABLE log (
        id INTEGER PRIMARY KEY, topic TEXT, tag TEXT, key TEXT, time INTEGER, body BLOB
    );
    CREATE INDEX by_topic ON log (topic);
    CREATE INDEX by_key ON log (key);
    CREATE INDEX by_time ON log (time);
    CREATE TABLE offsets (name TEXT PRIMARY KEY, value INTEGER);
"""
INSERT = "INSERT INTO log (topic, tag, key, time, body) VALUES (?, ?, ?, ?, ?)"

Call = Callable[[], object]


@dataclasses.dataclass(frozen=True)
class Work:
    """One use of a log, in cairnlog and in SQLite."""

    name: str
    ours: Call
    sqlite: Call
    needs_queues: bool = False


def order(number: int) -> bytes:
    customer = f"customer-{number * 7919 % 100_000}"
    fields = {"id": number, "customer": customer, "item": "pears", "amount": number % 97}
    return json.dumps(fields | {"note": "x" * 50}).encode()


def bodies(messages: Iterable[cairnlog.MessageView], count: int | None = None) -> list[bytes]:
    return [message.content() for message in itertools.islice(messages, count)]


def command(*words: str | pathlib.Path) -> Call:
    quiet = subprocess.DEVNULL
    return functools.partial(subprocess.run, words, stdin=quiet, stdout=quiet, check=True)


class Scene:
    """A store and a database with the same messages."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.directory: pathlib.Path = arguments.directory
        self.path = self.directory / "store"
        self.file = self.directory / "log.db"
        self.tool: str = arguments.tool
        self.count: int = arguments.messages
        has_queues = not arguments.without_queues
        self.store = cairnlog.Store.open(self.path, consume_queue_enable=has_queues)
        self.database = sqlite3.connect(self.file, isolation_level=None)
        self.database.executescript(SCHEMA)
        self.samples: list[cairnlog.AppendResult] = []
        self.fill(arguments.topics, has_rows=arguments.sqlite)
        if has_queues:
            self.store.wait_dispatched(self.store.max_offset)
        self.reader = cairnlog.Store.open_reader(self.path)

    def fill(self, topics: int, *, has_rows: bool) -> None:
        """Messages with an odd number are orders. With further topics, these get the others."""
        sample_distance = 2 * max(1, self.count // SAMPLES // 2)
        self.database.execute("BEGIN")
        for number in range(self.count):
            place = number % (self.count // RARE)
            topic = f"t{number // 2 % topics}" if topics and number % 2 == 0 else "orders"
            topic = "alarms" if place == 0 else topic
            tag = "refund" if place == 1 else "sale"
            key = f"key-{number}"
            body = order(number)
            result = self.store.append(topic, body, tag=tag, keys=[key])
            if has_rows:
                self.database.execute(INSERT, (topic, tag, key, result.store_timestamp_ms, body))
            if number % sample_distance == 1:
                self.samples.append(result)
        self.database.execute("COMMIT")
        self.database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        self.store.flush()
        assert len(bodies(self.store.scan(topic="alarms"))) == RARE

    def select(self, condition: str, *values: object) -> list[bytes]:
        rows = self.database.execute(f"SELECT body FROM log {condition}", values)
        return [body for (body,) in rows]

    def any_order(self) -> cairnlog.AppendResult:
        return random.choice(self.samples)

    def any_key(self) -> str:
        return f"key-{random.randrange(self.count) | 1}"

    def warm(self) -> None:
        """Reads all files without their holes, because some systems drop idle pages."""
        for path in filter(pathlib.Path.is_file, self.directory.rglob("*")):
            # There is no data after the last hole, and the store may remove a file meanwhile.
            with contextlib.suppress(OSError), path.open("rb") as file:
                end = 0
                while True:
                    start = os.lseek(file.fileno(), end, os.SEEK_DATA)
                    end = os.lseek(file.fileno(), start, os.SEEK_HOLE)
                    for offset in range(start, end, READ_BYTES):
                        os.pread(file.fileno(), min(READ_BYTES, end - offset), offset)

    def close(self) -> None:
        self.reader.close()
        self.store.close()
        self.database.close()


def scans(scene: Scene) -> list[Work]:
    """Scans in Python that return few messages."""
    scan, select = scene.store.scan, scene.select
    newest = "ORDER BY id DESC LIMIT 50"

    def open_store() -> None:
        with cairnlog.Store.open_reader(scene.path) as reader:
            bodies(reader.scan(topic="orders", reverse=True), 50)

    def open_database() -> None:
        with contextlib.closing(sqlite3.connect(scene.file)) as database:
            database.execute(f"SELECT body FROM log WHERE topic = 'orders' {newest}").fetchall()

    def rare_rows() -> list[bytes]:
        return select("WHERE topic = 'alarms'")

    return [
        Work("read a rare topic", lambda: bodies(scan(topic="alarms")), rare_rows),
        Work("reader: a rare topic", lambda: bodies(scene.reader.scan(topic="alarms")), rare_rows),
        Work(
            "read a rare tag",
            lambda: bodies(scan(topic="orders", filter="refund")),
            lambda: select("WHERE tag = 'refund'"),
        ),
        Work(
            "newest 50",
            lambda: bodies(scan(topic="orders", reverse=True), 50),
            lambda: select(f"WHERE topic = 'orders' {newest}"),
        ),
        Work(
            "newest 50 of a rare topic",
            lambda: bodies(scan(topic="alarms", reverse=True), 50),
            lambda: select(f"WHERE topic = 'alarms' {newest}"),
        ),
        Work("open, and the newest 50", open_store, open_database),
    ]


def look_ups(scene: Scene) -> list[Work]:
    """Look-ups in Python by time, offset and key."""
    store, reader, select = scene.store, scene.reader, scene.select
    any_order, any_key = scene.any_order, scene.any_key

    def queue_from_time() -> list[bytes]:
        offset = store.offset_at_time("orders", 0, any_order().store_timestamp_ms)
        return bodies(store.read("orders", 0, offset, max_messages=50))

    def scan_from_time() -> list[bytes]:
        return bodies(store.scan(from_time=any_order().store_timestamp_ms), 50)

    def by_queue_offset(source: cairnlog.Store | cairnlog.StoreReader) -> Call:
        return lambda: bodies(source.read("orders", 0, any_order().queue_offset, max_messages=1))

    def by_key(source: cairnlog.Store | cairnlog.StoreReader, suffix: str = "") -> Call:
        return lambda: bodies(source.query_key("orders", any_key() + suffix))

    def rows_from_time() -> list[bytes]:
        return select("WHERE time >= ? ORDER BY time LIMIT 50", any_order().store_timestamp_ms)

    def row_by_id() -> list[bytes]:
        return select("WHERE id = ?", any_order().queue_offset)

    def row_by_key(suffix: str = "") -> list[bytes]:
        return select("WHERE key = ?", any_key() + suffix)

    return [
        Work("50 from a time", queue_from_time, rows_from_time, needs_queues=True),
        Work("scan 50 from a time", scan_from_time, rows_from_time),
        Work(
            "one by offset", lambda: store.read_at(any_order().physical_offset).content(), row_by_id
        ),
        Work("one by queue offset", by_queue_offset(store), row_by_id, needs_queues=True),
        Work("reader: one by queue offset", by_queue_offset(reader), row_by_id, needs_queues=True),
        Work("one by key", by_key(store), row_by_key, needs_queues=True),
        Work("reader: one by key", by_key(reader), row_by_key),
        Work("scan a key", lambda: bodies(store.scan(topic="orders", key=any_key())), row_by_key),
        Work("an absent key", by_key(store, "x"), lambda: row_by_key("x"), needs_queues=True),
    ]


def searches_in_shell(scene: Scene) -> list[Work]:
    """Commands that print few messages."""

    def work(name: str, words: str, condition: str) -> Work:
        name_of_command, *options = words.split()
        ours = command(scene.tool, name_of_command, scene.path, *options)
        theirs = command("sqlite3", scene.file, f"SELECT body FROM log {condition}")
        return Work(f"shell: {name}", ours, theirs)

    late = scene.samples[-len(scene.samples) // 100].store_timestamp_ms
    return [
        work("a rare topic", "cat -t alarms", "WHERE topic = 'alarms'"),
        work("the last 10", "cat --last 10", "ORDER BY id DESC LIMIT 10"),
        work(
            "50 from a time", f"cat --from-time {late} --max 50", f"WHERE time >= {late} LIMIT 50"
        ),
        work("one by key", "query -t orders --key key-7", "WHERE key = 'key-7'"),
    ]


def whole_reads(scene: Scene) -> list[Work]:
    """Work that reads all messages."""
    tool, path, file = scene.tool, scene.path, scene.file

    def back_up(command_for: Callable[[str], Call]) -> None:
        with tempfile.TemporaryDirectory(dir=scene.directory) as directory:
            command_for(f"{directory}/copy")()

    return [
        Work("read all", lambda: bodies(scene.store.scan()), lambda: scene.select("")),
        Work(
            "shell: all",
            command(tool, "cat", path),
            command("sqlite3", file, "SELECT body FROM log"),
        ),
        Work(
            "shell: all as JSON",
            command(tool, "cat", path, "--json"),
            command("sqlite3", "-json", file, "SELECT * FROM log"),
        ),
        Work(
            "shell: verify",
            command(tool, "verify", path),
            command("sqlite3", file, "PRAGMA integrity_check"),
        ),
        Work(
            "shell: backup",
            lambda: back_up(lambda copy: command(tool, "backup", path, copy)),
            lambda: back_up(lambda copy: command("sqlite3", file, f".backup '{copy}'")),
        ),
    ]


def writes(scene: Scene) -> list[Work]:
    """Work that writes, without a sync."""
    store, database = scene.store, scene.database
    body = order(1)
    hundred = [order(number) for number in range(100)]
    three = hundred[:3]
    large = b"".join(hundred)

    def insert(*contents: bytes) -> Call:
        def call() -> None:
            database.execute("BEGIN")
            database.executemany(INSERT, [("more", None, None, 0, one) for one in contents])
            database.execute("COMMIT")

        return call

    def messages(contents: list[bytes]) -> list[cairnlog.Message]:
        return [cairnlog.Message("more", one) for one in contents]

    def append_at_offset() -> None:
        store.append_if("events", body, store.next_queue_offset("events", 0))

    def transaction() -> None:
        with store.begin_transaction(cairnlog.Message("paid", body)):
            pass

    def save_offset() -> None:
        store.commit_offset("report", "orders", 0, random.randrange(100))

    def save_row() -> None:
        database.execute("REPLACE INTO offsets VALUES ('report', ?)", [random.randrange(100)])

    store.append("events", body)
    return [
        Work("append", lambda: store.append("more", body), insert(body)),
        Work("append 100", lambda: store.append_many(messages(hundred)), insert(*hundred)),
        Work(
            "append a batch of 3",
            lambda: store.append_batch("more", messages(three)),
            insert(*three),
        ),
        Work(
            "append a pack of 100", lambda: store.append_packed("more", hundred), insert(*hundred)
        ),
        Work(
            "append 13 KB with zstd",
            lambda: store.append("more", large, compression="zstd"),
            insert(large),
        ),
        Work("append at an offset", append_at_offset, insert(body)),
        Work("a transaction", transaction, insert(body)),
        Work("save an offset", save_offset, save_row),
    ]


def microseconds(call: Call, seconds: float) -> float:
    """The time of one call, from as many as fit into these seconds."""
    calls = 0
    begun = time.perf_counter()
    while (taken := time.perf_counter() - begun) < seconds or calls == 0:
        call()
        calls += 1
    return 1e6 * taken / calls


def measure(work: Work, arguments: argparse.Namespace) -> dict[str, list[float]]:
    """The time of each turn, for each store."""
    calls = {"ours": work.ours} | ({"sqlite": work.sqlite} if arguments.sqlite else {})
    times: dict[str, list[float]] = {name: [] for name in calls}
    for _ in range(arguments.turns):
        for name, call in calls.items():
            times[name].append(microseconds(call, arguments.seconds))
    return times


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--directory", type=pathlib.Path, required=True)
    parser.add_argument("--tool", required=True)
    parser.add_argument("--messages", type=int, required=True, help="a multiple of 200")
    parser.add_argument("--topics", type=int, default=0, help="the number of further topics")
    parser.add_argument("--without-queues", action="store_true")
    parser.add_argument("--only-searches", action="store_true", help="no whole reads, no writes")
    parser.add_argument("--sqlite", action="store_true")
    parser.add_argument("--turns", type=int, required=True)
    parser.add_argument("--seconds", type=float, required=True, help="the time of one turn")
    return parser.parse_args()


def main() -> None:
    arguments = parse()
    times = {}
    with contextlib.closing(Scene(arguments)) as scene:
        reads = scans(scene) + look_ups(scene) + searches_in_shell(scene)
        for work in reads if arguments.only_searches else reads + whole_reads(scene):
            if not (work.needs_queues and arguments.without_queues):
                scene.warm()
                times[work.name] = measure(work, arguments)
        for work in [] if arguments.only_searches else writes(scene):
            scene.store.flush()
            times[work.name] = measure(work, arguments)
    print(json.dumps(times))


if __name__ == "__main__":
    main()
