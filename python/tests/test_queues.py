"""Reads by queue, time and key: outcomes, filters and batches."""

import time
from collections.abc import Callable, Sequence
from typing import Any

import pytest

import cairnlog
from cairnlog import Batch, Filter, MessageView, QueueRange, ReadOutcome, Status, Store
from conftest import LONG, settle


def bodies(messages: Sequence[MessageView]) -> list[str]:
    return [bytes(message.body).decode() for message in messages]


def fill(store: Store, count: int, **fields: Any) -> None:
    """Appends messages 0, 1 and so on to queue 0 of orders."""
    for number in range(count):
        store.append("orders", str(number).encode(), **fields)
    settle(store)


def test_a_batch_says_what_came_of_the_read(store: Store) -> None:
    fill(store, 40)
    with store.read("orders", 0, 3, max_messages=4) as batch:
        assert bodies(batch) == ["3", "4", "5", "6"]
        assert batch.outcome is ReadOutcome.FOUND
        assert (batch.next_offset, batch.min_offset, batch.max_offset) == (7, 0, 40)
    assert len(store.read("orders", 0, 0)) == 32
    assert len(store.read("orders", 0, 0, max_bytes=2 * store.read_at(0).size_bytes)) == 2
    nothing = store.read("orders", 0, 0, filter="no-such-tag")
    assert repr(nothing) == "Batch(<0 messages>, NO_MATCHED_MESSAGE, next_offset=40)"
    assert store.read("orders", 0, -1).outcome is ReadOutcome.OFFSET_TOO_SMALL
    with pytest.raises(OverflowError):
        store.read("orders", 0, 1 << 63)
    with pytest.raises(OverflowError):
        store.read("orders", 0, 0, max_messages=-1)
    with pytest.raises(OverflowError):
        store.read("orders", 0, 0, max_bytes=-1)


def test_batches_of_log_and_queue_are_one_class(store: Store) -> None:
    fill(store, 3)
    of_queue, of_log = store.read("orders", 0, 1), store.read_log(0)
    assert type(of_queue) is type(of_log) is Batch
    assert of_queue[0] == of_log[1]
    end = store.positions().max_offset
    assert (of_log.min_offset, of_log.max_offset, of_log.next_offset) == (0, end, end)
    assert store.read_log(end).outcome is ReadOutcome.END_OF_LOG


def test_filters(store: Store) -> None:
    for number, tag in enumerate(("red", "green", None)):
        store.append("orders", b"%d" % number, tag=tag, properties={"weight": str(number)})
    settle(store)
    everything = ["0", "1", "2"]
    expected: dict[str | Filter | None, list[str]] = {
        "red || green": ["0", "1"],
        "weight > 0": ["1", "2"],
        "": everything,
        None: everything,
        Filter.all(): everything,
        Filter.tags("green||blue"): ["1"],
        Filter.sql("TAGS IS NULL"): ["2"],
    }
    for wanted, found in expected.items():
        assert bodies(store.read("orders", 0, 0, filter=wanted)) == found, wanted
        if isinstance(wanted, Filter):
            assert bodies([m for m in store.scan() if wanted.matches(m)]) == found
    with pytest.raises(TypeError):
        store.read("orders", 0, 0, filter=5)  # type: ignore[arg-type]


def test_a_filter_tells_its_expression(store: Store) -> None:
    assert str(Filter.sql("a > 5")) == "a > 5"
    assert repr(Filter.tags("a || b")) == 'Filter("a || b")'
    assert (str(Filter.all()), Filter.all().is_all, Filter.tags("*").is_all) == ("*", True, True)
    assert not Filter.tags("a").is_all


def test_a_malformed_filter_is_refused(store: Store) -> None:
    uses: list[Callable[[str], object]] = [
        Filter.tags,
        lambda expression: store.read("orders", 0, 0, filter=expression),
        lambda expression: store.tail("orders", filter=expression),
    ]
    for use in uses:
        with pytest.raises(cairnlog.FilterError) as caught:
            use("||")
        assert caught.value.status is Status.FILTER_ILLEGAL
    with pytest.raises(cairnlog.FilterError) as caught:
        Filter.sql("price > 5 AND > 3")
    assert isinstance(caught.value, ValueError)
    assert caught.value.offset == len("price > 5 AND ")


def test_topics_queues_and_ranges(store: Store) -> None:
    assert store.topics() == []
    for queue_id in (3, 0, 3):
        store.append("orders", b"x", queue_id=queue_id)
    store.append("bills", b"x")
    settle(store)
    assert store.topics() == ["bills", "orders"]
    assert (store.queues_of("orders"), store.queues_of("letters")) == ([0, 3], [])
    found = store.queue_range("orders", 3)
    assert found is not None
    assert (found.first, found.next, repr(found)) == (0, 2, "QueueRange(first=0, next=2)")
    assert found == store.queue_range("orders", 3) != store.queue_range("orders", 0)
    assert hash(found) == hash(store.queue_range("orders", 3))
    assert isinstance(found, QueueRange)
    assert store.queue_range("orders", 1) is None


def test_messages_by_time_key_and_id(store: Store) -> None:
    placed = [store.append("orders", b"%d" % n, keys=["all", f"no-{n}"]) for n in range(5)]
    settle(store)
    first, last = placed[0].store_timestamp_ms, placed[-1].store_timestamp_ms
    assert store.offset_at_time("orders", 0, first) == 0
    assert store.offset_at_time("orders", 0, last + 1, boundary="lower") == 5
    assert store.offset_at_time("orders", 0, last + 1, boundary="upper") == 4
    assert store.offset_at_time("letters", 0, 0) is None
    with pytest.raises(cairnlog.InvalidArgumentError, match="middle"):
        store.offset_at_time("orders", 0, 0, boundary="middle")  # type: ignore[arg-type]
    assert bodies(store.query_key("orders", "all")) == ["0", "1", "2", "3", "4"]
    assert bodies(store.query_key("orders", "all", max_messages=2)) == ["3", "4"]
    assert len(store.query_key("orders", "all", begin_ms=first, end_ms=last)) == 5
    assert store.query_key("orders", "all", begin_ms=last + 2000) == []
    assert store.query_key("orders", "all", end_ms=first - 2000) == []
    found = store.find_by_message_id("orders", placed[3].offset_message_id)
    assert found == store.read_at(placed[3].physical_offset)
    assert store.find_by_message_id("orders", "nothing") is None


def test_waits_say_whether_something_came(store: Store) -> None:
    started = time.monotonic()
    assert not store.wait_message("orders", 0, 0, 0.05)
    assert not store.wait_dispatched(1, 0.05)
    assert time.monotonic() - started >= 0.09
    placed = store.append("orders", b"x")
    assert store.wait_message("orders", 0, 0, LONG)
    assert store.wait_dispatched(placed.end_offset)
    assert store.dispatched_offset == placed.end_offset
    assert store.dispatch_error is None
    assert not store.wait_message("orders", 0, 1, 0)
    with pytest.raises(cairnlog.InvalidMessageError):
        store.wait_message("", 0, 0, 0)
    with pytest.raises(cairnlog.InvalidArgumentError):
        store.wait_message("orders", 0, (1 << 64) - 1, 0)
    with pytest.raises(ValueError, match="timeout"):
        store.wait_message("orders", 0, 0, -1)
