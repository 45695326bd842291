"""Measures the time from an enqueue to its result, and prints it as JSON. `suite/tasks.py` runs it.

    task_results.py --directory DIR cairnlog|huey SECONDS

One process is the worker, and this one enqueues one empty task after another. Both use the defaults
of their library.
"""

import argparse
import importlib
import json
import multiprocessing
import os
import signal
import statistics
import time
from collections.abc import Callable

# The time between a result and the next enqueue.
IDLE_SECONDS = 0.01
MIN_CALLS = 10
# After this time, the worker stops by itself.
LIFETIME_SECONDS = 60

# A call that enqueues a task and waits for its result, and the main function of the worker.
Library = tuple[Callable[[int], int], Callable[[], None]]


def echo(number: int) -> int:
    return number


def cairnlog() -> Library:
    tasks = importlib.import_module("cairnlog").Tasks("store")
    task = tasks.task(echo)

    def work() -> None:
        with tasks.worker():
            signal.pause()

    return lambda number: int(task.enqueue(number).result()), work


def huey() -> Library:
    queue = importlib.import_module("huey").SqliteHuey(filename="huey.db")
    task = queue.task()(echo)
    return lambda number: int(task(number).get(blocking=True)), queue.create_consumer().run


LIBRARIES = {"cairnlog": cairnlog, "huey": huey}


def serve(name: str) -> None:
    signal.alarm(LIFETIME_SECONDS)
    LIBRARIES[name]()[1]()


def measure(name: str, seconds: float) -> dict[str, float]:
    worker = multiprocessing.get_context("fork").Process(target=serve, args=(name,))
    worker.start()
    try:
        call = LIBRARIES[name]()[0]
        call(0)
        waits_us: list[float] = []
        end = time.monotonic() + seconds
        while len(waits_us) < MIN_CALLS or time.monotonic() < end:
            time.sleep(IDLE_SECONDS)
            begun = time.monotonic()
            if call(len(waits_us)) != len(waits_us):
                raise RuntimeError("a result is wrong")
            waits_us.append((time.monotonic() - begun) * 1e6)
    finally:
        worker.kill()
        worker.join()
    return {"p50_us": statistics.median(waits_us), "max_us": max(waits_us)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", required=True)
    parser.add_argument("library", choices=LIBRARIES)
    parser.add_argument("seconds", type=float)
    asked = parser.parse_args()
    os.chdir(asked.directory)
    print(json.dumps(measure(asked.library, asked.seconds)), flush=True)


if __name__ == "__main__":
    main()
