"""The store for ``asyncio``. ``await store.append(...)`` returns when the message is safe.

>>> async def main() -> bytes:
...     async with await cairnlog.aio.AsyncStore.open(directory, flush_mode="sync") as store:
...         placed = await store.append("orders", b"20 pears")
...         return bytes((await store.read_at(placed.physical_offset)).body)
>>> asyncio.run(main())
b'20 pears'
"""

from __future__ import annotations

import asyncio
import inspect
import os
from collections.abc import Callable, Coroutine, Generator, Iterable, Mapping
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, Self, Unpack
from weakref import WeakSet

from ._aio_consumers import AsyncConsumer, AsyncPushConsumer
from ._delegation import in_thread, like
from ._native import (
    AppendResult,
    CompletionGroup,
    Filter,
    Message,
    MessageView,
    Metrics,
    Positions,
    ReadableStore,
    RecoveryReport,
    ReplicationStatus,
    Scan,
    Store,
    StoreReader,
    StoreStats,
    Tail,
    Wait,
)
from ._waits import end_of, woken
from .errors import InvalidArgumentError

if TYPE_CHECKING:
    from ._arguments import ProgressListener, Seconds
    from ._native import _Body
    from ._options import StoreOptions
    from .errors import Error

__all__ = [
    "AsyncConsumer",
    "AsyncPushConsumer",
    "AsyncReadableStore",
    "AsyncStore",
    "AsyncStoreReader",
    "AsyncTail",
]

# Appends that are complete. Each has its token, and its result or its error.
_Group = list[tuple[int, AppendResult | BaseException]]
_P = ParamSpec("_P")


def _iterator(
    method: Callable[Concatenate[Any, _P], Tail | Scan], *, waits: bool = True
) -> Callable[Concatenate[Any, _P], AsyncTail]:
    """Returns a method that opens an iterator as ``method`` does, but waits in the loop."""

    def call(self: Any, /, *arguments: Any, **named: Any) -> AsyncTail:
        timeout = named.pop("timeout", None) if waits else 0
        return AsyncTail(getattr(self._native, method.__name__)(*arguments, **named), timeout)

    return like(method, call)


class AsyncReadableStore:
    """The reading methods that :class:`AsyncStore` and :class:`AsyncStoreReader` share."""

    def __init__(self, readable: Store | StoreReader) -> None:
        self._native = readable
        self._loop = asyncio.get_running_loop()

    @property
    def closed(self) -> bool:
        """Whether the store was closed."""
        return self._native.closed

    @property
    def path(self) -> Path:
        """The directory of the store."""
        return self._native.path

    @property
    def segment_size_bytes(self) -> int:
        """The size of a log file, in bytes."""
        return self._native.segment_size_bytes

    @property
    def min_offset(self) -> int:
        """The physical offset at which the log begins."""
        return self._native.min_offset

    @property
    def max_offset(self) -> int:
        """The physical offset after the last byte of the log. For a reader: after the last byte
        that it can read."""
        return self._native.max_offset

    read_at = in_thread(ReadableStore.read_at)
    read_log = in_thread(ReadableStore.read_log)
    read = in_thread(ReadableStore.read)
    scan = _iterator(ReadableStore.scan, waits=False)
    tail_log = _iterator(ReadableStore.tail_log)
    tail = _iterator(ReadableStore.tail)
    queue_range = in_thread(ReadableStore.queue_range)
    offset_at_time = in_thread(ReadableStore.offset_at_time)
    topics = in_thread(ReadableStore.topics)
    queues_of = in_thread(ReadableStore.queues_of)
    query_key = in_thread(ReadableStore.query_key)
    find_by_message_id = in_thread(ReadableStore.find_by_message_id)
    delays = in_thread(ReadableStore.delays)
    backlog = in_thread(ReadableStore.backlog)

    async def wait_message(
        self, topic: str, queue_id: int, offset: int, timeout: Seconds | None = None
    ) -> bool:
        """Waits until a queue has a message at this queue offset.

        Returns False if ``timeout`` seconds pass. None means no limit."""
        return await self._wait(
            timeout,
            lambda: self._native._message(topic, queue_id, offset),
            lambda: self._native.wait_message(topic, queue_id, offset, 0),
        )

    async def _wait(
        self, timeout: Seconds | None, begin: Callable[[], Wait], is_there: Callable[[], bool]
    ) -> bool:
        end = end_of(self._loop, timeout)
        while await woken(begin(), end):
            # Raises if the store was closed.
            if is_there():
                return True
        return False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await asyncio.to_thread(self._native.__exit__, *exception)  # type: ignore[arg-type]


class AsyncStoreReader(AsyncReadableStore):
    """A store that is open for reading only, for use in one event loop.

    Another process, or this one, can write to the store meanwhile.

    >>> async def main() -> None:
    ...     with cairnlog.Store.open(directory) as store:
    ...         store.append("orders", b"20 pears")
    ...         async with await cairnlog.aio.AsyncStoreReader.open(directory) as reader:
    ...             async for message in reader.tail("orders", timeout=1):
    ...                 print(bytes(message.body))
    >>> asyncio.run(main())
    b'20 pears'
    """

    def __init__(self, reader: StoreReader) -> None:
        """Wraps an open reader. Call this inside the running loop."""
        super().__init__(reader)
        self._reader = reader

    @classmethod
    async def open(cls, path: str | os.PathLike[str], **options: Unpack[StoreOptions]) -> Self:
        """Opens a store for reading only, as :meth:`cairnlog.Store.open_reader` does."""
        return cls(await asyncio.to_thread(Store.open_reader, path, **options))

    def metrics(self) -> Metrics | None:
        """The metrics of the process that has the store open. None if there is none."""
        return self._reader.metrics()

    def replication_status(self) -> ReplicationStatus | None:
        """The replication status of the process that has the store open, or None."""
        return self._reader.replication_status()

    @property
    def reader(self) -> StoreReader:
        """The :class:`cairnlog.StoreReader` that this object uses."""
        return self._reader

    async def close(self) -> None:
        """Ends all waits. Later calls raise ClosedError."""
        await asyncio.to_thread(self._reader.close)


class AsyncStore(AsyncReadableStore):
    """A store for use in one event loop, the one in which it was opened.

    An append copies the message on the loop's own thread, which takes microseconds. Then it waits
    without a thread. One sync covers many appends and wakes the loop only once. Reads and all other
    calls that can wait run in the loop's default executor.
    """

    def __init__(self, store: Store) -> None:
        """Wraps an open store. Call this inside the running loop."""
        super().__init__(store)
        self._store = store
        self._waiting: dict[int, asyncio.Future[AppendResult]] = {}
        self._next_token = 0
        self._group = CompletionGroup(_forward(self._loop, self._waiting))

    @classmethod
    async def open(
        cls,
        path: str | os.PathLike[str],
        *,
        on_recovery_progress: ProgressListener = None,
        **options: Unpack[StoreOptions],
    ) -> Self:
        """Opens a store. The arguments are those of :meth:`cairnlog.Store.open`."""
        listen = on_recovery_progress
        store = await asyncio.to_thread(Store.open, path, on_recovery_progress=listen, **options)
        return cls(store)

    @staticmethod
    async def open_reader(
        path: str | os.PathLike[str], **options: Unpack[StoreOptions]
    ) -> AsyncStoreReader:
        """Opens a store for reading only, as :meth:`AsyncStoreReader.open` does."""
        return await AsyncStoreReader.open(path, **options)

    @staticmethod
    async def plan_recovery(
        path: str | os.PathLike[str],
        *,
        on_recovery_progress: ProgressListener = None,
        **options: Unpack[StoreOptions],
    ) -> RecoveryReport:
        """Returns what :meth:`open` would do with the same arguments. Changes nothing."""
        listen = on_recovery_progress
        plan = partial(Store.plan_recovery, on_recovery_progress=listen, **options)
        return await asyncio.to_thread(plan, path)

    @property
    def store(self) -> Store:
        """The :class:`cairnlog.Store` that this object uses."""
        return self._store

    def append(
        self,
        topic: str,
        body: _Body,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Any,
    ) -> _Appended:
        """Appends one message. The arguments are those of :meth:`cairnlog.Store.append`.

        The message is in the log when this returns, also without ``await``. Await the result, or
        give it to a task, to know that it is safe: with ``flush_mode="sync"`` it then survives a
        power failure. If the wait is cancelled, the message stays in the log.
        """
        message = Message(
            topic,
            body,
            queue_id=queue_id,
            tag=tag,
            keys=keys,
            properties=properties,
            wait_store_ok=wait_store_ok,
            **rare,
        )
        return self.append_message(message)

    def append_message(self, message: Message) -> _Appended:
        """Appends a :class:`cairnlog.Message`, as :meth:`append` does."""
        return _Appended(self._begin_append(message))

    def _begin_append(self, message: Message) -> asyncio.Future[AppendResult]:
        token = self._next_token
        self._next_token += 1
        future: asyncio.Future[AppendResult] = self._loop.create_future()
        self._waiting[token] = future
        try:
            self._store._append_to_group(self._group, token, message)
        except BaseException:
            del self._waiting[token]
            raise
        return future

    async def append_many(self, messages: Iterable[Message]) -> list[AppendResult]:
        """Appends messages in order and awaits all of them.

        Stops at the first message that is refused. Awaits those before it, then raises."""
        futures: list[asyncio.Future[AppendResult]] = []
        try:
            for message in messages:
                futures.append(self._begin_append(message))
        finally:
            results = await asyncio.gather(*futures)
        return list(results)

    append_batch = in_thread(Store.append_batch)
    append_inner_batch = in_thread(Store.append_inner_batch)
    every = in_thread(Store.every)
    cancel = in_thread(Store.cancel)
    create_topic = in_thread(Store.create_topic)

    async def flush(self) -> None:
        """Makes everything durable that was appended before this call."""
        await woken(self._store._flushed(), None)

    async def wait_durable(self, offset: int, timeout: Seconds | None = None) -> None:
        """Waits until everything before a physical offset is durable.

        Raises WaitTimeoutError if ``timeout`` seconds pass. None means no limit."""
        if not await woken(self._store._durable(offset), end_of(self._loop, timeout)):
            # Raises the error.
            self._store.wait_durable(offset, 0)

    async def consumer(
        self,
        group: str,
        topics: str | Iterable[str] | Mapping[str, Filter] | Mapping[str, Filter | str | None],
        *,
        filter: Filter | str | None = None,
        timeout: Seconds | None = None,
        **options: Any,
    ) -> AsyncConsumer:
        """Joins a consumer group. The arguments are those of :meth:`cairnlog.Store.consumer`."""
        join = self._store.consumer
        consumer = await asyncio.to_thread(join, group, topics, filter=filter, **options)
        return AsyncConsumer(consumer, timeout)

    async def subscribe(
        self,
        group: str,
        topics: str | Iterable[str] | Mapping[str, Filter] | Mapping[str, Filter | str | None],
        listener: Callable[[Any], object],
        *,
        concurrency: int = 4,
        max_batch: int | None = None,
        filter: Filter | str | None = None,
        **options: Any,
    ) -> AsyncPushConsumer:
        """Joins a consumer group and calls a function for its messages, in this loop.

        It can be an ``async def`` function. Any other function must return soon, because the loop
        waits for it. If it returns an awaitable or a future, the message is done with the result.

        The function gets a :class:`cairnlog.Delivery`, or with ``max_batch`` a list of them. At
        most ``concurrency`` calls run at the same time. All else is as with
        :meth:`cairnlog.Store.subscribe`: a message is acknowledged when its call returns, and is
        retried later when the call raises an exception or returns False.
        """
        if not callable(listener):
            raise TypeError(f"listener must be callable: found {listener!r}")
        loop = self._loop

        def call(given: object) -> Future[object]:
            return asyncio.run_coroutine_threadsafe(_called(listener, given), loop)

        options |= {"threads": concurrency, "max_batch": max_batch, "filter": filter}
        subscribe: Any = partial(self._store.subscribe, **options)
        return AsyncPushConsumer(await asyncio.to_thread(subscribe, group, topics, call))

    job_state = in_thread(Store.job_state)
    retry_dead_letters = in_thread(Store.retry_dead_letters)
    retry_dead_letter = in_thread(Store.retry_dead_letter)
    delete_dead_letter = in_thread(Store.delete_dead_letter)
    purge_topic = in_thread(Store.purge_topic)
    delete_topic = in_thread(Store.delete_topic)
    delete_group = in_thread(Store.delete_group)
    groups = in_thread(Store.groups)
    group_progress = in_thread(Store.group_progress)
    consumer_offset = in_thread(Store.consumer_offset)
    commit_offset = in_thread(Store.commit_offset)
    persist_offsets = in_thread(Store.persist_offsets)
    begin_transaction = in_thread(Store.begin_transaction)
    commit_transaction = in_thread(Store.commit_transaction)
    rollback_transaction = in_thread(Store.rollback_transaction)
    set_transaction_checker = in_thread(Store.set_transaction_checker)
    open_transactions = in_thread(Store.open_transactions)
    remove_expired = in_thread(Store.remove_expired)
    remove_consumed = in_thread(Store.remove_consumed)
    remove_before = in_thread(Store.remove_before)

    async def wait_dispatched(self, offset: int, timeout: Seconds | None = None) -> bool:
        """Waits until everything before a physical offset is dispatched, so that consumers and
        ``query_key`` find it.

        Returns False if ``timeout`` seconds pass. None means no limit."""
        return await self._wait(
            timeout,
            lambda: self._store._dispatched(offset),
            lambda: self._store.wait_dispatched(offset, 0),
        )

    @property
    def dispatched_offset(self) -> int:
        """Everything before this physical offset is dispatched: consumers and ``query_key`` find
        it."""
        return self._store.dispatched_offset

    @property
    def dispatch_error(self) -> Error | None:
        """The error that keeps the store from dispatching new messages to consumers, or None."""
        return self._store.dispatch_error

    @property
    def recovery_report(self) -> RecoveryReport:
        """What opening the store found and did."""
        return self._store.recovery_report

    def replication_status(self) -> ReplicationStatus:
        """The role of the store in replication, and the lag of its slaves, or its own lag."""
        return self._store.replication_status()

    promote = in_thread(Store.promote)

    def positions(self) -> Positions:
        """The physical offsets of the log at this moment."""
        return self._store.positions()

    def next_queue_offset(self, topic: str, queue_id: int) -> int:
        """The queue offset that the next message of a queue gets; 0 for an unknown queue."""
        return self._store.next_queue_offset(topic, queue_id)

    def stats(self) -> StoreStats:
        """Counters of the store, from the time it was opened."""
        return self._store.stats()

    def metrics(self) -> Metrics:
        """The metrics of the store since it was opened."""
        return self._store.metrics()

    async def close(self) -> None:
        """Makes everything durable and closes the store. Appends that still wait are completed."""
        await asyncio.to_thread(self._store.close)


class AsyncTail:
    """An iterator over a queue or the log that waits at the end for new messages. It comes from
    :meth:`AsyncReadableStore.tail` or :meth:`AsyncReadableStore.tail_log`. That of
    :meth:`AsyncReadableStore.scan` does not wait.

    If it stopped because the time ran out, you can continue it later. If a wait is cancelled, the
    next call gets its message, so that none is lost. Tasks can share the iterator: each message
    goes to one of them. A task that waits uses no thread. Older messages are read in the loop's
    default executor, up to 32 at a time.
    """

    def __init__(self, tail: Tail | Scan, timeout: Seconds | None = None) -> None:
        """Wraps an iterator of a store. Call this inside the running loop."""
        self._tail = tail
        self._timeout = timeout
        self._loop = asyncio.get_running_loop()
        self._offset: int | None = 0
        self._note_offset()
        self._arrivals: WeakSet[Wait] = WeakSet()

    @property
    def offset(self) -> int:
        """The offset after the last message that you got: a queue offset after ``tail``, a physical
        offset after ``tail_log``. Pass it there to continue. A tail of several queues has none and
        raises InvalidArgumentError."""
        # For several queues, this raises the error.
        return self._tail.offset if self._offset is None else self._offset

    def _note_offset(self) -> None:
        # This is None from the moment on at which the tail follows several queues.
        if self._offset is not None:
            try:
                self._offset = self._tail.offset
            except InvalidArgumentError:
                self._offset = None

    async def next_message(self, timeout: Seconds | None = None) -> MessageView | None:
        """Returns the next message, or None if ``timeout`` seconds pass.

        Without a timeout there is no limit."""
        end = end_of(self._loop, timeout)
        while (found := self._tail._take()) is None:
            arrival = self._tail._arrival()
            if arrival is None:
                await asyncio.to_thread(self._tail._read_ahead)
                continue
            self._arrivals.add(arrival)
            if not await woken(arrival, end):
                break
            # This needs no thread, because a new message is in memory.
            self._tail._read_ahead()
        self._note_offset()
        return found

    def close(self) -> None:
        """Ends the iterator. Running waits end with ClosedError."""
        self._tail.close()
        for arrival in self._arrivals:
            arrival.interrupt()

    async def aclose(self) -> None:
        """Ends the iterator, as :meth:`close` does. This is for ``contextlib.aclosing``."""
        self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> MessageView:
        found = await self.next_message(self._timeout)
        if found is None:
            raise StopAsyncIteration
        return found

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.close()


class _Appended(Coroutine[Any, Any, AppendResult]):
    """A message that was appended, and the wait until it is safe.

    ``asyncio.create_task`` takes only coroutines. A real one would append the message when its task
    first runs, and so lose the order of the calls.
    """

    __slots__ = ("_future", "_steps")

    def __init__(self, future: asyncio.Future[AppendResult]) -> None:
        self._future = future
        self._steps: Generator[Any, None, AppendResult] | None = None

    def __await__(self) -> Generator[Any, None, AppendResult]:
        return self._future.__await__()

    def __getattr__(self, name: str) -> Any:
        # Programs can also use the methods of the future, such as `add_done_callback`.
        return getattr(self._future, name)

    def _begun(self) -> Generator[Any, None, AppendResult]:
        if self._steps is None:
            self._steps = self._future.__await__()
        return self._steps

    def send(self, value: Any) -> Any:
        return self._begun().send(value)

    def throw(self, *exception: Any) -> Any:
        return self._begun().throw(*exception)

    def close(self) -> None:
        self._begun().close()


async def _called(listener: Callable[[Any], object], given: object) -> object:
    """Calls a listener, and waits for the result if it returned an awaitable or a future."""
    answer = listener(given)
    if isinstance(answer, Future):
        answer = asyncio.wrap_future(answer)
    return await answer if inspect.isawaitable(answer) else answer


def _complete(waiting: dict[int, asyncio.Future[AppendResult]], group: _Group) -> None:
    for token, outcome in group:
        future = waiting.pop(token, None)
        if future is None or future.done():
            continue
        if isinstance(outcome, BaseException):
            future.set_exception(outcome)
        else:
            future.set_result(outcome)


def _forward(
    loop: asyncio.AbstractEventLoop, waiting: dict[int, asyncio.Future[AppendResult]]
) -> Callable[[_Group], None]:
    """Returns a function that passes completed appends to the loop and wakes it once.

    It does nothing after the loop was closed. It does not refer to the store. Otherwise the two
    would keep each other alive forever.
    """

    def forward(group: _Group) -> None:
        if not loop.is_closed():
            try:
                loop.call_soon_threadsafe(_complete, waiting, group)
            except RuntimeError:
                # The loop was closed after the check.
                return

    return forward
