"""The store warns if it may have missed messages, cannot keep its limit, or copies damage."""

import logging
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from conftest import OpenStore, logged, settle, wait_until


@pytest.fixture
def warnings() -> Iterator[list[str]]:
    found: list[str] = []

    def note(record: logging.LogRecord) -> None:
        if record.levelno >= logging.WARNING:
            found.append(record.getMessage())

    with logged(note):
        yield found


def test_a_tail_without_queues_says_that_it_may_have_missed_messages(
    open_store: OpenStore, warnings: list[str]
) -> None:
    store = open_store(segment_size_bytes="64K", consume_queue_enable=False, strict_tail=False)
    appended = [store.append("changes", "x" * 1000) for _ in range(200)]
    store.flush()
    store.remove_before(appended[-1].end_offset)
    assert next(store.follow(appended[9].end_offset, topic="changes")).queue_offset > 10
    wait_until(lambda: any("strict_tail" in text for text in warnings))


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"segment_size_bytes": "64K"}, "retention_enable=true"),
        ({"segment_size_bytes": "4M", "retention_enable": True}, "segment_size_bytes"),
    ],
)
def test_opening_names_the_option_that_the_limit_needs(
    open_store: OpenStore, warnings: list[str], options: dict[str, Any], named: str
) -> None:
    open_store(max_total_bytes="4M", **options).close()
    wait_until(lambda: any("max_total_bytes" in text and named in text for text in warnings))


@pytest.mark.parametrize("has_older_copy", [False, True])
def test_a_backup_copies_damage_and_says_so(
    directory: Path, open_store: OpenStore, warnings: list[str], has_older_copy: bool
) -> None:
    copy = directory.with_name("copy")
    with open_store() as store:
        store.append("orders", "first")
        settle(store)
        if has_older_copy:
            cairnlog.backup(directory, copy)
        appended = [store.append("orders", f"order {number}") for number in range(100)]
    with (directory / "commitlog" / ("0" * 20)).open("r+b") as file:
        file.seek(appended[10].physical_offset + 4)
        file.write(b"?")
    assert cairnlog.backup(directory, copy).end_offset == appended[-1].end_offset
    wait_until(lambda: any("damaged" in text for text in warnings))
    restored = open_store(copy)
    assert len(list(restored.scan(appended[11].physical_offset))) == 89
    with pytest.raises(cairnlog.CorruptionError):
        restored.read_at(appended[10].physical_offset)
