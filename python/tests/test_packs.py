"""Compressed messages and packs, in each kind of store and with the features for jobs."""

import asyncio
import pickle
from collections import UserDict
from contextlib import closing
from itertools import islice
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
    assert [stored_sys_flag(it) for it in store.scan(topic="orders", unpack=False)][1:] == [
        0,
        0x101,
    ]
    messages = list(store.scan(topic="orders"))
    assert bodies(messages) == [b"a", b"b", b'{"c":1}', b"1 fig", b"1 fig", *BODIES]
    assert [it.end_offset for it in messages[:4]] == [1, 2, 3, placed.end_offset]
    assert pickle.loads(pickle.dumps(messages[:4])) == messages[:4]
    assert pickle.loads(pickle.dumps(next(store.scan(unpack=False)))).unpack() == messages[:4]
    assert bodies(store.scan(filter="paid")) == [b"1 fig"] * 2
    scan = store.scan(topic="orders")
    assert [it for contents in iter(scan.next_contents, []) for it in contents] == bodies(messages)


@pytest.mark.parametrize("reverse", [False, True])
def test_pages_advance_through_packs(any_store, reverse):
    any_store.append_packed("orders", BODIES[:60])
    any_store.append_packed("orders", BODIES[60:])
    position, shown = None, []
    for _ in range(15):
        scan = any_store.scan(position, topic="orders", reverse=reverse)
        shown += islice(scan, 7)
        position = scan.offset
    assert bodies(shown) == (BODIES[::-1] if reverse else BODIES)
    assert [any_store.read_at(it.physical_offset) for it in shown] == shown


def test_equal_messages_of_a_pack_have_their_own_ids(store):
    store.append_packed("doors", ["the door has opened"] * 5000)
    messages = list(store.follow(0, topic="doors", timeout=0))
    assert len({it.offset_message_id for it in messages}) == 5000
    assert store.find_by_message_id("doors", messages[4321].offset_message_id) == messages[4321]


def test_a_key_finds_its_messages_in_a_pack(store, directory):
    events = [Message("trail", f"event {it}", keys=[f"account-{it % 5}"]) for it in range(50)]
    store.append_packed("trail", events)
    store.flush()
    with cairnlog.Store.open_reader(directory) as reader:
        for found in (reader.query_key("trail", "account-3"), store.scan(key="account-3")):
            assert [it.text() for it in found] == [f"event {it}" for it in range(3, 50, 5)]


def test_a_whole_pack_is_no_text(store):
    store.append_packed("orders", BODIES, queue_id=0)
    with store.consumer("billing", "orders", timeout=LONG) as worker:
        for pack in (next(worker).message, store.read("orders", 0, 0)[0]):
            for read in (pack.text, pack.json):
                with pytest.raises(cairnlog.InvalidArgumentError, match=r"unpack\(\)"):
                    read()
            assert bodies(pack.unpack()) == BODIES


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
    store.append_packed("orders", BODIES)
    [pack] = store.scan(unpack=False)
    store.append("copies", pack.content(), properties=pack.properties, compression="lz4")
    store.append("copies", pack.body, properties=pack.properties, sys_flag=pack.sys_flag)
    store.append("copies", "an answer", properties=pack.properties)
    *packed, answer = store.scan(topic="copies")
    assert (bodies(packed), answer.text(), answer.properties) == (BODIES * 2, "an answer", {})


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
    for topic in (None, "%RETRY%billing", "%DLQ%billing"):
        scan = store.scan(topic=topic, unpack=True, on_damage="skip")
        assert len(list(scan)) >= len(BODIES)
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
            found = [message async for message in store.scan()]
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
