"""The store for ``asyncio``. ``await store.append(...)`` returns when the message is safe.

>>> async def main() -> bytes:
...     async with await cairnlog.aio.AsyncStore.open(directory, flush_mode="sync") as store:
...         placed = await store.append("orders", b"20 pears")
...         return bytes((await store.read_at(placed.physical_offset)).body)
>>> asyncio.run(main())
b'20 pears'
"""

import asyncio
import inspect
import itertools
import os
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Iterable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, Self, Unpack

from ._aio_consumers import AsyncConsumer, AsyncPushConsumer
from ._aio_iterators import AsyncScan, AsyncTail, Openings, log_iterator, queue_iterator
from ._aio_outbox import AsyncOutbox, stop_relays_of
from ._append_order import AppendOrder
from ._append_request import ManyRequest, SendRequest
from ._arguments import Body, ProgressListener, Seconds
from ._delegation import ask, in_thread
from ._event_loop import ListenerInLoop
from ._native import (
    AppendResult,
    Call,
    CompletionGroup,
    Filter,
    JobInfo,
    Message,
    Metrics,
    Positions,
    ReadableStore,
    RecoveryReport,
    ReplicationStatus,
    Store,
    StoreReader,
    StoreStats,
    Wait,
)
from ._options import StoreOptions
from ._pages import all_jobs_in_loop
from ._waits import checked_timeout, end_of, result_in_loop, running_loop, woken
from .errors import Error

__all__ = [
    "AsyncConsumer",
    "AsyncOutbox",
    "AsyncPushConsumer",
    "AsyncReadableStore",
    "AsyncScan",
    "AsyncStore",
    "AsyncStoreReader",
    "AsyncTail",
]

# Appends that are complete. Each has its token, and its result or its error.
_Group = list[tuple[int, AppendResult | BaseException]]
# The result of an append. Only an append outside any event loop has the second kind of future.
_Outcome = asyncio.Future[AppendResult] | Future[AppendResult]


class AsyncReadableStore:
    """The reading methods that :class:`AsyncStore` and :class:`AsyncStoreReader` share."""

    def __init__(self, readable: Store | StoreReader) -> None:
        self._native = readable
        self._openings = Openings()

    def _is_here(self) -> bool:
        """Whether calls need no answer from another process."""
        return not isinstance(self._native, Store) or self._native._is_written_here()

    def _catch_up(self) -> None:
        """Blocks until the appends that have begun are in the log, if this process writes it."""

    async def _after_appends_here(self) -> None:
        """Waits for the earlier appends, if this process writes the log."""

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
        self._catch_up()
        return self._native.max_offset

    read_at = in_thread(ReadableStore.read_at)
    read_log = in_thread(ReadableStore.read_log)
    read = in_thread(ReadableStore.read)
    scan = log_iterator(ReadableStore.scan, waits=False)
    follow = log_iterator(ReadableStore.follow, waits=True)
    tail_log = log_iterator(ReadableStore.tail_log, waits=True)
    tail = queue_iterator(ReadableStore.tail)
    queue_range = in_thread(ReadableStore.queue_range)
    offset_at_time = in_thread(ReadableStore.offset_at_time)
    query_key = in_thread(ReadableStore.query_key)
    find_by_message_id = in_thread(ReadableStore.find_by_message_id)
    delays = in_thread(ReadableStore.delays)
    # `make generated` writes from here on, from tools/bindings/table.py.
    topics = in_thread(ReadableStore.topics)
    queues_of = in_thread(ReadableStore.queues_of)
    backlog = in_thread(ReadableStore.backlog)
    job_page = in_thread(ReadableStore.job_page)
    job_page_with_key = in_thread(ReadableStore.job_page_with_key)
    job = in_thread(ReadableStore.job)
    series = in_thread(ReadableStore.series)
    workers = in_thread(ReadableStore.workers)
    followers = in_thread(ReadableStore.followers)
    delete_follower = in_thread(ReadableStore.delete_follower)
    # `make generated` writes up to here.

    def jobs(
        self, group: str, topic: str, state: str = "ready", *, key: str | None = None
    ) -> AsyncIterator[JobInfo]:
        """The jobs that a group has in a topic, from all pages of :meth:`job_page`.

        With ``key``, these are only the jobs that have it among their keys."""
        self._catch_up()
        return all_jobs_in_loop(self._native, group, topic, state, key)

    async def wait_message(
        self, topic: str, queue_id: int, offset: int, timeout: Seconds | None = None
    ) -> bool:
        """Waits until a queue has a message at this queue offset.

        Returns False if ``timeout`` seconds pass. None means no limit."""
        call = Call(checked_timeout(timeout))
        take_step = partial(self._native._step_to_message, call, topic, queue_id, offset)
        await self._after_appends_here()
        while isinstance(step := await ask(self._is_here(), take_step), Wait):
            await woken(step, end_of(step.seconds))
        return bool(step)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self._openings.wait()
        await asyncio.to_thread(self._native.__exit__, *exception)  # type: ignore[arg-type]


class AsyncStoreReader(AsyncReadableStore):
    """A store that is open for reading only, for use with ``await``.

    Another process, or this one, can write to the store meanwhile. The reader looks for new
    messages at least every 50 ms, and a little less often if thousands of tasks wait.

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
        """Wraps an open reader."""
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
        await self._openings.wait()
        await asyncio.to_thread(self._reader.close)


class AsyncStore(AsyncReadableStore):
    """A store for use with ``await``. It works in one event loop after another.

    Its methods have the arguments and the rules of the methods of :class:`cairnlog.Store` with the
    same names.

    An append copies the message on the loop's own thread, which takes microseconds. Then it waits
    without a thread. One sync covers many appends and wakes the loop only once. A thread of this
    object writes long lists. Reads and all other calls that can wait run in the loop's default
    executor. A negative timeout counts as 0.

    If this process writes the store, a call sees the messages of the appends that have begun. So
    what you do not await, such as :meth:`scan`, :attr:`max_offset` or :attr:`store`, blocks the
    loop while a long list is written.

    In a shared store, as with ``preset="jobs"``, :meth:`append` needs the answer of the leader
    before it returns, so it blocks the loop while the leader is stopped. :meth:`send` does not, and
    neither does any ``async`` method.
    """

    def __init__(self, store: Store) -> None:
        """Wraps an open store."""
        super().__init__(store)
        self._store = store
        self._waiting: dict[int, _Outcome] = {}
        self._tokens = itertools.count()
        self._order = AppendOrder(store._is_written_here)
        self._group = CompletionGroup(partial(_forward, self._waiting))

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
        self._catch_up()
        return self._store

    def append(
        self,
        topic: str,
        body: Body,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Any,
    ) -> _Appended:
        """Appends one message. The arguments are those of :meth:`cairnlog.Store.append`.

        The message is in the log when this returns, also without ``await``. So messages have the
        order of the calls. Await the result, or give it to a task, to know that it is safe: with
        ``flush_mode="sync"`` it then survives a power failure. If the wait is cancelled, the
        message stays in the log.

        If an earlier :meth:`append_many` or :meth:`send` is still writing, this blocks the loop
        until their messages are in the log. :meth:`send` does not.
        """
        message = Message(
            topic,
            body if type(body) is bytes else self._store._bytes_of(body),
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
        self._order.finish()
        if (result := self._store._append_at_once(message)) is not None:
            return _Appended(result)
        if loop := running_loop():
            return _Appended(self._begin_append(message, loop.create_future()))
        # The loop begins later, as in `asyncio.run(store.append(...))`.
        future: Future[AppendResult] = Future()
        future.set_running_or_notify_cancel()
        return _Appended(self._begin_append(message, future))

    def _begin_append[F: _Outcome](self, message: Message, future: F) -> F:
        token = next(self._tokens)
        self._waiting[token] = future
        try:
            self._store._append_to_group(self._group, token, message)
        except BaseException:
            del self._waiting[token]
            raise
        return future

    @inspect.markcoroutinefunction
    def send(self, topic: str, body: Body, **fields: Any) -> Coroutine[Any, Any, AppendResult]:
        """Appends one message like :meth:`append`, but never blocks the loop.

        Nothing is appended before you await it or give it to a task. Messages get to the log in the
        order in which their calls begin. If the call is cancelled, the message may or may not be in
        the log.
        """
        request = SendRequest(
            lambda: Message(topic, self._store._bytes_of(body), **fields), self._begin_append
        )
        coroutine = self._send(request)
        coroutine.__qualname__ = "AsyncStore.send"  # type: ignore[attr-defined]
        self._order.announce(request, coroutine)
        return coroutine

    async def _send(self, request: SendRequest) -> AppendResult:
        sent = await self._order.write(request)
        return await sent

    @inspect.markcoroutinefunction
    def append_many(self, messages: Iterable[Message]) -> Coroutine[Any, Any, list[AppendResult]]:
        """Appends messages in order and awaits all of them. Other tasks run while it writes a list.

        Results and errors are those of :meth:`cairnlog.Store.append_many`. This is faster than a
        task for each message.

        The call begins when you await it or give it to a task. No later append, flush or close
        overtakes it. A cancellation never stores only a part of the messages.

        An iterator runs to its end when the call begins, and no other task runs meanwhile. If this
        process writes the store, each 16 MiB of its bodies are stored before it continues. If it
        fails, the messages that it has given are stored before its exception is raised. ``Store``
        stores none of them."""
        request = ManyRequest(self._store, messages, self._order.finish_begun_here)
        coroutine = self._append_many(request)
        coroutine.__qualname__ = "AsyncStore.append_many"  # type: ignore[attr-defined]
        self._order.announce(request, coroutine)
        return coroutine

    async def _append_many(self, request: ManyRequest) -> list[AppendResult]:
        pending = await self._order.write(request)
        # Other tasks also run if there is nothing to wait for.
        await asyncio.sleep(0)
        return await request.results(pending)

    def _catch_up(self) -> None:
        self._order.finish_begun_here()

    async def _after_appends_here(self) -> None:
        if self._is_here():
            await self._order.wait()

    append_if = in_thread(Store.append_if, appends=True)
    append_batch = in_thread(Store.append_batch, appends=True)
    append_batch_if = in_thread(Store.append_batch_if, appends=True)
    append_packed = in_thread(Store.append_packed, appends=True)
    append_inner_batch = in_thread(Store.append_inner_batch, appends=True)
    every = in_thread(Store.every, appends=True)
    cancel = in_thread(Store.cancel)
    create_topic = in_thread(Store.create_topic)

    async def flush(self) -> None:
        """Makes everything durable that was appended before this call."""
        await self._order.wait()
        await woken(await ask(self._is_here(), self._store._flushed), None)

    async def wait_durable(self, offset: int, timeout: Seconds | None = None) -> None:
        """Waits until everything before a physical offset is durable.

        Raises WaitTimeoutError if ``timeout`` seconds pass. None means no limit."""
        end = end_of(timeout)
        await self._after_appends_here()
        if not await woken(await ask(self._is_here(), self._store._durable, offset), end):
            # Raises the error.
            await ask(self._is_here(), self._store.wait_durable, offset, 0)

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
        join, timeout = self._store.consumer, checked_timeout(timeout)
        await self._after_appends_here()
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
        So for work that blocks, return the future of ``executor.submit``.

        The function gets a :class:`cairnlog.Delivery`, or with ``max_batch`` a list of them. At
        most ``concurrency`` calls run at the same time. All else is as with
        :meth:`cairnlog.Store.subscribe`: a message is acknowledged when its call returns, and is
        retried later when the call raises an exception or returns False.
        """
        if not callable(listener):
            raise TypeError(f"listener must be callable: found {listener!r}")
        await self._after_appends_here()
        call = ListenerInLoop(listener, asyncio.get_running_loop())
        options |= {"threads": concurrency, "max_batch": max_batch, "filter": filter}
        subscribe: Any = partial(self._store.subscribe, **options)
        return AsyncPushConsumer(await asyncio.to_thread(subscribe, group, topics, call))

    async def result(self, group: str, id: str, timeout: Seconds | None = None) -> bytes | None:
        """Waits for the result of a job without a thread, as :meth:`cairnlog.Store.result` does."""
        await self._after_appends_here()
        return await result_in_loop(self._store, group, id, timeout)

    begin_transaction = in_thread(Store.begin_transaction, appends=True)
    commit_transaction = in_thread(Store.commit_transaction, appends=True)
    set_transaction_checker = in_thread(Store.set_transaction_checker)
    # `make generated` writes from here on, from tools/bindings/table.py.
    purge_topic = in_thread(Store.purge_topic)
    delete_topic = in_thread(Store.delete_topic)
    job_state = in_thread(Store.job_state)
    pause = in_thread(Store.pause)
    resume = in_thread(Store.resume)
    run_now = in_thread(Store.run_now)
    run_series_now = in_thread(Store.run_series_now)
    skip_run = in_thread(Store.skip_run)
    retry_jobs = in_thread(Store.retry_jobs)
    retry_jobs_with_key = in_thread(Store.retry_jobs_with_key)
    delete_jobs = in_thread(Store.delete_jobs)
    delete_jobs_with_key = in_thread(Store.delete_jobs_with_key)
    cancel_job = in_thread(Store.cancel_job)
    retry_dead_letters = in_thread(Store.retry_dead_letters)
    retry_dead_letter = in_thread(Store.retry_dead_letter)
    delete_dead_letter = in_thread(Store.delete_dead_letter)
    groups = in_thread(Store.groups)
    group_progress = in_thread(Store.group_progress)
    consumer_offset = in_thread(Store.consumer_offset)
    commit_offset = in_thread(Store.commit_offset)
    persist_offsets = in_thread(Store.persist_offsets)
    delete_group = in_thread(Store.delete_group)
    unsubscribe = in_thread(Store.unsubscribe)
    rollback_transaction = in_thread(Store.rollback_transaction)
    open_transactions = in_thread(Store.open_transactions)
    remove_expired = in_thread(Store.remove_expired)
    remove_consumed = in_thread(Store.remove_consumed)
    remove_before = in_thread(Store.remove_before)
    # `make generated` writes up to here.

    async def wait_dispatched(self, offset: int, timeout: Seconds | None = None) -> bool:
        """Waits until everything before a physical offset is dispatched, so that consumers and
        ``query_key`` find it.

        Returns False if ``timeout`` seconds pass. None means no limit."""
        end = end_of(timeout)
        await self._after_appends_here()
        while True:
            is_woken = await woken(await ask(self._is_here(), self._store._dispatched, offset), end)
            # Raises if the store was closed.
            is_there = await ask(self._is_here(), self._store.wait_dispatched, offset, 0)
            if is_there or not is_woken:
                return is_there

    @property
    def dispatched_offset(self) -> int:
        """Everything before this physical offset is dispatched: consumers and ``query_key`` find
        it."""
        self._catch_up()
        return self._store.dispatched_offset

    @property
    def dispatch_error(self) -> Error | None:
        """The error that keeps the store from dispatching new messages to consumers, or None."""
        return self._store.dispatch_error

    @property
    def failure(self) -> Error | None:
        """The failure after which the store refuses writes, or None."""
        self._catch_up()
        return self._store.failure

    @property
    def recovery_report(self) -> RecoveryReport:
        """What opening the store found and did."""
        return self._store.recovery_report

    def replication_status(self) -> ReplicationStatus:
        """The role of the store in replication, and the lag of its slaves, or its own lag."""
        self._catch_up()
        return self._store.replication_status()

    promote = in_thread(Store.promote)

    def positions(self) -> Positions:
        """The physical offsets of the log at this moment."""
        self._catch_up()
        return self._store.positions()

    def next_queue_offset(self, topic: str, queue_id: int) -> int:
        """The queue offset that the next message of a queue gets; 0 for an unknown queue."""
        self._catch_up()
        return self._store.next_queue_offset(topic, queue_id)

    def stats(self) -> StoreStats:
        """Counters of the store, from the time it was opened."""
        self._catch_up()
        return self._store.stats()

    def metrics(self) -> Metrics:
        """The metrics of the store since it was opened."""
        self._catch_up()
        return self._store.metrics()

    async def close(self) -> None:
        """Makes everything durable and closes the store. Appends that still wait are completed."""
        await stop_relays_of(self._store)
        await self._close(self._store.close)

    async def __aexit__(self, *exception: object) -> None:
        await self._close(partial(self._store.__exit__, *exception))  # type: ignore[arg-type]

    async def _close(self, close: Callable[[], None]) -> None:
        await self._order.start_tasks()
        await self._openings.wait()
        appended = self._order.mark()
        if not appended.done():
            # Otherwise an earlier append would wait for a stopped leader, and this call with it.
            self._store._give_up_on_stalled_leader()

        def close_after_appends() -> None:
            appended.result()
            try:
                close()
            finally:
                self._order.close()

        # Calls that wait for a stopped leader can have all threads of the loop's executor.
        closer = ThreadPoolExecutor(1, "cairnlog-close")
        try:
            await asyncio.get_running_loop().run_in_executor(closer, close_after_appends)
        finally:
            closer.shutdown(wait=False)


class _Appended(Coroutine[Any, Any, AppendResult]):
    """A message that was appended, and the wait until it is safe.

    ``asyncio.create_task`` takes only coroutines. A real one would append the message when its task
    first runs, and so lose the order of the calls.
    """

    __slots__ = ("_outcome", "_steps")

    def __init__(self, outcome: _Outcome | AppendResult) -> None:
        self._outcome = outcome
        self._steps: Generator[Any, None, AppendResult] | None = None

    def __await__(self) -> Generator[Any, None, AppendResult]:
        if isinstance(self._outcome, AppendResult):
            return _after_other_tasks(self._outcome)
        return asyncio.wrap_future(self._outcome).__await__()

    def _begun(self) -> Generator[Any, None, AppendResult]:
        if self._steps is None:
            self._steps = self.__await__()
        return self._steps

    def send(self, value: Any) -> Any:
        return self._begun().send(value)

    def throw(self, *exception: Any) -> Any:
        return self._begun().throw(*exception)

    def close(self) -> None:
        self._begun().close()


def _after_other_tasks(result: AppendResult) -> Generator[None, None, AppendResult]:
    """Lets the loop run once, so that a task that only appends does not stop the others."""
    yield
    return result


def _complete(waiting: dict[int, _Outcome], group: _Group) -> None:
    for token, outcome in group:
        future = waiting.pop(token, None)
        if future is None or future.done():
            continue
        if isinstance(outcome, BaseException):
            future.set_exception(outcome)
        else:
            future.set_result(outcome)


def _forward(waiting: dict[int, _Outcome], group: _Group) -> None:
    """Passes completed appends to the loops in which they began, and wakes each loop once.

    This is no method, because the store and its callback would keep each other alive forever.
    """
    of_loops: defaultdict[asyncio.AbstractEventLoop, _Group] = defaultdict(list)
    for completed in group:
        future = waiting.get(completed[0])
        if isinstance(future, Future):
            _complete(waiting, [completed])
        elif future is not None:
            of_loops[future.get_loop()].append(completed)
    for loop, part in of_loops.items():
        try:
            loop.call_soon_threadsafe(_complete, waiting, part)
        except RuntimeError:
            # The loop is closed.
            for token, _ in part:
                waiting.pop(token, None)
