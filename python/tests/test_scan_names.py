"""Scans with a name. The engine's tests have the rules."""

import asyncio
import os
import threading

import pytest

import cairnlog
from cairnlog import Store
from cairnlog.aio import AsyncStore
from conftest import LONG

# With this option, only a flush or a scan syncs.
UNSYNCED = {"flush_interval_ms": "1h", "segment_size_bytes": "1M"}


@pytest.mark.parametrize("options", [{}, {"topic": "orders"}, {"key": "ada"}, {"unpack": True}])
def test_a_commit_never_covers_what_was_read_ahead(store, options):
    for body in "abc":
        store.append("orders", body, keys=["ada"])
    for body in "abc":
        with store.scan(name="uplink", **options) as scan:
            assert next(scan).text() == body
            scan.commit()
            list(scan)


def test_closing_releases_the_name(store, tmp_path):
    scan = store.scan(name="uplink")
    with pytest.raises(cairnlog.LockedError, match="holds this name"):
        store.scan(name="uplink")
    scan.close()
    with pytest.raises(cairnlog.ClosedError):
        scan.commit()
    with Store.open_reader(store.path) as reader:
        scan = reader.scan(name="uplink")
    store.scan(name="uplink").commit()
    with pytest.raises(cairnlog.InvalidArgumentError, match="only a scan with a name"):
        store.scan().commit()


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_forked_child_neither_commits_nor_releases(tmp_path):
    with Store.open(tmp_path, **UNSYNCED) as store:
        store.append("orders", "a")
    with Store.open_reader(tmp_path) as reader:
        scan = reader.scan(name="uplink")
        next(scan)
        if (child := os.fork()) == 0:
            try:
                scan.commit()
            except cairnlog.Error:
                scan.close()
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0
        with pytest.raises(cairnlog.LockedError):
            reader.scan(name="uplink")


def test_a_waiting_scan_asks_for_the_sync(tmp_path):
    with Store.open(tmp_path, **UNSYNCED) as store, store.scan(name="uplink") as scan:
        assert scan.next_message(0) is None
        appender = threading.Thread(target=store.append, args=("orders", "a"))
        appender.start()
        assert scan.next_message(LONG).end_offset == store.positions().durable_offset
        appender.join()


def test_an_event_loop_waits_and_commits(tmp_path):
    async def main():
        async with await AsyncStore.open(tmp_path, **UNSYNCED) as store:
            async with store.scan(name="uplink") as scan:
                waiting = asyncio.create_task(scan.next_message())
                assert await scan.next_message(0.05) is None
                await store.append("orders", "a")
                await store.append("orders", "b")
                assert (await waiting).text() == "a"
                await scan.commit()
            assert [message.text() async for message in store.scan(name="uplink")] == ["b"]

    asyncio.run(asyncio.wait_for(main(), LONG))


class Recording:
    """A store that records on which threads names are opened, and lets those wait."""

    def __init__(self, store):
        self.store, self.threads, self.may_open = store, [], threading.Event()

    def scan(self, *arguments, name=None, **named):
        if name is not None:
            self.threads.append(threading.current_thread())
            assert self.may_open.wait(LONG)
        return self.store.scan(*arguments, name=name, **named)

    def __getattr__(self, name):
        return getattr(self.store, name)


def test_an_event_loop_does_not_wait_while_a_name_is_saved(store):
    first, second = (store.append("orders", body) for body in "ab")

    async def main():
        opened = AsyncStore(store)
        opened._native = recording = Recording(store)
        with pytest.raises(cairnlog.OffsetError):
            opened.scan(second.end_offset + 1, name="uplink")
        moved = opened.scan(first.end_offset, name="uplink")
        assert moved.offset == first.end_offset
        moved.close()
        # This one must find the name moved and released.
        later = opened.scan(name="uplink")
        recording.may_open.set()
        async with later:
            assert [message.text() async for message in later] == ["b"]
            with pytest.raises(cairnlog.LockedError):
                await anext(opened.scan(0, name="uplink"))
        assert threading.current_thread() not in recording.threads
        opened.scan(second.end_offset, name="uplink").close()
        await opened.close()

    asyncio.run(main())
    with Store.open_reader(store.path) as reader:
        assert reader.scan(name="uplink").offset == second.end_offset
