"""The result backend."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from contextvars import ContextVar
from typing import Any, TypeAlias

from celery import states
from celery.backends.base import KeyValueStoreBackend
from celery.exceptions import BackendStoreError
from celery.exceptions import TimeoutError as ResultTimeoutError
from kombu.utils.encoding import bytes_to_str

from .._tasks import Changes, Results, escape
from ..errors import InvalidMessageError
from ._environment import is_under_gevent, store_of

Meta: TypeAlias = dict[str, Any]

_TOPIC = "celery_results"
_MAX_HOURS = 8_760_000
_MAX_WAIT_SECONDS = 0.5
_chord_part: ContextVar[str] = ContextVar("chord_part")
"""The task that `incr` counts. Celery passes only the key of the counter."""


class Backend(KeyValueStoreBackend):
    """The result backend of the URL ``cairnlog:///path``."""

    implements_incr = supports_native_join = supports_autoexpire = True

    def __init__(self, app: Any, url: str | None = None, **options: Any) -> None:
        super().__init__(app=app, url=url, **options)
        self.url = url
        self._opened: Results | None = None

    def __reduce__(self, args: Any = (), kwargs: Any = None) -> Any:
        return super().__reduce__(args, {**(kwargs or {}), "url": self.url})

    def as_uri(self, include_password: bool = False) -> str | None:
        """The URL has no password."""
        return self.url

    def get(self, key: bytes) -> bytes | None:
        """Returns a value, unless it has expired."""
        return self._results.get(bytes_to_str(key), self._ttl_seconds)

    def mget(self, keys: Iterable[bytes]) -> list[bytes | None]:
        """Returns several values."""
        return [self.get(key) for key in keys]

    def set(self, key: bytes, value: bytes | str) -> None:
        """Stores a value."""
        try:
            self._results.set(bytes_to_str(key), value)
        except InvalidMessageError as error:
            raise BackendStoreError(str(error)) from error

    def delete(self, key: bytes) -> None:
        """Forgets a value."""
        self._results.set(bytes_to_str(key), None)

    def incr(self, key: bytes) -> int:
        """Counts a part of a chord. A redelivered part gets the count of its first attempt."""
        return self._results.count(bytes_to_str(key), _chord_part.get())

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        """Stores the number of parts, with those of nested groups."""
        self.set(self.get_key_for_chord(group_id, ".size"), str(chord_size))

    def on_chord_part_return(self, request: Any, state: str, result: Any, **options: Any) -> None:
        """Counts a finished part of a chord, and after the last one sends the body."""
        if not request.group:
            return
        part = bytes_to_str(self.get_key_for_chord(request.group, f".{request.id}"))
        if self._results.get(part) and not self.get(self.get_key_for_group(request.group)):
            return  # a redelivery after the end of the chord
        if request.chord:
            # Celery's own count leaves out the members of nested groups, and then waits for ever.
            # The size is stored before the last part is sent.
            size = self.get(self.get_key_for_chord(request.group, ".size"))
            request.chord["chord_size"] = int(size) if size else sys.maxsize
        _chord_part.set(part)
        super().on_chord_part_return(request, state, result, **options)

    def get_many(
        self,
        task_ids: Iterable[str],
        timeout: float | None = None,
        on_message: Callable[[Meta], object] | None = None,
        on_interval: Callable[[], object] | None = None,
        **_: Any,
    ) -> Iterator[tuple[str, Meta]]:
        """Yields each result as soon as it is stored."""
        end = math.inf if timeout is None else time.monotonic() + timeout
        missing = {escape(bytes_to_str(self.get_key_for_task(one))): one for one in task_ids}
        with closing(Changes(self._results)) as changes:
            found = [(key, self.get_task_meta(task_id)) for key, task_id in missing.items()]
            while True:
                for key, meta in found:
                    if key in missing and on_message and meta["status"] != states.PENDING:
                        on_message(meta)
                    if key in missing and meta["status"] in states.READY_STATES:
                        yield missing.pop(key), meta
                if not missing:
                    return
                if on_interval:
                    on_interval()
                if (left := end - time.monotonic()) <= 0:
                    raise ResultTimeoutError("The operation timed out.")
                found = [
                    (key, self.decode_result(value))
                    for key, value in _blocking(changes.take, min(left, _MAX_WAIT_SECONDS))
                    if key in missing
                ]

    def wait_for_pending(
        self, result: Any, callback: Any = None, propagate: bool = True, **options: Any
    ) -> Any:
        """Returns the value of a result as soon as it is stored."""
        self._ensure_not_eager()
        for _, meta in self.get_many([result.id], **options):
            result._maybe_set_cache(meta)
        return result.maybe_throw(propagate=propagate, callback=callback)

    @property
    def _ttl_seconds(self) -> float:
        """0 means no limit."""
        return float(max(self.expires, self.chord_expires) if self.expires else 0)

    @property
    def _results(self) -> Results:
        if self._opened is None or self._opened.store.closed:
            hours = min(math.ceil(self._ttl_seconds / 3600) or _MAX_HOURS, _MAX_HOURS)
            self._opened = Results(store_of(self.url or "", keep_unconsumed_hours=hours), _TOPIC)
        return self._opened


def _blocking(call: Callable[..., Any], *arguments: Any) -> Any:
    """Makes a call that waits. Under gevent, it would otherwise stop all greenlets."""
    if is_under_gevent():
        return sys.modules["gevent"].get_hub().threadpool.apply(call, arguments)
    return call(*arguments)
