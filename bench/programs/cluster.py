"""Measures appends and consumers on one broker, beside RocketMQ's own client in Java.

    make bench NAME=cluster

SPDX-License-Identifier: Apache-2.0
"""

import statistics
import tempfile
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path

import cairnlog
from delaying_proxy import far_away
from servers import Cluster

Case = Callable[[cairnlog.Store, str, int], float]

# The number of messages for each round trip in milliseconds.
COUNTS = {1: 30_000, 50: 8000}
QUEUES = 4
ROUNDS = 3
# These two are also in tests/rocketmq/stock/src/v5/Client.java.
IN_FLIGHT = 256
BODY = bytes(1024)


def append(store: cairnlog.Store, topic: str, count: int) -> float:
    in_flight: deque[Future[cairnlog.AppendResult]] = deque()
    begin = time.perf_counter()
    for _ in range(count):
        if len(in_flight) == IN_FLIGHT:
            in_flight.popleft().result()
        in_flight.append(store.append_async(topic, BODY))
    for future in in_flight:
        future.result()
    return count / (time.perf_counter() - begin)


def consume(store: cairnlog.Store, topic: str, count: int, threads: int) -> float:
    finished = [0] * threads

    def work(thread: int) -> float:
        """Returns when this thread has finished its last job."""
        last = begin
        while sum(finished) < count:
            if jobs := consumer.poll(32, 1):
                finished[thread] += sum(job.acknowledge() for job in jobs)
                last = time.perf_counter()
        return last

    with (
        store.consumer(f"{topic}-{threads}", topic, start_from="first") as consumer,
        ThreadPoolExecutor(threads) as pool,
    ):
        begin = time.perf_counter()
        return count / (max(pool.map(work, range(threads))) - begin)


def measure(cluster: Cluster, address: str, round_trip_ms: int) -> None:
    def stock(what: str) -> Case:
        return lambda _, topic, count: float(cluster.stock_client(what, topic, count, address)[-1])

    cases: dict[str, Case] = {
        "appends, cairnlog": append,
        "POP, cairnlog, 1 thread": partial(consume, threads=1),
        f"POP, cairnlog, {QUEUES} threads": partial(consume, threads=QUEUES),
        "POP, Java client": stock("pop"),
        "pull, Java client": stock("pull"),
        "appends, Java client": stock("load"),
    }
    rates: dict[str, list[float]] = {name: [] for name in cases}
    with cairnlog.Store.open(address, cluster_timeout_ms=60_000) as store:
        # The first round warms the broker up.
        for number in range(ROUNDS + 1):
            topic = f"{round_trip_ms}-{number}"
            store.create_topic(topic, QUEUES)
            for name, case in cases.items():
                rates[name].append(case(store, topic, COUNTS[round_trip_ms]))
    for name, (_, *found) in rates.items():
        spread = f"{min(found):,.0f} to {max(found):,.0f}"
        rate = f"{statistics.median(found):,.0f} messages a second"
        print(f"{round_trip_ms} ms, {name}: {rate} ({spread})", flush=True)


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as work,
        Cluster(Path(work), "550", java_options=()) as cluster,
    ):
        cluster.add_broker("a", waitTimeMillsInSendQueue=60_000, maxIndexNum=4_000_000)
        cluster.wait_for_masters(1)
        for round_trip_ms in COUNTS:
            with far_away(cluster.address, round_trip_ms, round_trip_ms) as address:
                measure(cluster, address, round_trip_ms)


if __name__ == "__main__":
    main()
