"""The hooks around each enqueue and each attempt."""

import asyncio
from contextlib import suppress
from contextvars import ContextVar

import pytest

import cairnlog
import test_tasks
from cairnlog.tasks import GiveUp, Snooze
from conftest import LONG

store, tasks = test_tasks.store, test_tasks.tasks
tenant = ContextVar("tenant")


def test_properties_travel_with_each_attempt_into_async_tasks(tasks):
    ids, tenants = [], []

    @tasks.around_enqueue
    def send_tenant(job):
        job.properties["tenant"] = job.task
        yield
        ids.append(job.id)

    @tasks.around_attempt
    def set_tenant(attempt):
        tenant.set(f"{attempt.properties['tenant']} {attempt.number}")
        yield

    @tasks.task(retry_delays=[0])
    async def flaky():
        tenants.append(tenant.get())
        assert len(tenants) > 1

    job = asyncio.run(flaky.aenqueue())
    with tasks.worker():
        job.result(LONG)
    assert (ids, tenants) == ([job.id], ["flaky 1", "flaky 2"])


@pytest.mark.parametrize(
    ("errors", "seen"),
    [
        ([KeyError, Snooze, OSError], [(1, KeyError, False), (2, OSError, True)]),
        ([GiveUp], [(1, GiveUp, True)]),
        ([], [(1, TypeError, True)]),
    ],
)
def test_a_hook_learns_whether_a_failure_is_the_last(tasks, errors, seen):
    failures, left = [], iter(errors)

    @tasks.around_attempt
    def note(attempt):
        try:
            yield
        except Exception as error:
            failures.append((attempt.number, type(error), attempt.is_last))

    @tasks.task(max_retries=1)
    def fail() -> int:
        for error in left:
            raise error(0)
        return "no number"

    job = fail.enqueue()
    tasks.drain()
    assert (failures, job.state()) == (seen, cairnlog.JobState.DEAD)


def test_a_hook_changes_nothing_after_its_yield(tasks, caplog):
    def broken(_):
        yield
        raise KeyError

    tasks.around_enqueue(broken)
    tasks.around_attempt(broken)
    tasks.around_attempt(lambda _: suppress(Exception))
    invert = tasks.task(lambda number: 1 / number, name="invert", max_retries=0)
    good, bad = invert.enqueue(2), invert.enqueue(0)
    tasks.drain()
    assert (good.result(0), bad.state()) == (0.5, cairnlog.JobState.DEAD)
    assert caplog.text.count("a hook has failed after its yield") == 3


def test_an_error_before_the_yield_appends_nothing(tasks):
    tasks.around_enqueue(lambda job: job.properties["tenant"])
    with pytest.raises(KeyError):
        tasks.task(lambda: None, name="a").enqueue()
    assert tasks.store.max_offset == 0
    with pytest.raises(TypeError, match="a plain function with one yield"):
        tasks.around_attempt(asyncio.sleep)
