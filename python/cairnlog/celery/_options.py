"""Warns of the options of Celery and kombu that cairnlog does not follow."""

import warnings
from collections.abc import Iterable

OF_THE_BROKER = frozenset(
    {
        *("highest_priority", "queue_order_strategy", "max_crashes", "body_encoding"),
        # Each append is confirmed.
        "confirm_publish",
        # kombu follows these when it connects.
        *("max_retries", "interval_start", "interval_step", "interval_max"),
        *("connect_retries_timeout", "errback", "callback"),
    }
)
OF_THE_BACKEND = frozenset({"global_keyprefix", "result_chord_ordered"})
OF_A_QUEUE = frozenset({"x-max-priority"})


def warn_of_others(where: str, names: Iterable[str], followed: frozenset[str]) -> None:
    if others := sorted(set(names) - followed):
        warn(f"{', '.join(others)} in {where}")


def warn(what: str) -> None:
    warnings.warn(f"cairnlog does not follow {what}. See docs/celery.md.", stacklevel=1)
