"""The outbox never commits, rolls back or closes a connection that the program uses.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import sqlite3
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import aiosqlite
import pytest
from sqlalchemy import Engine, create_engine, pool, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

from cairnlog import InvalidArgumentError, Outbox, Store
from cairnlog.aio import AsyncOutbox
from databases import Database
from test_outbox_drivers import SCHEMES, take

ONLY_SQLITE = pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
ORDER = "INSERT INTO orders VALUES ('{}')"
NO_RELAY = "do not start the relay"
OPEN_TRANSACTION = "your open transaction"


@pytest.fixture
def static_engine() -> Iterator[Engine]:
    options = {"check_same_thread": False}
    engine = create_engine("sqlite://", connect_args=options, poolclass=pool.StaticPool)
    yield engine
    engine.dispose()


def check_refusals(outbox: Outbox) -> None:
    for call in (outbox.relay, outbox.metrics, outbox.create_tables):
        with pytest.raises(InvalidArgumentError, match=OPEN_TRANSACTION):
            call()
    assert len(outbox.schema()) == 2


@pytest.mark.parametrize("kind_of_pool", [pool.StaticPool, pool.AssertionPool])
def test_no_relay_starts_on_a_pool_with_one_connection_for_all(
    store: Store, kind_of_pool: type[pool.Pool]
) -> None:
    engine = create_engine("sqlite://", poolclass=kind_of_pool)
    with pytest.raises(InvalidArgumentError, match=NO_RELAY):
        Outbox(store, engine.connect).start()


def test_an_append_refuses_a_static_pool_that_a_function_hides(
    store: Store, static_engine: Engine
) -> None:
    Outbox(store, static_engine.connect).create_tables()
    with Session(static_engine) as session:
        session.execute(text("CREATE TABLE orders (name)"))
        session.execute(text(ORDER.format("open")))
        outbox = Outbox(store, lambda: static_engine.connect())
        with outbox, pytest.raises(InvalidArgumentError, match=NO_RELAY):
            outbox.append(session, "mails", "refused")
        assert session.scalars(text("SELECT name FROM orders")).all() == ["open"]
        session.rollback()
        assert session.scalars(text("SELECT name FROM orders")).all() == []


@pytest.mark.parametrize("kind_of_pool", [pool.StaticPool, pool.SingletonThreadPool])
@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_sharing_pool_works_between_transactions(
    store: Store, database: Database, kind_of_pool: type[pool.Pool], is_hidden: bool
) -> None:
    engine = create_engine(database.url(SCHEMES[database.kind]), poolclass=kind_of_pool)
    outbox = Outbox(store, (lambda: engine.connect()) if is_hidden else engine.connect)
    outbox.create_tables()
    for name, end in (("undone", Session.rollback), ("Ada", Session.commit)):
        with Session(engine) as session:
            session.execute(text(ORDER.format(name)))
            outbox.append(session, "mails", name)
            check_refusals(outbox)
            end(session)
    assert outbox.relay() == 1 and take(store, 1) == ["Ada"]
    assert database.run("SELECT name FROM orders") == [("Ada",)]
    engine.dispose()


@pytest.mark.parametrize("form", ["driver", "sqlalchemy"])
def test_the_programs_own_connection_works_between_transactions(
    store: Store, database: Database, form: str
) -> None:
    engine = create_engine(database.url(SCHEMES[database.kind]))
    with closing(engine.connect() if form == "sqlalchemy" else database.connect()) as own:
        outbox = Outbox(store, lambda: own)
        outbox.create_tables()
        for name, end in (("undone", own.rollback), ("Ada", own.commit)):
            outbox.append(own, "mails", name)
            check_refusals(outbox)
            end()
        assert outbox.relay() == 1 and take(store, 1) == ["Ada"]
    engine.dispose()


def test_a_context_manager_lends_one_connection_at_a_time(store: Store, database: Database) -> None:
    lock = threading.Lock()
    with closing(database.connect()) as own:

        @contextmanager
        def lend() -> Iterator[Any]:
            assert not lock.locked()
            with lock:
                lent.append(own)
                yield own

        lent: list[Any] = []
        calls = []
        outbox = Outbox(store, lambda: calls.append(None) or lend())
        outbox.create_tables()
        outbox.append(own, "mails", "Ada")
        own.commit()
        assert outbox.relay() == 1 and len(calls) == len(lent)


def test_a_refusal_keeps_the_transaction_if_connect_runs_a_statement(
    store: Store, static_engine: Engine
) -> None:
    def connect() -> Any:
        connection = static_engine.connect()
        connection.exec_driver_sql("PRAGMA foreign_keys=ON")
        return connection

    outbox = Outbox(store, connect)
    outbox.create_tables()
    with Session(static_engine) as session:
        outbox.append(session, "mails", "Ada")
        check_refusals(outbox)
        session.commit()
    assert outbox.relay() == 1


def test_a_relay_refuses_the_connection_that_a_creator_always_returns(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cairnlog._sharing._FIRST_CONNECTION_SECONDS", 120)
    with closing(sqlite3.connect(":memory:", check_same_thread=False)) as own:
        engine = create_engine("sqlite://", creator=lambda: own)
        outbox = Outbox(store, engine.connect)
        outbox.create_tables()
        refusal = pytest.raises(InvalidArgumentError, match=NO_RELAY)
        with outbox, engine.connect() as connection, refusal:
            outbox.append(connection, "mails", "refused")


@ONLY_SQLITE
@pytest.mark.parametrize("has_created_tables", [False, True])
def test_a_relay_refuses_the_programs_own_connection(
    store: Store,
    database: Database,
    outbox: Outbox,
    monkeypatch: pytest.MonkeyPatch,
    has_created_tables: bool,
) -> None:
    monkeypatch.setattr("cairnlog._sharing._FIRST_CONNECTION_SECONDS", 120)
    with closing(sqlite3.connect(database.name, check_same_thread=False)) as own:
        sharing = Outbox(store, lambda: own)
        if has_created_tables:
            sharing.create_tables()
        own.execute(ORDER.format("open"))
        with sharing, pytest.raises(InvalidArgumentError, match=NO_RELAY):
            sharing.append(own, "mails", "refused")
        assert own.in_transaction
    assert database.run("SELECT name FROM orders") == []


@ONLY_SQLITE
def test_a_relay_works_with_one_connection_for_each_thread(
    store: Store, database: Database
) -> None:
    local = threading.local()

    def connect() -> Any:
        if not hasattr(local, "connection"):
            local.connection = database.connect()
        return local.connection

    outbox = Outbox(store, connect)
    outbox.create_tables()
    with outbox, closing(connect()) as own:
        outbox.append(own, "mails", "Ada")
        own.commit()
        assert take(store, 1) == ["Ada"]


@ONLY_SQLITE
def test_a_function_may_begin_a_transaction_on_a_new_connection(
    store: Store, database: Database, outbox: Outbox
) -> None:
    engine = create_engine(database.url("sqlite"), pool_size=1, max_overflow=0, pool_timeout=600)

    def connect() -> Any:
        connection = engine.connect()
        connection.exec_driver_sql("BEGIN")
        return connection

    assert Outbox(store, connect).relay() == 0
    engine.dispose()


def test_a_static_pool_in_an_event_loop(store: Store) -> None:
    async def main() -> None:
        engine = create_async_engine("sqlite+aiosqlite://", poolclass=pool.StaticPool)
        outbox = AsyncOutbox(store, engine.connect)
        await outbox.create_tables()
        with pytest.raises(InvalidArgumentError, match=NO_RELAY):
            await outbox.start()
        for name, end in (("undone", AsyncSession.rollback), ("Ada", AsyncSession.commit)):
            async with AsyncSession(engine) as session:
                await outbox.append(session, "mails", name)
                for call in (outbox.relay, outbox.metrics, outbox.create_tables):
                    with pytest.raises(InvalidArgumentError, match=OPEN_TRANSACTION):
                        await call()
                async with AsyncOutbox(store, lambda: engine.connect()) as hidden:
                    with pytest.raises(InvalidArgumentError, match=NO_RELAY):
                        await hidden.append(session, "mails", "refused")
                await end(session)
        assert await outbox.relay() == 1
        await engine.dispose()

    asyncio.run(main())
    assert take(store, 1) == ["Ada"]


def test_the_programs_own_connection_in_an_event_loop(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cairnlog._sharing._FIRST_CONNECTION_SECONDS", 120)

    async def main() -> None:
        async with aiosqlite.connect(":memory:") as own:

            async def connect() -> aiosqlite.Connection:
                return own

            outbox = AsyncOutbox(store, connect)
            await outbox.create_tables()
            await outbox.append(own, "mails", "Ada")
            with pytest.raises(InvalidArgumentError, match=OPEN_TRANSACTION):
                await outbox.relay()
            await own.commit()
            assert await outbox.relay() == 1
            async with outbox:
                with pytest.raises(InvalidArgumentError, match=NO_RELAY):
                    await outbox.append(own, "mails", "refused")
            assert (await outbox.metrics()).waiting == 0

    asyncio.run(main())
