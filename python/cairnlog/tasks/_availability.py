"""Keeps a worker from taking jobs that need a child process, while it has none for them.

Such jobs then stay ready. So other workers can take them, and the alarms for a backlog see them.
"""

import time
from collections.abc import Callable, Collection
from contextlib import suppress

from .._native import Store
from .._threads import new_lock, new_thread, unpatched
from ..errors import Error
from ..push import _Pool

_LOOK_SECONDS = 0.2
_FIRST_BACKOFF_SECONDS = 1.0
_MAX_BACKOFF_SECONDS = 10.0


class Availability:
    """`blocked` returns the topics that cannot run now. `repair` tries to start a child, and
    returns whether all is well again."""

    def __init__(
        self,
        store: Store,
        pool: _Pool,
        topics: list[str],
        blocked: Callable[[], Collection[str]],
        repair: Callable[[], bool],
    ) -> None:
        self._store, self._pool, self._blocked, self._repair = store, pool, blocked, repair
        self._topics = self._taken = topics
        self._lock = new_lock()
        # Since the thread that watches has started.
        self._failures = 0

    def note_failure(self) -> None:
        """Leaves the blocked topics at once, and takes each again when it can run."""
        self._adjust()
        with self._lock:
            self._failures += 1
            is_first = self._failures == 1
        if is_first:
            new_thread(self._watch, "cairnlog-children").start()

    def _adjust(self) -> None:
        # After an error, the next look tries again.
        with self._lock, suppress(Error):
            blocked = self._blocked()
            topics = [topic for topic in self._topics if topic not in blocked]
            if topics != self._taken and not self._pool.is_closed():
                self._pool.take_only(topics)
                self._taken = topics

    def _watch(self) -> None:
        backoff = _FIRST_BACKOFF_SECONDS
        due = time.monotonic() + backoff
        while not self._pool.is_closed():
            if self._store.closed:
                self._pool.stop()
            unpatched(time, "sleep")(_LOOK_SECONDS)
            failures, is_repaired = self._failures, False
            if time.monotonic() >= due:
                is_repaired = self._repair()
                backoff = min(2 * backoff, _MAX_BACKOFF_SECONDS)
                due = time.monotonic() + backoff
            self._adjust()
            with self._lock:
                if is_repaired and self._taken == self._topics and failures == self._failures:
                    self._failures = 0
                    return
