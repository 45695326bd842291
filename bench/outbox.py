"""Measures the outbox beside queues that live in the same database.

    make bench NAME=outbox

One process commits orders, each with a job, and another one finishes the jobs, which do nothing.
The time runs from the first order to the last finished job. The floor commits only the orders. All
commits are synced. huey cannot join a transaction, so it commits each job after its order. The
relay runs in the worker's process. Each figure is the median of rounds that are taken in turns.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import multiprocessing
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from multiprocessing.synchronize import Barrier
from typing import Any

import asyncpg
from huey import SqliteHuey
from pgqueuer import AsyncpgDriver, Queries, QueueManager

import cairnlog
from databases import Database, new_database, server

ROUNDS, JOBS, BACKLOG = 5, 5000, 100_000
BODY = b"x" * 100
INSERT = "INSERT INTO orders VALUES ('order')"
Place = tuple[Database, str, Barrier]


def orders(database: Database, size: int, add: Callable[[Any], object]) -> None:
    with closing(database.connect()) as connection:
        for _ in range(JOBS // size):
            for _ in range(size):
                connection.execute(INSERT)
                add(connection)
            connection.commit()


def floor(place: Place, size: int | None) -> None:
    place[2].wait()
    if size:
        orders(place[0], size, lambda _: None)


def with_cairnlog(place: Place, size: int | None) -> None:
    database, folder, start = place
    with cairnlog.Store.open(f"{folder}/jobs", preset="jobs") as store:
        outbox = cairnlog.Outbox(store, database.connect)
        if size:
            start.wait()
            return orders(database, size, lambda it: outbox.append(it, "mails", BODY))
        outbox.create_tables()
        with store.consumer("senders", "mails") as consumer:
            start.wait()
            with outbox:
                for _ in range(JOBS):
                    next(consumer).acknowledge()
    return None


def with_huey(place: Place, size: int | None) -> None:
    database, _, start = place
    huey = SqliteHuey(filename=database.name, fsync=True, results=False, timeout=60)
    task = huey.task(name="mail")(lambda body: None)
    start.wait()
    if size:
        with closing(database.connect()) as connection:
            for _ in range(JOBS // size):
                with connection:
                    connection.executemany(INSERT, [()] * size)
                for _ in range(size):
                    task(BODY)
        return
    for _ in range(JOBS):
        while not (job := huey.dequeue()):
            time.sleep(0.005)
        huey.execute(job)


def with_pgqueuer(place: Place, size: int | None) -> None:
    async def run() -> None:
        connection = await asyncpg.connect(place[0].url("postgresql"))
        queries = Queries(AsyncpgDriver(connection))
        if size:
            place[2].wait()
            for _ in range(JOBS // size):
                async with connection.transaction():
                    for _ in range(size):
                        await connection.execute(INSERT)
                        await queries.enqueue("mail", BODY)
            return
        await queries.install()
        manager, done = QueueManager(queries), set()

        @manager.entrypoint("mail")
        async def mail(job: Any) -> None:
            done.add(job.id)
            if len(done) == JOBS:
                manager.shutdown.set()

        place[2].wait()
        await manager.run()

    asyncio.run(run())


def rate(kind: str, queue: Callable[[Place, int | None], None], size: int) -> float:
    """`queue` is the producer if it gets the size of a transaction, and otherwise the worker."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        place = new_database(kind, folder), folder, multiprocessing.Barrier(3)
        both = [multiprocessing.Process(target=queue, args=(place, it)) for it in (None, size)]
        for process in both:
            process.start()
            time.sleep(0.3)
        place[2].wait()
        begin = time.perf_counter()
        for process in both:
            process.join()
            assert process.exitcode == 0
        return JOBS / (time.perf_counter() - begin)


def alone(kind: str) -> tuple[float, float]:
    """The rate at which a backlog is relayed, and the median delay after a commit in ms."""
    with (
        tempfile.TemporaryDirectory(dir="/var/tmp") as folder,
        cairnlog.Store.open(f"{folder}/jobs", preset="jobs") as store,
    ):
        database, delays = new_database(kind, folder), []
        outbox = cairnlog.Outbox(store, database.connect)
        outbox.create_tables()
        with outbox, store.consumer("g", "now") as worker, closing(database.connect()) as own:
            for _ in range(200):
                time.sleep(0.02)
                outbox.append(own, "now", BODY)
                own.commit()
                begin = time.perf_counter()
                outbox.wake()
                next(worker).acknowledge()
                delays.append((time.perf_counter() - begin) * 1000)
        with database.transaction() as connection:
            for _ in range(BACKLOG):
                outbox.append(connection, "mails", BODY)
        begin = time.perf_counter()
        return outbox.relay() / (time.perf_counter() - begin), statistics.median(delays)


def main() -> None:
    multiprocessing.set_start_method("fork")
    with server("postgresql"):
        for kind, peer in [("sqlite", with_huey), ("postgresql", with_pgqueuer)]:
            queues = [with_cairnlog, peer, floor]
            for size in (1, 100):
                rounds = [[rate(kind, queue, size) for queue in queues] for _ in range(ROUNDS)]
                medians = map(statistics.median, zip(*rounds, strict=True))
                rates = [f"{it.__name__} {n:.0f}" for it, n in zip(queues, medians, strict=True)]
                print(f"{kind}, jobs a second, {size} in a transaction: {', '.join(rates)}")
        for kind in ("sqlite", "postgresql"):
            backlog, delay = map(statistics.median, zip(*map(alone, [kind] * 3), strict=True))
            print(f"{kind}: a backlog at {backlog:.0f} a second; {delay:.1f} ms after a commit")


if __name__ == "__main__":
    main()
