"""The outbox with SQLAlchemy and with asyncio.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
from contextlib import suppress

import aiosqlite
import pytest
from sqlalchemy import create_engine, orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

from cairnlog import Outbox
from cairnlog.aio import AsyncOutbox, AsyncStore

SCHEMES = {"sqlite": "sqlite", "postgresql": "postgresql+psycopg", "mariadb": "mysql+pymysql"}
ASYNC_SCHEMES = {
    "sqlite": ["sqlite+aiosqlite"],
    "postgresql": ["postgresql+psycopg", "postgresql+asyncpg"],
}
WITH_ASYNCIO = pytest.mark.parametrize(
    "kind",
    ["sqlite", pytest.param("postgresql", marks=pytest.mark.part("databases"))],
    indirect=True,
)


def take(store, count):
    with store.consumer("g", "mails") as consumer:
        jobs = [consumer.poll(1, 60)[0] for _ in range(count)]
        assert all(job.acknowledge() for job in jobs) and consumer.poll(1, 0) == []
        return [job.message.text() for job in jobs]


def test_sessions_and_connections_of_sqlalchemy(kind, store, database):
    engine = create_engine(database.url(SCHEMES[kind]))
    outbox, wakes = Outbox(store, engine.connect), []
    outbox.create_tables()
    outbox.wake = lambda: wakes.append(1)
    scoped = orm.scoped_session(orm.sessionmaker(engine))
    with engine.begin() as connection:
        outbox.append(connection, "mails", "100%s :connection")
    for session in (orm.Session(engine), scoped):
        outbox.append(session, "mails", "undone")
        session.rollback()
        outbox.append(session, "mails", "session")
        session.commit()
        session.close()
    assert len(wakes) == 2 and outbox.metrics().waiting == 3 and outbox.relay() == 3
    assert take(store, 3) == ["100%s :connection", "session", "session"]
    engine.dispose()


@WITH_ASYNCIO
def test_sqlalchemy_in_an_event_loop(kind, store, database):
    async def main(engine):
        outbox = AsyncOutbox(AsyncStore(store), engine.connect)
        await outbox.create_tables()
        async with outbox, AsyncSession(engine) as session:
            with suppress(KeyError):
                async with session.begin():
                    await outbox.append(session, "mails", "undone")
                    raise KeyError
            async with session.begin():
                await outbox.append(session, "mails", "session")
            assert await asyncio.to_thread(take, store, 1) == ["session"]
            async with engine.begin() as connection:
                await outbox.append(connection, "mails", "connection")
        assert (await outbox.metrics()).waiting == 0 and take(store, 1) == ["connection"]
        await engine.dispose()

    for scheme in ASYNC_SCHEMES[kind]:
        asyncio.run(main(create_async_engine(database.url(scheme))))


@WITH_ASYNCIO
def test_a_driver_in_an_event_loop(kind, store, database, outbox):
    def connect():
        if kind == "sqlite":
            return aiosqlite.connect(database.name)
        psycopg = __import__("psycopg")
        url = database.url("postgresql")
        return psycopg.AsyncConnection.connect(url, row_factory=psycopg.rows.dict_row)

    async def main():
        own, connection = AsyncOutbox(store, connect), await connect()
        with pytest.raises(TypeError, match="AsyncOutbox"):
            outbox.append(connection, "mails", "lost")
        await own.append(connection, "mails", "Ada")
        assert await own.relay() == 0
        await connection.commit()
        await connection.close()
        assert await own.relay() == 1 and len(await own.schema()) == 2
        with database.transaction() as blocking, pytest.raises(TypeError, match="would block"):
            await own.append(blocking, "mails", "lost")

    outbox.relay()
    asyncio.run(main())
    assert take(store, 1) == ["Ada"]
