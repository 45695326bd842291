"""What the program decides for a consumer: retry delays, more time, limits, and priorities."""

import time
from datetime import timedelta
from typing import Any

import pytest

import cairnlog
from cairnlog import Store
from conftest import LONG, NEVER, now_ms
from test_consumer import fill


@pytest.mark.parametrize("delay", ["90m", "5400000ms", 5400.0, timedelta(minutes=90)], ids=str)
def test_a_failed_message_waits_as_long_as_the_program_says(
    store: Store, delay: str | float | timedelta
) -> None:
    fill(store, 2, range(1))
    with store.consumer("billing", "orders", start_from="first", retry_delays=[0, delay]) as worker:
        assert worker.poll(1, LONG)[0].retry_later()
        (delivery,) = worker.poll(1, LONG)
        assert delivery.reconsume_times == 1
        before_ms = now_ms()
        assert delivery.retry_later()
        after_ms = now_ms()
    (retry,) = store.delays().first
    assert before_ms <= retry.deliver_at_ms - 5_400_000 <= after_ms + 1


@pytest.mark.parametrize(
    ("options", "error", "text"),
    [
        ({"retry_delays": "30s"}, TypeError, "retry_delays must be a list of times"),
        ({"retry_delays": 30}, TypeError, "retry_delays must be a list of times"),
        ({"retry_delays": ["30"]}, ValueError, "retry_delays must be times such as .*found '30'"),
        ({"retry_delays": ["5k"]}, ValueError, "retry_delays must be times such as"),
        ({"retry_delays": [-1]}, ValueError, "retry_delays.*found -1"),
        ({"retry_delays": [None]}, TypeError, "retry_delays"),
        ({"retry_delays": ["40000d"]}, cairnlog.Error, "retry_delays.*at most 100 years"),
        ({"max_in_flight": -1}, ValueError, "max_in_flight"),
        ({"max_per_second": 0.5}, TypeError, "max_per_second"),
        ({"mode": "all"}, ValueError, 'mode must be "clustering" or "broadcasting": found "all"'),
        ({"start_from": "7"}, ValueError, 'must be "auto" or "last" or "first": found "7"'),
        ({"max_reconsume_times": 1 << 31}, OverflowError, "max_reconsume_times is too large"),
        ({"subscriptions": "a"}, TypeError, 'there is no keyword argument "subscriptions"'),
    ],
)
def test_wrong_times_and_limits_are_named(
    store: Store, options: dict[str, Any], error: type[Exception], text: str
) -> None:
    with pytest.raises(error, match=text):
        store.consumer("billing", "orders", **options)


def test_a_delivery_gets_another_visibility_timeout(store: Store) -> None:
    fill(store, 2, range(1))
    options: dict[str, Any] = {"consume_timeout_ms": NEVER * 1000, "retry_delays": [0]}
    with store.consumer("billing", "orders", start_from="first", **options) as consumer:
        (delivery,) = consumer.poll(1, LONG)
        assert delivery.extend(timedelta(hours=1))
        assert consumer.poll(1, 0) == []
        begin = time.monotonic()
        assert delivery.extend(0.02)
        (again,) = consumer.poll(1, LONG)
        # The store counts whole milliseconds.
        assert time.monotonic() - begin >= 0.019
        assert again.id == delivery.id
        assert again.acknowledge()
        assert not again.extend(1)
    with pytest.raises(cairnlog.ClosedError):
        delivery.extend(1)
    with pytest.raises(ValueError, match="timeout.*found -1"):
        delivery.extend(-1)


def test_a_consumer_gets_only_so_many_messages(store: Store) -> None:
    fill(store, 1, range(12))
    with store.consumer("billing", "orders", start_from="first", max_in_flight=3) as consumer:
        assert len(consumer.poll(12, LONG)) == 3
        assert consumer.poll(12, 0) == []
    with store.consumer("shipping", "orders", start_from="first", max_per_second=5) as consumer:
        assert len(consumer.poll(12, LONG)) == 5


def test_a_priority_selects_the_queue(store: Store) -> None:
    with pytest.raises(ValueError, match="has no priorities"):
        store.append("jobs", "urgent", priority=2)
    store.create_topic("jobs", priorities=3)
    assert store.append("jobs", "normal", priority=1).queue_id == 1
    (placed,) = store.append_many([cairnlog.Message("jobs", "most urgent", priority=9)])
    assert placed.queue_id == 2
    create: Any = store.create_topic
    for arguments in [{}, {"queues": 2, "priorities": 3}]:
        with pytest.raises(ValueError, match="either queues or priorities"):
            create("jobs", **arguments)
