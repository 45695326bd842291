"""Makes the series of a store those of the periodic tasks."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .._tasks import is_cluster
from .._threads import new_thread, unpatched
from ..errors import Error

if TYPE_CHECKING:
    from .._arguments import Seconds
    from .._native import Store
    from ..push import PushConsumer

_KEY = "periodic"
_LOOK_SECONDS = 0.5


@dataclass(frozen=True)
class Schedule:
    schedule: Seconds
    overlap: bool
    keys: Sequence[str]


def update_series(store: Store, wanted: Mapping[str, Schedule | None]) -> None:
    """Creates or replaces the series of each topic. None ends it."""
    for topic, one in wanted.items():
        if one:
            store.every(one.schedule, topic, {}, key=_KEY, keys=list(one.keys), overlap=one.overlap)
        elif not is_cluster(store.path) and any(it.key == _KEY for it in store.series(topic)):
            store.cancel(topic, _KEY)


def keep_series(
    store: Store, group: str, wanted: Mapping[str, Schedule | None], worker: PushConsumer
) -> None:
    """Updates the series whenever another worker has gone, which can have had other schedules."""
    if is_cluster(store.path):
        # It does not list workers, and none of them ends a series.
        return
    pool = worker._pool
    seen: Counter[int] = Counter()

    def look() -> None:
        nonlocal seen
        # After an error, such as a full disk, the next look tries again.
        with suppress(Error):
            present = Counter(one.process for one in store.workers(group))
            if seen - present and not pool.is_closed():
                update_series(store, wanted)
            seen = present

    def watch() -> None:
        while not pool.is_closed():
            look()
            unpatched(time, "sleep")(_LOOK_SECONDS)

    look()
    new_thread(watch, "cairnlog-series").start()
