"""A tail misses no message: it returns only durable ones, and fails if its messages are gone."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Store
from cairnlog.aio import AsyncStore
from conftest import LONG, OpenStore, run_program

#: With this, the store syncs only if it is asked to.
NO_TIMER: dict[str, Any] = {"flush_interval_ms": 3_600_000, "segment_size_bytes": "64K"}

TAILS: dict[str, Callable[..., Any]] = {
    "queue": lambda store, **named: store.tail("orders", 0, **named),
    "queues": lambda store, **named: store.tail("orders", **named),
    "topic": lambda store, **named: store.tail_log(0, topic="orders", **named),
    "log": lambda store, **named: store.tail_log(0, **named),
}
each_tail = pytest.mark.parametrize("open_tail", TAILS.values(), ids=TAILS)


@pytest.fixture(params=["async", "sync", "client", "client of sync"])
def unsynced(request: pytest.FixtureRequest, open_store: OpenStore) -> Store:
    flush_mode = "sync" if "sync" in request.param.split() else "async"
    is_client = request.param.startswith("client")
    store = open_store(flush_mode=flush_mode, shared=is_client, **NO_TIMER)
    return open_store(shared=True, **NO_TIMER) if is_client else store


def is_durable(store: Store) -> bool:
    return store.positions().durable_offset == store.max_offset


@each_tail
def test_a_tail_waits_for_the_sync_also_with_a_timeout_of_0(
    unsynced: Store, open_tail: Callable[..., Any]
) -> None:
    tail = open_tail(unsynced, timeout=0)
    for _ in range(3):
        for number in range(3):
            unsynced.append("orders", str(number), wait_store_ok=False)
        assert [message.text() for message in tail] == ["0", "1", "2"]
        assert is_durable(unsynced)


@each_tail
def test_so_does_a_tail_in_an_event_loop(unsynced: Store, open_tail: Callable[..., Any]) -> None:
    async def main() -> None:
        tail = open_tail(AsyncStore(unsynced), timeout=0)
        for _ in range(3):
            for number in range(3):
                unsynced.append("orders", str(number), wait_store_ok=False)
            assert [message.text() async for message in tail] == ["0", "1", "2"]
            assert is_durable(unsynced)
        waiting = asyncio.create_task(tail.next_message(LONG))
        await asyncio.sleep(0)
        unsynced.append("orders", "lone", wait_store_ok=False)
        assert (await waiting).text() == "lone"
        assert is_durable(unsynced)

    asyncio.run(main())


def test_a_tail_of_several_queues_keeps_the_order_of_old_messages(open_store: OpenStore) -> None:
    store = open_store(**NO_TIMER)
    for number in range(300):
        store.append("orders", str(number), queue_id=int(number % 50 != 0))
        if number == 120:
            store.flush()
    tail = store.tail("orders", timeout=0)
    first = next(tail)
    store.flush()
    assert [int(message.text()) for message in (first, *tail)] == list(range(300))


def fill_and_remove(store: Store) -> None:
    for _ in range(60):
        store.append("orders", bytes(4000))
    store.flush()
    store.remove_before(store.max_offset)


@each_tail
def test_a_tail_fails_if_retention_overtakes_it(
    open_store: OpenStore, open_tail: Callable[..., Any]
) -> None:
    store = open_store(**NO_TIMER)
    tail = open_tail(store, timeout=0)
    fill_and_remove(store)
    for _ in range(2):
        with pytest.raises(cairnlog.OffsetError, match="begin at 0"):
            next(tail)
    assert 0 < len(list(open_tail(store, timeout=0))) < 60


def test_the_tail_of_results_skips_and_asks_for_no_sync(open_store: OpenStore) -> None:
    store = open_store(**NO_TIMER)
    tail = store._own_tail("orders", 0, 0)
    fill_and_remove(store)
    store.append("orders", "last")
    *_, last = iter(lambda: tail.next_message(0), None)
    assert last.text() == "last"
    assert not is_durable(store)


def test_tail_log_needs_an_offset(store: Store) -> None:
    for arguments in (), (None,):
        with pytest.raises(cairnlog.InvalidArgumentError, match=r"0 for .* max_offset"):
            store.tail_log(*arguments, topic="orders")


KILLED_WRITER = """
import cairnlog, os, sys
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M", flush_interval_ms="1h")
store.append("orders", "old")
store.flush()
store.append("orders", "unsynced")
if sys.argv[2] == "follows":
    tail, follower = store.tail("orders", 0, timeout=0), store.tail_log(0, timeout=0)
    list(tail), list(follower)
    print(tail.offset, follower.offset, store.positions().durable_offset, flush=True)
os.kill(os.getpid(), 9)
"""


def test_a_tail_that_resumes_after_a_power_failure_gets_each_new_message(
    directory: Path, open_store: OpenStore
) -> None:
    said = run_program(KILLED_WRITER, directory, "follows").stdout
    queue_offset, physical_offset, durable = map(int, said.split())
    with (directory / "commitlog" / f"{0:020}").open("r+b") as file:
        file.seek(durable)
        file.write(bytes(4096))
    store = open_store()
    for _ in range(3):
        store.append("orders", "new")
    by_queue = store.tail("orders", 0, queue_offset, timeout=0)
    for tail in by_queue, store.tail_log(physical_offset, timeout=0):
        assert [message.text() for message in tail] == ["new"] * 3


def test_a_durable_scan_returns_the_last_messages_of_a_killed_writer(directory: Path) -> None:
    run_program(KILLED_WRITER, directory, "appends")
    with Store.open_reader(directory) as reader:
        assert [message.text() for message in reader.scan(durable=True)] == ["old", "unsynced"]
