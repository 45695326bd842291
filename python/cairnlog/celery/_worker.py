"""Hooks into Celery's worker: it waits for a store that refuses a call, and says when a task
begins and when it stops."""

from collections.abc import Callable
from typing import Any

from celery import signals

from .._durable import make_durable
from .._native import Consumer, Delivery, Message, Store
from .._tasks import FINISHES, with_retries
from ..errors import FlushTimeoutError
from ._lost_children import count_deaths

_is_worker = False
_consumers: list[Consumer] = []


def is_worker() -> bool:
    """Whether this process is a worker, or one of its pool."""
    return _is_worker


def reserve() -> dict[str, str]:
    """The properties of a new message. All that a worker sends is a part of finishing a task."""
    return FINISHES if _is_worker else {}


def persistently[Value](call: Callable[[], Value]) -> Value:
    """Makes a call of the store. A worker repeats it until the store accepts it, because Celery
    acknowledges a task also after such an error."""
    return with_retries(call) if _is_worker else call()


def append(store: Store, message: Message) -> None:
    """Appends a message persistently, durably, and only once."""

    def append_once() -> None:
        try:
            store.append_many([message])
        except FlushTimeoutError:
            if not _is_worker:
                raise
            with_retries(store.flush)
        make_durable(store)

    persistently(append_once)


def register(consumer: Consumer) -> None:
    """Lets a consumer learn when the worker is told to stop."""
    if _is_worker:
        _consumers[:] = [one for one in (*_consumers, consumer) if not one.closed]


def _on_stop(**_: Any) -> None:
    for consumer in _consumers:
        consumer._note_stop()


def _on_worker_start(**_: Any) -> None:
    global _is_worker
    _is_worker = True


def _on_other_work(**_: Any) -> None:
    global _is_worker
    _is_worker = False


def _on_task_received(sender: Any, request: Any, **_: Any) -> None:
    """Lets a crash count for a task only from the moment at which it can run."""
    message = request.message
    delivery: Delivery | None = getattr(message, "cairnlog_delivery", None)
    if delivery is None:
        return
    # A pool of processes gets a task only when one of them is free, and hears of its start too late
    # if the task kills the worker. The other pools queue tasks, and report a start before it.
    name = "execute_using_pool" if sender.pool.uses_semaphore else "on_accepted"

    def begin(*arguments: Any, **options: Any) -> Any:
        vars(request).pop(name, None)
        delivery.set_started(True)
        return getattr(request, name)(*arguments, **options)

    delivery.set_started(False)
    setattr(request, name, begin)
    if request.task.reject_on_worker_lost:
        count_deaths(request)


def connect() -> None:
    signals.worker_init.connect(_on_worker_start)
    signals.worker_process_init.connect(_on_worker_start)
    signals.beat_embedded_init.connect(_on_other_work)
    signals.worker_shutting_down.connect(_on_stop)
    signals.worker_shutdown.connect(_on_other_work)
    signals.task_received.connect(_on_task_received)
