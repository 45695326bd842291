"""Waits, refusals and reports of scans with options, also in an event loop.

tests/languages/scans/ of the repository compares their messages.
"""

import asyncio
import threading
import time
import zlib
from datetime import datetime

import pytest

import cairnlog
from cairnlog import Store
from cairnlog.aio import AsyncStore, AsyncStoreReader
from conftest import LONG, NEVER, logged, settle, wait_until

# With this option, only a flush syncs.
UNSYNCED = {"flush_interval_ms": "1h"}


def run(main):
    asyncio.run(asyncio.wait_for(main, LONG))


def append_all(store, bodies):
    return store.append_many(cairnlog.Message("orders", body) for body in bodies)


def test_a_loop_that_appends_ends_at_until(store):
    append_all(store, [b"a", b"b"])
    scan = store.scan(until=store.max_offset)
    for message in scan:
        store.append("copies", message.content())
    assert [message.topic for message in store.scan()] == ["orders"] * 2 + ["copies"] * 2
    assert scan.next_message(NEVER) is None


@pytest.mark.parametrize("in_reader", [False, True])
def test_a_sync_ends_a_durable_wait(open_store, directory, in_reader):
    store = open_store(**UNSYNCED)
    with Store.open_reader(directory) as reader:
        scan = (reader if in_reader else store).scan(durable=True)
        store.append("orders", b"x")
        assert scan.next_message(0.02) is None
        flusher = threading.Timer(0.05, store.flush)
        flusher.start()
        assert scan.next_message(LONG).content() == b"x"
        flusher.join()


def test_what_has_no_meaning_is_refused(store):
    first, second = append_all(store, [b"a", b"b"])
    backwards = store.scan(reverse=True)
    with pytest.raises(cairnlog.InvalidArgumentError, match="cannot wait"):
        backwards.next_message()
    assert backwards.next_message(0).content() == b"b"
    with pytest.raises(cairnlog.InvalidArgumentError, match="until"):
        store.scan(first.end_offset, until=second.end_offset, reverse=True)
    with pytest.raises(cairnlog.InvalidArgumentError, match='"fail" or "skip"'):
        store.scan(on_damage="ignore")


def test_times_and_keys_are_checked(store):
    before = datetime.now()
    stored_ms = store.append("orders", b"x").store_timestamp_ms
    for early, late in ((before, datetime.now()), (stored_ms, stored_ms), (-(2**63), 2**63 - 1)):
        assert len(list(store.scan(from_time=early, until_time=late))) == 1
    assert list(store.scan(from_time=stored_ms + 1)) == []
    assert store.scan(until_time=stored_ms - 1).next_message(NEVER) is None
    crossed = {"from_time": stored_ms, "until_time": stored_ms - 1, "reverse": True}
    for refused in (crossed, {"from_time": stored_ms // 1000}, {"key": ""}, {"key": "two keys"}):
        with pytest.raises(cairnlog.InvalidArgumentError):
            store.scan(**refused)
    for name, wrong in (("from_time", time.time()), ("until_time", "today"), ("key", b"ada")):
        with pytest.raises(TypeError, match=name):
            store.scan(**{name: wrong})


def test_a_scan_by_key_has_its_position_before_its_first_read(store):
    store.append("orders", b"other")
    placed = store.append("orders", b"early", keys=["ada"])
    backwards, forwards = store.scan(key="ada", reverse=True), store.scan(key="ada")
    store.append("orders", b"late", keys=["ada"])
    assert backwards.offset == placed.end_offset
    assert [message.content() for message in backwards] == [b"early"]
    assert forwards.next_contents() == [b"early", b"late"]


@pytest.mark.parametrize("topic", ["", "no topic", "x" * 1000], ids=["empty", "illegal", "long"])
def test_a_name_that_no_topic_can_have_selects_nothing(store, topic):
    store.append("orders", b"x", keys=["ada"])
    assert list(store.scan(topic=topic, key="ada")) == []


@pytest.mark.parametrize("reverse", [False, True])
def test_the_first_match_needs_no_search_for_the_second(store, reverse):
    rare = cairnlog.Message("orders", b"x", properties={"rare": "1"})
    store.append_many([rare, *[cairnlog.Message("orders", bytes(1000))] * 100, rare])
    scan = store.scan(filter=cairnlog.Filter.sql("rare = '1'"), reverse=reverse)
    start = scan.offset
    next(scan)
    assert abs(scan.offset - start) < 10_000
    assert len(list(scan)) == 1


def test_a_skip_is_listed_logged_and_counted(open_store, directory):
    store = open_store()
    _, lost, _ = append_all(store, [b"a", b"b", b"c"])
    settle(store)
    with open(directory / "commitlog" / ("0" * 20), "r+b") as file:
        file.seek(lost.physical_offset + 88)
        file.write(b"x")
    records = []
    with logged(records.append), Store.open_reader(directory) as reader:
        with reader.scan(on_damage="skip") as scan:
            assert next(scan).content() == b"a"
            assert scan.skipped == [], "reading ahead must not show"
            assert next(scan).content() == b"c"
        assert scan.skipped == [range(lost.physical_offset, lost.end_offset)]
        assert reader.metrics().skipped_bytes == len(scan.skipped[0])
        assert store.metrics().skipped_bytes == 0
        wait_until(lambda: any("has skipped" in record.getMessage() for record in records))


def test_a_task_waits_for_a_sync_and_not_beyond_until(open_store, directory):
    store = open_store(**UNSYNCED)

    async def main():
        async with await AsyncStore.open_reader(directory) as reader:
            assert isinstance(reader, AsyncStoreReader)
            placed = store.append("orders", b"x")
            scan = reader.scan(durable=True, until=placed.end_offset)
            assert await scan.next_message(0.02) is None
            waiting = asyncio.ensure_future(scan.next_message())
            await asyncio.to_thread(store.flush)
            assert (await waiting).content() == b"x"
            assert await scan.next_message() is None
            earlier = reader.scan(until_time=placed.store_timestamp_ms - 1)
            assert await earlier.next_message() is None
            with pytest.raises(cairnlog.InvalidArgumentError, match="cannot wait"):
                await reader.scan(reverse=True).next_message()

    run(main())


def test_a_task_gets_the_contents_in_lists(open_store, directory):
    bodies = [b"%d" % number for number in range(20_000)]
    with open_store() as store:
        append_all(store, bodies)
        store.append("orders", b"large" * 50_000)
        store.append("orders", zlib.compress(b"compressed"), sys_flag=1)

    async def main():
        async with await AsyncStore.open_reader(directory) as reader:
            scan, lists = reader.scan(), []
            while contents := await scan.next_contents():
                lists.append(contents)
            found = [content for contents in lists for content in contents]
            assert found == [*bodies, b"large" * 50_000, b"compressed"]
            assert len(lists) < len(bodies) / 10
            assert scan.offset == reader.max_offset

    run(main())


def test_a_cancelled_task_loses_no_message(open_store, directory):
    bodies = [b"%d" % number for number in range(20_000)]
    with open_store() as store:
        append_all(store, bodies)

    async def main():
        async with await AsyncStore.open_reader(directory) as reader:
            scan, found, cancelled = reader.scan(), [], 0

            async def read():
                async for message in scan:
                    found.append(message.content())

            # Only a reading task that lets this one run can be cancelled.
            while len(found) < len(bodies):
                task = asyncio.ensure_future(read())
                await asyncio.sleep(0.001)
                cancelled += task.cancel()
                await asyncio.wait([task])
            assert found == bodies
            assert cancelled > 0

    run(main())


@pytest.mark.parametrize("call", ["scan", "follow"])
def test_other_tasks_run_while_one_works_through_read_messages(open_store, directory, call):
    with open_store() as store:
        append_all(store, [b"x"] * 4000)

    async def main():
        turns, seen = [0], []

        async def count_turns():
            while True:
                turns[0] += 1
                await asyncio.sleep(0)

        async with await AsyncStore.open_reader(directory) as reader:
            counter = asyncio.ensure_future(count_turns())
            async for _ in getattr(reader, call)(0):
                seen.append(turns[0])
                # By now, one read has fetched all messages up to the last one here.
                if len(seen) > 2100:
                    time.sleep(0.001)
                if len(seen) == 2200:
                    break
            counter.cancel()
        assert len(set(seen[2100:])) >= 5

    run(main())
