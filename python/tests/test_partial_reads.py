"""Reads that return less than everything, because of a limit or because a part is missing."""

from collections.abc import Callable
from pathlib import Path

import pytest

import cairnlog
from cairnlog import ReadOutcome, Store
from conftest import LONG, OpenStore, settle


def test_a_read_of_the_log_is_limited_in_bytes_after_its_first_message(store: Store) -> None:
    for _ in range(3):
        store.append("orders", bytes(1000))
    assert len(store.read_log(0, max_bytes=1)) == 1
    assert len(store.read_log(0, max_bytes=2500)) == 2


def test_a_missing_queue_file_is_skipped(open_store: OpenStore, directory: Path) -> None:
    # Each file of the queue has ten messages.
    with open_store(consume_queue_file_size_bytes=200) as store:
        for _ in range(40):
            store.append("orders", b"x")
        settle(store)
    store = open_store(consume_queue_file_size_bytes=200, max_open_queue_files=1)
    # Now the last file is the one that stays open.
    assert store.read("orders", 0, 39).outcome is ReadOutcome.FOUND
    (directory / "consumequeue" / "orders" / "0" / f"{200:020}").unlink()
    with store.read("orders", 0, 13) as batch:
        assert batch.outcome is ReadOutcome.OFFSET_FOUND_NULL
        assert (len(batch), batch.next_offset) == (0, 20)
    with store.tail("orders", 0, 8, timeout=LONG) as tail:
        assert [next(tail).queue_offset for _ in range(4)] == [8, 9, 20, 21]


def test_a_store_without_queues_can_only_be_scanned(open_store: OpenStore, directory: Path) -> None:
    store = open_store(consume_queue_enable=False)
    store.append("orders", b"x", keys=["42"])
    uses: list[Callable[[], object]] = [
        lambda: store.read("orders", 0, 0),
        lambda: store.tail("orders"),
        store.topics,
        lambda: store.query_key("orders", "42"),
    ]
    for use in uses:
        with pytest.raises(cairnlog.InvalidArgumentError):
            use()
    assert [bytes(message.body) for message in store.scan()] == [b"x"]
    store.close()
    assert not (directory / "consumequeue").exists()


def test_a_store_without_an_index_refuses_keys(open_store: OpenStore) -> None:
    store = open_store(message_index_enable=False)
    store.append("orders", b"x", keys=["42"])
    settle(store)
    assert len(store.read("orders", 0, 0)) == 1
    with pytest.raises(cairnlog.InvalidArgumentError, match="index"):
        store.query_key("orders", "42")


def test_a_reader_of_an_empty_store_sees_the_first_message(store: Store, directory: Path) -> None:
    with Store.open_reader(directory) as reader:
        store.append("orders", b"first")
        message = reader.tail("orders").next_message(LONG)
        assert message is not None
        assert message.body == b"first"
