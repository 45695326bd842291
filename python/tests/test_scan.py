"""Iterates over the log to its end, and follows it."""

import threading
import time
import zlib
from pathlib import Path

import pytest

import cairnlog
from cairnlog import Store
from conftest import LONG, OpenStore, append_unchecked


def test_a_scan_goes_on_when_there_is_more(store: Store) -> None:
    scan = store.scan()
    assert list(scan) == []
    placed = store.append("orders", b"x")
    assert scan.offset == placed.physical_offset
    assert [bytes(message.body) for message in scan] == [b"x"]
    assert scan.offset == placed.end_offset


def test_next_message_waits_for_its_time(store: Store) -> None:
    with store.scan() as scan:
        started = time.monotonic()
        assert scan.next_message(0.05) is None
        assert time.monotonic() - started >= 0.04
        assert scan.next_message(0) is None
        store.append("orders", b"x")
        found = scan.next_message()
        assert found is not None
        assert bytes(found.body) == b"x"
    with pytest.raises(cairnlog.ClosedError):
        scan.next_message(0)
    with pytest.raises(cairnlog.ClosedError):
        next(scan)


def test_a_tail_gives_what_is_appended_later(store: Store) -> None:
    store.append("orders", b"before")
    tail = store.follow(store.max_offset, timeout=LONG)
    writer = threading.Thread(target=lambda: [store.append("orders", b"%d" % n) for n in range(50)])
    writer.start()
    bodies = [bytes(next(tail).body) for _ in range(50)]
    writer.join()
    assert bodies == [b"%d" % n for n in range(50)]


def test_an_iterator_keeps_its_store_alive(directory: Path) -> None:
    with cairnlog.Store.open(directory, segment_size_bytes="1M") as first:
        first.append("orders", b"x")
    scan = cairnlog.Store.open(directory).scan()
    assert [bytes(message.body) for message in scan] == [b"x"]
    queue = cairnlog.Store.open(directory.parent / "other", segment_size_bytes="1M").queue("a", 0)
    assert queue.append(b"x").queue_offset == 0


def test_a_scan_of_a_store_closed_meanwhile_raises(open_store: OpenStore) -> None:
    store = open_store()
    store.append("orders", b"x")
    scan, tail = store.scan(), store.follow(0)
    store.close()
    for iterator in (scan, tail):
        with pytest.raises(cairnlog.ClosedError):
            next(iterator)


def test_threads_share_a_scan(store: Store) -> None:
    for n in range(400):
        store.append("orders", b"%d" % n)
    scan = store.scan()
    found: list[bytes] = []

    def take() -> None:
        for message in scan:
            found.append(bytes(message.body))

    threads = [threading.Thread(target=take) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(found, key=int) == [b"%d" % n for n in range(400)]


def test_a_scan_starts_at_a_record(store: Store) -> None:
    store.append("orders", b"x")
    with pytest.raises(cairnlog.Error):
        list(store.scan(4))


def contents_of(scan: cairnlog.Scan) -> list[bytes]:
    """All contents up to the end, or up to the timeout of a tail."""
    return [content for contents in iter(scan.next_contents, []) for content in contents]


def test_contents_come_once_and_in_order(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes=256 * 1024)
    # They fill several lists and files, and one is larger than a list.
    bodies = [b"%d" % number * (40_000 if number == 70 else 50) for number in range(3000)]
    placed = [store.append(["a", "b"][number % 2], body) for number, body in enumerate(bodies)]
    scan = store.scan()
    assert next(scan).content() == bodies[0]
    assert scan.next_contents() == bodies[1:70]
    assert scan.offset == placed[70].physical_offset
    assert scan.next_contents() == [bodies[70]]
    assert next(scan).content() == bodies[71]
    assert contents_of(scan) == bodies[72:]
    assert scan.offset == placed[-1].end_offset
    assert contents_of(store.scan(topic="b")) == bodies[1::2]
    with Store.open_reader(store.path) as reader:
        tail = reader.follow(0, topic="a", timeout=0)
        assert contents_of(tail) == bodies[::2]
    with pytest.raises(cairnlog.ClosedError):
        tail.next_contents()
    scan.close()
    with pytest.raises(cairnlog.ClosedError):
        scan.next_contents()


def test_contents_of_a_tail_are_waited_for(store: Store) -> None:
    tail = store.follow(store.max_offset, timeout=LONG)
    writer = threading.Thread(target=lambda: store.append("orders", b"later"))
    writer.start()
    assert tail.next_contents() == [b"later"]
    writer.join()


def test_contents_are_decompressed(open_store: OpenStore) -> None:
    store = open_store(append_record_crc=False)
    packed = zlib.compress(b"pears")
    for body, sys_flag in [(b"a", 0), (packed, 0x301), (packed[:5], 0x301), (b"b", 0)]:
        append_unchecked(store, "orders", body, sys_flag)
    scan = store.scan()
    assert scan.next_contents() == [b"a"]
    assert scan.next_contents() == [b"pears"]
    with pytest.raises(cairnlog.CorruptionError):
        scan.next_contents()
    assert contents_of(scan) == [b"b"]


def test_contents_end_before_a_damaged_record(store: Store) -> None:
    placed = [store.append("orders", b"%d" % number) for number in range(5)]
    store.flush()
    with (Path(store.path) / "commitlog" / ("0" * 20)).open("r+b") as file:
        file.seek(placed[3].physical_offset + 88)
        file.write(b"x")
    scan = store.scan()
    assert scan.next_contents() == [b"0", b"1", b"2"]
    for _ in range(2):
        with pytest.raises(cairnlog.CorruptionError):
            scan.next_contents()
        assert scan.offset == placed[3].physical_offset


def test_contents_of_the_present_file_survive_retention(open_store: OpenStore) -> None:
    size = 256 * 1024
    store = open_store(segment_size_bytes=size, strict_tail=False)
    bodies = [b"%04d" % number * 250 for number in range(600)]
    files = [store.append("orders", body).physical_offset // size for body in bodies]
    store.flush()
    tail = store.follow(0, timeout=0)
    first = tail.next_contents()
    assert store.remove_before(2 * size).files == 2
    kept = [body for body, file in zip(bodies, files, strict=True) if file != 1]
    assert first + contents_of(tail) == kept
