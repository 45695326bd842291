"""Restores the recurring jobs of a worker when one with other schedules has gone.

Each worker stores its schedules when it starts, also an old one that restarts in a deployment. If
that changes a series, it writes its process id into a file.
"""

import math
import os
import time
import uuid
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from pathlib import Path

from ._native import Store
from ._series_update import SeriesUpdate, directory_of, make_directory
from ._threads import new_thread, unpatched
from .errors import Error

_LOOK_SECONDS = 0.5
_JOIN_SECONDS = 5.0
"""A worker changes the series before it joins its group. After this time it has joined, or gone."""


class SeriesKeeper:
    """`name` is the same for all workers of a program."""

    def __init__(
        self,
        store: Store,
        name: str,
        groups: Callable[[], Iterable[str]],
        store_series: Callable[[SeriesUpdate], object],
    ) -> None:
        self._store, self._groups, self._store_series = store, groups, store_series
        directory = directory_of(store)
        self._file = directory and directory / name
        self._change_at_update = self._change_seen = ""
        self._joined_by = math.inf
        # Processes in containers can have the same id.
        self._present: Counter[str] = Counter()

    def update(self) -> None:
        """Stores all series, as a worker does when it starts."""
        self._run(SeriesUpdate(self._store))

    def _restore(self) -> None:
        self._run(SeriesUpdate(self._store, needs_marks=True))

    def _run(self, update: SeriesUpdate) -> None:
        change = self._read_change()
        self._store_series(update)
        self._change_at_update = change
        if update.has_changed:
            self._record_change()

    def _record_change(self) -> None:
        if self._file:
            # A worker must also start on a full disk.
            with suppress(OSError):
                self._change_at_update = _write_change(self._file, self._own_process())

    def _own_process(self) -> int:
        """The process that other workers see in the group."""
        return os.getpid()

    def keep(self, is_stopped: Callable[[], bool]) -> None:
        """Starts the thread that restores the series."""

        def watch() -> None:
            while not is_stopped():
                # After an error, such as a full disk, the next look tries again.
                with suppress(Error):
                    self._look(is_stopped)
                unpatched(time, "sleep")(_LOOK_SECONDS)

        # A cluster does not list its workers.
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
        has_left = is_gone or self._others_in(self._present - present)
        if change != self._change_at_update and has_left and not is_stopped():
            self._restore()
        self._present = present

    def _others_in(self, processes: Collection[str]) -> Collection[str]:
        return processes

    def _processes(self) -> Counter[str]:
        workers = (one for group in self._groups() for one in self._store.workers(group))
        return Counter(str(one.process) for one in workers)

    def _read_change(self) -> str:
        with suppress(OSError):
            return self._file.read_text(errors="replace") if self._file else ""
        return self._change_at_update


class CommandSeriesKeeper(SeriesKeeper):
    """The keeper of a command whose child processes are in the group. They count as one worker."""

    children: Callable[[], list[int]]
    """Returns the ids of the children. The command sets this before it calls `keep`."""
    _joined: frozenset[str] = frozenset()
    _is_newest = False
    """Whether the last change was that of this command, while it had all its children."""

    def _record_change(self) -> None:
        super()._record_change()
        self._is_newest = True

    def _own_process(self) -> int:
        return int(min(self._joined, default=os.getpid()))

    def _others_in(self, processes: Collection[str]) -> Collection[str]:
        return set(processes) - self._joined

    def _look(self, is_stopped: Callable[[], bool]) -> None:
        super()._look(is_stopped)
        before, children = self._joined, self.children()
        self._joined = frozenset(self._present.keys() & map(str, children))
        if self._joined - before and self._is_newest and not is_stopped():
            # While a child was missing, other workers can have taken the command for gone.
            self._record_change()
            self._restore()
        elif len(self._joined) == len(children):
            self._is_newest &= self._read_change() == self._change_at_update


def _write_change(file: Path, process: int) -> str:
    make_directory(file.parent)
    change = f"{process} {uuid.uuid4()}"
    new = file.with_name(change)
    try:
        new.write_text(change)
        new.replace(file)
    finally:
        new.unlink(missing_ok=True)
    return change
