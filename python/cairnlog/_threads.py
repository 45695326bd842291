"""Starts threads of the operating system, also if gevent or eventlet has patched Python.

Their patches make a greenlet of each ``threading.Thread``. All greenlets share one thread, so one
that waits for the store would stop the program.
"""

import _thread
import sys
import threading
import time
from collections.abc import Callable
from types import ModuleType
from typing import Any

# The pause between two looks whether a thread has ended. Other greenlets run meanwhile.
_PAUSE_SECONDS = 0.01


class _Unpatched:
    """The methods of ``threading.Thread`` that the package uses, without locks of greenlets."""

    def __init__(self, start: Callable[..., object], run: Callable[[], object], name: str) -> None:
        self.name = name
        self.ident: int | None = None
        self._start = start
        self._target = run
        self._ended = False

    def start(self) -> None:
        self._start(self._run, ())

    def join(self, timeout: float | None = None) -> None:
        end = None if timeout is None else time.monotonic() + timeout
        while not self._ended and (end is None or time.monotonic() < end):
            time.sleep(_PAUSE_SECONDS)

    def is_alive(self) -> bool:
        return not self._ended

    def _run(self) -> None:
        self.ident = threading.get_ident()
        try:
            self._target()
        finally:
            self._ended = True


Thread = threading.Thread | _Unpatched


def new_thread(run: Callable[[], object], name: str) -> Thread:
    """Makes a thread that does not keep the program running. Call its method ``start``."""
    if has_greenlets():
        return _Unpatched(unpatched(_thread, "start_new_thread"), run, name)
    return threading.Thread(target=run, name=name, daemon=True)


def has_greenlets() -> bool:
    """Whether a ``threading.Thread`` is a greenlet."""
    return unpatched(_thread, "start_new_thread") is not _thread.start_new_thread


def new_lock() -> _thread.LockType:
    """Makes a lock that such threads and greenlets can share. If a greenlet may want it, hold it
    only for moments."""
    return unpatched(_thread, "allocate_lock")()  # type: ignore[no-any-return]


def unpatched(module: ModuleType, name: str) -> Any:
    """The member of a module of Python, as it was before gevent or eventlet replaced it."""
    gevent: Any = sys.modules.get("gevent.monkey")
    if gevent is not None and gevent.is_object_patched(module.__name__, name):
        return gevent.get_original(module.__name__, name)
    eventlet: Any = sys.modules.get("eventlet.patcher")
    if eventlet is not None and eventlet.is_monkey_patched("thread"):
        return getattr(eventlet.original(module.__name__), name)
    return getattr(module, name)
