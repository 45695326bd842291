"""The result backend."""

import logging
import math
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from contextvars import ContextVar
from typing import Any

from celery.backends.base import KeyValueStoreBackend
from celery.canvas import maybe_signature
from celery.exceptions import BackendStoreError, ChordError
from celery.exceptions import TimeoutError as ResultTimeoutError
from celery.result import ResultSet, allow_join_result, result_from_tuple
from kombu.utils.encoding import bytes_to_str

from celery import states

from .._tasks import Changes, Results, escape
from ..errors import InvalidMessageError
from . import _options
from ._chords import Chord
from ._environment import is_under_gevent, store_of
from ._worker import persistently

type Meta = dict[str, Any]

_log = logging.getLogger("cairnlog.celery")
_TOPIC = "celery_results"
_MAX_WAIT_SECONDS = 0.5
_MIN_CHORD_IDLE_SECONDS = 30 * 86_400
_chord_part: ContextVar[str] = ContextVar("chord_part")
"""The task that `incr` counts. Celery passes only the key of the counter."""


class Backend(KeyValueStoreBackend):
    """The result backend of the URL ``cairnlog:///path``.

    The URL is that of :class:`Transport`, but cannot name a cluster. Of the
    ``result_backend_transport_options``, it follows ``global_keyprefix`` and
    ``result_chord_ordered``. A warning names any other.

    Results are in the topic ``celery_results``, and do not count as jobs. The store deletes those
    that are older than ``result_expires``, also without beat. Each result keeps the value that
    applied when it was stored. It has at most 4 MiB, unless you raise ``max_message_size_bytes``.

    Chords keep the values of their parts until they end, also with ``ignore_result`` and beyond
    ``result_expires``. A redelivered part counts once. A chord without progress is deleted after 30
    days, or after ``result_expires`` if that is longer. The topic ``celery_chords`` has the state
    of running chords, as scheduled jobs that are never due. Do not cancel them.
    """

    implements_incr = supports_native_join = supports_autoexpire = True

    def __init__(self, app: Any, url: str | None = None, **options: Any) -> None:
        super().__init__(app=app, url=url, **options)
        self.url = url
        self._opened: Results | None = None
        # The base class replaces this method because of `incr`.
        self.__dict__.pop("apply_chord", None)
        given = app.conf.get("result_backend_transport_options") or {}
        _options.warn_of_others("result_backend_transport_options", given, _options.OF_THE_BACKEND)

    def __reduce__(self, args: Any = (), kwargs: Any = None) -> Any:
        return super().__reduce__(args, {**(kwargs or {}), "url": self.url})

    def as_uri(self, include_password: bool = False) -> str | None:
        """The URL has no password."""
        return self.url

    def get(self, key: bytes) -> bytes | None:
        """Returns a value, unless it has expired."""
        return persistently(lambda: self._results.get(bytes_to_str(key), self._ttl_seconds))

    def mget(self, keys: Iterable[bytes]) -> list[bytes | None]:
        """Returns several values."""
        return [self.get(key) for key in keys]

    def set(self, key: bytes, value: bytes | str) -> None:
        """Stores a value."""
        try:
            persistently(lambda: self._results.set(bytes_to_str(key), value))
        except InvalidMessageError as error:
            raise BackendStoreError(str(error)) from error

    def delete(self, key: bytes) -> None:
        """Forgets a value."""
        persistently(lambda: self._results.set(bytes_to_str(key), None))

    def incr(self, key: bytes) -> int:
        """Counts a part of a chord that version 0.1.0 has begun. A redelivered part gets the count
        of its first attempt."""
        return persistently(lambda: self._results.count(bytes_to_str(key), _chord_part.get()))

    def apply_chord(self, header_result_args: Any, body: Any, **options: Any) -> None:
        """Begins a chord."""
        group_id, parts = header_result_args
        persistently(lambda: self._chord(group_id).restart())
        # The parts of a generator do not exist yet.
        if type(parts) is list and any(isinstance(part, ResultSet) for part in parts):
            header = self.encode([part.as_tuple() for part in parts])
            persistently(lambda: self._chord(group_id).set_header(header))

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        """Stores the number of parts, with those of nested groups, before the last one is sent."""
        persistently(lambda: self._chord(group_id).set_size(chord_size))

    def add_to_chord(self, chord_id: str, result: Any) -> None:
        """Lets a running chord wait for one more task."""
        persistently(lambda: self._chord(chord_id).extend(result.id))

    def on_chord_part_return(self, request: Any, state: str, result: Any, **options: Any) -> None:
        """Stores the outcome of a part of a chord, and after the last one sends the body."""
        if not request.group or not request.id:
            return
        chord = self._chord(request.group)
        if persistently(chord.has_ended):
            return persistently(chord.end)  # a crash can have left its records
        size = persistently(chord.size)
        if size is None and self._is_counted_by_incr(request):
            return self._count_by_incr(request, state, result, **options)
        outcome = self.encode([request.id, state, self.encode_result(result, state)])
        index = getattr(request, "group_index", None)
        try:
            number = persistently(lambda: chord.add_part(request.id, index, outcome))
        except InvalidMessageError as error:
            raise BackendStoreError(str(error)) from error
        size = size or persistently(chord.size)
        if size and number >= size and number == size + persistently(chord.extensions):
            self._end_chord(chord, number, maybe_signature(request.chord, app=self.app))
        return None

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
        # One look is cheaper than following the changes.
        meta = self.get_task_meta(result.id)
        if meta["status"] not in states.READY_STATES or options.get("on_message"):
            ((_, meta),) = self.get_many([result.id], **options)
        result._maybe_set_cache(meta)
        return result.maybe_throw(propagate=propagate, callback=callback)

    def _chord(self, group_id: str) -> Chord:
        results = persistently(lambda: self._results)
        return Chord(results, bytes_to_str(self.get_key_for_chord(group_id, ".parts")))

    def _end_chord(self, chord: Chord, size: int, body: Any) -> None:
        """A crash before the end redelivers the last part, which then sends the body."""
        header, outcomes = persistently(chord.header), persistently(chord.outcomes)
        if len(outcomes) != size:
            return  # another delivery of this part has ended the chord
        try:
            values = dict(map(self._value_of_part, outcomes))
            parts = [result_from_tuple(it, self.app) for it in self.decode(header) or ()]
            body.delay(self._nested(parts, values) if parts else list(values.values()))
        except Exception as error:
            _log.exception("The chord of %s has failed", body.id)
            failure = error if isinstance(error, ChordError) else ChordError(repr(error))
            self.chord_error_from_stack(body, failure)
        persistently(chord.end)
        if self._ttl_seconds:
            chord_seconds = getattr(self, "chord_expires", 0) or 0  # from Celery 5.7 on
            idle = max(self._ttl_seconds, chord_seconds, _MIN_CHORD_IDLE_SECONDS)
            persistently(lambda: chord.delete_abandoned(idle))

    def _value_of_part(self, outcome: bytes) -> tuple[str, Any]:
        task_id, state, value = self.decode(outcome)
        if state in states.EXCEPTION_STATES:
            value = self.exception_to_python(value)
        if state in states.PROPAGATE_STATES:
            raise ChordError(f"Dependency {task_id} raised {value!r}") from value
        return task_id, value

    def _nested(self, parts: Iterable[Any], values: dict[str, Any]) -> list[Any]:
        """Gives the values of the parts the structure of the header."""

        def value_of(part: Any) -> Any:
            if isinstance(part, ResultSet):
                return self._nested(part.results, values)
            if part.id in values:
                return values[part.id]
            with allow_join_result():
                return part.get(timeout=self.app.conf.result_chord_join_timeout)

        return list(map(value_of, parts))

    def _is_counted_by_incr(self, request: Any) -> bool:
        """Whether version 0.1.0 has begun the chord. It has stored its group first."""
        keys = self.get_key_for_group(request.group), self.get_key_for_chord(request.group, ".size")
        return any(self.mget(keys))

    def _count_by_incr(self, request: Any, state: str, result: Any, **options: Any) -> None:
        part = bytes_to_str(self.get_key_for_chord(request.group, f".{request.id}"))
        if self.get(part.encode()) and not self.get(self.get_key_for_group(request.group)):
            return  # a redelivery after the end of the chord
        size = self.get(self.get_key_for_chord(request.group, ".size"))
        request.chord["chord_size"] = int(size) if size else sys.maxsize
        _chord_part.set(part)
        super().on_chord_part_return(request, state, result, **options)

    @property
    def _ttl_seconds(self) -> float:
        """0 means no limit."""
        return float(self.expires or 0)

    @property
    def _results(self) -> Results:
        if self._opened is None or self._opened.store.closed:
            self._opened = Results(store_of(self.url or ""), _TOPIC, self._ttl_seconds)
        return self._opened


def _blocking(call: Callable[..., Any], *arguments: Any) -> Any:
    """Makes a call that waits. Under gevent, it would otherwise stop all greenlets."""
    if is_under_gevent():
        return sys.modules["gevent"].get_hub().threadpool.apply(call, arguments)
    return call(*arguments)
