"""Appends the jobs of a task."""

import asyncio
from typing import Any, Literal, TypedDict, Unpack

from .._arguments import Moment, Seconds
from .._durable import make_durable, sync_awaited
from .._native import Store
from .._tasks import declared_by_relay, refuse_on_cluster
from ..errors import InvalidArgumentError
from ..outbox import BaseOutbox, Outbox
from . import _loading
from ._definition import PRIORITIES, check_names, invalid
from ._handle import TaskHandle
from ._hooks import NewJob
from ._registry import MARK, Registered
lazy from ..aio import AsyncOutbox


class JobOptions(TypedDict, total=False):
    """The options of :meth:`Task.using`."""

    delay: Seconds | None
    deliver_at: Moment | None
    priority: int
    unique_key: str | None
    unique: Literal["window", "until_finished"]
    debounce_key: str | None
    expires: Seconds | None
    outbox: Outbox | AsyncOutbox
    connection: Any


class Enqueuer[**P, R]:
    """A task with options for its jobs, from :meth:`Task.using`."""

    def __init__(self, task: Registered, options: JobOptions) -> None:
        self._task = task
        self._options = options

    def using(self, **options: Unpack[JobOptions]) -> Enqueuer[P, R]:
        """Returns an object that enqueues jobs with these options. This one stays as it is.

        priority: from 0 to 9. Workers take higher ones first; default 0
        outbox, connection: an outbox of the tasks' store, and the connection or session in whose
            transaction it inserts the job

        The others are those of :meth:`cairnlog.Store.append`.
        """
        check_names(options, JobOptions)
        merged: JobOptions = {**self._options, **options}
        if ("outbox" in merged) != ("connection" in merged):
            raise TypeError("outbox and connection must be given together")
        if not isinstance(merged.get("outbox", None), BaseOutbox | None):
            raise TypeError(f"outbox must be an outbox: found {merged['outbox']!r}")
        if merged.get("priority", 0) not in range(PRIORITIES):
            raise invalid(f"priority must be 0 to {PRIORITIES - 1}: found {merged['priority']!r}")
        return Enqueuer(self._task, merged)

    def enqueue(self, /, *arguments: P.args, **named: P.kwargs) -> TaskHandle[R]:
        """Appends a job that calls the function with these arguments.

        The job is durable when this returns, unless the store was opened with
        ``flush_mode="async"``. On a cluster, the broker decides that.

        Raises TypeError if they do not fit its annotations, and the errors of an append.
        """
        body, keys, job = self._job(arguments, named)
        with self._task._registry._enqueue_hooks.around(job):
            handle = self._append(body, self._fields(keys, job))
            job.id = handle.id
        return handle

    async def aenqueue(self, /, *arguments: P.args, **named: P.kwargs) -> TaskHandle[R]:
        """Like :meth:`enqueue`, but never blocks the event loop. An outbox must be asynchronous."""
        body, keys, job = self._job(arguments, named)
        with self._task._registry._enqueue_hooks.around(job):
            handle = await self._append_in_loop(body, self._fields(keys, job))
            job.id = handle.id
        return handle

    async def _append_in_loop(self, body: bytes, fields: Any) -> TaskHandle[R]:
        outbox = self._options.get("outbox")
        if outbox is None:
            async with sync_awaited():
                return await asyncio.to_thread(self._append, body, fields)
        if isinstance(outbox, Outbox):
            raise TypeError("aenqueue needs an AsyncOutbox: use enqueue with this one")
        await asyncio.to_thread(self._store)
        id = await outbox.append(self._options["connection"], self._task.topic, body, **fields)
        return TaskHandle(self._task, id, is_in_outbox=True)

    def _job(
        self, arguments: tuple[Any, ...], named: dict[str, Any]
    ) -> tuple[bytes, list[str], NewJob]:
        """The body, the keys and the properties of a message."""
        task = self._task
        _loading.refuse_in_script("enqueue")
        task._registry._check_not_displaced(task)
        for name in ("unique_key", "debounce_key"):
            if self._options.get(name) is not None:
                refuse_on_cluster(task._registry._source.path, name)
        call = task._signature.bind(arguments, named)
        body, properties = task._signature.job_of(call)
        if task._identity.mark:
            properties[MARK] = task._identity.mark
        return body, task._keys_of(call), NewJob(task.name, properties)

    def _fields(self, keys: list[str], job: NewJob) -> dict[str, Any]:
        fields = {name: it for name, it in self._options.items() if name not in _OF_OUTBOX}
        properties = job.properties
        if self._leaves_topic_to_relay():
            properties = declared_by_relay(properties, PRIORITIES)
        return {**fields, "keys": keys, "properties": properties or None}

    def _leaves_topic_to_relay(self) -> bool:
        """An insert must not wait for a broker."""
        return self._options.get("outbox") is not None and self._task._registry._is_on_cluster

    def _store(self) -> Store:
        if self._leaves_topic_to_relay():
            self._task._signature.check()
            store = self._task._registry.store
        else:
            store = self._task._registry._store_with(self._task)
        outbox = self._options.get("outbox")
        if outbox is not None and outbox._store.path != store.path:
            raise invalid(f"the outbox belongs to {outbox._store.path}, not to {store.path}")
        return store

    def _append(self, body: bytes, fields: Any) -> TaskHandle[R]:
        task = self._task
        store = self._store()
        outbox = self._options.get("outbox")
        if outbox is None:
            try:
                placed = store.append(task.topic, body, **fields)
            except InvalidArgumentError:
                # An operator can have deleted the topic, and with it its priorities.
                task._registry._source.topics.discard(task.topic)
                placed = self._store().append(task.topic, body, **fields)
            make_durable(store)
            return TaskHandle(task, placed.id, repeated=placed.repeated)
        if not isinstance(outbox, Outbox):
            raise TypeError("an AsyncOutbox needs aenqueue")
        id = outbox.append(self._options["connection"], task.topic, body, **fields)
        return TaskHandle(task, id, is_in_outbox=True)


_OF_OUTBOX = ("outbox", "connection")
