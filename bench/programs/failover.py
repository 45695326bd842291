"""Measures how long clients wait when the leader of a shared store is killed, and whether this
grows with the number of kills.

    make bench NAME=failover

SPDX-License-Identifier: Apache-2.0
"""

import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from processes import Process, appender, go, results, start

TARGET = Path(__file__).resolve().parents[2] / "target"
KILLS = 100


def start_appender(directory: str, seconds: float) -> Process:
    return start([*appender("shared"), directory, str(seconds)])


def wait_after_kill(directory: str) -> float:
    """The longest append of four clients, while the leader is killed."""
    leader = start_appender(directory, 60)
    clients = [start_appender(directory, 0.6) for _ in range(4)]
    go([leader, *clients])
    time.sleep(0.2)
    leader.kill()
    leader.communicate()
    return max(slowest for _, slowest in results(clients))


def openings_after_kills(directory: str) -> list[float]:
    """Kills the leader every 0.3 s for a minute. Returns how long each next one took from its start
    to its first append."""
    took, end = [], time.monotonic() + 60
    while (begin := time.monotonic()) < end:
        leader = start_appender(directory, 60)
        took.append(time.monotonic() - begin)
        go([leader])
        time.sleep(0.3)
        leader.kill()
        leader.communicate()
    return took


def in_new_directory[Figure](measure: Callable[[str], Figure]) -> Figure:
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        return measure(directory)


def main() -> None:
    waits = sorted(in_new_directory(wait_after_kill) for _ in range(KILLS))
    print(f"longest wait after a kill: median {waits[KILLS // 2] * 1000:.0f} ms,", end=" ")
    print(f"p99 {waits[KILLS * 99 // 100 - 1] * 1000:.0f} ms")
    took = in_new_directory(openings_after_kills)
    first, last = (statistics.median(part) * 1000 for part in (took[1:11], took[-10:]))
    print(f"{len(took)} kills: the first starts take {first:.0f} ms, the last ones {last:.0f} ms")


if __name__ == "__main__":
    main()
