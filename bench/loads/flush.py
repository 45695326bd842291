"""Appends and flushes on one thread. `bench/suite/loads.py` describes arguments and output."""

import json
import os
import sys
import time

import cairnlog

EARLIER_MESSAGES = 500
EARLIER_SIZE = 64_000
TOPIC = "t0"


def run(store: cairnlog.Store, body: bytes, seconds: float, *, flushes: bool) -> list[float]:
    """Returns the seconds that each message took."""
    latencies: list[float] = []
    previous = time.perf_counter()
    deadline = previous + seconds
    while previous < deadline:
        store.append(TOPIC, body)
        if flushes:
            store.flush()
        now = time.perf_counter()
        latencies.append(now - previous)
        previous = now
    return latencies


def pause_at(step: str) -> None:
    print(step, flush=True)
    sys.stdin.readline()


def main(path: str, *words: str) -> None:
    settings = dict(word.split("=", 1) for word in words)
    is_sync = settings["options"] == "flush_mode=sync"
    body = os.urandom(int(settings["size"]))
    earlier_body = os.urandom(EARLIER_SIZE)
    store = cairnlog.Store.open(path, flush_mode="sync") if is_sync else cairnlog.Store.open(path)
    with store:
        for _ in range(EARLIER_MESSAGES):
            store.append(TOPIC, earlier_body)
        store.flush()
        run(store, body, float(settings["warm_up_seconds"]), flushes=not is_sync)
        pause_at("ready")
        latencies = run(store, body, float(settings["seconds"]), flushes=not is_sync)
        pause_at("done")
    p99 = sorted(latencies)[len(latencies) * 99 // 100]
    print(json.dumps({"messages": len(latencies), "seconds": sum(latencies), "p99_us": p99 * 1e6}))


if __name__ == "__main__":
    main(*sys.argv[1:])
