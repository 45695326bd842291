"""Measures appends without a sync as a long-running program has them: the page cache is full, and
retention deletes old files.

    make bench NAME=steady

It needs as much disk space as the machine has memory, and 8 GiB more.

SPDX-License-Identifier: Apache-2.0
"""

import os
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import cairnlog

TARGET = Path(__file__).resolve().parents[2] / "target"
GIB = 1 << 30
MEMORY_GIB = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // GIB + 1
# The number of GiB in each of the last two phases.
ROUNDS = 7
BATCH = [cairnlog.Message("orders", os.urandom(1024))] * 256


def seconds_for_a_gib(write: Callable[[], int]) -> float:
    """`write` returns the number of bytes that it has written."""
    begin, written = time.monotonic(), 0
    while written < GIB:
        written += write()
    return time.monotonic() - begin


def store_phases(directory: str) -> dict[str, list[float]]:
    """The seconds for each GiB of a store, by phase."""
    limit = MEMORY_GIB * GIB
    with cairnlog.Store.open(directory, retention_enable=True, max_total_bytes=limit) as store:

        def append() -> int:
            return store.append_many(BATCH)[0].size_bytes * len(BATCH)

        times = [seconds_for_a_gib(append) for _ in range(MEMORY_GIB + ROUNDS)]
    return {"the first GiB": times[:1], "steady state": times[-ROUNDS:]}


def floor(directory: str) -> float:
    """The seconds for writing a GiB to a plain file, and syncing it."""
    block = os.urandom(1 << 20)
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        begin = time.monotonic()
        seconds_for_a_gib(lambda: file.write(block))
        os.fsync(file.fileno())
        return time.monotonic() - begin


def main() -> None:
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        phases = store_phases(f"{directory}/store")
        phases["floor"] = [floor(directory) for _ in range(ROUNDS)]
    for name, times in phases.items():
        slowest, median, fastest = (GIB / 1e6 / f(times) for f in (max, statistics.median, min))
        print(f"{name}: {median:.0f} MB/s ({slowest:.0f} to {fastest:.0f})")


if __name__ == "__main__":
    main()
