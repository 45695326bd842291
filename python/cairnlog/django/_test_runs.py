"""Replaces the stores of the settings while tests run, as Django replaces its databases."""

import os
import shutil
import sys
import tempfile
from collections.abc import Mapping
from multiprocessing.util import Finalize
from typing import Any

from django.conf import Settings, UserSettingsHolder, settings

from .._native import Store
from .._tasks import is_cluster, open_store

_SIZE_LIMITS = ("max_message_size_bytes", "maxMessageSize")
"""Other options can name directories or hosts of the real store."""


def is_running() -> bool:
    """Whether this process runs Django's tests, with any runner."""
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    plugin = sys.modules.get("cairnlog.pytest_plugin")
    return hasattr(state, "saved_data") or getattr(plugin, "_has_pytest_django", False)


def is_real(path: object) -> bool:
    """Whether the settings name this store, apart from what `override_settings` has changed."""
    loaded = settings._wrapped
    while isinstance(getattr(loaded, "default_settings", None), Settings | UserSettingsHolder):
        loaded = loaded.default_settings
    backends = getattr(loaded, "TASKS", {}).values()
    real = [(backend.get("OPTIONS") or {}).get("path") for backend in backends]
    return path in real or _name_of(path) in map(_name_of, real)


def _name_of(path: object) -> str:
    return str(path) if is_cluster(path) else os.path.realpath(str(path))


class _TemporaryStore:
    def __init__(self) -> None:
        self._directory = tempfile.mkdtemp(prefix="cairnlog-tests-")
        self._opened: set[Store] = set()
        # This also runs at the end of a process of `--parallel`.
        Finalize(None, self._remove, exitpriority=0)

    def open(self, options: Mapping[str, Any]) -> Store:
        limits = {name: options[name] for name in _SIZE_LIMITS if name in options}
        store = open_store(self._directory, {"flush_mode": "async", **limits})
        self._opened.add(store)
        return store

    def _remove(self) -> None:
        for store in self._opened:
            store.close()
        shutil.rmtree(self._directory)


_stores: dict[tuple[int, str], _TemporaryStore] = {}


def store_in_place_of(path: object, options: Mapping[str, Any]) -> Store:
    """Each process of `--parallel` has its own, like its databases."""
    key = getattr(sys.modules.get("django.test.runner"), "_worker_id", 0), _name_of(path)
    return (_stores.get(key) or _stores.setdefault(key, _TemporaryStore())).open(options)
