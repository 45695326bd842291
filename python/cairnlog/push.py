"""The consumer that calls a function of yours, from :meth:`cairnlog.Store.subscribe`."""

from __future__ import annotations

import inspect
import os
import threading
import time
import weakref
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from contextvars import ContextVar
from typing import Any, Self

from ._event_loop import EventLoop, Stopped, is_in_event_loop
from ._log import logger
from ._native import Consumer, Delivery
from ._threads import Thread, new_lock, new_thread
from .errors import ClosedError, Error, ForkedError

__all__ = ["PushConsumer"]

# A thread waits this long after a queue could not be read, or the listener was stopped. The wait is
# short because other queues may have messages.
_PAUSE_SECONDS = 0.1
# The exit of a program waits this long for running calls, in all.
_EXIT_SECONDS = 10.0
# The pool whose listener runs here, as its event `stopping`. Coroutines and `asyncio.to_thread`
# take it along from the thread that called the listener.
_caller: ContextVar[threading.Event | None] = ContextVar("cairnlog_caller", default=None)

# The function of the program. It gets one delivery, or a list of them.
_Listener = Callable[[Any], object]


class PushConsumer:
    """A member of a consumer group that calls a function of yours, from :meth:`Store.subscribe`.

    Use it in a ``with`` statement, or keep it and call :meth:`close`. If you drop it, it ends and
    logs a warning. Closing the store and the exit of Python wait up to 10 seconds for running
    calls. The messages of longer calls are redelivered.

    The function can be an ``async def`` function. All its calls share an event loop, which is not
    the one of your program. A function can also return a future, for example from
    :func:`asyncio.run_coroutine_threadsafe`. In both cases the message is done when the result is
    there.

    >>> with cairnlog.Store.open(directory) as store:
    ...     arrived = queue.SimpleQueue()
    ...     def listen(delivery):
    ...         arrived.put(bytes(delivery.message.body))
    ...     with store.subscribe("billing", "orders", listen, start_from="first"):
    ...         placed = store.append("orders", b"20 pears")
    ...         arrived.get(timeout=30)
    b'20 pears'
    """

    def __init__(
        self, consumer: Consumer, listener: _Listener, threads: int, max_batch: int | None
    ) -> None:
        """Starts the threads. Use :meth:`Store.subscribe` instead."""
        self._pool = _Pool(consumer, listener, max_batch)
        # The threads refer only to the pool. So a consumer that the program drops is collected, and
        # its threads end.
        weakref.finalize(self, self._pool.drop).atexit = False
        self._pool.start(threads)

    @property
    def consumer(self) -> Consumer:
        """The consumer that gets the messages."""
        return self._pool.consumer

    @property
    def group(self) -> str:
        """The name of the group."""
        return self._pool.consumer.group

    @property
    def closed(self) -> bool:
        """Whether this consumer or its store was closed."""
        return self._pool.stopping.is_set() or self._pool.consumer.closed

    def close(self) -> None:
        """Waits for running calls of your function, then leaves the group.

        If your function calls this, it does not wait: the consumer leaves the group after the last
        call has ended. A second call does nothing.

        In a running event loop, it waits at most 10 seconds, because the calls may need that loop.
        The messages of longer calls are redelivered. ``await asyncio.to_thread(push.close)`` waits
        for all of them. The same limit holds if the program is stopped (KeyboardInterrupt,
        SystemExit) inside a ``with`` statement.
        """
        self._pool.stop()
        self._pool.finish(is_limited=is_in_event_loop())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        stopped = any(
            isinstance(one, BaseException) and not isinstance(one, Exception) for one in exception
        )
        self._pool.stop()
        self._pool.finish(is_limited=stopped or is_in_event_loop())

    def __repr__(self) -> str:
        state = "closed" if self.closed else "open"
        return f"PushConsumer({self.group!r}, {state})"


class _Pool:
    """The threads of a consumer. The last one that ends leaves the group."""

    def __init__(self, consumer: Consumer, listener: _Listener, max_batch: int | None) -> None:
        self.consumer = consumer
        self.stopping = threading.Event()
        self._listener = listener
        self._max_batch = max_batch
        self._threads: list[Thread] = []
        self._running = 0
        self._last_error = ""
        self._dropped = False
        self._event_loop: EventLoop | None = None
        # When the exit of the program stops to wait for running calls, on the monotonic clock.
        self._end: float | None = None

    def start(self, threads: int) -> None:
        with _lock:
            _pools.add(self)
            self._running = threads
        for number in range(threads):
            thread = new_thread(self._run, f"cairnlog-consume-{number}")
            self._threads.append(thread)
            try:
                thread.start()
            except RuntimeError:
                self._threads.pop()
                self._ended(threads - number)
                self.stop()
                self.join()
                raise

    def stop(self) -> None:
        """Ends the polls. Running calls of the listener continue."""
        if self._end is None:
            # If the store was closed, it has waited for these calls, too.
            waited = self.consumer._closing_seconds()
            self._end = time.monotonic() + _EXIT_SECONDS - waited
        self.stopping.set()
        self.consumer._stop()

    def drop(self) -> None:
        """Ends the polls of a consumer that the program dropped.

        The garbage collector calls this, perhaps while a lock is held. So it does not log: the last
        thread of the pool does that when it ends.
        """
        self._dropped = not (self.stopping.is_set() or self.consumer.closed)
        self.consumer._stop()

    def finish(self, is_limited: bool) -> None:
        """Waits for running calls after `stop`. With a limit, leaves the group when it is over."""
        # A listener that closes its consumer must not wait for itself. Two listeners that do this
        # must not wait for each other.
        if _caller.get() is self.stopping or self.join(self._end):
            return
        if is_limited:
            logger.warning(
                "the listener of group %s still runs, so the group gets its messages again",
                self._group,
            )
            self.consumer.close()
            return
        logger.warning("closing waits for the listener of group %s, which still runs", self._group)
        self.join()

    def join(self, end: float | None = None) -> bool:
        """Waits until the threads end, or until `end` on the monotonic clock. Returns whether they
        have ended."""
        for thread in self._threads:
            thread.join(None if end is None else max(end - time.monotonic(), 0))
        return not any(thread.is_alive() for thread in self._threads)

    def _run(self) -> None:
        _caller.set(self.stopping)
        try:
            while not self.stopping.is_set():
                if not self._serve():
                    return
        finally:
            self._ended(1)

    def _ended(self, threads: int) -> None:
        with _lock:
            self._running -= threads
            last = self._running == 0
            if last:
                _pools.discard(self)
        if not last:
            return
        self.consumer.close()
        if self._event_loop is not None:
            self._event_loop.stop()
        if self._dropped:
            logger.warning(
                "the subscription of group %s ended because the program did not keep the object"
                " that Store.subscribe returned",
                self._group,
            )

    def _serve(self) -> bool:
        """Gets messages and calls the listener. Returns False if no more messages can come."""
        try:
            deliveries = self.consumer.poll(self._max_batch or 1)
        except (ClosedError, ForkedError):
            return False
        except Error as error:
            # The next polls may fail in the same way. Log an error only once.
            if str(error) != self._last_error:
                self._last_error = str(error)
                logger.exception("cannot read messages for group %s", self._group)
            self.stopping.wait(_PAUSE_SECONDS)
            return True
        if not deliveries:
            # The program has interrupted the poll.
            return True
        try:
            processed = self._call(deliveries)
        except BaseException as error:
            self._give_back(deliveries, error)
            return True
        try:
            if processed:
                for delivery in deliveries:
                    delivery.acknowledge()
            else:
                self.consumer._retry_all_later(deliveries)
        except ClosedError:
            return False
        except Error:
            # These messages are redelivered.
            logger.exception("cannot send back %r for group %s", deliveries, self._group)
        return True

    def _call(self, deliveries: list[Delivery]) -> bool:
        """Returns whether the messages are done. Raises only what stops a program or a task."""
        try:
            given = deliveries[0] if self._max_batch is None else deliveries
            return self._result(self._listener(given)) is not False
        except Exception as error:
            logger.exception("the listener of group %s failed", self._group)
            for delivery in deliveries:
                delivery._note_exception(error)
            return False

    def _give_back(self, deliveries: list[Delivery], stop: BaseException) -> None:
        """The listener was stopped, which is not a failed attempt. The messages are redelivered."""
        self.consumer._give_back(deliveries)
        if repr(stop) != self._last_error:
            self._last_error = repr(stop)
            logger.warning(
                "%r stopped the listener of group %s: the group gets %r again",
                stop,
                self._group,
                deliveries,
            )
        # The listener may be stopped again at once, for example while its event loop ends.
        self.stopping.wait(_PAUSE_SECONDS)

    def _result(self, answer: object) -> object:
        """Waits for the result if the listener returned an awaitable or a future."""
        if inspect.isawaitable(answer):
            answer = self._running_event_loop().begin(answer)
        if isinstance(answer, Future):
            answer = _result_of(answer)
        if inspect.isgenerator(answer) or inspect.isasyncgen(answer):
            raise TypeError("the listener did not run, because it has a yield")
        return answer

    def _running_event_loop(self) -> EventLoop:
        with _lock:
            if self._event_loop is None:
                self._event_loop = EventLoop()
                self._threads.append(self._event_loop.thread)
            return self._event_loop

    @property
    def _group(self) -> str:
        return self.consumer.group


def _result_of(future: Future[object]) -> object:
    """Waits for a future. That of a cancelled task raises an Exception, unlike the task itself."""
    try:
        return future.result()
    except CancelledError as error:
        if future.cancelled():
            raise Stopped(repr(error)) from error
        raise


_lock = new_lock()
_pools: set[_Pool] = set()


def _close_all() -> None:
    """Ends all consumers of this process when Python exits."""
    with _lock:
        pools = list(_pools)
    for pool in pools:
        pool.stop()
    for pool in pools:
        pool.join(pool._end)
        pool.consumer.close()


def _after_fork_in_child() -> None:
    # A child process does not have the threads of its parent.
    global _lock
    _lock = new_lock()
    _pools.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
