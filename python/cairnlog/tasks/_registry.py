"""The tasks of a program, and their store."""

from __future__ import annotations

import asyncio
import inspect
import os
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, ParamSpec, Protocol, TypeVar, Unpack, overload

from .._event_loop import is_in_event_loop
from .._native import Delivery, Store
from .._tasks import is_cluster, open_store
from ..errors import UnsupportedError
from ..status import Status
from ..testing import Drained, drain
from ._attempt import Attempt, logger
from ._task import PRIORITIES, Task, TaskOptions, invalid

if TYPE_CHECKING:
    from .._arguments import ConsumerOptions, Seconds, StorePath
    from .._options import StoreOptions
    from ..push import PushConsumer

_P = ParamSpec("_P")
_R = TypeVar("_R")
_AnyTask = Task[..., Any, Any]

THREADS = 8
_SERIES_KEY = "periodic"
_UNKNOWN_TASK_SECONDS = 30
# The options of a consumer that follow from those of the tasks.
_OF_TASKS = (
    "retry_delays",
    "retry_jitter_per_cent",
    "max_reconsume_times",
    "topic_key_max_in_flight",
    "mode",
)


class _Decorator(Protocol):
    @overload
    def __call__(
        self, function: Callable[_P, Coroutine[Any, Any, _R]], /
    ) -> Task[_P, _R, Coroutine[Any, Any, _R]]: ...
    @overload
    def __call__(self, function: Callable[_P, _R], /) -> Task[_P, _R, _R]: ...


class Tasks:
    """Functions that run as jobs. Each task has a topic, and one group runs all of them.

    store: a directory or a cluster, which is opened at its first use with the preset ``jobs``;
        or an open store
    group: the consumer group of the workers
    consumer_options: further options of the workers, such as ``result_ttl_ms``
    options: those of :meth:`cairnlog.Store.open`
    """

    group: str
    """The consumer group of the workers."""

    def __init__(
        self,
        store: StorePath | Store,
        *,
        group: str = "tasks",
        consumer_options: ConsumerOptions | None = None,
        **options: Unpack[StoreOptions],
    ) -> None:
        self.group = group
        self._consumer_options: dict[str, Any] = dict(consumer_options or {})
        for name in self._consumer_options.keys() & _OF_TASKS:
            raise invalid(f"{name} is no option for the workers of tasks")
        self._source = _Source(store, options)
        self._tasks: dict[str, _AnyTask] = {}
        self._schedules: dict[str, tuple[Seconds, bool]] = {}

    @property
    def store(self) -> Store:
        """The store of the jobs."""
        return self._source.open()

    @property
    def _is_on_cluster(self) -> bool:
        return self._source.is_cluster

    @overload
    def task(
        self, function: Callable[_P, Coroutine[Any, Any, _R]], /, **options: Unpack[TaskOptions]
    ) -> Task[_P, _R, Coroutine[Any, Any, _R]]: ...
    @overload
    def task(
        self, function: Callable[_P, _R], /, **options: Unpack[TaskOptions]
    ) -> Task[_P, _R, _R]: ...
    @overload
    def task(self, function: None = None, /, **options: Unpack[TaskOptions]) -> _Decorator: ...
    def task(self, function: Any = None, /, **options: Unpack[TaskOptions]) -> Any:
        """A decorator that makes a task of a function, which can be ``async``.

        name: the name in its jobs; default: that of the function
        retry_delays: the delay of each retry. The last one counts for all later retries;
            default: 10s, 30s, 1m, 5m, 30m, 1h
        max_retries: after so many retries, a job is a dead letter; default 16
        key: a function that gets the arguments of a job, and returns its key or None
        key_max_in_flight: how many jobs of this task with one key run at once, in all processes
            together; default 0: no limit
        """
        if function is None:
            return partial(self.task, **options)
        task: _AnyTask = Task(self, function, options)
        if task._key_max_in_flight and self._is_on_cluster:
            what = f"task {task.name}: a cluster does not have key_max_in_flight"
            raise UnsupportedError(what, status=Status.UNSUPPORTED)
        known = self._tasks.get(task.topic)
        if known is not None and _origin(known) != _origin(task):
            both = f"{_origin(known)} and {_origin(task)}"
            raise invalid(f"{both} are both named {task.name}: give one of them another name=")
        self._tasks[task.topic] = task
        self._schedules.pop(task.topic, None)
        return task

    def periodic(
        self, schedule: Seconds, *, overlap: bool = True, **options: Unpack[TaskOptions]
    ) -> _Decorator:
        """A decorator for a task that also runs at each time of a schedule, without arguments.

        Each worker creates or updates the series when it starts. ``schedule`` and ``overlap`` are
        those of :meth:`cairnlog.Store.every`, and the options those of :meth:`task`.
        """
        if callable(schedule):
            raise TypeError('periodic needs a schedule, as in @tasks.periodic("0 9 * * *")')

        def decorate(function: Callable[..., object]) -> Any:
            task = self.task(function, **options)
            task._signature.bind((), {})
            self._schedules[task.topic] = schedule, overlap
            return task

        return decorate

    def worker(self, threads: int = THREADS, *, only: Iterable[str] | None = None) -> PushConsumer:
        """Runs tasks on threads of this process, until you close the result.

        threads: how many jobs run at once. ``async`` functions share one event loop
        only: the names of the tasks to run; default: all. The jobs of others wait
        """
        tasks = self._chosen(only)
        for task in tasks:
            self._update_series(task)
        listener = partial(self._attempt, on_failure=lambda _: None)
        topics = [task.topic for task in tasks]
        return self.store.subscribe(
            self.group, topics, listener, threads=threads, **self._options_for(tasks)
        )

    def drain(self, *, scheduled: bool = True, max_attempts: int = 10_000) -> Drained:
        """Runs jobs on this thread until all are finished or dead. This is for tests.

        Delays do not apply. The arguments are those of :func:`cairnlog.testing.drain`.
        """
        tasks = self._chosen(None)
        if is_in_event_loop() and any(inspect.iscoroutinefunction(it._function) for it in tasks):
            raise RuntimeError("drain would block the event loop: await asyncio.to_thread(drain)")
        return drain(
            self.store,
            self.group,
            [task.topic for task in tasks],
            partial(self._attempt, on_failure=_raise),
            scheduled=scheduled,
            max_attempts=max_attempts,
            **self._options_for(tasks),
        )

    @contextmanager
    def use(self, store: Store) -> Iterator[None]:
        """Lets all tasks use another store inside a ``with`` statement. This is for tests."""
        usual, self._source = self._source, _Source(store, {})
        try:
            yield
        finally:
            self._source = usual

    def close(self) -> None:
        """Closes the store, if this object has opened it. The next use opens it again."""
        self._source.close()

    def _chosen(self, names: Iterable[str] | None) -> list[_AnyTask]:
        """Fails before a worker takes a job that it cannot read."""
        by_name = {task.name: task for task in self._tasks.values()}
        if not by_name:
            raise invalid("there is no task: import the modules that define them")
        chosen = list(by_name if names is None else [names] if isinstance(names, str) else names)
        for name in chosen:
            if name not in by_name:
                raise invalid(f"there is no task {name!r}, only {', '.join(by_name)}")
            self._store_with(by_name[name])
        return [by_name[name] for name in chosen]

    def _options_for(self, tasks: list[_AnyTask]) -> dict[str, Any]:
        limited = [task for task in tasks if task._key_max_in_flight]
        return {
            "auto_extend": True,
            **self._consumer_options,
            "max_reconsume_times": max((task._max_retries for task in tasks), default=0),
            "topic_key_max_in_flight": ",".join(
                f"{task.topic}={task._key_max_in_flight}" for task in limited
            ),
        }

    def _update_series(self, task: _AnyTask) -> None:
        if task.topic in self._schedules:
            schedule, overlap = self._schedules[task.topic]
            keys = task._keys_of(task._signature.bind((), {}))
            if keys and task._key_max_in_flight:
                raise invalid(f"task {task.name}: use overlap=False in place of key_max_in_flight")
            self.store.every(schedule, task.topic, {}, key=_SERIES_KEY, keys=keys, overlap=overlap)
        elif not self._is_on_cluster and any(
            series.key == _SERIES_KEY for series in self.store.series(task.topic)
        ):
            self.store.cancel(task.topic, _SERIES_KEY)

    def _attempt(
        self, job: Delivery, on_failure: Callable[[BaseException], object]
    ) -> Awaitable[None] | None:
        if task := self._tasks.get(job.topic):
            return Attempt(task, job, on_failure).run()
        # A cluster gives each retry of a group to any of its workers.
        logger.warning("job %s waits for a worker that knows the task %s", job.id, job.topic)
        job.snooze(_UNKNOWN_TASK_SECONDS)
        return None

    def _store_with(self, task: _AnyTask) -> Store:
        """The store, with the topic of a task."""
        source = self._source
        store = source.open()
        if task.topic not in source.topics:
            task._signature.check()
            store.create_topic(task.topic, priorities=PRIORITIES)
            if not source.is_cluster:
                # Retention keeps jobs for ever only in a topic that has a group.
                store.consumer(self.group, task.topic).close()
            source.topics.add(task.topic)
        return store

    async def _store_in_loop(self) -> Store:
        return self.store if self._source.is_open else await asyncio.to_thread(self._source.open)

    def __repr__(self) -> str:
        return f"Tasks({self._source.path!r}, group={self.group!r})"


class _Source:
    """A store that is opened at its first use."""

    def __init__(self, store: StorePath | Store, options: StoreOptions) -> None:
        self._is_own = not isinstance(store, Store)
        if options and not self._is_own:
            raise TypeError(f"an open store takes no options: found {', '.join(options)}")
        path = os.fspath(store.path if isinstance(store, Store) else store)
        self.is_cluster = is_cluster(path)
        # The program can change its working directory before the first use.
        self.path = path if self.is_cluster else os.path.abspath(os.path.expanduser(path))
        self.topics: set[str] = set()
        """The topics that this process has created."""
        self._options = options
        self._store = store if isinstance(store, Store) else None

    @property
    def is_open(self) -> bool:
        return self._store is not None and not self._store.closed

    def open(self) -> Store:
        if self._store is None or (self._is_own and self._store.closed):
            self.topics.clear()
            self._store = open_store(self.path, self._options)
        return self._store

    def close(self) -> None:
        if self._is_own and self._store is not None:
            self._store.close()


def _origin(task: _AnyTask) -> str:
    """The same function can be defined again, as when a module is reloaded."""
    return f"{task._function.__module__}.{task._function.__qualname__}"


def _raise(error: BaseException) -> NoReturn:
    raise error
