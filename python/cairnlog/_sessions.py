"""Finds the connection through which a session of SQLAlchemy reaches the table of an outbox."""

import sys
from collections.abc import Callable
from typing import Any


def is_session(connection: Any) -> bool:
    return hasattr(connection, "get_bind")


def present_session(session: Any) -> Any:
    """A scoped session stands for one session in each thread or task."""
    return session() if callable(session) else session


def after_commits(session: Any, callback: Callable[[], None]) -> None:
    """Lets a session call a function after its commits."""
    if callback not in session.info:
        sys.modules["sqlalchemy"].event.listen(session, "after_commit", lambda _: callback())
        session.info[callback] = True


def has_one_bind(session: Any) -> bool:
    return len(_binds_of(session)) == 1


def bind_for(session: Any, table: str, engine: Any) -> Any:
    """Returns the bind whose database has the table. `engine` is that of the outbox, or None."""
    binds = _binds_of(session)
    if len(binds) == 1:
        return binds[0]
    default = _default_bind(session)
    if engine is not None:
        matching = [bind for bind in binds if bind.engine.url == engine.url]
        if default in matching:
            return default
        if engine in matching:
            return engine
        if len(matching) == 1:
            return matching[0]
    if default is not None and _has_table(session, default, table):
        return default
    with_table = [bind for bind in binds if _has_table(session, bind, table)]
    if len(with_table) != 1:
        raise TypeError(
            f"expected one bind of the session with the table {table}, found {len(with_table)}:"
            " pass session.connection(bind_arguments=...) in place of the session"
        )
    return with_table[0]


def _default_bind(session: Any) -> Any:
    try:
        return session.get_bind()
    except sys.modules["sqlalchemy.exc"].UnboundExecutionError:
        return None


def _binds_of(session: Any) -> list[Any]:
    # The attribute is private before SQLAlchemy 2.1.
    mapped = getattr(session, "binds", None) or getattr(session, "_Session__binds", {})
    distinct = dict.fromkeys([_default_bind(session), *mapped.values()])
    return [bind for bind in distinct if bind is not None]


def _has_table(session: Any, bind: Any, table: str) -> bool:
    connection = session.connection(bind_arguments={"bind": bind})
    schema, _, name = table.rpartition(".")
    return bool(sys.modules["sqlalchemy"].inspect(connection).has_table(name, schema or None))
