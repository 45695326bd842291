"""Measures how many tasks a process enqueues, and prints it as JSON. `suite/tasks.py` runs it.

    task_enqueues.py --directory DIR durable|async SECONDS

No worker runs. First one thread enqueues empty tasks, and then 64 tasks of `asyncio` do so at once.
`durable` has the defaults of `Tasks`, and `async` names that flush mode.
"""

import argparse
import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable

import cairnlog

CONCURRENT = 64


def empty() -> None:
    pass


def rate_alone(enqueue: Callable[[], object], seconds: float) -> float:
    count, begun = 0, time.monotonic()
    while time.monotonic() < begun + seconds:
        enqueue()
        count += 1
    return count / (time.monotonic() - begun)


async def rate_concurrent(enqueue: Callable[[], Awaitable[object]], seconds: float) -> float:
    async def repeat() -> int:
        count = 0
        while time.monotonic() < begun + seconds:
            await enqueue()
            count += 1
        return count

    begun = time.monotonic()
    counts = await asyncio.gather(*(repeat() for _ in range(CONCURRENT)))
    return sum(counts) / (time.monotonic() - begun)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", required=True)
    parser.add_argument("mode", choices=["durable", "async"])
    parser.add_argument("seconds", type=float)
    asked = parser.parse_args()
    os.chdir(asked.directory)
    tasks = cairnlog.Tasks("store", flush_mode="async" if asked.mode == "async" else None)
    task = tasks.task(empty)
    task.enqueue()
    rates = {
        "alone_per_second": rate_alone(task.enqueue, asked.seconds),
        "concurrent_per_second": asyncio.run(rate_concurrent(task.aenqueue, asked.seconds)),
    }
    print(json.dumps(rates), flush=True)


if __name__ == "__main__":
    main()
