"""Scans and tails for ``asyncio``. The engine says what to wait for, and the loop waits."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any, Concatenate, Self, cast
from weakref import WeakSet, WeakValueDictionary

from ._arguments import Seconds
from ._delegation import ask, like
from ._native import Call, MessageView, Scan, Tail, Wait
from ._waits import checked_timeout, end_of, woken
from .errors import InvalidArgumentError


class AsyncTail:
    """An iterator that waits at the end for new messages. It comes from
    :meth:`AsyncReadableStore.tail`. Those over the log are the subclass :class:`AsyncScan`.

    If it stopped because the time ran out, you can continue it later. If a wait is cancelled, the
    next call gets its message, so that none is lost. Tasks can share the iterator: each message
    goes to one of them. A task that waits uses no thread. Older messages are read in the loop's
    default executor.
    """

    def __init__(self, tail: Tail | Scan, timeout: Seconds | None = None) -> None:
        """Wraps an iterator of a store."""
        self._timeout = timeout
        self._waits: WeakSet[Wait] = WeakSet()
        self._is_here: Callable[[], bool] = lambda: True
        self._is_closed = False
        self._use(tail)

    def _use(self, tail: Tail | Scan) -> None:
        self._tail = tail
        self._take = tail._take
        self._offset = None if isinstance(cast("object", tail), _Opening) else 0
        self._remember_offset()

    @property
    def offset(self) -> int:
        """The queue offset after the last message that you got. Pass it to ``tail`` to continue. A
        tail of several queues has none and raises InvalidArgumentError."""
        # For several queues, this raises the error.
        return self._tail.offset if self._offset is None else self._offset

    def _remember_offset(self) -> None:
        # This is None from the moment on at which the tail follows several queues.
        if self._offset is not None:
            try:
                self._offset = self._tail.offset
            except InvalidArgumentError:
                self._offset = None

    async def next_message(self, timeout: Seconds | None = None) -> MessageView | None:
        """Returns the next message, or None if ``timeout`` seconds pass or a scan has passed its
        ``until`` or ``until_time``. Without a timeout there is no limit. A reverse scan raises
        InvalidArgumentError unless the timeout is 0."""
        self._check_timeout(timeout)
        if (found := self._take()) is None:
            return await self._wait_for(lambda: self._take(), timeout)
        self._remember_offset()
        return found

    async def next_messages(
        self, max_messages: int, timeout: Seconds | None = None
    ) -> list[MessageView]:
        """Returns up to ``max_messages``, and waits only for the first one. The list is empty if
        :meth:`next_message` would return None."""
        self._check_timeout(timeout)
        found = await self._wait_for(
            lambda: self._tail._take_many(max_messages), timeout, max_messages
        )
        return found or []

    def _check_timeout(self, timeout: Seconds | None) -> None:
        checked_timeout(timeout)

    async def _wait_for[T](
        self, take: Callable[[], T | None], timeout: Seconds | None, wanted: int = 1
    ) -> T | None:
        """Takes steps until ``take`` has something. Only ``take`` passes a message, so a
        cancellation loses none."""
        call = Call(checked_timeout(timeout))
        await self._finish_opening()
        found = None
        while found is None:
            # Beside a fast writer, no step waits. Other tasks must still run.
            await asyncio.sleep(0)
            is_brief = self._tail._is_step_brief(wanted, self._is_here())
            step = await ask(is_brief, self._tail._step, call, wanted, is_brief)
            if step is False:
                break
            if step is True:
                found = take()
            elif step is not None and not self._is_closed:
                self._waits.add(step)
                await woken(step, end_of(step.seconds))
        self._remember_offset()
        return found

    async def _finish_opening(self) -> None:
        if isinstance(opening := cast("object", self._tail), _Opening):
            opened = await asyncio.shield(asyncio.wrap_future(opening.opened))
            if not self._is_closed:
                self._use(opened)

    def close(self) -> None:
        """Ends the iterator. Running waits end with ClosedError."""
        self._is_closed = True
        self._tail.close()
        for wait in self._waits:
            wait.interrupt()

    async def aclose(self) -> None:
        """Ends the iterator, as :meth:`close` does. This is for ``contextlib.aclosing``."""
        self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> MessageView:
        if (found := self._take()) is not None:
            self._remember_offset()
        elif (found := await self._wait_for(lambda: self._take(), self._timeout)) is None:
            raise StopAsyncIteration
        return found

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.close()


class AsyncScan(AsyncTail):
    """An iterator over the log, from :meth:`AsyncReadableStore.scan` or
    :meth:`AsyncReadableStore.follow`. It reads up to 1 MiB of older messages at a time. While you
    take these, it lets other tasks run every few milliseconds.

    A new name, or one that gets a position, is saved on another thread. An error of that is
    raised by ``async with``, or else by the first read."""

    _tail: Scan

    def __init__(self, scan: Scan, timeout: Seconds | None = None) -> None:
        """Wraps an iterator of a store."""
        super().__init__(scan, timeout)

    def _use(self, tail: Tail | Scan) -> None:
        super()._use(tail)
        # It keeps an offset only after its close.
        self._offset = None

    @property
    def offset(self) -> int:
        """The physical offset at which the next read begins. A new iterator with the same options
        that begins there returns the rest."""
        return super().offset

    @property
    def bookmark(self) -> str:
        """The position as a text that you can save anywhere, as :attr:`cairnlog.Scan.bookmark`."""
        return self._tail.bookmark

    @property
    def skipped(self) -> list[range]:
        """The damaged parts of the log that ``on_damage="skip"`` has left out so far."""
        return self._tail.skipped

    def __arrow_c_stream__(self, requested_schema: object | None = None) -> object:
        """Gives a table, as :class:`cairnlog.Scan` does. Reading it blocks, so do that in
        ``asyncio.to_thread``."""
        return self._tail.__arrow_c_stream__(requested_schema)

    def _check_timeout(self, timeout: Seconds | None) -> None:
        self._tail._check_timeout(checked_timeout(timeout))

    async def next_contents(self) -> list[bytes]:
        """Returns the contents of the next messages, as :meth:`cairnlog.Scan.next_contents` does.
        The list is empty if an ``async for`` loop would end."""
        return (
            self._take_contents() or await self._wait_for(self._take_contents, self._timeout) or []
        )

    def _take_contents(self) -> list[bytes] | None:
        return self._tail._take_contents()

    async def commit(self) -> None:
        """Saves the position of a scan with a ``name``, as :meth:`cairnlog.Scan.commit` does."""
        await self._finish_opening()
        await asyncio.to_thread(self._tail._commit_at, self._tail.offset)

    async def __anext__(self) -> MessageView:
        found = self._take()
        return await super().__anext__() if found is None else found

    async def __aenter__(self) -> Self:
        try:
            await self._finish_opening()
        except asyncio.CancelledError:
            self.close()
            raise
        return self

    def close(self) -> None:
        """Ends the iterator. Running waits end with ClosedError."""
        if not self._is_closed and not isinstance(cast("object", self._tail), _Opening):
            self._offset = self._tail.offset
        super().close()


class _Opening:
    """Stands in for an iterator that another thread opens. What it does not know yet, it takes from
    that one, which blocks until then."""

    def __init__(self, opened: Future[Any], offset: int | None = None) -> None:
        self.opened = opened
        if offset is not None:
            self.offset = offset

    def __getattr__(self, name: str) -> Any:
        return getattr(self.opened.result(), name)

    def _take(self) -> None:
        return None

    _take_contents = _take

    def _check_timeout(self, timeout: Seconds | None) -> None:
        checked_timeout(timeout)

    def close(self) -> None:
        def close_opened(opened: Future[Any]) -> None:
            if opened.exception() is None:
                opened.result().close()

        self.opened.add_done_callback(close_opened)


class Openings(WeakValueDictionary[str, Future[None]]):
    """The names that other threads are opening, each with the end of that work."""

    def begin(self, name: str, open_scan: Callable[[], Scan]) -> Future[Scan]:
        """Opens a name, after an earlier scan has opened it and perhaps closed it again."""
        opener = ThreadPoolExecutor(1, "cairnlog-open")
        if earlier := self.get(name):
            opener.submit(earlier.result)
        opened = opener.submit(open_scan)
        self[name] = opener.submit(lambda: None)
        opener.shutdown(wait=False)
        return opened

    def has(self, name: str) -> bool:
        return (ended := self.get(name)) is not None and not ended.done()

    async def wait(self) -> None:
        for ended in list(self.values()):
            await asyncio.shield(asyncio.wrap_future(ended))


def queue_iterator[**P](
    method: Callable[Concatenate[Any, P], Tail],
) -> Callable[Concatenate[Any, P], AsyncTail]:
    """Returns a method that opens the tail of a queue as ``method`` does, but waits in the loop."""

    def call(self: Any, /, *arguments: Any, **named: Any) -> AsyncTail:
        timeout = checked_timeout(named.pop("timeout", None))
        self._catch_up()
        begin = partial(getattr(self._native, method.__name__), *arguments, **named)
        if str(self.path).startswith("rocketmq:"):
            # This asks the brokers.
            opener = ThreadPoolExecutor(1, "cairnlog-open")
            tail = AsyncTail(cast("Tail", _Opening(opener.submit(begin))), timeout)
            opener.shutdown(wait=False)
        else:
            tail = AsyncTail(begin(), timeout)
        tail._is_here = self._is_here
        return tail

    return like(method, call)


def log_iterator[**P](
    method: Callable[Concatenate[Any, P], Scan], *, waits: bool
) -> Callable[Concatenate[Any, P], AsyncScan]:
    """The same for an iterator over the log."""

    def call(self: Any, /, *arguments: Any, **named: Any) -> AsyncScan:
        timeout = checked_timeout(named.pop("timeout", None)) if waits else 0
        self._catch_up()
        begin = partial(getattr(self._native, method.__name__), *arguments, **named)
        name = None if waits else named.get("name")
        scan = AsyncScan(begin() if name is None else _named(self, name, begin), timeout)
        scan._is_here = self._is_here
        return scan

    return like(method, call)


def _named(store: Any, name: str, begin: partial[Scan]) -> Scan:
    """Opens a scan with a name. To save a position needs syncs, so another thread does that."""
    from_offset = begin.args[0] if begin.args else begin.keywords.get("from_offset")
    has_position = from_offset is not None or begin.keywords.get("bookmark") is not None
    has_selection = False if store._openings.has(name) else store._native._has_selection(name)
    if has_selection and not has_position:
        return begin()
    # This raises the errors of the other arguments at once.
    with begin(name=None) as unnamed:
        offset = unnamed.offset if has_position or has_selection is None else None
    return cast("Scan", _Opening(store._openings.begin(name, begin), offset))
