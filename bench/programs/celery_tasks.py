"""Measures one round of Celery with a broker, and prints its figures as JSON.

One prefork worker with two processes and Celery's defaults runs empty tasks. It starts first, so
with cairnlog it is the leader. Redis is on a Unix socket, and syncs its file every second. Only
`cairnlog-durable` syncs each enqueue.

1. The client enqueues one task after the other, and waits for each result.
2. It enqueues many tasks, and then reads all their results.
3. It enqueues as many tasks without results, to a queue that the worker does not consume yet.
4. The worker finishes this backlog.

The transport in memory does not cross processes. So its worker does step 3 itself, and then step 4
without a prefetch limit.
"""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time

from job_queues import REDIS_SOCKET

import cairnlog.celery  # noqa: F401
from celery import Celery, signals
from jobs import LIFETIME_SECONDS, redis_server

URLS = {
    "cairnlog": "cairnlog://./store?flush_mode=async",
    "cairnlog-durable": "cairnlog://./store",
    "redis": f"redis+socket://{{}}/{REDIS_SOCKET}",
    "memory": "memory://",
}
TIMES, RATE, READY = map(pathlib.Path, ["times", "rate", "ready"])
WARM_UP = 20
app = Celery("tasks")


@app.task(name="empty", ignore_result=True)
def empty() -> None:
    pass


@app.task(name="answer")
def answer() -> int:
    return 1


@app.task(name="mark", ignore_result=True)
def mark() -> None:
    with TIMES.open("a") as file:
        file.write(f"{time.monotonic()}\n")


def enqueue_backlog(count: int) -> None:
    mark.apply_async(queue="backlog")
    started = time.monotonic()
    for _ in range(count):
        empty.apply_async(queue="backlog")
    RATE.write_text(str(count / (time.monotonic() - started)))
    mark.apply_async(queue="backlog")


def work(broker: str, count: int) -> None:
    flags = ["--concurrency=2", "--without-mingle", "--without-gossip"]
    if broker == "memory":
        enqueue_backlog(count)
        flags += ["--queues=backlog"]
        app.conf.worker_prefetch_multiplier = 0
    signals.worker_ready.connect(lambda **_: READY.touch(), weak=False)
    app.worker_main(["--quiet", "worker", *flags])


def with_results(count: int) -> dict[str, float]:
    times = []
    for _ in range(WARM_UP + count // 5):
        started = time.monotonic()
        answer.delay().get()
        times.append(time.monotonic() - started)
    started = time.monotonic()
    for result in [answer.delay() for _ in range(count)]:
        result.get()
    rate = count / (time.monotonic() - started)
    return {"results_per_second": rate, "p50_us": 1e6 * statistics.median(times[WARM_UP:])}


def measure(broker: str, count: int) -> dict[str, float]:
    figures = {}
    while not READY.exists():
        time.sleep(0.02)
    if broker != "memory":
        figures = with_results(count)
        enqueue_backlog(count)
        app.control.add_consumer("backlog")
    while len(times := TIMES.read_text().splitlines()) < 2:
        time.sleep(0.05)
    figures["drained_per_second"] = count / (float(times[1]) - float(times[0]))
    return figures | {"enqueued_per_second": float(RATE.read_text())}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", required=True)
    parser.add_argument("--as-worker", action="store_true")
    parser.add_argument("broker", choices=URLS)
    parser.add_argument("count", type=int)
    asked = parser.parse_args()
    os.chdir(asked.directory)
    os.environ["C_FORCE_ROOT"] = "1"
    url = URLS[asked.broker].format(os.getcwd())
    app.conf.update(broker_url=url, result_backend=None if asked.broker == "memory" else url)
    if asked.as_worker:
        return work(asked.broker, asked.count)
    TIMES.touch()
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("the round takes too long"))
    signal.alarm(LIFETIME_SECONDS)
    command = [sys.executable, __file__, "--as-worker", *sys.argv[1:]]
    with (
        redis_server("everysec") if asked.broker == "redis" else contextlib.nullcontext(),
        subprocess.Popen(command, stdout=sys.stderr, process_group=0) as worker,
    ):
        try:
            print(json.dumps(measure(asked.broker, asked.count)), flush=True)
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
    # To close the store, this process would first become its leader and recover it.
    os._exit(0)


if __name__ == "__main__":
    main()
