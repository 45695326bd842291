"""Consumer groups with asyncio."""

import asyncio
import contextlib
import functools
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog.aio import AsyncStore
from conftest import LONG, PATIENT
from test_consumer import NO_DELAY, number


def run(main: Coroutine[Any, Any, None]) -> None:
    asyncio.run(asyncio.wait_for(main, LONG))


async def opened(directory: Path) -> AsyncStore:
    return await AsyncStore.open(
        directory, segment_size_bytes="1M", message_delay_level=NO_DELAY, **PATIENT
    )


async def fill(store: AsyncStore, numbers: range, queues: int = 1) -> None:
    for at in numbers:
        await store.append("orders", b"%d" % at, queue_id=at % queues)
    assert await store.wait_dispatched(store.positions().max_offset, LONG)


def test_members_share_the_messages(directory: Path) -> None:
    async def consume(store: AsyncStore, both: asyncio.Barrier, seen: list[int]) -> None:
        join = store.consumer("billing", "orders", start_from="first", timeout=0)
        async with await join as consumer:
            await both.wait()
            assert (consumer.group, len(consumer.assigned)) == ("billing", 2)
            async for delivery in consumer:
                seen.append(number(delivery))
                assert consumer.acknowledge(delivery)
            await both.wait()
        assert consumer.closed

    async def main() -> None:
        async with await opened(directory) as store:
            await fill(store, range(20), queues=4)
            one: list[int] = []
            two: list[int] = []
            both = asyncio.Barrier(2)
            await asyncio.gather(consume(store, both, one), consume(store, both, two))
            assert sorted(one + two) == list(range(20))
            assert one and two
            assert await store.groups() == ["billing"]
            assert [queue.lag for queue in await store.group_progress("billing")] == [0] * 4
            assert await store.consumer_offset("billing", "orders", 3) == 5
            await store.commit_offset("billing", "orders", 3, 2)
            await store.persist_offsets()
            again = await store.consumer("billing", "orders", filter="*")
            assert len(await again.poll(timeout=LONG)) == 3
            assert await again.seek("orders", 3, 4)
            assert [number(delivery) for delivery in await again.poll(timeout=LONG)] == [19]
            await again.commit()

    run(main())


def test_retries(directory: Path) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            await fill(store, range(1))
            consumer = await store.consumer("billing", {"orders": None}, start_from="first")
            for attempt in range(3):
                (delivery,) = await consumer.poll(timeout=LONG)
                assert delivery.reconsume_times == attempt
                assert await consumer.retry_later(delivery) is True

    run(main())


def test_a_cancelled_poll_loses_nothing(directory: Path) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            consumer = await store.consumer("billing", "orders", start_from="first")
            assert await consumer.poll(timeout=0.05) == []
            seen: list[int] = []
            for round in range(20):
                waiting = asyncio.create_task(consumer.poll(8))
                await asyncio.sleep(0.002 * (round % 5))
                await fill(store, range(round * 3, round * 3 + 3))
                waiting.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    seen += [number(delivery) for delivery in await waiting]
            while len(seen) < 60:
                deliveries = await consumer.poll(2, LONG)
                assert 1 <= len(deliveries) <= 2
                seen += [number(delivery) for delivery in deliveries]
            assert seen == list(range(60))

    run(main())


@pytest.mark.parametrize("what", ["consumer", "store"])
def test_closing_ends_a_poll(directory: Path, what: str) -> None:
    async def main() -> None:
        store = await opened(directory)
        consumer = await store.consumer("billing", "orders")
        waiting = asyncio.create_task(consumer.poll())
        await asyncio.sleep(0.15)
        if what == "consumer":
            consumer.close()
        else:
            await store.close()
        with pytest.raises(cairnlog.ClosedError, match=what):
            await waiting
        await store.close()

    run(main())


class Listener:
    """Notes messages, in each way in which a program can write a listener."""

    def __init__(self) -> None:
        self.seen: list[int] = []
        self.enough = asyncio.Event()
        self.threads = ThreadPoolExecutor(1)

    def plain(self, delivery: cairnlog.Delivery) -> None:
        assert asyncio.get_running_loop()
        self.seen.append(number(delivery))
        if len(self.seen) >= 3:
            self.enough.set()

    async def coroutine(self, delivery: cairnlog.Delivery) -> None:
        await asyncio.sleep(0)
        self.plain(delivery)

    async def __call__(self, delivery: cairnlog.Delivery) -> None:
        await self.coroutine(delivery)

    def task(self, delivery: cairnlog.Delivery) -> asyncio.Task[None]:
        return asyncio.create_task(self.coroutine(delivery))

    def thread(self, delivery: cairnlog.Delivery) -> Future[None]:
        loop = asyncio.get_running_loop()
        return self.threads.submit(loop.call_soon_threadsafe, self.plain, delivery)  # type: ignore


@pytest.mark.parametrize(
    "kind",
    [
        lambda listener: listener,
        lambda listener: listener.plain,
        lambda listener: listener.coroutine,
        lambda listener: listener.task,
        lambda listener: listener.thread,
        lambda listener: functools.partial(listener.coroutine),
        lambda listener: lambda delivery: listener.coroutine(delivery),
    ],
    ids=["object", "plain", "coroutine", "task", "thread", "partial", "lambda"],
)
def test_each_kind_of_listener_is_called_once(
    directory: Path, kind: Callable[[Listener], Callable[[cairnlog.Delivery], object]]
) -> None:
    async def main() -> None:
        listener = Listener()
        async with await opened(directory) as store:
            await fill(store, range(3))
            listen = kind(listener)
            async with await store.subscribe("billing", "orders", listen, start_from="first"):
                await listener.enough.wait()
            # Nothing is left for the next member, neither in the queue nor for a retry.
            async with await store.consumer("billing", "orders") as later:
                assert await later.poll(timeout=0) == []
            assert store.stats().messages == 3
            assert await store.consumer_offset("billing", "orders", 0) == 3
        listener.threads.shutdown()
        assert sorted(listener.seen) == [0, 1, 2]

    run(main())


def test_what_is_no_listener(directory: Path, caplog: pytest.LogCaptureFixture) -> None:
    """The store refuses it at once, or does not count its message as done."""
    called = asyncio.Event()

    def forgotten_loop(delivery: cairnlog.Delivery) -> Iterator[int]:
        yield number(delivery)

    def fails(delivery: cairnlog.Delivery) -> Iterator[int]:
        called.set()
        return forgotten_loop(delivery)

    async def main() -> None:
        async with await opened(directory) as store:
            nothing: Any = None
            with pytest.raises(TypeError, match="listener must be callable: found None"):
                await store.subscribe("billing", "orders", nothing)
            await fill(store, range(1))
            async with await store.subscribe("billing", "orders", fails, start_from="first"):
                await called.wait()
            consumer = await store.consumer("billing", "orders")
            (delivery,) = await consumer.poll(timeout=LONG)
            assert delivery.reconsume_times > 0
        assert "yield" in caplog.text
        # The logged exceptions refer to the delivery.
        caplog.clear()

    run(main())


def test_a_listener_may_close_its_consumer(directory: Path) -> None:
    """It must not wait for itself, although its coroutine runs on another thread."""

    async def main() -> None:
        subscription: asyncio.Future[cairnlog.aio.AsyncPushConsumer] = asyncio.Future()
        closed = asyncio.Event()

        async def listen(delivery: cairnlog.Delivery) -> None:
            await (await subscription).close()
            closed.set()

        async with await opened(directory) as store:
            await fill(store, range(1))
            subscription.set_result(
                await store.subscribe("billing", "orders", listen, start_from="first")
            )
            await closed.wait()

    run(main())


def test_retention(directory: Path) -> None:
    async def main() -> None:
        opening = AsyncStore.open(directory, segment_size_bytes="64K", file_reserved_time_hours=72)
        async with await opening as store:
            for _ in range(100):
                await store.append("orders", bytes(1000))
            await store.flush()
            assert await store.wait_dispatched(store.positions().max_offset, LONG)
            assert (await store.remove_expired()).files == 0
            assert (await store.remove_before(64 * 1024)).files == 1

    run(main())
