"""The `OPTIONS` of a backend, and their system checks."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any

from django.utils.module_loading import import_string

from .._native import Store
from ..errors import Error, InvalidArgumentError, StoreNotFoundError
from ._interface import base

DEFAULTS: dict[str, Any] = {
    "path": None,
    "retry_delays": (),
    "result_ttl": timedelta(days=7),
    "recurring": {},
    "store": {},
}
_KEYS_OF_A_SERIES = {"task", "schedule", "args", "kwargs"}


def seconds(duration: float | timedelta) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def _is_duration(value: object) -> bool:
    return isinstance(value, int | float | timedelta) and seconds(value) >= 0


def is_backoff(value: object) -> bool:
    return isinstance(value, list | tuple) and all(map(_is_duration, value))


def problems(options: Mapping[str, Any]) -> Iterator[str]:
    """Says what is wrong with the options. Imports the recurring tasks, and changes no file."""
    for name in sorted(options.keys() - DEFAULTS.keys()):
        yield f"{name!r} is no option. There are: {', '.join(DEFAULTS)}."
    if not isinstance(options["path"], str | os.PathLike) or not os.fspath(options["path"]):
        yield "'path' must name the directory of the store."
    else:
        yield from _problems_of_the_store(options["path"], options["store"])
    if not is_backoff(options["retry_delays"]):
        yield "'retry_delays' must be a list of seconds or timedeltas."
    if not _is_duration(options["result_ttl"]) or not options["result_ttl"]:
        yield "'result_ttl' must be a positive number of seconds, or a timedelta."
    if not isinstance(options["recurring"], Mapping):
        yield "'recurring' must be a dict of names and recurring tasks."
        return
    for name, series in options["recurring"].items():
        if problem := _problem_of_a_series(series):
            yield f"The recurring task {name!r} {problem}."


def _problems_of_the_store(path: str | os.PathLike[str], options: Any) -> Iterator[str]:
    try:
        Store.open_reader(path, **options).close()
    except StoreNotFoundError:
        pass
    except (TypeError, InvalidArgumentError) as error:
        yield f"'store' is wrong: {error}"
    except Error:
        # The settings are right. This process may have no access, as in the build of an image.
        pass


def _problem_of_a_series(series: Any) -> str | None:
    keys = set(series) if isinstance(series, Mapping) else set()
    if not {"task", "schedule"} <= keys <= _KEYS_OF_A_SERIES:
        return "needs 'task' and 'schedule', and can have 'args' and 'kwargs'"
    try:
        task = import_string(str(series["task"]))
    except ImportError as error:
        return f"cannot be imported: {error}"
    return None if isinstance(task, base.Task) else f"names {series['task']}, which has no @task"
