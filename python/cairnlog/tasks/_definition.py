"""The function and the options of a task."""

import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypedDict

from .._arguments import Seconds
from .._native import Message, seconds
from .._tasks import escape
from ..errors import InvalidArgumentError
from ..status import Status
from ._identity import Identity
from ._signature import Call, Signature, signature_of

PRIORITIES = 10
_RETRY_DELAYS = ("10s", "30s", "1m", "5m", "30m", "1h")
_MAX_RETRIES = 16
UNLIMITED_RETRIES = 2**31 - 1
_MAX_DELAY_SECONDS = 100 * 365 * 86400
_NOT_IN_A_KEY = re.compile(r"[\x00-\x20]")


class TaskOptions(TypedDict, total=False):
    """The options of :meth:`Tasks.task`."""

    name: str
    retry_delays: Sequence[Seconds]
    max_retries: int
    key: Callable[..., object]
    key_max_in_flight: int
    time_limit: Seconds | None


def invalid(text: str) -> InvalidArgumentError:
    return InvalidArgumentError(text, status=Status.INVALID_ARGUMENT)


def check_names(given: Mapping[str, object], known: type) -> None:
    for name in given.keys() - known.__annotations__.keys():
        raise TypeError(f"there is no option {name!r}, only {', '.join(known.__annotations__)}")


class Definition:
    """The part of a task that knows no store."""

    name: str
    """The name of the task."""
    topic: str
    """The topic of its jobs: the name, with special characters written as in a URL."""

    def __init__(self, function: Callable[..., Any], options: TaskOptions) -> None:
        check_names(options, TaskOptions)
        if not (inspect.isfunction(function) or inspect.ismethod(function)):
            raise TypeError(f"a task must be a function: found {function!r}")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__name__} would never run, because it has a yield")
        self.name = options.get("name", function.__name__)
        self.topic = escape(self.name)
        self._function: Callable[..., Any] = function
        self._identity = Identity(function)
        self._is_displaced = False
        self._time_limit = _time_limit(options.get("time_limit"))
        self._signature = Signature(self.name, function)
        self._key = options.get("key")
        self._key_max_in_flight = options.get("key_max_in_flight", 0)
        self._max_retries = options.get("max_retries", _MAX_RETRIES)
        self._retry_delays = _delays(options.get("retry_delays", _RETRY_DELAYS))
        self._check_options()

    def _check_options(self) -> None:
        counts = {"max_retries": self._max_retries, "key_max_in_flight": self._key_max_in_flight}
        for name, count in counts.items():
            if not isinstance(count, int) or count not in range(2**31):
                raise invalid(f"{name} must be a whole number, 0 or more: found {count!r}")
        if not (self._key is None or callable(self._key)):
            raise TypeError(f"key must be a function of the arguments: found {self._key!r}")
        if self._key_max_in_flight and self._key is None:
            raise invalid("key_max_in_flight needs key, a function of the arguments")
        if self.topic.startswith("%") or not self.topic:
            raise invalid(f"a task needs a name that begins in ASCII: found {self.name!r}")
        Message(self.topic, b"{}")

    def _keys_of(self, call: Call) -> list[str]:
        if self._key is None:
            return []
        arguments, named = call.with_defaults()
        if self._signature.is_decorated and not _accepts(self._key, arguments, named):
            # The defaults can belong to parameters that the decorator supplies.
            arguments, named = call.given
        key = self._key(*arguments, **named)
        if key is None:
            return []
        return [_NOT_IN_A_KEY.sub(lambda found: escape(found[0]), str(key)) or "%"]

    def _retry_delay(self, failures: int) -> float | None:
        """The seconds until the retry after so many earlier failures. None if there is none."""
        if failures >= self._max_retries:
            return None
        return self._retry_delays[min(failures, len(self._retry_delays) - 1)]


def _accepts(function: Callable[..., object], arguments: Any, named: Any) -> bool:
    try:
        signature_of(function).bind(*arguments, **named)
    except TypeError, ValueError:
        return False
    return True


def _delays(given: Sequence[Seconds]) -> list[float]:
    expected = 'retry_delays must be a list of times of at most 100 years, such as ["30s", "5m"]'
    try:
        delays = [seconds(delay) for delay in given]
    except TypeError:
        raise TypeError(f"{expected}: found {given!r}") from None
    if not delays:
        raise invalid(f"{expected}. For no retry, use max_retries=0")
    if not all(0 <= delay <= _MAX_DELAY_SECONDS for delay in delays):
        raise invalid(f"{expected}: found {given!r}")
    return delays


def _time_limit(given: Seconds | None) -> float | None:
    expected = f'time_limit must be a time above 0, such as "5m": found {given!r}'
    try:
        limit = None if given is None else seconds(given)
    except TypeError:
        raise TypeError(expected) from None
    if limit is not None and not limit > 0:
        raise invalid(expected)
    return limit
