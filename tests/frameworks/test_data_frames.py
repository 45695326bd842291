"""Loads scans into pyarrow, pandas, polars and DuckDB, also as docs/recipes.md shows it.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import importlib
from datetime import UTC, datetime, timedelta
from itertools import islice

import pytest

from cairnlog import ClosedError, InvalidArgumentError, Message, OffsetError, Store
from cairnlog.aio import AsyncStore
from harness.pages import blocks
from harness.unchecked_records import append_unreadable, rewrite

pytestmark = pytest.mark.part("data-frames")

BLOCKS = {block.note: block.text for block in blocks("docs/recipes.md")}
EPOCH = datetime.fromtimestamp(0, UTC)


@pytest.fixture
def pyarrow():
    """Only the part of these tests has the library."""
    return importlib.import_module("pyarrow")


@pytest.fixture
def store(tmp_path):
    with Store.open(tmp_path / "data", segment_size_bytes="1M") as store:
        for number in range(100):
            fields = {"tag": "paid", "keys": ["ada", f"k\u00e9y-{number}"], "flag": -number}
            store.append("orders", {"pears": number}, **fields if number % 3 else {})
            store.append("visits", b"\xff" * 500, compression="lz4", properties={"shop": "\u20ac"})
        packed = [Message("orders", {"pears": 1}, tag=tag) for tag in ("paid", None, "new")]
        store.append_packed("orders", packed, born_host=("::1", 80))
        yield store


def row_of(message, names):
    def value(name):
        if name.endswith("_timestamp"):
            return EPOCH + timedelta(milliseconds=getattr(message, f"{name}_ms"))
        found = getattr(message, name)
        if name.endswith("_host"):
            return f"[{found[0]}]:{found[1]}" if ":" in found[0] else f"{found[0]}:{found[1]}"
        return {"body": bytes, "properties": lambda it: list(it.items())}.get(name, lambda it: it)(
            found
        )

    return {name: value(name) for name in names}


def check_has_rest(pyarrow, scan):
    """Checks that a table has what the scan then returns."""
    table = pyarrow.table(scan)
    table.validate(full=True)
    assert table.to_pylist() == [row_of(message, table.column_names) for message in scan]
    return table


def test_the_recipe_loads_each_order(store, tmp_path, monkeypatch):
    for _ in range(30):
        store.append_packed("orders", [{"pears": 2, "item": "x" * 200}] * 1000)
    store.flush()
    monkeypatch.chdir(tmp_path)
    loaded = {}
    exec(BLOCKS["run by tests/frameworks/test_data_frames.py"], loaded)
    expected = [bytes(message.body) for message in store.scan(topic="orders")]
    assert loaded["in_polars"]["body"].to_list() == list(loaded["in_pandas"]["body"]) == expected
    assert loaded["pears"] == [(sum(range(100)) + 3 + 60_000,)]


@pytest.mark.parametrize(
    ("options", "count"),
    [
        ({}, 198),
        ({"topic": "orders", "reverse": True}, 98),
        ({"filter": "paid"}, 62),
        ({"topic": "orders", "key": "ada"}, 61),
        ({"topic": "orders", "unpack": False}, 96),
        ({"name": "uplink"}, 198),
        ({"topic": "no topic"}, 0),
    ],
)
def test_a_table_has_the_rest_of_its_scan(pyarrow, store, options, count):
    scan = store.scan(**options)
    list(islice(scan, 5))
    assert len(check_has_rest(pyarrow, scan)) == count
    assert len(pyarrow.table(scan)) == 0


def test_a_tail_and_a_scan_of_asyncio_are_tables(pyarrow, store, tmp_path):
    assert len(check_has_rest(pyarrow, store.follow(0, topic="orders", timeout=0))) == 103

    async def count():
        async with await AsyncStore.open_reader(tmp_path / "data") as reader:
            return len(await asyncio.to_thread(pyarrow.table, reader.scan(topic="visits")))

    assert asyncio.run(count()) == 100


def test_two_queries_read_one_scan(store):
    orders = store.scan(topic="orders")
    duckdb = importlib.import_module("duckdb")
    query = "SELECT count(*), count(tag), max(keys[2]), max(properties['TAGS']) FROM orders"
    for _ in range(2):
        assert duckdb.sql(query).fetchall() == [(103, 68, "k\u00e9y-98", "paid")]
    assert orders.offset == 0


def test_bytes_that_are_not_utf8_are_replaced(pyarrow, tmp_path):
    with Store.open(tmp_path, segment_size_bytes="1M") as store:
        placed = store.append("t", "x", tag="a?", keys=["k?"], properties={"p?": "1", "p!": "2?"})
        odd = bytes.maketrans(b"?!", b"\xff\xfe")
        rewrite(store, placed, lambda record: record[:90] + record[90:].translate(odd))
        [row] = pyarrow.table(store.scan()).to_pylist()
    assert (row["tag"], row["keys"]) == ("a\ufffd", ["k\ufffd"])
    assert [pair for pair in row["properties"] if pair[0][0] == "p"] == [("p\ufffd", "2\ufffd")]


def test_a_character_does_not_span_two_values(pyarrow, tmp_path):
    with Store.open(tmp_path, segment_size_bytes="1M") as store:
        halves = bytes.maketrans(b"?!", "\u00e9".encode())
        for tag in ("a?", "!b"):
            placed = store.append("t", "x", tag=tag)
            rewrite(store, placed, lambda record: record[:90] + record[90:].translate(halves))
        assert check_has_rest(pyarrow, store.scan())["tag"].to_pylist() == ["a\ufffd", "\ufffdb"]


def test_later_batches_have_only_their_own_rows(pyarrow, store):
    for number in range(60):
        properties = {f"name-{at}": "\u20ac" for at in range(number)}
        tag = "paid" if number % 7 else None
        store.append("large", bytes(200_000), tag=tag, keys=[str(number)], properties=properties)
    assert len(check_has_rest(pyarrow, store.scan()).to_batches()) == 3


def test_batches_are_bounded_and_outlive_their_store(pyarrow, store):
    for _ in range(40):
        store.append("large", bytes(500_000), compression="zstd")
    stream = pyarrow.RecordBatchReader.from_stream(store.scan(topic="large"))
    first = stream.read_next_batch()
    assert 1 < len(first) < 20
    store.close()
    with pytest.raises(OSError, match="STORE_CLOSED"):
        stream.read_all()
    del stream
    assert first["body"][0].as_py() == bytes(500_000)


def test_an_error_of_the_scan_reaches_the_caller(pyarrow, store):
    scan = store.scan()
    with open(store.path / "commitlog" / ("0" * 20), "r+b") as file:
        file.seek(next(store.scan(topic="visits")).physical_offset + 90)
        file.write(b"?")
    for load in (pyarrow.table, importlib.import_module("polars").DataFrame):
        with pytest.raises(Exception, match="CORRUPTION"):
            load(scan)
    skipping = store.scan(on_damage="skip")
    assert len(pyarrow.table(skipping)) == 202
    [skipped] = skipping.skipped
    assert len(list(skipping)) == 202
    assert skipping.skipped == [skipped]

    for _ in range(3):
        store.append("large", bytes(600_000))
    store.flush()
    store.remove_before(store.max_offset)
    with pytest.raises(OffsetError):
        pyarrow.table(scan)
    scan.close()
    with pytest.raises(ClosedError):
        pyarrow.table(scan)


def test_a_commit_saves_the_end_of_a_table(pyarrow, store):
    duckdb = importlib.import_module("duckdb")
    with store.scan(topic="orders", name="export") as orders:
        assert duckdb.sql("SELECT count(*) FROM orders").fetchall() == [(103,)]
        store.append("orders", "later")
        assert len(importlib.import_module("polars").DataFrame(orders)) == 103
        orders.commit()
        assert pyarrow.table(orders)["body"].to_pylist() == [b"later"]
    with store.scan(topic="orders", name="export") as orders:
        assert [message.text() for message in orders] == ["later"]


def test_a_commit_needs_a_whole_table_unless_a_message_was_read(pyarrow, store):
    with store.scan(name="export") as scan:
        assert pyarrow.RecordBatchReader.from_stream(scan).schema
        with pytest.raises(InvalidArgumentError, match="read to its end"):
            scan.commit()
        assert len(pyarrow.table(scan)) == 203
        first = next(scan)
        scan.commit()
    assert store.followers()[0].offset == first.end_offset


def test_an_event_loop_commits_a_table(pyarrow, store):
    async def export():
        async with AsyncStore(store).scan(name="export") as scan:
            table = await asyncio.to_thread(pyarrow.table, scan)
            await scan.commit()
            return len(table), [message async for message in scan]

    assert [asyncio.run(export()) for _ in range(2)] == [(203, []), (0, [])]


def test_a_table_skips_a_body_that_cannot_be_decompressed_only_on_request(pyarrow, store):
    begin = store.max_offset
    append_unreadable(store, "orders")
    end = store.max_offset
    skipping = store.scan(begin, on_damage="skip")
    assert (len(pyarrow.table(skipping)), skipping.skipped) == (0, [range(begin, end)])
    store.append("orders", "next")
    assert pyarrow.table(skipping)["body"].to_pylist() == [b"next"]

    with store.scan(name="export") as scan:
        batches = pyarrow.RecordBatchReader.from_stream(scan)
        for _ in range(2):
            with pytest.raises(Exception, match="CORRUPTION"):
                batches.read_next_batch()
        with pytest.raises(InvalidArgumentError):
            scan.commit()
