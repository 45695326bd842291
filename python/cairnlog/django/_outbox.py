"""Makes `enqueue` a part of the transactions of a database."""

import contextlib
import json
import logging
import re
import sys
from collections.abc import Iterable
from datetime import timedelta
from functools import partial
from typing import Any
from weakref import WeakKeyDictionary

from django.core.signals import request_started
from django.db import DatabaseError, connections, transaction

from .. import _uwsgi
from .._arguments import Sql
from .._connections import Client
from .._databases import Rows, commit, execute
from .._native import Message, RelayPass, Store
from .._tasks import is_cluster
from ..errors import Error, InvalidArgumentError
from ..outbox import PACKAGES_OF_CHILDREN, TABLE, Outbox
from . import _waiting
from ._brief import NoAnswerError, calls_of

_log = logging.getLogger("cairnlog.django")
_MAX_ROWS = 500
"""A request leaves the rest of a backlog to the workers."""
_YOUNG = timedelta(seconds=1)
"""For this time, a worker leaves a row to its process. In SQLite, it would be a second writer."""
_outboxes: dict[tuple[Store, str], TaskOutbox] = {}
_serves_requests = False


def _mark_request(**_: object) -> None:
    global _serves_requests
    _serves_requests = True


request_started.connect(_mark_request)


def _can_leave_work_to_thread() -> bool:
    """A pool kills its processes as soon as their calls have returned. A web server does not."""
    packages = filter(None, map(sys.modules.get, PACKAGES_OF_CHILDREN))
    is_in_pool = any(package.current_process().daemon for package in packages)
    return (_serves_requests or not is_in_pool) and not (
        _uwsgi.stalls_threads() or _uwsgi.is_master()
    )


def outbox_of(store: Store, alias: str) -> TaskOutbox:
    """Returns the outbox of this process. Django makes a backend for each thread or request."""
    for key, outbox in _outboxes.copy().items():
        if outbox._store.closed:
            _outboxes.pop(key, None)
            outbox.stop()
    return _outboxes.setdefault((store, alias), TaskOutbox(store, alias))


def leads(store: Store) -> bool:
    """Whether the calls of a store need no other process."""
    return not store.closed and not is_cluster(store.path) and store._is_written_here()


def unchecked_insert(message: Message) -> Sql:
    """Inserts a message of `enqueue` without the store, as any program with SQL can."""
    (topic, body), fields = message.__getnewargs_ex__()
    options = {name: fields[name] for name in ("queue_id", "keys", "properties", "priority")}
    options["deliver_at_ms"] = fields["deliver_at"]
    given = {name: value for name, value in options.items() if value not in (None, [], {})}
    sql = f"INSERT INTO {TABLE} (topic, body, options) VALUES (?, ?, ?)"
    return sql, (topic, body, json.dumps(given))


def insert_rows(alias: str, inserts: Iterable[Sql], outbox: TaskOutbox | None) -> None:
    """Inserts all rows or none. Without an outbox, because the store is not open yet, the commit
    relays nothing."""
    connection = connections[alias]
    with transaction.atomic(alias):
        for statement in inserts:
            execute(connection, statement)
        if outbox is not None:
            outbox._relay_at_commit(connection)


class TaskOutbox(Outbox):
    """The outbox in the database with an alias."""

    def __init__(self, store: Store, alias: str) -> None:
        super().__init__(store, lambda: connections.create_connection(alias))
        self._alias = alias
        self._has_warned = False
        # The passes after the commits of each connection. That of another one can miss a commit.
        self._passes: WeakKeyDictionary[Any, int] = WeakKeyDictionary()

    def _enqueue(self, messages: Iterable[Message]) -> None:
        inserts = self._checked_inserts(connections[self._alias].vendor, messages)
        insert_rows(self._alias, inserts, self)

    def _checked_inserts(self, dialect: str, messages: Iterable[Message]) -> list[Sql]:
        """Can wait for the leader, and does not use the database."""
        return [self._table(dialect).insert(self._store, message)[1] for message in messages]

    def _relay_at_commit(self, connection: Any) -> None:
        self._follow_fork()
        passes = self._passes.setdefault(connection, 0)
        transaction.on_commit(lambda: self._after_commit(connection, passes), self._alias)
        if thread := self._thread:
            thread.appended.set()

    def _after_commit(self, connection: Any, passes: int) -> None:
        """Relays at once, so that no worker has to poll for the task. One pass serves all tasks of
        a transaction. A test can call this inside its transaction."""
        if passes != self._passes[connection] or connection.in_atomic_block:
            return
        self._passes[connection] += 1
        try:
            if self._is_on_cluster:
                self._relay_to_cluster(connection)
            else:
                # The store appends each row once, so no request has to wait for another's pass.
                self._relay_with(connection)
        except NoAnswerError:
            # The first call that was late has logged a warning.
            pass
        except InvalidArgumentError as error:
            # The table belongs to another store, so each commit would log the same.
            if not self._has_warned:
                self._has_warned = True
                _log.warning("Tasks stay in the table %s: %s", TABLE, error)
        except Exception:
            _log.exception("A task waits in the table %s until a worker relays it", TABLE)

    def _relay_to_cluster(self, connection: Any) -> None:
        """The sync of a broker takes seconds, so a thread waits for it in place of the request."""
        if _waiting.of_this_process:
            # The worker has a relay, and can kill its children in the middle of a pass.
            self.wake()
        elif _can_leave_work_to_thread():
            self.start()
            self.wake()
        else:
            with self._relaying:
                self._relay_with(connection)

    def _relay_with(self, connection: Any) -> None:
        """On a cluster, the next relay would send the rows of an unfinished pass again."""
        self._relay(
            connection.vendor,
            partial(commit, connection),
            lambda relay: self._is_on_cluster or relay.count() <= _MAX_ROWS,
            advance=self._advance_briefly,
        )

    def _advance_briefly(self, relay: RelayPass, rows: Rows) -> None:
        """A pass can end at any step. A later one finds the rows that the store already has."""
        if leads(self._store):
            relay.advance(rows)
        else:
            calls_of(self._store.path).call(partial(relay.advance, rows), self._sync_seconds)

    def _needs_pass(self, client: Client) -> bool:
        rows = self._metrics(client)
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
