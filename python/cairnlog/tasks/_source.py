"""The store of the tasks."""

import os

from .._arguments import StorePath
from .._native import Store
from .._options import StoreOptions
from .._tasks import is_cluster, open_store


class Source:
    """A store that is opened at its first use."""

    def __init__(self, store: StorePath | Store, options: StoreOptions) -> None:
        self._is_own = not isinstance(store, Store)
        if options and not self._is_own:
            raise TypeError(f"an open store takes no options: found {', '.join(options)}")
        path = os.fspath(store.path if isinstance(store, Store) else store)
        self.is_cluster = is_cluster(path)
        # The program can change its working directory before the first use.
        self.path = path if self.is_cluster else os.path.abspath(os.path.expanduser(path))
        self.topics: set[str] = set()
        """The topics that this process has created."""
        self._options = options
        self._store = store if isinstance(store, Store) else None

    @property
    def is_open(self) -> bool:
        return self._store is not None and not self._store.closed

    def open(self) -> Store:
        if self._store is None or (self._is_own and self._store.closed):
            self.topics.clear()
            self._store = open_store(self.path, self._options)
        return self._store

    def close(self) -> None:
        if self._is_own and self._store is not None:
            self._store.close()
