"""Calls the function of a job inside the hooks, in a worker or in its child process."""

import asyncio
import inspect
from collections.abc import Callable, Coroutine, Generator
from contextlib import closing, contextmanager
from contextvars import ContextVar, copy_context
from typing import Any

from .._native import Delivery
from ._definition import Definition
from ._hooks import Attempt
from ._outcome import Failed, Finished, GiveUp, Outcome, Snooze, Snoozed
from ._registry import Registry
from ._sent import Sent

Await = Callable[[Coroutine[Any, Any, Any]], Any]
"""Runs a coroutine in an event loop, and blocks its own thread until that has returned."""

_job: ContextVar[Delivery | None] = ContextVar("cairnlog_job", default=None)
running: set[str] = set()
"""The ids of the jobs whose functions run in this process."""


class Abandoned(BaseException):
    """The worker has ended an attempt because it stops, or has no child for it. That is no
    failure of the job."""


def current_job() -> Delivery | None:
    """The job whose task runs here, with its ``id``, its ``reconsume_times`` and ``cancelled``.
    None if the function was called directly."""
    return _job.get()


@contextmanager
def loop_on_this_thread() -> Generator[Await]:
    """One event loop, which runs only while it is awaited."""
    with closing(asyncio.Runner()) as runner:
        yield lambda coroutine: runner.run(coroutine, context=copy_context())


def run(
    registry: Registry,
    task: Definition,
    job: Delivery,
    wait: Await,
    given: Sent | None = None,
) -> Outcome:
    """`given` is the parsed body of the job, if the caller has it."""
    signature = task._signature

    def call(attempt: Attempt) -> Outcome:
        arguments, named = signature.call_in(given or signature.parse(job.message))
        try:
            value = task._function(*arguments, **named)
            while inspect.iscoroutine(value):
                value = wait(value)
        except Snooze as snooze:
            return Snoozed(snooze.seconds)
        except GiveUp:
            attempt.is_last = True
            raise
        try:
            return Finished(None if registry._is_on_cluster else signature.result_of(value))
        except Exception:
            # A retry would repeat the work, and get the same result.
            attempt.is_last = True
            raise

    return _in_hooks(registry, task, job, call)


def fail(
    registry: Registry, task: Definition, job: Delivery, error: Exception, *, is_last: bool = False
) -> Outcome:
    """Shows the hooks a failure that has happened outside of them, such as a time limit."""

    def call(attempt: Attempt) -> Outcome:
        attempt.is_last |= is_last
        raise error

    return _in_hooks(registry, task, job, call)


def _in_hooks(
    registry: Registry, task: Definition, job: Delivery, call: Callable[[Attempt], Outcome]
) -> Outcome:
    hooks = registry._attempt_hooks
    failures = job.reconsume_times
    properties = job.message.properties if hooks else {}
    attempt = Attempt(task.name, job.id, failures + 1, properties, failures >= task._max_retries)
    token = _job.set(job)
    running.add(attempt.id)
    try:
        with hooks.around(attempt):
            return call(attempt)
    except KeyboardInterrupt, Abandoned:
        raise
    except Snooze as snooze:
        return Snoozed(snooze.seconds)
    except BaseException as error:
        return Failed(error, attempt.is_last or isinstance(error, GiveUp))
    finally:
        running.discard(attempt.id)
        _job.reset(token)
