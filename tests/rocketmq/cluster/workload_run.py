"""Runs the plan of a workload on a store, and records its history.

SPDX-License-Identifier: Apache-2.0
"""

import sqlite3
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import cairnlog
from servers import LIMIT_SECONDS
from workload_history import Attempt, Cancellation, History, in_round
from workload_plan import (
    IDLE_TOPIC,
    KEYED_TOPIC,
    MAX_RETRIES,
    ORDERLY,
    WORKERS,
    Ending,
    Job,
    Plan,
    Step,
    Way,
)
from workload_stores import InDirectory, OnCluster

# For so long, a fault has the chance to show. No result of a correct store depends on this time.
IDLE_SECONDS = 2
LOOK_EVERY_SECONDS = 1


class Worker(NamedTuple):
    topics: Sequence[str]
    store: cairnlog.Store
    consumer: cairnlog.Consumer


class Taken(NamedTuple):
    """An attempt that has begun."""

    delivery: cairnlog.Delivery
    job: Job
    number: int
    step: Step | None
    """None if the script has no attempt with this number."""


def together(work: Callable[[Any], Any], items: Sequence[Any]) -> list[Any]:
    """Calls a function for all items at the same moment, each on its own thread."""
    if not items:
        return []
    start = threading.Barrier(len(items))

    def call(item: object) -> object:
        start.wait()
        return work(item)

    with ThreadPoolExecutor(len(items)) as threads:
        return list(threads.map(call, items))


class Run:
    """One run of a plan. The names of its topics and groups begin with `prefix`."""

    def __init__(self, plan: Plan, place: InDirectory | OnCluster, prefix: str, work: Path) -> None:
        self.history = History()
        self._plan = plan
        self._jobs = plan.jobs()
        self._place = place
        self._prefix = prefix
        self._connect = partial(sqlite3.connect, work / f"{prefix}.db", timeout=LIMIT_SECONDS)
        self._topics = [it.name for it in plan.topics if it.name != KEYED_TOPIC]
        self._round = 0
        # Each worker of a round has its own store, as if it had its own process.
        self._stores: list[cairnlog.Store] = []
        # Covers the history, and the fields below.
        self._lock = threading.Lock()
        self._results: dict[str, cairnlog.AppendResult] = {}
        self._row_ids: dict[str, str] = {}
        self._first_queues: dict[str, int] = {}
        self._first_ids: dict[str, str] = {}
        self._owners_of_ids: dict[str, str] = {}
        self._unfinished: set[tuple[str, int]] = set()
        self._errors: list[Exception] = []
        # A delivery that nobody keeps is given up by its consumer.
        self._held: list[cairnlog.Delivery] = []

    def run(self) -> History:
        with ExitStack() as stack:
            count = max(len(round.workers) for round in self._plan.rounds)
            self._stores = [stack.enter_context(self._place.open()) for _ in range(count)]
            store = stack.enter_context(self._place.open())
            self._create_topics(store)
            stack.enter_context(self._idle_worker(store))
            with self._relays():
                for number, round in enumerate(self._plan.rounds):
                    self._round = number
                    if round.is_lockstep:
                        self._lockstep_round(store)
                    else:
                        self._free_round(store)
                    self._retry_dead_letters(store)
            together(partial(self._cancel, store), [it for it in self._jobs if not it.script])
        for job in self._jobs:
            if job.append_names_queue:
                distance = self._first_queues[job.name] - self._results[job.name].queue_id
                self.history.distance_to_named_queue[job.name] = distance
        return self.history

    def _create_topics(self, store: cairnlog.Store) -> None:
        for topic in self._plan.topics:
            if topic.priorities:
                store.create_topic(self._prefix + topic.name, priorities=topic.priorities)
            else:
                store.create_topic(self._prefix + topic.name, topic.queues)

    # Rounds.

    def _lockstep_round(self, store: cairnlog.Store) -> None:
        round = self._plan.rounds[self._round]
        self._produce(store, round.jobs)
        # The jobs that the last round has left now wait beside the idle worker.
        time.sleep(IDLE_SECONDS)
        self._wait_until_ready(len(self._plan.attempts(self._round)))
        with self._workers(round.workers) as workers:
            taken = together(self._take_all, workers)
            self._wait_until_ready(0)
            together(lambda it: self._end_all(*it), list(zip(workers, taken, strict=True)))

    def _take_all(self, worker: Worker) -> list[Taken]:
        count = sum(job.topic in worker.topics for job, _ in self._plan.attempts(self._round))
        taken = []
        while len(taken) < count:
            found = worker.consumer.poll(1, LIMIT_SECONDS)
            assert found, f"{in_round(self._round, worker.topics)}: {len(taken)} of {count} jobs"
            taken.append(self._begin(found[0], worker.topics))
        with self._lock:
            priorities = [it.job.priority for it in taken]
            self.history.priorities_taken[in_round(self._round, worker.topics)] = priorities
        return taken

    def _end_all(self, worker: Worker, taken: list[Taken]) -> None:
        for attempt in taken:
            self._end(worker.store, attempt)

    def _free_round(self, store: cairnlog.Store) -> None:
        round = self._plan.rounds[self._round]
        self._unfinished = {
            (job.name, number)
            for job in self._jobs
            for number, step in enumerate(job.script)
            if step.round == self._round
        }
        is_over = threading.Event()
        with (
            self._workers(round.workers) as workers,
            self._listener(self._stores[0], ORDERLY, KEYED_TOPIC),
            self._listener(self._stores[1], ORDERLY, KEYED_TOPIC),
            ThreadPoolExecutor(len(workers)) as threads,
        ):
            try:
                for worker in workers:
                    threads.submit(self._keep_error, self._work, worker, is_over)
                self._produce(store, round.jobs)
                self._wait(self._unfinished, lambda: not self._unfinished)
                # A job that was stored twice would be delivered now.
                time.sleep(IDLE_SECONDS)
                self._wait_until_ready(0)
            finally:
                is_over.set()

    def _work(self, worker: Worker, is_over: threading.Event) -> None:
        while not is_over.is_set():
            for delivery in worker.consumer.poll(4, LOOK_EVERY_SECONDS):
                self._handle(worker.store, worker.topics, delivery)

    # Workers.

    @contextmanager
    def _workers(self, subscriptions: Sequence[Sequence[str]]) -> Iterator[list[Worker]]:
        """Starts workers together, and stops them together."""
        with ExitStack() as stack:

            def start(number: int) -> Worker:
                store, topics = self._stores[number], subscriptions[number]
                names = [self._prefix + topic for topic in topics]
                consumer = store.consumer(self._prefix + WORKERS, names, **options_of(WORKERS))
                return Worker(topics, store, stack.enter_context(consumer))

            workers = together(start, range(len(subscriptions)))
            yield workers
            together(lambda worker: worker.consumer.close(), workers)
        self._held.clear()

    def _listener(self, store: cairnlog.Store, group: str, topic: str) -> cairnlog.PushConsumer:
        listener = partial(self._keep_error, self._handle, store, [topic])
        names = self._prefix + group, self._prefix + topic
        return store.subscribe(*names, listener, threads=2, **options_of(group))

    @contextmanager
    def _idle_worker(self, store: cairnlog.Store) -> Iterator[None]:
        with self._listener(store, WORKERS, IDLE_TOPIC):
            # Until a cluster knows that the group has several topics, their retries share queues.
            # A retry could then be on its way to another queue when a lockstep round begins.
            self._wait("the group", lambda: self._place.knows_group(self._prefix + WORKERS))
            yield

    def _handle(
        self, store: cairnlog.Store, topics: Sequence[str], delivery: cairnlog.Delivery
    ) -> None:
        self._end(store, self._begin(delivery, topics))

    def _begin(self, delivery: cairnlog.Delivery, topics: Sequence[str]) -> Taken:
        message = delivery.message
        job = Job.decode(message.json())
        assert job.topic in topics, f"a worker of {topics} got {job.name} of {job.topic}"
        with self._lock:
            number = len(self.history.attempts[job.name])
            step = job.script[number] if number < len(job.script) else None
            if number == 0:
                self._first_queues[job.name] = message.queue_id
                if self._plan.has_priorities(job.topic):
                    self.history.first_queue[job.name] = message.queue_id
            attempt = Attempt(
                round=self._round,
                topic=delivery.topic.removeprefix(self._prefix),
                failures=delivery.reconsume_times,
                keys=tuple(message.keys),
                trace=message.property("trace"),
                owner_of_id=self._owners_of_ids.setdefault(delivery.id, job.name),
                has_first_id=self._first_ids.setdefault(job.name, delivery.id) == delivery.id,
                ending=step.ending if step else None,
            )
            self.history.add_attempt(job, attempt)
        return Taken(delivery, job, number, step)

    def _end(self, store: cairnlog.Store, taken: Taken) -> None:
        delivery, job, number, step = taken
        if step and step.follow_up:
            self._append(store, [step.follow_up], delivery.message.properties)
        ending = step.ending if step else Ending.ACKNOWLEDGE
        if ending == Ending.HOLD:
            self._held.append(delivery)
        else:
            assert ENDINGS[ending](delivery), f"{job.name} could not {ending}"
        self._unfinished.discard((job.name, number))

    # Producers and operators.

    @contextmanager
    def _relays(self) -> Iterator[None]:
        with closing(self._connect()) as connection:
            connection.execute("PRAGMA journal_mode=WAL")
        one, other = (cairnlog.Outbox(store, self._connect) for store in self._stores[:2])
        one.create_tables()
        with one, other:
            yield
            self._wait("an empty outbox", lambda: one.metrics().waiting == 0)

    def _produce(self, store: cairnlog.Store, jobs: Sequence[Job]) -> None:
        batches = ([job for job in jobs if job.way == way] for way in Way)
        together(partial(self._append, store), [batch for batch in batches if batch])

    def _append(
        self, store: cairnlog.Store, jobs: list[Job], passed_on: dict[str, str] | None = None
    ) -> None:
        """Appends jobs that have the same way."""
        calls = [self._arguments(job, passed_on) for job in jobs]
        match jobs[0].way:
            case Way.APPEND:
                results = [store.append(**call) for call in calls]
            case Way.APPEND_MANY:
                results = store.append_many([cairnlog.Message(**call) for call in calls])
            case Way.APPEND_ASYNC:
                futures = [store.append_async(**call) for call in calls]
                results = [future.result(LIMIT_SECONDS) for future in futures]
            case Way.OUTBOX:
                outbox = cairnlog.Outbox(store, self._connect)
                with closing(self._connect()) as connection, connection:
                    for job, call in zip(jobs, calls, strict=True):
                        self._row_ids[job.name] = outbox.append(connection, **call)
                return
        with self._lock:
            self._results.update(zip((job.name for job in jobs), results, strict=True))

    def _arguments(self, job: Job, passed_on: dict[str, str] | None) -> dict[str, Any]:
        return {
            "topic": self._prefix + job.topic,
            "body": job.encode(),
            "priority": job.priority,
            "delay": job.delay_seconds or None,
            "keys": [job.key] if job.key and not passed_on else None,
            "properties": passed_on or {"trace": job.trace},
        }

    def _cancel(self, store: cairnlog.Store, job: Job) -> None:
        has_own_key = job.key and job.trace == job.name
        id = self._row_ids.get(job.name) or self._results[job.name].id
        key = job.key if has_own_key else id
        counts = [store.cancel(self._prefix + job.topic, key) for _ in range(2)]
        self.history.cancellation[job.name] = Cancellation(*counts)

    def _retry_dead_letters(self, store: cairnlog.Store) -> None:
        for group in self._plan.rounds[self._round].groups:
            self.history.retried_dead_letters[in_round(self._round, group)] = 0
            self._wait(f"the dead letters of {group}", partial(self._retry_rest, store, group))

    def _retry_rest(self, store: cairnlog.Store, group: str) -> bool:
        """Returns whether all are retried. A dead letter is visible only after its dispatch."""
        counts, name = self.history.retried_dead_letters, in_round(self._round, group)
        counts[name] += store.retry_dead_letters(self._prefix + group)
        return counts[name] >= self._plan.dead_letters(self._round, group)

    # Waits.

    def _wait_until_ready(self, count: int) -> None:
        group, topics = self._prefix + WORKERS, [self._prefix + it for it in self._topics]
        self._wait(f"{count} ready jobs", lambda: self._place.ready(group, topics) == count)

    def _wait(self, what: object, has_happened: Callable[[], bool]) -> None:
        deadline = time.monotonic() + LIMIT_SECONDS
        while not self._errors and not has_happened():
            assert time.monotonic() < deadline, f"round {self._round} still waits for {what}"
            time.sleep(LOOK_EVERY_SECONDS)
        if self._errors:
            raise self._errors[0]

    def _keep_error(self, work: Callable[..., None], *arguments: object) -> None:
        """Lets the error of another thread end the next wait."""
        try:
            work(*arguments)
        except Exception as error:
            self._errors.append(error)


ENDINGS: dict[Ending, Callable[[cairnlog.Delivery], bool]] = {
    Ending.ACKNOWLEDGE: lambda delivery: delivery.acknowledge(),
    Ending.RETRY: lambda delivery: delivery.retry_later(),
    Ending.SNOOZE: lambda delivery: delivery.snooze("1s"),
    Ending.GIVE_BACK: lambda delivery: delivery.give_back(),
    Ending.GIVE_UP: lambda delivery: delivery.give_up("as planned"),
}


def options_of(group: str) -> dict[str, Any]:
    return {
        "order": "orderly" if group == ORDERLY else "concurrent",
        "max_reconsume_times": MAX_RETRIES[group],
        "retry_delays": ["1s"],
        "consume_timeout_ms": "1h",
        "max_in_flight": 0,
        "max_per_poll": 0,
    }
