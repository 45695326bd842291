"""A function that can be enqueued."""

from __future__ import annotations

import asyncio
import inspect
import re
from collections.abc import Callable, Sequence
from functools import update_wrapper
from typing import TYPE_CHECKING, Any, Generic, Literal, ParamSpec, TypedDict, TypeVar, Unpack

from .._native import Message, Store, seconds
from .._tasks import escape
from ..errors import InvalidArgumentError
from ..outbox import BaseOutbox, Outbox
from ..status import Status
from ._handle import TaskHandle
from ._signature import Signature

if TYPE_CHECKING:
    from .._arguments import Moment, Seconds
    from ..aio import AsyncOutbox
    from ._registry import Tasks

_P = ParamSpec("_P")
_R_co = TypeVar("_R_co", covariant=True)
_Call_co = TypeVar("_Call_co", covariant=True)

PRIORITIES = 10
_RETRY_DELAYS = ("10s", "30s", "1m", "5m", "30m", "1h")
_MAX_RETRIES = 16
_MAX_DELAY_SECONDS = 100 * 365 * 86400
_NOT_IN_A_KEY = re.compile(r"[\x00-\x20]")


class TaskOptions(TypedDict, total=False):
    """The options of :meth:`Tasks.task`."""

    name: str
    retry_delays: Sequence[Seconds]
    max_retries: int
    key: Callable[..., object]
    key_max_in_flight: int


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


def invalid(text: str) -> InvalidArgumentError:
    return InvalidArgumentError(text, status=Status.INVALID_ARGUMENT)


def _check_names(given: TaskOptions | JobOptions, known: type) -> None:
    for name in given.keys() - known.__annotations__.keys():
        raise TypeError(f"there is no option {name!r}, only {', '.join(known.__annotations__)}")


class Enqueuer(Generic[_P, _R_co]):
    """A task with options for its jobs, from :meth:`Task.using`."""

    def __init__(self, task: Task[_P, _R_co, Any], options: JobOptions) -> None:
        self._task = task
        self._options = options

    def using(self, **options: Unpack[JobOptions]) -> Enqueuer[_P, _R_co]:
        """Returns an object that enqueues jobs with these options. This one stays as it is.

        priority: from 0 to 9. Workers take higher ones first; default 0
        outbox, connection: an outbox of the tasks' store, and the connection or session in whose
            transaction it inserts the job

        The others are those of :meth:`cairnlog.Store.append`.
        """
        _check_names(options, JobOptions)
        merged: JobOptions = {**self._options, **options}
        if ("outbox" in merged) != ("connection" in merged):
            raise TypeError("outbox and connection must be given together")
        if not isinstance(merged.get("outbox", None), BaseOutbox | None):
            raise TypeError(f"outbox must be an outbox: found {merged['outbox']!r}")
        if merged.get("priority", 0) not in range(PRIORITIES):
            raise invalid(f"priority must be 0 to {PRIORITIES - 1}: found {merged['priority']!r}")
        return Enqueuer(self._task, merged)

    def enqueue(self, /, *arguments: _P.args, **named: _P.kwargs) -> TaskHandle[_R_co]:
        """Appends a job that calls the function with these arguments.

        Raises TypeError if they do not fit its annotations, and the errors of an append.
        """
        return self._append(*self._job(arguments, named))

    async def aenqueue(self, /, *arguments: _P.args, **named: _P.kwargs) -> TaskHandle[_R_co]:
        """Like :meth:`enqueue`, but never blocks the event loop. An outbox must be asynchronous."""
        body, fields = self._job(arguments, named)
        outbox = self._options.get("outbox")
        if outbox is None:
            return await asyncio.to_thread(self._append, body, fields)
        if isinstance(outbox, Outbox):
            raise TypeError("aenqueue needs an AsyncOutbox: use enqueue with this one")
        await asyncio.to_thread(self._store)
        id = await outbox.append(self._options["connection"], self._task.topic, body, **fields)
        return TaskHandle(self._task, id, is_in_outbox=True)

    def _job(self, arguments: tuple[Any, ...], named: dict[str, Any]) -> tuple[bytes, Any]:
        """The body and the other fields of a message."""
        call = self._task._signature.bind(arguments, named)
        body = self._task._signature.body_of(call)
        fields = {name: it for name, it in self._options.items() if name not in _OF_OUTBOX}
        return body, {**fields, "keys": self._task._keys_of(call)}

    def _store(self) -> Store:
        store = self._task.tasks._store_with(self._task)
        outbox = self._options.get("outbox")
        if outbox is not None and outbox._store.path != store.path:
            raise invalid(f"the outbox belongs to {outbox._store.path}, not to {store.path}")
        return store

    def _append(self, body: bytes, fields: Any) -> TaskHandle[_R_co]:
        task = self._task
        store = self._store()
        outbox = self._options.get("outbox")
        if outbox is None:
            try:
                placed = store.append(task.topic, body, **fields)
            except InvalidArgumentError:
                # An operator can have deleted the topic, and with it its priorities.
                task.tasks._source.topics.discard(task.topic)
                placed = self._store().append(task.topic, body, **fields)
            return TaskHandle(task, placed.id, repeated=placed.repeated)
        if not isinstance(outbox, Outbox):
            raise TypeError("an AsyncOutbox needs aenqueue")
        id = outbox.append(self._options["connection"], task.topic, body, **fields)
        return TaskHandle(task, id, is_in_outbox=True)


_OF_OUTBOX = ("outbox", "connection")


class Task(Enqueuer[_P, _R_co], Generic[_P, _R_co, _Call_co]):
    """A function of :meth:`Tasks.task`. If you call it, it runs at once, as any function does."""

    tasks: Tasks
    """The object that it belongs to."""
    name: str
    """The name of the task."""
    topic: str
    """The topic of its jobs: the name, with special characters written as in a URL."""

    def __init__(
        self, tasks: Tasks, function: Callable[_P, _Call_co], options: TaskOptions
    ) -> None:
        """Use :meth:`Tasks.task` instead."""
        super().__init__(self, {})
        _check_names(options, TaskOptions)
        if not (inspect.isfunction(function) or inspect.ismethod(function)):
            raise TypeError(f"a task must be a function: found {function!r}")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__name__} would never run, because it has a yield")
        update_wrapper(self, function, updated=())
        self.tasks = tasks
        self.name = options.get("name", function.__name__)
        self.topic = escape(self.name)
        self._function: Callable[_P, _Call_co] = function
        self._signature = Signature(self.name, function)
        self._key = options.get("key")
        self._key_max_in_flight = options.get("key_max_in_flight", 0)
        self._max_retries = options.get("max_retries", _MAX_RETRIES)
        self._retry_delays = _delays(options.get("retry_delays", _RETRY_DELAYS))
        self._check_options()

    def _check_options(self) -> None:
        counts = {"max_retries": self._max_retries, "key_max_in_flight": self._key_max_in_flight}
        for name, count in counts.items():
            if not isinstance(count, int) or count not in range(2**31):
                raise invalid(f"{name} must be a whole number, 0 or more: found {count!r}")
        if not (self._key is None or callable(self._key)):
            raise TypeError(f"key must be a function of the arguments: found {self._key!r}")
        if self._key_max_in_flight and self._key is None:
            raise invalid("key_max_in_flight needs key, a function of the arguments")
        if self.topic.startswith("%") or not self.topic:
            raise invalid(f"a task needs a name that begins in ASCII: found {self.name!r}")
        Message(self.topic, b"{}")

    def handle(self, id: str) -> TaskHandle[_R_co]:
        """Returns the handle of an earlier job of this task."""
        return TaskHandle(self, id)

    def _keys_of(self, call: inspect.BoundArguments) -> list[str]:
        if self._key is None:
            return []
        call.apply_defaults()
        key = self._key(*call.args, **call.kwargs)
        if key is None:
            return []
        return [_NOT_IN_A_KEY.sub(lambda found: escape(found[0]), str(key)) or "%"]

    def _retry_delay(self, failures: int) -> float | None:
        """The seconds until the retry after so many earlier failures. None if there is none."""
        if failures >= self._max_retries:
            return None
        return self._retry_delays[min(failures, len(self._retry_delays) - 1)]

    def __call__(self, /, *arguments: _P.args, **named: _P.kwargs) -> _Call_co:
        return self._function(*arguments, **named)

    def __reduce__(self) -> str:
        """Like a function, a task is pickled by its name."""
        return self._function.__qualname__

    def __repr__(self) -> str:
        return f"Task({self.name!r})"


def _delays(given: Sequence[Seconds]) -> list[float]:
    expected = 'retry_delays must be a list of times of at most 100 years, such as ["30s", "5m"]'
    try:
        delays = [seconds(delay) for delay in given]
    except TypeError:
        raise TypeError(f"{expected}: found {given!r}") from None
    if not delays:
        raise invalid(f"{expected}. For no retry, use max_retries=0")
    if not all(0 <= delay <= _MAX_DELAY_SECONDS for delay in delays):
        raise invalid(f"{expected}: found {given!r}")
    return delays
