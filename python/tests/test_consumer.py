"""Consumer groups: which member gets a message, retries and dead letters, and how polls end."""

import asyncio
import gc
import logging
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Consumer, Delivery, Filter, Store
from conftest import LONG, NEVER, OpenStore, settle, take_turns, wait_until

# Messages to retry are delivered again at once.
NO_DELAY = " ".join(["0s"] * 8)


def fill(store: Store, queues: int, numbers: range, topic: str = "orders") -> None:
    for number in numbers:
        store.append(topic, b"%d" % number, queue_id=number % queues)
    assert store.wait_dispatched(store.positions().max_offset, LONG)


def number(delivery: Delivery) -> int:
    return int(bytes(delivery.message.body))


def take(consumer: Consumer, count: int) -> list[int]:
    """Polls until `count` messages have arrived, and acknowledges them."""
    numbers: list[int] = []
    while len(numbers) < count:
        deliveries = consumer.poll(count - len(numbers), LONG)
        assert deliveries, f"only {numbers} came"
        for delivery in deliveries:
            assert delivery.acknowledge()
            numbers.append(number(delivery))
    return numbers


def lag(store: Store, group: str) -> int:
    return sum(queue.lag for queue in store.group_progress(group))


def test_a_delivery_keeps_its_consumer(store: Store) -> None:
    """The consumer leaves the group only when both are gone."""
    fill(store, 4, range(8))
    one = store.consumer("billing", "orders", start_from="first")
    two = store.consumer("billing", ["orders"], start_from="first")
    assert one.assigned == [("orders", 0), ("orders", 1)]
    in_hand = two.poll(10, LONG)
    assert in_hand
    del two
    gc.collect()
    assert len(one.assigned) == 2
    del in_hand
    gc.collect()
    assert len(one.assigned) == 4
    assert sorted(take(one, 8)) == list(range(8))


def test_progress_and_offsets_across_closing(open_store: OpenStore) -> None:
    store = open_store()
    fill(store, 1, range(10))
    with store.consumer("billing", "orders", start_from="first") as consumer:
        deliveries = consumer.poll(6, LONG)
        assert [number(delivery) for delivery in deliveries] == list(range(6))
        for delivery in (*deliveries[:3], *deliveries[4:]):
            assert consumer.acknowledge(delivery)
            assert not consumer.acknowledge(delivery)
        consumer.commit()
        assert (consumer.group, repr(consumer)) == ("billing", 'Consumer("billing", open)')
        assert repr(deliveries[0]) == 'Delivery("orders", physical_offset=0, reconsume_times=0)'
    assert consumer.closed
    with pytest.raises(cairnlog.ClosedError, match="consumer"):
        deliveries[3].acknowledge()
    store.close()
    store = open_store()
    assert store.groups() == ["billing"]
    (progress,) = store.group_progress("billing")
    assert (progress.topic, progress.queue_id, progress.lag) == ("orders", 0, 7)
    assert (progress.committed, progress.min_offset, progress.max_offset) == (3, 0, 10)
    assert progress == store.group_progress("billing")[0]
    assert repr(progress) == (
        'GroupProgress("orders", 0, committed=3, min_offset=0, max_offset=10, lag=7)'
    )
    assert take(store.consumer("billing", "orders"), 5) == [3, *range(6, 10)]
    assert lag(store, "billing") == 0


def test_offsets_of_programs_that_read_themselves(store: Store, directory: Path) -> None:
    fill(store, 3, range(15))
    assert store.consumer_offset("own", "orders", 2) is None
    store.commit_offset("own", "orders", 2, 3)
    store.persist_offsets()
    assert "orders@own" in (directory / "config" / "consumerOffset.json").read_text()
    assert store.consumer_offset("own", "orders", 2) == 3
    assert store.consumer_offset("own", "orders", 0) is None
    with pytest.raises(cairnlog.OffsetError):
        store.commit_offset("own", "orders", 2, 6)
    with pytest.raises(cairnlog.GroupError):
        store.commit_offset("no group", "orders", 0, 1)
    assert take(store.consumer("own", "orders", start_from="last"), 2) == [11, 14]


def test_where_a_group_begins(open_store: OpenStore, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, logger="cairnlog")
    store = open_store()
    fill(store, 1, range(3))
    time.sleep(0.02)
    middle = store.append("orders", b"3").store_timestamp_ms
    settle(store)
    assert take(store.consumer("default", "orders"), 4) == [0, 1, 2, 3]
    wait_until(lambda: "messages=4" in caplog.text)
    assert store.consumer("all", "orders", mode="broadcasting").poll(timeout=0) == []
    last = store.consumer("last", "orders", start_from="last")
    assert last.poll(timeout=0) == []
    assert take(store.consumer("timed", "orders", start_from=middle), 1) == [3]
    assert last.seek("orders", 0, 2)
    assert not last.seek("orders", 1, 2)
    assert take(last, 2) == [2, 3]
    wait_until(lambda: "skipped=4" in caplog.text)
    # Lines of earlier tests may still arrive.
    warnings = [line for line in caplog.messages if "a new group skips" in line]
    assert [sum(group in line for line in warnings) for group in ('"last"', '"timed"')] == [1, 0]


def test_filters_of_topics(store: Store) -> None:
    for topic in ("orders", "returns", "others"):
        for tag in ("new", "old"):
            store.append(topic, tag.encode(), tag=tag, properties={"age": tag})
    assert store.wait_dispatched(store.positions().max_offset, LONG)

    def came(topics: Any, **options: Any) -> set[tuple[str, bytes]]:
        name = f"group-{len(store.groups())}"
        with store.consumer(name, topics, start_from="first", timeout=0, **options) as consumer:
            return {(d.topic, bytes(d.message.body)) for d in consumer if d.acknowledge()}

    own = {"orders": Filter.sql("age = 'old'"), "returns": "new", "others": None}
    old, new = b"old", b"new"
    assert came("orders", filter="new") == {("orders", new)}
    assert came(["orders", "returns"], filter="old") == {("orders", old), ("returns", old)}
    both = {("orders", old), ("returns", new), ("others", new), ("others", old)}
    assert came(own) == both
    assert came(own, filter="new") == both - {("others", old)}


def test_failures_are_retried(open_store: OpenStore) -> None:
    store = open_store(message_delay_level=NO_DELAY)
    fill(store, 1, range(1))
    consumer = store.consumer("billing", "orders", start_from="first", max_reconsume_times=1)
    ids = [message.offset_message_id for message in store.scan()]
    for attempt in range(2):
        (delivery,) = consumer.poll(timeout=LONG)
        ids.append(delivery.id)
        assert (delivery.reconsume_times, delivery.topic) == (attempt, "orders")
        assert delivery.message.topic == ("%RETRY%billing" if attempt else "orders")
        assert delivery.retry_later()
        assert not delivery.retry_later()
    assert len(ids) == 3 and len(set(ids)) == 1
    assert take(store.consumer("last", "%DLQ%billing", start_from="first"), 1) == [0]


@pytest.mark.parametrize(
    "stop", [KeyboardInterrupt, SystemExit, GeneratorExit, asyncio.CancelledError]
)
def test_a_stop_is_no_failed_try(store: Store, stop: type[BaseException]) -> None:
    fill(store, 1, range(3))
    options: Any = {"start_from": "first", "max_reconsume_times": 0}
    with store.consumer("billing", "orders", **options) as consumer:
        stopped, _ = consumer.poll(2, LONG)
        with pytest.raises(stop), stopped:
            raise stop
        # It is redelivered at once, and in the order of the queue.
        (again,) = consumer.poll(1, LONG)
        assert (number(again), again.reconsume_times) == (0, 0)
        with pytest.raises(stop), again:
            # Then there is nothing to give back, and the exception still propagates.
            consumer.close()
            raise stop
    assert take(store.consumer("billing", "orders"), 3) == [0, 1, 2]
    assert "%DLQ%billing" not in store.topics()


def test_broadcasting_with_few_in_hand(store: Store) -> None:
    fill(store, 1, range(9))
    options: Any = {"mode": "broadcasting", "start_from": "first", "max_in_hand": 3}
    for member in [store.consumer("news", "orders", **options) for _ in range(2)]:
        assert len(member.poll(timeout=LONG)) == 3
        assert member.poll(timeout=0) == []
    assert store.groups() == []


def test_iteration_acknowledges_nothing(store: Store) -> None:
    fill(store, 1, range(3))
    with store.consumer("billing", "orders", start_from="first", timeout=0.01) as consumer:
        assert [number(delivery) for delivery in consumer] == [0, 1, 2]
        fill(store, 1, range(3, 4))
        assert [number(delivery) for delivery in consumer] == [3]
    assert lag(store, "billing") == 4


@pytest.mark.parametrize("what", ["consumer", "store"])
def test_closing_ends_a_poll(store: Store, what: str) -> None:
    consumer = store.consumer("billing", "orders")
    ended: list[BaseException] = []

    def wait() -> None:
        try:
            consumer.poll()
        except BaseException as error:
            ended.append(error)

    threads = [threading.Thread(target=wait) for _ in range(3)]
    for thread in threads:
        thread.start()
    time.sleep(0.15)
    (consumer if what == "consumer" else store).close()
    for thread in threads:
        thread.join(LONG)
    assert [type(error) for error in ended] == [cairnlog.ClosedError] * 3
    assert all(what in str(error) for error in ended)
    assert consumer.closed
    for use in (consumer.poll, lambda: next(consumer), consumer.commit):
        with pytest.raises(cairnlog.ClosedError):
            use()
    consumer.close()


def test_wrong_use(store: Store) -> None:
    for group in ("", "a b", "x" * 256):
        with pytest.raises(cairnlog.GroupError) as refused:
            store.consumer(group, "orders")
        assert refused.value.status is cairnlog.Status.GROUP_ILLEGAL
    wrong: list[tuple[dict[str, Any], type[Exception]]] = [
        ({"topics": []}, cairnlog.InvalidArgumentError),
        ({"topics": "a/b"}, cairnlog.InvalidMessageError),
        ({"topics": {"a": "||"}}, cairnlog.FilterError),
        ({"topics": 7}, TypeError),
        ({"mode": "all"}, cairnlog.InvalidArgumentError),
        ({"order": "strict"}, cairnlog.InvalidArgumentError),
        ({"start_from": "middle"}, cairnlog.InvalidArgumentError),
        ({"start_from": 1.5}, TypeError),
        ({"max_in_hand": 0}, cairnlog.InvalidArgumentError),
        ({"max_in_hand": -1}, OverflowError),
        ({"colour": "red"}, TypeError),
        ({"timeout": -1}, ValueError),
    ]
    for options, error in wrong:
        with pytest.raises(error):
            store.consumer("billing", **{"topics": "orders", **options})
    with pytest.raises(cairnlog.InvalidArgumentError, match="at least 1"):
        store.consumer("billing", "orders").poll(0)


def test_other_threads_run_during_a_poll(store: Store) -> None:
    consumer = store.consumer("billing", "orders")
    with ThreadPoolExecutor(1) as waiter, consumer:
        polled = waiter.submit(consumer.poll, timeout=NEVER)
        take_turns(lambda: consumer.assigned)
        assert (consumer.assigned, polled.done()) == ([], False)


KILLED_BY_ITS_JOB = """
import logging, os, signal, sys, time, cairnlog

class Slow(logging.StreamHandler):
    def emit(self, record):
        time.sleep(0.01)
        super().emit(record)

logging.basicConfig(handlers=[Slow()])
store = cairnlog.Store.open(sys.argv[1])
for job in store.consumer("billing", "orders", order="orderly"):
    os.kill(os.getpid(), signal.SIGKILL)
"""


def test_the_log_names_a_blocking_message_before_it_kills_its_worker(tmp_path: Path) -> None:
    with Store.open(tmp_path) as store:
        poison = store.append("orders", "poison").id
    command = [sys.executable, "-c", KILLED_BY_ITS_JOB, str(tmp_path)]
    runs = [subprocess.run(command, capture_output=True, text=True, check=False) for _ in range(4)]
    assert [poison in run.stderr for run in runs] == [False, False, True, True]
