"""cairnlog and a broker 5.x resume from each other's stores, feature by feature.

"Open the store of a broker" in docs/rocketmq.md names the features.

SPDX-License-Identifier: Apache-2.0
"""

import shutil
import subprocess
import zlib
from pathlib import Path

from cairnlog import Delivery, Message, Store, encode_batch
from harness.build_outputs import built
from rocketmq.stock_broker import BrokerRelease, StockBroker, hand_over, with_each_release
from rocketmq.test_stock_broker import bodies, opened
from rocketmq.test_stock_timer import WITH_TIMER, now_ms

# The messages come to another consumer after this time.
INVISIBLE_MS = 10_000
# RocketMQ's own, which cairnlog does not use.
FOREIGN = ("rocksdbstore", "compaction", "kvStore")


def lag(store: Store, group: str) -> int:
    return sum(queue.lag for queue in store.group_progress(group))


def remove(path: Path) -> None:
    shutil.rmtree(path) if path.is_dir() else path.unlink()


def foreign_files(root: Path) -> dict[Path, bytes]:
    tops = [path for pattern in FOREIGN for path in root.glob(pattern)]
    files = [path for top in tops for path in (top, *top.rglob("*")) if path.is_file()]
    return {path: path.read_bytes() for path in files}


def test_a_store_of_a_broker_is_continued(tmp_path: Path) -> None:
    with_each_release(check_store_is_continued, tmp_path)


def check_store_is_continued(root: Path, release: BrokerRelease) -> None:
    """Two of five messages are unacknowledged when the broker stops. cairnlog processes one."""
    with opened(root) as store:
        store.append("bills", "20 pears", tag="paid", keys=["pears"])
    # The broker makes them again. The index of 5.5.0 then also has the tag.
    for name in ("consumequeue", "index", "checkpoint"):
        remove(root / name)
    for name in ("compaction", "kvStore"):
        (root / name).mkdir()
        (root / name / "data").write_bytes(b"of the broker")
    with_snapshots = WITH_TIMER | {"timerWheelSnapshotFlush": "true"}
    with StockBroker(root, with_snapshots, release) as broker:
        for number in range(4):
            broker.send("parcels", number % 2, f"parcel {number}")
        for compression in ("ZLIB", "LZ4", "ZSTD"):
            broker.send("letters", 0, f"{compression} ".ljust(5_000, "."), compression=compression)
        taken = broker.pop("packers", "parcels", 4, INVISIBLE_MS, "parcel 1", "parcel 2")
        assert sorted(one["body"] for one in taken) == [f"parcel {number}" for number in range(4)]
        broker.send("parcels", 0, "parcel 4")
    foreign = foreign_files(root)
    assert (root / "rocksdbstore").exists() == (release == "550")
    subprocess.run([built("cairnlog"), "verify", root], check=True, stdout=subprocess.DEVNULL)
    with opened(root) as store:
        letters = [message.text().split()[0] for message in store.scan(topic="letters")]
        assert letters == ["ZLIB", "LZ4", "ZSTD"]
        assert [message.text() for message in store.query_key("bills", "pears")] == ["20 pears"]
        assert lag(store, "packers") == 3
        with store.consumer("packers", "parcels") as consumer:
            left: dict[str, Delivery] = {}
            while len(left) < 3:
                left |= {one.message.text(): one for one in consumer.poll(3, 30)}
            assert sorted(left) == ["parcel 1", "parcel 2", "parcel 4"]
            first, second = (body for body in left if body != "parcel 4")
            assert left[first].acknowledge()
            assert left["parcel 4"].acknowledge()
        assert lag(store, "packers") == 1
    assert foreign_files(root) == foreign
    with StockBroker(root, WITH_TIMER, release) as broker:
        again = broker.pop("packers", "parcels", 1, 600_000)
        again += broker.pop("packers", "parcels", 1, 600_000, wait_ms=INVISIBLE_MS)
        assert [one["body"] for one in again] == [second]


def test_a_broker_serves_compressed_messages_and_packs(tmp_path: Path) -> None:
    with_each_release(check_packs_are_served, tmp_path)


def check_packs_are_served(root: Path, release: BrokerRelease) -> None:
    """RocketMQ's own decoders decompress them, and take the packs apart."""
    # These need several blocks of both methods.
    orders = [f"order {number % 100}" for number in range(15_000)]
    text = "20 pears, " * 50
    # These shrink to less than a byte each, so their packs are padded.
    same = ["x"] * 2_000
    items = zlib.compress(encode_batch(Message("orders", body) for body in same))
    with opened(root) as store:
        for compression in ("lz4", "zstd"):
            store.append("orders", text, compression=compression)
            store.append_packed("orders", orders, compression=compression)
            padded = store.append_packed("orders", same, compression=compression)
            assert len(items) < len(same) < padded.size_bytes
        padded = store.append("orders", items, sys_flag=0x301, properties={"CAIRN_PACK": "1"})
        assert len(same) < padded.size_bytes
        store.append_packed("orders", ["1 fig"])
    with StockBroker(root, {}, release) as broker:
        pulled = broker.pull("billing", "orders", 0, 0, 8)
    assert [one["unpacked"] for one in pulled] == [[text], orders, same] * 2 + [same, ["1 fig"]]


def test_messages_of_the_rocksdb_timeline_come_once(tmp_path: Path) -> None:
    """The broker keeps what waits in RocksDB, and cairnlog in the timer's other files."""
    root = tmp_path / "store"
    with_timeline = WITH_TIMER | {"timerRocksDBEnable": "true"}
    with StockBroker(root, with_timeline, "550") as broker:
        broker.send("reminders", 0, "at the broker", deliver_at_ms=now_ms() + 3_000)
        assert len(broker.pull("reminders", "reminders", 0, 0, 1)) == 1
        broker.send("reminders", 0, "at cairnlog", deliver_at_ms=now_ms() + 10_000)
    with opened(root) as store:
        assert store.wait_message("reminders", 0, 1, 60)
        store.append("reminders", "at the next broker", delay=15)
    settings = hand_over(root)
    assert not (root / "rocksdbstore").exists()
    with StockBroker(root, settings | with_timeline, "550") as broker:
        came = broker.pull("reminders", "reminders", 0, 0, 3)
        came += broker.pull("reminders", "reminders", 0, 3, 1, wait_ms=5_000)
    assert bodies(came) == ["at the broker", "at cairnlog", "at the next broker"]
