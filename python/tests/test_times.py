"""Times and durations: numbers, `datetime` and `timedelta`."""

import asyncio
import time
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Store
from cairnlog.aio import AsyncStore
from conftest import OpenStore, settle
from test_consumer import fill, take

HOUR = timedelta(hours=1)


def test_a_time_can_be_a_datetime(store: Store) -> None:
    fill(store, 1, range(1))
    time.sleep(0.02)
    middle_ms = store.append("orders", b"1", keys=["42"]).store_timestamp_ms
    settle(store)
    middle = datetime.fromtimestamp(middle_ms / 1000, UTC)
    elsewhere = middle.astimezone(timezone(5 * HOUR))
    # Python takes a time without a zone for local time.
    local = middle.astimezone().replace(tzinfo=None)
    for number, at in enumerate((middle_ms, middle, elsewhere, local)):
        assert store.offset_at_time("orders", 0, at) == 1
        assert store.offset_at_time("orders", 0, at, boundary="upper") == 1
        assert len(store.query_key("orders", "42", begin_ms=at, end_ms=at)) == 1
        assert take(store.consumer(f"group-{number}", "orders", start_from=at), 1) == [1]
        placed = store.append("born", b"x", born_timestamp_ms=at)
        assert store.read_at(placed.physical_offset).born_timestamp_ms == middle_ms
    assert store.query_key("orders", "42", begin_ms=middle + HOUR) == []
    assert store.query_key("orders", "42", end_ms=middle - HOUR) == []


def test_a_time_is_not_read_as_seconds(store: Store) -> None:
    fill(store, 1, range(1))
    now: Any = time.time()
    with pytest.raises(TypeError, match="timestamp_ms must be a datetime or an int of milli"):
        store.offset_at_time("orders", 0, now)
    with pytest.raises(TypeError, match="start_from must be a datetime or an int of milli"):
        store.consumer("billing", "orders", start_from=now)
    with pytest.raises(cairnlog.InvalidArgumentError, match="in seconds.* such as"):
        store.offset_at_time("orders", 0, int(now))
    with pytest.raises(cairnlog.InvalidArgumentError, match="in seconds.* such as"):
        store.consumer("billing", "orders", start_from=int(now))
    assert store.offset_at_time("orders", 0, 0) == 0
    assert take(store.consumer("billing", "orders", start_from=0), 1) == [0]


def test_a_duration_can_be_a_timedelta(open_store: OpenStore) -> None:
    """Each call would fail if it took the duration for another one."""
    short, none = timedelta(milliseconds=1), timedelta()
    store = open_store(
        file_reserved_time_hours=timedelta(days=3), transaction_timeout_ms=timedelta(seconds=6)
    )
    fill(store, 1, range(1))
    end = store.positions().max_offset
    assert not store.wait_message("orders", 0, 7, short)
    assert store.wait_dispatched(end, HOUR)
    store.wait_durable(end, HOUR)
    assert [
        len(list(store.tail("orders", timeout=none))),
        store.tail("orders", 0, 1).next_message(none),
    ] == [1, None]
    with store.consumer("billing", "orders", start_from="first", timeout=short) as consumer:
        assert len(list(consumer)) == 1
        assert consumer.poll(timeout=short) == []
    late: Any = {"consume_timeout_ms": short, "suspend_queue_ms": HOUR}
    with store.consumer("billing", "orders", **late) as consumer:
        # It is redelivered after a millisecond.
        assert [len(consumer.poll(timeout=HOUR)) for _ in range(2)] == [1, 1]


def test_wrong_durations(store: Store, directory: Path) -> None:
    with pytest.raises(ValueError, match="timeout must be"):
        store.wait_message("orders", 0, 0, -HOUR)
    with pytest.raises(ValueError, match="0 or more"):
        store.consumer("billing", "orders", consume_timeout_ms=-HOUR)
    with pytest.raises(cairnlog.InvalidArgumentError, match="whole hours"):
        Store.open(directory, file_reserved_time_hours=timedelta(minutes=90))
    size: Any = HOUR
    with pytest.raises(TypeError, match="max_total_bytes must be a number"):
        Store.open(directory, max_total_bytes=size)


def test_with_asyncio(directory: Path) -> None:
    async def main() -> None:
        short = timedelta(milliseconds=1)
        async with await AsyncStore.open(directory, segment_size_bytes="1M") as store:
            assert not await store.wait_message("orders", 0, 0, short)
            assert [message async for message in store.tail("orders", timeout=short)] == []
            assert await store.offset_at_time("orders", 0, datetime.now()) is None

    asyncio.run(main())
