"""Lets the idle processes of one command take jobs before the busy ones take more.

The group gives a job to any thread that polls. So only one thread of a process polls at a time,
and only when the others have had their turn.
"""

import time
from collections.abc import Callable, MutableSequence
from contextlib import suppress
from typing import NamedTuple

from ._native import Delivery
from ._threads import new_lock

_SILENT_SECONDS = 1.0
"""A process that has given no sign for so long may be dead or stopped. Nobody waits for it."""
_HEAD_START_SECONDS = 0.05
"""That of a process with fewer jobs. It may be unable to take more, as beside an isolated job."""
_FIRST_PAUSE_SECONDS = 0.001
_MAX_PAUSE_SECONDS = 0.02


class Loads(NamedTuple):
    """Memory that the processes share, with one element for each."""

    jobs: MutableSequence[int]
    alive_until: MutableSequence[float]
    own: int

    def show_alive(self, seconds: float = _SILENT_SECONDS) -> None:
        self.alive_until[self.own] = time.monotonic() + seconds

    def least(self) -> int:
        """The number of jobs of the process with the fewest."""
        now = time.monotonic()
        loads = zip(self.jobs[:], self.alive_until[:], strict=True)
        return min([self.jobs[self.own], *(jobs for jobs, end in loads if now < end)])


class PacedListener:
    """A listener that also decides when its threads poll."""

    def __init__(self, listener: Callable[[Delivery], None], loads: Loads) -> None:
        self._listener = listener
        self._loads = loads
        # The locks and conditions of gevent can miss a release on another thread.
        self._polling = new_lock()
        self._counting = new_lock()
        self._unchanged = new_lock()

    def poll(
        self, poll: Callable[[], list[Delivery] | None], is_closed: Callable[[], bool]
    ) -> list[Delivery] | None:
        with self._polling:
            self._wait_for_turn(is_closed)
            if deliveries := poll():
                self._count(1)
            return deliveries

    def __call__(self, job: Delivery) -> None:
        try:
            self._listener(job)
        finally:
            self._count(-1)

    def _count(self, change: int) -> None:
        with self._counting, suppress(RuntimeError):
            self._loads.jobs[self._loads.own] += change
            self._unchanged.release()

    def _wait_for_turn(self, is_closed: Callable[[], bool]) -> None:
        loads, pause = self._loads, _FIRST_PAUSE_SECONDS
        end = time.monotonic() + _HEAD_START_SECONDS
        while (least := loads.least()) < loads.jobs[loads.own] and not is_closed():
            if least > 0 and time.monotonic() > end:
                return
            self._unchanged.acquire(timeout=pause)
            pause = min(2 * pause, _MAX_PAUSE_SECONDS)
