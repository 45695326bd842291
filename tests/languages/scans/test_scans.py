"""One table of scans gives the same in each language, and in each of its ways to scan.

Each program opens a reader, and reads one scan from each line of its input:

    FROM UNTIL TOPIC FILTER REVERSE DURABLE SKIP UNPACK COUNT KEY FROM_TIME UNTIL_TIME

A dash leaves an option out. The program takes up to COUNT messages, and prints one line with the
word `message`, the physical offset and the body size of each, `skipped` and the borders of each
range, and then `offset` and the scan's offset, or `error` and a status. A callback knows no offset,
and prints -1. The times are in milliseconds. A language with finer times adds 999 microseconds,
because a limit includes its whole millisecond.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import subprocess
import sys
import time
from dataclasses import astuple, dataclass, replace
from pathlib import Path

import pytest

import cairnlog
from harness.build_outputs import built, c_program, java_program
from harness.unchecked_records import rewrite

HERE = Path(__file__).parent
FILE_BYTES = 1 << 16
IN_BODY = 88
# The numbers of the damaged messages, each with the position of its wrong byte.
DAMAGED = {90: IN_BODY, 91: 5, 205: IN_BODY}
ALL = 1_000_000


def append_malformed_pack(store: cairnlog.Store, topic: str) -> cairnlog.AppendResult:
    """Only another writer can store this, so the mark gets its name after the append."""
    placed = store.append(topic, b"\0\0\0\5 no items", properties={"CAIRN_PACX": "1"})
    rewrite(store, placed, lambda record: record.replace(b"_PACX", b"_PACK"))
    return placed


@dataclass(frozen=True)
class Listed:
    start: int
    end: int
    topic: str
    tag: str | None
    size: int
    # The tags and sizes that it has when it is unpacked. None if that fails.
    unpacked: list[tuple[str, int]] | None
    is_damaged: bool = False
    is_durable: bool = True


@dataclass(frozen=True)
class Row:
    start: int | None = None
    until: int | None = None
    topic: str | None = None
    tag: str | None = None
    reverse: int = 0
    durable: int = 0
    skip: int = 0
    unpack: int | None = None
    count: int = ALL
    key: str | None = None
    from_time: int | None = None
    until_time: int | None = None


@pytest.fixture(params=[True, False], ids=["queues", "log-alone"])
def log(request, tmp_path):
    """The path and the messages of an open store with four files, damage, and an unsynced end."""
    options = {"segment_size_bytes": FILE_BYTES, "consume_queue_enable": request.param}
    path = tmp_path / "store"
    messages = []
    with cairnlog.Store.open(path, flush_interval_ms=3_600_000, **options) as store:

        def append(number):
            topic, tag = ("pears", "plums")[number % 2], ("new", "paid", "paid")[number % 3]
            if number in DAMAGED:
                # Each row wants these, so no scan may jump over them.
                topic, tag = "plums", "new"
            # Java copies only small bodies.
            size = 3000 if number % 16 > 12 else 100
            unpacked = [(tag, size)]
            if number % 10 == 7:
                # Bindings read a pack of over 64 KiB in another way.
                sizes = range(1, 400 if number == 37 else 8)
                unpacked = [(("new", "paid")[size % 3 % 2], size) for size in sizes]
                items = (cairnlog.Message(topic, b"x" * n, tag=it) for it, n in unpacked)
                placed, tag = store.append_packed(topic, items), None
            elif number == 241:
                placed, unpacked, tag = append_malformed_pack(store, topic), None, None
            else:
                compression = "lz4" if number % 32 == 31 else None
                placed = store.append(topic, b"x" * size, tag=tag, compression=compression)
            ends = placed.physical_offset, placed.end_offset
            stored = len(next(store.scan(placed.physical_offset, unpack=False)).body)
            flags = number in DAMAGED, number < 300
            messages.append(Listed(*ends, topic, tag, stored, unpacked, *flags))

        for number in range(300):
            append(number)
        store.flush()
        for number in range(300, 303):
            append(number)
        if request.param:
            assert store.wait_dispatched(store.max_offset, 60)
        for damaged, within in DAMAGED.items():
            start, index = divmod(messages[damaged].start + within, FILE_BYTES)
            with (path / "commitlog" / f"{start * FILE_BYTES:020}").open("r+b") as file:
                file.seek(index)
                file.write(b"?")
        yield path, messages


def table(messages):
    """The rows, each with the error for which it is refused."""
    low, high = messages[20].start, messages[250].end
    # The third message of a pack, and the fifth of a large one.
    inside = messages[17].start + 2, messages[37].start + 4
    for unpack, tag, count in itertools.product((None, 1), (None, "new"), (ALL, 3)):
        yield Row(*inside, tag=tag, unpack=unpack, count=count), None
        yield Row(*inside[::-1], tag=tag, reverse=1, unpack=unpack, count=count), None
    yield Row(start=inside[0], unpack=0), "NOT_A_RECORD"
    for has_start, has_until, *options in itertools.product(
        (0, 1), (0, 1), (None, "plums"), (None, "new"), *[(0, 1)] * 4, (ALL, 40)
    ):
        start, until = (high, low) if options[2] else (low, high)
        row = Row(start if has_start else None, until if has_until else None, *options)
        # The default gives the same messages as the option.
        yield replace(row, unpack=None) if row.unpack and not row.durable else row, None
    yield Row(until=0), None
    yield Row(start=0, reverse=1), None
    yield Row(start=low, until=high, reverse=1), "INVALID_ARGUMENT"
    yield Row(start=10 * FILE_BYTES, reverse=1), "OFFSET_OUT_OF_RANGE"
    yield Row(start=low + 1, skip=1), "NOT_A_RECORD"
    yield Row(start=low + 1, reverse=1), "NOT_A_RECORD"


def unpack(one, row):
    if one.is_damaged or row.topic not in (None, one.topic):
        return [one]
    if one.unpacked is None:
        return [replace(one, is_damaged=True)]
    borders = [*range(one.start, one.start + len(one.unpacked)), one.end]
    return [
        replace(one, start=start, end=end, tag=tag, size=size)
        for (start, end), (tag, size) in zip(itertools.pairwise(borders), one.unpacked, strict=True)
    ]


def expected(row, messages):
    """The words of a row before its offset, and the messages that a later scan must return."""
    low, high = (row.until, row.start) if row.reverse else (row.start, row.until)
    if row.unpack != 0:
        messages = [part for one in messages for part in unpack(one, row)]
    within = [
        one
        for one in (reversed(messages) if row.reverse else messages)
        if (low is None or low <= one.start)
        and (high is None or one.end <= high)
        and (one.is_durable or not row.durable)
        and (one.is_damaged or (row.topic in (None, one.topic) and row.tag in (None, one.tag)))
    ]
    found, skipped, error = [], [], []
    while within and len(found) < row.count and not error:
        one = within.pop(0)
        if not one.is_damaged:
            found.append(one)
        elif not row.skip:
            error = ["error CORRUPTION"]
        elif skipped and (skipped[-1][1] == one.start or skipped[-1][0] == one.end):
            skipped[-1] = min(one.start, skipped[-1][0]), max(one.end, skipped[-1][1])
        else:
            skipped.append((one.start, one.end))
    words = [f"message {one.start} {one.size}" for one in found]
    words += [f"skipped {start} {end}" for start, end in skipped]
    return " ".join(words + error), found, within


def line_of(row: Row) -> str:
    return " ".join("-" if it is None else str(it) for it in astuple(row)) + "\n"


def commands_of(language, folder):
    if language == "python":
        return [[sys.executable, HERE / "scan.py", way] for way in ("for", "async")]
    if language == "rust":
        return [[built("cairnlog-test-scan")]]
    if language == "java":
        program = java_program(HERE / "Scan.java", folder)
        return [[*program, way] for way in ("iterator", "stream", "cursor")]
    if language == "cc":
        return [c_program(HERE / "scan.cc", folder)]
    library = "cairnlog-lite" if language == "lite" else "cairnlog"
    program = c_program(HERE / "scan.c", folder, library=library)
    return [[*program, way] for way in ("callback", "cursor")]


@pytest.fixture(scope="module", params=["python", "rust", "c", "lite", "cc", "java"])
def commands(request, tmp_path_factory):
    """The commands for each way to scan in a language. All tests share its program."""
    return commands_of(request.param, tmp_path_factory.mktemp(request.param))


def test_a_lost_oldest_file_is_reported_in_each_language(commands, tmp_path):
    path = tmp_path / "store"
    with cairnlog.Store.open(path, segment_size_bytes=FILE_BYTES) as store:
        for _ in range(2):
            store.append("pears", bytes(FILE_BYTES // 2))
    (path / "commitlog" / ("0" * 20)).unlink()
    text = line_of(Row()) + line_of(Row(start=FILE_BYTES))
    for command in commands:
        ended = subprocess.run(
            [*command, path], input=text, capture_output=True, text=True, timeout=120
        )
        assert ended.returncode == 0, ended.stderr[-3000:]
        printed = [line.partition("offset ")[0].strip() for line in ended.stdout.splitlines()]
        assert printed == ["error MISSING_FILE", f"message {FILE_BYTES} {FILE_BYTES // 2}"]


@pytest.mark.parametrize("has_queues", [True, False], ids=["queues", "log-alone"])
def test_times_and_keys_select_the_same_in_each_language(commands, has_queues, tmp_path):
    path = tmp_path / "store"
    options = {"segment_size_bytes": FILE_BYTES, "consume_queue_enable": has_queues}
    messages = []
    with cairnlog.Store.open(path, **options) as store:
        for number in range(200):
            if number % 10 == 0:
                # Then the store time changes.
                time.sleep(0.001)
            topic, key = ("pears", "plums")[number % 2], ("ada", "bob", "eve")[number % 3]
            size = 3000 if number % 16 > 12 else 100
            messages.append((store.append(topic, bytes(size), keys=[key]), topic, key, size))
    early, late = (messages[number][0].store_timestamp_ms for number in (55, 155))
    spans = [(None, None), (early, None), (None, late), (early, late), (late, late), (None, 0)]
    starts = (None, messages[100][0].physical_offset)
    rows = [
        Row(start, None, topic, None, reverse, 0, 0, 0, count, key, *span)
        for start, topic, reverse, count, key, span in itertools.product(
            starts, (None, "plums"), (0, 1), (ALL, 3), (None, "ada", "nobody"), spans
        )
    ]

    def words(row):
        found = [
            f"message {placed.physical_offset} {size}"
            for placed, topic, key, size in (reversed(messages) if row.reverse else messages)
            if (row.start is None or (placed.physical_offset < row.start) == bool(row.reverse))
            and row.topic in (None, topic)
            and row.key in (None, key)
            and (row.from_time is None or row.from_time <= placed.store_timestamp_ms)
            and (row.until_time is None or placed.store_timestamp_ms <= row.until_time)
        ]
        return " ".join(found[: row.count])

    text = "".join(line_of(row) for row in rows)
    for command in commands:
        ended = subprocess.run(
            [*command, path], input=text, capture_output=True, text=True, timeout=120
        )
        assert ended.returncode == 0, ended.stderr[-3000:]
        for row, line in zip(rows, ended.stdout.splitlines(), strict=True):
            assert line.partition("offset ")[0].strip() == words(row), (command[-1], row)


def test_a_table_of_scans_gives_the_same_in_each_language(commands, log, tmp_path):
    path, messages = log
    rows = list(table(messages))
    text = "".join(line_of(row) for row, _ in rows)
    for command in commands:
        ended = subprocess.run(
            [*command, path], input=text, capture_output=True, text=True, timeout=120
        )
        assert ended.returncode == 0, ended.stderr[-3000:]
        for (row, refusal), line in zip(rows, ended.stdout.splitlines(), strict=True):
            words, found, rest = (
                (f"error {refusal}", [], []) if refusal else expected(row, messages)
            )
            printed, _, offset = line.partition("offset ")
            assert printed.strip() == words, (command[-1], row)
            if offset not in ("", "-1"):
                is_before = [(one.start < int(offset)) != bool(row.reverse) for one in found + rest]
                assert is_before == [True] * len(found) + [False] * len(rest), (command[-1], row)
