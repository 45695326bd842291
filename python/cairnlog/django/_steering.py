"""Lists and changes the tasks of a queue for the admin. It imports no task, so it also shows those
whose code is gone."""

import json
from dataclasses import dataclass
from datetime import datetime
from urllib.parse import unquote, urlencode

from .._native import Backlog, JobInfo
from ..errors import CorruptionError
from ..job_state import JobState
from ._backend import TaskBackend
from ._record import Record, parse_time
from ._results import TOPIC_PREFIX, topic_of

STATES = ("ready", "running", "scheduled", "retrying", "dead", "finished")
_PAGE_SIZE = 50


@dataclass(frozen=True)
class Entry:
    """A task on a page. A job that is no task has no record, and an old result has no job."""

    record: Record | None
    job: JobInfo | None
    has_result: bool = True
    """False if the record is only the body of the job."""

    @property
    def name(self) -> str:
        return self.record.task if self.record else "No task"

    @property
    def query(self) -> str:
        """Names the task in the address of a page."""
        return urlencode(
            {"job": self.job.id} if self.job else {"id": self.record and self.record.id}
        )

    @property
    def arguments(self) -> str:
        if self.record is None:
            return _body_of(self.job) if self.job else ""
        return arguments_of(self.record)

    @property
    def return_value(self) -> str:
        return _as_json(self.record and self.record.return_value)

    @property
    def times(self) -> dict[str, datetime]:
        names = ("enqueued", "started", "finished") if self.record else ()
        found = {name: parse_time(getattr(self.record, f"{name}_at")) for name in names}
        return {name: time for name, time in found.items() if time}

    @property
    def errors(self) -> list[tuple[str, str]]:
        """The title and the traceback of each error, the oldest first."""
        if self.record and self.record.errors:
            return [(one["exception_class_path"], one["traceback"]) for one in self.record.errors]
        return [(one.text, one.traceback or "") for one in self.job.errors] if self.job else []

    @property
    def actions(self) -> list[str]:
        """The changes that the job allows. A series follows the settings, so it stays."""
        if self.job is None or self.job.cancelled:
            return []
        if self.job.state == JobState.SCHEDULED:
            return ["run now"] if self.job.schedule else ["run now", "cancel"]
        if self.job.state in (JobState.READY, JobState.RUNNING):
            return ["cancel"]
        return ["retry"] if self.job.state == JobState.DEAD else []


@dataclass(frozen=True)
class Queue:
    backend: TaskBackend
    name: str

    @property
    def _topic(self) -> str:
        return topic_of(self.name)

    @property
    def query(self) -> str:
        """Names the queue in the address of a page."""
        return urlencode({"backend": self.backend.alias, "queue": self.name})

    def backlog(self) -> Backlog:
        return self.backend.store.backlog(self._topic, self._topic)

    def page(self, state: str, cursor: str | None) -> tuple[list[Entry], str | None]:
        """Returns tasks, and the cursor of the next page. Raises ValueError for a wrong cursor."""
        if state == "finished":
            end = None if cursor is None else int(cursor)
            records, end = self.backend._results.finished(self.name, end, _PAGE_SIZE)
            return [Entry(record, None) for record in records], None if end is None else str(end)
        page = self.backend.store.job_page(self._topic, self._topic, state, cursor, _PAGE_SIZE)
        return [Entry(_record_in(job), job, has_result=False) for job in page.jobs], page.cursor

    def entry(self, job_id: str) -> Entry | None:
        """Returns a job of this queue with its result. Raises ValueError for a malformed id."""
        job = self.backend.store.job(self._topic, job_id)
        if job is None or job.topic != self._topic:
            return None
        record = _record_in(job)
        result = record and self.backend._find(str(record.id))
        return Entry(result or record, job, has_result=result is not None)

    def pause(self) -> None:
        self.backend.store.pause(self.backend.topic(self.name))

    def resume(self) -> None:
        self.backend.store.resume(self.backend.topic(self.name))

    def retry_all(self) -> int:
        return self.backend.store.retry_jobs(self._topic, self._topic, "dead")

    def change(self, job_id: str, action: str) -> bool:
        """Carries out one of the `actions` of a job. Returns False if the job does not allow it."""
        store, entry = self.backend.store, self.entry(job_id)
        if entry is None or action not in entry.actions:
            return False
        if action == "retry":
            return store.retry_dead_letter(self._topic, job_id)
        if action == "run now":
            return store.run_now(self._topic, job_id)
        if not store.cancel_job(job_id):
            return False
        if entry.record:
            self.backend._results.keep_cancellation(str(entry.record.id))
        return True


def queues_of(backend: TaskBackend) -> dict[str, Queue]:
    """Returns the queues of the settings, and those that only the store has."""
    groups = (group for group in backend.store.groups() if group.startswith(TOPIC_PREFIX))
    names = backend.queues | {unquote(group.removeprefix(TOPIC_PREFIX)) for group in groups}
    return {name: Queue(backend, name) for name in sorted(names)}


def arguments_of(record: Record) -> str:
    """Writes the arguments of a task as in a call."""
    named = (f"{name}={_as_json(value)}" for name, value in (record.kwargs or {}).items())
    return ", ".join([*map(_as_json, record.args or ()), *named])


def _record_in(job: JobInfo) -> Record | None:
    try:
        record = Record.decode(job.message.content())
    except ValueError, TypeError, CorruptionError:
        return None
    record.id = record.id or job.id
    return record


def _body_of(job: JobInfo) -> str:
    try:
        return job.message.content().decode(errors="replace")
    except CorruptionError as error:
        return f"({error})"


def _as_json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)
