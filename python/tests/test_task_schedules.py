"""The schedules of the workers that stay count."""

import pytest

import cairnlog
from conftest import wait_until


@pytest.mark.parametrize(("stays", "goes"), [("1h", None), (None, "1h"), ("1h", "2h")])
def test_the_series_is_restored_when_another_version_has_gone(open_store, stays, goes):
    store = open_store(preset="jobs")

    def start(schedule):
        tasks = cairnlog.Tasks(store)
        (tasks.periodic(schedule, name="a") if schedule else tasks.task(name="a"))(lambda: None)
        return tasks.worker(1)

    def schedules():
        return [one.schedule for one in store.series()]

    with start(goes) as old, start(stays):
        wanted = schedules()
        start(goes).close()
        old.close()
        wait_until(lambda: schedules() == wanted)
