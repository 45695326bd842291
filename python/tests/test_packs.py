"""Compressed messages and packs, in each kind of store and with the features for jobs."""

import asyncio
import pickle
from collections import UserDict
from contextlib import closing
from types import MappingProxyType

import pytest

import cairnlog
from cairnlog import Message
from cairnlog.aio import AsyncStore
from conftest import LONG, SHARED, settle, stored_sys_flag

TEXT = "20 pears, " * 50
BODIES = [b"order %d of 20 pears" % number for number in range(100)]


def bodies(messages):
    return [bytes(message.body) for message in messages]


@pytest.fixture(params=["exclusive", "log-alone", "leader", "client"])
def any_store(request, open_store, start):
    if request.param == "client":
        start()
    if request.param in ("leader", "client"):
        return open_store(**SHARED)
    return open_store(consume_queue_enable=request.param == "exclusive")


@pytest.mark.parametrize(("compression", "sys_flag"), [("lz4", 0x101), ("zstd", 0x201)])
def test_each_append_compresses(any_store, compression, sys_flag):
    store = any_store
    message = pickle.loads(pickle.dumps(Message("orders", TEXT, compression=compression)))
    store.append("orders", TEXT, compression=compression)
    store.append_async("orders", TEXT, compression=compression).result(LONG)
    store.append_if("orders", TEXT, 2, compression=compression)
    store.queue("orders", 0).append(TEXT, compression=compression)
    store.append_many([message, message])
    store.flush()
    found = [(stored_sys_flag(it), it.text()) for it in store.scan(topic="orders")]
    assert found == [(sys_flag, TEXT)] * 6
    assert bodies(store.scan(topic="orders", unpack=True)) == [TEXT.encode()] * 6


def test_a_pack_takes_bodies_messages_and_encoded_items(any_store):
    store = any_store
    tagged = Message("orders", "1 fig", tag="paid")
    placed = store.append_packed("orders", [b"a", "b", {"c": 1}, tagged], keys=["pack-1"])
    store.append_packed("orders", cairnlog.encode_batch([tagged]), compression=None)
    store.append_packed("orders", iter(BODIES), compression="lz4")
    store.flush()
    assert [stored_sys_flag(it) for it in store.scan(topic="orders")][1:] == [0, 0x101]
    messages = list(store.scan(topic="orders", unpack=True))
    assert bodies(messages) == [b"a", b"b", b'{"c":1}', b"1 fig", b"1 fig", *BODIES]
    assert [it.end_offset for it in messages[:4]] == [placed.physical_offset] * 3 + [
        placed.end_offset
    ]
    assert pickle.loads(pickle.dumps(messages[:4])) == messages[:4]
    assert (
        pickle.loads(pickle.dumps(store.read_at(placed.physical_offset))).unpack() == messages[:4]
    )
    assert bodies(store.scan(filter="paid", unpack=True)) == [b"1 fig"] * 2
    scan = store.scan(topic="orders", unpack=True)
    assert [it for contents in iter(scan.next_contents, []) for it in contents] == bodies(messages)


def test_what_is_refused_stores_nothing(any_store):
    store = any_store
    compressed = Message("orders", TEXT, compression="zstd")
    with pytest.raises(cairnlog.InvalidArgumentError, match='"lz4" or "zstd"'):
        store.append("orders", TEXT, compression="gzip")
    for call in (
        lambda: store.append_batch("orders", [compressed]),
        lambda: store.append_batch("orders", [Message("orders", "x")], compression="lz4"),
        lambda: store.append_packed("orders", [compressed]),
    ):
        with pytest.raises(cairnlog.InvalidMessageError, match="cannot be compressed"):
            call()
    with pytest.raises(cairnlog.InvalidMessageError, match="no messages"):
        store.append_packed("orders", [])
    with pytest.raises(cairnlog.InvalidMessageError, match="before its compression"):
        store.append_packed("orders", [bytes(1 << 20)] * 5)
    assert list(store.scan(topic="orders")) == []
    with pytest.raises(cairnlog.InvalidMessageError, match="before its compression"):
        store.append_many([compressed, Message("orders", bytes(5 << 20), compression="lz4")])
    store.flush()
    assert len(list(store.scan(topic="orders"))) == 1


def test_an_empty_message_is_refused_with_its_index(any_store):
    messages = [Message("orders", body) for body in ("a", "b", "")]
    for call in (
        lambda: any_store.append_packed("orders", ["a", "b", ""]),
        lambda: any_store.append_packed("orders", messages),
        lambda: any_store.append_batch("orders", messages),
    ):
        with pytest.raises(cairnlog.InvalidMessageError, match="the message at index 2 is empty"):
            call()


def test_a_copy_stays_a_pack_and_another_body_cannot_become_one(store):
    pack = store.read_at(store.append_packed("orders", BODIES).physical_offset)
    store.append("copies", pack.content(), properties=pack.properties, compression="lz4")
    store.append("copies", pack.body, properties=pack.properties, sys_flag=pack.sys_flag)
    store.append("copies", "an answer", properties=pack.properties)
    assert bodies(store.scan(topic="copies", unpack=True)) == [*BODIES, *BODIES, b"an answer"]


def test_a_pack_is_one_job_through_a_delay_a_retry_and_a_dead_letter(open_store):
    store = open_store(preset="jobs")
    options = {"retry_delays": [0.01], "max_reconsume_times": 1, "timeout": LONG}
    with closing(store.consumer("billing", "orders", **options)) as worker:
        placed = store.append_packed("orders", BODIES, delay=0.01, unique_key="once", keys=["k"])
        assert store.append_packed("orders", BODIES, unique_key="once").repeated
        for _ in range(2):
            job = next(worker)
            assert bodies(job.message.unpack()) == BODIES
            job.retry_later()
        store.retry_dead_letter("billing", placed.offset_message_id)
        job = next(worker)
        assert bodies(job.message.unpack()) == BODIES
        job.acknowledge()
    store.append_packed("orders", BODIES, delay=LONG, keys=["later"])
    store.append_packed("orders", BODIES, delay=LONG, debounce_key="d")
    store.append_packed("orders", BODIES, delay=LONG, debounce_key="d")
    assert store.cancel("orders", key="later")
    settle(store)
    # No record of the store has the mark without the body.
    scan = store.scan(unpack=True, on_damage="skip")
    assert len(list(scan)) > len(BODIES)
    assert scan.skipped == []


def test_transactions_and_series_are_compressed(store):
    with store.begin_transaction(Message("orders", TEXT, compression="zstd")):
        pass
    store.every("1h", "reports", TEXT, key="hourly", compression="lz4")
    settle(store)
    (committed,) = store.scan(topic="orders")
    assert (stored_sys_flag(committed) & 0x701, committed.text()) == (0x201, TEXT)
    (series,) = store.delays("reports").first
    assert (stored_sys_flag(series.message), series.message.text()) == (0x101, TEXT)


def test_a_task_packs_and_unpacks(directory):
    async def main():
        async with await AsyncStore.open(directory, segment_size_bytes="1M") as store:
            await store.append_packed("orders", BODIES)
            await store.send("orders", TEXT, compression="zstd")
            found = [message async for message in store.scan(unpack=True)]
            assert bodies(found) == [*BODIES, TEXT.encode()]

    asyncio.run(main())


@pytest.mark.parametrize(
    "items",
    [
        "one line",
        {"order": 1},
        frozendict(order=1),
        MappingProxyType({"order": 1}),
        UserDict(order=1),
    ],
)
def test_one_body_is_no_list_of_bodies(store, items):
    with pytest.raises(TypeError, match="must be a list of bodies"):
        store.append_packed("orders", items)
