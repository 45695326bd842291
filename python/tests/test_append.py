"""Appends: every form of body and field is stored as given, and each refusal has its own status."""

import array
import collections
import copy
import pickle
import socket
import struct
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType
from typing import Any

import numpy
import pytest
from prometheus_client import CollectorRegistry, generate_latest

import cairnlog
from cairnlog import Message, Status, Store
from cairnlog.prometheus import StoreCollector
from conftest import LONG, USES_LINUX, OpenStore, wait_until


def test_every_field_comes_back(store: Store) -> None:
    placed = store.append(
        "orders",
        b"20 pears",
        queue_id=3,
        tag="new",
        keys=["42", "43"],
        properties={"colour": "gr\u00fcn"},
        flag=-7,
        sys_flag=2,
        born_timestamp_ms=1_700_000_000_123,
        born_host=("10.1.2.3", 4567),
        reconsume_times=2,
        prepared_transaction_offset=99,
    )
    message = store.read_at(placed.physical_offset)
    assert bytes(message.body) == b"20 pears"
    assert (message.topic, message.queue_id, message.queue_offset) == ("orders", 3, 0)
    assert (message.tag, message.keys) == ("new", ["42", "43"])
    assert message.properties["colour"] == "gr\u00fcn"
    assert message.property("colour") == "gr\u00fcn"
    assert message.property("none") is None
    assert (message.flag, message.reconsume_times) == (-7, 2)
    assert message.sys_flag == 2
    assert (message.magic, message.body_crc) == (-626843481, zlib.crc32(b"20 pears"))
    assert message.prepared_transaction_offset == 99
    assert message.born_timestamp_ms == 1_700_000_000_123
    assert message.born_host == ("10.1.2.3", 4567)
    assert message.store_host == placed.store_host
    assert (placed.store_host[0][:4], placed.store_host[1]) == ("127.", 10911)
    assert message.store_timestamp_ms == placed.store_timestamp_ms
    assert message.offset_message_id == placed.offset_message_id
    assert (message.physical_offset, message.end_offset) == (0, placed.end_offset)
    assert message.size_bytes == placed.size_bytes == len(message.record)
    assert placed.message_count == 1
    assert "orders" in repr(message)
    assert "physical_offset=0" in repr(placed)


def test_ipv6_producers_are_stored(store: Store) -> None:
    placed = store.append("orders", b"x", born_host=("2001:db8::1", 9))
    assert store.read_at(placed.physical_offset).born_host == ("2001:db8::1", 9)
    with pytest.raises(cairnlog.InvalidArgumentError, match="IP address"):
        store.append("orders", b"x", born_host=("localhost", 9))


# Its items are not bytes, and its memory is not contiguous.
TABLE = numpy.arange(6, dtype=">i4").reshape(2, 3).T

BODIES: list[tuple[Any, bytes]] = [
    (b"\x00\x01\xff", b"\x00\x01\xff"),
    (bytearray(b"abc"), b"abc"),
    (memoryview(b"abcdef")[1:3], b"bc"),
    (memoryview(b"abcdef")[::2], b"ace"),
    (array.array("H", [1, 2]), array.array("H", [1, 2]).tobytes()),
    (numpy.arange(5, dtype=numpy.uint8), bytes(range(5))),
    (TABLE, TABLE.tobytes()),
]


@pytest.mark.parametrize(("body", "expected"), BODIES, ids=lambda value: type(value).__name__)
def test_any_buffer_is_a_body(store: Store, body: Any, expected: bytes) -> None:
    placed = store.append("orders", body)
    assert bytes(store.read_at(placed.physical_offset).body) == expected
    assert Message("orders", body).body == expected


def test_a_result_can_be_copied_and_sent(store: Store) -> None:
    placed = store.append("orders", b"x", queue_id=3)
    assert copy.deepcopy(placed) == copy.copy(placed) == placed
    sent = pickle.loads(pickle.dumps(placed))
    assert sent == placed
    assert sent.store_host == placed.store_host


def test_a_body_read_from_the_store_can_be_appended(store: Store) -> None:
    first = store.append("orders", b"again")
    second = store.append("copies", store.read_at(first.physical_offset).body)
    assert bytes(store.read_at(second.physical_offset).body) == b"again"


@pytest.mark.parametrize("body", [None, 5, ("a",), {"a"}])
def test_other_bodies_are_refused(store: Store, body: Any) -> None:
    with pytest.raises(TypeError):
        store.append("orders", body)
    assert store.positions().max_offset == 0


REFUSED: list[tuple[dict[str, Any], Status]] = [
    ({"topic": ""}, Status.TOPIC_EMPTY),
    ({"body": b""}, Status.BODY_EMPTY),
    ({"properties": {"p": "v" * 33_000}}, Status.PROPERTIES_TOO_LARGE),
    ({"queue_id": -1}, Status.QUEUE_ID_ILLEGAL),
]


@pytest.mark.parametrize(("arguments", "status"), REFUSED, ids=lambda value: str(value)[:30])
def test_each_refusal_has_its_status(
    store: Store, arguments: dict[str, Any], status: Status
) -> None:
    whole = {"topic": "orders", "body": b"x"} | arguments
    with pytest.raises(cairnlog.InvalidMessageError) as caught:
        store.append(**whole)
    assert caught.value.status is status
    with pytest.raises(cairnlog.InvalidMessageError) as caught:
        store.append_async(**whole)
    assert caught.value.status is status
    assert store.positions().max_offset == 0


def test_keyword_arguments_are_checked(store: Store) -> None:
    with pytest.raises(TypeError, match="colour"):
        store.append("orders", b"x", colour="red")  # type: ignore[call-arg]
    with pytest.raises(TypeError, match="list of str"):
        store.append("orders", b"x", keys="42")
    with pytest.raises(TypeError):
        store.append("orders", b"x", properties={"a": 1})  # type: ignore[dict-item]
    with pytest.raises(TypeError):
        store.append("orders", b"x", properties=["a"])  # type: ignore[arg-type]
    with pytest.raises(TypeError):
        Store()


@pytest.mark.parametrize(
    "properties", [collections.ChainMap({"a": "1"}, {"b": "2"}), frozendict(a="1", b="2")]
)
def test_properties_are_any_mapping_and_keys_any_iterable(
    store: Store, properties: Mapping[str, str]
) -> None:
    placed = store.append("orders", b"x", properties=properties, keys=iter(("k", "l")))
    message = store.read_at(placed.physical_offset)
    assert {"a": "1", "b": "2"}.items() <= message.properties.items()
    assert message.keys == ["k", "l"]


def test_many_are_appended_in_order(store: Store) -> None:
    messages = [Message("orders", f"{n}".encode(), queue_id=n % 3) for n in range(100)]
    placed = store.append_many(iter(messages))
    assert [bytes(message.body) for message in store.scan()] == [m.body for m in messages]
    assert [p.queue_offset for p in placed[:6]] == [0, 0, 0, 1, 1, 1]
    assert placed[1].physical_offset == placed[0].end_offset
    assert store.append_many([]) == []
    with pytest.raises(TypeError):
        store.append_many([b"no message"])  # type: ignore[list-item]


def test_many_stop_at_the_first_refusal_and_tell_what_was_stored(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    messages = [Message("orders", body) for body in (b"a", b"b", b"", b"c")]
    with pytest.raises(cairnlog.InvalidMessageError) as caught:
        store.append_many(messages)
    assert caught.value.status is Status.BODY_EMPTY
    assert [bytes(store.read_at(p.physical_offset).body) for p in caught.value.results] == [
        b"a",
        b"b",
    ]
    assert len(list(store.scan())) == 2


def test_a_batch_becomes_consecutive_records(store: Store) -> None:
    items = cairnlog.encode_batch(
        Message("orders", body, tag="t", keys=["k"], properties={"p": "v"}, flag=5)
        for body in (b"a", b"b", b"c")
    )
    placed = store.append_batch("orders", items, queue_id=2)
    assert placed.message_count == 3
    found = list(store.scan())
    assert [bytes(message.body) for message in found] == [b"a", b"b", b"c"]
    assert [message.queue_offset for message in found] == [0, 1, 2]
    assert all(message.tag == "t" and message.keys == ["k"] for message in found)
    assert all(message.property("p") == "v" and message.flag == 5 for message in found)


def test_an_inner_batch_becomes_one_record(store: Store) -> None:
    items = cairnlog.encode_batch(Message("orders", body) for body in (b"a", b"b"))
    placed = store.append_inner_batch("orders", items)
    (found,) = store.scan(unpack=False)
    assert bytes(found.body) == items
    assert found.property("INNER_NUM") == "2"
    assert store.next_queue_offset("orders", 0) == placed.queue_offset + 2


def test_malformed_batches_are_refused(store: Store) -> None:
    items = cairnlog.encode_batch([Message("orders", b"a")])
    for append in (store.append_batch, store.append_inner_batch):
        with pytest.raises(cairnlog.InvalidMessageError) as caught:
            append("orders", items[:-1])
        assert caught.value.status is Status.BATCH_ILLEGAL
    with pytest.raises(cairnlog.InvalidMessageError) as caught:
        cairnlog.encode_batch([Message("orders", b"a", properties={"p": ""})])
    assert caught.value.status is Status.PROPERTIES_ILLEGAL


def test_what_a_batch_cannot_keep_of_a_message_is_refused() -> None:
    first = Message("orders", b"a", queue_id=0)
    others = {
        "another topic": Message("invoices", b"b"),
        "another queue_id": Message("orders", b"b", queue_id=1),
        "another sys_flag": Message("orders", b"b", sys_flag=1),
        "cannot have a delay": Message("orders", b"b", delay_level=3),
        "have a delay": Message("orders", b"b", properties={"DELAY": "3"}),
    }
    for text, other in others.items():
        with pytest.raises(cairnlog.InvalidMessageError, match=text) as caught:
            cairnlog.encode_batch([first, other])
        assert caught.value.status is Status.BATCH_ILLEGAL


@pytest.mark.parametrize("call", ["append_batch", "append_inner_batch", "append_packed"])
@pytest.mark.parametrize("encode", [list, cairnlog.encode_batch])
@pytest.mark.parametrize(
    ("field", "value", "other"),
    [
        ("queue_id", 2, 3),
        ("born_timestamp_ms", 1_750_000_000_000, 1_750_000_060_000),
        ("born_host", ("10.0.0.1", 80), ("10.0.0.2", 80)),
        ("reconsume_times", 2, 3),
    ],
)
def test_a_batch_keeps_a_field_that_all_its_messages_have(
    store: Store, call: str, encode: Any, field: str, value: Any, other: Any
) -> None:
    append = getattr(store, call)
    one, another = (Message("orders", b"a", **{field: it}) for it in (value, other))
    with pytest.raises(cairnlog.InvalidMessageError, match=field):
        append("orders", encode([one, another]))
    with pytest.raises(cairnlog.InvalidMessageError, match=field):
        append("orders", encode([one, one]), **{field: other})
    append("orders", encode([one, one]))
    append("orders", encode([one]), **{field: value})
    assert [getattr(message, field) for message in store.scan(unpack=True)] == [value] * 3


@pytest.mark.parametrize("call", ["append_batch", "append_inner_batch", "append_packed"])
def test_encoded_messages_keep_their_topic(store: Store, call: str) -> None:
    items = cairnlog.encode_batch([Message("invoices", b"a")])
    with pytest.raises(cairnlog.InvalidMessageError, match="another topic"):
        getattr(store, call)("orders", items)
    assert store.max_offset == 0
    assert getattr(store, call)("orders", bytes(items)).message_count == 1


def test_a_batch_has_no_flag(store: Store) -> None:
    with pytest.raises(cairnlog.InvalidMessageError, match="flag"):
        store.append_batch("orders", [Message("orders", b"a")], flag=7)


def test_a_mapping_is_no_list_of_messages(store: Store) -> None:
    message = Message("orders", b"a")
    for mapping in {message: 1}, MappingProxyType({message: 1}), frozendict({message: 1}):
        for append in store.append_batch, store.append_inner_batch:
            with pytest.raises(TypeError, match="must be a list of messages"):
                append("orders", mapping)
        for take in store.append_many, cairnlog.encode_batch:
            with pytest.raises(TypeError, match="must be a list of messages"):
                take(mapping)
    assert store.max_offset == 0


def test_a_prepared_queue_appends(store: Store) -> None:
    queue = store.queue("orders", 4)
    assert (queue.topic, queue.queue_id) == ("orders", 4)
    placed = [queue.append(b"x", tag="t"), queue.append_async(bytearray(b"y")).result(LONG)]
    assert [p.queue_offset for p in placed] == [0, 1]
    assert [(m.topic, m.queue_id, bytes(m.body)) for m in store.scan()] == [
        ("orders", 4, b"x"),
        ("orders", 4, b"y"),
    ]
    with pytest.raises(cairnlog.InvalidMessageError):
        store.queue("a b", 0)
    with pytest.raises(cairnlog.InvalidMessageError):
        store.queue("orders", -1)


@contextmanager
def reserved_port() -> Iterator[int]:
    """Reserves a port for a master, and the port before it.

    On Linux the master can listen on them, because these sockets do not. Other systems refuse that,
    so there this only finds free ports."""
    while True:
        with socket.socket() as port, socket.socket() as before:
            for one in (port, before):
                one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            port.bind(("127.0.0.1", 0))
            number = port.getsockname()[1]
            try:
                before.bind(("127.0.0.1", number - 1))
            except OSError:
                continue
            if not USES_LINUX:
                port.close()
                before.close()
            yield number
            return


@pytest.fixture
def master(open_store: OpenStore) -> Iterator[tuple[Store, socket.socket]]:
    """A store, and the connection of its only slave. Nothing is durable until the slave reports
    it, however fast the disk is."""
    with reserved_port() as port:
        store = open_store(role="sync_master", ha_listen_port=port, replica_timeout_ms=1)
    with socket.create_connection(("127.0.0.1", port)) as slave:
        slave.sendall(struct.pack(">q", 0))
        wait_until(lambda: store.replication_status().peers)
        yield store, slave


def test_a_wait_that_runs_out_has_its_own_error(master: tuple[Store, socket.socket]) -> None:
    store, slave = master
    placed = store.append("orders", b"x", wait_store_ok=False)
    with pytest.raises(cairnlog.WaitTimeoutError) as caught:
        store.wait_durable(placed.end_offset, 0)
    assert caught.value.status is Status.WAIT_TIMEOUT
    assert isinstance(caught.value, TimeoutError)
    # A master accepts a report only for bytes that it has sent. They follow a header of 12 bytes.
    with slave.makefile("rb") as sent:
        while (size := struct.unpack(">qi", sent.read(12))[1]) == 0:
            pass
        assert size == len(sent.read(size)) == placed.size_bytes
    slave.sendall(struct.pack(">q", placed.end_offset))
    store.wait_durable(placed.end_offset, LONG)
    assert store.positions().durable_offset >= placed.end_offset


def test_a_sync_that_is_late_tells_where_the_record_lies(
    master: tuple[Store, socket.socket],
) -> None:
    store, _ = master
    with pytest.raises(cairnlog.FlushTimeoutError) as caught:
        store.append("orders", b"late")
    assert caught.value.status in (Status.REPLICA_TIMEOUT, Status.FLUSH_TIMEOUT)
    assert caught.value.appended is not None
    assert store.read_at(caught.value.appended.physical_offset).body == b"late"


def test_a_wait_beyond_the_log_is_refused(store: Store) -> None:
    with pytest.raises(cairnlog.OffsetError):
        store.wait_durable(1 << 40, 5)
    for nonsense in (-1.0, float("nan")):
        with pytest.raises(ValueError, match="seconds"):
            store.wait_durable(0, nonsense)


def test_statistics_count_messages_and_bytes(store: Store) -> None:
    placed = [store.append(topic, b"x") for topic in ("a", "a", "b")]
    with pytest.raises(cairnlog.Error):
        store.append("a", b"")
    stats = store.stats()
    assert stats.messages == 3
    assert stats.bytes == sum(p.size_bytes for p in placed)
    assert stats.topics["a"].messages == 2
    assert stats.topics["b"].bytes == placed[2].size_bytes
    assert stats.refused == 1
    assert sum(stats.append_latency_counts) == stats.messages + stats.refused


def test_metrics_are_exported_to_prometheus(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    for _ in range(3):
        store.append("orders", b"20 pears")
    store.scan(name="uplink").close()
    metrics = store.metrics()
    assert (metrics.messages, metrics.append.count, metrics.group_size.sum) == (3, 3, 3)
    assert 0 < metrics.sync.quantile(0.5) <= metrics.sync.max
    assert sum(count for _, count in metrics.sync.buckets) == metrics.sync.count == 3
    assert store.metrics().since(metrics).messages == 0
    with cairnlog.Store.open_reader(store.path) as reader:
        there = reader.metrics()
        assert there is not None
        assert (there.messages, there.append, there.sync) == (3, metrics.append, metrics.sync)
        registry = CollectorRegistry()
        registry.register(StoreCollector(store, "here"))
        registry.register(StoreCollector(reader, "there"))
        for name in ("here", "there"):
            labels = {"store": name}
            assert registry.get_sample_value("cairnlog_messages_total", labels) == 3
            assert registry.get_sample_value("cairnlog_sync_seconds_count", labels) == 3
        # Each name occurs once, and no registry has the stores of another one.
        alone, only = CollectorRegistry(), StoreCollector(store, "alone")
        alone.register(only)
        names = [family.name for family in only.collect()]
        for one, stores in ((registry, {"here", "there"}), (alone, {"alone"})):
            assert [family.name for family in one.collect()] == names
            for family in one.collect():
                assert {sample.labels["store"] for sample in family.samples} == stores
        store.close()
        assert reader.metrics() is None
        assert generate_latest(registry) == b""


class Reversed(list[str]):
    def __iter__(self) -> Iterator[str]:
        return reversed(self)


class Text(str):
    pass


@pytest.mark.parametrize("kind", [list, tuple, iter, Reversed])
def test_each_message_keeps_its_own_keys_and_properties(store: Store, kind: Any) -> None:
    counts = [(0, 0), (1, 4), (2, 0), (0, 5), (3, 1), (40, 40), (0, 0), (1, 1)]
    fields = [
        (
            [Text(f"k\u00e9y-{number}-{at}") for at in range(keys)],
            {f"name-{at}": f"\u20ac{number}" for at in range(properties)},
        )
        for number, (keys, properties) in enumerate(counts)
    ]

    def messages() -> list[Message]:
        return [Message("t", b"x", keys=kind(keys), properties=pairs) for keys, pairs in fields]

    for keys, pairs in fields:
        store.append("t", b"x", keys=kind(keys), properties=pairs)
    store.append_many(messages())
    store.append_batch("t", messages())
    for message, (keys, pairs) in zip(store.scan(), fields * 3, strict=True):
        assert message.keys == list(kind(keys))
        assert {n: v for n, v in message.properties.items() if n.startswith("name")} == pairs


@pytest.mark.parametrize(
    ("fields", "error", "text"),
    [
        ({"keys": ["a", 1]}, TypeError, "keys: 'int' object is not an instance of 'str'"),
        ({"keys": "a"}, TypeError, "keys must be a list of str, not one str"),
        ({"keys": ["\ud800"]}, UnicodeEncodeError, "in keys"),
        ({"keys": ["k" * 20_000] * 3}, cairnlog.InvalidMessageError, "over 40002"),
        ({"properties": {"a": None}}, TypeError, "properties: 'None.* not an instance of 'str'"),
        ({"properties": ["a"]}, TypeError, "properties: 'list' object"),
    ],
)
def test_wrong_keys_and_properties_are_named(
    store: Store, fields: dict[str, Any], error: type[Exception], text: str
) -> None:
    for call in (store.append, Message):
        with pytest.raises(error, match=text):
            call("t", b"x", **fields)
    assert store.max_offset == 0
