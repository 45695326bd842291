"""A stock broker and cairnlog hand each other a store while messages wait for their time.

Each message comes once, also if a group could not process it at first, and no matter which of them
has the store when it is due.

SPDX-License-Identifier: Apache-2.0
"""

import os
import time
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path

from cairnlog import Store
from rocketmq.stock_broker import BrokerRelease, StockBroker, with_each_release
from rocketmq.test_stock_broker import opened

WITH_TIMER = {"timerWheelEnable": "true", "recallMessageEnable": "true"}
# More than a broker reads before it begins to deliver. The environment can name more.
LONG_AGO = int(os.environ.get("LONG_AGO", "5000"))


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def at(ms: int) -> datetime:
    return datetime.fromtimestamp(ms / 1000, UTC)


def arrived(store: Store) -> Counter[str]:
    return Counter(message.text() for message in store.scan(topic="reminders"))


def wait_until_all(store: Store, count: int) -> Counter[str]:
    assert store.wait_message("reminders", 0, count - 1, 60)
    return arrived(store)


def test_each_message_comes_once_on_either_side(tmp_path: Path) -> None:
    with_each_release(check_each_message_comes_once, tmp_path)


def check_each_message_comes_once(root: Path, release: BrokerRelease) -> None:
    expected = Counter(f"old {number}" for number in range(LONG_AGO))
    with opened(root) as store:
        for body in expected:
            store.append("reminders", body, delay=0.5)
        assert wait_until_all(store, LONG_AGO) == expected
        begin = now_ms()
        store.append("reminders", "at the broker", deliver_at=at(begin + 15_000))
        store.append("reminders", "cancelled", delay=30, keys=["away"])
        assert store.cancel("reminders", "away") == 1
        store.append("reminders", "at cairnlog", deliver_at=at(begin + 35_000))
        store.append("reminders", "in a week", delay=604_800)
    with StockBroker(root, WITH_TIMER, release) as broker:
        broker.send("reminders", 0, "sent to the broker", deliver_at_ms=now_ms() + 5_000)
        broker.send("reminders", 0, "left by the broker", deliver_at_ms=now_ms() + 25_000)
        recalled = broker.send("reminders", 0, "recalled", deliver_at_ms=now_ms() + 3_600_000)
        broker.recall("reminders", recalled)
        # If the broker begins late, it also delivers those that are meant for cairnlog.
        came: set[str] = set()
        while not came >= {"at the broker", "sent to the broker"}:
            (one,) = broker.pull("reminders", "reminders", 0, LONG_AGO + len(came), 1)
            assert one["body"] not in came and one["body"] not in expected, "it came again"
            came.add(one["body"])
    expected.update(["at the broker", "sent to the broker", "at cairnlog", "left by the broker"])
    with opened(root) as store:
        assert wait_until_all(store, LONG_AGO + 4) == expected
        waiting = store.delays()
        assert [one.message.text() for one in waiting.first] == ["in a week"]


def test_a_broker_delivers_retries_with_a_delay_of_their_own(tmp_path: Path) -> None:
    root = tmp_path / "store"
    with opened(root) as store:
        store.append("orders", "20 pears", tag="fruit")
        with store.consumer("billing", "orders", start_from="first", retry_delays=[12]) as worker:
            (failed,) = worker.poll(1, 30)
            begin = now_ms()
            assert failed.retry_later()
    with StockBroker(root, WITH_TIMER, "550") as broker:
        (again,) = broker.pull("billing", "%RETRY%billing", 0, 0, 1)
        properties = again["properties"]
        assert (again["body"], properties["TAGS"]) == ("20 pears", "fruit")
        assert (properties["RETRY_TOPIC"], properties["ORIGIN_MESSAGE_ID"]) == ("orders", failed.id)
        assert again["store_timestamp"] >= begin + 12_000
    with opened(root) as store, store.consumer("billing", "orders") as worker:
        (second,) = worker.poll(1, 30)
        assert (second.topic, second.id, second.reconsume_times) == ("orders", failed.id, 1)
        assert second.acknowledge()
        assert sum(queue.lag for queue in store.group_progress("billing")) == 0
