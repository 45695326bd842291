"""How an attempt can end, and the answer that the group gets for it."""

import logging
from datetime import timedelta
from functools import partial
from typing import NamedTuple

from .._arguments import Seconds
from .._native import Delivery, seconds
from .._tasks import with_retries
from ..errors import InvalidMessageError
from ._definition import UNLIMITED_RETRIES, Definition
from ._hooks import logger


class Snooze(Exception):
    """Raise this in a task to run it again after a delay. That is no failed attempt."""

    def __init__(self, delay: Seconds) -> None:
        super().__init__(delay)
        self.seconds = seconds(delay)
        if not self.seconds >= 0:
            raise ValueError(f"the delay of a snooze must be 0 or more: found {delay!r}")


class GiveUp(Exception):
    """Raise this in a task to make its job a dead letter at once."""


class TimeLimitError(Exception):
    """The error of an attempt that the worker has ended at the ``time_limit`` of its task."""

    __module__ = "cairnlog.tasks"


class Finished(NamedTuple):
    result: bytes | None


class Snoozed(NamedTuple):
    seconds: float


class Failed(NamedTuple):
    error: BaseException
    is_last: bool


Outcome = Finished | Snoozed | Failed


def answer(task: Definition, job: Delivery, outcome: Outcome) -> None:
    """Waits while the store refuses the answer, so no event loop may call this. Raises
    InvalidMessageError if a result that the task has promised is too large."""
    match outcome:
        case Finished(result):
            _finish(task, job, result)
        case Snoozed(delay):
            with_retries(partial(job.snooze, delay))
        case Failed(error, is_last):
            _fail(task, job, error, None if is_last else task._retry_delay(job.reconsume_times))


def _finish(task: Definition, job: Delivery, result: bytes | None) -> None:
    try:
        with_retries(partial(job.acknowledge, result=result))
    except InvalidMessageError as refusal:
        _finish(task, job, task._signature.in_place_of(result or b"", refusal))


def _fail(task: Definition, job: Delivery, error: BaseException, delay: float | None) -> None:
    job.note_error(error)
    call = job.give_up if delay is None else partial(job.retry_later, delay=delay)
    is_taken = with_retries(call)
    level = logging.WARNING
    if not is_taken:
        step = "its attempt had ended before"
    elif job.cancelled:
        step = "it was cancelled, and gets no retry"
    elif delay is None:
        level, step = logging.ERROR, "it is a dead letter now"
    else:
        step = f"the next attempt is in {timedelta(seconds=delay)}"
    attempt = f"attempt {job.reconsume_times + 1}"
    if task._max_retries < UNLIMITED_RETRIES:
        attempt += f" of {task._max_retries + 1}"
    text = "job %s of task %s has failed in %s; %s"
    logger.log(level, text, job.id, task.name, attempt, step, exc_info=error)
