"""Calls the function of a job, and tells the group how that has ended."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any

from .._native import Delivery, seconds
from .._tasks import TRANSIENT, with_retries
from ..errors import InvalidMessageError, UnsupportedError

if TYPE_CHECKING:
    from .._arguments import Seconds
    from ._task import Task

logger = logging.getLogger("cairnlog.tasks")
_job: ContextVar[Delivery | None] = ContextVar("cairnlog_job", default=None)


class Snooze(Exception):
    """Raise this in a task to run it again after a delay. That is no failed attempt."""

    def __init__(self, delay: Seconds) -> None:
        super().__init__(delay)
        self.seconds = seconds(delay)
        if not self.seconds >= 0:
            raise ValueError(f"the delay of a snooze must be 0 or more: found {delay!r}")


class GiveUp(Exception):
    """Raise this in a task to make its job a dead letter at once."""


def current_job() -> Delivery | None:
    """The job whose task runs here, with its ``id``, its ``reconsume_times`` and ``cancelled``.
    None if the function was called directly."""
    return _job.get()


def _answer(call: Callable[[], bool]) -> bool:
    """The work is done, so the answer also waits while an older version leads the store."""
    return with_retries(call, transient=(*TRANSIENT, UnsupportedError))


class Attempt:
    """One attempt of a job. `on_failure` gets its exception, after the group has got the answer."""

    def __init__(
        self,
        task: Task[..., Any, Any],
        job: Delivery,
        on_failure: Callable[[BaseException], object],
    ) -> None:
        self._task = task
        self._job = job
        self._on_failure = on_failure
        self._value: Any = None
        self._error: BaseException | None = None

    def run(self) -> Awaitable[None] | None:
        """Returns the rest of the attempt if the function is asynchronous."""
        with self._running():
            call = self._task._signature.call_in(self._job.message.content())
            self._value = self._task._function(*call.args, **call.kwargs)
        if inspect.iscoroutine(self._value):
            return self._continue()
        self._end()
        return None

    async def _continue(self) -> None:
        with self._running():
            self._value = await self._value
        self._end()

    @contextmanager
    def _running(self) -> Iterator[None]:
        token = _job.set(self._job)
        try:
            yield
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self._error = error
        finally:
            _job.reset(token)

    def _end(self) -> None:
        # The traceback refers to this object. That cycle would keep the log file mapped.
        error, self._error = self._error, None
        if error is None:
            self._acknowledge()
        elif isinstance(error, Snooze):
            _answer(partial(self._job.snooze, error.seconds))
        elif isinstance(error, GiveUp):
            self._fail(error, None)
        else:
            self._fail(error, self._task._retry_delay(self._job.reconsume_times))

    def _acknowledge(self) -> None:
        try:
            result = None
            if not self._task.tasks._is_on_cluster:
                result = self._task._signature.result_of(self._value)
            _answer(partial(self._job.acknowledge, result=result))
        except (TypeError, UnicodeError, RecursionError, InvalidMessageError) as error:
            # A retry would repeat the work, and get the same result.
            self._fail(error, None)

    def _fail(self, error: BaseException, delay: float | None) -> None:
        job = self._job
        job.note_error(error)
        is_taken = _answer(job.give_up if delay is None else partial(job.retry_later, delay=delay))
        level = logging.WARNING
        if not is_taken:
            step = "its attempt had ended before"
        elif job.cancelled:
            step = "it was cancelled, and gets no retry"
        elif delay is None:
            level, step = logging.ERROR, "it is a dead letter now"
        else:
            step = f"the next attempt is in {timedelta(seconds=delay)}"
        attempt = f"attempt {job.reconsume_times + 1} of {self._task._max_retries + 1}"
        text = "job %s of task %s has failed in %s; %s"
        logger.log(level, text, job.id, self._task.name, attempt, step, exc_info=error)
        self._on_failure(error)
