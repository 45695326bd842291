"""`AsyncStore.append_many` leaves the loop free, and no later call overtakes it."""

import asyncio
import inspect
import threading
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Message, Store
from cairnlog.aio import AsyncStore
from conftest import LONG, SHARED, OpenStore, run_program
from processes import Start

EARLY = Message("orders", "early")
# More messages than the loop's own thread writes.
MANY = 1000


def generator() -> Iterator[Message]:
    """Is slow, and only works on the thread of the loop."""
    for number in range(MANY):
        assert threading.current_thread() is threading.main_thread()
        if number % 250 == 0:
            time.sleep(0.003)
        yield EARLY


def texts(store: Store) -> list[str]:
    with Store.open_reader(store.path) as reader:
        return [message.text() for message in reader.scan(topic="orders")]


@pytest.fixture(params=["exclusive", "client"])
def opened(request: pytest.FixtureRequest, open_store: OpenStore) -> Store:
    if request.param == "exclusive":
        return open_store()
    open_store(**SHARED)
    return open_store(**SHARED)


LATE = Message("orders", "late")
LATER_CALLS: dict[str, Callable[[AsyncStore], Awaitable[object]]] = {
    "append": lambda store: store.append("orders", "late"),
    "append_message": lambda store: store.append_message(LATE),
    "send": lambda store: store.send("orders", "late"),
    "append_many": lambda store: store.append_many([LATE]),
    "append_if": lambda store: store.append_if("orders", "late", MANY),
    "append_batch": lambda store: store.append_batch("orders", [LATE]),
    "flush": lambda store: store.flush(),
    "close": lambda store: store.close(),
    "exit": lambda store: store.__aexit__(None, None, None),
}


@pytest.mark.parametrize("later", LATER_CALLS)
@pytest.mark.parametrize("has_started", [False, True])
@pytest.mark.parametrize("messages", [lambda: [EARLY] * MANY, generator], ids=["list", "lazy"])
def test_no_later_call_overtakes(
    opened: Store, messages: Callable[[], Iterable[Message]], has_started: bool, later: str
) -> None:
    async def main() -> None:
        store = AsyncStore(opened)
        task = asyncio.create_task(store.append_many(messages()))
        if has_started:
            await asyncio.sleep(0)
        await LATER_CALLS[later](store)
        late = [] if later in ("flush", "close", "exit") else ["late"]
        if late:
            opened.flush()
        assert texts(opened) == ["early"] * MANY + late
        results = await task
        assert store.closed or store.positions().durable_offset >= results[-1].end_offset
        await store.close()

    asyncio.run(main())


@pytest.mark.parametrize("messages", [lambda: [EARLY] * MANY, generator], ids=["list", "lazy"])
def test_a_cancelled_call_stores_all_or_nothing_and_nothing_later(
    opened: Store, messages: Callable[[], Iterable[Message]]
) -> None:
    async def main() -> None:
        async with AsyncStore(opened) as store:
            task = asyncio.create_task(store.append_many(messages()))
            await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])
            await store.append("orders", "late")

    asyncio.run(main())
    whole = ["early"] * MANY + ["late"]
    assert texts(opened) in ([whole] if opened._is_written_here() else [whole, ["late"]])


def test_a_call_that_has_not_begun_appends_nothing(store: Store) -> None:
    async def main() -> None:
        async with AsyncStore(store) as wrapped:
            kept, dropped = wrapped.append_many([LATE]), wrapped.append_many([LATE])
            asyncio.create_task(wrapped.append_many([LATE])).cancel()
            await wrapped.append("orders", "early")
            await wrapped.flush()
            dropped.close()
            assert texts(store) == ["early"]
            await kept

    asyncio.run(main())
    assert texts(store) == ["early", "late"]
    assert inspect.iscoroutinefunction(AsyncStore.append_many)
    assert inspect.iscoroutinefunction(AsyncStore.send)


def test_the_loop_runs_while_a_long_list_is_written(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    may_write = threading.Event()
    write = Store._begin_append_many

    def write_later(store: Store, messages: list[Message]) -> Any:
        assert threading.current_thread() is not threading.main_thread()
        assert may_write.wait(LONG)
        return write(store, messages)

    async def main() -> None:
        async with AsyncStore(store) as wrapped:
            messages = [EARLY] * MANY
            tasks = [
                asyncio.create_task(wrapped.append_many([Message("large", b"x" * 600_000)] * 2)),
                asyncio.create_task(wrapped.append_many(messages)),
                asyncio.create_task(wrapped.queue_range("orders", 0)),
            ]
            await asyncio.sleep(0)
            # The call has begun. It has its own list, and a cancellation takes nothing back.
            messages.clear()
            tasks[1].cancel()
            await asyncio.sleep(0)
            may_write.set()
            assert (await tasks[2]).next == MANY  # type: ignore[union-attr]
            await tasks[0]

    monkeypatch.setattr(Store, "_begin_append_many", write_later)
    asyncio.run(main())


def test_an_iterator_runs_in_one_step(opened: Store) -> None:
    async def main() -> None:
        async with AsyncStore(opened) as store:
            buffer = dict.fromkeys(range(20 * MANY), "early")
            messages = (Message("orders", text) for text in buffer.values())
            task = asyncio.create_task(store.append_many(messages))
            await asyncio.sleep(0)
            buffer.clear()
            assert len(await task) == 20 * MANY

    asyncio.run(main())


def test_other_threads_append_while_an_iterator_runs(opened: Store) -> None:
    store = AsyncStore(opened)

    def waiting_for_a_thread() -> Iterator[Message]:
        yield from generator()
        thread = threading.Thread(target=store.append, args=("audit", "thread"), daemon=True)
        thread.start()
        thread.join(LONG)
        assert not thread.is_alive()
        store.append("audit", "iterator")
        yield from generator()

    async def main() -> None:
        async with store:
            await asyncio.gather(
                store.append_many(generator()), store.append_many(waiting_for_a_thread())
            )
            assert store.next_queue_offset("audit", 0) == 2

    asyncio.run(main())
    assert len(texts(opened)) == 3 * MANY


def test_large_bodies_are_written_while_the_iterator_runs(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes="32M")

    def large() -> Iterator[Message]:
        for number in range(20):
            assert number - store.next_queue_offset("large", 0) <= 16
            yield Message("large", b"x" * (1 << 20))

    async def main() -> None:
        async with AsyncStore(store) as wrapped:
            early, late = await asyncio.gather(
                wrapped.append_many([EARLY] * MANY), wrapped.append_many(large())
            )
            assert early[-1].physical_offset < late[0].physical_offset
            assert [result.queue_offset for result in late] == list(range(20))

    asyncio.run(main())


def test_tasks_keep_their_order_if_an_append_starts_them(opened: Store) -> None:
    async def main() -> None:
        def appending() -> Iterator[Message]:
            store.append("audit", "x")
            yield Message("orders", "2")

        async with AsyncStore(opened) as store, asyncio.TaskGroup() as tasks:
            tasks.create_task(store.send("orders", "1"))
            tasks.create_task(store.append_many(appending()))
            tasks.create_task(store.send("orders", "3"))
            tasks.create_task(store.append_many([Message("orders", "4")]))
            tasks.create_task(store.send("orders", "6"))
            await store.append("orders", "5")

    asyncio.run(main())
    assert texts(opened) == list("123456")


LOOKS: dict[str, Callable[[AsyncStore], object]] = {
    "store": lambda store: store.store,
    "scan": lambda store: store.scan(),
    "tail": lambda store: store.tail("orders"),
    "follow": lambda store: store.follow(0),
    "jobs": lambda store: store.jobs("billing", "orders"),
    "max_offset": lambda store: store.max_offset,
    "next_queue_offset": lambda store: store.next_queue_offset("orders", 0),
    "positions": lambda store: store.positions(),
    "stats": lambda store: store.stats(),
    "metrics": lambda store: store.metrics(),
    "wait_message": lambda store: store.wait_message("orders", 0, 0, 0),
    "wait_durable": lambda store: store.wait_durable(0),
}


@pytest.mark.parametrize("look", LOOKS)
def test_a_look_at_the_log_waits_for_a_list_that_has_begun(store: Store, look: str) -> None:
    async def main() -> None:
        wrapped, is_awaited = AsyncStore(store), threading.Event()
        order, mark = wrapped._order, wrapped._order.mark

        def release_and_mark() -> Any:
            is_awaited.set()
            return mark()

        # The thread writes only when a call waits for it.
        order._thread.submit(is_awaited.wait, LONG)
        order.mark = release_and_mark  # type: ignore[method-assign]
        async with wrapped:
            task = asyncio.create_task(wrapped.append_many([EARLY] * MANY))
            await asyncio.sleep(0)
            if inspect.isawaitable(seen := LOOKS[look](wrapped)):
                await seen
            assert store.next_queue_offset("orders", 0) == MANY
            await task

    asyncio.run(main())


def test_the_next_loop_finishes_a_call(store: Store) -> None:
    wrapped, loop = AsyncStore(store), asyncio.new_event_loop()
    task = loop.create_task(wrapped.append_many(generator()))
    loop.call_soon(loop.stop)
    loop.run_forever()
    asyncio.run(wrapped.close())
    assert len(loop.run_until_complete(task)) == len(texts(store)) == MANY
    loop.close()


def test_closing_does_not_wait_for_a_stopped_leader(directory: Path, start: Start) -> None:
    leader = start().open()

    async def main() -> None:
        store = await AsyncStore.open(directory, **SHARED)
        leader.stop()
        task = asyncio.create_task(store.append_many([EARLY]))
        await asyncio.sleep(0)
        # This does not wait for the append.
        assert store.store.path == directory
        outcomes = await asyncio.gather(store.close(), task, return_exceptions=True)
        assert isinstance(outcomes[1], cairnlog.Error)
        assert store.closed

    asyncio.run(asyncio.wait_for(main(), LONG))


ELSEWHERE = """
import asyncio, atexit, os, sys, warnings
import cairnlog.aio

warnings.simplefilter("ignore", DeprecationWarning)
options = {"shared": True, "segment_size_bytes": "4M", "reserve_ahead_bytes": "1M"}
store = cairnlog.aio.AsyncStore(cairnlog.Store.open(sys.argv[1], **options))

def append():
    messages = [cairnlog.Message("orders", "x")] * 1000
    print(len(asyncio.run(store.append_many(messages))), flush=True)

append()
if child := os.fork():
    os.waitpid(child, 0)
    atexit.register(append)
else:
    append()
    os._exit(0)
"""


def test_a_long_list_in_a_forked_child_and_at_the_exit(directory: Path) -> None:
    ended = run_program(ELSEWHERE, directory)
    assert (ended.stdout, ended.stderr) == ("1000\n" * 3, "")
