"""The stored form of a task and its result."""

import json
import traceback
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

from django.tasks import base
from django.utils import timezone
from django.utils.module_loading import import_string

_TIMES = ("enqueued_at", "started_at", "last_attempted_at", "finished_at")
_SHORT_TRACEBACK_CHARS = 1000


class WorkerDiedError(Exception):
    """The error in the result of a task whose workers died too often while they ran it."""


class TimeLimitError(Exception):
    """The error of an attempt that the worker has ended at its `time_limit`."""


class TaskCancelledError(Exception):
    """The error in the result of a task whose job was cancelled, deleted or purged.

    The status is ``FAILED``, and no signal is sent. A running attempt finishes, and gets no retry.
    """


@dataclass(kw_only=True)
class Record:
    """The body of a job, and each later state of its result. Times are in ISO 8601."""

    task: str
    args: list[Any] | None
    """None in a stored state that leaves the arguments to its job."""
    kwargs: dict[str, Any] | None
    queue: str
    priority: int
    id: str | None = None
    """None in a recurring job. Each run takes the id of its delivery."""
    status: str = "READY"
    return_value: Any = None
    errors: list[dict[str, str]] = field(default_factory=list)
    worker_ids: list[str] = field(default_factory=list)
    job_id: str | None = None
    """The id of the job in the store, from its first attempt on."""
    run_after: str | None = None
    enqueued_at: str | None = None
    started_at: str | None = None
    last_attempted_at: str | None = None
    finished_at: str | None = None

    @classmethod
    def decode(cls, text: bytes) -> Record:
        return cls(**json.loads(text))

    def encode(self) -> str:
        return json.dumps(vars(self))

    def with_arguments_of(self, other: Record) -> Record:
        return replace(self, args=other.args, kwargs=other.kwargs)

    def without_arguments(self) -> Record:
        return replace(self, args=None, kwargs=None)

    def with_short_errors(self) -> Record:
        """Keeps only the last error, with the beginning of its traceback."""
        last = self.errors[-1:]
        short = [{**one, "traceback": one["traceback"][:_SHORT_TRACEBACK_CHARS]} for one in last]
        return replace(self, errors=short)

    def has_expired(self, ttl: timedelta) -> bool:
        finished_at = parse_time(self.finished_at)
        return finished_at is not None and finished_at + ttl < timezone.now()

    def add_error(self, error: BaseException) -> None:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        text = "".join(traceback.format_exception(error))
        self.errors.append({"exception_class_path": path, "traceback": text})

    def last_error(self) -> str:
        """Returns the class of the last error, with the last line of its traceback."""
        error = self.errors[-1]
        line = error["traceback"].strip().rpartition("\n")[2]
        return f"{error['exception_class_path']} ({line})".encode(errors="replace").decode()

    def import_task(self, alias: str) -> Any:
        task = import_string(self.task)
        if not isinstance(task, base.Task):
            raise TypeError(f"{self.task} is no task")
        run_after = parse_time(self.run_after)
        return task.using(
            priority=self.priority, queue_name=self.queue, run_after=run_after, backend=alias
        )

    def result(self, task: Any) -> Any:
        result = base.TaskResult(
            task=task,
            id=self.id,
            status=base.TaskResultStatus(self.status),
            args=self.args,
            kwargs=self.kwargs,
            backend=task.backend,
            errors=[base.TaskError(**error) for error in self.errors],
            worker_ids=list(self.worker_ids),
            **{name: parse_time(getattr(self, name)) for name in _TIMES},
        )
        # The class is frozen. Django's own backends set the value in this way, too.
        object.__setattr__(result, "_return_value", self.return_value)
        return result


def parse_time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None
