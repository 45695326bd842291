"""Log files that are deleted while RocketMQ has a store are no loss.

SPDX-License-Identifier: Apache-2.0
"""

from pathlib import Path

import pytest

from cairnlog import CorruptionError, Store
from rocketmq.stock_judge import RELEASES, Release, judge

FILE_BYTES = 65536


@pytest.mark.parametrize("release", RELEASES)
def test_rocketmq_leaves_a_trace_although_it_appends_nothing(
    release: Release, tmp_path: Path
) -> None:
    written, path = tmp_path / "written", tmp_path / "kept"
    with Store.open(written, segment_size_bytes=FILE_BYTES) as store:
        for _ in range(3):
            store.append("orders", bytes(FILE_BYTES // 2))
    judge(written, release, commit_log_size=FILE_BYTES, keep=path)
    (path / "commitlog" / f"{0:020}").unlink()
    for open_store in (Store.open_reader, Store.open):
        with open_store(path) as opened:
            assert len(list(opened.scan())) == 2

    (path / "commitlog" / f"{FILE_BYTES:020}").unlink()
    with Store.open_reader(path) as reader, pytest.raises(CorruptionError, match="is lost"):
        reader.scan()
