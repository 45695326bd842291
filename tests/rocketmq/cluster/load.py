"""A producer or a worker for test_bad_days.py. It prints what it knows, one line each.

    load.py produce|work ADDRESS NAME

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import os
import sys
import time
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

import cairnlog

KEYS = 6


def say(word: str, job: str, *details: object) -> None:
    os.write(1, f"{word} {job} {time.time():.3f} {' '.join(map(str, details))}\n".encode())


def report(job: str, future: Future[cairnlog.AppendResult]) -> None:
    error = future.exception()
    placed = getattr(error, "appended", None) if error else future.result()
    if placed:
        say("stored", job, placed.offset_message_id, placed.queue_id)
    elif isinstance(error, cairnlog.OutcomeUnknownError):
        say("unknown", job)
    else:
        say("refused" if isinstance(error, cairnlog.BusyError) else "failed", job, repr(error))


def produce(store: cairnlog.Store, name: str) -> None:
    """The name of a job is KIND/PRODUCER/KEY/NUMBER."""
    # A broker that is slow to answer must not end the program.
    while True:
        with suppress(cairnlog.BusyError):
            store.create_topic("jobs", 2)
            break
    for turn in itertools.count():
        key = f"k{turn % KEYS}"
        kinds: dict[str, tuple[str, dict[str, Any]]] = {
            "plain": ("jobs", {}),
            "failing": ("jobs", {}),
            "delayed": ("jobs", {"delay": 2}),
            "ordered": ("ordered", {"keys": [key]}),
            "scratch": ("scratch", {}),
        }
        for kind, (topic, options) in kinds.items():
            job = f"{kind}/{name}/{key}/{turn}"
            say("sent", job)
            store.append_async(topic, job, **options).add_done_callback(partial(report, job))
        time.sleep(0.4)


def work(store: cairnlog.Store, _: str) -> None:
    def listener(delivery: cairnlog.Delivery) -> bool:
        job = delivery.message.text()
        if job == "run":
            job = f"run/-/-/{delivery.message.property('UNIQ_KEY')}"
        say("began", job, delivery.id)
        time.sleep(0.02)
        if job.startswith("failing") and delivery.reconsume_times == 0:
            return False
        say("finished", job)
        return True

    options: dict[str, Any] = {"retry_delays": ["1s"] * 50, "max_crashes": 0, "threads": 6}
    with (
        store.subscribe("workers", ["jobs", "scratch", "runs"], listener, **options),
        store.subscribe("orderly", "ordered", listener, order="orderly", **options),
    ):
        sys.stdin.read()


if __name__ == "__main__":
    what, address, name = sys.argv[1:]
    with cairnlog.Store.open(
        address, preset="jobs", cluster_lease_ms="10s", cluster_timeout_ms="5s"
    ) as opened:
        {"produce": produce, "work": work}[what](opened, name)
