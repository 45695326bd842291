"""Measures how evenly eight worker processes share 200 jobs of uneven length.

    make bench NAME=workers

The jobs only sleep, and all are in the store before the workers begin. Each figure is the time
until the last job ends, divided by the best possible: an eighth of the sum of all jobs. The floor
is a shared list without any cost, from which each free worker takes the next job. It is above 1
because some workers idle while the last jobs run.

SPDX-License-Identifier: Apache-2.0
"""

import heapq
import multiprocessing
import random
import statistics
import tempfile
import time
from multiprocessing.queues import Queue
from multiprocessing.synchronize import Barrier
from typing import Any

import cairnlog

WORKERS, JOBS, ROUNDS = 8, 200, 5
# The options of the store and of its consumers. Without the preset, each worker has its own queue.
SETUPS: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "a queue for each worker": ({"shared": True}, {"start_from": "first"}),
    'preset="jobs"': ({"preset": "jobs"}, {}),
}


def lengths(seed: int) -> list[float]:
    """The seconds of each job: 0.01 to 1, and half of them below 0.1."""
    chance = random.Random(seed)
    return [10 ** chance.uniform(-2, 0) for _ in range(JOBS)]


def floor(jobs: list[float]) -> float:
    ends = [0.0] * WORKERS
    for seconds in jobs:
        heapq.heapreplace(ends, ends[0] + seconds)
    return max(ends)


def work(directory: str, setup: str, start: Barrier, ends: Queue[float]) -> None:
    options, consumer_options = SETUPS[setup]
    store = cairnlog.Store.open(directory, **options)
    consumer = store.consumer("workers", "jobs", **consumer_options)
    start.wait()
    for job in consumer:
        with job:
            time.sleep(float(job.message.text()))
        ends.put(time.monotonic())


def measure(setup: str, jobs: list[float]) -> float:
    """The seconds from the start of the workers to the end of the last job."""
    context, options = multiprocessing.get_context("spawn"), SETUPS[setup][0]
    start, ends = context.Barrier(WORKERS + 1), context.Queue()
    with tempfile.TemporaryDirectory() as path, cairnlog.Store.open(path, **options) as store:
        if "preset" not in options:
            store.create_topic("jobs", WORKERS)
        store.append_many(cairnlog.Message("jobs", str(seconds)) for seconds in jobs)
        arguments = (path, setup, start, ends)
        workers = [context.Process(target=work, args=arguments) for _ in range(WORKERS)]
        for worker in workers:
            worker.start()
        try:
            start.wait(60)
            begin = time.monotonic()
            return float(max(ends.get(timeout=60) for _ in jobs)) - begin
        finally:
            for worker in workers:
                worker.kill()
                worker.join()


def main() -> None:
    ratios: dict[str, list[float]] = {}
    for jobs in map(lengths, range(ROUNDS)):
        times = {setup: measure(setup, jobs) for setup in SETUPS} | {"floor": floor(jobs)}
        for name, seconds in times.items():
            ratios.setdefault(name, []).append(seconds / (sum(jobs) / WORKERS))
    print(f"| Time over the best possible | Median of {ROUNDS} | Rounds |\n|---|---|---|")
    for name, each in ratios.items():
        rounds = " ".join(f"{ratio:.2f}" for ratio in each)
        print(f"| {name} | {statistics.median(each):.2f} | {rounds} |")


if __name__ == "__main__":
    main()
