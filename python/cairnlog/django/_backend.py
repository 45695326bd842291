"""Enqueues tasks, and reads their results.

A queue is a topic with a priority for each of Django's. The body of a job has the whole task, so
a worker never depends on a result that may have expired.
"""

import os
import uuid
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from typing import Any

from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, transaction
from django.tasks import base, signals
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from .._arguments import Sql
from .._durable import make_durable, sync_awaited
from .._native import Message, Store
from .._series_keeper import SeriesKeeper
from .._series_update import SeriesUpdate
from .._tasks import (
    FINISHES,
    ClusterAppend,
    declare_queue,
    declared_by_relay,
    escape,
    is_cluster,
    open_store,
)
from ..errors import Error
from ..status import Status
from . import _settings, _test_runs, _waiting
from ._brief import NoAnswerError, calls_of
from ._outbox import TaskOutbox, insert_rows, leads, outbox_of, unchecked_insert
from ._record import Record
from ._results import TOPIC_PREFIX, NoResults, TaskResults, first_state, topic_of

_PRIORITIES = base.TASK_MAX_PRIORITY - base.TASK_MIN_PRIORITY + 1
_RECURRING = "django_recurring"
"""The key that all recurring jobs have, beside their own."""
_MAX_RECURRING = 1_000_000
_NEWEST_RUNS = 64
"""How many runs of recurring jobs a broker returns with one search."""
_Declaration = tuple[int, str, str]
_declared_on_clusters: set[_Declaration] = set()
"""Django makes a backend for each thread, and a declaration asks all masters."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Task(base.Task):
    """A task with options of its own: ``@task(retry_delays=[10, 60], time_limit=30)``.

    Django's own backends refuse these options, so use :class:`ImmediateBackend` or
    :class:`DummyBackend` in tests.
    """

    retry_delays: Sequence[float | str | timedelta] | None = None
    """One delay for each retry, in seconds or as a timedelta. None means those of the backend."""
    time_limit: float | str | timedelta | None = None
    """The longest time of an attempt, in seconds or as a timedelta. None means that of the
    backend, and ``math.inf`` no limit."""


def validate_options(task: Any) -> None:
    """Checks the fields that `Task` adds to Django's class."""
    delays, limit = getattr(task, "retry_delays", None), getattr(task, "time_limit", None)
    for problem in _settings.problems_of_a_task(() if delays is None else delays, limit):
        raise InvalidTask(problem)


class TaskBackend(BaseTaskBackend):
    """Keeps tasks and their results in a store. ``manage.py cairnlog_worker`` runs the tasks.

    These are its ``OPTIONS``. A time is a number of seconds or a timedelta.

    * ``path``: the directory of the store, or the URL of a cluster. Give each alias its own.
      Required.
    * ``database``: the alias of the database with whose transactions tasks commit. Default: none.
    * ``retry_delays``: the backoff, with one delay of at most 100 years for each retry. Default: no
      retries.
    * ``time_limit``: the longest time of an attempt. Default: no limit.
    * ``result_ttl``: how long a result stays after its task has finished. Default: 7 days.
    * ``recurring``: recurring tasks by name. Each has ``task`` and ``schedule``, and can have
      ``args`` and ``kwargs``.
    * ``store``: options of :meth:`cairnlog.Store.open`. Default: the preset ``jobs``. A store that
      has messages and no preset is refused, unless these options name ``preset``.

    ``manage.py check`` reports wrong options. A worker reports a wrong schedule when it starts. Any
    key beside ``BACKEND``, ``QUEUES`` and ``OPTIONS`` causes a warning, because the backend does
    not follow it.

    **Tests.** While Django's tests run, a temporary store replaces each store that the settings
    name. Of the options in ``store``, it has only ``max_message_size_bytes``. With ``database``, it
    gets a task at the commit, without the outbox. A ``path`` that only ``override_settings`` names
    is used as it is. In both cases a worker runs all tasks on its threads and without time limits,
    because a child process would load the real settings.

    **Transactions.** With ``database``, a process relays its task right after the commit, which
    takes two more syncs. If it dies before that, a worker does so within two seconds. The admin and
    the metrics of :attr:`outbox` show the tasks that wait. One database serves one store, so a
    worker with a new directory does not start. To give it the table, relay the rows, stop all
    relays, and run ``DELETE FROM cairnlog_outbox_store``.

    **A stopped leader.** With ``database``, a request waits at most 3 seconds for the store in
    ``enqueue``, and as long for each step of the relay. Until that call is answered, further
    requests of the process hardly wait. Their tasks stay in the table until a worker or a later
    commit relays them. The store cannot check them first, so one that is too large becomes a
    refused row, and raises no error.

    **Redelivery.** A worker acknowledges a task after it has stored the result and the tasks that
    it enqueues, and has sent ``task_finished``. If the worker or its child is killed, the task is
    redelivered at once. After 5 such crashes it fails with :class:`WorkerDiedError`. A stop by a
    second signal or by reloading redelivers the running tasks, too, but is no crash.

    **Time limits.** A task with a limit runs in a child process of its thread. At the limit, the
    worker kills this child and the programs that it has started, also if the task is stuck in C
    code.

    * A child runs one task at a time, so its end affects no other task. It also ends if its worker
      is killed.
    * A killed task runs no ``finally`` block. The database rolls its open transaction back.
      PostgreSQL first finishes a running statement, unless you set
      ``client_connection_check_interval``.
    * A program that makes a process group of its own is not killed.
    * The start of a child, and the time in which it waits to store a result or a task, do not count
      for the limit.
    * A child is a new interpreter that shares the store. It inherits the environment and
      ``sys.path``, and loads the settings that ``DJANGO_SETTINGS_MODULE`` names.
    * If the settings are not enough, or with ``--use-manage-py``, a child starts with the command
      line of the worker, so it runs your ``manage.py``. It never does that with
      ``--load-only-settings``, or if a program runs the worker with ``call_command``.
    * If a child fails to start, or needs more than 120 seconds for it, no task is blamed. The
      worker runs the tasks without a limit, and tries again after a backoff of 1 to 60 seconds.
      Meanwhile, the tasks that wait have the status ``READY``, and their jobs count as running.
      So a task that must run alone after two crashes can stall the worker until a child starts.
      The command ends with an error if its flags ask for children, or at the end of a burst.

    **Results.** The arguments and the result of a task have at most 4 MiB together, unless you
    raise ``max_message_size_bytes``. A task with a larger result fails. If its errors are too
    large, only the beginning of the last one is kept. A task that stays ready or running for longer
    than ``result_ttl`` still runs, but can have no result until it finishes. A task whose function
    no longer has its name becomes a dead letter, and ``get_result`` raises ImportError.

    **Signals.** ``task_finished`` is sent after the last attempt, but not for a task that is
    cancelled or fails with :class:`WorkerDiedError`. The runs of recurring tasks send no
    ``task_enqueued``.

    **A full disk.** ``enqueue`` raises an error in a web application. Workers use the reserve, also
    for the tasks that a task enqueues. If that is used up, they wait and continue by themselves. A
    signal stops a waiting worker, and its task is redelivered.

    **The tool.** Each queue is a topic and a group, such as ``django-default``. A dot in its name
    becomes ``%2E``. Results are in the topic ``django_results``. The id of a result is a key in
    both topics. The job has the arguments of a task until it is finished, and then the result has
    them. If the tool or its web page cancels, deletes or purges a task, it stores no result. So
    ``get_result`` finds such a task only until retention deletes its job.

    **On a cluster,** tasks have no stored results, so ``get_result`` raises NotImplementedError,
    and the admin has only counts. The option ``recurring`` is refused. ``run_after`` must be within
    the broker's ``timerMaxDelaySec``. With ``database``, a thread of the web application relays
    after a commit, so that no request waits for the broker's sync. A process of a pool waits
    itself, because it can be killed right after its call. So does uWSGI without threads. They wait
    at most 28 seconds for a silent broker, and then leave their tasks to the workers.
    """

    task_class = Task
    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        self.options: dict[str, Any] = {**_settings.DEFAULTS, **self.options}
        self._ignored = [*_settings.ignored(alias, params)]
        self._store: Store | None = None
        self._outbox: TaskOutbox | None = None
        self._declared: set[_Declaration] = set()
        self._series_update: SeriesUpdate | None = None
        self._is_real = _test_runs.is_real(self.options["path"])
        self._names_cluster = is_cluster(self.options["path"])
        self.supports_get_result = not self._names_cluster
        self._enqueued_in_test: dict[str | None, Record] = {}

    @property
    def _is_replaced(self) -> bool:
        """Django can make a backend before its tests begin."""
        return self._is_real and _test_runs.is_running()

    @property
    def _is_on_cluster(self) -> bool:
        return self._names_cluster and not self._is_replaced

    @property
    def store(self) -> Store:
        """The store, which is opened at its first use."""
        if self._is_replaced:
            self._check_options()
            return _test_runs.store_in_place_of(self.options["path"], self.options["store"])
        if self._store is None or self._store.closed:
            self._check_options()
            # A web server runs no system checks.
            for text in self._ignored:
                warnings.warn(text, stacklevel=1)
            self._store = open_store(self.options["path"], self.options["store"])
        return self._store

    @property
    def outbox(self) -> TaskOutbox | None:
        """The outbox of the option `database`, for example for its metrics."""
        return self._open_outbox() if self.options["database"] and not self._is_replaced else None

    def _open_outbox(self) -> TaskOutbox:
        if self._outbox is None or self._outbox._store.closed:
            self._outbox = outbox_of(self.store, self.options["database"])
        return self._outbox

    def _check_options(self) -> None:
        if problem := next(self._problems(), None):
            raise ImproperlyConfigured(problem)

    def topic(self, queue: str) -> str:
        """Returns the topic of a queue, which is also the name of its group. Creates both."""
        topic = topic_of(queue)
        declared = _declared_on_clusters if self._is_on_cluster else self._declared
        path = self.store.path if self._is_replaced else self.options["path"]
        if (name := (os.getpid(), str(path), topic)) not in declared:
            declare_queue(self.store, topic, _PRIORITIES)
            declared.add(name)
        return topic

    def check(self, **kwargs: Any) -> Iterator[Any]:
        """Django's system check of the options."""
        problems = list(self._problems())
        for problem in problems:
            yield checks.Error(problem, id="cairnlog.E001")
        for text in self._ignored:
            yield checks.Warning(text, id="cairnlog.W001")
        database = self.options["database"]
        if database and not problems and _settings.has_deferred_transactions(database):
            yield checks.Warning(
                f"DATABASES[{database!r}] is SQLite without the transaction_mode IMMEDIATE. A "
                "transaction that reads and then enqueues can fail with 'database is locked'.",
                hint=f"Add 'transaction_mode': 'IMMEDIATE' to DATABASES[{database!r}]['OPTIONS'].",
                id="cairnlog.W002",
            )

    def validate_task(self, task: Any) -> None:
        """Refuses a task that this backend cannot run."""
        super().validate_task(task)
        validate_options(task)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Stores the task at once, or with the option `database` in its present transaction.

        Without that option, the task is durable when this returns, unless the options of the store
        have ``flush_mode="async"``. On a cluster, the broker decides that.
        """
        self.validate_task(task)
        record = _record_of(task, args, kwargs)
        record.id, record.enqueued_at = uuid.uuid4().hex, timezone.now().isoformat()
        if self.options["database"] and self._is_replaced:
            self._enqueue_in_test(record, task)
        elif waiter := _waiting.of_this_process:
            self._enqueue_in_worker(record, task, waiter)
        elif self.options["database"]:
            self._enqueue_in_transaction(record, task)
        else:
            self.topic(task.queue_name)
            self._append_of(self._messages(record, task))()
        result = record.result(task)
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    async def aenqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Like :meth:`enqueue`. The wait for the sync uses no thread."""
        async with sync_awaited():
            return await super().aenqueue(task, args, kwargs)

    def get_result(self, result_id: str) -> Any:
        """Returns the present result of a task."""
        if self._names_cluster:
            raise NotImplementedError("On a cluster, tasks have no stored results.")
        record = self._find(str(result_id))
        if record is None:
            raise TaskResultDoesNotExist(result_id)
        return record.result(record.import_task(self.alias))

    def schedule_recurring(self) -> None:
        """Makes the recurring jobs of the store those of the option `recurring`."""
        if self._is_on_cluster:
            return
        update = self._series_update or SeriesUpdate(self.store)
        wanted = set()
        for name, series in self.options["recurring"].items():
            task = import_string(series["task"]).using(backend=self.alias)
            record = _record_of(task, series.get("args", ()), series.get("kwargs", {}))
            topic, key = self.topic(task.queue_name), f"{_RECURRING}-{escape(name)}"
            every = partial(
                self.store.every,
                series["schedule"],
                topic,
                record.encode(),
                key=key,
                keys=[_RECURRING],
                priority=_priority_of(task),
                overlap=False,
            )
            wanted.add((topic, key))
            update.store(topic, key, every)
        for run in self.store.delays(key=_RECURRING, limit=_MAX_RECURRING).first:
            if run.every and (run.topic, run.message.keys[0]) not in wanted:
                update.end(run.topic, run.message.keys[0])

    def _series_keeper(self) -> SeriesKeeper:
        """The worker of any queue stores the schedules of all."""
        store = self.store

        def groups() -> list[str]:
            return [name for name in store.groups() if name.startswith(TOPIC_PREFIX)]

        return SeriesKeeper(store, "django", groups, self._store_series)

    def _store_series(self, update: SeriesUpdate) -> None:
        """A subclass can override `schedule_recurring`."""
        self._series_update = update
        try:
            self.schedule_recurring()
        finally:
            self._series_update = None

    def _end_handed_over(self, topics: Sequence[str]) -> None:
        """Ends the recurring jobs that a cluster has got from a directory."""
        for topic in topics:
            try:
                waiting = self.store.delays(topic, key=_RECURRING, limit=_MAX_RECURRING).first
                # If version 0.2.0 has appended the next runs of a series, only these show it.
                newest = self.store.query_key(topic, _RECURRING, max_messages=_NEWEST_RUNS)
                runs = [*(run.message for run in waiting), *newest]
                for key in {run.keys[0] for run in runs}:
                    self.store.cancel(topic, key)
            except Error as error:
                # Without the right to cancel, the run that waits is the last one.
                if error.status != Status.PERMISSION_DENIED:
                    raise

    @property
    def _results(self) -> TaskResults:
        ttl = _settings.result_ttl(self.options)
        return (NoResults if self._is_on_cluster else TaskResults)(self.store, ttl)

    def _find(self, result_id: str) -> Record | None:
        record = self._results.find(result_id)
        if record is None and (outbox := self.outbox):
            # A relay can move the row between the two looks.
            waiting = outbox._body_with_key(TOPIC_PREFIX, result_id)
            record = Record.decode(waiting) if waiting else self._results.find(result_id)
        return record or self._enqueued_in_test.get(result_id)

    def _option_of(self, task: Any, name: str) -> Any:
        value = getattr(task, name, None)
        return self.options[name] if value is None else value

    def _messages(self, record: Record, task: Any, in_worker: bool = False) -> list[Message]:
        job = partial(
            Message,
            topic_of(task.queue_name),
            record.encode(),
            priority=_priority_of(task),
            deliver_at=task.run_after,
        )
        if self._is_on_cluster:
            properties = ClusterAppend.new_identity()
            if self.options["database"]:
                properties = declared_by_relay(properties, _PRIORITIES)
            # A task with a key would wait for its master, although another one is up.
            return [job(properties=properties)]
        return [
            first_state(record, _settings.result_ttl(self.options), is_new=not in_worker),
            job(
                keys=[str(record.id)],
                properties=FINISHES if in_worker else None,
                # A worker repeats an append that has failed, which may be stored nevertheless.
                unique_key=record.id if in_worker else None,
            ),
        ]

    def _enqueue_in_transaction(self, record: Record, task: Any) -> None:
        """Inserts the task also if the store does not answer, because the table keeps it safe."""
        if self._store is None:
            self._check_options()
        alias, messages = self.options["database"], self._messages(record, task)
        dialect = connections[alias].vendor

        def checked() -> list[Sql]:
            outbox = self._open_outbox()
            if not self._is_on_cluster:
                self.topic(task.queue_name)
            return outbox._checked_inserts(dialect, messages)

        store = self._store
        is_local = store is not None and not store.closed and (self._is_on_cluster or leads(store))
        try:
            inserts = checked() if is_local else calls_of(self.options["path"]).call(checked)
        except (NoAnswerError, Error) as error:
            # A cluster cannot be opened while its name servers are down.
            if isinstance(error, Error) and error.status != Status.BROKER_UNAVAILABLE:
                raise
            inserts = [unchecked_insert(message) for message in messages]
        insert_rows(alias, inserts, self._outbox)

    def _enqueue_in_test(self, record: Record, task: Any) -> None:
        """The table of the outbox would belong to the temporary store, also after `--keepdb`."""
        self.topic(task.queue_name)
        self._enqueued_in_test[record.id] = record
        append = self._append_of(self._messages(record, task))
        transaction.on_commit(append, self.options["database"])

    def _enqueue_in_worker(self, record: Record, task: Any, waiter: _waiting.Waiter) -> None:
        """A task must not fail because its successor finds no room: use the reserve, or wait."""
        if not (self._is_on_cluster and self.options["database"]):
            waiter.call(lambda: self.topic(task.queue_name))
        messages = self._messages(record, task, in_worker=True)
        if outbox := self.outbox:
            outbox._enqueue(messages)
        else:
            waiter.call(self._append_of(messages))

    def _append_of(self, messages: list[Message]) -> Callable[[], object]:
        if self._is_on_cluster:
            return ClusterAppend(self.store, *messages)

        def append() -> None:
            self.store.append_many(messages)
            make_durable(self.store)

        return append

    def _problems(self) -> Iterator[str]:
        for problem in _settings.problems(self.options, opens_store=not self._is_replaced):
            yield f"TASKS[{self.alias!r}]['OPTIONS']: {problem}"


def _record_of(task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Record:
    return Record(
        task=task.module_path,
        args=normalize_json(args),
        kwargs=normalize_json(kwargs),
        queue=task.queue_name,
        priority=task.priority,
        run_after=task.run_after and task.run_after.isoformat(),
    )


def _priority_of(task: Any) -> int:
    return int(task.priority - base.TASK_MIN_PRIORITY)
