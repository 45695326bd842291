"""The `OPTIONS` of a backend, and their system checks."""

import os
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any

from django.apps import apps
from django.conf import settings
from django.db import connections
from django.tasks import base
from django.utils.module_loading import import_string

from .._native import Store, seconds
from .._tasks import is_cluster
from ..errors import Error, InvalidArgumentError, StoreNotFoundError

DEFAULTS: dict[str, Any] = {
    "path": None,
    "database": None,
    "retry_delays": (),
    "time_limit": None,
    "result_ttl": timedelta(days=7),
    "recurring": {},
    "store": {},
}
_OUTBOX_APP = "cairnlog.django.outbox"
_KEYS_OF_A_SERIES = {"task", "schedule", "args", "kwargs"}
_KEYS_OF_A_BACKEND = {"BACKEND", "QUEUES", "OPTIONS"}
_MAX_DELAY_SECONDS = 100 * 365 * 86400
"""The store refuses a longer delay of a retry."""


def result_ttl(options: Mapping[str, Any]) -> timedelta:
    """A longer one, such as `math.inf`, means the same."""
    return timedelta(seconds=min(seconds(options["result_ttl"]), _MAX_DELAY_SECONDS))


def _is_duration(value: Any) -> bool:
    try:
        return seconds(value) >= 0
    except TypeError:
        return False


def problems_of_a_task(retry_delays: Any, time_limit: Any) -> Iterator[str]:
    """Checks the options that both a task and its backend can have."""
    if not isinstance(retry_delays, list | tuple) or not all(
        _is_duration(delay) and seconds(delay) <= _MAX_DELAY_SECONDS for delay in retry_delays
    ):
        yield "'retry_delays' must be a list of seconds or timedeltas, each at most 100 years."
    if time_limit is not None and not (_is_duration(time_limit) and seconds(time_limit)):
        yield "'time_limit' must be a positive number of seconds, or a timedelta."


def ignored(alias: str, params: Mapping[str, Any]) -> Iterator[str]:
    """Names the keys of an entry in `TASKS` that have no effect."""
    for key in sorted(params.keys() - _KEYS_OF_A_BACKEND):
        hint = " Set the option 'database' instead." if key == "ENQUEUE_ON_COMMIT" else ""
        yield f"TASKS[{alias!r}]: cairnlog does not follow {key!r}.{hint}"


def has_deferred_transactions(database: str) -> bool:
    """Whether this is SQLite, and a transaction takes the write lock only at its first write."""
    connection = connections[database]
    mode = str(connection.settings_dict["OPTIONS"].get("transaction_mode")).upper()
    return connection.vendor == "sqlite" and mode not in ("IMMEDIATE", "EXCLUSIVE")


def problems(options: Mapping[str, Any], *, opens_store: bool) -> Iterator[str]:
    """Says what is wrong with the options. Imports the recurring tasks, and changes no file."""
    for name in sorted(options.keys() - DEFAULTS.keys()):
        yield f"{name!r} is no option. There are: {', '.join(DEFAULTS)}."
    if not isinstance(options["path"], str | os.PathLike) or not os.fspath(options["path"]):
        yield "'path' must name the directory of the store."
    elif opens_store:
        yield from _problems_of_the_store(options["path"], options["store"])
    if options["database"] is not None:
        if not isinstance(options["database"], str) or options["database"] not in connections:
            yield "'database' must be an alias in DATABASES."
        if not apps.is_installed(_OUTBOX_APP):
            yield f"'database' needs {_OUTBOX_APP!r} in INSTALLED_APPS, and its migration."
        if _has_other_store(options):
            yield "'database' serves one store, but another backend with it has another 'path'."
    yield from problems_of_a_task(options["retry_delays"], options["time_limit"])
    if not _is_duration(options["result_ttl"]) or not options["result_ttl"]:
        yield "'result_ttl' must be a positive number of seconds, or a timedelta."
    if not isinstance(options["recurring"], Mapping):
        yield "'recurring' must be a dict of names and recurring tasks."
        return
    if options["recurring"] and is_cluster(options["path"]):
        yield "'recurring' needs a directory, because a cluster cannot list its series."
    for name, series in options["recurring"].items():
        if problem := _problem_of_a_series(series):
            yield f"The recurring task {name!r} {problem}."


def _has_other_store(options: Mapping[str, Any]) -> bool:
    others = (backend.get("OPTIONS", {}) for backend in getattr(settings, "TASKS", {}).values())
    return any(
        other.get("database") == options["database"] and str(other["path"]) != str(options["path"])
        for other in others
        if "path" in other
    )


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
