"""An asynchronous object works in one event loop after another, as in an application's tests."""

import asyncio
import threading
from collections.abc import Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog.aio import AsyncStore, AsyncStoreReader
from conftest import LONG, SHARED


def in_new_loop[T](call: Coroutine[Any, Any, T]) -> T:
    return asyncio.run(asyncio.wait_for(call, LONG))


@pytest.fixture(params=["leader", "client"])
def opened(request: pytest.FixtureRequest, directory: Path) -> Iterator[AsyncStore]:
    leader = in_new_loop(AsyncStore.open(directory, **SHARED))
    client = in_new_loop(AsyncStore.open(directory, **SHARED))
    yield leader if request.param == "leader" else client
    in_new_loop(client.close())
    in_new_loop(leader.close())


def test_a_store_appends_and_subscribes_in_each_loop(opened: AsyncStore) -> None:
    async def use() -> None:
        arrived: asyncio.Queue[str] = asyncio.Queue()

        async def listen(delivery: cairnlog.Delivery) -> None:
            await arrived.put(delivery.message.text())

        async with await opened.subscribe("g", "orders", listen, start_from="first"):
            await opened.append("orders", "first")
            await opened.send("orders", "second")
            await opened.flush()
            assert {await arrived.get(), await arrived.get()} == {"first", "second"}

    for turn in range(2):
        in_new_loop(use())
        assert asyncio.run(opened.append("other", "x", queue_id=0)).queue_offset == turn


def test_a_tail_continues_in_the_next_loop(opened: AsyncStore) -> None:
    reader = in_new_loop(AsyncStoreReader.open(opened.path))
    tails = [opened.tail("orders", 0), reader.tail("orders", 0)]
    for body in ("first", "second"):
        for tail in tails:
            assert in_new_loop(tail.next_message(0.01)) is None
        in_new_loop(opened.send("orders", body, queue_id=0))
        for tail in tails:
            assert in_new_loop(tail.__anext__()).text() == body
    in_new_loop(reader.close())


def test_a_consumer_keeps_the_poll_of_a_loop_that_has_ended(opened: AsyncStore) -> None:
    consumer = in_new_loop(opened.consumer("g", "orders", start_from="first"))

    async def cancel_a_poll() -> None:
        # The poll cannot end while the only thread of the executor waits.
        loop, is_cancelled = asyncio.get_running_loop(), threading.Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        loop.run_in_executor(None, is_cancelled.wait, LONG)
        poll = asyncio.create_task(consumer.poll())
        await asyncio.sleep(0)
        assert poll.cancel()
        is_cancelled.set()

    async def interrupt_two_polls() -> None:
        polls = asyncio.gather(consumer.poll(), consumer.poll())
        await asyncio.sleep(0.05)
        consumer.interrupt()
        assert not any(await polls)

    for body in ("first", "second"):
        in_new_loop(opened.send("orders", body))
        in_new_loop(opened.wait_dispatched(opened.max_offset))
        in_new_loop(cancel_a_poll())
        (delivery,) = in_new_loop(consumer.poll())
        assert delivery.message.text() == body
        assert delivery.acknowledge()
        in_new_loop(interrupt_two_polls())
    consumer.close()
