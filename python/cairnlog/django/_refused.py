"""Lists the rows of the outbox that the store has refused, for the admin."""

from dataclasses import dataclass
from datetime import UTC, datetime

from django.db import connections

from .._databases import execute
from ..outbox import TABLE
from ._record import Record
from ._steering import arguments_of

_PAGE_SIZE = 50


@dataclass(frozen=True)
class RefusedRow:
    seq: int
    id: str
    topic: str
    body: bytes | memoryview | str
    created_at_ms: int
    error: str

    @property
    def created_at(self) -> datetime:
        return datetime.fromtimestamp(self.created_at_ms / 1000, UTC)

    @property
    def content(self) -> str:
        """The call of the task, or the body of a row that is no task."""
        body = self.body.encode() if isinstance(self.body, str) else bytes(self.body)
        try:
            record = Record.decode(body)
        except ValueError, TypeError:
            return body.decode(errors="replace")
        return f"{record.task}({arguments_of(record)})"


@dataclass(frozen=True)
class RefusedPage:
    rows: list[RefusedRow]
    cursor: str | None
    """Names the next page. None on the last one."""


def refused_page(database: str, cursor: str | None) -> RefusedPage:
    """Returns refused rows, the oldest first. Raises ValueError for a wrong cursor."""
    sql = (
        f"SELECT seq, id, topic, body, created_at_ms, error FROM {TABLE} "
        f"WHERE error IS NOT NULL AND seq > {int(cursor or 0)} ORDER BY seq LIMIT {_PAGE_SIZE + 1}"
    )
    found = [RefusedRow(*row) for row in execute(connections[database], (sql, ()))]
    rows = found[:_PAGE_SIZE]
    return RefusedPage(rows, str(rows[-1].seq) if len(found) > len(rows) else None)
