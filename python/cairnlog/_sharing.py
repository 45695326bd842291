"""Keeps an outbox from committing a database transaction of the program.

The program appends a job as a row of the outbox's table, inside its own transaction. The *relay*
later moves the rows to the store, and commits their deletion. It gets its connection from the
program's function `connect`. If that returns the connection that the program is using, the relay
would commit half of the program's transaction. This module detects that, and refuses.

An open transaction alone does not show whose it is, because `connect` can begin one. It is the
program's if the program has appended on the same connection of the driver, or if SQLAlchemy has
lent the connection with the transaction already open.

The *driver's connection* is the DB-API object inside a connection of SQLAlchemy or Django. A
connection with the attribute `dialect` is one of SQLAlchemy.
"""

import sys
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any
from weakref import WeakValueDictionary

from ._databases import (
    can_return_to_pool,
    dialect_of,
    driver_connection,
    is_autocommit,
    is_in_transaction,
)
from .errors import InvalidArgumentError

# Keys in the `info` that SQLAlchemy keeps for each connection of a driver.
_LOCK = "cairnlog.lock"
_IS_USED = "cairnlog.is_used"
# For the `id` of a driver's connection on which the program has appended, its *holder*: an object
# that lives no longer than the program has the connection. A strong reference would keep the locks
# of an abandoned connection.
_holders: WeakValueDictionary[int, Any] = WeakValueDictionary()
# The same ids for the appends that are running. Their transactions may not have begun yet.
_appending: list[int] = []


def refusal() -> InvalidArgumentError:
    return InvalidArgumentError(
        "the outbox would commit your transactions, because connect returns your connection, as a"
        " StaticPool does. Let connect open a new one; with SQLAlchemy, use a database in a file"
        " and the default pool. Or do not start the relay, and call the outbox after your commit"
    )


class Sharing:
    """The facts that show whether `connect` returns a connection of the program."""

    def __init__(self) -> None:
        #: Whether `connect` returns a context manager, which counts as a pool.
        self.is_lender = False
        #: Whether a relay in the background has got a connection on which the program appends.
        self.stops_relay = False
        #: The driver's connection that this relay has, or can take again at any time.
        self.of_relay: Any = None

    @contextmanager
    def appending(self, connection: Any, has_relay: bool, engine: Any) -> Iterator[None]:
        """Records an append. Raises InvalidArgumentError if a started relay has its connection."""
        driver = driver_connection(connection)
        if is_autocommit(connection) and not self.stops_relay:
            # There is no transaction that the relay could end.
            _remember_holder(connection, driver)
            yield
            return
        # This comes before the check, so that a relay that connects meanwhile sees the append.
        _appending.append(id(driver))
        try:
            if driver is not None:
                _remember_holder(connection, driver)
                is_static = engine and _has_pool(connection, "StaticPool")
                is_same_pool = is_static and connection.engine.pool is engine.pool
                if has_relay and (self.stops_relay or is_same_pool or driver is self.of_relay):
                    self.stops_relay = True
                    raise refusal()
            yield
        finally:
            _appending.remove(id(driver))

    @contextmanager
    def relaying(self, connection: Any) -> Iterator[None]:
        """Records the connection of a relay in the background."""
        self.of_relay = driver_connection(connection)
        try:
            yield
        finally:
            if not _is_from_sharing_pool(connection):
                self.of_relay = None

    def holder_of(self, connection: Any) -> Any:
        """Returns None unless the program has appended on this connection, and still has it."""
        driver = driver_connection(connection)
        holder = None if self.is_lender else _holders.get(id(driver))
        if hasattr(holder, "dialect"):
            return holder if driver_connection(holder) is driver else None
        return None if _has_pool(connection, "QueuePool") else holder

    def is_shared(self, connection: Any) -> bool:
        """Whether the program can begin a transaction on this connection at any time."""
        return _is_from_sharing_pool(connection) or self.holder_of(connection) is not None

    def is_busy(self, connection: Any) -> bool:
        """Whether the program is known to have a transaction on this connection."""
        holder, driver = self.holder_of(connection), driver_connection(connection)
        if holder is None:
            return getattr(connection, "in_atomic_block", False)
        has_begun = holder.in_transaction() if hasattr(holder, "dialect") else True
        return id(driver) in _appending or (has_begun and is_in_transaction(driver))

    def check(self, connection: Any, is_background: bool) -> None:
        """Raises InvalidArgumentError if the outbox must not run a statement."""
        if self.is_busy(connection):
            if is_background:
                self.stops_relay = True
            raise refusal()
        self.check_relay(is_background)

    def check_relay(self, is_background: bool) -> None:
        if is_background and self.stops_relay:
            raise refusal()


def _remember_holder(connection: Any, driver: Any) -> None:
    if hasattr(connection, "dialect"):
        _holders[id(driver)] = getattr(connection, "sync_connection", connection)
    elif id(driver) not in _holders and not can_return_to_pool(driver):
        try:
            _holders[id(driver)] = driver
        except TypeError:
            # sqlite3 allows no weak reference, but keeps a function until the connection ends.
            driver.create_function("cairnlog_outbox", 0, holder := lambda: None)
            _holders[id(driver)] = holder


def _has_pool(connection: Any, *names: str) -> bool:
    if not hasattr(connection, "dialect"):
        return False
    pools = sys.modules["sqlalchemy.pool"]
    return isinstance(connection.engine.pool, tuple(getattr(pools, name) for name in names))


def _is_from_sharing_pool(connection: Any) -> bool:
    """Whether its pool lends a connection although it is in use."""
    return _has_pool(connection, "StaticPool", "SingletonThreadPool")


def turn(connection: Any) -> AbstractContextManager[Any]:
    """Returns a lock, so that `check_pool` never sees a transaction of an outbox itself."""
    if not _is_from_sharing_pool(connection):
        return nullcontext()
    lock: AbstractContextManager[Any] = connection.info.setdefault(_LOCK, threading.RLock())
    return lock


def check_pool(connection: Any) -> None:
    """Raises InvalidArgumentError if a pool has lent a connection in an open transaction."""
    if not _is_from_sharing_pool(connection):
        return
    driver = driver_connection(connection)
    if dialect_of(connection) == "sqlite":
        may_be_own = getattr(driver, "autocommit", None) is False
    else:
        # On a server, any statement of a listener for `connect` or `checkout` begins one.
        may_be_own = _IS_USED not in connection.info or connection.engine.pool.dispatch.checkout
        connection.info[_IS_USED] = True
    if is_in_transaction(driver) and not may_be_own:
        raise refusal()


def skip_rollback(connection: Any) -> None:
    """Keeps `close` from rolling back. SQLAlchemy has no public way to do so."""
    own = getattr(connection, "sync_connection", connection)
    if driver_connection(own) is not None:
        own._transaction = None
        own.connection._close_special(transaction_reset=True)
        own._dbapi_connection = None
