"""How tasks of ``asyncio`` wait for a store without a thread.

The event loop watches one socket. To wake tasks, a thread of the store records their numbers and
makes the socket readable. So the loop wakes up once, even for many tasks.
"""

import asyncio
import itertools
from weakref import WeakKeyDictionary

from ._arguments import Seconds
from ._native import AppendResult, PendingAppends, Store, Wait, Wakeups, seconds, timeout_seconds
from .errors import WaitTimeoutError
from .status import Status

# How often a task that waits for a sync looks whether the time limit of its append is over.
_LOOK_SECONDS = 0.1


class _Loop:
    """The waiting tasks of one event loop. It does not keep the loop alive."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.wakeups = Wakeups()
        self.numbers = itertools.count()
        self.waiting: dict[int, asyncio.Future[None]] = {}
        loop.add_reader(self.wakeups.fileno(), self._wake)

    def _wake(self) -> None:
        for number in self.wakeups.take():
            future = self.waiting.get(number)
            if future is not None and not future.done():
                future.set_result(None)


_LOOPS: WeakKeyDictionary[asyncio.AbstractEventLoop, _Loop] = WeakKeyDictionary()


class LockOfLoop:
    """A lock for an object that outlives its event loop. An `asyncio.Lock` serves only one loop."""

    def __init__(self) -> None:
        #: The loop that has last asked for the lock.
        self.loop: asyncio.AbstractEventLoop | None = None
        self._lock = asyncio.Lock()

    def get(self) -> asyncio.Lock:
        """Returns the lock for the tasks of the running loop."""
        loop = asyncio.get_running_loop()
        if loop is not self.loop:
            self.loop = loop
            self._lock = asyncio.Lock()
        return self._lock


def running_loop() -> asyncio.AbstractEventLoop | None:
    """The event loop in which the caller runs, if any."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def end_of(timeout: Seconds | None) -> float | None:
    """Returns when a wait that begins now must end, on the clock of the running loop."""
    if timeout is None:
        return None
    return asyncio.get_running_loop().time() + timeout_seconds(timeout)


def checked_timeout(timeout: Seconds | None) -> float | None:
    """Raises the error of a wrong timeout at the call that names it, and not at the first wait."""
    return None if timeout is None else timeout_seconds(timeout)


def seconds_of(timeout: Seconds) -> float:
    return max(0.0, seconds(timeout))


async def woken(wait: Wait, end: float | None) -> bool:
    """Waits until the store wakes the task. The task must then check its condition again.

    Returns False if the clock of the loop reaches ``end`` first. None means no limit."""
    loop = asyncio.get_running_loop()
    known = _LOOPS.get(loop)
    if known is None:
        known = _LOOPS[loop] = _Loop(loop)
    number = next(known.numbers)
    known.waiting[number] = loop.create_future()
    try:
        if not wait.poll(known.wakeups, number):
            try:
                async with asyncio.timeout_at(end):
                    await known.waiting[number]
            except TimeoutError:
                return False
            # Raises if a sync failed.
            wait.poll(known.wakeups, number)
        return True
    finally:
        del known.waiting[number]
        wait.close()


async def results_in_loop(pending: PendingAppends) -> list[AppendResult]:
    """Waits as :meth:`cairnlog.Store.append_many` does, without a thread."""
    while (results := pending.results()) is None:
        await woken(pending.synced(), end_of(_LOOK_SECONDS))
    return results


async def result_in_loop(
    store: Store, group: str, id: str, timeout: Seconds | None
) -> bytes | None:
    """Like :meth:`cairnlog.Store.result`. Only the look-ups use a thread."""
    loop = asyncio.get_running_loop()
    end = end_of(timeout)
    while True:
        result, wait, due = await asyncio.to_thread(store._poll_result, group, id)
        if wait is None:
            return result
        if end is not None and loop.time() >= end:
            text = f"the time ran out before job {id} was finished"
            raise WaitTimeoutError(text, status=Status.WAIT_TIMEOUT)
        await woken(wait, loop.time() + due if end is None else min(end, loop.time() + due))
