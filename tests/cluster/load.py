"""A producer or a worker for test_kills.py. It prints what it knows, one line each.

    load.py produce|work ADDRESS NAME

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import itertools
import os
import sys
import time

import cairnlog

# After these, the message may or may not be stored.
DOUBTFUL = (cairnlog.OutcomeUnknownError, cairnlog.FlushTimeoutError)


def say(line: str) -> None:
    os.write(1, f"{line}\n".encode())


def produce(store: cairnlog.Store, name: str) -> None:
    for turn in itertools.count():
        futures = {}
        for number in range(12):
            job, kind = f"{name}-{turn}-{number}", [{}, {"keys": [name]}, {"delay": 2}][number % 3]
            futures[job] = store.append_async("jobs", job, **kind)
        for job, future in futures.items():
            error = future.exception()
            if error is None:
                say(f"acknowledged {job}")
            elif isinstance(error, cairnlog.BusyError) and error.appended is None:
                say(f"refused {job}")
            else:
                assert isinstance(error, DOUBTFUL) or error.appended, repr(error)
        time.sleep(0.1)


def work(store: cairnlog.Store, _: str) -> None:
    def listener(job: cairnlog.Delivery) -> None:
        time.sleep(0.005)
        if job.message.text().endswith("-7") and job.reconsume_times == 0:
            raise ValueError("the first attempt fails")
        say(f"finished {job.message.text()}")

    with store.subscribe("workers", "jobs", listener, retry_delays=["1s"], max_crashes=0):
        sys.stdin.read()


if __name__ == "__main__":
    what, address, name = sys.argv[1:]
    with cairnlog.Store.open(
        address, preset="jobs", cluster_lease_ms="10s", cluster_timeout_ms="5s"
    ) as opened:
        {"produce": produce, "work": work}[what](opened, name)
