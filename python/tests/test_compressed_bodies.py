"""`body` is what was appended, and a compressed body gives its whole content or an error."""

import asyncio
import copy
import struct
from pathlib import Path

import pytest

import cairnlog
from cairnlog import Store
from cairnlog.aio import AsyncStore
from conftest import LONG, OpenStore, append_unchecked, settle, stored_body, stored_sys_flag

TEXT = b"20 pears " * 50
FLAGS = {"lz4": 0x101, "zstd": 0x201}
SKIPPABLE = struct.pack("<II", 0x184D2A50, 4) + bytes(4)


def frame_of(store: Store, content: bytes, compression: str) -> bytes:
    placed = store.append("frames", content, compression=compression)
    return stored_body(store.read_at(placed.physical_offset))


@pytest.mark.parametrize("compression", FLAGS)
def test_each_read_gives_the_body_that_was_appended(store: Store, compression: str) -> None:
    store.append("orders", TEXT, compression=compression, keys=["ada"])
    store.append("later", TEXT, compression=compression, delay=LONG * 10)
    settle(store)
    with store.consumer("audit", "orders") as consumer, Store.open_reader(store.path) as reader:
        found = [
            next(store.scan()),
            next(reader.scan()),
            next(store.tail("orders", 0)),
            store.read("orders", 0, 0)[0],
            store.query_key("orders", "ada")[0],
            store.delays("later").first[0].message,
            consumer.poll(timeout=LONG)[0].message,
            copy.copy(store.read_at(0)),
        ]
    for message in found:
        assert (message.body, message.body.readonly, message.sys_flag) == (TEXT, True, 0)
        assert stored_sys_flag(message) == FLAGS[compression]
        assert len(message.record) == message.size_bytes < len(TEXT)
    assert repr(found[0]).endswith(" bytes, compressed>)")


def test_a_task_gets_the_body_that_was_appended(directory: Path) -> None:
    async def main() -> bytes:
        async with await AsyncStore.open(directory, segment_size_bytes="1M") as store:
            placed = await store.append("orders", TEXT, compression="zstd")
            return bytes((await store.read_at(placed.physical_offset)).body)

    assert asyncio.run(main()) == TEXT


def test_a_body_can_be_forwarded_with_its_sys_flag(store: Store) -> None:
    read = store.read_at(store.append("orders", TEXT, compression="zstd").physical_offset)
    placed = store.append("copies", read.body, sys_flag=read.sys_flag)
    assert store.read_at(placed.physical_offset).content() == TEXT


@pytest.mark.parametrize("compression", FLAGS)
def test_a_body_of_several_frames_is_read_whole(open_store: OpenStore, compression: str) -> None:
    store = open_store(segment_size_bytes="32M", max_message_size_bytes="10M")
    large = bytes(9 << 20)
    small_frame, large_frame = (frame_of(store, it, compression) for it in (TEXT, large))
    for body, content in (small_frame * 2, TEXT * 2), (SKIPPABLE + large_frame, large):
        placed = store.append("orders", body, sys_flag=FLAGS[compression])
        assert store.read_at(placed.physical_offset).body == content


def test_a_pack_of_several_frames_gives_all_its_messages(store: Store) -> None:
    for last in (b"first", b"second"):
        store.append_packed("orders", [TEXT, last])
    first, second = store.scan(unpack=False)
    body = stored_body(first) + stored_body(second)
    store.append("both", body, sys_flag=0x201, properties=first.properties)
    found = [bytes(it.body) for it in store.scan(topic="both")]
    assert found == [TEXT, b"first", TEXT, b"second"]


def test_a_frame_of_lz4_that_is_cut_after_a_block_is_an_error(open_store: OpenStore) -> None:
    store = open_store(append_record_crc=False)
    whole = frame_of(store, bytes(1 << 20), "lz4")
    cut = whole[: 11 + int.from_bytes(whole[7:11], "little")]
    with pytest.raises(cairnlog.InvalidArgumentError, match="ends inside a frame"):
        store.append("orders", cut, sys_flag=0x101)
    message = store.read_at(append_unchecked(store, "orders", cut, 0x101).physical_offset)
    with pytest.raises(cairnlog.CorruptionError, match="ends inside a frame"):
        _ = message.body


def test_an_unreadable_body_fails_no_poll(open_store: OpenStore) -> None:
    store = open_store(append_record_crc=False)
    append_unchecked(store, "orders", b"no zstd", 0x201)
    store.append("orders", b"next")
    settle(store)
    with store.consumer("audit", "orders") as consumer:
        unreadable, other = consumer.poll(2, LONG)
        assert other.message.body == b"next"
        assert stored_body(unreadable.message) == b"no zstd"
        with pytest.raises(cairnlog.CorruptionError, match="cannot be decompressed"):
            _ = unreadable.message.body
