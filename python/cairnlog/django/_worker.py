"""Runs the tasks of some queues on threads.

Each attempt stores its result before it ends the delivery. A crash between the two causes a
redelivery, which finds the result.
"""

from __future__ import annotations

import contextlib
import logging
import os
import select
import threading
import uuid
from collections.abc import Sequence
from typing import Any

from django.db import close_old_connections, connections
from django.utils import timezone

from .._native import Delivery
from .._tasks import join_queue
from ..errors import InvalidMessageError
from ._backend import TaskBackend
from ._interface import base, normalize_json, signals
from ._record import Record

_log = logging.getLogger("cairnlog.django")
_MAX_RETRIES = 2**31 - 2
"""The worker counts the retries, because each task can have its own number."""


class Worker:
    """With `burst`, each thread ends when no task is ready."""

    def __init__(
        self, backend: TaskBackend, queues: Sequence[str], concurrency: int, burst: bool
    ) -> None:
        self._backend, self._concurrency, self._burst = backend, concurrency, burst
        self._topics = [backend.topic(queue) for queue in queues]
        self._id = uuid.uuid4().hex
        self._failure: BaseException | None = None
        self.is_stopping = False
        self._stop_reader, self._stop_writer = os.pipe()

    def run(self) -> None:
        """Returns after `stop`. If the store fails, stops and raises its error."""
        self._backend.store.wait_dispatched(self._backend.store.max_offset)
        threads = [
            threading.Thread(target=self._run_thread, name=f"cairnlog_worker-{number}", daemon=True)
            for number in range(self._concurrency)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if self._failure:
            raise self._failure

    def stop(self) -> None:
        """Lets the running tasks finish, and starts no others. A signal handler may call this."""
        self.is_stopping = True
        os.write(self._stop_writer, b".")

    def _run_thread(self) -> None:
        try:
            self._work()
        except BaseException as failure:
            self._failure = failure
            self.stop()
        finally:
            connections.close_all()

    def _work(self) -> None:
        with contextlib.ExitStack() as stack:
            store, ready = self._backend.store, select.poll()
            consumers = [
                stack.enter_context(join_queue(store, topic, max_reconsume_times=_MAX_RETRIES))
                for topic in self._topics
            ]
            for descriptor in (self._stop_reader, *(one.fileno() for one in consumers)):
                ready.register(descriptor, select.POLLIN)
            while not self.is_stopping:
                is_idle = True
                for consumer in consumers:
                    for job in [] if self.is_stopping else consumer.poll(1, 0):
                        is_idle = False
                        self._attempt(job)
                if is_idle and self._burst:
                    return
                if is_idle:
                    ready.poll()

    def _attempt(self, job: Delivery) -> None:
        backend = self._backend
        try:
            record = Record.decode(job.message.content())
        except (ValueError, TypeError) as error:
            _log.error("Job %s of the topic %s is no task: %s", job.id, job.topic, error)
            job.give_up(f"no task: {error}")
            return
        record.id = record.id or job.id
        if job.redelivered:
            record = backend._load(record.id) or record
        if record.status == "SUCCESSFUL":
            job.acknowledge()
            return

        now = timezone.now().isoformat()
        record.status, record.job_id, record.finished_at = "RUNNING", job.id, None
        record.enqueued_at, record.started_at = record.enqueued_at or now, record.started_at or now
        record.last_attempted_at = now
        record.worker_ids.append(self._id)
        task = None
        try:
            backend._save(record)
            close_old_connections()
            task = record.import_task(backend.alias)
            result = record.result(task)
            signals.task_started.send(type(backend), task_result=result)
            context = [base.TaskContext(task_result=result)] if task.takes_context else []
            record.return_value = normalize_json(task.call(*context, *result.args, **result.kwargs))
            record.status, record.finished_at = "SUCCESSFUL", timezone.now().isoformat()
            backend._save(record)
        except BaseException as error:
            # Inside the handler, because Django's receiver logs the current exception.
            self._fail(job, record, task, error)
        else:
            job.acknowledge()
            signals.task_finished.send_robust(type(backend), task_result=record.result(task))
        finally:
            close_old_connections()

    def _fail(self, job: Delivery, record: Record, task: Any, error: BaseException) -> None:
        backend, reason = self._backend, f"{type(error).__name__}: {error}"
        delays = getattr(task, "retry_delays", None)
        delays = backend.options["retry_delays"] if delays is None else delays
        is_last = job.reconsume_times >= len(delays)
        record.return_value = None
        record.add_error(error)
        record.status = "FAILED" if is_last else "READY"
        record.finished_at = timezone.now().isoformat() if is_last else None
        # A result that is too large must not stop the worker. The dead letter has the reason.
        with contextlib.suppress(InvalidMessageError):
            backend._save(record)
        if is_last:
            job.give_up(reason)
        else:
            job.note_error(reason)
            job.retry_later(delay=delays[job.reconsume_times])
        if is_last and task is not None:
            signals.task_finished.send_robust(type(backend), task_result=record.result(task))
        else:
            _log.warning("Task id=%s path=%s failed", record.id, record.task, exc_info=error)
