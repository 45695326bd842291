"""Stock RocketMQ opens a backup that was made while the store was in use.

SPDX-License-Identifier: Apache-2.0
"""

from pathlib import Path

import pytest

import cairnlog
from rocketmq.stock_judge import RELEASES, Release, judge
from rocketmq.store_compare import seen_queues


@pytest.mark.parametrize("release", RELEASES)
def test_a_copy_of_a_store_in_use_opens_as_a_closed_store(release: Release, tmp_path: Path) -> None:
    path, copy = tmp_path / "store", tmp_path / "copy"
    sizes = {"max_hash_slot_num": 100, "max_index_num": 1000}
    with cairnlog.Store.open(
        path, segment_size_bytes="64K", append_record_crc=False, **sizes
    ) as store:
        for _ in range(2):
            for number in range(200):
                store.append("orders", b"x" * 500, queue_id=number % 2, keys=[f"k{number}"])
            report = cairnlog.backup(path, copy, **sizes)
    seen = judge(copy, release, index_slots=100, index_items=1000)
    assert seen.summary["load_ok"] and seen.summary["last_exit_ok"]
    assert seen.summary["max_phy_offset"] == report.end_offset
    assert seen_queues(seen) == {("orders", 0): (0, 200), ("orders", 1): (0, 200)}
    assert all(message["status"] == "FOUND" for message in seen.messages)
    found = {record["key"]: len(record["physical_offsets"]) for record in seen.keys}
    assert found == {f"k{number}": 2 for number in range(200)}
