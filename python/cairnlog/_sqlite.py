"""Commits the statements of a relay that shares its thread with the program.

SQLite has one lock for all writers. The relay must neither stop the thread while the program has
that lock, nor keep the lock when its event loop stops.
"""

import time
from typing import Any

from ._arguments import Sql
from ._databases import Rows, check_async, commit, commit_async, driver_connection, rows_of
from ._sharing import refusal

_BUSY = 5
_PRIMARY_CODE_MASK = 0xFF
_PAUSE_SECONDS = 0.01


def commit_in_greenlet(connection: Any, statement: Sql) -> Rows:
    """Like `commit`, but other greenlets run during the busy timeout."""
    native = driver_connection(connection)
    ((timeout_ms,),) = rows_of(native.execute("PRAGMA busy_timeout"))
    deadline = time.monotonic() + timeout_ms / 1000
    native.execute("PRAGMA busy_timeout = 0").close()
    try:
        while True:
            try:
                return commit(connection, statement)
            except Exception as error:
                if not _is_busy(error) or time.monotonic() >= deadline:
                    raise
            connection.rollback()
            # After a failed commit, SQLAlchemy does not pass the rollback on.
            native.rollback()
            time.sleep(_PAUSE_SECONDS)
    finally:
        native.execute(f"PRAGMA busy_timeout = {timeout_ms}").close()


async def commit_in_one_step(connection: Any, statement: Sql) -> Rows:
    """Like `commit_async`, but the thread of aiosqlite ends the transaction without the loop."""
    check_async(connection)
    driver = driver_connection(connection)
    # aiosqlite has no public method that runs a function on its thread.
    if not hasattr(driver, "_execute") or not hasattr(driver, "_conn"):
        return await commit_async(connection, statement)
    rows: Rows = await driver._execute(_commit_or_roll_back, driver._conn, statement)
    return rows


def _commit_or_roll_back(native: Any, statement: Sql) -> Rows:
    if native.in_transaction and getattr(native, "autocommit", None) is not False:
        # Another task has begun it on a connection that it shares with the outbox.
        raise refusal()
    with native:
        return rows_of(native.execute(*statement))


def _is_busy(error: Exception) -> bool:
    # SQLAlchemy and Django wrap the error of the driver.
    code: int = getattr(error.__cause__ or error, "sqlite_errorcode", 0)
    return code & _PRIMARY_CODE_MASK == _BUSY
