"""Stores the states of tasks, and finds the present one.

The arguments of an unfinished task are only in its job. Retention deletes a finished job, so the
last state takes them over. Each state has the key `ID-state`. A state with arguments also has the
key `ID`. The states that version 0.1.0 has stored have only that key.

No worker stores a state when the tool cancels a job, or when the store makes it a dead letter. So
`find` takes the status of a task from its job.
"""

from dataclasses import replace
from datetime import timedelta

from django.utils import timezone

from .._native import JobInfo, Message, Store
from .._tasks import Results, change_of, escape, time_to_keep
from ..errors import InvalidMessageError
from ..job_state import JobState
from ._record import Record, TaskCancelledError, WorkerDiedError

TOPIC_PREFIX = "django-"
_RESULTS = "django_results"
_SCHEDULED_JOBS = "rmq_sys_wheel_timer"
_MAX_STATES_PER_PAGE = 10_000
_DISPATCH_SECONDS = 1


def topic_of(queue: str) -> str:
    return TOPIC_PREFIX + escape(queue)


def wait_dispatched(store: Store) -> None:
    """Waits until consumers and look-ups find all messages. Raises BusyError if the store cannot
    write its queues, because a full disk would otherwise block the caller for ever."""
    end = store.max_offset
    while not store.wait_dispatched(end, _DISPATCH_SECONDS):
        if error := store.dispatch_error:
            raise error


def first_state(record: Record, ttl: timedelta, is_new: bool) -> Message:
    """Returns the message that precedes a job. It has the lowest version, because a relay or a
    repeated append can store it after other states."""
    state = record.without_arguments().encode()
    expires = time_to_keep(ttl.total_seconds())
    return change_of(_RESULTS, 0, _state_key(record.id), state, is_new=is_new, expires=expires)


class TaskResults:
    def __init__(self, store: Store, ttl: timedelta) -> None:
        self._store, self._ttl = store, ttl
        self._table = Results(store, _RESULTS, ttl.total_seconds())

    def save(self, record: Record) -> None:
        """Raises InvalidMessageError if the return value and the arguments are too large."""
        try:
            self._set(record if record.finished_at else record.without_arguments())
        except InvalidMessageError:
            short = record.with_short_errors()
            # The dead letter of a failed task has its arguments.
            self._set(short if record.status == "SUCCESSFUL" else short.without_arguments())

    def is_cancelled(self, topic: str, job_id: str) -> bool:
        return self._store.job_state(topic, job_id) == JobState.CANCELLED

    def keep_cancellation(self, result_id: str) -> None:
        """Without a stored result, the task would be gone when retention deletes its job."""
        if (record := self.find(result_id)) and record.status == "FAILED":
            record.finished_at = timezone.now().isoformat()
            self.save(record)

    def stored(self, result_id: str) -> Record | None:
        """Returns the last state that was stored, which may lack the arguments."""
        state = self._get(_state_key(result_id))
        if state and state.status == "SUCCESSFUL":
            return state
        found = [one for one in (state, self._get(result_id)) if one and one.id == result_id]
        return max(found, key=_progress, default=None)

    def find(self, result_id: str) -> Record | None:
        """Returns the present state with the arguments, or None if the store has none."""
        if not result_id:
            return None
        record = self.stored(result_id)
        while record and record.status != "SUCCESSFUL":
            job = self.job_of(record)
            # A worker stores a state before it ends the delivery, so read the state again.
            before, record = record, self.stored(result_id)
            if record == before:
                return self._combine(before, job)
        if record:
            return None if record.has_expired(self._ttl) else record
        # A task can wait for its time for longer than the store keeps a state.
        scheduled = self._store.delays(key=escape(result_id), limit=1).first
        return Record.decode(scheduled[0].message.content()) if scheduled else None

    def job_of(self, record: Record) -> JobInfo | None:
        topic = topic_of(record.queue)
        if record.job_id:
            return self._store.job(topic, record.job_id)
        for place in (topic, _SCHEDULED_JOBS):
            for message in self._store.query_key(place, str(record.id), max_messages=1):
                if job := self._store.job(topic, message.offset_message_id):
                    return job
        return None

    def finished(self, queue: str, end: int | None, limit: int) -> tuple[list[Record], int | None]:
        """Lists the results of a queue before a queue offset, the last one first. Also returns the
        `end` of the next page. A page can be short, although more follow."""
        held = self._store.queue_range(_RESULTS, 0)
        if held is None:
            return [], None
        offset = held.next if end is None else min(end, held.next)
        first = max(held.first, offset - _MAX_STATES_PER_PAGE)
        found: list[Record] = []
        while offset > first and len(found) < limit:
            offset -= 1
            for message in self._store.read(_RESULTS, 0, offset, max_messages=1):
                record = Record.decode(message.content())
                if record.finished_at and record.queue == queue:
                    # The result can have expired, and a retry of a dead letter replaces it.
                    present = self.find(str(record.id))
                    if present and present.finished_at == record.finished_at:
                        found.append(present)
        return found, offset if offset > held.first else None

    def _combine(self, record: Record, job: JobInfo | None) -> Record | None:
        if job and record.args is None:
            record = record.with_arguments_of(Record.decode(job.message.content()))
        if job and job.state in (JobState.READY, JobState.SCHEDULED):
            return replace(record, status="READY", finished_at=None)
        if record.status == "FAILED":
            return None if record.args is None or record.has_expired(self._ttl) else record
        if job is None:
            return None
        if job.state != JobState.RUNNING:
            record.status = "FAILED"
            record.finished_at = record.last_attempted_at or record.enqueued_at
            if job.state == JobState.DEAD:
                record.add_error(WorkerDiedError(job.error))
            else:
                record.add_error(TaskCancelledError("its job was cancelled, deleted or purged"))
        return record

    def _get(self, key: str) -> Record | None:
        wait_dispatched(self._store)
        text = self._table.get(key)
        return Record.decode(text) if text else None

    def _set(self, record: Record) -> None:
        more = [] if record.args is None else [str(record.id)]
        self._store.append_many([self._table.change(_state_key(record.id), record.encode(), *more)])


class NoResults(TaskResults):
    """For a cluster, which cannot tell the last state of a task."""

    def is_cancelled(self, topic: str, job_id: str) -> bool:
        return False

    def save(self, record: Record) -> None:
        pass

    def stored(self, result_id: str) -> Record | None:
        return None

    def find(self, result_id: str) -> Record | None:
        return None


def _state_key(result_id: str | None) -> str:
    return f"{result_id}-state"


def _progress(record: Record) -> tuple[bool, int]:
    return record.status == "SUCCESSFUL", len(record.worker_ids)
