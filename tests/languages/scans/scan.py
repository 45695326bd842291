"""Runs the scans of test_scans.py.

    scan.py for|async STORE

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from itertools import islice
from typing import Any

import cairnlog
from cairnlog.aio import AsyncScan, AsyncStoreReader


def time_of(word: str) -> datetime | None:
    if word == "-":
        return None
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=int(word), microseconds=999)


def rows() -> Iterator[tuple[dict[str, Any], int]]:
    for line in sys.stdin:
        start, until, topic, tags, reverse, durable, skip, unpack, count, *rest = line.split()
        key, from_time, until_time = rest
        options = {
            "from_offset": None if start == "-" else int(start),
            "until": None if until == "-" else int(until),
            "topic": None if topic == "-" else topic,
            "filter": None if tags == "-" else tags,
            "reverse": reverse == "1",
            "durable": durable == "1",
            "on_damage": "skip" if skip == "1" else "fail",
            "unpack": None if unpack == "-" else unpack == "1",
            "key": None if key == "-" else key,
            "from_time": time_of(from_time),
            "until_time": time_of(until_time),
        }
        yield options, int(count)


@contextmanager
def printing_errors() -> Iterator[None]:
    try:
        yield
    except cairnlog.Error as error:
        print("error", error.status.name)


def print_end(scan: cairnlog.Scan | AsyncScan) -> None:
    for skipped in scan.skipped:
        print("skipped", skipped.start, skipped.stop, end=" ")
    print("offset", scan.offset)


def in_thread(path: str) -> None:
    with cairnlog.Store.open_reader(path) as reader:
        for options, count in rows():
            with printing_errors(), reader.scan(**options) as scan:
                for message in islice(scan, count):
                    print("message", message.physical_offset, len(message.body), end=" ")
                print_end(scan)


async def in_loop(path: str) -> None:
    async with await AsyncStoreReader.open(path) as reader:
        for options, count in rows():
            with printing_errors():
                scan = reader.scan(**options)
                async for message in scan:
                    print("message", message.physical_offset, len(message.body), end=" ")
                    if (count := count - 1) == 0:
                        break
                scan.close()
                print_end(scan)


if __name__ == "__main__":
    if sys.argv[1] == "async":
        asyncio.run(in_loop(sys.argv[2]))
    else:
        in_thread(sys.argv[2])
