"""Stores and ends the recurring jobs of a worker, and leaves alone what an operator has ended.

A worker that ends a series leaves an empty file as a mark, and one that stores it removes that. So
a series that is missing without a mark was ended by an operator.
"""

import hashlib
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from ._durable import make_durable
from ._native import AppendResult, Store
from ._tasks import is_cluster


def directory_of(store: Store) -> Path | None:
    """A cluster has no files."""
    return None if is_cluster(store.path) else Path(store.path, "schedules")


def make_directory(directory: Path) -> None:
    """Users of the store get the rights that they have to its directory. Those outside its owner
    and group get them only if they may read the store."""
    with suppress(FileExistsError):
        directory.mkdir()
        mode = directory.parent.stat().st_mode
        is_open = directory.with_name("checkpoint").stat().st_mode & stat.S_IROTH
        directory.chmod(mode if is_open else mode & ~stat.S_IRWXO)


class SeriesUpdate:
    """One pass over the series of a program. With `needs_marks`, it stores a missing series only if
    a worker has ended it."""

    def __init__(self, store: Store, *, needs_marks: bool = False) -> None:
        self.has_changed = False
        self._store = store
        self._needs_marks = needs_marks

    def store(self, topic: str, key: str, every: Callable[[], AppendResult]) -> None:
        """`every` stores the series."""
        # This comes first, so that it cannot remove the mark of a worker that ends the series next.
        had_mark = self._remove_mark(topic, key)
        if self._needs_marks and not had_mark and not self.exists(topic, key):
            return
        try:
            if not every().repeated:
                self.has_changed = True
                make_durable(self._store)
        except BaseException:
            if had_mark:
                self._set_mark(topic, key)
            raise

    def end(self, topic: str, key: str) -> None:
        if self._store.cancel(topic, key) > 0:
            self.has_changed = True
            self._set_mark(topic, key)

    def exists(self, topic: str, key: str) -> bool:
        return any(series.key == key for series in self._store.series(topic))

    def _mark_of(self, topic: str, key: str) -> Path | None:
        directory = directory_of(self._store)
        digest = hashlib.sha256(f"{topic} {key}".encode()).hexdigest()
        return directory and directory / f"ended-{digest}"

    def _set_mark(self, topic: str, key: str) -> None:
        if mark := self._mark_of(topic, key):
            # A worker must also start on a full disk.
            with suppress(OSError):
                make_directory(mark.parent)
                mark.touch()

    def _remove_mark(self, topic: str, key: str) -> bool:
        """Returns whether there was one."""
        mark = self._mark_of(topic, key)
        if mark is None or not mark.exists():
            return False
        with suppress(OSError):
            mark.unlink()
        return True
