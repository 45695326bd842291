"""A buffer is stored as its bytes, and a mapping as JSON, by each call that takes a body."""

import asyncio
import ctypes
import io
import pickle
import sqlite3
from collections import ChainMap
from collections.abc import Callable
from contextlib import closing
from types import MappingProxyType
from typing import Any

import numpy
import pytest

import cairnlog
from cairnlog import Message, Store
from cairnlog.aio import AsyncStore
from conftest import LONG

DATES = numpy.arange(6).astype("datetime64[ns]").reshape(2, 3)
TICKS = numpy.array([(1, 1.5), (2, 2.5), (3, 3.5)], [("time", "M8[s]"), ("Open", "f8")])
OBJECTS = numpy.array(["pear", "plum"], dtype=object)
ROWS = numpy.array([("pear", 1.5)], [("symbol", "O"), ("price", "f8")])


class Prices(ctypes.Structure):
    _fields_ = [("Open", ctypes.c_double), ("a:O:b", ctypes.c_double)]


class Row(ctypes.Structure):
    _fields_ = [("symbol", ctypes.py_object * 1)]


class LongerRow(Row):
    _fields_ = [("price", ctypes.c_double)]


class Either(ctypes.Union):
    _fields_ = [("price", ctypes.c_double), ("row", Row)]


ARRAYS: dict[str, Any] = {
    "dates": DATES,
    "dates in Fortran's order": numpy.asfortranarray(DATES),
    "every second date": DATES[:, ::2],
    "dates backwards": DATES[::-1],
    "one date without a dimension": numpy.array(7, "M8[D]"),
    "a date": numpy.datetime64(7, "s"),
    "durations": numpy.arange(3).astype("timedelta64[ms]"),
    "a duration": numpy.timedelta64(7, "s"),
    "rows with a date": TICKS,
    "every second row": TICKS[::2],
    "a row with a date": TICKS[1],
    "numbers in Fortran's order": numpy.asfortranarray(numpy.arange(6).reshape(2, 3)),
    "a number of numpy": numpy.float32(1.5),
    "a name with an O": numpy.ones(2, [("Open", "f8"), ("inner", [("O", "i4")])]),
    "a name with a colon": numpy.ones(2, [("a:O", "f8")]),
    "texts of a fixed length": numpy.array(["pear", "plum"]),
    "the numbers beside objects": ROWS["price"],
    "a view of numbers": memoryview(numpy.arange(4.0))[::2],
    "the buffer of a stream": io.BytesIO(b"pears").getbuffer(),
    "a structure": memoryview(Prices(1.5, 2.5)),
}
STORED: dict[str, tuple[Any, bytes]] = {
    **{name: (array, array.tobytes()) for name, array in ARRAYS.items()},
    "a mapping": (MappingProxyType({"a": 1}), b'{"a":1}'),
    "a frozendict": (frozendict(b=frozendict(), a=[1]), b'{"b":{},"a":[1]}'),
    "mappings inside": ([{"a": ChainMap({"b": MappingProxyType({})})}], b'[{"a":{"b":{}}}]'),
}
WITH_OBJECTS: dict[str, Any] = {
    "objects": OBJECTS,
    "every second object": OBJECTS[::2],
    "a view of objects": memoryview(OBJECTS),
    "a view that was cast to bytes": memoryview(OBJECTS).cast("B"),
    "a buffer for pickle": pickle.PickleBuffer(OBJECTS),
    "rows": ROWS,
    "a row": ROWS[0],
    "nested rows": numpy.zeros(1, [("Open", "f8"), ("inner", [("symbols", "O", 2)])]),
    "objects beside dates": numpy.zeros(1, [("time", "M8[s]"), ("symbol", "O")]),
    "texts of any length": numpy.array(["pear" * 9], numpy.dtypes.StringDType()),
    "objects of ctypes": (ctypes.py_object * 2)("pear", "plum"),
    "a structure": Row(),
    "a structure whose base has objects": LongerRow(),
    "a union": (Either * 2)(),
}


class Wrapper:
    def __init__(self, inner: Any) -> None:
        self.inner = inner

    def __buffer__(self, flags: int) -> memoryview:
        return memoryview(self.inner)


STORED["a class of the program"] = (Wrapper(numpy.ones(1, [("Open", "u1")])), b"\x01")
WITH_OBJECTS["a class of the program"] = Wrapper(ROWS)


def through_result(store: Store, body: Any) -> bytes | None:
    job = store.append("jobs", "work")
    with store.consumer("workers", "jobs", start_from="first") as consumer:
        (delivery,) = consumer.poll(1, LONG)
        try:
            delivery.acknowledge(result=body)
        finally:
            delivery.acknowledge()
    return store.result("workers", job.id, LONG)


def through_outbox(store: Store, body: Any) -> None:
    path = store.path.with_name("shop.db")
    with cairnlog.Outbox(store, lambda: sqlite3.connect(path)) as outbox:
        outbox.create_tables()
        with closing(sqlite3.connect(path)) as connection, connection:
            outbox.append(connection, "orders", body)
        outbox.relay()


async def through_asyncio(store: Store, call: str, body: Any) -> None:
    await getattr(AsyncStore(store), call)("orders", body)


def through_series(store: Store, body: Any) -> None:
    store.every("1h", "orders", body, key="series")
    store.run_series_now("orders", "series")


CALLS: dict[str, Callable[[Store, Any], object]] = {
    "append": lambda store, body: store.append("orders", body),
    "append_async": lambda store, body: store.append_async("orders", body).result(LONG),
    "append_if": lambda store, body: store.append_if("orders", body, 0),
    "append_many": lambda store, body: store.append_many([Message("orders", body)]),
    "append_batch": lambda store, body: store.append_batch("orders", [Message("orders", body)]),
    "queue": lambda store, body: store.queue("orders", 0).append(body),
    "transaction": lambda store, body: store.begin_transaction(Message("orders", body)).commit(),
    "every": through_series,
    "outbox": through_outbox,
    "asyncio": lambda store, body: asyncio.run(through_asyncio(store, "append", body)),
    "send": lambda store, body: asyncio.run(through_asyncio(store, "send", body)),
}


@pytest.mark.parametrize("name", STORED)
def test_a_body_is_stored_as_its_bytes(store: Store, name: str) -> None:
    body, expected = STORED[name]
    assert store.read_at(store.append("orders", body).physical_offset).body == expected


@pytest.mark.parametrize("name", WITH_OBJECTS)
def test_the_addresses_of_objects_are_refused(store: Store, name: str) -> None:
    for append in (store.append, store.append_batch):
        with pytest.raises(TypeError, match="must hold no Python objects"):
            append("orders", WITH_OBJECTS[name])
    assert store.max_offset == 0


@pytest.mark.parametrize("name", CALLS)
def test_each_call_has_these_rules(store: Store, name: str) -> None:
    with pytest.raises(TypeError, match="body must hold no Python objects"):
        CALLS[name](store, ROWS)
    assert not list(store.scan(topic="orders"))
    CALLS[name](store, TICKS)
    message = store.tail("orders").next_message(LONG)
    assert message is not None
    assert message.body == TICKS.tobytes()


def test_the_result_of_a_job_has_these_rules(store: Store) -> None:
    with pytest.raises(TypeError, match="result must hold no Python objects"):
        through_result(store, ROWS)
    assert through_result(store, TICKS) == TICKS.tobytes()


@pytest.mark.parametrize("number", [float("nan"), float("inf"), float("-inf")])
def test_a_number_that_json_lacks_is_refused(store: Store, number: float) -> None:
    for body in {"degrees": number}, [[number]], MappingProxyType({number: "degrees"}):
        with pytest.raises(ValueError, match="JSON"):
            store.append("readings", body)
    assert store.max_offset == 0
    stored = store.read_at(store.append("readings", '{"degrees":Infinity}').physical_offset)
    assert stored.json() == {"degrees": float("inf")}


@pytest.mark.parametrize(("key", "name"), [(1, "1"), (None, "null"), (True, "true"), (0.5, "0.5")])
def test_two_keys_with_one_name_in_json_are_refused(store: Store, key: object, name: str) -> None:
    both: dict[Any, str] = {key: "a", name: "b"}
    deep: Any = both
    for _ in range(50):
        deep = [deep]
    for body in both, {"inner": (both,)}, MappingProxyType(both), frozendict(both), deep:
        for take in store.append, Message, lambda topic, it: store.append_packed(topic, [it]):
            with pytest.raises(ValueError, match=f"both become '{name}'"):
                take("readings", body)
    assert store.max_offset == 0
    placed = store.append("readings", {key: "a", "other": {name: "b"}})
    assert store.read_at(placed.physical_offset).json() == {name: "a", "other": {name: "b"}}


def test_a_list_that_contains_itself_is_refused(store: Store) -> None:
    circle: list[Any] = []
    circle += [circle, circle]
    with pytest.raises(ValueError, match="Circular"):
        store.append("readings", circle)


def test_an_encoded_batch_can_be_any_buffer(store: Store) -> None:
    items = cairnlog.encode_batch([Message("orders", b"0123456789")])
    assert store.append_batch("orders", numpy.frombuffer(items, "M8[s]")).message_count == 1


def test_a_released_view_is_no_buffer(store: Store) -> None:
    with memoryview(b"pears") as view:
        pass
    with pytest.raises(TypeError, match="not memoryview"):
        store.append("orders", view)
