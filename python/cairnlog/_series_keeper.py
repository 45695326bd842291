"""Restores the recurring jobs of a worker when one with other schedules has gone.

Each worker stores its schedules when it starts, also an old one that restarts in a deployment. If
that changes a series, it writes its process id into a file. An operator who ends a series does not,
so no worker undoes that.
"""

from __future__ import annotations

import math
import os
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from ._native import Store
from ._tasks import is_cluster
from ._threads import new_thread, unpatched
from .errors import Error

_LOOK_SECONDS = 0.5
_JOIN_SECONDS = 5.0
"""A worker changes the series before it joins its group. After this time it has joined, or gone."""


class SeriesKeeper:
    """`name` is the same for all workers of a program. `store_series` returns whether it has
    changed a series."""

    def __init__(
        self,
        store: Store,
        name: str,
        groups: Callable[[], Iterable[str]],
        store_series: Callable[[], bool],
    ) -> None:
        self._store, self._groups, self._store_series = store, groups, store_series
        # A cluster has no files, and does not list its workers.
        self._file = None if is_cluster(store.path) else Path(store.path, "schedules", name)
        self._change_at_update = self._change_seen = ""
        self._joined_by = math.inf
        # Processes in containers can have the same id.
        self._present: Counter[str] = Counter()

    def update(self) -> None:
        change = self._read_change()
        if self._store_series() and self._file:
            # A worker must also start on a full disk.
            with suppress(OSError):
                change = _write_change(self._file)
        self._change_at_update = change

    def keep(self, is_stopped: Callable[[], bool]) -> None:
        """Starts the thread that restores the series."""

        def watch() -> None:
            while not is_stopped():
                # After an error, such as a full disk, the next look tries again.
                with suppress(Error):
                    self._look(is_stopped)
                unpatched(time, "sleep")(_LOOK_SECONDS)

        if self._file:
            with suppress(Error):
                self._present = self._processes()
            new_thread(watch, "cairnlog-series").start()

    def _look(self, is_stopped: Callable[[], bool]) -> None:
        present, change = self._processes(), self._read_change()
        if change != self._change_seen:
            self._change_seen, self._joined_by = change, time.monotonic() + _JOIN_SECONDS
        is_gone = change.partition(" ")[0] not in present and time.monotonic() > self._joined_by
        # The file names only the last change, so any worker that leaves can have made one.
        has_left = is_gone or self._present - present
        if change != self._change_at_update and has_left and not is_stopped():
            self.update()
        self._present = present

    def _processes(self) -> Counter[str]:
        workers = (one for group in self._groups() for one in self._store.workers(group))
        return Counter(str(one.process) for one in workers)

    def _read_change(self) -> str:
        with suppress(OSError):
            return self._file.read_text(errors="replace") if self._file else ""
        return self._change_at_update


def _write_change(file: Path) -> str:
    """Other users of the store get the rights that they have to its directory."""
    with suppress(FileExistsError):
        file.parent.mkdir()
        file.parent.chmod(file.parents[1].stat().st_mode)
    change = f"{os.getpid()} {uuid.uuid4()}"
    new = file.with_name(change)
    try:
        new.write_text(change)
        new.replace(file)
    finally:
        new.unlink(missing_ok=True)
    return change
