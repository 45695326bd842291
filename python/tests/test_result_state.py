"""A job is finished for as long as its result is kept."""

import time
from pathlib import Path

import cairnlog


def test_a_job_stays_finished_after_retention(tmp_path: Path) -> None:
    with (
        cairnlog.Store.open(tmp_path, preset="jobs", segment_size_bytes="1M") as leader,
        cairnlog.Store.open(tmp_path, preset="jobs") as client,
        leader.consumer("g", "t") as consumer,
    ):
        kept = leader.append("t", b"export").id
        next(consumer).acknowledge(result=b"done")
        others = [leader.append("t", bytes(50_000)).id for _ in range(100)]
        for _ in others:
            next(consumer).acknowledge()
        while leader.min_offset < 2 << 20:
            time.sleep(0.05)
        for store in leader, client:
            assert store.job_state("g", kept) == "finished"
            assert store.job_state("g", others[0]) == "unknown"
            assert store.job_state("other", kept) == "unknown"
