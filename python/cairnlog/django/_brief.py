"""Limits the time for which a request waits for a stopped leader or a silent broker.

The store's calls wait for as long as the leader is stopped. So a call runs on another thread, and
becomes *late* if its caller stops waiting. It still runs to its end. Until then no further call
begins, so that neither waits nor threads add up. Such a call must not use the database.
"""

import _thread
import logging
import os
import time
from collections.abc import Callable

from .. import _uwsgi
from .._tasks import is_cluster
from .._threads import new_lock, unpatched

WAIT_SECONDS = 3.0
"""After this time, the engine also takes a silent leader for stalled."""
_GRACE_SECONDS = 0.03
"""The wait for a late call. It can run meanwhile, also if uWSGI stalls threads between requests."""
_MAX_IDLE_THREADS = 4
_SLOW_FAILURE_SECONDS = 1.0
_REST_SECONDS = 30.0
"""A call to a silent broker ends with an error. For this time after it, no other one begins."""

_log = logging.getLogger("cairnlog.django")


class NoAnswerError(Exception):
    """The store has not answered this call in time, or an earlier one is still late."""


class _Call[Value]:
    def __init__(self, function: Callable[[], Value]) -> None:
        self._function = function
        self._running = new_lock()
        self._value: Value
        self.error: BaseException | None = None
        self.has_ended = False
        self.began_at = self.ended_at = time.monotonic()
        self._running.acquire()

    def run(self) -> None:
        try:
            self._value = self._function()
        except BaseException as error:
            self.error = error
        self.ended_at = time.monotonic()

    def announce_end(self) -> None:
        self.has_ended = True
        self._running.release()

    def ends_within(self, seconds: float) -> bool:
        if not self.has_ended and self._running.acquire(timeout=seconds):
            self._running.release()
        return self.has_ended

    def result(self) -> Value:
        if self.error is not None:
            raise self.error
        return self._value


class _Threads:
    """Runs each call on an idle thread, or else on a new one. They are no greenlets."""

    def __init__(self) -> None:
        # For each idle thread, the lock at which it waits, and the place for its next call.
        self._idle: list[tuple[_thread.LockType, list[_Call[object]]]] = []

    def begin(self, call: _Call[object]) -> None:
        try:
            wake, calls = self._idle.pop()
        except IndexError:
            unpatched(_thread, "start_new_thread")(self._serve, ([call],))
        else:
            calls.append(call)
            wake.release()

    def _serve(self, calls: list[_Call[object]]) -> None:
        wake = new_lock()
        stays = True
        while stays and wake.acquire():
            call = calls.pop()
            call.run()
            if stays := len(self._idle) < _MAX_IDLE_THREADS:
                self._idle.append((wake, calls))
            call.announce_end()
            del call


class BriefCalls:
    """The calls that the requests of one process make to one store."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._lock = new_lock()
        self._late: list[_Call[object]] = []
        self._rest_ends_at = 0.0
        self._threads = _Threads()

    def call[Value](self, function: Callable[[], Value], further_seconds: float = 0.0) -> Value:
        """Returns the result of a function, or raises its error or NoAnswerError."""
        if _uwsgi.is_master():
            # It serves no request, and can fork at any time.
            return function()
        if not self._late_calls_end() or time.monotonic() < self._rest_ends_at:
            raise NoAnswerError
        call: _Call[object] = _Call(function)
        try:
            self._threads.begin(call)
        except RuntimeError:
            # No thread can start, as at the end of Python's exit.
            return function()
        if not call.ends_within(WAIT_SECONDS + further_seconds):
            self._mark_late(call)
            raise NoAnswerError
        self._mark_ended(call)
        return call.result()  # type: ignore[return-value]

    def _mark_late(self, call: _Call[object]) -> None:
        with self._lock:
            is_first = not self._late
            self._late.append(call)
        if is_first:
            _log.warning("The store %s does not answer, so tasks wait in the database", self._path)

    def _late_calls_end(self) -> bool:
        for call in self._late.copy():
            if not call.ends_within(_GRACE_SECONDS):
                return False
            with self._lock:
                if call not in self._late:
                    continue
                self._late.remove(call)
            self._mark_ended(call)
            if call.error is not None:
                _log.warning("A late call of the store %s has failed: %s", self._path, call.error)
        return True

    def _mark_ended(self, call: _Call[object]) -> None:
        is_slow = call.ended_at - call.began_at > _SLOW_FAILURE_SECONDS
        if call.error is not None and is_slow and is_cluster(self._path):
            self._rest_ends_at = call.ended_at + _REST_SECONDS


_by_store: dict[tuple[int, str], BriefCalls] = {}


def calls_of(path: str | os.PathLike[str]) -> BriefCalls:
    """A forked child gets its own, because it has none of its parent's threads."""
    name = str(path) if is_cluster(path) else os.path.abspath(path)
    key = os.getpid(), name
    return _by_store.get(key) or _by_store.setdefault(key, BriefCalls(name))
