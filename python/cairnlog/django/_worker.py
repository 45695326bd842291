"""Takes the tasks of some queues on threads, and ends their deliveries.

A thread runs a task itself, or in its child process. It waits while the store refuses a call.
"""

import contextlib
import logging
import math
import os
import select
import uuid
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from threading import Thread

from django.db import connections

from .._children.process import ChildDiedError, ChildStartError, OutOfTimeError
from .._native import Consumer, Delivery
from .._tasks import join_queue
from ..errors import BusyError, CorruptionError, DiskFullError
from . import _test_runs
from ._attempt import Attempt, Failure, Job
from ._backend import TaskBackend
from ._child import Child
from ._child_command import ChildCommand
from ._postponed import PostponedTasks
from ._record import Record
from ._results import wait_dispatched
from ._waiting import Stopped, Waiter

_log = logging.getLogger("cairnlog.django")
_MAX_RETRIES = 2**31 - 2
"""The worker counts the retries, because each task can have its own number."""
_MAX_UNACKNOWLEDGED = 1_000_000
"""A thread runs one task at a time, but can have postponed many."""
_FAILOVER_LOOK_MS = 20
"""In a failover, a poll can end before it is known whether a task is ready."""
_SIGNAL_CHECK_SECONDS = 0.5
"""Python handles a signal that arrives just before a wait only after that wait."""


class Worker:
    """With `burst`, each thread ends when no task is ready. Without `uses_children`, only the tasks
    that have a time limit run in child processes.

    If a child cannot start, the worker continues as long as it can run other tasks."""

    def __init__(
        self,
        backend: TaskBackend,
        queues: Sequence[str],
        *,
        concurrency: int,
        burst: bool,
        uses_children: bool,
        max_tasks_per_child: int | None,
        child_command: ChildCommand | None = None,
    ) -> None:
        self._backend, self._queues = backend, queues
        self._burst, self._uses_children = burst, uses_children
        self._id = uuid.uuid4().hex
        self._waiter = Waiter()
        command = child_command or ChildCommand.with_settings_alone()
        self._children = [
            Child(command, backend.alias, self._waiter, max_tasks_per_child)
            for _ in range(concurrency)
        ]
        self._failure: BaseException | None = None
        self._consumers: dict[Child, Sequence[Consumer]] = {}
        self._stop_reader, self._stop_writer = os.pipe()

    @property
    def is_stopping(self) -> bool:
        return self._waiter.is_stopping

    def run(self, on_ready: Callable[[], object]) -> None:
        """Returns after `stop`. If the store fails for good, stops and raises its error."""
        try:
            # Any other error, such as a missing permission, must end the command.
            self._update_series()
        except BusyError, DiskFullError:
            # A full disk refuses a new series. The tasks that free it must not wait for that.
            self._start_thread("schedules", self._waiter.call, self._update_series)
        with contextlib.suppress(Stopped), self._waiter.installed():
            topics = [self._waiter.call(partial(self._backend.topic, one)) for one in self._queues]
            if outbox := self._backend.outbox:
                outbox._check_store()
            if self._backend._is_on_cluster:
                self._end_handed_over(topics)
            on_ready()
            with outbox if outbox and not self._burst else contextlib.nullcontext():
                threads = [
                    self._start_thread(str(number), self._serve, topics, child)
                    for number, child in enumerate(self._children)
                ]
                for thread in threads:
                    while thread.is_alive():
                        thread.join(_SIGNAL_CHECK_SECONDS)
        self.stop()
        if self._failure:
            raise self._failure

    def stop(self) -> None:
        """Lets the running tasks finish, and starts no others. A signal handler may call this."""
        self._waiter.is_stopping = True
        os.write(self._stop_writer, b".")
        if self._failure is None:
            for consumers in list(self._consumers.values()):
                for consumer in consumers:
                    consumer._note_stop()

    def _update_series(self) -> None:
        if self._backend._is_on_cluster:
            self._backend.schedule_recurring()
        else:
            series = self._backend._series_keeper()
            series.update()
            series.keep(lambda: self.is_stopping)

    def _end_handed_over(self, topics: Sequence[str]) -> None:
        """Ends the schedules of a directory. Tasks do not wait for a master that is down."""
        end = partial(self._backend._end_handed_over, topics)
        if self._burst:
            with contextlib.suppress(BusyError):
                end()
        else:
            self._start_thread("schedules", self._waiter.call, end)

    def _start_thread(self, name: str, call: Callable[..., object], *args: object) -> Thread:
        def run() -> None:
            try:
                with contextlib.suppress(Stopped):
                    call(*args)
            except BaseException as failure:
                self._failure = failure
                self.stop()

        thread = Thread(target=run, name=f"cairnlog_worker-{name}", daemon=True)
        thread.start()
        return thread

    def _serve(self, topics: Sequence[str], child: Child) -> None:
        try:
            while not self.is_stopping and not self._join_and_work(topics, child):
                pass
        finally:
            child.close()
            connections.close_all()

    def _join_and_work(self, topics: Sequence[str], child: Child) -> bool:
        """Returns False if it has left a job unfinished, which the group then redelivers."""
        join = partial(
            join_queue,
            self._backend.store,
            max_reconsume_times=_MAX_RETRIES,
            max_in_hand=_MAX_UNACKNOWLEDGED,
        )
        try:
            # An error that ends the block of a consumer is a crash of its job, if that has begun.
            with contextlib.ExitStack() as stack, contextlib.suppress(Stopped):
                consumers = [
                    stack.enter_context(self._waiter.call(partial(join, topic))) for topic in topics
                ]
                self._consumers[child] = consumers
                stack.callback(self._consumers.pop, child)
                self._work(consumers, child)
                return True
        except ChildDiedError as error:
            _log.error("%s. This counts as a crash of its task.", error)
        return False

    def _work(self, consumers: Sequence[Consumer], child: Child) -> None:
        ready = select.poll()
        for descriptor in (self._stop_reader, *(one.fileno() for one in consumers)):
            ready.register(descriptor, select.POLLIN)
        postponed = PostponedTasks(self._waiter)
        while not self.is_stopping:
            if self._burst:
                self._waiter.call(lambda: wait_dispatched(self._backend.store))
            else:
                postponed.give_back_if_due()
            is_idle = True
            for consumer in consumers:
                poll = partial(consumer.poll, 1, 0)
                for delivery in [] if self.is_stopping else self._waiter.call(poll):
                    is_idle = False
                    self._run_or_postpone(delivery, child, postponed)
                    child.close_if_used_up()
            if is_idle and self._burst and not all(one._is_drained() for one in consumers):
                ready.poll(_FAILOVER_LOOK_MS)
            elif is_idle and self._burst:
                if not ((outbox := self._backend.outbox) and outbox._try_to_relay()):
                    return
            elif is_idle:
                ready.poll(postponed.left_ms())

    def _run_or_postpone(self, delivery: Delivery, child: Child, postponed: PostponedTasks) -> None:
        try:
            record = Record.decode(delivery.message.content())
        except (ValueError, TypeError, CorruptionError) as error:
            _log.error("Job %s of the topic %s is no task: %s", delivery.id, delivery.topic, error)
            self._end(delivery, Failure(f"no task: {error}", None))
            return
        record.id, record.job_id = record.id or delivery.id, delivery.id
        job = Job(record, delivery.reconsume_times, delivery.redelivered, self._id)
        # This imports the task. A crash counts until here, because an import can cause one.
        attempt = Attempt(self._backend, self._waiter, job)
        self._waiter.call(partial(delivery.set_started, False))
        begin = partial(self._waiter.call, partial(delivery.set_started, True))
        wants_child = self._uses_children or attempt.time_limit_seconds != math.inf
        # The child of a test would have the real database and the real store.
        if not wants_child or _test_runs.is_running():
            self._end(delivery, attempt.run(begin))
            return
        if postponed:
            postponed.add(delivery)
            return
        job = replace(job, must_import=attempt.import_error is None)
        try:
            failure = child.run(job, attempt.time_limit_seconds, begin)
        except OutOfTimeError:
            failure = attempt.end_at_time_limit()
        except ChildStartError as error:
            self._report_failed_start(error)
            postponed.add(delivery)
            return
        postponed.reset_backoff()
        self._end(delivery, failure)

    def _report_failed_start(self, error: ChildStartError) -> None:
        """Raises the error if all tasks need a child. A burst raises it at its end."""
        if self._uses_children:
            raise error
        _log.error("%s The tasks with a time limit wait, and the others run.", error)
        if self._burst and self._failure is None:
            self._failure = error

    def _end(self, delivery: Delivery, failure: Failure | None) -> None:
        if failure is None:
            is_recorded = self._waiter.call(delivery.acknowledge)
        elif failure.retry_delay is None:
            is_recorded = self._waiter.call(partial(delivery.give_up, failure.error))
        else:
            is_recorded = self._retry_later(delivery, failure)
        if not is_recorded:
            _log.warning(
                "The store had already ended the attempt of job %s, so its task can run again.",
                delivery.id,
            )

    def _retry_later(self, delivery: Delivery, failure: Failure) -> bool:
        self._waiter.call(partial(delivery.note_error, failure.error))
        must_stop = self._waiter.call(lambda: delivery.cancelled)
        is_recorded = self._waiter.call(partial(delivery.retry_later, delay=failure.retry_delay))
        is_cancelled = partial(self._backend._results.is_cancelled, delivery.topic, delivery.id)
        if must_stop or self._waiter.call(is_cancelled):
            result_id = Record.decode(delivery.message.content()).id or delivery.id
            self._waiter.call(lambda: self._backend._results.keep_cancellation(result_id))
        return is_recorded
