"""Backups of stores in use, and the destinations and options that they refuse."""

from pathlib import Path

import pytest

import cairnlog


def bodies(path: Path) -> list[bytes]:
    with cairnlog.Store.open(path, create_if_missing=False) as store:
        assert store.recovery_report.clean_stop
        return [bytes(message.body) for message in store.scan()]


def test_an_open_store_is_copied_again_and_again(tmp_path: Path) -> None:
    path, copy = tmp_path / "store", tmp_path / "copy"
    with cairnlog.Store.open(path, segment_size_bytes="64K") as store:
        store.append("orders", b"one")
        first = cairnlog.backup(path, copy)
        placed = store.append("orders", b"two")
        second = cairnlog.backup(path, copy)
        assert second.bytes_copied == placed.size_bytes
        assert (first.end_offset, second.end_offset) == (placed.physical_offset, placed.end_offset)
        assert repr(second).startswith(f"BackupReport(min_offset=0, end_offset={placed.end_offset}")
    assert bodies(copy) == [b"one", b"two"]


def test_a_log_in_another_directory_is_copied(tmp_path: Path) -> None:
    log = tmp_path / "log"
    with cairnlog.Store.open(
        tmp_path / "store", commit_log_paths=log, segment_size_bytes="64K"
    ) as store:
        store.append("orders", b"one")
        cairnlog.backup(tmp_path / "store", tmp_path / "copy", commit_log_paths=log)
    assert bodies(tmp_path / "copy") == [b"one"]


def test_what_cannot_be_written_to_is_named(tmp_path: Path) -> None:
    path = tmp_path / "store"
    with pytest.raises(cairnlog.StoreNotFoundError):
        cairnlog.backup(path, tmp_path / "copy")
    with cairnlog.Store.open(path, segment_size_bytes="64K") as store:
        store.append("orders", b"one")
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos" / "cat.jpeg").touch()
    with pytest.raises(cairnlog.InvalidArgumentError, match=r"photos: .*cat\.jpeg"):
        cairnlog.backup(path, tmp_path / "photos")
    cairnlog.backup(path, tmp_path / "copy")
    with cairnlog.Store.open(tmp_path / "copy"), pytest.raises(cairnlog.LockedError):
        cairnlog.backup(path, tmp_path / "copy")


def test_updates_keep_the_messages_that_the_store_has_lost_since(tmp_path: Path) -> None:
    path, copy = tmp_path / "store", tmp_path / "copy"
    with cairnlog.Store.open(path, segment_size_bytes="1M") as store:
        starts = [store.append("orders", str(number)).physical_offset for number in range(100)]
        cairnlog.backup(path, copy)
        starts += [store.append("orders", "new").physical_offset for _ in range(10)]
    with (path / "commitlog" / f"{0:020}").open("r+b") as log:
        for first, end in (20, 90), (103, 106):
            log.seek(starts[first])
            log.write(bytes(starts[end] - starts[first]))
    for _ in range(3):
        cairnlog.backup(path, copy)
        with cairnlog.Store.open_reader(copy) as reader:
            assert [int(reader.read_at(at).text()) for at in starts[:100]] == list(range(100))
            assert reader.read_at(starts[-1]).text() == "new"


def test_an_update_after_a_repair_sets_the_cut_messages_aside(tmp_path: Path) -> None:
    path, copy = tmp_path / "store", tmp_path / "copy"
    with cairnlog.Store.open(path, segment_size_bytes="64K") as store:
        ends = [store.append("orders", body).end_offset for body in ("kept", "damaged", "<cut>")]
    with (path / "commitlog" / f"{0:020}").open("r+b") as log:
        log.seek(ends[0] + 90)
        log.write(b"?")
    cairnlog.backup(path, copy)
    (path / "checkpoint").unlink()
    with cairnlog.Store.open(path, damage_policy="truncate") as store:
        store.append("orders", "new")
    for _ in range(2):
        cairnlog.backup(path, copy)
        assert bodies(copy) == [b"kept", b"new"]
        (dropped,) = (copy / "backup-dropped").iterdir()
        assert b"<cut>" in dropped.read_bytes()
