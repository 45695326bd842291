"""The job queues that `jobs.py` measures, each used as its manual says.

A worker takes one job at a time. It acknowledges the job after the work, if the queue can do that.
All paths are relative to the directory of the round. A class imports its package when it opens the
queue, because the package may be missing.
"""

import abc
import asyncio
import importlib
import json
import os
import time
from collections.abc import Callable
from functools import partial
from typing import Any

Job = dict[str, Any]
Run = Callable[[Job], None]

NAME, GROUP = "jobs", "workers"
REDIS_SOCKET = "redis.sock"


class Queue(abc.ABC):
    """A queue that this process has open."""

    @abc.abstractmethod
    def append(self, job: Job) -> None:
        """Appends one job."""

    def subscribe(self) -> None:  # noqa: B027  (most queues need no preparation)
        """Prepares `work`."""

    @abc.abstractmethod
    def work(self, run: Run) -> None:
        """Runs jobs until the process is killed."""


class Cairnlog(Queue):
    """A store with the preset `jobs`."""

    def __init__(self, **options: str | bool) -> None:
        self.store = importlib.import_module("cairnlog").Store.open("store", **options)

    def append(self, job: Job) -> None:
        self.store.append(NAME, json.dumps(job))

    def keys_of(self, job: Job) -> list[str] | None:
        return None

    def append_many(self, jobs: list[Job]) -> None:
        message = importlib.import_module("cairnlog").Message
        self.store.append_many(
            [message(NAME, json.dumps(job), keys=self.keys_of(job)) for job in jobs]
        )

    def subscribe(self) -> None:
        self.consumer = self.store.consumer(GROUP, NAME)

    def work(self, run: Run) -> None:
        for job in self.consumer:
            with job:
                run(job.message.json())


class CairnlogShared(Cairnlog):
    """A shared store without the preset. All workers read the topic's only queue."""

    def __init__(self) -> None:
        super().__init__(shared=True)
        self.store.create_topic(NAME, priorities=1)

    def subscribe(self) -> None:
        self.consumer = self.store.consumer(GROUP, NAME, start_from="first", max_per_poll=1)


class CairnlogWithKeys(Cairnlog):
    """The jobs belong to 300 customers in turn."""

    def __init__(self, **consumer_options: int) -> None:
        super().__init__(preset="jobs")
        self.consumer_options = consumer_options

    def keys_of(self, job: Job) -> list[str]:
        return [str(job["number"] % 300)]

    def append(self, job: Job) -> None:
        self.store.append(NAME, json.dumps(job), keys=self.keys_of(job))

    def subscribe(self) -> None:
        self.consumer = self.store.consumer(GROUP, NAME, **self.consumer_options)


class Huey(Queue):
    """The storage of `SqliteHuey`. Taking a job deletes it."""

    # The default backoff of huey's consumer for an empty queue, in seconds.
    FIRST_DELAY, FACTOR, MAX_DELAY = 0.1, 1.15, 10.0

    def __init__(self, *, fsync: bool) -> None:
        huey = importlib.import_module("huey")
        self.storage = huey.SqliteHuey(filename="huey.db", timeout=60, fsync=fsync).storage

    def append(self, job: Job) -> None:
        self.storage.enqueue(json.dumps(job).encode())

    def work(self, run: Run) -> None:
        delay = self.FIRST_DELAY
        while True:
            if body := self.storage.dequeue():
                run(json.loads(body))
                delay = self.FIRST_DELAY
            else:
                time.sleep(delay)
                delay = min(delay * self.FACTOR, self.MAX_DELAY)


class Honker(Queue):
    """honker converts a job to JSON itself."""

    def __init__(self) -> None:
        self.queue = importlib.import_module("honker").open("honker.db").queue(NAME)

    def append(self, job: Job) -> None:
        self.queue.enqueue(job)

    def work(self, run: Run) -> None:
        async def claim() -> None:
            async for job in self.queue.claim(str(os.getpid())):
                run(job.payload)
                job.ack()

        asyncio.run(claim())


class Redis(Queue):
    """A connection to the server of the round."""

    def __init__(self) -> None:
        redis = importlib.import_module("redis")
        self.server = redis.Redis(unix_socket_path=REDIS_SOCKET, socket_timeout=None)


class RedisList(Redis):
    """Taking a job deletes it."""

    def append(self, job: Job) -> None:
        self.server.lpush(NAME, json.dumps(job))

    def work(self, run: Run) -> None:
        while True:
            run(json.loads(self.server.brpop(NAME)[1]))


class RedisStream(Redis):
    """A stream with a consumer group."""

    def __init__(self) -> None:
        super().__init__()
        if not self.server.exists(NAME):
            self.server.xgroup_create(NAME, GROUP, "0", mkstream=True)

    def append(self, job: Job) -> None:
        self.server.xadd(NAME, {"job": json.dumps(job)})

    def work(self, run: Run) -> None:
        worker = str(os.getpid())
        while True:
            found = self.server.xreadgroup(GROUP, worker, {NAME: ">"}, count=1, block=0)
            for entry, fields in found[0][1]:
                run(json.loads(fields[b"job"]))
                self.server.xack(NAME, GROUP, entry)


QUEUES: dict[str, Callable[[], Queue]] = {
    "preset": partial(Cairnlog, preset="jobs"),
    "preset-sync": partial(Cairnlog, preset="jobs", flush_mode="sync"),
    "shared": CairnlogShared,
    "keys": CairnlogWithKeys,
    "keys-limited": partial(CairnlogWithKeys, key_max_in_flight=2),
    "huey": partial(Huey, fsync=False),
    "huey-sync": partial(Huey, fsync=True),
    "honker": Honker,
    "redis-list": RedisList,
    "redis-stream": RedisStream,
    "redis-stream-sync": RedisStream,
}
# The queues that need a Redis server, and its option `appendfsync`.
APPENDFSYNC = {"redis-list": "everysec", "redis-stream": "everysec", "redis-stream-sync": "always"}
