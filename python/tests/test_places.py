"""Stores whose files or directories were moved, replaced or never written."""

import os
import shutil
import struct
from pathlib import Path

import pytest

import cairnlog
from conftest import LONG


def test_a_relative_log_path_is_resolved_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A daemon changes its working directory after it opened the store."""
    elsewhere = tmp_path / "elsewhere"
    (elsewhere / "log").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    with cairnlog.Store.open("store", commit_log_paths="log", segment_size_bytes="64K") as store:
        os.chdir(elsewhere)
        for _ in range(200):
            store.append("t", b"x" * 900)
    assert not list((elsewhere / "log").iterdir())
    os.chdir(tmp_path)
    with cairnlog.Store.open("store", commit_log_paths="log") as store:
        assert sum(1 for _ in store.scan()) == 200


def test_a_comma_in_a_path_is_no_second_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    here, owner = tmp_path / "here", tmp_path / "Smith, John"
    here.mkdir()
    owner.mkdir()
    monkeypatch.chdir(here)
    logs = f"{owner}/log,{tmp_path}/log"
    with cairnlog.Store.open(
        tmp_path / "store", commit_log_paths=logs, segment_size_bytes="64K"
    ) as store:
        for _ in range(200):
            store.append("t", b"x" * 900)
    assert any((owner / "log").iterdir())
    assert any((tmp_path / "log").iterdir())
    assert not any(here.iterdir())


def test_tags_are_found_when_units_have_addresses(tmp_path: Path) -> None:
    """With RocketMQ's enableConsumeQueueExt a unit has an address in place of the tag's hash."""
    with cairnlog.Store.open(tmp_path, segment_size_bytes="64K") as store:
        for tag in ("new", "old"):
            store.append("t", tag.encode(), tag=tag)
    with (tmp_path / "consumequeue/t/0" / ("0" * 20)).open("r+b") as queue:
        for number in range(2):
            queue.seek(20 * number + 12)
            queue.write(struct.pack(">q", 20 * number - (1 << 63)))
    with cairnlog.Store.open_reader(tmp_path) as reader:
        found = reader.read("t", 0, 0, filter="new")
        assert [message.body for message in found] == [b"new"]


@pytest.mark.parametrize("same", [True, False])
def test_a_reader_notices_that_the_store_was_replaced(tmp_path: Path, same: bool) -> None:
    """A backup replaces the store. The reader continues with it, unless the backup lacks messages
    that the reader has already read."""
    path, backup = tmp_path / "store", tmp_path / "backup"

    def append(body: bytes) -> None:
        with cairnlog.Store.open(path, segment_size_bytes="64K") as store:
            store.append("t", body)

    append(b"one")
    if not same:
        shutil.copytree(path, backup)
        append(b"lost")
    with cairnlog.Store.open_reader(path) as reader:
        tail = reader.tail("t")
        while tail.next_message(0.01) is not None:
            pass
        if same:
            shutil.copytree(path, backup)
        path.rename(tmp_path / "broken")
        backup.rename(path)
        append(b"two")
        if same:
            message = tail.next_message(LONG)
            assert message is not None and message.body == b"two"
        else:
            with pytest.raises(cairnlog.CorruptionError, match="open the reader again"):
                tail.next_message(LONG)
