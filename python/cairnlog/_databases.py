"""Runs the statements of an outbox on the connections of several drivers, and imports none."""

import inspect
import itertools
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Any

from ._arguments import Sql

Rows = list[Iterable[Any]]

# For the package of a connection: its dialect, and its style of parameters.
_DRIVERS = {
    "sqlite3": ("sqlite", "qmark"),
    "aiosqlite": ("sqlite", "qmark"),
    "psycopg": ("postgresql", "format"),
    "psycopg2": ("postgresql", "format"),
    "pymysql": ("mariadb", "format"),
    "MySQLdb": ("mariadb", "format"),
}
# The codes for a table that is missing, or that the user may not read.
_SQLITE_UNREADABLE = 1
_MARIADB_UNREADABLE = (1142, 1143, 1146)
# In the status that the server sends with each answer.
_MARIADB_IN_TRANSACTION = 1
# The status of a connection while a statement runs, also outside a transaction.
_POSTGRESQL_ACTIVE = 1


def _driver_of(connection: Any) -> tuple[str, str]:
    if hasattr(connection, "dialect"):
        return connection.dialect.name, connection.dialect.paramstyle
    if hasattr(connection, "vendor"):
        return connection.vendor, "format"
    for kind in type(connection).__mro__ if hasattr(connection, "commit") else ():
        if driver := _DRIVERS.get(kind.__module__.partition(".")[0]):
            return driver
    known = ", ".join(_DRIVERS)
    raise TypeError(
        f"expected a connection of {known}, SQLAlchemy or Django, found {type(connection).__name__}"
    )


def driver_connection(connection: Any) -> Any:
    """Returns the connection behind one of SQLAlchemy or Django, or None if that has none now."""
    if hasattr(connection, "dialect"):
        own = getattr(connection, "sync_connection", connection)
        return None if own.closed or own.invalidated else own.connection.driver_connection
    return connection.connection if hasattr(connection, "vendor") else connection


def is_in_transaction(driver: Any) -> bool:
    if hasattr(driver, "in_transaction"):
        return bool(driver.in_transaction)
    if hasattr(driver, "is_in_transaction"):
        return bool(driver.is_in_transaction())
    if hasattr(driver, "server_status"):
        return bool(driver.server_status & _MARIADB_IN_TRANSACTION)
    status = getattr(getattr(driver, "info", None), "transaction_status", 0)
    return bool(status) and not (status == _POSTGRESQL_ACTIVE and driver.autocommit)


def is_autocommit(connection: Any) -> bool:
    """Whether the next statement on a connection is a transaction of its own."""
    own, driver = getattr(connection, "sync_connection", connection), driver_connection(connection)
    # A listener of SQLAlchemy can begin a transaction before the statement.
    if is_in_transaction(driver) or (hasattr(own, "dialect") and own.dispatch.begin):
        return False
    if isinstance(mode := getattr(driver, "autocommit", None), bool):
        return mode
    return dialect_of(connection) == "sqlite" and getattr(driver, "isolation_level", "") is None


def can_return_to_pool(driver: Any) -> bool:
    """Whether a connection belongs to a pool of psycopg, or a subclass has replaced its `close`."""
    closer = next((kind for kind in type(driver).__mro__ if "close" in vars(kind)), object)
    is_replaced = closer.__module__.partition(".")[0] not in _DRIVERS
    return is_replaced or psycopg_pool_of(driver) is not None


def psycopg_pool_of(connection: Any) -> Any:
    pool = getattr(connection, "_pool", None)
    return pool if hasattr(pool, "putconn") else None


def dialect_of(connection: Any) -> str:
    return _driver_of(connection)[0]


def _for_driver(connection: Any, statement: Sql) -> Sql:
    (sql, parameters), style = statement, _driver_of(connection)[1]
    if style == "numeric_dollar":
        numbers = itertools.count(1)
        return re.sub(r"\?", lambda _: f"${next(numbers)}", sql), parameters
    return sql if style == "qmark" else sql.replace("?", "%s"), parameters


def rows_of(found: Iterable[Any]) -> Rows:
    return [row.values() if isinstance(row, Mapping) else row for row in found]


def check_blocking(connection: Any) -> None:
    if inspect.iscoroutinefunction(connection.commit):
        raise TypeError("this connection is asynchronous: use cairnlog.aio.AsyncOutbox")


def check_async(connection: Any) -> None:
    if not inspect.iscoroutinefunction(connection.commit):
        raise TypeError("this connection would block the event loop: use cairnlog.Outbox")


def execute(connection: Any, statement: Sql) -> Rows:
    """Runs a statement in the present transaction, and returns its rows."""
    statement = _for_driver(connection, statement)
    check_blocking(connection)
    if hasattr(connection, "exec_driver_sql"):
        result = connection.exec_driver_sql(*statement)
        return rows_of(result) if result.returns_rows else []
    with closing(connection.cursor()) as cursor:
        cursor.execute(*statement)
        return rows_of(cursor.fetchall()) if cursor.description else []


@contextmanager
def ignoring_unreadable_table() -> Iterator[None]:
    """Any other error can have ended the transaction of the program, which must learn of that."""
    try:
        yield
    except Exception as error:
        # SQLAlchemy and Django wrap the error of the driver.
        cause = error.__cause__ or error
        sqlite_code = getattr(cause, "sqlite_errorcode", None)
        mariadb_code = cause.args[0] if cause.args else None
        if sqlite_code != _SQLITE_UNREADABLE and mariadb_code not in _MARIADB_UNREADABLE:
            raise


def _preludes(connection: Any) -> list[Sql]:
    """The isolation level of the program could show rows that are rolled back later, or let the
    relay lock and abort the program's transactions. This changes it for one transaction."""
    dialect = dialect_of(connection)
    if dialect == "postgresql":
        # PostgreSQL would log a warning. It then uses the level of the server, not the driver's.
        own = getattr(connection, "sync_connection", connection)
        own = own.connection.dbapi_connection if hasattr(own, "dialect") else own
        has_levels = not getattr(own, "autocommit", False)
    else:
        has_levels = dialect != "sqlite"
    return [("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", ())] if has_levels else []


def commit(connection: Any, statement: Sql) -> Rows:
    """Like `execute`, as a transaction of its own."""
    for prelude in _preludes(connection):
        execute(connection, prelude)
    rows = execute(connection, statement)
    connection.commit()
    return rows


async def execute_async(connection: Any, statement: Sql) -> Rows:
    """Like `execute`."""
    converted = _for_driver(connection, statement)
    check_async(connection)
    if hasattr(connection, "exec_driver_sql"):
        result = await connection.exec_driver_sql(*converted)
        return rows_of(result) if result.returns_rows else []
    async with connection.cursor() as cursor:
        await cursor.execute(*converted)
        return rows_of(await cursor.fetchall()) if cursor.description else []


async def commit_async(connection: Any, statement: Sql, max_idle_ms: int | None = None) -> Rows:
    """Like `commit`. PostgreSQL ends a change whose commit does not follow within `max_idle_ms`."""
    preludes = _preludes(connection)
    keeps_locks = bool(preludes) and statement[0].startswith(("INSERT", "UPDATE", "DELETE"))
    if max_idle_ms and keeps_locks and dialect_of(connection) == "postgresql":
        preludes.append((f"SET LOCAL idle_in_transaction_session_timeout = {max_idle_ms}", ()))
    for prelude in preludes:
        await execute_async(connection, prelude)
    rows = await execute_async(connection, statement)
    await connection.commit()
    return rows
