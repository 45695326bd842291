"""A disk that another program fills at once.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from harness.loop_device import NoLoopDevice, loop_file_system

pytestmark = pytest.mark.needs_linux("loop devices")

MIB = 1 << 20
# The options, and the size of the messages that meet the full disk.
LOADS: list[tuple[dict[str, Any], int]] = [
    ({}, 60_000),
    ({"reserve_ahead_bytes": "1M"}, 60_000),
    ({"reserve_ahead_bytes": "3M"}, 1_100_000),
    ({"reserve_ahead_bytes": "3M", "flush_mode": "sync"}, 1_100_000),
]


def fill(path: Path) -> None:
    with path.open("wb") as file:
        for step in (64 * MIB, MIB, 4096):
            with suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)


def meet_the_full_disk(disk: Path, options: dict[str, Any], size: int, used: int) -> None:
    count = 0

    def append_for_ever(store: cairnlog.Store) -> None:
        nonlocal count
        while True:
            store.append("orders", b"x" * size)
            count += 1

    with cairnlog.Store.open(disk / "store", **options) as store:
        while store.max_offset < used:
            store.append("orders", b"x" * 50_000)
            count += 1
        store.flush()
        fill(disk / "filler")
        with pytest.raises(cairnlog.Error) as raised:
            append_for_ever(store)
        (disk / "filler").unlink()
        # The store may have measured the disk meanwhile.
        refusals = (cairnlog.Status.DISK_FULL, cairnlog.Status.DISK_USAGE_HIGH)
        assert raised.value.status in refusals, (options, used, raised.value)
        assert store.failure is None
    with cairnlog.Store.open(disk / "store") as store:
        assert sum(1 for _ in store.scan()) == count
    shutil.rmtree(disk / "store")


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_appends_are_refused_and_the_store_is_not_fenced(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], kind: str
) -> None:
    try:
        with loop_file_system(tmp_path / "disk", kind, 512):
            for options, size in LOADS:
                for used in range(9 * MIB, 11 * MIB, MIB // 2):
                    meet_the_full_disk(tmp_path / "disk", options, size, used)
    except NoLoopDevice as why:
        with capsys.disabled():
            print(f"LEFT OUT: a disk that fills at once: {why}")
