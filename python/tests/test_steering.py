"""Lists, pauses, retries and cancels jobs, and works them off in a test."""

import asyncio
import os
import pickle
import subprocess
import sys
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

import cairnlog
from cairnlog import InvalidArgumentError, JobState, Store
from cairnlog.aio import AsyncStore
from cairnlog.testing import drain
from conftest import LONG, OpenStore, wait_until


@pytest.fixture
def store(open_store: OpenStore) -> Store:
    return open_store(preset="jobs")


def send(job: cairnlog.Delivery) -> None:
    raise ConnectionError("refused \udcff")


def test_the_jobs_of_all_pages(store: Store) -> None:
    store.append_many([cairnlog.Message("mails", str(number)) for number in range(2100)])
    assert [job.message.json() for job in store.jobs("g", "mails")] == list(range(2100))
    page = store.job_page("g", "mails", JobState.READY)
    assert len(page.jobs) == 100 and pickle.loads(pickle.dumps(page)) == page
    assert store.job_page("g", "mails", "ready", page.cursor, 1).jobs[0].message.text() == "100"
    with pytest.raises(InvalidArgumentError, match="retrying"):
        store.jobs("g", "mails", state="failed")
    assert store.job("g", "0" * 24 + "F" * 8) is None


def test_jobs_are_selected_by_key(store: Store) -> None:
    for key in ("ada", "bob", "eve"):
        store.append("mails", key, keys=["all", key], delay="1h")

    def bodies(state: str, key: str) -> list[str]:
        return [job.message.text() for job in store.jobs("g", "mails", state, key=key)]

    assert bodies("scheduled", "bob") == ["bob"]
    assert store.retry_jobs_with_key("g", "mails", "scheduled", "ada") == 1
    assert store.delete_jobs_with_key("g", "mails", "scheduled", "bob") == 1
    assert (bodies("ready", "all"), bodies("scheduled", "all")) == (["ada"], ["eve"])
    with pytest.raises(InvalidArgumentError, match="no job can have this key"):
        bodies("ready", "")


@pytest.mark.parametrize("way", ["with", "listener", "note"])
def test_a_job_has_the_traceback_of_its_exception(
    store: Store, way: str, caplog: pytest.LogCaptureFixture
) -> None:
    id = store.append("mails", "Ada").offset_message_id
    if way == "listener":
        with store.subscribe("g", "mails", send, retry_delays=["1h"]):
            wait_until(lambda: store.backlog("g", "mails").scheduled == 1)
        # The logged exception refers to the delivery.
        caplog.clear()
    with store.consumer("g", "mails", retry_delays=["1h"]) as consumer:
        if way == "with":
            with suppress(ConnectionError), consumer.poll(1, LONG)[0] as delivery:
                send(delivery)
        if way == "note":
            (delivery,) = consumer.poll(1, LONG)
            with pytest.raises(ConnectionError) as raised:
                send(delivery)
            delivery.note_error(raised.value)
            delivery.retry_later()
    with Store.open_reader(store.path) as reader:
        (job,) = reader.jobs("g", "mails", state="retrying")
    assert job == store.job("g", id) and job.state is JobState.SCHEDULED
    assert timedelta(minutes=50) < job.due - datetime.now(UTC) < timedelta(hours=2)
    (error,) = job.errors
    assert error.text == job.error and error.text.startswith("ConnectionError: refused")
    assert error.traceback is not None and "in send" in error.traceback
    assert repr(job).startswith(f'JobInfo(id="{id}", topic="mails", state="scheduled", attempts=1')


def test_a_distant_time_is_listed(store: Store) -> None:
    store.append("mails", "Ada", deliver_at=datetime(9999, 12, 30, tzinfo=UTC))
    assert next(store.jobs("g", "mails", "scheduled")).due == datetime(9999, 12, 30, tzinfo=UTC)


def test_a_worker_learns_of_a_purge_and_of_a_cancellation_by_key(store: Store) -> None:
    store.append("mails", "mail all customers", keys=["mailing"])
    store.append("texts", "text all customers")
    with store.consumer("g", "mails") as mails, store.consumer("h", "texts") as texts:
        (mail,) = mails.poll(1, LONG)
        (text,) = texts.poll(1, LONG)
        store.cancel("mails", "mailing", ready=True)
        assert (mail.cancelled, text.cancelled) == (True, False)
        store.purge_topic("texts")
        assert text.cancelled


def test_an_operator_steers_from_an_event_loop(store: Store) -> None:
    async def main() -> None:
        steering = AsyncStore(store)
        await steering.every("1d", "mails", "report", key="daily")
        assert [series.key for series in await steering.series()] == ["daily"]
        assert await steering.skip_run(store.series()[0].id)
        with store.consumer("g", "mails") as consumer:
            await steering.pause("g", "mails")
            assert await steering.run_series_now("mails", "daily") and consumer.poll(1, 0) == []
            assert repr(await steering.backlog("g", "mails")).endswith("dead=0, paused=True)")
            await steering.resume("g")
            (job,) = consumer.poll(1, LONG)
            (running,) = [found async for found in steering.jobs("g", "mails", "running")]
            assert (running.id, running.process) == (job.id, os.getpid())
            assert (await steering.workers("g"))[0].running == [job.id]
            was_cancelled = job.cancelled
            assert await steering.cancel_job(job.id) and job.cancelled and not was_cancelled
        assert await steering.delete_jobs("g", "mails", "dead") == 0
        assert await steering.unsubscribe("g", "mails")

    asyncio.run(main())


@pytest.mark.parametrize("options", [{"preset": "jobs"}, {}])
@pytest.mark.parametrize("order", ["concurrent", "orderly"])
def test_drain_works_off_jobs_their_retries_and_their_successors(
    open_store: OpenStore, options: dict[str, str], order: str
) -> None:
    store, done = open_store(**options), []

    async def work(job: cairnlog.Delivery) -> bool:
        done.append(job.message.text())
        if job.message.text() == "first":
            store.append("texts", "second", delay=3600)
        return job.message.text() == "first"

    store.append("mails", "first")
    choices = {"order": order, "max_reconsume_times": 2, "retry_delays": ["1h"]}
    assert drain(store, "g", ["mails", "texts"], work, scheduled=False, **choices).attempts == 1
    assert drain(store, "g", ["mails", "texts"], work, **choices).errors == []
    assert done == ["first", *["second"] * 3] and store.backlog("g", "texts").dead == 1


def test_drain_keeps_the_order_of_times_and_ignores_rates(store: Store) -> None:
    done = []
    store.every("1h", "mails", "series", key="hourly")
    for topic, hours in [("mails", 4), ("texts", 3), ("mails", 2), ("mails", 0), ("texts", 0)]:
        store.append(topic, str(hours), delay=hours * 3600)
    rates = {"max_per_second": 1, "group_rate": "1/h"}
    drain(store, "g", ["mails", "texts"], lambda job: done.append(job.message.json()), **rates)
    assert done == [0, 0, 2, 3, 4]


def test_drain_does_not_block_an_event_loop(store: Store) -> None:
    async def work(job: cairnlog.Delivery) -> None:
        await asyncio.sleep(0)

    async def main() -> None:
        with pytest.raises(RuntimeError, match="to_thread"):
            drain(store, "g", "mails", work)
        assert (await asyncio.to_thread(drain, store, "g", "mails", work)).attempts == 1

    store.append("mails", "Ada")
    asyncio.run(main())


def test_drain_stops_jobs_that_do_not_end(store: Store) -> None:
    store.append("mails", "again")
    with pytest.raises(RuntimeError, match="after 5 attempts"):
        drain(store, "g", "mails", lambda _: store.append("mails", "again"), max_attempts=5)


def test_the_fixture_gives_each_test_an_empty_store(tmp_path: Path) -> None:
    test = "def test_{}(cairnlog_store):\n"
    test += "    assert cairnlog_store.append('mails', 'Ada').physical_offset == 0\n"
    (tmp_path / "test_it.py").write_text(test.format("one") + test.format("two"))
    command = [sys.executable, "-m", "pytest", "-p", "cairnlog.pytest_plugin", "test_it.py"]
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    subprocess.run(command, cwd=tmp_path, env=environment, check=True, timeout=LONG)
