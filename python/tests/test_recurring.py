"""Recurring jobs."""

from datetime import timedelta
from typing import Any

import pytest

from cairnlog import Store


def test_a_series_is_made_once(store: Store) -> None:
    schedule = "0 9 * * mon-fri Europe/Berlin"
    first = store.every(schedule, "jobs", {"name": "report"}, key="report", tag="a")
    again = store.every(schedule, "jobs", {"name": "report"}, key="report", tag="a")
    assert (first.repeated, again.repeated) == (False, True)
    assert store.delays().first[0].every == schedule
    assert not store.every(timedelta(minutes=10), "jobs", "look", key="report").repeated
    assert store.every(600, "jobs", "look", key="report").repeated
    assert store.every("10m", "jobs", "look", key="report").repeated
    waiting = store.delays("jobs")
    assert (waiting.count, waiting.first[0].every) == (1, "10m")
    assert waiting.first[0].message.keys == ["report"]
    assert store.cancel("jobs", "report") == 1
    assert store.delays("jobs").count == 0


@pytest.mark.parametrize("schedule", ["soon", "0 25 * * *", "0 9 * * * Europe/Bonn", 0.5, -1])
def test_a_wrong_schedule_is_refused(store: Store, schedule: Any) -> None:
    with pytest.raises(ValueError, match="schedule|time zone|interval"):
        store.every(schedule, "jobs", "x", key="x")
    assert store.delays().count == 0
