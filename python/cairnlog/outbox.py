"""Jobs that commit together with the rows of your database.

>>> import contextlib, sqlite3
>>> connect = lambda: sqlite3.connect(f"{directory}.db")
>>> with cairnlog.Store.open(directory, preset="jobs") as store:
...     outbox = cairnlog.Outbox(store, connect)
...     outbox.create_tables()
...     with contextlib.closing(connect()) as connection, connection:
...         id = outbox.append(connection, "mails", {"order": 7}, delay=30)
...     outbox.relay(), store.job_state("senders", id).name
(1, 'SCHEDULED')
"""

import atexit
import os
import sys
import threading
from collections.abc import Callable
from contextlib import closing
from functools import cache
from typing import Any, Self, Unpack

from . import _sessions, _uwsgi
from ._arguments import Body, MessageFields, Sql
from ._connections import Client, Pool, Source
from ._databases import Rows, check_blocking, dialect_of, execute, ignoring_unreadable_table
from ._log import logger
from ._native import Message, OutboxMetrics, OutboxTable, RelayPass, RelayStop, Store
from ._tasks import is_cluster

__all__ = ["Outbox"]

TABLE = "cairnlog_outbox"
SHORTEST_PAUSE = 0.005
LAST_PASS_SECONDS, _SYNC_OF_CLUSTER_SECONDS = RelayStop.usual_seconds()
# Celery uses the second one.
PACKAGES_OF_CHILDREN = "multiprocessing", "billiard"
# The same failure is logged again after so many passes.
_QUIET_FAILURES = 60


class BaseOutbox:
    """What the outboxes for threads and for asyncio share."""

    def __init__(self, store: Store, connect: Callable[[], Any] | Pool, table: str) -> None:
        if not isinstance(store, Store):
            raise TypeError(f"store must be a store that can append, not {type(store).__name__}")
        self._store = store
        self._source = Source(connect)
        self._name = table
        # A wrong name fails here, although the kind of database is not known yet.
        self._tables = {"sqlite": OutboxTable("sqlite", table)}
        self._failures = 0
        self._is_on_cluster = is_cluster(store.path)
        self._sync_seconds = _SYNC_OF_CLUSTER_SECONDS if self._is_on_cluster else 0.0

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._name!r}, {self._store!r})"

    def _table(self, dialect: str) -> OutboxTable:
        if dialect not in self._tables:
            self._tables.setdefault(dialect, OutboxTable(dialect, self._name))
        return self._tables[dialect]

    def _new_stop(self) -> RelayStop:
        return RelayStop(self._store, LAST_PASS_SECONDS, self._sync_seconds)

    def _handle_failure(self) -> float:
        """Logs the present exception. Returns the seconds to wait."""
        if self._failures % _QUIET_FAILURES == 0 and not self._store.closed:
            logger.exception("the rows of %s wait, because its relay fails", self._name)
        self._failures += 1
        return min(self._failures / 20, 1)


class Outbox(BaseOutbox):
    """A table in SQLite, PostgreSQL or MariaDB whose rows become jobs.

    :meth:`append` inserts a row inside your transaction. A relay appends the committed rows to the
    store, and deletes them. So a job is appended if and only if its transaction commits, and once,
    if the database syncs its commits. On a cluster, a relay that dies can append a job again.

    A ``with`` statement starts the relay and stops it. Any number of processes may run one.

    If you use the ``StaticPool`` of ``connect``, too, call :meth:`relay` between your transactions,
    and start no relay. The outbox raises InvalidArgumentError if it finds that it would commit one.

      connect: a pool of psycopg, or a function that returns a new connection each time, such as
          ``engine.connect`` of SQLAlchemy. The outbox commits and closes the connection. It returns
          one of a pool after each statement
      table: the name of the table. A second one has this name and ``_store``
    """

    def __init__(self, store: Store, connect: Callable[[], Any] | Pool, table: str = TABLE) -> None:
        super().__init__(store, connect, table)
        self._thread: _RelayThread | None = None
        self._process = os.getpid()
        self._relaying = threading.Lock()

    def _follow_fork(self) -> None:
        """A forked child has neither the thread nor the locks of its parent."""
        if self._process != os.getpid():
            self._relaying = threading.Lock()
            self._process = os.getpid()
            self._resume()

    def _resume(self) -> None:
        """Starts the relay of this process, if its parent has called `start`."""
        if self in _started:
            self.start()

    def _client(self, is_background: bool = False) -> closing[Client]:
        return closing(Client(self._source, is_background))

    def schema(self) -> list[str]:
        """Returns the statements that create the tables, for your migration."""
        with self._client() as client:
            return self._table(client.driver().dialect).schema()

    def create_tables(self) -> None:
        """Creates the tables if they are missing."""
        with self._client() as client:
            for sql in self._table(client.driver().dialect).schema():
                try:
                    client.commit((sql, ()))
                except Exception:
                    # PostgreSQL fails if another process creates the table at the same time.
                    client.commit((sql, ()))

    def append(
        self, connection: Any, topic: str, body: Body, **fields: Unpack[MessageFields]
    ) -> str:
        """Checks a job, and inserts it in the transaction of a connection or a session.

        The arguments and the errors are those of :meth:`Store.append`. A delay and a TTL begin now.
        Returns the id that names the job, once it is relayed. This never waits for a broker.

        Of several binds of a session, this uses the one with the URL of the outbox's engine, or
        else the one whose database has the table. Raises TypeError if that leaves a choice.
        """
        message = Message(topic, body, **fields)
        if _sessions.is_session(connection):
            connection = self._join(_sessions.present_session(connection))
        self._follow_fork()
        row_id, statement = self._table(dialect_of(connection)).insert(self._store, message)
        with self._source.appending(connection, has_relay=self._thread is not None):
            execute(connection, statement)
        if thread := self._thread:
            thread.appended.set()
        else:
            self._check_owner(connection)
        return row_id

    def _check_owner(self, connection: Any) -> None:
        """Warns once if the table belongs to another store. A relay would report that itself."""
        if check := self._table(dialect_of(connection)).begin_check(self._store):
            with ignoring_unreadable_table():
                while statement := check.statement():
                    check.advance(execute(connection, statement))

    def _join(self, session: Any) -> Any:
        """Returns the connection of a session, and lets its commits wake the relay."""
        check_blocking(session)
        engine = None
        if not _sessions.has_one_bind(session):
            with self._client() as client:
                engine = client.driver().engine
        bind = _sessions.bind_for(session, self._name, engine)
        _sessions.after_commits(session, self.wake)
        return session.connection(bind_arguments={"bind": bind})

    def relay(self) -> int:
        """Relays the committed rows on this thread, and returns their number.

        Raises InvalidArgumentError if the table belongs to another store.
        """
        self._follow_fork()
        with self._client() as client, self._relaying:
            return self._relay(client.driver().dialect, client.commit)

    def _relay(
        self,
        dialect: str,
        commit: Callable[[Sql], Rows],
        continues: Callable[[RelayPass], bool] = lambda _: True,
        stop: RelayStop | None = None,
        advance: Callable[[RelayPass, Rows], None] = RelayPass.advance,
    ) -> int:
        relay = self._table(dialect).begin_relay(self._store, stop)
        while (statement := relay.statement()) and continues(relay):
            advance(relay, commit(statement))
        return relay.count()

    def _needs_pass(self, client: Client) -> bool:
        """Whether the thread makes a pass, although no commit has woken it."""
        return True

    def metrics(self) -> OutboxMetrics:
        """Counts the rows of the table."""
        with self._client() as client:
            return self._metrics(client)

    def _metrics(self, client: Client) -> OutboxMetrics:
        query = self._table(client.driver().dialect).metrics_query()
        return OutboxTable.metrics(client.commit(query))

    def start(self) -> None:
        """Starts the relay on a thread, unless it runs. It logs failures, and tries again.

        A child of ``os.fork`` starts its own at its first append. The master of uWSGI runs no
        relay: each of its workers starts one as soon as it is forked.
        """
        _install_hooks()
        self._follow_fork()
        with _starting:
            _started.add(self)
            if _uwsgi.is_master():
                _uwsgi.call_in_workers(self._resume)
            elif self._thread is None:
                _uwsgi.warn_if_threads_stall(f"the relay of {self._name}")
                self._thread = _RelayThread(self)
                _stop_at_end_of_child()

    def wake(self) -> None:
        """Lets the relay look at the table now. A session of SQLAlchemy does so at its commit."""
        if thread := self._thread:
            thread.wake()

    def stop(self) -> None:
        """Stops the relay after a last pass of at most 5 seconds, or 30 on a cluster. Python's exit
        does so, too."""
        with _starting:
            _started.discard(self)
            thread, self._thread = self._thread, None
        if thread:
            thread.end(with_last_pass=True)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()


class _RelayThread:
    """Makes passes until it is ended or the store is closed."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.appended = threading.Event()
        self._committed = threading.Event()
        self._ending = threading.Event()
        self._stop = outbox._new_stop()
        self._thread = threading.Thread(target=self._run, name="cairnlog-relay", daemon=True)
        self._thread.start()

    def wake(self) -> None:
        self._committed.set()
        self.appended.set()

    def end(self, *, with_last_pass: bool) -> None:
        if not with_last_pass:
            self._stop.abandon()
        seconds = self._stop.request()
        self._ending.set()
        self.wake()
        self._thread.join(seconds)

    def _run(self) -> None:
        while not self._outbox._store.closed and self._stop.begin_pass():
            try:
                with self._outbox._client(is_background=True) as client:
                    dialect = client.driver().dialect
                    self._pass_and_pause(client, dialect)
                    while self._stop.begin_pass():
                        self._pass_and_pause(client, dialect)
                    return
            except Exception:
                seconds = self._outbox._handle_failure()
            self._ending.wait(seconds)

    def _pass_and_pause(self, client: Client, dialect: str) -> None:
        outbox = self._outbox
        self.appended.clear()
        if is_woken := self._committed.is_set():
            self._committed.clear()
        if is_woken or self._stop.is_requested() or outbox._needs_pass(client):
            with outbox._relaying:
                outbox._relay(dialect, client.commit, stop=self._stop)
        outbox._failures = 0
        if not self._stop.is_requested():
            self.appended.wait(outbox._table(dialect).pause() - SHORTEST_PAUSE)
            self._committed.wait(SHORTEST_PAUSE)


_started: set[Outbox] = set()
# Covers `_started` and the threads of its outboxes. A fork holds it.
_starting = threading.RLock()
# The outboxes whose threads have ended for a fork.
_interrupted: list[Outbox] = []
# The processes that have called `_stop_at_end_of_child`.
_with_finalizer: set[int] = set()


def _before_fork() -> None:
    """An open connection of SQLite must not cross a fork: the child would lose commits."""
    _starting.acquire()
    for outbox in _started:
        if thread := outbox._thread:
            outbox._thread = None
            _interrupted.append(outbox)
            thread.end(with_last_pass=False)
            outbox._source.close_idle_connections()


def _after_fork_in_parent() -> None:
    try:
        while _interrupted:
            _interrupted.pop().start()
    finally:
        _starting.release()


def _after_fork_in_child() -> None:
    global _starting
    _starting = threading.RLock()
    _interrupted.clear()


def _stop_all() -> None:
    for outbox in list(_started):
        outbox.stop()


def _stop_relays_of(store: Store) -> None:
    """The store of a cluster calls this before it closes. Rows that wait for a sync would stay in
    their table, and be appended again."""
    for outbox in list(_started):
        if outbox._store is store:
            outbox.stop()


def _stop_at_end_of_child() -> None:
    """A child of these packages runs no handler of `atexit` that it has inherited."""
    if os.getpid() in _with_finalizer:
        return
    _with_finalizer.add(os.getpid())
    for package in PACKAGES_OF_CHILDREN:
        if util := sys.modules.get(f"{package}.util"):
            util.Finalize(None, _stop_all, exitpriority=0)


@cache
def _install_hooks() -> None:
    """These hooks run before those of the store, because they are registered later."""
    atexit.register(_stop_all)
    os.register_at_fork(
        before=_before_fork,
        after_in_parent=_after_fork_in_parent,
        after_in_child=_after_fork_in_child,
    )
