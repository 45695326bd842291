"""Restores the recurring jobs of a worker whenever another worker has gone.

Each worker stores its schedules when it starts, also an old one that restarts in a deployment.
Nothing else restores them, so an operator can end a series.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress

from ._native import Store
from ._tasks import is_cluster
from ._threads import new_thread, unpatched
from .errors import Error

_LOOK_SECONDS = 0.25


def keep_series(
    store: Store,
    groups: Callable[[], Iterable[str]],
    update: Callable[[], object],
    is_stopped: Callable[[], bool],
) -> None:
    """Calls `update` on a thread, after a worker has left one of the groups."""
    if is_cluster(store.path):
        # It does not list workers.
        return
    # Processes in containers can have the same id.
    seen: Counter[int] = Counter()

    def look() -> None:
        nonlocal seen
        # After an error, such as a full disk, the next look tries again.
        with suppress(Error):
            present = Counter(one.process for group in groups() for one in store.workers(group))
            if seen - present and not is_stopped():
                update()
            seen = present

    def watch() -> None:
        while not is_stopped():
            look()
            unpatched(time, "sleep")(_LOOK_SECONDS)

    look()
    new_thread(watch, "cairnlog-series").start()
