"""Works jobs off in the tests of a program, on the calling thread and without sleeping.

>>> def send(job):
...     if job.reconsume_times < 2:
...         raise ConnectionError("the server is down")
>>> with cairnlog.Store.open(directory, preset="jobs") as store:
...     placed = store.append("mails", "remind Ada", delay=3600)
...     drained = cairnlog.testing.drain(store, "senders", "mails", send)
>>> drained.attempts, len(drained.errors)
(3, 2)
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import closing
from contextvars import copy_context
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from ._event_loop import is_in_event_loop
from ._native import Delivery, Store
from ._tasks import refuse_on_cluster

__all__ = ["Drained", "drain"]

_RATES = ("max_per_second", "group_rate")


@dataclass
class Drained:
    """What :func:`drain` has done."""

    attempts: int = 0
    """The number of calls of the listener."""
    errors: list[Exception] = field(default_factory=list)
    """The exceptions of the listener, in their order."""


def drain(
    store: Store,
    group: str,
    topics: str | Iterable[str],
    listener: Callable[[Delivery], object],
    *,
    scheduled: bool = True,
    max_attempts: int = 10_000,
    **options: Any,
) -> Drained:
    """Calls a listener for each job of some topics, until all are finished or dead.

    The listener is that of :meth:`cairnlog.Store.subscribe`: an exception or False means a retry.
    When no job is ready, the next one that waits becomes due, also if the listener has appended
    it. Series keep their times; see :meth:`cairnlog.Store.run_series_now`. Rates do not apply.
    Coroutines share one event loop. In a running loop, drain them with ``asyncio.to_thread``.
    On a cluster, this raises UnsupportedError, and runs no job.

      scheduled: whether jobs with a delay or a time become due, too. Otherwise only retries do
      max_attempts: raise RuntimeError after so many calls, because the jobs do not end
      options: those of :meth:`cairnlog.Store.consumer`. A new group begins with the first job
    """
    refuse_on_cluster(store.path, "drain")
    if not isinstance(topics, Mapping):
        topics = [topics] if isinstance(topics, str) else list(topics)
    waiting, drained = "scheduled" if scheduled else "retrying", Drained()
    options = {name: value for name, value in options.items() if name not in _RATES}
    options.setdefault("start_from", "first")
    with store.consumer(group, topics, **options) as consumer, closing(asyncio.Runner()) as runner:
        has_waiting = True
        while True:
            store.wait_dispatched(store.max_offset)
            if jobs := consumer.poll(1, 0):
                if drained.attempts >= max_attempts:
                    jobs[0].give_back()
                    raise RuntimeError(f"group {group} has jobs after {max_attempts} attempts")
                _attempt(jobs[0], listener, drained, runner)
                has_waiting = True
            elif has_waiting:
                has_waiting = _make_due(store, group, topics, waiting)
            else:
                return drained


def _make_due(store: Store, group: str, topics: Iterable[str], state: str) -> bool:
    """Ends the wait that would end first. Returns False if no job waits."""
    waiting = [
        (job.due, job.id)
        for topic in topics
        for job in islice((it for it in store.jobs(group, topic, state) if not it.schedule), 1)
    ]
    if waiting and store.run_now(group, min(waiting)[1]):
        return True
    # The backoff of an orderly queue has no time.
    return sum(store.retry_jobs(group, topic, state) for topic in topics) > 0


def _attempt(
    job: Delivery, listener: Callable[[Delivery], object], drained: Drained, runner: asyncio.Runner
) -> None:
    async def awaited(answer: Awaitable[object]) -> object:
        return await answer

    if inspect.iscoroutinefunction(listener) and is_in_event_loop():
        job.give_back()
        raise RuntimeError("drain would block the event loop: await asyncio.to_thread(drain, ...)")
    drained.attempts += 1
    try:
        with job:
            answer = listener(job)
            if inspect.isawaitable(answer):
                answer = runner.run(awaited(answer), context=copy_context())
            if answer is False:
                job.retry_later()
    except Exception as error:
        drained.errors.append(error)
