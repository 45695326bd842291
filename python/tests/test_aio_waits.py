"""Tasks that wait for a store need no thread."""

import asyncio
import contextlib
import gc
import os
import select
import stat
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Store, _waits
from cairnlog._native import Call, Wakeups
from cairnlog.aio import AsyncStore, AsyncStoreReader, AsyncTail
from conftest import LONG, run_program


def run(main: Coroutine[Any, Any, None]) -> None:
    asyncio.run(asyncio.wait_for(main, LONG))


async def opened(directory: Path) -> AsyncStore:
    return await AsyncStore.open(directory, segment_size_bytes="1M")


def waiting() -> int:
    """How many tasks of the running loop wait for a store."""
    known = _waits._LOOPS.get(asyncio.get_running_loop())
    return 0 if known is None else len(known.waiting)


async def until(is_so: Callable[[], bool]) -> None:
    while not is_so():
        await asyncio.sleep(0.001)


@contextlib.asynccontextmanager
async def no_threads() -> AsyncIterator[None]:
    """Keeps all threads of the loop's default executor busy."""
    free = threading.Event()
    executor = ThreadPoolExecutor(1)
    asyncio.get_running_loop().set_default_executor(executor)
    busy = executor.submit(free.wait)
    try:
        yield
    finally:
        free.set()
        await asyncio.wrap_future(busy)


class Counting(ThreadPoolExecutor):
    """Counts its jobs."""

    jobs = 0

    def submit(self, *arguments: Any, **keywords: Any) -> Any:
        self.jobs += 1
        return super().submit(*arguments, **keywords)


class Counted:
    """A tail that counts how often its task looks for a message."""

    def __init__(self, tail: Any) -> None:
        self.tail = tail
        self.looks = 0

    def _step(self, *arguments: Any) -> Any:
        self.looks += 1
        return self.tail._step(*arguments)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.tail, name)


def test_a_thousand_idle_tails_need_no_thread(directory: Path) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            counted = [Counted(store.store.tail("orders", n)) for n in range(1000)]
            tails: list[Any] = [AsyncTail(one) for one in counted]  # type: ignore[arg-type]
            tasks = [asyncio.ensure_future(tail.next_message()) for tail in tails]
            await until(lambda: waiting() == 1000)
            async with no_threads():
                looks = [one.looks for one in counted]
                for n in range(0, 1000, 100):
                    await store.append("orders", b"%d" % n, queue_id=n)
                    assert bytes((await tasks[n]).body) == b"%d" % n
                    # The message wakes its task, and so does its sync.
                    looks[n] += 2
                # Only the tasks that got a message were woken.
                assert [one.looks for one in counted] == looks
                assert waiting() == 990
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            assert waiting() == 0

    run(main())


@pytest.mark.parametrize("reads", ["store", "reader"])
def test_each_wait_needs_no_thread(directory: Path, reads: str) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            await store.append("orders", b"first")
            assert await store.wait_dispatched(store.max_offset)
            reader = await AsyncStoreReader.open(directory) if reads == "reader" else store
            tails = [reader.tail("orders"), reader.follow(0)]
            for tail in tails:
                assert bytes((await anext(tail)).body) == b"first"
                assert await tail.next_message(0) is None
            there = asyncio.ensure_future(reader.wait_message("orders", 0, 1))
            dispatched = asyncio.ensure_future(store.wait_dispatched(store.max_offset + 1))
            following = [asyncio.ensure_future(anext(tail)) for tail in tails]
            await until(lambda: waiting() == 4)
            async with no_threads():
                placed = await store.append("orders", b"second")
                assert await there
                assert await dispatched
                assert [bytes((await task).body) for task in following] == [b"second"] * 2
                await store.wait_durable(placed.end_offset)
                await store.flush()
            await reader.close()

    run(main())


@pytest.mark.parametrize("reads", ["store", "reader"])
def test_closing_ends_each_wait(directory: Path, reads: str) -> None:
    async def main() -> None:
        store = await opened(directory)
        reader = await AsyncStoreReader.open(directory) if reads == "reader" else store
        waits = [
            reader.wait_message("orders", 0, 0),
            reader.tail("orders").next_message(),
            reader.follow(reader.max_offset).next_message(),
        ]
        tasks = [asyncio.ensure_future(wait) for wait in waits]
        if reader is store:
            tasks.append(asyncio.ensure_future(store.wait_dispatched(1 << 40)))
        await until(lambda: waiting() == len(tasks))
        await reader.close()
        for ended in await asyncio.gather(*tasks, return_exceptions=True):
            assert isinstance(ended, cairnlog.ClosedError)
        await store.close()

    run(main())


def test_idle_consumers_need_no_thread(directory: Path) -> None:
    """Each consumer gets the first message of its topic. It does not wake the other consumers."""

    async def main() -> None:
        async with await opened(directory) as store:
            consumers = [await store.consumer(f"g{n}", f"orders{n}") for n in range(100)]
            polls = [asyncio.ensure_future(consumer.poll()) for consumer in consumers]
            await until(lambda: waiting() == 100)
            executor = Counting(2)
            asyncio.get_running_loop().set_default_executor(executor)
            for n in range(0, 100, 10):
                await store.append(f"orders{n}", b"%d" % n)
                (delivery,) = await polls[n]
                assert bytes(delivery.message.body) == b"%d" % n
                # An acknowledgement does not wake other groups.
                assert delivery.acknowledge()
            assert waiting() == 90
            # A consumer is woken by the new queue, by its message, and perhaps by the group's first
            # position.
            assert executor.jobs <= 10 * 3
            for poll in polls:
                poll.cancel()
            await asyncio.gather(*polls, return_exceptions=True)

    run(main())


def test_a_consumer_is_woken_by_its_group_and_by_time(directory: Path) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            await store.append("orders", b"x")
            join = dict[str, Any](start_from="first", order="orderly", suspend_queue_ms=50)
            first = await store.consumer("billing", "orders", **join)
            (delivery,) = await first.poll()
            # The next poll is woken when the pause of the queue ends.
            assert await first.retry_later(delivery)
            (delivery,) = await first.poll(timeout=LONG)
            assert await first.poll(timeout=0.05) == []
            # The next poll is woken when the member that has the queue leaves.
            second = await store.consumer("billing", "orders", **join)
            waits = asyncio.ensure_future(second.poll())
            await until(lambda: waiting() == 1)
            first.close()
            (delivery,) = await waits
            # The next poll is woken when the position of the group is set back.
            assert delivery.acknowledge()
            waits = asyncio.ensure_future(second.poll())
            await until(lambda: waiting() == 1)
            assert await second.poll(timeout=0.01) == []
            await store.commit_offset("billing", "orders", 0, 0)
            assert len(await waits) == 1

    run(main())


def test_tasks_that_share_a_tail_keep_their_limits(directory: Path) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            tail = store.tail("orders")
            patient = asyncio.ensure_future(tail.next_message())
            await until(lambda: waiting() == 1)
            assert await tail.next_message(0.05) is None
            await store.append("orders", b"x")
            message = await patient
            assert message is not None
            assert (bytes(message.body), tail.offset) == (b"x", 1)

    run(main())


def test_many_tasks_wake_a_loop_once(store: Store) -> None:
    wakeups = Wakeups()
    waits = [store._step_to_message(Call(None), "orders", 0, 0) for _ in range(100)]
    assert not any(wait.poll(wakeups, number) for number, wait in enumerate(waits))
    rung = select.poll()
    rung.register(wakeups.fileno(), select.POLLIN)
    assert rung.poll(0) == []
    placed = store.append("orders", b"x")
    assert store.wait_dispatched(placed.end_offset, LONG)
    woken: list[int] = []
    while len(woken) < 100:
        assert rung.poll(LONG * 1000)
        woken += wakeups.take()
    assert sorted(woken) == list(range(100))
    assert rung.poll(0) == []
    assert wakeups.take() == []
    assert all(wait.poll(wakeups, 0) for wait in waits)


def test_a_loop_leaves_nothing_behind(directory: Path) -> None:
    descriptors: list[int] = []

    def sockets() -> set[int]:
        found = []
        for number in os.listdir("/dev/fd"):
            # The threads of the store open and close files at any time.
            with contextlib.suppress(OSError):
                found.append(os.fstat(int(number)))
        return {status.st_ino for status in found if stat.S_ISSOCK(status.st_mode)}

    async def main(store: Store) -> None:
        following = AsyncTail(store.tail("orders"))
        task = asyncio.ensure_future(following.next_message())
        await until(lambda: waiting() == 1)
        descriptors.append(_waits._LOOPS[asyncio.get_running_loop()].wakeups.fileno())
        assert os.fstat(descriptors[-1]).st_ino in sockets()
        # The task still waits. It is cancelled when the loop ends.
        assert not task.done()

    with Store.open(directory, segment_size_bytes="1M") as store:
        before = sockets()
        for _ in range(3):
            asyncio.run(main(store))
        gc.collect()
        assert len(descriptors) == 3
        assert sockets() <= before
        store.append("orders", b"x")


# A task waits in another thread's loop while the process forks and then exits.
LEFT = """
import asyncio, os, sys, threading, warnings
import cairnlog.aio
warnings.simplefilter("ignore", DeprecationWarning)
waits = threading.Event()

async def main():
    store = await cairnlog.aio.AsyncStore.open(sys.argv[1], segment_size_bytes="1M")
    await store.append("orders", b"x")
    tail = store.tail("orders")
    await anext(tail)
    asyncio.get_running_loop().call_later(0.01, waits.set)
    async for message in tail:
        print("message")

threading.Thread(target=lambda: asyncio.run(main()), daemon=True).start()
waits.wait()
child = os.fork()
if child == 0:
    sys.exit(0)
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
"""


def test_exit_and_fork_with_a_waiting_task(directory: Path) -> None:
    ended = run_program(LEFT, directory)
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "", "")
    with Store.open(directory) as store:
        assert store.recovery_report.clean_stop


@pytest.mark.parametrize("kind", ["scan", "follow", "tail", "consumer"])
def test_a_cancelled_step_does_not_end_a_loop(directory: Path, kind: str) -> None:
    """The next step gets the message, whether the cancelled one waited for a thread or for a
    message."""

    async def loop_over(store: AsyncStore) -> Any:
        match kind:
            case "scan":
                return store.scan()
            case "follow":
                return store.follow(0)
            case "tail":
                return store.tail("orders")
        return await store.consumer("billing", "orders", start_from="first")

    async def main() -> None:
        async with await opened(directory) as store:
            messages = await loop_over(store)
            for first in (0, 40):
                if first == 0:
                    await store.append_many(number(at) for at in range(40))
                step = asyncio.ensure_future(anext(messages))
                await asyncio.sleep(0)
                # A message that is there can have needed no wait.
                found = [] if step.cancel() else [step.result()]
                if not found:
                    with pytest.raises(asyncio.CancelledError):
                        await step
                if first == 40:
                    await store.append_many(number(at) for at in range(40, 80))
                found += [await anext(messages) for _ in range(40 - len(found))]
                bodies = [getattr(one, "message", one).body for one in found]
                assert [int(body) for body in bodies] == list(range(first, first + 40))

    def number(at: int) -> cairnlog.Message:
        return cairnlog.Message("orders", b"%d" % at)

    run(main())


def test_a_scan_ends_at_the_end_and_goes_on(directory: Path) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            for body in (b"1", b"2"):
                await store.append("orders", body)
            async with contextlib.aclosing(store.scan()) as scan:
                assert [bytes(message.body) async for message in scan] == [b"1", b"2"]
                await store.append("orders", b"3")
                assert [bytes(message.body) async for message in scan] == [b"3"]
            with pytest.raises(cairnlog.ClosedError):
                await anext(scan)

    run(main())


@pytest.mark.parametrize("beside", [False, True], ids=["store", "reader"])
def test_a_tail_without_a_queue_follows_the_topic(directory: Path, beside: bool) -> None:
    async def main() -> None:
        async with await opened(directory) as store:
            readable = await AsyncStoreReader.open(directory) if beside else store
            tail = readable.tail("orders")
            for number in range(60):
                # The topic gets queues while a task waits for its next message.
                step = asyncio.ensure_future(anext(tail))
                await until(lambda: waiting() > 0)
                await store.append("orders", str(number), queue_id=number % 5)
                assert int((await step).body) == number
                assert number > 0 or tail.offset == 1
            with pytest.raises(cairnlog.InvalidArgumentError, match="5 queues"):
                print(tail.offset)
            if beside:
                await readable.close()

    run(main())
