"""The worker inside a program, and the event loop of its async tasks."""

import asyncio
import threading
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, Self

from .._arguments import Seconds
from .._event_loop import TaskOutcome
from .._waits import running_loop
from ..push import PushConsumer, _Pool
from ._attempt import Abandoned

_CHOICE_SECONDS = 1.0
"""A program that blocks its loop for so long after `worker()` has no `async with` there."""
_LOOK_SECONDS = 0.5


class Loops:
    """Runs coroutines in the worker's own loop, or after `async with` in that of the program."""

    def __init__(self) -> None:
        self.of_program: asyncio.AbstractEventLoop | None = None
        self.is_chosen = threading.Event()
        self._has_pool = threading.Event()
        self._pool: Callable[[], _Pool | None] = lambda: None

    def attach(self, pool: _Pool) -> None:
        self._pool = weakref.ref(pool)
        self._has_pool.set()
        if loop := running_loop():
            # The first jobs can arrive before the `async with` that follows.
            loop.call_soon(self.is_chosen.set)
        else:
            self.is_chosen.set()

    def wait(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        self._has_pool.wait()
        if not self.is_chosen.wait(_CHOICE_SECONDS):
            self.is_chosen.set()
        pool = self._pool()
        assert pool is not None
        loop = self.of_program or pool._running_event_loop().loop
        if loop.is_closed():
            coroutine.close()
        else:
            outcome = TaskOutcome(loop, lambda: coroutine, may_exit=False)
            _wait_for(outcome, loop)
            if outcome.done() and not outcome.has_ended_with_loop:
                try:
                    return outcome.result()
                finally:
                    # The exception refers to this frame. That cycle would keep the log file mapped.
                    del outcome
        if loop is not self.of_program:
            raise RuntimeError("a task has ended the event loop of the worker")
        pool.stop()
        raise Abandoned


def _wait_for(outcome: TaskOutcome, loop: asyncio.AbstractEventLoop) -> None:
    done = threading.Event()
    outcome.add_done_callback(lambda _: done.set())
    while not (done.is_set() or loop.is_closed()):
        try:
            done.wait(_LOOK_SECONDS)
        except TimeoutError:
            # This is from the option `interrupt_on_timeout`.
            outcome.cancel()


class Worker(PushConsumer):
    """The worker of :meth:`Tasks.worker`. In an ``async with`` statement, its ``async`` tasks run
    in the event loop of your program. Otherwise they share a loop of their own."""

    def __init__(self, consumer: PushConsumer, loops: Loops) -> None:
        """Use :meth:`Tasks.worker` instead."""
        self._store = consumer._store
        self._pool = consumer._pool
        self._loops = loops
        loops.attach(self._pool)

    def close(self, timeout: Seconds | None = None) -> bool:
        """Like :meth:`cairnlog.PushConsumer.close`. Kills the child processes of late jobs."""
        self._loops.is_chosen.set()
        return super().close(timeout)

    def __enter__(self) -> Self:
        self._loops.is_chosen.set()
        return self

    async def __aenter__(self) -> Self:
        self._loops.of_program = asyncio.get_running_loop()
        self._loops.is_chosen.set()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await asyncio.to_thread(self.__exit__, *exception)
