"""A store that is open for reading only, beside the store that writes it."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import cairnlog
from cairnlog import ClosedError, OffsetError, ReadOutcome, Store, StoreNotFoundError, StoreReader
from cairnlog.aio import AsyncStoreReader
from conftest import LONG, mapped_files, open_files, settle, wait_until


def append(store: Store, body: bytes) -> None:
    store.append("t", body, queue_id=3, keys=["7"])


def test_everything_can_be_read(store: Store) -> None:
    append(store, b"first")
    reader = Store.open_reader(store.path, segment_size_bytes=65536)
    assert repr(reader) == f'StoreReader("{store.path}", open)'
    tail, log = reader.tail("t", 3), reader.follow(0)
    for follower in (tail, log):
        message = follower.next_message(LONG)
        assert message is not None and bytes(message.body) == b"first"
    append(store, b"second")
    for follower in (tail, log):
        message = follower.next_message(LONG)
        assert message is not None and bytes(message.body) == b"second"
    with reader.read("t", 3, 1) as batch:
        assert (len(batch), batch.next_offset, batch.max_offset) == (1, 2, 2)
    span = reader.queue_range("t", 3)
    assert span is not None and (span.first, span.next) == (0, 2)
    assert [bytes(message.body) for message in reader.scan()] == [b"first", b"second"]
    assert reader.read_log(reader.max_offset).outcome is ReadOutcome.END_OF_LOG
    assert (reader.topics(), reader.queues_of("t")) == (["t"], [3])
    store.close()
    assert len(reader.query_key("t", "7")) == 2
    found = reader.find_by_message_id("t", reader.read_at(reader.min_offset).offset_message_id)
    assert found is not None and bytes(found.body) == b"first"
    assert reader.offset_at_time("t", 3, 0) == 0
    assert not reader.wait_message("t", 3, 2, 0.01)
    reader.close()
    assert reader.closed


def test_it_cannot_write(store: Store) -> None:
    store.append("t", b"one")
    with Store.open_reader(store.path) as reader:
        assert isinstance(reader, cairnlog.ReadableStore)
        assert isinstance(store, cairnlog.ReadableStore)
        for name in ("append", "flush", "begin_transaction", "remove_expired", "consumer"):
            assert hasattr(store, name)
            with pytest.raises(AttributeError, match=f"StoreReader.* no attribute .{name}."):
                getattr(reader, name)
        with pytest.raises(OffsetError):
            reader.read_at(1 << 40)
        assert (reader.path, reader.segment_size_bytes) == (store.path, store.segment_size_bytes)
    with pytest.raises(ClosedError):
        reader.read("t", 0, 0)
    with pytest.raises(ClosedError):
        reader.tail("t")
    with pytest.raises(ClosedError), reader:
        pass
    reader.close()


def test_where_there_is_nothing(directory: Path) -> None:
    with pytest.raises(StoreNotFoundError):
        Store.open_reader(directory)
    assert not directory.exists()
    with pytest.raises(TypeError):
        StoreReader()


def test_a_close_ends_a_wait(store: Store) -> None:
    store.append("t", b"one")
    reader = Store.open_reader(store.path)
    tail = reader.tail("t")
    assert tail.next_message(LONG) is not None

    async def main() -> None:
        waiting = asyncio.create_task(asyncio.to_thread(tail.next_message))
        await asyncio.sleep(0.05)
        await asyncio.to_thread(reader.close)
        with pytest.raises(ClosedError):
            await waiting

    asyncio.run(main())


def test_with_asyncio(store: Store) -> None:
    async def main() -> None:
        append(store, b"first")
        async with await AsyncStoreReader.open(store.path) as reader:
            async with reader.tail("t", 3) as tail:
                first = await tail.next_message(LONG)
                coming = asyncio.create_task(tail.next_message(LONG))
                waiting = asyncio.create_task(reader.wait_message("t", 3, 1, LONG))
                await asyncio.sleep(0.05)
                assert not coming.done() and not waiting.done()
                append(store, b"second")
                second, came = await coming, await waiting
                assert await tail.next_message(0.05) is None
            assert first is not None and second is not None and came
            assert [bytes(first.body), bytes(second.body)] == [b"first", b"second"]
            assert [bytes(message.body) async for message in reader.scan()] == [b"first", b"second"]
            async for message in reader.follow(reader.min_offset, timeout=0.05):
                assert message.topic == "t"
            with await reader.read("t", 3, 0) as batch:
                assert (len(batch), reader.max_offset > reader.min_offset) == (2, True)
        assert reader.closed
        with pytest.raises(ClosedError):
            await reader.topics()

    asyncio.run(main())


@pytest.mark.needs_linux("/proc")
def test_an_idle_reader_lets_go_of_deleted_files(open_store, directory):
    small = {"consume_queue_file_size_bytes": 40, "max_index_num": 3, "max_hash_slot_num": 3}
    store = open_store(segment_size_bytes="64K", **small)
    for _ in range(10):
        append(store, bytes(20_000))
    settle(store)

    def deleted():
        files = mapped_files(directory) + open_files(directory)
        # A file that was created without a name has a number in its place.
        return [file for file in files if file.endswith("(deleted)") and "/#" not in file]

    with Store.open_reader(directory) as reader:
        held = reader.read_at(0)
        assert len(reader.query_key("t", "7")) == len(list(reader.tail("t", 3, timeout=0))) == 10
        store.remove_before(store.max_offset)
        wait_until(lambda: len(deleted()) <= 1)
        assert held.body == bytes(20_000)
        del held
        assert not deleted()


def test_an_older_copy_of_an_index_file_hides_no_key(open_store, directory):
    def append_ten():
        with open_store(max_hash_slot_num=10, max_index_num=16) as store:
            for _ in range(10):
                append(store, b"x")

    append_ten()
    (path,) = (directory / "index").iterdir()
    older = path.read_bytes()
    append_ten()
    path.write_bytes(older)
    for opening in Store.open_reader, open_store:
        with opening(directory) as opened:
            assert len(opened.query_key("t", "7")) == 20


def test_a_wait_for_a_message_outlasts_a_writer_without_queues(open_store, directory):
    with open_store(consume_queue_enable=False) as store:
        store.append("t", "first")
    with Store.open_reader(directory) as reader, ThreadPoolExecutor() as pool:
        waited = pool.submit(reader.wait_message, "t", 0, 0, LONG)
        with pytest.raises(cairnlog.CorruptionError, match="has no queues"):
            reader.wait_message("t", 0, 0, 0.5)
        open_store(consume_queue_enable=True).close()
        assert waited.result()


def test_a_closed_reader_holds_no_file(directory: Path) -> None:
    with cairnlog.Store.open(directory, segment_size_bytes="64K") as store:
        store.append("orders", "20 pears", keys=["pears"])
    with cairnlog.Store.open_reader(directory) as reader:
        assert len(list(reader.scan())) == len(reader.read("orders", 0, 0)) == 1
    assert mapped_files(directory) + open_files(directory) == []
