"""A stock broker continues with nothing but the ``broker.conf`` that `cairnlog handover` wrote.

JOBS=200000 is the number of delayed jobs that go to each broker and back. A small store can hide
repetitions, because a broker reads the first messages before it begins to deliver.

SPDX-License-Identifier: Apache-2.0
"""

import os
from collections import Counter
from pathlib import Path

from cairnlog import Store
from rocketmq.stock_broker import LIMIT_MS, BrokerRelease, StockBroker, hand_over, with_each_release
from rocketmq.test_stock_broker import bodies
from rocketmq.test_stock_timer import arrived, at, now_ms

JOBS = int(os.environ.get("JOBS", "200000"))
# RocketMQ's default, which the broker of the tests does not have.
TIMER = {"timerWheelEnable": "true"}
TOPIC = "reminders"
DAY_MS = 86_400_000
# The time to hand the store over, in each direction.
PAUSE_MS = 60_000
# The jobs for the broker, and those for cairnlog, are due within this time.
WINDOW_MS = 5_000


def opened(root: Path) -> Store:
    return Store.open(
        root, segment_size_bytes="16M", max_hash_slot_num=100_000, max_index_num=400_000
    )


def schedule(store: Store, name: str, count: int, from_ms: int, within_ms: int) -> list[str]:
    """Appends ``count`` jobs, and cancels a quarter by key and a quarter by id. Returns the bodies
    of the others."""
    jobs = [f"{name}-{number}" for number in range(count)]
    ids = []
    for number, body in enumerate(jobs):
        due = at(from_ms + number * within_ms // count)
        ids.append(store.append(TOPIC, body, keys=[body], deliver_at=due).offset_message_id)
    for key in (*jobs[1::4], *ids[3::4]):
        assert store.cancel(TOPIC, key) == 1, key
    return jobs[::2]


def assert_once_each(found: Counter[str], expected: list[str]) -> None:
    """Fails with a short text, also for many jobs."""
    missing, surplus = Counter(expected) - found, found - Counter(expected)
    sizes = (missing.total(), surplus.total())
    assert sizes == (0, 0), f"missing {list(missing)[:5]}, surplus {list(surplus)[:5]}"


def waiting(store: Store) -> Counter[str]:
    listed = store.delays(limit=JOBS)
    assert listed.count == len(listed.first)
    return Counter(one.message.text() for one in listed.first)


def test_many_jobs_go_to_a_broker_and_back(tmp_path: Path) -> None:
    with_each_release(check_many_jobs, tmp_path)


def check_many_jobs(root: Path, release: BrokerRelease) -> None:
    """Two fifths of the jobs are delivered at first. One fifth each is due at the broker, at
    cairnlog afterwards, and in 3 to 30 days. Half of these are cancelled."""
    fifth = JOBS // 5
    old = [f"old-{number}" for number in range(JOBS - 3 * fifth)]
    with opened(root) as store:
        for body in old:
            store.append(TOPIC, body, keys=[body], delay=0.5)
        assert store.wait_message(TOPIC, 0, len(old) - 1, LIMIT_MS / 1000)
        begin = now_ms()
        far = schedule(store, "far", fifth, begin + 3 * DAY_MS, 27 * DAY_MS)
        # The next two fifths take about twice as long as this one.
        first_ms = now_ms() + 3 * (now_ms() - begin) + PAUSE_MS
        second_ms = first_ms + WINDOW_MS + PAUSE_MS
        for_broker = schedule(store, "broker", fifth, first_ms, WINDOW_MS)
        for_cairnlog = schedule(store, "cairnlog", fifth, second_ms, WINDOW_MS)
        # When this one arrives, all cancelled jobs before it have had their time.
        store.append(TOPIC, "last", deliver_at=at(second_ms + WINDOW_MS + 2_000))
        for_cairnlog.append("last")

    with StockBroker(root, hand_over(root) | TIMER, release) as broker:
        wait_ms = max(first_ms - now_ms(), 0) + LIMIT_MS
        came = broker.pull("readers", TOPIC, 0, len(old), len(for_broker), wait_ms)
        assert len(came) == len(for_broker)

    delivered = old + for_broker + for_cairnlog
    with opened(root) as store:
        # A slow broker has also delivered some of those that are meant for cairnlog.
        wait_ms = max(second_ms - now_ms(), 0) + LIMIT_MS
        assert store.wait_message(TOPIC, 0, len(delivered) - 1, wait_ms / 1000)
    with opened(root) as store:
        assert_once_each(arrived(store), delivered)
        assert_once_each(waiting(store), far)


def test_a_broker_does_what_the_store_did(tmp_path: Path) -> None:
    with_each_release(check_unusual_store, tmp_path)


def check_unusual_store(work: Path, release: BrokerRelease) -> None:
    """The path has a space, a backslash and other letters than ASCII. The first log file is in a
    read-only directory. A waiting message is larger than a broker's default limit."""
    root, old = work / "my b\u00fccher \\ \u8ba2\u5355", work / "old"
    large = "x" * (5 << 20)
    with Store.open(root, segment_size_bytes="8M", max_message_size_bytes="6M") as store:
        store.append("orders", "20 pears")
        store.append("filler", large)
        store.append(TOPIC, large, delay=10)
        store.append("orders", "30 figs")
    old.mkdir()
    (root / "commitlog" / ("0" * 20)).rename(old / ("0" * 20))
    conf = work / "options"
    conf.write_text(f"read_only_commit_log_paths={old}\n")

    with StockBroker(root, hand_over(root, "--conf", conf) | TIMER, release) as broker:
        assert bodies(broker.pull("readers", "orders", 0, 0, 2)) == ["20 pears", "30 figs"]
        assert bodies(broker.pull("readers", TOPIC, 0, 0, 1)) == [large]
        sent = broker.send(TOPIC, 0, "in a year", deliver_at_ms=now_ms() + 365 * DAY_MS)
        broker.recall(TOPIC, sent)
        broker.send("parcels", 0, "parcel")
        assert bodies(broker.pop("packers", "parcels", 1, 3_000)) == ["parcel"]
        assert not broker.pop("packers", "parcels", 1, 3_000, wait_ms=15_000)
