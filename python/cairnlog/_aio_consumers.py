"""Members of consumer groups for ``asyncio``."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Self

from ._arguments import Seconds
from ._delegation import in_thread
from ._native import Consumer, Delivery, ListenerState, Wait
from ._waits import LockOfLoop, end_of, woken
from .push import PushConsumer

__all__ = ["AsyncConsumer", "AsyncPushConsumer"]

# The messages of a poll. If there are none: a wait for them, and the seconds after which to poll
# again in any case.
_Polled = tuple[list[Delivery], Wait | None, float | None]


class AsyncPushConsumer:
    """A member of a consumer group that calls an ``async def`` function of yours, from
    :meth:`AsyncStore.subscribe`. It runs until it or its store is closed, whether or not you keep
    it. Like a task, it also ends with the event loop in which you have subscribed.

    >>> async def charge(delivery: cairnlog.Delivery) -> None:
    ...     print(delivery.message.text())
    ...     charged.set()
    >>> async def main() -> None:
    ...     async with await cairnlog.aio.AsyncStore.open(directory) as store:
    ...         async with await store.subscribe("billing", "orders", charge):
    ...             await store.append("orders", "20 pears")
    ...             await charged.wait()
    >>> charged = asyncio.Event()
    >>> asyncio.run(main())
    20 pears
    """

    def __init__(self, consumer: PushConsumer) -> None:
        """Wraps a consumer. Use :meth:`AsyncStore.subscribe` instead."""
        self._consumer = consumer
        consumer.consumer._defer_endings()

    @property
    def consumer(self) -> PushConsumer:
        """The :class:`cairnlog.PushConsumer` that this object uses."""
        return self._consumer

    @property
    def group(self) -> str:
        """The name of the group."""
        return self._consumer.group

    @property
    def closed(self) -> bool:
        """Whether this consumer or its store was closed."""
        return self._consumer.closed

    def state(self) -> ListenerState:
        """How many calls are running, and the age of the oldest one."""
        return self._consumer.state()

    async def stop(self) -> None:
        """Begins no further call of your function, and does not wait for the running ones."""
        await asyncio.to_thread(self._consumer.stop)

    async def close(self, timeout: Seconds | None = None) -> bool:
        """Waits for running calls of your function, then leaves the group. Returns False if calls
        still run after ``timeout`` seconds. The group then redelivers their messages."""
        return await asyncio.to_thread(self._consumer.close, timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class AsyncConsumer:
    """A member of a consumer group, from :meth:`AsyncStore.consumer`. It is an iterator, too.

    Acknowledge each message yourself, as with :class:`cairnlog.Consumer`.
    ``delivery.acknowledge()`` takes microseconds and needs no ``await``. If a poll is cancelled,
    the next one gets its messages. A poll reads in the loop's default executor, but a task that
    waits uses no thread.

    >>> async def main() -> None:
    ...     async with await cairnlog.aio.AsyncStore.open(directory) as store:
    ...         await store.append("orders", b"20 pears")
    ...         join = store.consumer("billing", "orders", start_from="first", timeout=1)
    ...         async with await join as consumer:
    ...             async for delivery in consumer:
    ...                 print(bytes(delivery.message.body), delivery.acknowledge())
    >>> asyncio.run(main())
    b'20 pears' True
    """

    def __init__(self, consumer: Consumer, timeout: Seconds | None = None) -> None:
        """Wraps a consumer."""
        self._native = consumer
        consumer._defer_endings()
        self._timeout = timeout
        self._lock = LockOfLoop()
        self._ahead: list[Delivery] = []
        self._running: Future[_Polled] | None = None
        self._change: Wait | None = None
        # The calls of `interrupt`, and how many of them have ended a poll.
        self._interrupts = self._answered = 0

    @property
    def consumer(self) -> Consumer:
        """The :class:`cairnlog.Consumer` that this object uses."""
        return self._native

    @property
    def group(self) -> str:
        """The name of the group."""
        return self._native.group

    @property
    def assigned(self) -> list[tuple[str, int]]:
        """The queues that this member gets messages from: a list of (topic, queue id)."""
        return self._native.assigned

    @property
    def closed(self) -> bool:
        """Whether the consumer or its store was closed."""
        return self._native.closed

    async def poll(self, max_messages: int = 32, timeout: Seconds | None = None) -> list[Delivery]:
        """Returns the next messages of one queue, and waits if there are none yet.

        The arguments are those of :meth:`cairnlog.Consumer.poll`."""
        end = end_of(timeout)
        answered = self._answered
        lock = self._lock.get()
        try:
            async with asyncio.timeout_at(end):
                await lock.acquire()
        except TimeoutError:
            return []
        try:
            while self._interrupts == answered:
                if not self._ahead:
                    self._ahead, self._change, due = await self._fetch(max_messages)
                if self._change is None:
                    given, self._ahead = self._ahead[:max_messages], self._ahead[max_messages:]
                    return given
                if self._interrupts != answered:
                    break
                limits = [limit for limit in (end, end_of(due)) if limit is not None]
                if not await woken(self._change, min(limits, default=None)) and end == min(limits):
                    return []
            self._answered = self._interrupts
            return []
        finally:
            self._change = None
            lock.release()

    def interrupt(self) -> None:
        """Ends the polls that wait, in all tasks, or else the next poll. They return an empty list,
        and an iteration stops. You can call this in a signal handler and on any thread."""
        self._interrupts += 1
        if loop := self._lock.loop:
            # No task waits in a loop that is closed.
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(self._wake)

    def _wake(self) -> None:
        if self._change is not None:
            self._change.interrupt()

    def fileno(self) -> int:
        """The file descriptor of :meth:`cairnlog.Consumer.fileno`. Tasks do not need it."""
        return self._native.fileno()

    async def _fetch(self, max_messages: int) -> _Polled:
        if self._running is None:
            self._running = _begin_in_executor(partial(self._poll, max_messages))
        # If this task is cancelled, the next poll takes the result, also in another loop.
        with suppress(Exception):
            await asyncio.wrap_future(self._running)
        done = self._running
        self._running = None
        return done.result()

    def _poll(self, max_messages: int) -> _Polled:
        found = self._native.poll(max_messages, 0)
        return (found, None, None) if found else self._native._poll_async(max_messages)

    def acknowledge(self, delivery: Delivery) -> bool:
        """Reports that a message was processed. Returns False if the attempt has ended."""
        return self._native.acknowledge(delivery)

    retry_later = in_thread(Consumer.retry_later)
    seek = in_thread(Consumer.seek)
    commit = in_thread(Consumer.commit)

    def close(self) -> None:
        """Leaves the group. A running poll ends with ClosedError."""
        self._native.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Delivery:
        found = await self.poll(1, self._timeout)
        if not found:
            raise StopAsyncIteration
        return found[0]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await asyncio.to_thread(self._native.__exit__, *exception)  # type: ignore[arg-type]


def _begin_in_executor(poll: Callable[[], _Polled]) -> Future[_Polled]:
    """Returns a future that belongs to no event loop, and cannot be cancelled."""
    future: Future[_Polled] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(poll())
        except BaseException as error:
            future.set_exception(error)

    asyncio.get_running_loop().run_in_executor(None, run)
    return future
