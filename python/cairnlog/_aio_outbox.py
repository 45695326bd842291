"""The outbox for asyncio."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, Self, Unpack

from ._databases import after_commits, commit_async, execute_async
from ._native import Message, OutboxMetrics, OutboxTable
from .outbox import LAST_PASS_SECONDS, SHORTEST_PAUSE, TABLE, BaseOutbox

if TYPE_CHECKING:
    from ._arguments import MessageFields
    from ._native import _Body


class AsyncOutbox(BaseOutbox):
    """Like :class:`cairnlog.Outbox`, for psycopg's, aiosqlite's and SQLAlchemy's async connections.

    ``store`` is an :class:`AsyncStore` or a :class:`~cairnlog.Store`. The result of ``connect`` is
    awaited. ``async with`` runs the relay as a task.
    """

    def __init__(self, store: Any, connect: Callable[[], Any], table: str = TABLE) -> None:
        super().__init__(getattr(store, "_native", store), connect, table)
        self._task: asyncio.Task[None] | None = None
        self._relaying = asyncio.Lock()
        self._appended, self._committed, self._stopping = (asyncio.Event() for _ in range(3))

    @asynccontextmanager
    async def _connection(self) -> AsyncIterator[Any]:
        connection = self._connect()
        connection = await connection if inspect.isawaitable(connection) else connection
        try:
            # The function can have begun a transaction with its own statements.
            if inspect.isawaitable(committed := connection.commit()):
                await committed
            yield connection
        finally:
            if inspect.isawaitable(closed := connection.close()):
                await closed

    async def schema(self) -> list[str]:
        """Returns the statements that create the tables, for your migration."""
        async with self._connection() as connection:
            return self._table(connection).schema()

    async def create_tables(self) -> None:
        """Creates the tables if they are missing."""
        async with self._connection() as connection:
            for sql in self._table(connection).schema():
                try:
                    await commit_async(connection, (sql, ()))
                except TypeError:
                    raise
                except Exception:
                    # PostgreSQL fails if another process creates the table at the same time.
                    await connection.rollback()
                    await commit_async(connection, (sql, ()))

    async def append(
        self, connection: Any, topic: str, body: _Body, **fields: Unpack[MessageFields]
    ) -> str:
        """Inserts a job in a transaction, as :meth:`cairnlog.Outbox.append` does."""
        table, store, message = self._table(connection), self._store, Message(topic, body, **fields)
        if store._is_written_here():
            row_id, statement = table.insert(store, message)
        else:
            row_id, statement = await asyncio.to_thread(table.insert, store, message)
        await execute_async(connection, statement)
        after_commits(connection, self.wake)
        self._appended.set()
        return row_id

    async def relay(self) -> int:
        """Relays the committed rows, as :meth:`cairnlog.Outbox.relay` does."""
        async with self._connection() as connection:
            return await self._relay(connection)

    async def _relay(self, connection: Any) -> int:
        async with self._relaying:
            relay = self._table(connection).begin_relay(self._store)
            while statement := relay.statement():
                await asyncio.to_thread(relay.advance, await commit_async(connection, statement))
            return relay.count()

    async def metrics(self) -> OutboxMetrics:
        """Counts the rows of the table."""
        async with self._connection() as connection:
            query = self._table(connection).metrics_query()
            return OutboxTable.metrics(await commit_async(connection, query))

    async def start(self) -> None:
        """Starts the relay as a task, unless it runs. It logs failures, and tries again."""
        if self._task is None:
            self._stopping.clear()
            self._task = asyncio.create_task(self._run(), name="cairnlog-relay")

    def wake(self) -> None:
        """Lets the relay look at the table now. Call it in the event loop."""
        self._committed.set()
        self._appended.set()

    async def stop(self) -> None:
        """Stops the relay after a last pass of at most 5 seconds."""
        task, self._task = self._task, None
        if task is not None:
            self._stopping.set()
            self.wake()
            with suppress(TimeoutError):
                await asyncio.wait_for(task, LAST_PASS_SECONDS)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.stop()

    async def _run(self) -> None:
        while not self._store.closed:
            try:
                async with self._connection() as connection:
                    return await self._serve(connection)
            except Exception:
                seconds = self._note_failure()
            if self._stopping.is_set():
                return None
            await _wait(self._stopping, seconds)
        return None

    async def _serve(self, connection: Any) -> None:
        while True:
            self._appended.clear()
            self._committed.clear()
            is_last = self._stopping.is_set()
            await self._relay(connection)
            self._failures = 0
            if is_last:
                return
            await _wait(self._appended, self._table(connection).pause() - SHORTEST_PAUSE)
            await _wait(self._committed, SHORTEST_PAUSE)


async def _wait(event: asyncio.Event, seconds: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
