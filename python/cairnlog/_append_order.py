"""Keeps the appends of an ``AsyncStore`` in the order of their calls.

A call takes all its messages in one step of its loop, because an iterator may read what other tasks
change, or belong to the loop's thread. One thread writes what is long or waits for another process.
"""

from __future__ import annotations

import asyncio
import os
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from ._append_calls import UnstartedCalls
from ._append_turn import Turn

_T = TypeVar("_T")


class AppendOrder:
    """The appends that are not in the log yet."""

    def __init__(self, is_here: Callable[[], bool]) -> None:
        """`is_here` tells whether a write needs no answer from another process."""
        self._is_here = is_here
        self._reset()
        _orders.add(self)

    def _reset(self) -> None:
        # The thread starts with its first turn. The loop's executor is left to the program.
        self._thread = ThreadPoolExecutor(1, "cairnlog-send")
        #: The outcomes of the turns that the thread has got and not ended.
        self._unfinished: set[Future[Any]] = set()
        self._unstarted = UnstartedCalls()

    def announce(self, turn: Turn[Any], coroutine: Coroutine[Any, Any, Any]) -> None:
        """Notes that this coroutine will call `write` for the turn."""
        self._unstarted.add(turn, coroutine)

    async def start_tasks(self) -> None:
        """Lets the tasks begin to which the caller has given an ``append_many``."""
        if self._unstarted.has_many():
            await asyncio.sleep(0)

    async def write(self, turn: Turn[_T]) -> _T:
        """Writes the messages of a turn, after those of all earlier ones.

        After a cancellation, all of them are still written, or none if they wait for another
        process."""
        self._unstarted.remove(turn)
        if not turn.has_begun:
            await self.start_tasks()
            self._begin(turn)
        if turn.outcome.done():
            return turn.outcome.result()
        return await asyncio.wrap_future(turn.outcome)

    def mark(self) -> Future[None]:
        """Returns a future that is done when all turns are that have begun."""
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
        for turn in self._unstarted.take_due():
            self._begin(turn)
        if self._unfinished:
            self.mark().result()

    def finish_begun_here(self) -> None:
        """Blocks this thread until the turns that have begun are written, unless they wait for
        another process."""
        if self._unfinished and self._is_here():
            self.mark().result()

    def close(self) -> None:
        """Ends the thread. Later turns run on the thread of their caller."""
        self._thread.shutdown(wait=not self._unfinished)

    def _begin(self, turn: Turn[Any]) -> None:
        turn.has_begun = True
        try:
            turn.take()
        except BaseException as error:
            turn.outcome.set_exception(error)
            return
        if self._is_here():
            turn.commit()
            if turn.is_short and not self._unfinished:
                turn.run()
                return
        self._unfinished.add(turn.outcome)
        turn.outcome.add_done_callback(self._unfinished.discard)
        self._submit(turn.run)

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
