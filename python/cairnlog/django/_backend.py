"""Enqueues tasks, and reads their results.

A queue is a topic with a priority for each of Django's. The body of a job has the whole task, so
a worker never depends on a result that may have expired.
"""

from __future__ import annotations

import math
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone
from django.utils.module_loading import import_string

from .._native import Message, Store
from .._tasks import Results, declare_queue, escape, open_store
from ..job_state import JobState
from . import _settings
from ._interface import InvalidTask, backends, base, exceptions, normalize_json, signals
from ._record import Record, WorkerDiedError

_TOPIC_PREFIX = "django-"
_RESULTS = "django_results"
_PRIORITIES = base.TASK_MAX_PRIORITY - base.TASK_MIN_PRIORITY + 1
_RECURRING = "django_recurring"
"""The key that all recurring jobs have, beside their own."""
_MAX_RECURRING = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Task(base.Task):
    """A task with a backoff of its own: ``@task(retry_delays=[10, 60])``."""

    retry_delays: Sequence[float | timedelta] | None = None
    """One delay for each retry, in seconds or as a timedelta. None means those of the backend."""


class TaskBackend(backends.BaseTaskBackend):
    """Keeps tasks and their results in a store. ``manage.py cairnlog_worker`` runs the tasks."""

    task_class = Task
    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        self.options: dict[str, Any] = {**_settings.DEFAULTS, **self.options}
        self._store: Store | None = None
        self._declared: set[str] = set()

    @property
    def store(self) -> Store:
        """The store, which is opened at its first use."""
        if self._store is None or self._store.closed:
            if problem := next(self._problems(), None):
                raise ImproperlyConfigured(problem)
            hours = math.ceil(_settings.seconds(self.options["result_ttl"]) / 3600)
            options = {"keep_unconsumed_hours": hours, **self.options["store"]}
            self._store = open_store(self.options["path"], options)
        return self._store

    def topic(self, queue: str) -> str:
        """Returns the topic of a queue, which is also the name of its group. Creates both."""
        topic = _TOPIC_PREFIX + escape(queue)
        if topic not in self._declared:
            declare_queue(self.store, topic, _PRIORITIES)
            self._declared.add(topic)
        return topic

    def check(self, **kwargs: Any) -> Iterator[Any]:
        """Django's system check of the options."""
        for problem in self._problems():
            yield checks.Error(problem, id="cairnlog.E001")

    def validate_task(self, task: Any) -> None:
        """Refuses a task that this backend cannot run."""
        super().validate_task(task)
        delays = getattr(task, "retry_delays", None)
        if delays is not None and not _settings.is_backoff(delays):
            raise InvalidTask("retry_delays must be a list of seconds or timedeltas.")

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Stores the task at once, also inside a transaction of the database."""
        self.validate_task(task)
        record = _record_of(task, args, kwargs)
        record.id, record.enqueued_at = uuid.uuid4().hex, timezone.now().isoformat()
        body = record.encode()
        job = Message(
            self.topic(task.queue_name),
            body,
            keys=[record.id],
            priority=_priority_of(task),
            deliver_at=task.run_after,
        )
        self.store.append_many([self._results.change(record.id, body, is_new=True), job])
        result = record.result(task)
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        """Returns the present result of a task."""
        record = self._load(str(result_id))
        if record is None:
            raise exceptions.TaskResultDoesNotExist(result_id)
        if record.status == "RUNNING" and record.job_id:
            state = self.store.job_state(self.topic(record.queue), record.job_id)
            # A worker stores the status FAILED before it gives up, so read the status again.
            if state == JobState.DEAD and self._load(str(result_id)) == record:
                record.status, record.finished_at = "FAILED", record.last_attempted_at
                record.add_error(WorkerDiedError("its workers died while they ran it"))
        return record.result(record.import_task(self.alias))

    def schedule_recurring(self) -> None:
        """Makes the recurring jobs of the store those of the option `recurring`."""
        wanted = set()
        for name, series in self.options["recurring"].items():
            task = import_string(series["task"]).using(backend=self.alias)
            record = _record_of(task, series.get("args", ()), series.get("kwargs", {}))
            topic, key = self.topic(task.queue_name), f"{_RECURRING}-{escape(name)}"
            self.store.every(
                series["schedule"],
                topic,
                record.encode(),
                key=key,
                keys=[_RECURRING],
                priority=_priority_of(task),
                overlap=False,
            )
            wanted.add((topic, key))
        for run in self.store.delays(key=_RECURRING, limit=_MAX_RECURRING).first:
            if run.every and (run.topic, run.message.keys[0]) not in wanted:
                self.store.cancel(run.topic, run.message.keys[0])

    @property
    def _results(self) -> Results:
        return Results(self.store, _RESULTS)

    def _save(self, record: Record) -> None:
        self._results.set(str(record.id), record.encode())

    def _load(self, result_id: str) -> Record | None:
        if not result_id:
            return None
        if text := self._results.get(result_id):
            record = Record.decode(text)
            ttl = timedelta(seconds=_settings.seconds(self.options["result_ttl"]))
            return None if record.has_expired(ttl) else record
        # A task can wait for its time for longer than the store keeps a result.
        scheduled = self.store.delays(key=escape(result_id), limit=1).first
        return Record.decode(scheduled[0].message.content()) if scheduled else None

    def _problems(self) -> Iterator[str]:
        for problem in _settings.problems(self.options):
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
