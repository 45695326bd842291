"""Opens and closes the connections that an outbox uses for its own statements.

A connection of a pool goes back after each statement. So the program never waits for it while the
relay is idle, or syncs the store. Any other connection stays open until its client is closed.
`_sharing` has the rules for a connection that the program uses, too.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from . import _sharing, _uwsgi
from ._databases import Rows, commit, commit_async, dialect_of, psycopg_pool_of
from ._sessions import is_session
from ._sqlite import commit_in_greenlet, commit_in_one_step
from ._threads import has_greenlets

if TYPE_CHECKING:
    from ._native import _Sql

_MAX_IDLE_MS = 30_000
"""After this time, a relay whose loop has stopped loses its locks on rows."""


class Pool(Protocol):
    """A pool of psycopg."""

    def connection(self) -> Any:
        """Returns a context manager that lends a connection."""


@dataclass(frozen=True)
class Driver:
    """The facts that all connections of an outbox share."""

    dialect: str
    engine: Any
    """The engine of SQLAlchemy, or None."""


class Source:
    """The function or the pool from which an outbox gets its connections."""

    def __init__(self, connect: Callable[[], Any] | Pool) -> None:
        function = getattr(connect, "connection", None) if hasattr(connect, "getconn") else connect
        if not callable(function) or hasattr(function, "cursor"):
            raise TypeError(
                "connect must be a function that returns a new connection, or a pool of psycopg"
            )
        self.connect: Callable[[], Any] = function
        #: None until an engine or a connection has told it.
        self.driver: Driver | None = None
        owner = getattr(function, "__self__", None)
        is_of_engine = hasattr(owner, "raw_connection") and hasattr(owner, "dialect")
        if is_of_engine:
            self.note_driver(owner)
        self.sharing = _sharing.Sharing(can_repeat=function is connect and not is_of_engine)

    def note_driver(self, connection: Any) -> Driver:
        if is_session(connection):
            raise TypeError("connect must return a connection, and not a session")
        engine = getattr(connection, "engine", None)
        self.driver = Driver(dialect_of(connection), getattr(engine, "sync_engine", engine))
        return self.driver

    def check_relay(self) -> None:
        """Raises InvalidArgumentError if a relay is known to have no connection of its own."""
        self.sharing.check_relay(self.driver and self.driver.engine)

    def release(self, connection: Any, is_background: bool) -> Any:
        """Closes a connection or returns it to its pool, unless it stays with the program."""
        if self.sharing.stays_open(connection, is_background):
            return None
        _sharing.skip_rollback(connection)
        pool = psycopg_pool_of(connection)
        return connection.close() if pool is None else pool.putconn(connection)

    def close_idle_connections(self) -> None:
        """Empties a pool of SQLAlchemy, in which the relay's connections would cross a fork."""
        engine = self.driver and self.driver.engine
        if engine and not _sharing.has_one_connection(engine):
            engine.dispose()


def _is_pooled(connection: Any) -> bool:
    if hasattr(connection, "dialect"):
        return not isinstance(connection.engine.pool, sys.modules["sqlalchemy.pool"].NullPool)
    if hasattr(connection, "vendor"):
        return getattr(connection, "pool", None) is not None
    return psycopg_pool_of(connection) is not None


def _must_leave_pool(connection: Any) -> bool:
    return hasattr(connection, "invalidate") and _uwsgi.is_master()


class Client:
    """Runs the statements of one thread. After an error, it takes a new connection."""

    def __init__(self, source: Source, is_background: bool = False) -> None:
        self._source = source
        self._is_background = is_background
        self._kept: Any = None
        self._cleanup = ExitStack()

    def driver(self) -> Driver:
        if self._source.driver:
            return self._source.driver
        with self._connection() as connection:
            return self._source.note_driver(connection)

    def commit(self, statement: _Sql) -> Rows:
        """Runs a statement as a transaction of its own."""
        with self._connection() as connection:
            self._source.sharing.check_free(connection, self._is_background)
            try:
                if has_greenlets() and dialect_of(connection) == "sqlite":
                    return commit_in_greenlet(connection, statement)
                return commit(connection, statement)
            except BaseException:
                if self._source.sharing.can_share(connection):
                    # No `close` ends the transaction of the statement.
                    with suppress(Exception):
                        connection.rollback()
                raise

    def close(self) -> None:
        self._cleanup.close()

    @contextmanager
    def _connection(self) -> Iterator[Any]:
        with self._cleanup.pop_all() as cleanup:
            connection = self._kept or self._open(cleanup)
            self._kept = None
            yield connection
            if not _is_pooled(connection):
                self._kept = connection
                self._cleanup = cleanup.pop_all()

    def _open(self, cleanup: ExitStack) -> Any:
        sharing = self._source.sharing
        connection = self._connect(cleanup, self._is_background)
        self._source.note_driver(connection)
        if sharing.must_compare(connection):
            self._compare(connection)
        cleanup.enter_context(sharing.using(connection, self._is_background))
        is_own = not sharing.can_share(connection)
        if is_own and _must_leave_pool(connection):
            cleanup.callback(connection.invalidate)
        if hasattr(connection, "vendor"):
            connection.ensure_connection()
        elif is_own:
            # The function can have begun a transaction with its own statements.
            connection.commit()
        return connection

    def _compare(self, first: Any) -> None:
        with ExitStack() as cleanup:
            second = None
            with suppress(Exception):
                second = self._connect(cleanup, is_background=False)
            self._source.sharing.compare(first, second)

    def _connect(self, cleanup: ExitStack, is_background: bool) -> Any:
        connection = _sharing.behind_proxy(self._source.connect())
        if hasattr(connection, "__aenter__") or inspect.isawaitable(connection):
            raise TypeError("this connection is asynchronous: use cairnlog.aio.AsyncOutbox")
        if hasattr(connection, "close"):
            cleanup.callback(self._source.release, connection, is_background)
        elif hasattr(connection, "__enter__"):
            self._source.sharing.note_lender()
            connection = cleanup.enter_context(connection)
        return connection


class AsyncClient:
    """Like `Client`, for one task."""

    _is_background = False

    def __init__(self, source: Source) -> None:
        self._source = source
        self._kept: Any = None
        self._cleanup = AsyncExitStack()

    async def driver(self) -> Driver:
        if self._source.driver:
            return self._source.driver
        async with self._connection() as connection:
            return self._source.note_driver(connection)

    async def commit(self, statement: _Sql) -> Rows:
        async with self._connection() as connection:
            self._source.sharing.check_free(connection, self._is_background)
            # On a shared connection, another task could begin a transaction between two steps.
            needs_one_step = self._is_background or self._source.sharing.can_share(connection)
            if needs_one_step and dialect_of(connection) == "sqlite":
                return await commit_in_one_step(connection, statement)
            max_idle_ms = _MAX_IDLE_MS if self._is_background else None
            try:
                return await commit_async(connection, statement, max_idle_ms)
            except BaseException:
                if self._source.sharing.can_share(connection):
                    with suppress(Exception):
                        await connection.rollback()
                raise

    async def aclose(self) -> None:
        await self._cleanup.aclose()

    @asynccontextmanager
    async def _connection(self) -> AsyncIterator[Any]:
        async with self._cleanup.pop_all() as cleanup:
            connection = self._kept or await self._open(cleanup)
            self._kept = None
            yield connection
            if not _is_pooled(connection):
                self._kept = connection
                self._cleanup = cleanup.pop_all()

    async def _open(self, cleanup: AsyncExitStack) -> Any:
        sharing = self._source.sharing
        connection = await self._connect(cleanup, self._is_background)
        self._source.note_driver(connection)
        if sharing.must_compare(connection):
            await self._compare(connection)
        cleanup.enter_context(sharing.using(connection, self._is_background))
        if sharing.can_share(connection):
            return connection
        if _must_leave_pool(connection):
            cleanup.push_async_callback(_result_of, connection.invalidate)
        await _result_of(connection.commit)
        return connection

    async def _compare(self, first: Any) -> None:
        async with AsyncExitStack() as cleanup:
            second = None
            with suppress(Exception):
                second = await self._connect(cleanup, is_background=False)
            self._source.sharing.compare(first, second)

    async def _connect(self, cleanup: AsyncExitStack, is_background: bool) -> Any:
        connection = await _result_of(self._source.connect)
        if hasattr(connection, "close"):
            cleanup.push_async_callback(_result_of, self._source.release, connection, is_background)
        elif hasattr(connection, "__aenter__"):
            self._source.sharing.note_lender()
            connection = await cleanup.enter_async_context(connection)
        elif hasattr(connection, "__enter__"):
            raise TypeError("this pool would block the event loop: use cairnlog.Outbox")
        return connection


class BackgroundClient(AsyncClient):
    """For a task that the program does not await, so that its loop can stop at any moment."""

    _is_background = True


async def _result_of(call: Callable[..., Any], *arguments: Any) -> Any:
    result = call(*arguments)
    return await result if inspect.isawaitable(result) else result
