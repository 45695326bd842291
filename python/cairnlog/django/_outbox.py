"""Makes `enqueue` a part of the transactions of a database."""

from __future__ import annotations

import contextlib
import logging
import re
from collections.abc import Iterable
from datetime import timedelta
from typing import Any

from django.db import DatabaseError, connections, transaction

from .._databases import execute
from .._native import Message, Store
from ..errors import Error, InvalidArgumentError
from ..outbox import TABLE, Outbox

_log = logging.getLogger("cairnlog.django")
_MAX_ROWS = 500
"""A request leaves the rest of a backlog to the workers."""
_YOUNG = timedelta(seconds=1)
"""For this time, a worker leaves a row to its process. In SQLite, it would be a second writer."""


class TaskOutbox(Outbox):
    """The outbox in the database with an alias."""

    def __init__(self, store: Store, alias: str) -> None:
        super().__init__(store, lambda: connections.create_connection(alias))
        self._alias = alias
        self._passes = 0

    def _enqueue(self, messages: Iterable[Message]) -> None:
        with transaction.atomic(self._alias):
            for message in messages:
                self._insert(connections[self._alias], message)
            passes = self._passes
            transaction.on_commit(lambda: self._after_commit(passes), self._alias)

    def _after_commit(self, passes: int) -> None:
        """Relays at once, so that no worker has to poll for the task. One pass serves all tasks of
        a transaction. A test can call this inside its transaction."""
        connection = connections[self._alias]
        if passes == self._passes and not connection.in_atomic_block:
            self._passes += 1
            try:
                self._relay(connection, lambda relay: relay.count() <= _MAX_ROWS)
            except Exception:
                _log.exception("A task waits in the table %s until a worker relays it", TABLE)

    def _needs_pass(self, connection: Any) -> bool:
        rows = self._metrics(connection)
        # The age is zero if the clock was set back.
        return rows.waiting > 0 and not timedelta() < rows.oldest_age < _YOUNG

    def _try_to_relay(self) -> bool:
        """Returns whether there were rows. A full disk must not stop the tasks that free it.

        Raises InvalidArgumentError if the table belongs to another store."""
        try:
            return self.relay() > 0
        except InvalidArgumentError:
            raise
        except Error:
            _log.exception("Tasks wait in the table %s", TABLE)
            return False

    def _check_store(self) -> None:
        """The relay of a worker outlasts a database that is down, or not migrated yet."""
        with contextlib.suppress(DatabaseError):
            self._try_to_relay()

    def _body_with_key(self, topic_prefix: str, key: str) -> bytes | None:
        """Finds a row that is not relayed yet."""
        if not re.fullmatch(r"[0-9a-f]{32}", key):
            return None
        sql = f"SELECT body FROM {TABLE} WHERE topic LIKE ? AND options LIKE ?"
        for (body,) in execute(connections[self._alias], (sql, (f"{topic_prefix}%", f"%{key}%"))):
            return bytes(body)
        return None
