"""A stock broker continues a store that cairnlog wrote, and cairnlog one that a broker wrote.

This includes the offsets of groups, delayed messages, retries and open transactions.

A broker checks open transactions at times of its own. For each check it appends the half message
again, and only the new copy stays open. So if a check comes before the producer's decision, the
transaction is decided and a later copy of it is open. The tests accept this at any point.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import multiprocessing
import time
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Message, Store
from rocketmq.stock_broker import (
    INDEX_ITEMS,
    INDEX_SLOTS,
    LOG_SIZE,
    QUEUE_SIZE,
    BrokerRelease,
    Record,
    StockBroker,
    hand_over,
    with_each_release,
)

PRODUCERS = "shop"
# The second delay level is 5 s, and the last one is 2 h. The first retry comes after 10 s.
SOON, SOON_MS, RETRY_MS, LATE = 2, 5_000, 10_000, 18


def opened(root: Path, **options: Any) -> Store:
    return Store.open(
        root,
        **options,
        segment_size_bytes=LOG_SIZE,
        consume_queue_file_size_bytes=QUEUE_SIZE,
        max_hash_slot_num=INDEX_SLOTS,
        max_index_num=INDEX_ITEMS,
    )


def bodies(messages: list[Record]) -> list[str]:
    return [message["body"] for message in messages]


def read(store: Store, topic: str, queue: int, count: int) -> list[str]:
    """Waits until a queue has `count` messages, and returns their bodies."""
    assert store.wait_message(topic, queue, count - 1, 60)
    with store.read(topic, queue, 0) as batch:
        return [bytes(message.body).decode() for message in batch]


def half(store: Store, body: str) -> cairnlog.Transaction:
    names = {"PGROUP": PRODUCERS, "UNIQ_KEY": f"id-{body}"}
    return store.begin_transaction(Message("sales", body.encode(), queue_id=1, properties=names))


def open_halves(store: Store) -> dict[str, list[int]]:
    """Returns the physical offsets of the open half messages, by their body."""
    found: dict[str, list[int]] = {}
    for offset in store.open_transactions():
        found.setdefault(store.read_at(offset).text(), []).append(offset)
    return found


def commit_the_open_one(store: Store, body: str, decided: dict[str, Record]) -> int:
    """Commits the one transaction that the broker left undecided, and returns its offset.

    Rolls back the copies that checks have left. For a decided transaction, these must be later than
    the half message that the decision named.
    """
    found = open_halves(store)
    committed = found[body].pop()
    store.commit_transaction(committed)
    for other, offsets in found.items():
        for offset in offsets:
            assert other == body or offset > decided[other]["physical_offset"], other
            store.rollback_transaction(offset)
    return committed


def test_a_broker_goes_on_with_what_cairnlog_wrote(tmp_path: Path) -> None:
    with_each_release(check_broker_goes_on, tmp_path)


def check_broker_goes_on(root: Path, release: BrokerRelease) -> None:
    with opened(root) as store:
        for number in range(10):
            store.append("orders", b"%d" % number, queue_id=2, tag="new", keys=[f"k{number}"])
        soon = store.append("later", b"soon", queue_id=1, tag="new", delay_level=SOON)
        store.append("later", b"late", queue_id=1, delay_level=LATE)
        half(store, "paid").commit()
        half(store, "refused").rollback()
        undecided = half(store, "undecided")
        unasked = half(store, "unasked")
        assert store.wait_dispatched(store.positions().max_offset, 60)
        with store.consumer("billing", "orders", start_from="first") as consumer:
            for delivery in consumer.poll(4, 30):
                # The second message fails and will be delivered again.
                if bytes(delivery.message.body) == b"1":
                    failed = delivery.message.store_timestamp_ms
                    assert delivery.retry_later()
                else:
                    assert delivery.acknowledge()
    with StockBroker(root, hand_over(root), release) as broker:
        assert broker.offset("billing", "orders", 2) == 4
        assert broker.offset("others", "orders", 2) is None
        rest = broker.pull("billing", "orders", 2, 4, 6)
        assert bodies(rest) == ["4", "5", "6", "7", "8", "9"]
        assert (rest[0]["properties"]["TAGS"], rest[0]["properties"]["KEYS"]) == ("new", "k4")
        broker.commit("billing", "orders", 2, 10)
        # The broker asks only about the transactions that cairnlog left open.
        broker.produce(PRODUCERS)
        checks: dict[str, Record] = {}
        while len(checks) < 2:
            check = broker.next_check()
            checks[check["body"]] = check
        assert sorted(checks) == ["unasked", "undecided"]
        check = checks["undecided"]
        assert (check["topic"], check["queue"]) == ("sales", 1)
        assert check["properties"]["__transactionId__"] == "id-undecided"
        decided = {
            "queue_offset": check["half_queue_offset"],
            "physical_offset": check["half_physical_offset"],
        }
        assert decided["physical_offset"] > undecided.half_offset
        broker.end(PRODUCERS, decided, "commit")
        sales = broker.pull("billing", "sales", 1, 0, 2)
        assert bodies(sales) == ["paid", "undecided"]
        assert [message["sys_flag"] for message in sales] == [8, 8]
        (came,) = broker.pull("billing", "later", 1, 0, 1)
        assert (came["body"], came["properties"]["TAGS"]) == ("soon", "new")
        assert came["store_timestamp"] >= soon.store_timestamp_ms + SOON_MS - 1
        (again,) = broker.pull("billing", "%RETRY%billing", 0, 0, 1)
        assert (again["body"], again["properties"]["RETRY_TOPIC"]) == ("1", "orders")
        assert again["store_timestamp"] >= failed + RETRY_MS - 1
    with opened(root) as store:
        assert store.recovery_report.clean_stop
        assert read(store, "sales", 1, 2) == ["paid", "undecided"]
        assert read(store, "later", 1, 1) == ["soon"]
        (progress,) = (one for one in store.group_progress("billing") if one.topic == "orders")
        assert (progress.queue_id, progress.committed, progress.lag) == (2, 10, 0)
        # When the broker asked about the transaction, it appended the half message again.
        assert commit_the_open_one(store, "unasked", {"undecided": decided}) > unasked.half_offset
        assert read(store, "sales", 1, 3) == ["paid", "undecided", "unasked"]


def wait_for_ends(broker: StockBroker, *halves: Record) -> None:
    """Waits until the broker has stored the ends of these transactions.

    The broker stores them a moment after its answer, several in one message.
    """
    missing = {str(half["queue_offset"]) for half in halves}
    for offset in itertools.count():
        if not missing:
            return
        (message,) = broker.pull("billing", "RMQ_SYS_TRANS_OP_HALF_TOPIC", 0, offset, 1)
        missing -= set(message["body"].split(","))


@pytest.mark.parametrize("checks_first", [False, True], ids=["as-it-comes", "checked-first"])
def test_cairnlog_goes_on_with_what_a_broker_wrote(tmp_path: Path, checks_first: bool) -> None:
    with_each_release(partial(check_cairnlog_goes_on, checks_first=checks_first), tmp_path)


def check_cairnlog_goes_on(root: Path, release: BrokerRelease, checks_first: bool) -> None:
    with StockBroker(root, release=release) as broker:
        for number in range(10):
            broker.send("orders", 2, str(number))
        broker.pull("billing", "orders", 2, 0, 4)
        broker.commit("billing", "orders", 2, 4)
        soon = broker.send("later", 1, "soon", delay=SOON)
        broker.send("later", 1, "late", delay=LATE)
        halves = {
            body: broker.send("sales", 1, body, group=PRODUCERS)
            for body in ("paid", "refused", "undecided")
        }
        if checks_first:
            broker.produce(PRODUCERS)
            broker.next_check()
        broker.end(PRODUCERS, halves["paid"], "commit")
        broker.end(PRODUCERS, halves["refused"], "rollback")
        wait_for_ends(broker, halves["paid"], halves["refused"])
    with opened(root) as store:
        assert store.recovery_report.clean_stop
        commit_the_open_one(store, "undecided", halves)
        assert read(store, "sales", 1, 2) == ["paid", "undecided"]
        with store.consumer("billing", "orders", start_from="first") as consumer:
            rest = consumer.poll(6, 30)
            assert [bytes(one.message.body) for one in rest] == [b"%d" % n for n in range(4, 10)]
            assert all(one.acknowledge() for one in rest)
        placed = store.read_at(soon["physical_offset"])
        assert placed.topic == "SCHEDULE_TOPIC_XXXX"
        assert read(store, "later", 1, 1) == ["soon"]
        with store.read("later", 1, 0) as batch:
            waited = batch[0].store_timestamp_ms - placed.store_timestamp_ms
            assert waited >= SOON_MS - 1
        half(store, "last")
    with StockBroker(root, hand_over(root), release) as broker:
        assert broker.offset("billing", "orders", 2) == 10
        broker.produce(PRODUCERS)
        # No other transaction is open.
        assert broker.next_check()["body"] == "last"
        assert bodies(broker.pull("billing", "later", 1, 0, 1)) == ["soon"]
        broker.send("sales", 1, "after")
        assert bodies(broker.pull("billing", "sales", 1, 0, 3)) == ["paid", "undecided", "after"]
        broker.kill()
    with opened(root) as store:
        assert not store.recovery_report.clean_stop
        assert read(store, "sales", 1, 3) == ["paid", "undecided", "after"]
        # To ask about a transaction, the broker appends its half message again. It was killed
        # before it had stored that the older copy is ended.
        assert set(open_halves(store)) == {"last"}


def append_until_killed(root: Path) -> None:
    with opened(root, shared=True, flush_mode="sync") as store:
        for number in itertools.count():
            store.append("orders", b"%d" % number, queue_id=2)


@pytest.mark.part("compat.languages")
def test_a_broker_goes_on_after_processes_that_shared_the_store(tmp_path: Path) -> None:
    root = tmp_path / "store"
    spawn = multiprocessing.get_context("spawn")
    writer = spawn.Process(target=append_until_killed, args=(root,))
    writer.start()
    while not (root / "socket").exists():
        assert writer.is_alive()
        time.sleep(0.01)
    with (
        opened(root, shared=True) as store,
        store.consumer("billing", "orders", start_from="first") as consumer,
    ):
        assert store.wait_message("orders", 2, 20, 60)
        store.append("orders", b"through the writer", queue_id=2)
        assert all(delivery.acknowledge() for delivery in consumer.poll(4, 30))
        writer.kill()
        writer.join()
        store.append("orders", b"after the writer", queue_id=2)
        assert all(delivery.acknowledge() for delivery in consumer.poll(4, 30))
        orders = [message.text() for message in store.scan(topic="orders")]
    assert orders.count("through the writer") == 1
    assert orders[-1] == "after the writer"
    with StockBroker(root) as broker:
        assert broker.offset("billing", "orders", 2) == 8
        assert bodies(broker.pull("billing", "orders", 2, 0, len(orders))) == orders
        broker.commit("billing", "orders", 2, len(orders))
        broker.send("orders", 2, "of the broker")
    with opened(root, shared=True) as store:
        assert store.recovery_report.clean_stop
        with store.consumer("billing", "orders") as consumer:
            (last,) = consumer.poll(4, 30)
            assert last.message.text() == "of the broker"
