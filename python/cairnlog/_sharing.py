"""Keeps an outbox from committing, rolling back or closing a connection of the program.

A connection is *shared* if its pool lends it to everybody, or if `connect` returns it each time.
The outbox runs statements on it only between the program's transactions. A relay in the background
cannot wait for such a moment, so it refuses the connection.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ._databases import is_of_driver, psycopg_pool_of
from .errors import InvalidArgumentError

# In the status that a server of MariaDB sends with each answer.
_IN_TRANSACTION = 1
_FIRST_CONNECTION_SECONDS = 2.0
"""The longest time for which appends wait to see the connection of a new relay."""
_OWN_CONNECTIONS = (
    "let connect open a new connection each time. With SQLAlchemy, use a database in a file and"
    " the default pool"
)


def _relay_refusal() -> InvalidArgumentError:
    return InvalidArgumentError(
        "a relay in the background would commit your transactions, because the outbox has no"
        f" connection of its own, as with a StaticPool: {_OWN_CONNECTIONS}. Or do not start the"
        " relay, and call relay() after your commits"
    )


def transaction_refusal() -> InvalidArgumentError:
    return InvalidArgumentError(
        "the outbox would commit your open transaction, because connect returns its connection:"
        f" make this call after your commit or rollback, or {_OWN_CONNECTIONS}"
    )


class Sharing:
    """The facts about one `connect` that show whether its connections are shared."""

    def __init__(self, can_repeat: bool) -> None:
        #: Whether `connect` has returned a connection again while it was open.
        self.repeats = False
        self._is_compared = not can_repeat
        # The last repeated one outside a relay in the background. Each thread can have its own.
        self._of_program: Any = None
        self._of_relays: list[Any] = []
        # The driver's connection that a pool with one for each thread has given to a relay.
        self._of_relay_thread: Any = None
        self._shares_with_relay = False
        self._has_seen_relay = False
        self._wait_ends_at: float | None = None

    def note_lender(self) -> None:
        """`connect` returns a context manager. It could wait for ever to lend a second time."""
        self._is_compared = True

    def must_compare(self, connection: Any) -> bool:
        """Whether the caller must get a second connection, and `compare` the two."""
        return not self._is_compared and _can_ask_again(connection)

    def compare(self, first: Any, second: Any) -> None:
        """`second` is None if `connect` has failed."""
        self.repeats = first is second
        self._is_compared = True

    def can_share(self, connection: Any) -> bool:
        return self.repeats or _is_from_sharing_pool(connection)

    @contextmanager
    def using(self, connection: Any, is_background: bool) -> Iterator[None]:
        """Notes a connection for the time in which a client has it."""
        if not is_background:
            self._of_program = connection if self.repeats else None
            yield
            return
        if not any(connection is one for one in self._of_relays.copy()):
            self._of_relays.append(connection)
        if _is_from_sharing_pool(connection):
            self._of_relay_thread = _behind_sqlalchemy(connection)
        self._has_seen_relay = True
        try:
            yield
        finally:
            if connection is not self._of_program:
                self._of_relays = [one for one in self._of_relays if one is not connection]

    def stays_open(self, connection: Any, is_background: bool) -> bool:
        """A connection that only the relay's thread gets is closed. It must not cross a fork."""
        is_of_program = connection is self._of_program or self._shares_with_relay
        return self.repeats and (is_of_program or not is_background)

    def check_free(self, connection: Any, is_background: bool) -> None:
        """Raises InvalidArgumentError if a commit could end a transaction of the program."""
        is_in_use = self.can_share(connection) and is_in_transaction(connection)
        if is_background:
            self._shares_with_relay |= is_in_use
            self.check_relay(connection)
        elif is_in_use:
            raise transaction_refusal()

    def check_relay(self, owner: Any) -> None:
        if self._shares_with_relay or has_one_connection(owner):
            raise _relay_refusal()

    def awaits_relay(self, connection: Any) -> bool:
        """Whether an append must wait, because a relay that has just started may get the same."""
        if self._has_seen_relay:
            return False
        is_plain = is_of_driver(connection) and psycopg_pool_of(connection) is None
        if not self.can_share(connection) and (self._is_compared or not is_plain):
            return False
        if self._wait_ends_at is None:
            self._wait_ends_at = time.monotonic() + _FIRST_CONNECTION_SECONDS
        return time.monotonic() < self._wait_ends_at

    def note_append(self, connection: Any) -> None:
        """Takes a connection on which the program appends while a relay is started."""
        connection = behind_proxy(connection)
        if any(connection is one for one in self._of_relays.copy()):
            self._shares_with_relay = True
        if _is_from_sharing_pool(connection):
            self._shares_with_relay |= _behind_sqlalchemy(connection) is self._of_relay_thread


def behind_proxy(connection: Any) -> Any:
    """Django's `connection` is one object that stands for another connection in each thread."""
    if type(connection).__name__ == "ConnectionProxy" and hasattr(connection, "vendor"):
        return connection._connections[connection._alias]
    return connection


def _has_pool(owner: Any, *names: str) -> bool:
    """The owner is an engine or a connection of SQLAlchemy, or anything else."""
    if not hasattr(owner, "dialect"):
        return False
    pools = sys.modules["sqlalchemy.pool"]
    return isinstance(owner.engine.pool, tuple(getattr(pools, name) for name in names))


def has_one_connection(owner: Any) -> bool:
    """Whether a pool has one connection for all threads, and does not let them take turns."""
    return _has_pool(owner, "StaticPool", "AssertionPool")


def _is_from_sharing_pool(connection: Any) -> bool:
    """Whether its pool lends a connection although it is in use."""
    return _has_pool(connection, "StaticPool", "SingletonThreadPool")


def _can_ask_again(connection: Any) -> bool:
    """Whether to call `connect` again while this is open, to see if it returns the same one.

    A pool could wait for its only connection. So an unknown one is asked only for a reason.
    """
    if psycopg_pool_of(connection) is not None:
        return False
    if _has_pool(connection, "QueuePool"):
        return bool(connection.engine.pool.checkedout() < connection.engine.pool.size())
    if hasattr(connection, "dialect") or hasattr(connection, "vendor"):
        return True
    return is_of_driver(connection) or is_in_transaction(connection)


def _behind_sqlalchemy(connection: Any) -> Any:
    return getattr(connection, "sync_connection", connection).connection.driver_connection


def is_in_transaction(connection: Any) -> bool:
    if hasattr(connection, "dialect"):
        return is_in_transaction(_behind_sqlalchemy(connection))
    if hasattr(connection, "vendor"):
        return connection.in_atomic_block or is_in_transaction(connection.connection)
    if hasattr(connection, "in_transaction"):
        return bool(connection.in_transaction)
    if hasattr(connection, "is_in_transaction"):
        return bool(connection.is_in_transaction())
    if hasattr(connection, "server_status"):
        return bool(connection.server_status & _IN_TRANSACTION)
    return bool(getattr(getattr(connection, "info", None), "transaction_status", 0))


def skip_rollback(connection: Any) -> None:
    """Keeps `close` from rolling back a transaction that the program has begun in a sharing pool.

    A pool rolls back each connection that it gets back. SQLAlchemy has no public way around that.
    """
    if not _is_from_sharing_pool(connection):
        return
    own = getattr(connection, "sync_connection", connection)
    if not own.closed and not own.invalidated:
        own._transaction = None
        own.connection._close_special(transaction_reset=True)
        own._dbapi_connection = None
