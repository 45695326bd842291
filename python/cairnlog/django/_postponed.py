"""Keeps the tasks that need a child out of the way while no child can start.

Their deliveries stay unacknowledged and not started. A retry would count as a failed attempt, and a
delivery that is given back at once would precede the other tasks again.
"""

import time

from .._native import Delivery
from ._waiting import Waiter

_FIRST_BACKOFF_SECONDS = 1.0
_MAX_BACKOFF_SECONDS = 60.0


class PostponedTasks:
    """The tasks of one thread that wait for its next attempt to start a child."""

    def __init__(self, waiter: Waiter) -> None:
        self._waiter = waiter
        self._deliveries: list[Delivery] = []
        self._backoff_seconds = _FIRST_BACKOFF_SECONDS
        self._due = 0.0

    def __bool__(self) -> bool:
        return bool(self._deliveries)

    def add(self, delivery: Delivery) -> None:
        """The first delivery begins a backoff."""
        if not self._deliveries:
            self._due = time.monotonic() + self._backoff_seconds
            self._backoff_seconds = min(2 * self._backoff_seconds, _MAX_BACKOFF_SECONDS)
        self._deliveries.append(delivery)

    def reset_backoff(self) -> None:
        self._backoff_seconds = _FIRST_BACKOFF_SECONDS

    def left_ms(self) -> float | None:
        """Returns the rest of the backoff, or None if no task waits."""
        return max(self._due - time.monotonic(), 0) * 1000 if self._deliveries else None

    def give_back_if_due(self) -> None:
        """The group then redelivers the tasks, to this worker or to another one."""
        if self.left_ms() == 0:
            for delivery in self._deliveries:
                self._waiter.call(delivery.give_back)
            self._deliveries.clear()
