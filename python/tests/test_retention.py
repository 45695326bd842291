"""Delayed messages, and the removal of old files."""

import pickle
from datetime import UTC, datetime, timedelta, timezone
from time import sleep
from typing import Any

import pytest

import cairnlog
from cairnlog import AppendResult, Message, ReadOutcome, Store
from conftest import LONG, OpenStore, now_ms, wait_until


def bodies(store: Store, topic: str, queue_id: int = 0) -> list[bytes]:
    with store.read(topic, queue_id, 0) as batch:
        return [bytes(message.body) for message in batch]


def test_delayed_messages_come_to_their_queue(open_store: OpenStore) -> None:
    store = open_store(message_delay_level="0s 10d")
    store.append("orders", b"append", delay_level=1)
    store.append_many([Message("orders", b"many", delay_level=1)])
    store.queue("orders", 0).append(b"handle", delay_level=1)
    store.append_async("orders", b"future", delay_level=1).result(LONG)
    store.append("orders", b"much later", delay_level=99)
    assert store.wait_message("orders", 0, 3, LONG)
    assert bodies(store, "orders") == [b"append", b"many", b"handle", b"future"]
    assert store.wait_message("SCHEDULE_TOPIC_XXXX", 1, 0, LONG)
    assert bodies(store, "SCHEDULE_TOPIC_XXXX", 1) == [b"much later"]
    # The store counts a message after it has delivered it.
    wait_until(lambda: store.stats().delayed_delivered == 4)
    assert store.stats().delayed_undeliverable == 0
    with pytest.raises(OverflowError):
        store.append("orders", b"x", delay_level=-1)
    items = cairnlog.encode_batch([Message("orders", b"x")])
    with pytest.raises(cairnlog.InvalidMessageError):
        store.append_batch("orders", items, delay_level=1)


def due_ms(store: Store, placed: AppendResult) -> int:
    """The time for which this record waits."""
    return int(store.read_at(placed.physical_offset).property("TIMER_DELIVER_MS") or 0)


def test_messages_wait_as_long_as_their_producer_likes(store: Store) -> None:
    queue = store.queue("orders", 0)
    before_ms = now_ms()
    delayed = [
        store.append("orders", b"x", delay=3600),
        store.append_async("orders", b"x", delay=timedelta(hours=1)).result(LONG),
        queue.append_async(b"x", delay=3600.0).result(LONG),
        *store.append_many([Message("orders", b"x", delay=3600)]),
    ]
    after_ms = now_ms()
    for placed in delayed:
        assert before_ms <= due_ms(store, placed) - 3_600_000 <= after_ms + 1
    # A time without a zone is local time.
    later = datetime(2100, 1, 2, 9)
    later_ms = int(later.timestamp()) * 1000
    for time in (later, later.astimezone(UTC), later_ms):
        assert due_ms(store, store.append("orders", b"x", deliver_at=time)) == later_ms
    elsewhere = later.astimezone(timezone(timedelta(hours=9)))
    assert due_ms(store, queue.append(b"x", deliver_at=elsewhere)) == later_ms
    # A time in the past means at once.
    assert due_ms(store, store.append("orders", b"h", deliver_at=datetime(1969, 1, 2))) == 0
    assert store.wait_message("orders", 0, 0, LONG)
    assert bodies(store, "orders") == [b"h"]


def test_waiting_messages_are_listed_and_cancelled(store: Store) -> None:
    later = datetime(2100, 1, 2, 9)
    store.append("orders", b"later", queue_id=3, deliver_at=later, keys=["ada", "vip"])
    placed = store.append("orders", b"an hour", delay=3600)
    store.append("orders", b"two hours", delay_level=18)
    store.append("other", b"soon", delay=1800)
    reader = Store.open_reader(store.path)
    assert store.wait_dispatched(store.positions().max_offset, LONG)
    for opened in (store, reader):
        found = opened.delays()
        assert [bytes(delayed.message.body) for delayed in found.first] == [
            b"soon",
            b"an hour",
            b"two hours",
            b"later",
        ]
        found = opened.delays("orders", limit=1)
        assert (found.count, len(found.first)) == (3, 1)
        assert repr(found) == "DelayedMessages(count=3, first=<1 messages>)"
        (delayed,) = opened.delays("orders", key="vip").first
        assert (delayed.topic, delayed.queue_id) == ("orders", 3)
        assert datetime.fromtimestamp(delayed.deliver_at_ms / 1000) == later
        assert repr(delayed).startswith('DelayedMessage("orders", 3, deliver_at_ms=4')
    assert store.cancel("other", "ada") == 0
    assert store.cancel("orders", "ada") == 1
    assert store.cancel("orders", placed.offset_message_id) == 1
    assert [bytes(delayed.message.body) for delayed in store.delays("orders").first] == [
        b"two hours"
    ]
    reader.close()


def test_a_wrong_delay_is_refused(store: Store) -> None:
    for wrong, text in {
        b"90s": "delay must be a number of seconds or a timedelta, not bytes",
        "90": "delay must be a number, a timedelta, or a time with its unit such as .*, not '90'",
        -1: "delay must be 0 to 1e19 seconds: found -1",
        timedelta(seconds=-1): "delay must be 0 to 1e19 seconds: found -1",
        float("nan"): "delay must be 0 to 1e19 seconds: found NaN",
    }.items():
        with pytest.raises((TypeError, ValueError), match=text):
            store.append("orders", b"x", delay=wrong)  # type: ignore[arg-type]
    seconds = int(datetime.now().timestamp()) + 90
    for time, text in ((seconds, "is in seconds"), (float(seconds), "must be a datetime")):
        with pytest.raises((TypeError, ValueError), match=f"deliver_at.*{text}"):
            store.append("orders", b"x", deliver_at=time)  # type: ignore[arg-type]
    later = datetime.now() + timedelta(days=1)
    pairs: list[dict[str, Any]] = [
        {"delay": 1, "deliver_at": later},
        {"delay": 1, "delay_level": 1},
        {"deliver_at": later, "delay_level": 1},
    ]
    for pair in pairs:
        for append in (store.append, Message):
            with pytest.raises(cairnlog.InvalidArgumentError, match="delay, deliver_at and"):
                append("orders", b"x", **pair)
    with pytest.raises(cairnlog.InvalidArgumentError, match="transaction"):
        store.begin_transaction(Message("orders", b"x", delay=1))
    items = cairnlog.encode_batch([Message("orders", b"x")])
    with pytest.raises(cairnlog.InvalidMessageError, match="delay"):
        store.append_batch("orders", items, delay=1)
    assert list(store.scan()) == []


def test_a_unique_key_keeps_repetitions_out(open_store: OpenStore) -> None:
    store = open_store(dedup_window_ms="1h")
    queue = store.queue("orders", 0)
    message = Message("orders", b"x", unique_key="order-42", expires=90)
    copied = pickle.loads(pickle.dumps(message))
    assert copied.__getnewargs_ex__() == message.__getnewargs_ex__()
    first = store.append("orders", b"x", unique_key="order-42")
    assert not first.repeated
    again = [
        store.append("orders", b"x", unique_key="order-42"),
        store.append_async("orders", b"x", unique_key="order-42").result(LONG),
        queue.append(b"x", unique_key="order-42", delay=60),
        queue.append_async(b"x", unique_key="order-42").result(LONG),
        *store.append_many([message, copied]),
    ]
    for result in again:
        assert result.repeated
        assert result.physical_offset == first.physical_offset
        assert pickle.loads(pickle.dumps(result)).repeated
    assert not store.append("mails", b"x", unique_key="order-42").repeated
    assert len(list(store.scan())) == 2
    with pytest.raises(cairnlog.InvalidArgumentError, match="unique_key"):
        store.begin_transaction(message)
    with pytest.raises(cairnlog.InvalidMessageError, match="unique_key"):
        cairnlog.encode_batch([message])
    with pytest.raises(cairnlog.InvalidMessageError, match="unique_key is empty"):
        store.append("orders", b"x", unique_key="")


def test_consumers_skip_a_message_after_its_end(store: Store) -> None:
    store.append("orders", b"news", expires=0.001)
    queue = store.queue("orders", 0)
    queue.append(b"old news", expires=timedelta(milliseconds=1))
    store.append("orders", b"order", expires=3600)
    with pytest.raises(ValueError, match="expires must be 0 to 1e19 seconds: found -1"):
        store.append("orders", b"x", expires=-1)
    with pytest.raises(ValueError, match="expires must be 0 to 1e19 seconds: found -1"):
        Message("orders", b"x", expires=-1)
    sleep(0.005)
    with store.consumer("billing", "orders", start_from="first") as consumer:
        (delivery,) = consumer.poll(timeout=LONG)
        assert bytes(delivery.message.body) == b"order"
    assert store.stats().expired == 2


def test_a_forwarded_message_is_not_delayed_again(open_store: OpenStore) -> None:
    store = open_store(message_delay_level="0s 10d")
    store.append("orders", b"x", delay_level=1, wait_store_ok=False, properties={"p": "v"})
    message = store.tail("orders").next_message(timeout=LONG)
    assert message is not None
    assert message.properties["p"] == "v"
    assert not {"DELAY", "WAIT"} & message.properties.keys()
    assert (message.property("DELAY"), message.property("WAIT")) == ("1", "false")


def test_files_in_front_of_an_offset_go(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes=64 * 1024, file_reserved_time_hours=72)
    for _ in range(200):
        store.append("orders", bytes(1000))
    store.flush()
    assert store.wait_dispatched(store.positions().max_offset, LONG)
    first = store.read_at(0)
    assert store.remove_expired() == store.remove_before(0)
    removed = store.remove_before(2 * 64 * 1024)
    assert (removed.files, removed.bytes) == (2, 2 * 64 * 1024)
    assert repr(removed) == "RemovedFiles(files=2, bytes=131072)"
    # Messages that were read before stay valid. A tail skips removed messages.
    assert bytes(first.body) == bytes(1000)
    with store.read("orders", 0, 0) as batch:
        assert batch.outcome is ReadOutcome.OFFSET_TOO_SMALL
        kept = batch.next_offset
    with store.tail("orders", timeout=0) as tail:
        assert [message.queue_offset for message in tail] == list(range(kept, 200))
    with pytest.raises(cairnlog.OffsetError):
        store.remove_before(store.positions().max_offset + 1)


def test_0_is_the_oldest_message_after_a_removal(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes=64 * 1024)
    for number in range(100):
        store.append("orders", f"{number:01000}")
    store.flush()
    assert store.wait_dispatched(store.positions().max_offset, LONG)
    assert store.remove_before(64 * 1024).files == 1
    oldest = store.read_at(store.min_offset)
    assert store.follow(0, topic="orders").next_message(0) == oldest
    assert next(store.scan(0)) == next(store.scan()) == oldest
    with pytest.raises(cairnlog.OffsetError):
        store.scan(1)


def test_the_tail_of_a_topic_continues_where_a_scan_fails(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes=64 * 1024)
    saved = store.append("orders", "done").end_offset
    tail, scan = store.follow(saved, topic="orders"), store.scan(saved, topic="orders")
    for number in range(100):
        store.append("others", f"{number:01000}")
    last = store.append("orders", "next")
    store.flush()
    assert store.wait_dispatched(last.end_offset, LONG)
    assert store.remove_before(last.physical_offset).files == 1
    for following in (tail, store.follow(saved, topic="orders")):
        assert following.next_message(0) == store.read_at(last.physical_offset)
    with pytest.raises(cairnlog.OffsetError):
        next(scan)
    for topic in ("others", None):
        with pytest.raises(cairnlog.OffsetError):
            store.follow(saved, topic=topic)
