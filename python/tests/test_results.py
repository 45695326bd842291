"""Snoozes, results and limits for keys. The engine's tests have the rules."""

import asyncio
import threading
from datetime import timedelta

import pytest

import cairnlog
from cairnlog.aio import AsyncStore
from conftest import LONG


@pytest.fixture(params=["leader", "client"])
def store(request, open_store):
    leader = open_store(preset="jobs")
    return leader if request.param == "leader" else open_store(preset="jobs")


def take(consumer):
    (job,) = consumer.poll(1, LONG)
    return job


@pytest.mark.parametrize(
    ("result", "expected"),
    [(b"", b""), ("\xe4", b"\xc3\xa4"), ({"a": 1}, b'{"a":1}'), (None, None)],
)
def test_a_result_is_given_like_a_body(store, result, expected):
    id = store.append("mails", "ada").id
    with store.consumer("senders", "mails") as consumer, take(consumer) as job:
        assert job.id == id and job.acknowledge(result=result)
    assert store.result("senders", id) == expected


def test_a_listener_snoozes_and_then_stores_a_result(store):
    attempts = []

    def send(job):
        attempts.append(job.reconsume_times)
        assert job.snooze("1ms") if len(attempts) < 3 else job.acknowledge(result="sent")
        return False

    with store.subscribe("senders", "mails", send, max_reconsume_times=0):
        assert store.result("senders", store.append("mails", "ada").id, LONG) == b"sent"
    assert attempts == [0, 0, 0]


def test_each_reason_for_no_result_has_its_exception(store):
    dead = store.append("mails", "ada").id
    with store.consumer("senders", "mails") as consumer:
        assert take(consumer).give_up("no address")
    cancelled, waiting = (store.append("mails", "bob", delay="1h").id for _ in range(2))
    assert store.cancel_job(cancelled)
    for id, timeout, error, text in [
        (dead, LONG, cairnlog.JobDeadError, "no address"),
        (cancelled, LONG, cairnlog.JobCancelledError, "cancelled"),
        (store.append("mails", "eve", expires="1ms").id, LONG, cairnlog.JobExpiredError, "expired"),
        ("0" * 32, LONG, cairnlog.JobUnknownError, "unknown"),
        (waiting, 0, cairnlog.WaitTimeoutError, "time ran out"),
        (waiting, "10ms", cairnlog.WaitTimeoutError, "time ran out"),
    ]:
        with pytest.raises(error, match=text):
            store.result("senders", id, timeout)
        with pytest.raises(error, match=text):
            asyncio.run(AsyncStore(store).result("senders", id, timeout))


def test_many_tasks_wait_for_results_without_a_thread_for_each(store):
    ids = [store.append("mails", str(number)).id for number in range(100)]

    def send(job):
        job.acknowledge(result=job.message.text())

    async def main():
        waits = asyncio.gather(*(AsyncStore(store).result("senders", id) for id in ids))
        # A thread for each wait would leave none for this.
        with await asyncio.to_thread(store.subscribe, "senders", "mails", send):
            return await asyncio.wait_for(waits, LONG)

    assert asyncio.run(main()) == [b"%d" % number for number in range(100)]
    assert threading.active_count() < 100


def test_a_key_has_a_limit(store):
    for key in "aab":
        store.append("mails", key, keys=[key])
    with store.consumer("senders", "mails", key_max_in_flight=1) as consumer:
        assert [take(consumer).message.text() for _ in range(2)] == ["a", "b"]
        assert not consumer.poll(1, "0s")


def test_each_duration_can_be_text(store):
    placed = store.append("mails", "ada", delay="1h 30m", expires="2 min")
    waits = store.job("senders", placed.id).due.timestamp() - placed.store_timestamp_ms / 1000
    assert abs(waits - timedelta(minutes=90).total_seconds()) < LONG
    assert store.run_now("senders", placed.id)
    with store.consumer("senders", "mails", consume_timeout_ms="1h", timeout="2m") as consumer:
        job = next(consumer)
        assert job.extend("1d") and job.retry_later(delay="1h")
        with pytest.raises(TypeError, match="timeout must be .* \"30s\", not '5'"):
            consumer.poll(1, "5")
    assert store.subscribe("senders", "mails", print).close("2m")
