"""The state of a running chord: its size, and the outcome of each part that has returned.

Each is a job that is never due, because no retention deletes a scheduled job. The parts get the
numbers from 1 on, as unique keys. So exactly one part has the last number, and ends the chord.
"""

import time

from .._native import DelayedMessage, Message, MessageView
from .._tasks import FINISHES, NEVER, Results, escape

_TOPIC = "celery_chords"
_NUMBER, _INDEX = "NUMBER", "INDEX"
_MAX_RECORDS = 2**31 - 1


class Chord:
    """Each call can be repeated after a failure or a crash."""

    def __init__(self, results: Results, name: str) -> None:
        self._results, self._store, self._name = results, results.store, name

    def set_header(self, header: bytes | str) -> None:
        """Stores the structure of a header with nested groups."""
        self._put("header", header)

    def header(self) -> bytes | None:
        return self._get("header")

    def set_size(self, size: int) -> None:
        self._put("size", str(size))

    def size(self) -> int | None:
        """The number of parts with which it began. None if it is unknown, or after the end."""
        size = self._get("size")
        return None if size is None else int(size)

    def extend(self, task_id: str) -> None:
        self._put(f"added.{task_id}", task_id, "added")

    def extensions(self) -> int:
        return len(self._records(self._key("added")))

    def add_part(self, task_id: str, index: int | None, outcome: bytes | str) -> int:
        """Stores the outcome of a part, unless it has one. Returns the number of the part."""
        # The count only saves the search for the first free number. It can be too low.
        count = int(self._results.get(f"{self._name}.count") or 0)
        if count and self._find(f"number.{count}") is None:
            count = 0
        while (known := self._find(f"part.{task_id}")) is None:
            count += 1
            place = {_NUMBER: str(count)} | ({} if index is None else {_INDEX: str(index)})
            part = self._record(f"number.{count}", outcome, f"part.{task_id}", **place)
            change = self._results.change(f"{self._name}.count", str(count))
            if not self._store.append_many([part, change])[0].repeated:
                return count
        return int(known.property(_NUMBER) or 0)

    def outcomes(self) -> list[bytes]:
        """The outcomes of the parts, in the order of the header. An added part follows the one
        that has added it, whose index it has."""
        ids = (it.message.content().decode() for it in self._records(self._key("added")))
        added = {self._key(f"part.{task_id}") for task_id in ids}

        def place(part: MessageView) -> tuple[float, bool, int]:
            index, number = part.property(_INDEX) or "inf", part.property(_NUMBER) or 0
            return float(index), not added.isdisjoint(part.keys), int(number)

        messages = (record.message for record in self._records(escape(self._name)))
        parts = [message for message in messages if message.property(_NUMBER)]
        return [part.content() for part in sorted(parts, key=place)]

    def has_ended(self) -> bool:
        return self._results.get(f"{self._name}.ended") is not None

    def end(self) -> None:
        self._results.set(f"{self._name}.ended", "true")
        self._store.cancel(_TOPIC, escape(self._name))

    def restart(self) -> None:
        """A frozen chord keeps its id if it is applied again."""
        if self.has_ended():
            self._store.cancel(_TOPIC, escape(self._name))
            self._results.set(f"{self._name}.ended", None)

    def delete_abandoned(self, max_idle_seconds: float) -> None:
        """Deletes the oldest chords of the store, as far as they have made no progress."""
        limit_ms = (time.time() - max_idle_seconds) * 1000

        def is_old(records: list[DelayedMessage]) -> bool:
            return bool(records) and all(it.message.born_timestamp_ms < limit_ms for it in records)

        while is_old(oldest := self._store.delays(_TOPIC, limit=1).first):
            key = oldest[0].message.keys[0]
            if not is_old(self._records(key)) or not self._store.cancel(_TOPIC, key):
                return

    def _records(self, key: str) -> list[DelayedMessage]:
        self._store.wait_dispatched(self._store.max_offset)
        return self._store.delays(_TOPIC, key=key, limit=_MAX_RECORDS).first

    def _key(self, what: str) -> str:
        return escape(f"{self._name}.{what}")

    def _record(self, what: str, body: bytes | str, *more: str, **properties: str) -> Message:
        return Message(
            _TOPIC,
            body,
            keys=[escape(self._name), *map(self._key, more)],
            properties=FINISHES | properties,
            unique_key=self._key(what),
            unique="until_finished",
            delay=NEVER,
        )

    def _put(self, what: str, body: bytes | str, *more: str) -> None:
        self._store.append_many([self._record(what, body, *more)])

    def _get(self, what: str) -> bytes | None:
        found = self._find(what)
        return None if found is None else found.content()

    def _find(self, what: str) -> MessageView | None:
        found = self._records(self._key(what))
        return found[0].message if found else None
