"""Decides whether and where a job runs, and gives the group its answer."""

import random
import time
from contextlib import suppress

from .._native import Delivery
from ..errors import ClosedError, InvalidMessageError
from . import _attempt
from ._definition import Definition
from ._hooks import logger
from ._outcome import Failed, Outcome, Snoozed, answer
from ._registry import Registry
from ._sent import Sent
lazy from ._child_pool import ChildPool

_UNKNOWN_TASK_SECONDS = 30
_UNKNOWN_NAME_SECONDS = 60
"""For so long, a worker leaves the jobs with an unknown argument or field to newer workers."""
_MIN_LEFT_SECONDS = 0.5


def _has_waited_enough(job: Delivery) -> bool:
    """Workers that each live for less than a minute must not leave a job for ever."""
    snoozes = int(job.message.property("CAIRN_SNOOZES") or 0)
    return snoozes * _MIN_LEFT_SECONDS >= _UNKNOWN_NAME_SECONDS


class Listener:
    """In a `drain`, no job waits for another worker, and the error of an attempt is raised."""

    def __init__(
        self,
        registry: Registry,
        wait: _attempt.Await,
        children: ChildPool | None = None,
        *,
        is_drain: bool = False,
    ) -> None:
        self._registry = registry
        self._wait = wait
        self._children = children
        self._is_drain = is_drain
        self._first_seen: dict[tuple[str, str], float] = {}

    def __call__(self, job: Delivery) -> None:
        task = self._registry._task_of(job)
        if task is None:
            # A cluster gives each retry of a group to any of its workers.
            logger.warning("job %s waits for a worker that knows the task %s", job.id, job.topic)
            job.snooze(_UNKNOWN_TASK_SECONDS)
            return
        try:
            self._end(task, job, self._run(task, job))
        except _attempt.Abandoned:
            # A consumer that has closed has given it back.
            with suppress(ClosedError):
                job.give_back()
        finally:
            if self._children:
                self._children.after_answer()

    def _run(self, task: Definition, job: Delivery) -> Outcome:
        given = None
        # The attempt reports what is wrong with the job.
        with suppress(Exception):
            given = task._signature.parse(job.message)
            if self._leaves_to_others(task, given) and not _has_waited_enough(job):
                return Snoozed(random.uniform(_MIN_LEFT_SECONDS, 3 * _MIN_LEFT_SECONDS))
        if self._children and self._children.runs(task):
            return self._children.run(task, job)
        return _attempt.run(self._registry, task, job, self._wait, given)

    def _end(self, task: Definition, job: Delivery, outcome: Outcome) -> None:
        try:
            answer(task, job, outcome)
        except InvalidMessageError as error:
            # A retry would repeat the work, and get the same result.
            outcome = _attempt.fail(self._registry, task, job, error, is_last=True)
            answer(task, job, outcome)
        if self._is_drain and isinstance(outcome, Failed):
            raise outcome.error

    def _leaves_to_others(self, task: Definition, given: Sent) -> bool:
        is_new = False
        for name in task._signature.unknown_in(given):
            if (task.topic, name) not in self._first_seen:
                self._first_seen[task.topic, name] = time.monotonic()
                step = "" if self._is_drain else ", and leaves such jobs to others for a minute"
                logger.warning("task %s: this worker knows no %s%s", task.name, name, step)
            is_new |= time.monotonic() < self._first_seen[task.topic, name] + _UNKNOWN_NAME_SECONDS
        return is_new and not self._is_drain
