"""Limits how often a task may kill its process in the pool.

With `task_reject_on_worker_lost`, Celery requeues such a task for ever. The store sees no crash,
because the main process has the delivery. So each death ends the delivery as a failed attempt.
Nothing else does, so `reconsume_times` is the number of earlier deaths.
"""

import logging
import weakref
from functools import partial
from typing import Any

from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery.exceptions import WorkerLostError

from celery import signals

from .._native import Delivery

_log = logging.getLogger("cairnlog.celery")
_DEATHS = WorkerLostError, SystemExit, KeyboardInterrupt


def count_deaths(request: Any) -> None:
    """Lets the deaths count for which Celery requeues this request."""
    # A cycle would keep the arguments of each task until the garbage collector runs.
    request.on_failure = partial(_on_failure, weakref.ref(request))


def _on_failure(reference: weakref.ref[Any], exc_info: Any, *others: Any, **options: Any) -> Any:
    request: Any = reference()
    error = exc_info.exception
    if isinstance(error, ExceptionWithTraceback):
        error = error.exc
    # With `return_ok`, the task has raised the error, and its process is alive.
    if isinstance(error, _DEATHS) and not options.get("return_ok") and not _is_shutting_down():
        request.reject = partial(_reject_after_death, request, error)
    try:
        return type(request).on_failure(request, exc_info, *others, **options)
    finally:
        vars(request).pop("reject", None)


def _is_shutting_down() -> bool:
    # Only a worker needs this module.
    from celery.worker import state

    # Each is an exit status, which can be 0.
    statuses = state.should_stop, state.should_terminate
    return any(status is not None and status is not False for status in statuses)


def _reject_after_death(request: Any, error: BaseException, requeue: bool = False) -> None:
    """Ends the delivery. Celery's own rejection then only frees its place among the prefetched."""
    message = request.message
    delivery: Delivery | None = message.cairnlog_delivery
    if requeue and delivery and not request.acknowledged:
        deaths = delivery.reconsume_times + 1
        reason = f"the child process died while it ran the task: {error!r}"
        if 0 < message.channel.max_crashes <= deaths:
            requeue = False
            reason += f"; max_crashes was reached after {deaths} deaths"
            # The result comes first, so that a crash leaves no dead letter without one.
            _report_failure(request, reason)
            message.cairnlog_end(partial(Delivery.give_up, reason=reason))
        else:
            delivery.note_error(reason)
            message.cairnlog_end(partial(Delivery.retry_later, delay=0))
    type(request).reject(request, requeue=requeue)


def _report_failure(request: Any, reason: str) -> None:
    """Celery reports no failure for a task that it wants to requeue."""
    _log.error("Task %s[%s] becomes a dead letter: %s", request.name, request.id, reason)
    error = WorkerLostError(reason)
    try:
        raise error
    except WorkerLostError:
        details = ExceptionInfo()
    try:
        request.task.backend.mark_as_failure(
            request.id, error, request=request._context, store_result=request.store_errors
        )
    except Exception:
        # Another backend can be down, and an errback can fail. The task must end nevertheless.
        _log.exception("Cannot store the failure of the task %s[%s]", request.name, request.id)
    signals.task_failure.send(
        sender=request.task,
        task_id=request.id,
        exception=error,
        args=request.args,
        kwargs=request.kwargs,
        traceback=details.traceback,
        einfo=details,
    )
    request.send_event("task-failed", exception=repr(error), traceback=details.traceback)
