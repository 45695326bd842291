"""Keeps the appends of an ``AsyncStore`` in the order of their calls, without holding the loop.

One thread writes what is long or waits for another process. An iterator of messages runs in the
loop, in slices, because it may belong to the loop's thread, as a cursor of ``sqlite3`` does. Later
turns are held back until it has ended.

A coroutine does nothing before the first step of its task. So the order also knows the calls that
a task has made and not awaited. If that task has given one to another task, it counts as begun.
"""

from __future__ import annotations

import asyncio
import os
import threading
import weakref
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeAlias, TypeVar

from ._append_turn import Turn
from ._waits import running_loop

_T = TypeVar("_T")
_Caller: TypeAlias = asyncio.Task[Any] | None
_Calls: TypeAlias = dict[Turn[Any], weakref.ref[Coroutine[Any, Any, Any]]]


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
        self._lock = threading.RLock()
        #: A turn whose iterator has not ended, and the turns behind it.
        self._held: deque[Turn[Any]] = deque()
        #: The outcomes of the turns that have begun and are not over.
        self._unfinished: set[Future[Any]] = set()
        #: The calls whose coroutines have not started, by the tasks that have made them.
        self._unstarted: dict[_Caller, _Calls] = {}
        self._callers: dict[Turn[Any], _Caller] = {}

    def announce(self, turn: Turn[Any], coroutine: Coroutine[Any, Any, Any]) -> None:
        """Notes that this coroutine will call `write` for the turn."""
        if running_loop():
            caller = self._callers[turn] = asyncio.current_task()
            calls = self._unstarted.setdefault(caller, {})
            calls[turn] = weakref.ref(coroutine, lambda _: self._forget(turn))

    def _forget(self, turn: Turn[Any]) -> None:
        if turn in self._callers:
            caller = self._callers.pop(turn)
            calls = self._unstarted.get(caller, {})
            calls.pop(turn, None)
            if not calls:
                self._unstarted.pop(caller, None)

    def _unstarted_of_caller(self) -> _Calls:
        if not (self._unstarted and running_loop()):
            return {}
        return self._unstarted.get(asyncio.current_task(), {})

    async def start_tasks(self) -> None:
        """Lets the tasks begin to which the caller has given appends."""
        if self._unstarted_of_caller():
            await asyncio.sleep(0)

    async def write(self, turn: Turn[_T]) -> _T:
        """Writes the messages of a turn, after those of all earlier ones.

        A cancellation ends the iterator. The messages that it has given are still written, unless
        they have to wait for another process."""
        self._forget(turn)
        if turn.loop is None:
            await self.start_tasks()
            turn.take_some()
            if turn.is_short and not self._unfinished and self._is_here():
                return turn.write()
            self._begin(turn)
        try:
            while not turn.is_complete:
                await asyncio.sleep(0)
                with self._lock:
                    turn.take_some()
        finally:
            with self._lock:
                turn.stop_taking()
                self._release()
        return await asyncio.wrap_future(turn.outcome)

    def mark(self) -> Future[None]:
        """Returns a future that is done when all turns are that have begun."""
        turn = Turn(lambda _: None, ())
        turn.take_some()
        if self._unfinished:
            self._begin(turn)
        else:
            turn.run()
        return turn.outcome

    async def wait(self) -> None:
        """Waits for all earlier appends."""
        await self.start_tasks()
        if self._unfinished:
            await asyncio.wrap_future(self.mark())

    def finish(self) -> None:
        """Waits for all earlier appends, and blocks this thread. It runs their iterators."""
        if self._unstarted:
            self._begin_calls_in_tasks()
        if not self._unfinished:
            return
        with self._lock:
            if any(turn.is_taking for turn in self._held):
                # The caller is such an iterator, so it would wait for itself.
                return
            while self._held:
                self._held[0].take_some()
                self._release()
            mark = self.mark()
        mark.result()

    def close(self) -> None:
        """Ends the thread. Later turns run on the thread of their caller."""
        self._thread.shutdown(wait=not self._unfinished)

    def _begin_calls_in_tasks(self) -> None:
        if calls := self._unstarted_of_caller():
            in_tasks = {task.get_coro() for task in asyncio.all_tasks() if not task.cancelling()}
            for turn, coroutine in calls.copy().items():
                if coroutine() in in_tasks:
                    self._forget(turn)
                    self._begin(turn)

    def _begin(self, turn: Turn[Any]) -> None:
        turn.loop = running_loop()
        if self._is_here():
            turn.outcome.set_running_or_notify_cancel()
        self._unfinished.add(turn.outcome)
        turn.outcome.add_done_callback(self._unfinished.discard)
        with self._lock:
            self._held.append(turn)
            self._release()

    def _release(self) -> None:
        """Gives the turns to the thread, up to the first one whose iterator has not ended."""
        while self._held and not (turn := self._held[0]).is_taking:
            if turn.is_complete:
                self._held.popleft()
                try:
                    self._thread.submit(turn.run)
                except RuntimeError:
                    # The store is closed, or Python exits.
                    turn.run()
            elif turn.loop is not None and turn.loop.is_running():
                return
            else:
                # Its task cannot continue.
                turn.take_some()


_orders: weakref.WeakSet[AppendOrder] = weakref.WeakSet()


def _after_fork_in_child() -> None:
    # A child process does not have the threads of its parent.
    for order in _orders:
        order._reset()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
