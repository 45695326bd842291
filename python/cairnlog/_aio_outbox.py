"""The outbox for asyncio."""

import asyncio
from collections.abc import Callable
from contextlib import aclosing, suppress
from typing import Any, Self, Unpack
from weakref import WeakSet

from . import _sessions
from ._arguments import Body, MessageFields
from ._connections import AsyncClient, BackgroundClient, Pool
from ._databases import check_async, dialect_of, execute_async, ignoring_unreadable_table
from ._delegation import ask
from ._native import Message, OutboxMetrics, OutboxTable, RelayStop, Store
from ._waits import LockOfLoop, running_loop
from .outbox import SHORTEST_PAUSE, TABLE, BaseOutbox


class AsyncOutbox(BaseOutbox):
    """Like :class:`cairnlog.Outbox`, for psycopg's, aiosqlite's and SQLAlchemy's async connections.

    ``store`` is an :class:`AsyncStore` or a :class:`~cairnlog.Store`. ``connect`` is an async pool
    of psycopg, or a function whose result is awaited. ``async with`` runs the relay as a task. If
    its event loop ends before :meth:`stop`, the relay continues in the loop of the next append.
    """

    def __init__(self, store: Any, connect: Callable[[], Any] | Pool, table: str = TABLE) -> None:
        super().__init__(getattr(store, "_native", store), connect, table)
        self._task: _RelayTask | None = None
        self._relaying = LockOfLoop()

    def _follow_loop(self) -> _RelayTask | None:
        """Moves a started relay to the running loop, unless it still runs in its own."""
        if self._task and not self._task.is_running():
            self._task.cancel()
            self._task = _RelayTask(self)
        return self._task

    def _client(self) -> aclosing[AsyncClient]:
        return aclosing(AsyncClient(self._source))

    async def _table_of(self, client: AsyncClient) -> OutboxTable:
        return self._table((await client.driver()).dialect)

    async def schema(self) -> list[str]:
        """Returns the statements that create the tables, for your migration."""
        async with self._client() as client:
            return (await self._table_of(client)).schema()

    async def create_tables(self) -> None:
        """Creates the tables if they are missing."""
        async with self._client() as client:
            for sql in (await self._table_of(client)).schema():
                try:
                    await client.commit((sql, ()))
                except TypeError:
                    raise
                except Exception:
                    # PostgreSQL fails if another process creates the table at the same time.
                    await client.commit((sql, ()))

    async def append(
        self, connection: Any, topic: str, body: Body, **fields: Unpack[MessageFields]
    ) -> str:
        """Inserts a job in a transaction, as :meth:`cairnlog.Outbox.append` does."""
        message = Message(topic, body, **fields)
        if _sessions.is_session(connection):
            connection = await self._join(_sessions.present_session(connection))
        insert = self._table(dialect_of(connection)).insert
        row_id, statement = await ask(self._store._is_written_here(), insert, self._store, message)
        with self._source.appending(connection, has_relay=self._task is not None):
            await execute_async(connection, statement)
        if task := self._follow_loop():
            task.note_append()
        else:
            await self._check_owner(connection)
        return row_id

    async def _check_owner(self, connection: Any) -> None:
        if check := self._table(dialect_of(connection)).begin_check(self._store):
            with ignoring_unreadable_table():
                while statement := check.statement():
                    rows = await execute_async(connection, statement)
                    await ask(self._store._is_written_here(), check.advance, rows)

    async def _join(self, session: Any) -> Any:
        """Returns the connection of a session, and lets its commits wake the relay."""
        check_async(session)
        engine = None
        if not _sessions.has_one_bind(session.sync_session):
            async with self._client() as client:
                engine = (await client.driver()).engine
        bind = await session.run_sync(_sessions.bind_for, self._name, engine)
        _sessions.after_commits(session.sync_session, self.wake)
        return await session.connection(bind_arguments={"bind": bind})

    async def relay(self) -> int:
        """Relays the committed rows, as :meth:`cairnlog.Outbox.relay` does."""
        async with self._client() as client:
            return await self._relay(client)

    async def _relay(self, client: AsyncClient, stop: RelayStop | None = None) -> int:
        async with self._relaying.get():
            relay = (await self._table_of(client)).begin_relay(self._store, stop)
            while statement := relay.statement():
                await asyncio.to_thread(relay.advance, await client.commit(statement))
            return relay.count()

    async def metrics(self) -> OutboxMetrics:
        """Counts the rows of the table."""
        async with self._client() as client:
            query = (await self._table_of(client)).metrics_query()
            return OutboxTable.metrics(await client.commit(query))

    async def start(self) -> None:
        """Starts the relay as a task, unless it runs. It logs failures, and tries again."""
        self._task = self._follow_loop() or _RelayTask(self)
        if self._is_on_cluster:
            _on_clusters.add(self)

    def wake(self) -> None:
        """Lets the relay look at the table now. Any thread may call this."""
        if task := self._task:
            task.wake()

    async def stop(self) -> None:
        """Stops the relay after a last pass of at most 5 seconds, or 30 on a cluster."""
        if task := self._follow_loop():
            self._task = None
            await task.end()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.stop()


_on_clusters: WeakSet[AsyncOutbox] = WeakSet()


async def stop_relays_of(store: Store) -> None:
    """Lets the relays of a cluster delete the rows that wait for a sync, before it is closed."""
    for outbox in list(_on_clusters):
        if outbox._store is store:
            await outbox.stop()


class _RelayTask:
    """Makes passes in the loop that has created it. Other loops and threads can call it."""

    def __init__(self, outbox: AsyncOutbox) -> None:
        self._outbox = outbox
        self._appended = asyncio.Event()
        self._committed = asyncio.Event()
        self._ending = asyncio.Event()
        self._stop = outbox._new_stop()
        self._loop = asyncio.get_running_loop()
        self._task = self._loop.create_task(self._run(), name="cairnlog-relay")

    def is_running(self) -> bool:
        return self._loop.is_running() and not self._task.done()

    def note_append(self) -> None:
        self._call(self._appended.set)

    def wake(self) -> None:
        self._call(self._committed.set)
        self.note_append()

    def cancel(self) -> None:
        self._call(self._task.cancel)

    async def end(self) -> None:
        seconds = self._stop.request()
        self._call(self._ending.set)
        self.wake()
        last_pass = asyncio.wait_for(self._task, seconds)
        with suppress(TimeoutError):
            await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(last_pass, self._loop))

    def _call(self, function: Callable[[], object]) -> None:
        if running_loop() is self._loop:
            function()
        else:
            # The loop can be closed.
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(function)

    async def _run(self) -> None:
        while not self._outbox._store.closed and self._stop.begin_pass():
            try:
                async with aclosing(BackgroundClient(self._outbox._source)) as client:
                    table = await self._outbox._table_of(client)
                    await self._pass_and_pause(client, table)
                    while self._stop.begin_pass():
                        await self._pass_and_pause(client, table)
                    return
            except Exception:
                seconds = self._outbox._handle_failure()
            await _wait(self._ending, seconds)

    async def _pass_and_pause(self, client: AsyncClient, table: OutboxTable) -> None:
        self._appended.clear()
        self._committed.clear()
        await self._outbox._relay(client, self._stop)
        self._outbox._failures = 0
        if not self._stop.is_requested():
            await _wait(self._appended, table.pause() - SHORTEST_PAUSE)
            await _wait(self._committed, SHORTEST_PAUSE)


async def _wait(event: asyncio.Event, seconds: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
