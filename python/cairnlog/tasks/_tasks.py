"""The tasks of a program."""

import inspect
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from functools import partial, update_wrapper
from typing import Any, Protocol, Unpack, cast, overload

from .._arguments import ConsumerOptions, Seconds, StorePath
from .._event_loop import is_in_event_loop
from .._native import Delivery, Store
from .._options import StoreOptions
from .._pacing import Loads, PacedListener
from .._series_keeper import SeriesKeeper
from .._series_update import SeriesUpdate
from .._tasks import refuse_on_cluster
from ..testing import Drained, drain
from . import _loading
from ._attempt import loop_on_this_thread
from ._definition import UNLIMITED_RETRIES, Definition, TaskOptions, invalid
from ._enqueuer import Enqueuer
from ._handle import TaskHandle
from ._hooks import Attempt, Hook, NewJob
from ._identity import ModuleRun
from ._listener import Listener
from ._registry import Registered, Registry
from ._source import Source
from ._worker import Loops, Worker

# `import cairnlog` is faster without this.
lazy from ._child_pool import ChildPool

THREADS = 8
_SERIES_KEY = "periodic"
# With these options of a consumer, an idle worker may be unable to take a job.
_OF_ONE_WORKER = ("competing", "order", "max_per_second")
# A cluster would refuse these options of a consumer only after the worker has stored its series.
_OF_DIRECTORY = ("replaces", "continues", "group_max_in_flight", "group_rate", "key_max_in_flight")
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
    def __call__[**P, R](
        self, function: Callable[P, Coroutine[Any, Any, R]], /
    ) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def __call__[**P, R](self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class Task[**P, R, Called](Registered, Enqueuer[P, R]):
    """A function of :meth:`Tasks.task`. If you call it, it runs at once, as any function does."""

    tasks: Tasks
    """The object that it belongs to."""

    def __init__(self, tasks: Tasks, function: Callable[P, Called], options: TaskOptions) -> None:
        """Use :meth:`Tasks.task` instead."""
        Registered.__init__(self, function, options)
        Enqueuer.__init__(self, self, {})
        update_wrapper(self, function, updated=())
        self.tasks = self._registry = tasks

    def handle(self, id: str) -> TaskHandle[R]:
        """Returns the handle of an earlier job of this task."""
        return TaskHandle(self, id)

    def __call__(self, /, *arguments: P.args, **named: P.kwargs) -> Called:
        return cast("Called", self._function(*arguments, **named))

    def __reduce__(self) -> str:
        """Like a function, a task is pickled by its name."""
        return self._function.__qualname__

    def __repr__(self) -> str:
        return f"Task({self.name!r})"


class Tasks(Registry):
    """Functions that run as jobs. Each task has a topic, and one group runs all of them.

    store: a directory or a cluster, which is opened at its first use with the preset ``jobs``;
        or an open store. A directory that has messages and no preset is refused, unless the
        options name ``preset``
    group: the consumer group of the workers
    consumer_options: further options of the workers, such as ``result_ttl_ms``
    options: those of :meth:`cairnlog.Store.open`
    """

    def __init__(
        self,
        store: StorePath | Store,
        *,
        group: str = "tasks",
        consumer_options: ConsumerOptions | None = None,
        **options: Unpack[StoreOptions],
    ) -> None:
        self._consumer_options: dict[str, Any] = dict(consumer_options or {})
        for name in self._consumer_options.keys() & _OF_TASKS:
            raise invalid(f"{name} is no option for the workers of tasks")
        super().__init__(Source(store, options), group)
        self._schedules: dict[str, tuple[Seconds, bool]] = {}

    @overload
    def task[**P, R](
        self, function: Callable[P, Coroutine[Any, Any, R]], /, **options: Unpack[TaskOptions]
    ) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def task[**P, R](
        self, function: Callable[P, R], /, **options: Unpack[TaskOptions]
    ) -> Task[P, R, R]: ...
    @overload
    def task(self, function: None = None, /, **options: Unpack[TaskOptions]) -> _Decorator: ...
    def task(self, function: Any = None, /, **options: Unpack[TaskOptions]) -> Any:
        """A decorator that makes a task of a function, which can be ``async``.

        name: the name in its jobs; default: that of the function
        retry_delays: the delay of each retry. The last one counts for all later retries;
            default: 10s, 30s, 1m, 5m, 30m, 1h
        max_retries: after so many retries, a job is a dead letter; default 16, and in an orderly
            group no limit
        key: a function that gets the arguments of a job, and returns its key or None
        key_max_in_flight: how many jobs of this task with one key run at once, in all processes
            together; default 0: no limit
        time_limit: each attempt runs in a child process, which is killed after this time with its
            subprocesses. The attempt then fails with :class:`TimeLimitError`; default: none
        """
        if function is None:
            return partial(self.task, **options)
        if str(self._consumer_options.get("order")).strip().lower() == "orderly":
            options.setdefault("max_retries", UNLIMITED_RETRIES)
        task: Task[..., Any, Any] = Task(self, function, options)
        self._check_limit(task)
        self._add(task)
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

    def around_enqueue[H: Hook[NewJob]](self, hook: H) -> H:
        """A decorator for a function that runs around each enqueue.

        It gets a :class:`NewJob`, and has one ``yield`` or returns a context manager. An error
        before the ``yield`` fails the enqueue. After it, the hook cannot change the outcome.
        """
        self._enqueue_hooks.add(hook)
        self._modules_of_hooks.append(ModuleRun.of_caller())
        return hook

    def around_attempt[H: Hook[Attempt]](self, hook: H) -> H:
        """Like :meth:`around_enqueue`, for each :class:`Attempt`.

        The ``yield`` raises the error of a failed attempt. The task sees the context variables that
        the hook sets, also if it is ``async``.
        """
        self._attempt_hooks.add(hook)
        self._modules_of_hooks.append(ModuleRun.of_caller())
        return hook

    def worker(self, threads: int = THREADS, *, only: Iterable[str] | None = None) -> Worker:
        """Runs tasks on threads of this process, until you close the result.

        threads: how many jobs run at once. ``async`` functions share one event loop, which is that
            of your program in an ``async with`` statement
        only: the names of the tasks to run; default: all. The jobs of others wait
        """
        _loading.refuse("worker")
        tasks = self._chosen(only)
        return self._start(tasks, threads, self._children_for(tasks))

    def _check_limit(self, task: Definition) -> None:
        if task._key_max_in_flight:
            refuse_on_cluster(self._source.path, f"key_max_in_flight (task {task.name})")

    def _chosen(self, names: Iterable[str] | None) -> list[Definition]:
        """Creates the topics of a worker's tasks, unless the store would refuse that worker."""
        tasks = self._named(names)
        for name in filter(self._consumer_options.get, _OF_DIRECTORY):
            refuse_on_cluster(self._source.path, name)
        for task in tasks:
            self._check_limit(task)
            _, overlap = self._schedules.get(task.topic, (None, True))
            if not overlap:
                refuse_on_cluster(self._source.path, f"overlap=False (task {task.name})")
        for task in tasks:
            self._store_with(task)
        return tasks

    def _children_for(
        self,
        tasks: list[Definition],
        max_tasks: int | None = None,
        module: str | None = None,
        log_level: str | None = None,
    ) -> ChildPool | None:
        in_children = [task for task in tasks if task._time_limit or max_tasks]
        if not in_children:
            return None
        return ChildPool(self, in_children, max_tasks, module, log_level)

    def _start(
        self,
        tasks: list[Definition],
        threads: int,
        children: ChildPool | None,
        loads: Loads | None = None,
        *,
        keeps_series: bool = True,
    ) -> Worker:
        """The last two are for a process of `--processes`."""
        loops = Loops()
        listener: Callable[[Delivery], None] = Listener(self, loops.wait, children)
        if loads and self._has_equal_workers():
            listener = PacedListener(listener, loads)
        topics = [task.topic for task in tasks]
        try:
            has_series = keeps_series or self._is_on_cluster
            series = self._update_series(tasks, SeriesKeeper) if has_series else None
            options = self._options_for(tasks)
            started = self.store.subscribe(self.group, topics, listener, threads=threads, **options)
        except BaseException:
            if children:
                children.close()
            raise
        if series:
            series.keep(started._pool.is_closed)
        if children:
            children.attach(started._pool, topics)
        return Worker(started, loops)

    def _has_equal_workers(self) -> bool:
        """Whether an idle worker takes each ready job at once."""
        return not (self._is_on_cluster or self._consumer_options.keys() & _OF_ONE_WORKER)

    def drain(self, *, scheduled: bool = True, max_attempts: int = 10_000) -> Drained:
        """Runs jobs on this thread until all are finished or dead. This is for tests.

        Delays and time limits do not apply. The arguments are those of
        :func:`cairnlog.testing.drain`.
        """
        refuse_on_cluster(self._source.path, "drain")
        tasks = self._chosen(None)
        if is_in_event_loop() and any(inspect.iscoroutinefunction(it._function) for it in tasks):
            raise RuntimeError("drain would block the event loop: await asyncio.to_thread(drain)")
        _loading.refuse("drain")
        with loop_on_this_thread() as wait:
            return drain(
                self.store,
                self.group,
                [task.topic for task in tasks],
                Listener(self, wait, is_drain=True),
                scheduled=scheduled,
                max_attempts=max_attempts,
                **self._options_for(tasks),
            )

    @contextmanager
    def use(self, store: Store) -> Iterator[None]:
        """Lets all tasks use another store inside a ``with`` statement. This is for tests."""
        usual, self._source = self._source, Source(store, {})
        try:
            yield
        finally:
            self._source = usual

    def close(self) -> None:
        """Closes the store, if this object has opened it. The next use opens it again."""
        self._source.close()

    def _options_for(self, tasks: list[Definition]) -> dict[str, Any]:
        limited = [task for task in tasks if task._key_max_in_flight]
        return {
            "auto_extend": True,
            **self._consumer_options,
            "max_reconsume_times": max((task._max_retries for task in tasks), default=0),
            "topic_key_max_in_flight": ",".join(
                f"{task.topic}={task._key_max_in_flight}" for task in limited
            ),
        }

    def _update_series[Keeper: SeriesKeeper](
        self, tasks: list[Definition], kind: type[Keeper]
    ) -> Keeper:
        store = self.store

        def store_all(update: SeriesUpdate) -> None:
            for task in tasks:
                self._store_series(store, update, task)

        keeper = kind(store, f"tasks-{self.group}", lambda: [self.group], store_all)
        keeper.update()
        return keeper

    def _store_series(self, store: Store, update: SeriesUpdate, task: Definition) -> None:
        if task.topic in self._schedules:
            schedule, overlap = self._schedules[task.topic]
            keys = task._keys_of(task._signature.bind((), {}))
            if keys and task._key_max_in_flight:
                raise invalid(f"task {task.name}: use overlap=False in place of key_max_in_flight")
            every = partial(
                store.every, schedule, task.topic, {}, key=_SERIES_KEY, keys=keys, overlap=overlap
            )
            update.store(task.topic, _SERIES_KEY, every)
        elif self._is_on_cluster:
            # Processes append the runs there, so these end with the last one that has the schedule.
            store._leave_series(task.topic, _SERIES_KEY)
        elif update.exists(task.topic, _SERIES_KEY):
            update.end(task.topic, _SERIES_KEY)

    def __repr__(self) -> str:
        return f"Tasks({self._source.path!r}, group={self.group!r})"
