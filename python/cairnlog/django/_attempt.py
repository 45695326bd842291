"""Runs a task once and stores its states, on a thread of the worker or in a child process.

The worker ends the delivery only afterwards. A crash in between causes a redelivery, which finds
the result.
"""

import logging
import math
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.db import close_old_connections
from django.tasks import TaskContext, signals
from django.utils import timezone
from django.utils.json import normalize_json

from .._native import seconds
from ._backend import TaskBackend
from ._record import Record, TimeLimitError
from ._waiting import Stopped, Waiter

_log = logging.getLogger("cairnlog.django")


@dataclass(frozen=True)
class Job:
    """The facts of a delivery that an attempt needs. A child process gets a copy."""

    record: Record
    failures: int
    is_redelivered: bool
    worker_id: str
    must_import: bool = False
    """Whether a child that cannot import the task leaves the attempt to another child."""


@dataclass(frozen=True)
class Failure:
    error: BaseException | str
    retry_delay: float | str | timedelta | None
    """None after the last attempt."""


class Attempt:
    """Its methods return None if the task has succeeded. They raise Stopped if the worker stops
    while the store refuses a call."""

    def __init__(self, backend: TaskBackend, waiter: Waiter, job: Job) -> None:
        self._backend, self._waiter, self._job = backend, waiter, job
        self._record = job.record
        self._task: Any = None
        self.import_error: BaseException | None = None
        try:
            self._task = job.record.import_task(backend.alias)
        except BaseException as error:
            self.import_error = error

    @property
    def time_limit_seconds(self) -> float:
        return seconds(self._backend._option_of(self._task, "time_limit") or math.inf)

    def run(self, begin: Callable[[], object]) -> Failure | None:
        """Calls `begin` right before the code of the task, or of a receiver of its signals."""
        if self._job.is_redelivered:
            self._load()
        has_succeeded = self._record.status == "SUCCESSFUL"
        if not has_succeeded:
            self._save_start()
        begin()
        try:
            failure = None if has_succeeded else self._call_and_save()
            if failure is None:
                self._send_finished()
            return failure
        finally:
            close_old_connections()

    def end_at_time_limit(self) -> Failure | None:
        """Stores the failure of an attempt whose process the worker has killed."""
        is_stored = self._load()
        # The task can have ended in time, while a receiver of `task_finished` or a handler of the
        # log has not. The outcome that the child has stored then counts.
        if self._record.status == "SUCCESSFUL":
            return None
        if is_stored and self._record.status != "RUNNING" and self._record.errors:
            return Failure(self._record.last_error(), self._retry_delay())
        text = f"the task ran for more than {self.time_limit_seconds:g} seconds"
        try:
            raise TimeLimitError(text) from None
        except TimeLimitError as error:
            return self._fail(error)
        finally:
            close_old_connections()

    def _load(self) -> bool:
        """Returns whether the task has a stored state."""
        record = self._job.record
        if stored := self._waiter.call(lambda: self._backend._results.stored(str(record.id))):
            self._record = stored.with_arguments_of(record)
            self._record.job_id = record.job_id
        return stored is not None

    def _save(self) -> None:
        self._waiter.call(lambda: self._backend._results.save(self._record))

    def _save_start(self) -> None:
        record, now = self._record, timezone.now().isoformat()
        record.status, record.last_attempted_at, record.finished_at = "RUNNING", now, None
        record.enqueued_at, record.started_at = record.enqueued_at or now, record.started_at or now
        # Django counts the attempts by these ids, also where no result has the earlier ones.
        record.worker_ids += [""] * (self._job.failures - len(record.worker_ids))
        record.worker_ids.append(self._job.worker_id)
        self._save()

    def _call_and_save(self) -> Failure | None:
        record = self._record
        try:
            record.return_value = self._call()
        except Stopped:
            raise
        except BaseException as error:
            return self._fail(error)
        record.status, record.finished_at = "SUCCESSFUL", timezone.now().isoformat()
        try:
            self._save()
        except (ValueError, RecursionError) as error:
            # The return value is too large for the store, or for JSON.
            return self._fail(error)
        return None

    def _call(self) -> Any:
        if self.import_error is not None:
            raise self.import_error
        close_old_connections()
        task, result = self._task, self._record.result(self._task)
        signals.task_started.send(type(self._backend), task_result=result)
        context = [TaskContext(task_result=result)] if task.takes_context else []
        return normalize_json(task.call(*context, *result.args, **result.kwargs))

    def _fail(self, error: BaseException) -> Failure:
        """Call this inside the handler, because Django's receiver logs the current exception."""
        record = self._record
        retry_delay = self._retry_delay()
        is_last = retry_delay is None
        record.return_value = None
        record.add_error(error)
        record.status = "FAILED" if is_last else "READY"
        record.finished_at = timezone.now().isoformat() if is_last else None
        self._save()
        if is_last and self._task:
            self._send_finished()
        else:
            _log.warning("Task id=%s path=%s failed", record.id, record.task, exc_info=error)
        return Failure(error, retry_delay)

    def _retry_delay(self) -> float | str | timedelta | None:
        delays = self._backend._option_of(self._task, "retry_delays")
        return delays[self._job.failures] if self._job.failures < len(delays) else None

    def _send_finished(self) -> None:
        if self._task:
            result = self._record.result(self._task)
            signals.task_finished.send_robust(type(self._backend), task_result=result)
