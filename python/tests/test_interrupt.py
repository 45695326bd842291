"""A program ends the polls of a consumer, or waits for its descriptor."""

import asyncio
import queue
import select
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cairnlog import ClosedError, Consumer, Store
from cairnlog.aio import AsyncStore
from conftest import LONG, NEVER, OpenStore, run_program, settle, wait_until


@pytest.fixture(params=["none", "jobs"])
def store(open_store: OpenStore, request: pytest.FixtureRequest) -> Store:
    return open_store(preset=request.param)


def is_readable(consumer: Consumer, timeout: float) -> bool:
    return bool(select.select([consumer], [], [], timeout)[0])


def test_an_interrupt_ends_the_next_poll_and_no_later_one(store: Store) -> None:
    with store.consumer("senders", "mails") as consumer:
        store.append("mails", "a")
        settle(store)
        consumer.interrupt()
        consumer.interrupt()
        assert list(consumer) == []
        assert len(consumer.poll(timeout=LONG)) == 1


def test_an_interrupt_ends_the_polls_of_all_threads(store: Store) -> None:
    inside = threading.Semaphore(0)

    class Timeout:
        """Reports that a thread has called `poll`."""

        def __float__(self) -> float:
            inside.release()
            return float(NEVER)

    with ThreadPoolExecutor(8) as threads, store.consumer("senders", "mails") as consumer:
        # So each thread keeps the interpreter from its report until its poll waits.
        before = sys.getswitchinterval()
        sys.setswitchinterval(LONG)
        polls = [threads.submit(consumer.poll, 1, Timeout()) for _ in range(8)]
        for _ in polls:
            inside.acquire()
        sys.setswitchinterval(before)
        consumer.interrupt()
        assert [poll.result(LONG) for poll in polls] == [[]] * 8


def test_a_signal_handler_ends_an_iteration(store: Store) -> None:
    with store.consumer("senders", "mails") as consumer:
        before = signal.signal(signal.SIGALRM, lambda *_: consumer.interrupt())
        try:
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            assert list(consumer) == []
        finally:
            signal.signal(signal.SIGALRM, before)


def test_a_subscription_continues_after_an_interrupt(store: Store) -> None:
    got: queue.SimpleQueue[str] = queue.SimpleQueue()
    with store.subscribe("senders", "mails", lambda job: got.put(job.id), threads=1) as push:
        push.consumer.interrupt()
        assert store.append("mails", "a").offset_message_id == got.get(timeout=LONG)


@pytest.mark.parametrize("preset", ["none", "jobs"])
def test_an_interrupt_ends_the_polls_of_all_tasks(directory: Path, preset: str) -> None:
    async def main() -> None:
        async with (
            await AsyncStore.open(directory, preset=preset, segment_size_bytes="1M") as store,
            await store.consumer("senders", "mails") as consumer,
        ):
            polls = asyncio.gather(*(consumer.poll() for _ in range(3)))
            while consumer._change is None:
                await asyncio.sleep(0.001)
            await asyncio.to_thread(consumer.interrupt)
            assert await polls == [[]] * 3
            await store.append("mails", "a")
            consumer.interrupt()
            assert [job async for job in consumer] == []
            assert len(await consumer.poll()) == 1

    asyncio.run(asyncio.wait_for(main(), LONG))


def test_the_descriptor_is_readable_for_messages_and_at_the_end(store: Store) -> None:
    consumer = store.consumer("senders", "mails")
    wait_until(lambda: not consumer.poll(timeout=0) and not is_readable(consumer, 0))
    store.append("mails", "a")
    while not consumer.poll(timeout=0):
        assert is_readable(consumer, LONG)
    consumer.close()
    assert is_readable(consumer, LONG)
    with pytest.raises(ClosedError):
        consumer.poll(timeout=0)


GREENLETS = """
from gevent import monkey
monkey.patch_all()
import cairnlog, gevent, select, sys

with cairnlog.Store.open(sys.argv[1], preset="jobs") as store:
    consumer = store.consumer("senders", "mails")
    gevent.spawn_later(0.05, store.append, "mails", "a")
    while not (jobs := consumer.poll(timeout=0)):
        select.select([consumer], [], [])
    print(jobs[0].message.text())
"""


def test_other_greenlets_run_while_one_waits_for_the_descriptor(directory: Path) -> None:
    ended = run_program(GREENLETS, directory)
    assert (ended.stdout, ended.stderr) == ("a\n", "")
