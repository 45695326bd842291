"""Runs the coroutines of a listener that is an ``async def`` function."""

from __future__ import annotations

import asyncio
import contextlib
import selectors
from collections.abc import Awaitable
from concurrent.futures import Future

from ._threads import new_thread, unpatched


class Stopped(BaseException):
    """The listener was stopped while it worked on a message. This is not a failed attempt."""

    def __repr__(self) -> str:
        return str(self)


class EventLoop:
    """An event loop on a thread of its own, which all calls of one listener share."""

    def __init__(self) -> None:
        selector = unpatched(selectors, "DefaultSelector")
        if selector is selectors.DefaultSelector:
            self._loop = asyncio.new_event_loop()
        else:
            # That of gevent knows only the greenlets of this thread.
            self._loop = asyncio.SelectorEventLoop(selector())
        self._ending = asyncio.Event()
        self.thread = new_thread(self._run, "cairnlog-consume-asyncio")
        self.thread.start()

    def begin(self, awaitable: Awaitable[object]) -> Future[object]:
        """Starts a coroutine. The calling thread can wait for the result."""
        return asyncio.run_coroutine_threadsafe(_outcome(awaitable), self._loop)

    def stop(self) -> None:
        """Ends the loop. Tasks that the listener left behind are cancelled."""
        # The loop is closed already if such a task raised SystemExit.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._ending.set)

    def _run(self) -> None:
        try:
            self._loop.run_until_complete(self._ending.wait())
        finally:
            self._loop.run_until_complete(_cancel_others())
            self._loop.close()


def is_in_event_loop() -> bool:
    """Whether the caller runs in an event loop, which is blocked until it returns."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


async def _outcome(awaitable: Awaitable[object]) -> object:
    try:
        return await awaitable
    except (KeyboardInterrupt, SystemExit) as error:
        # asyncio would end the event loop, and with it the calls for other messages.
        raise Stopped(repr(error)) from error


async def _cancel_others() -> None:
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    await asyncio.get_running_loop().shutdown_asyncgens()
