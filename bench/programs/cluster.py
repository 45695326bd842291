"""Measures appends and consumers on one broker, beside RocketMQ's own client in Java.

    make bench NAME=cluster

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import statistics
import tempfile
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path

import cairnlog
from servers import Cluster

COUNT = 50_000
ROUNDS = 3
# These two are also in tests/stock/src/v5/Client.java.
IN_FLIGHT = 256
BODY = bytes(1024)


def append(store: cairnlog.Store, topic: str) -> float:
    in_flight: deque[Future[cairnlog.AppendResult]] = deque()
    begin = time.perf_counter()
    for _ in range(COUNT):
        if len(in_flight) == IN_FLIGHT:
            in_flight.popleft().result()
        in_flight.append(store.append_async(topic, BODY))
    for future in in_flight:
        future.result()
    return COUNT / (time.perf_counter() - begin)


def consume(store: cairnlog.Store, topic: str) -> float:
    with store.consumer(topic, topic, start_from="first") as consumer:
        left, begin = COUNT, time.perf_counter()
        while left > 0:
            left -= sum(job.acknowledge() for job in consumer.poll(32, 60))
        consumer.commit()
        return COUNT / (time.perf_counter() - begin)


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as work,
        Cluster(Path(work), "550", java_options=()) as cluster,
    ):
        cluster.add_broker("a", waitTimeMillsInSendQueue=60_000, maxIndexNum=4_000_000)
        cluster.wait_until_started()

        def stock(what: str) -> Callable[[cairnlog.Store, str], float]:
            return lambda _, topic: float(cluster.stock_client(what, topic, COUNT)[-1])

        cases = {
            "appends, cairnlog": append,
            "POP, cairnlog": consume,
            "POP, Java client": stock("pop"),
            "pull, Java client": stock("pull"),
            "appends, Java client": stock("load"),
        }
        rates: dict[str, list[float]] = {name: [] for name in cases}
        with cluster.open() as store:
            # The first round warms the broker up.
            for topic in map(str, range(ROUNDS + 1)):
                store.create_topic(topic, 4)
                for name, case in cases.items():
                    rates[name].append(case(store, topic))
    for name, (_, *found) in rates.items():
        spread = f"{min(found):,.0f} to {max(found):,.0f}"
        print(f"{name}: {statistics.median(found):,.0f} messages a second ({spread})")


if __name__ == "__main__":
    main()
