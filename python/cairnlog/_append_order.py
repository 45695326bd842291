"""Keeps the appends of an ``AsyncStore`` in the order of their calls.

A call takes all its messages in one step of its loop, because an iterator may read what other tasks
change, or belong to the loop's thread. One thread writes what is long or waits for another process.
"""

import asyncio
import os
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ._append_calls import UnstartedCalls
from ._append_request import AppendRequest


class AppendOrder:
    """The appends that are not in the log yet."""

    def __init__(self, is_here: Callable[[], bool]) -> None:
        """`is_here` tells whether a write needs no answer from another process."""
        self._is_here = is_here
        self._reset()
        _orders.add(self)

    def _reset(self) -> None:
        # The thread starts with its first request. The loop's executor is left to the program.
        self._thread = ThreadPoolExecutor(1, "cairnlog-send")
        #: The outcomes of the requests that the thread has got and not ended.
        self._unfinished: set[Future[Any]] = set()
        self._unstarted = UnstartedCalls()

    def announce(self, request: AppendRequest[Any], coroutine: Coroutine[Any, Any, Any]) -> None:
        """Records that this coroutine will call `write` for the request."""
        self._unstarted.add(request, coroutine)

    async def start_tasks(self) -> None:
        """Lets the tasks begin to which the caller has given an ``append_many``."""
        if self._unstarted.has_many():
            await asyncio.sleep(0)

    async def write[T](self, request: AppendRequest[T]) -> T:
        """Writes the messages of a request, after those of all earlier ones.

        After a cancellation, all of them are still written, or none if they wait for another
        process."""
        self._unstarted.remove(request)
        if not request.has_begun:
            await self.start_tasks()
            self._begin(request)
        if request.outcome.done():
            return request.outcome.result()
        return await asyncio.wrap_future(request.outcome)

    def mark(self) -> Future[None]:
        """Returns a future that is done when all requests are that have begun."""
        mark: Future[None] = Future()
        mark.set_running_or_notify_cancel()
        if self._unfinished:
            self._submit(lambda: mark.set_result(None))
        else:
            mark.set_result(None)
        return mark

    async def wait(self) -> None:
        """Waits for all earlier appends."""
        await self.start_tasks()
        if self._unfinished:
            await asyncio.wrap_future(self.mark())

    def finish(self) -> None:
        """Waits for all earlier appends, and blocks this thread."""
        for request in self._unstarted.take_due():
            self._begin(request)
        if self._unfinished:
            self.mark().result()

    def finish_begun_here(self) -> None:
        """Blocks this thread until the requests that have begun are written, unless they wait for
        another process."""
        if self._unfinished and self._is_here():
            self.mark().result()

    def close(self) -> None:
        """Ends the thread. Later requests run on the thread of their caller."""
        self._thread.shutdown(wait=not self._unfinished)

    def _begin(self, request: AppendRequest[Any]) -> None:
        request.has_begun = True
        try:
            request.take()
        except BaseException as error:
            request.outcome.set_exception(error)
            return
        if self._is_here():
            request.commit()
            if request.is_short and not self._unfinished:
                request.run()
                return
        self._unfinished.add(request.outcome)
        request.outcome.add_done_callback(self._unfinished.discard)
        self._submit(request.run)

    def _submit(self, run: Callable[[], None]) -> None:
        try:
            self._thread.submit(run)
        except RuntimeError:
            # The store is closed, or Python exits.
            run()


_orders: weakref.WeakSet[AppendOrder] = weakref.WeakSet()


def _after_fork_in_child() -> None:
    # A child process does not have the threads of its parent.
    for order in _orders:
        order._reset()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
