"""The consumer that calls a function of yours, from :meth:`cairnlog.Store.subscribe`."""

import inspect
import os
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from contextvars import ContextVar
from functools import partial
from typing import Any, Self

from . import _uwsgi
from ._arguments import Seconds
from ._event_loop import EventLoop, ListenerInLoop, is_in_event_loop
from ._interruption import Interruption
from ._log import logger
from ._native import Consumer, Delivery, ListenerLoop, ListenerState, Store
from ._pacing import PacedListener
from ._threads import Thread, new_lock, new_thread, unpatched
from ._uwsgi_listeners import moves_to_workers
from ._waits import seconds_of
from .errors import Error

__all__ = ["PushConsumer"]

# After a call was cancelled, its thread waits this long for the end of the program's event loop.
_LOOP_SECONDS = 1.0
# The exit of a program waits this long for running calls, in all.
_EXIT_SECONDS = 10.0
# How often a thread without topics looks for new ones.
_PAUSE_SECONDS = 0.05
# The pool whose listener runs here, as its event `stopping`. Coroutines and `asyncio.to_thread`
# take it along from the thread that called the listener.
_caller: ContextVar[threading.Event | None] = ContextVar("cairnlog_caller", default=None)

# The function of the program. It gets one delivery, or a list of them.
_Listener = Callable[[Any], object]


class PushConsumer:
    """A member of a consumer group that calls a function of yours, from :meth:`Store.subscribe`.

    It runs until it or its store is closed, whether or not you keep it. A store closes when you
    keep neither it nor this object. Closing the store and the exit of Python wait up to 10 seconds
    for running calls. The messages of longer calls are redelivered.

    The function can be an ``async def`` function. Up to ``threads`` calls run at once, in an event
    loop that is not the one of your program. To work in your loop, return the future of
    :func:`asyncio.run_coroutine_threadsafe`. In both cases the message is done when the result is
    there.

    If the master of uWSGI subscribes, each of its workers joins the group in its place. If that
    would change the result, as with broadcasting, the listener stays in the master and logs why.
    Closing such a listener in a worker does not stop it.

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
        self,
        store: Store,
        consumer: Consumer,
        listener: _Listener,
        threads: int,
        max_batch: int | None,
        interrupt_on_timeout: bool = False,
    ) -> None:
        """Starts the threads. Use :meth:`Store.subscribe` instead."""
        self._pool = _Pool(consumer, listener, max_batch, interrupt_on_timeout)
        # The threads refer only to the pool, so they do not keep the store open.
        self._store = store
        if moves_to_workers(consumer, listener):
            self._pool.start_in_workers(threads)
        else:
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
        return self._pool.is_closed()

    def state(self) -> ListenerState:
        """What the threads are doing: how many are busy, and the age of the oldest call."""
        return self._pool.calls.state()

    def stop(self) -> None:
        """Begins no further call of your function, and returns at once. The consumer leaves the
        group after the last running call. You can call this in a signal handler.

        If the process is killed afterwards, that is no crash of the running jobs.
        """
        self._pool.stop(is_explicit=True)

    def close(self, timeout: Seconds | None = None) -> bool:
        """Stops, and waits for running calls of your function. A second call does nothing.

        Returns False if calls still run after ``timeout`` seconds. The consumer has then left the
        group, which redelivers their messages. If your function calls this, it does not wait.

        In a running event loop, the default is 10 seconds, because the calls may need that loop.
        ``await asyncio.to_thread(push.close)`` waits for all of them. The same limit holds if the
        program is stopped (KeyboardInterrupt, SystemExit) inside a ``with`` statement.
        """
        self._pool.stop(None if timeout is None else seconds_of(timeout), is_explicit=True)
        return self._pool.finish(is_limited=timeout is not None or is_in_event_loop())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        stopped = any(
            isinstance(one, BaseException) and not isinstance(one, Exception) for one in exception
        )
        self._pool.stop(is_explicit=not any(isinstance(one, Exception) for one in exception))
        self._pool.finish(is_limited=stopped or is_in_event_loop())

    def __repr__(self) -> str:
        state = "closed" if self.closed else "open"
        return f"PushConsumer({self.group!r}, {state})"


class _Pool:
    """The threads of a consumer. The engine's loop decides what they do."""

    def __init__(
        self, consumer: Consumer, listener: _Listener, max_batch: int | None, interrupts: bool
    ) -> None:
        self.consumer = consumer
        self.calls = ListenerLoop(consumer)
        #: The consumers from before a change of topics, whose calls can still run.
        self._earlier: list[tuple[Consumer, ListenerLoop]] = []
        #: Where each thread polls or has its call.
        self._calls_of_thread: list[ListenerLoop | None] = []
        self._first_consumer = consumer
        self._has_no_topics = False
        self.stopping = threading.Event()
        #: Is called when the consumer has left its group.
        self.on_end: Callable[[], object] = lambda: None
        self._listener = listener
        self._max_batch = max_batch
        self._interrupts = interrupts
        self._interruptions: list[Interruption] = []
        self._threads: list[Thread] = []
        self._watcher: Thread | None = None
        self._running = 0
        # The process that has the threads, once they are started.
        self._process: int | None = None
        self._waits_for_fork = False
        self._is_abandoned = False
        self._event_loop: EventLoop | None = None
        # When a wait for running calls ends that has a limit, on the monotonic clock.
        self._end: float | None = None

    def is_closed(self) -> bool:
        will_join = self._waits_for_fork or self._has_no_topics
        return self.stopping.is_set() or (self.consumer.closed and not will_join)

    def gets_no_more(self) -> bool:
        calls = self.calls
        return (calls.state().stopped and self._is_present(calls)) or self.is_closed()

    def busy_threads(self) -> int:
        return sum(calls.state().busy_threads for _, calls in self._members())

    def _members(self) -> list[tuple[Consumer, ListenerLoop]]:
        """Takes no lock, because a signal handler can call it."""
        present = self.consumer, self.calls
        return [*self._earlier, present]

    def leave_group(self) -> None:
        for consumer, _ in self._members():
            consumer.close()

    def take_only(self, topics: list[str]) -> None:
        """Joins the group again with some of the first topics, or leaves it if there are none.
        Running calls continue. Only one thread at a time may call this."""
        old = self.calls
        if not topics:
            self._has_no_topics = True
        else:
            consumer = self._first_consumer._join_again(topics)
            calls = ListenerLoop(consumer)
            with _lock:
                earlier = [*self._earlier, (self.consumer, old)]
                self._earlier = [member for member in earlier if not member[0].closed]
                self.consumer, self.calls, self._has_no_topics = consumer, calls, False
            if calls.has_timeout():
                new_thread(partial(self._watch, calls), "cairnlog-overdue").start()
            if self.stopping.is_set() or not self._running:
                calls.stop(is_explicit=False)
                consumer.close()
        old.stop(is_explicit=False)
        with _lock:
            elsewhere = [at for at, calls in enumerate(self._calls_of_thread) if calls is not old]
        for thread in elsewhere:
            old.end_thread(thread)

    def is_inherited(self) -> bool:
        """Whether the threads are in a parent process. One of them can have held a lock of the
        engine's loop at the fork."""
        return self._process not in (None, os.getpid())

    def start_in_workers(self, threads: int) -> None:
        """Leaves the group, because a member without threads would hold back its queues."""
        self._waits_for_fork = True
        self.consumer.close()
        _uwsgi.call_in_workers(partial(self._start_in_worker, threads))

    def _start_in_worker(self, threads: int) -> None:
        self._waits_for_fork = False
        if self.consumer._was_store_dropped():
            self._warn_of_drop()
        elif not self.stopping.is_set():
            self.consumer = self.consumer._join_again()
            self.calls = ListenerLoop(self.consumer)
            self.start(threads)

    def start(self, threads: int) -> None:
        _uwsgi.warn_if_threads_stall(f"the listener of group {self._group}")
        self._process = os.getpid()
        with _lock:
            _pools.add(self)
            self._running = threads
        self._interruptions = [Interruption() for _ in range(threads)]
        self._calls_of_thread = [None] * threads
        started = 0
        try:
            if self.calls.has_timeout():
                watcher = new_thread(partial(self._watch, self.calls), "cairnlog-overdue")
                watcher.start()
                self._watcher = watcher
            while started < threads:
                thread = new_thread(partial(self._run, started), f"cairnlog-consume-{started}")
                thread.start()
                self._threads.append(thread)
                started += 1
        except RuntimeError:
            self.stop()
            for number in range(started, threads):
                self._ended(number)
            self.join()
            raise

    def stop(self, seconds: float | None = None, *, is_explicit: bool = False) -> None:
        """Ends the polls. Running calls of the listener continue, and get so long."""
        if seconds is not None:
            self._end = time.monotonic() + seconds
        self.stopping.set()
        if not self.is_inherited():
            for _, calls in self._members():
                calls.stop(is_explicit)

    def limit(self) -> float:
        """When a wait with a limit ends. The time counts from the first such wait."""
        if self._end is None:
            # If the store was closed, it has waited for these calls, too.
            self._end = time.monotonic() + _EXIT_SECONDS - self.consumer._closing_seconds()
        return self._end

    def finish(self, is_limited: bool) -> bool:
        """Waits for running calls after `stop`. With a limit, leaves the group when it is over.
        Returns whether all calls have ended."""
        # A listener that closes its consumer must not wait for itself. Two listeners that do this
        # must not wait for each other.
        if _caller.get() is self.stopping:
            return False
        if self.join(self.limit()):
            return True
        if self._is_abandoned:
            return False
        if not is_limited:
            logger.warning(
                "closing waits for the listener of group %s, which still runs", self._group
            )
            return self.join()
        self._is_abandoned = self.busy_threads() > 0
        if self._is_abandoned:
            logger.warning(
                "the listener of group %s still runs, so the group gets its messages again",
                self._group,
            )
        self.leave_group()
        self.on_end()
        return not self._is_abandoned

    def join(self, end: float | None = None) -> bool:
        """Waits until the threads end, or until `end` on the monotonic clock. Returns whether they
        have ended."""
        for thread in self._threads:
            thread.join(None if end is None else max(end - time.monotonic(), 0))
        return not any(thread.is_alive() for thread in self._threads)

    def _watch(self, calls: ListenerLoop) -> None:
        while overdue := calls.next_overdue():
            thread, call = overdue
            if self._interrupts:
                self._interruptions[thread].interrupt(call)

    def _run(self, thread: int) -> None:
        _caller.set(self.stopping)
        try:
            while self._serve(thread):
                self._leave_calls(thread)
        finally:
            self._ended(thread)

    def _is_present(self, calls: ListenerLoop) -> bool:
        return calls is self.calls and not self._has_no_topics

    def _next(self, thread: int) -> list[Delivery] | None:
        """Polls the present consumer, also after `take_only`. None if the thread must end."""
        while True:
            with _lock:
                calls = self._calls_of_thread[thread] = None if self._has_no_topics else self.calls
            if calls is not None:
                deliveries = calls.next(thread)
                if deliveries is not None or self._is_present(calls):
                    return deliveries
            elif self.stopping.is_set():
                return None
            else:
                unpatched(time, "sleep")(_PAUSE_SECONDS)

    def _leave_calls(self, thread: int) -> None:
        """An earlier consumer leaves the group when all threads have ended there."""
        with _lock:
            calls, self._calls_of_thread[thread] = self._calls_of_thread[thread], None
        if calls is not None and not self._is_present(calls):
            calls.end_thread(thread)

    def _ended(self, thread: int) -> None:
        for _, calls in self._members():
            calls.end_thread(thread)
        with _lock:
            self._running -= 1
            if self._running > 0:
                return
            _pools.discard(self)
        self.leave_group()
        self.on_end()
        if self._watcher is not None:
            self._watcher.join()
        if self._event_loop is not None:
            self._event_loop.stop()
        if self.consumer._was_store_dropped() and not self.stopping.is_set():
            self._warn_of_drop()

    def _warn_of_drop(self) -> None:
        logger.warning(
            "the subscription of group %s ended because the program did not keep its store",
            self._group,
        )

    def _serve(self, thread: int) -> bool:
        """Gets messages and calls the listener. Returns False if the thread must end."""
        try:
            if isinstance(self._listener, PacedListener):
                deliveries = self._listener.poll(partial(self._next, thread), self.is_closed)
            else:
                deliveries = self._next(thread)
        except Error:
            logger.exception("cannot read messages for group %s", self._group)
            return True
        calls = self._calls_of_thread[thread]
        if deliveries is None or calls is None:
            return False
        given = deliveries[0] if self._max_batch is None else deliveries
        is_done: bool | None
        try:
            if self._interrupts:
                interruption = self._interruptions[thread]
                answer = interruption.during(lambda: self._answer(given, interruption))
            else:
                answer = self._answer(given, None)
            is_done = answer is not False
        except BaseException as error:
            is_done = None if self._is_stop(calls, thread, error, deliveries) else False
        try:
            calls.finish(thread, is_done)
        except Error:
            logger.exception("cannot send back %r for group %s", deliveries, self._group)
        return True

    def _answer(self, given: object, interruption: Interruption | None) -> object:
        """Calls the listener. If it returns an awaitable or a future, waits for the result."""
        answer = self._listener(given)
        if inspect.isawaitable(answer):
            answer = self._running_event_loop().begin(answer)
        try:
            # A listener in the program's event loop can return the future of an executor.
            while isinstance(answer, Future):
                if interruption is not None:
                    interruption.future = answer
                answer = answer.result()
        except BaseException:
            # The exception refers to this frame. That cycle would keep the log file mapped.
            del answer
            raise
        if inspect.isgenerator(answer) or inspect.isasyncgen(answer):
            raise TypeError("the listener did not run, because it has a yield")
        return answer

    def _is_stop(
        self, calls: ListenerLoop, thread: int, error: BaseException, deliveries: list[Delivery]
    ) -> bool:
        """Logs the exception of a call. Returns whether it is a stop, and no failed attempt."""
        may_be_stop = isinstance(error, CancelledError) or not isinstance(error, Exception)
        if isinstance(self._listener, ListenerInLoop) and self._listener.has_ended(
            _LOOP_SECONDS if may_be_stop else 0, self.stopping
        ):
            may_be_stop = True
            self.stop()
        if calls.is_stop(thread, error, may_be_stop):
            what = "%r stopped the listener of group %s: the group gets %r again"
            logger.warning(what, error, self._group, deliveries)
            return True
        logger.error("the listener of group %s failed", self._group, exc_info=error)
        return False

    def _running_event_loop(self) -> EventLoop:
        with _lock:
            if self._event_loop is None:
                self._event_loop = EventLoop()
                self._threads.append(self._event_loop.thread)
            return self._event_loop

    @property
    def _group(self) -> str:
        return self.consumer.group


_lock = new_lock()
_pools: set[_Pool] = set()


def _close_all() -> None:
    """Ends all consumers of this process when Python exits."""
    with _lock:
        pools = list(_pools)
    has_failed = isinstance(getattr(sys, "last_exc", None), Exception)
    for pool in pools:
        pool.stop(is_explicit=not has_failed)
    for pool, end in [(pool, pool.limit()) for pool in pools]:
        pool.join(end)
        pool.leave_group()


def _after_fork_in_child() -> None:
    # A child process does not have the threads of its parent.
    global _lock
    _lock = new_lock()
    _pools.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
