"""What only the tails of Python have, and tails beside a killed writer. The table in
tests/languages/scans has the rules that all languages share."""

from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Store
from conftest import OpenStore, run_program

#: With this, the store syncs only if it is asked to.
NO_TIMER: dict[str, Any] = {"flush_interval_ms": 3_600_000, "segment_size_bytes": "64K"}


def is_durable(store: Store) -> bool:
    return store.positions().durable_offset == store.max_offset


def fill_and_remove(store: Store) -> None:
    for _ in range(60):
        store.append("orders", bytes(4000))
    store.flush()
    store.remove_before(store.max_offset)


def test_the_tail_of_results_skips_and_asks_for_no_sync(open_store: OpenStore) -> None:
    store = open_store(**NO_TIMER)
    tail = store._own_tail("orders", 0, 0)
    fill_and_remove(store)
    store.append("orders", "last")
    *_, last = iter(lambda: tail.next_message(0), None)
    assert last.text() == "last"
    assert not is_durable(store)


def test_follow_needs_an_offset(store: Store) -> None:
    for arguments in (), (None,):
        with pytest.raises(cairnlog.InvalidArgumentError, match=r"0 for .* max_offset"):
            store.follow(*arguments, topic="orders")


KILLED_WRITER = """
import cairnlog, os, sys
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M", flush_interval_ms="1h")
store.append("orders", "old")
store.flush()
store.append("orders", "unsynced")
if sys.argv[2] == "follows":
    tail, follower = store.tail("orders", 0, timeout=0), store.follow(0, timeout=0)
    list(tail), list(follower)
    print(tail.offset, follower.offset, store.positions().durable_offset, flush=True)
os.kill(os.getpid(), 9)
"""


def test_a_tail_that_resumes_after_a_power_failure_gets_each_new_message(
    directory: Path, open_store: OpenStore
) -> None:
    said = run_program(KILLED_WRITER, directory, "follows").stdout
    queue_offset, physical_offset, durable = map(int, said.split())
    with (directory / "commitlog" / f"{0:020}").open("r+b") as file:
        file.seek(durable)
        file.write(bytes(4096))
    store = open_store()
    for _ in range(3):
        store.append("orders", "new")
    by_queue = store.tail("orders", 0, queue_offset, timeout=0)
    for tail in by_queue, store.follow(physical_offset, timeout=0):
        assert [message.text() for message in tail] == ["new"] * 3


def test_a_durable_scan_returns_the_last_messages_of_a_killed_writer(directory: Path) -> None:
    run_program(KILLED_WRITER, directory, "appends")
    with Store.open_reader(directory) as reader:
        assert [message.text() for message in reader.scan(durable=True)] == ["old", "unsynced"]
