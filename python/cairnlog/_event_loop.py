"""Runs the coroutines of a listener that is an ``async def`` function."""

import asyncio
import contextlib
import inspect
import selectors
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from functools import partial
from typing import Any

from ._threads import new_thread, unpatched
from ._waits import running_loop

# How often a thread that waits for a task looks whether the loop is closed.
_LOOK_SECONDS = 0.5


class TaskOutcome(Future[object]):
    """The outcome of a coroutine in an event loop of another thread. It is there when the task has
    really ended, also after a cancellation."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, call: Callable[[], object], *, may_exit: bool
    ) -> None:
        """With `may_exit`, KeyboardInterrupt and SystemExit also end the loop."""
        super().__init__()
        #: Whether the task was cancelled together with all others, as when its loop ends.
        self.has_ended_with_loop = False
        self._loop = loop
        self._is_interrupted = False
        loop.call_soon_threadsafe(self._begin, call, may_exit)

    def _begin(self, call: Callable[[], object], may_exit: bool) -> None:
        self._task = self._loop.create_task(self._run(call, may_exit))
        self._task.add_done_callback(self._end)

    async def _run(self, call: Callable[[], object], may_exit: bool) -> None:
        try:
            answer = call()
            self.set_result(await answer if inspect.isawaitable(answer) else answer)
        except (Exception, asyncio.CancelledError, KeyboardInterrupt, SystemExit) as error:
            self._fail(error)
            if may_exit and isinstance(error, KeyboardInterrupt | SystemExit):
                raise
        finally:
            # The exception refers to this frame. That cycle would keep the log file mapped.
            self = answer = None  # type: ignore[assignment]

    def _end(self, task: asyncio.Task[None]) -> None:
        # A task that is cancelled before its first step runs none of its code.
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        if error is not None and not self.done():
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        if self._task.cancelling() and not self._is_interrupted:
            self.has_ended_with_loop = all(it.cancelling() for it in asyncio.all_tasks(self._loop))
        self.set_exception(error)

    def result(self, timeout: float | None = None) -> object:
        """A task that begins while its loop ends is neither run to its end nor cancelled."""
        try:
            while timeout is None and not self.done():
                if self._loop.is_closed() and not self.done():
                    raise asyncio.CancelledError
                with contextlib.suppress(TimeoutError):
                    self.exception(_LOOK_SECONDS)
            return super().result(timeout)
        finally:
            # As in `_run`.
            self = None  # type: ignore[assignment]

    def cancel(self) -> bool:
        """Asks the task to end."""
        self._is_interrupted = True
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(lambda: self._task.cancel())
        return False


class ListenerInLoop:
    """A listener whose calls run in an event loop of the program."""

    def __init__(self, listener: Callable[[Any], object], loop: asyncio.AbstractEventLoop) -> None:
        self._listener, self._loop = listener, loop
        self._is_ending = False

    def __call__(self, given: object) -> Future[object]:
        outcome = TaskOutcome(self._loop, partial(self._listener, given), may_exit=True)
        outcome.add_done_callback(self._mark_ended)
        return outcome

    def _mark_ended(self, outcome: Future[object]) -> None:
        self._is_ending |= isinstance(outcome, TaskOutcome) and outcome.has_ended_with_loop

    def has_ended(self, seconds: float, stopping: threading.Event) -> bool:
        """Whether the loop has cancelled all its tasks, or is closed within this time."""
        end = time.monotonic() + seconds
        while not (self._is_ending or self._loop.is_closed()):
            if time.monotonic() >= end or stopping.wait(0.01):
                return False
        return True


class EventLoop:
    """An event loop on a thread of its own, which all calls of one listener share."""

    def __init__(self) -> None:
        selector = unpatched(selectors, "DefaultSelector")
        if selector is selectors.DefaultSelector:
            self.loop = asyncio.new_event_loop()
        else:
            # That of gevent knows only the greenlets of this thread.
            self.loop = asyncio.SelectorEventLoop(selector())
        self._ending = asyncio.Event()
        self.thread = new_thread(self._run, "cairnlog-consume-asyncio")
        self.thread.start()

    def begin(self, awaitable: Awaitable[object]) -> Future[object]:
        """Starts a coroutine. The calling thread can wait for the result."""
        return TaskOutcome(self.loop, lambda: awaitable, may_exit=False)

    def stop(self) -> None:
        """Ends the loop. Tasks that the listener left behind are cancelled."""
        # The loop is closed already if such a task raised SystemExit.
        with contextlib.suppress(RuntimeError):
            self.loop.call_soon_threadsafe(self._ending.set)

    def _run(self) -> None:
        try:
            self.loop.run_until_complete(self._ending.wait())
        finally:
            self.loop.run_until_complete(_cancel_others())
            self.loop.close()


def is_in_event_loop() -> bool:
    """Whether the caller runs in an event loop, which is blocked until it returns."""
    return running_loop() is not None


async def _cancel_others() -> None:
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    await asyncio.get_running_loop().shutdown_asyncgens()
