"""Opens and closes the connections that an outbox uses for its own statements.

A connection of a pool goes back after each statement. So the program never waits for it while the
relay is idle, or syncs the store. Any other connection stays open until its client is closed.
`_sharing` has the rules for a connection that the program uses, too.
"""

import inspect
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import (
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
    asynccontextmanager,
    contextmanager,
    suppress,
)
from dataclasses import dataclass
from typing import Any, Protocol

from . import _sharing, _uwsgi
from ._arguments import Sql
from ._databases import Rows, commit, commit_async, dialect_of, psycopg_pool_of
from ._sessions import is_session
from ._sqlite import commit_in_greenlet, commit_in_one_step
from ._threads import has_greenlets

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
        if hasattr(owner, "raw_connection") and hasattr(owner, "dialect"):
            self.note_driver(owner)
        self.sharing = _sharing.Sharing()

    def note_driver(self, connection: Any) -> Driver:
        if is_session(connection):
            raise TypeError("connect must return a connection, and not a session")
        engine = getattr(connection, "engine", None)
        self.driver = Driver(dialect_of(connection), getattr(engine, "sync_engine", engine))
        return self.driver

    def appending(self, connection: Any, has_relay: bool) -> AbstractContextManager[None]:
        return self.sharing.appending(connection, has_relay, self.driver and self.driver.engine)

    def release(self, connection: Any) -> Any:
        """Closes a connection or returns it to its pool, unless it stays with the program."""
        holder = self.sharing.holder_of(connection)
        if not hasattr(connection, "dialect"):
            if holder is not None or self.sharing.is_busy(connection):
                return None
        elif holder is getattr(connection, "sync_connection", connection):
            return None
        elif self.sharing.is_shared(connection):
            _sharing.skip_rollback(connection)
        pool = psycopg_pool_of(connection)
        return connection.close() if pool is None else pool.putconn(connection)

    def close_idle_connections(self) -> None:
        """Empties a pool of SQLAlchemy, in which the relay's connections would cross a fork."""
        if self.driver and self.driver.engine and not self.sharing.stops_relay:
            self.driver.engine.dispose()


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

    def commit(self, statement: Sql) -> Rows:
        """Runs a statement as a transaction of its own."""
        with self._connection() as connection, _sharing.turn(connection):
            self._source.sharing.check(connection, self._is_background)
            _sharing.check_pool(connection)
            try:
                if has_greenlets() and dialect_of(connection) == "sqlite":
                    return commit_in_greenlet(connection, statement)
                return commit(connection, statement)
            except BaseException:
                if self._source.sharing.is_shared(connection):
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
        sharing.check_relay(self._is_background)
        connection = self._source.connect()
        if hasattr(connection, "__aenter__") or inspect.isawaitable(connection):
            raise TypeError("this connection is asynchronous: use cairnlog.aio.AsyncOutbox")
        if hasattr(connection, "close"):
            cleanup.callback(self._source.release, connection)
        elif hasattr(connection, "__enter__"):
            sharing.is_lender = True
            connection = cleanup.enter_context(connection)
        self._source.note_driver(connection)
        if hasattr(connection, "vendor"):
            connection.ensure_connection()
        if self._is_background:
            cleanup.enter_context(sharing.relaying(connection))
        if not hasattr(connection, "vendor") and not sharing.is_busy(connection):
            if _must_leave_pool(connection):
                cleanup.callback(connection.invalidate)
            # The function can have begun a transaction with its own statements.
            connection.commit()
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

    async def commit(self, statement: Sql) -> Rows:
        async with self._connection() as connection:
            self._source.sharing.check(connection, self._is_background)
            # On a shared connection, another task could begin a transaction between two steps.
            needs_one_step = self._is_background or self._source.sharing.is_shared(connection)
            if needs_one_step and dialect_of(connection) == "sqlite":
                return await commit_in_one_step(connection, statement)
            _sharing.check_pool(connection)
            max_idle_ms = _MAX_IDLE_MS if self._is_background else None
            try:
                return await commit_async(connection, statement, max_idle_ms)
            except BaseException:
                if self._source.sharing.is_shared(connection):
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
        sharing.check_relay(self._is_background)
        connection = await _result_of(self._source.connect)
        if hasattr(connection, "close"):
            cleanup.push_async_callback(_result_of, self._source.release, connection)
        elif hasattr(connection, "__aenter__"):
            sharing.is_lender = True
            connection = await cleanup.enter_async_context(connection)
        elif hasattr(connection, "__enter__"):
            raise TypeError("this pool would block the event loop: use cairnlog.Outbox")
        self._source.note_driver(connection)
        if self._is_background:
            cleanup.enter_context(sharing.relaying(connection))
        if not sharing.is_busy(connection):
            if _must_leave_pool(connection):
                cleanup.push_async_callback(_result_of, connection.invalidate)
            await _result_of(connection.commit)
        return connection


class BackgroundClient(AsyncClient):
    """For a task that the program does not await, so that its loop can stop at any moment."""

    _is_background = True


async def _result_of(call: Callable[..., Any], *arguments: Any) -> Any:
    result = call(*arguments)
    return await result if inspect.isawaitable(result) else result
